//! The CEL expressions that a CRD has before an update. As in Kubernetes, an expression counts as
//! stored if its text occurs anywhere in any version. A stored expression may call functions that
//! the release does not yet offer to new ones.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use api::json::Fields;
use features::Release;
use serde_json::Value;

use super::compiler::{Compiler, RulePart};
use crate::schema::Node;

pub(crate) struct StoredExpressions<'d> {
    release: Release,
    roots: Vec<&'d Value>,
    texts: BTreeSet<(RulePart, &'d str)>,
    /// The expressions that only [`Compiler::compile_loosely`] accepts. Few CRDs have any, so they
    /// are searched for only after a compile error.
    mixing: OnceCell<BTreeSet<(RulePart, String)>>,
}

impl<'d> StoredExpressions<'d> {
    /// `roots` are the schemas of the versions, and `schemas` all schemas at any depth.
    pub(crate) fn new(
        roots: impl Iterator<Item = &'d Value>,
        schemas: impl Iterator<Item = &'d Value>,
        release: Release,
    ) -> Self {
        let rules = schemas.flat_map(|schema| schema.items("x-kubernetes-validations"));
        let texts = rules.flat_map(|rule| {
            [
                (RulePart::Rule, rule.text("rule")),
                (RulePart::Message, rule.text("messageExpression")),
            ]
        });
        Self { release, roots: roots.collect(), texts: texts.collect(), mixing: OnceCell::new() }
    }

    pub(super) fn contains(&self, part: RulePart, text: &str) -> bool {
        self.texts.contains(&(part, text))
    }

    /// Whether, before the update, the expression already treated objects from different places of
    /// the schema as the same type.
    pub(super) fn mixes_objects(&self, part: RulePart, text: &str) -> bool {
        let mixing = self.mixing.get_or_init(|| {
            let mut found = BTreeSet::new();
            for root in self.roots.iter().filter_map(|root| Node::parse(root, self.release).ok()) {
                find_mixing(&mut found, &root);
            }
            found
        });
        mixing.contains(&(part, text.to_owned()))
    }
}

fn find_mixing(found: &mut BTreeSet<(RulePart, String)>, root: &Node) {
    let mut pending = vec![(root, true)];
    while let Some((node, is_resource)) = pending.pop() {
        pending.extend(node.children().map(|child| (child, child.embedded)));
        let compiler = (!node.rules.is_empty()).then(|| Compiler::new(node, is_resource)).flatten();
        let Some(compiler) = compiler else { continue };

        for spec in &node.rules {
            for part in [RulePart::Rule, RulePart::Message] {
                if part.is_in(spec)
                    && compiler.compile(spec, part).is_err()
                    && compiler.compile_loosely(spec, part).is_some()
                {
                    found.insert((part, part.of(spec).to_owned()));
                }
            }
        }
    }
}
