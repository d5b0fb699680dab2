//! A schema as text, and its compiled forms once they are needed.
//!
//! Most installed CRDs have no objects, and the compiled forms are several times as large as the text.

use std::sync::OnceLock;

use expressions::pattern::Pattern;
use serde_json::Value;

use super::{Node, SchemaError};
use crate::rules::{self, Rules};

/// A schema that is known to parse. The versions of a CRD that have equal schemas share one.
#[derive(Debug)]
pub(super) struct Source {
    json: Box<str>,
    /// Keeps its patterns compiled, so that parsing it again cannot fail for their limits.
    _patterns: Vec<Pattern>,
    pub(super) has_rules: bool,
    root: OnceLock<Node>,
    rules: OnceLock<Result<Option<Rules>, SchemaError>>,
}

impl Source {
    /// `root` is what `json` parses to.
    pub(super) fn new(json: &str, root: &Node) -> Self {
        Self {
            json: json.into(),
            _patterns: root.patterns(),
            has_rules: rules::exist(root, true),
            root: OnceLock::new(),
            rules: OnceLock::new(),
        }
    }

    /// The schema as it was written.
    pub(super) fn value(&self) -> Value {
        // It was written from a value that lay deeper in a CRD, which was parsed.
        serde_json::from_str(&self.json).unwrap_or_default()
    }

    pub(super) fn root(&self) -> &Node {
        self.root.get_or_init(|| Node::parse(&self.value()).unwrap_or_default())
    }

    pub(super) fn rules(&self) -> Result<Option<&Rules>, &SchemaError> {
        self.rules.get_or_init(|| Rules::compile(self.root())).as_ref().map(Option::as_ref)
    }

    /// Whether the schema and its rules were compiled so far.
    #[cfg(test)]
    pub(super) fn compiled(&self) -> (bool, bool) {
        (self.root.get().is_some(), self.rules.get().is_some())
    }
}
