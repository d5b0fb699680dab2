//! A schema's JSON, with its parsed tree and CEL rules built on first use.
//!
//! Most installed CRDs have no objects, and the compiled forms are several times larger than the
//! JSON.

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::OnceLock;

use expressions::pattern::Pattern;
use features::Release;
use serde_json::Value;

use super::{Node, SchemaError};
use crate::rules::{self, Rules};

/// A schema that is known to parse. CRD versions with equal schemas share one `Source`.
#[derive(Debug)]
pub(super) struct Source {
    json: Box<str>,
    pub(super) fingerprint: u64,
    pub(super) release: Release,
    /// Keeps the compiled patterns alive, so that parsing again cannot fail on the pattern limits.
    _patterns: Vec<Pattern>,
    pub(super) has_rules: bool,
    root: OnceLock<Node>,
    rules: OnceLock<Result<Option<Rules>, SchemaError>>,
}

impl Source {
    /// `root` must be the result of parsing `json`. It is inspected but not kept.
    pub(super) fn new(json: &str, root: &Node) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(json.as_bytes());
        Self {
            json: json.into(),
            fingerprint: hasher.finish(),
            release: root.release,
            _patterns: root.patterns(),
            has_rules: rules::exist(root, true),
            root: OnceLock::new(),
            rules: OnceLock::new(),
        }
    }

    /// The original schema as a JSON value.
    pub(super) fn value(&self) -> Value {
        // Cannot hit the nesting limit: the schema was already parsed as part of its CRD.
        api::json::parse(self.json.as_bytes()).unwrap_or_default()
    }

    pub(super) fn root(&self) -> &Node {
        self.root.get_or_init(|| Node::parse(&self.value(), self.release).unwrap_or_default())
    }

    pub(super) fn rules(&self) -> Result<Option<&Rules>, &SchemaError> {
        self.rules.get_or_init(|| Rules::compile(self.root())).as_ref().map(Option::as_ref)
    }

    /// Whether the tree has been parsed, and whether the rules have been compiled.
    #[cfg(test)]
    pub(super) fn compiled(&self) -> (bool, bool) {
        (self.root.get().is_some(), self.rules.get().is_some())
    }
}
