//! Objects that a tool completes before they reach a cluster: kustomize patches, and objects with
//! `${VARIABLES}` or values that SOPS has encrypted.
//!
//! An object with unknown values is validated twice, with different placeholders for them. Only
//! the errors that both runs report are kept, because they do not depend on the unknown values.

mod selector;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use api::decode::Tree;
use api::schema::{ANY_SCALAR, Shape};
use regex::Regex;
use registry::resources::Resource;
use serde::Serialize;
use serde_json::Value;
use system::manifests::objects::Object;

use super::object::TOO_LARGE;
use super::report::Problem;
use super::values;

const ENCRYPTED: &str = "ENC[";

/// `${NAME}`, also with an operator such as `:=default`.
#[expect(clippy::expect_used, reason = "the pattern is a constant, and tested")]
static VARIABLE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$\{[A-Za-z_][^{}]*\}").expect("a valid pattern"));

/// Why an object was checked only in part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Unrendered {
    Patch,
    Sops,
    Variables,
}

/// The object as it would be stored, and its errors.
type ValidationOutcome = (Option<Value>, Vec<Problem>);

/// The values that replace unknown ones in one of the two validations.
struct Placeholders {
    /// `None` leaves strings as they are, so that errors quote the file.
    text: Option<&'static str>,
    /// For a selector. It must be valid, or else the pod template would not be validated.
    label: &'static str,
    number: u16,
    flag: bool,
    quantity: &'static str,
    base64: &'static str,
}

const PLACEHOLDERS: [Placeholders; 2] = [
    Placeholders { text: None, label: "y", number: 1, flag: false, quantity: "1m", base64: "e30=" },
    Placeholders {
        text: Some("x"),
        label: "x",
        number: 30_000,
        flag: true,
        quantity: "1Pi",
        base64: "eA==",
    },
];

/// Whether a value is not known before the object is rendered.
pub(super) fn is_unknown(text: &str) -> bool {
    text.starts_with(ENCRYPTED) || VARIABLE.is_match(text)
}

fn has_variable(tree: &Tree) -> bool {
    match tree {
        Tree::String(text) => VARIABLE.is_match(text),
        Tree::List(items) => items.iter().any(has_variable),
        Tree::Object(fields) => {
            fields.iter().any(|(name, value)| VARIABLE.is_match(name) || has_variable(value))
        }
        Tree::Null | Tree::Bool(_) | Tree::Number(_) => false,
    }
}

/// Runs `check` on an object, and drops the errors that depend on values which are not rendered
/// yet. Also returns why the object was checked only in part, if it was.
pub(super) fn validate(
    resource: &Resource,
    mut tree: Tree,
    is_patch: bool,
    mut check: impl FnMut(Tree) -> ValidationOutcome,
) -> (ValidationOutcome, Option<Unrendered>) {
    let is_encrypted = matches!(tree.member("sops"), Some(Tree::Object(_)));
    if let Tree::Object(fields) = &mut tree
        && is_encrypted
    {
        fields.retain(|(name, _)| name != "sops");
    }

    let why = if is_patch {
        drop_directives(&mut tree);
        Unrendered::Patch
    } else if is_encrypted {
        Unrendered::Sops
    } else if has_variable(&tree) {
        Unrendered::Variables
    } else {
        return (check(tree), None);
    };

    let mut unknown = UnknownPaths::default();
    let [(stored, mut errors), (_, others)] =
        PLACEHOLDERS.map(|it| check(it.fill(resource, tree.clone(), is_encrypted, &mut unknown)));
    let is_other_too_large = others.iter().any(|it| it.reason == TOO_LARGE);
    let others: BTreeSet<_> = others.iter().map(without_quoted_object).collect();
    let is_certain = |problem: &Problem| {
        if selector::is_mismatch(problem) {
            selector::never_matches(&tree)
        } else if problem.reason == TOO_LARGE {
            // The message can quote the size, which depends on the placeholders.
            is_other_too_large
        } else {
            others.contains(&without_quoted_object(problem))
        }
    };
    errors.retain(|it| is_certain(it) && !unknown.explains(it));
    // A patch is incomplete, so the errors of validation rules are not reported for it.
    errors.retain(|it| !is_patch || !it.is_invalid_value());
    // CEL rules are skipped after a type error, which a placeholder may have caused.
    errors.retain(|it| !it.is_about_skipped_rules());
    ((stored, errors), Some(why))
}

/// What identifies an error in both validations. A rule on an object's fields quotes all of them,
/// and so also the placeholders in those that it does not concern.
fn without_quoted_object(problem: &Problem) -> (&str, &str) {
    let quoted = problem.message.strip_prefix("Invalid value: ").filter(|it| !it.starts_with('"'));
    let detail = quoted.and_then(|it| it.rsplit_once("}: "));
    (&problem.field, detail.map_or(&problem.message, |(_, detail)| detail))
}

/// Applies the `namespace` of a kustomization, which also renames a Namespace. The replaced value
/// is often a placeholder such as `_`.
pub(super) fn set_namespace(object: &mut Object, namespace: &str) {
    fn member<'t>(tree: &'t mut Tree, name: &str) -> Option<&'t mut Tree> {
        let Tree::Object(fields) = tree else { return None };
        fields.iter_mut().rfind(|(field, _)| field == name).map(|(_, value)| value)
    }
    let field =
        if (object.group(), object.kind()) == ("", "Namespace") { "name" } else { "namespace" };
    if let Some(value) = member(&mut object.tree, "metadata").and_then(|it| member(it, field)) {
        *value = Tree::String(namespace.to_owned());
    }
}

/// Drops `$patch`, `$retainKeys` and the like.
fn drop_directives(tree: &mut Tree) {
    match tree {
        Tree::List(items) => items.iter_mut().for_each(drop_directives),
        Tree::Object(fields) => {
            fields.retain(|(name, _)| !name.starts_with('$'));
            for (_, value) in fields {
                drop_directives(value);
            }
        }
        _ => {}
    }
}

impl Placeholders {
    fn fill(
        &self,
        resource: &Resource,
        mut object: Tree,
        is_encrypted: bool,
        unknown: &mut UnknownPaths,
    ) -> Tree {
        values::visit(resource.type_def(), &mut object, &mut |path, shape, value| match value {
            Tree::Object(fields) => {
                for (name, _) in fields {
                    *name = self.text(path, name);
                }
            }
            Tree::String(text)
                if VARIABLE.is_match(text) || (is_encrypted && text.starts_with(ENCRYPTED)) =>
            {
                *value = self.value(path, shape, text);
                match value {
                    Tree::Null => unknown.omitted.insert(dotted(path)),
                    _ => unknown.replaced.insert(dotted(path)),
                };
            }
            _ => {}
        });
        object
    }

    fn text(&self, path: &str, written: &str) -> String {
        let placeholder =
            if path.starts_with(selector::PATH) { Some(self.label) } else { self.text };
        match placeholder {
            None => written.to_owned(),
            Some(text) if written.starts_with(ENCRYPTED) => text.to_owned(),
            Some(text) => VARIABLE.replace_all(written, text).into_owned(),
        }
    }

    fn value(&self, path: &str, shape: Option<&Shape>, written: &str) -> Tree {
        match shape {
            Some(Shape::Json(ANY_SCALAR)) => Tree::Number(self.number.into()),
            None | Some(Shape::String(_) | Shape::Json(_)) => {
                Tree::String(self.text(path, written))
            }
            Some(Shape::Int32 | Shape::Int64 | Shape::Double | Shape::IntOrString) => {
                Tree::Number(self.number.into())
            }
            Some(Shape::Bool) => Tree::Bool(self.flag),
            Some(Shape::Quantity) => Tree::String(self.quantity.to_owned()),
            Some(Shape::Bytes) => Tree::String(self.base64.to_owned()),
            Some(_) => Tree::Null,
        }
    }
}

/// The paths of unknown values.
#[derive(Default)]
struct UnknownPaths {
    replaced: BTreeSet<String>,
    /// Values that have no placeholder, such as a whole list. They are replaced with null.
    omitted: BTreeSet<String>,
}

impl UnknownPaths {
    /// Whether an unknown value caused this error, although the message does not quote the value.
    fn explains(&self, problem: &Problem) -> bool {
        let path = dotted(&problem.field);
        let mut ends = path.match_indices('.').map(|(at, _)| at).chain([path.len()]);
        (problem.reason == "FieldValueTypeInvalid" && self.replaced.contains(&path))
            || ends.any(|end| self.omitted.contains(&path[..end]))
    }
}

/// Errors write a map's key as `[key]` for built-in kinds, and as `.key` for custom resources.
fn dotted(path: &str) -> String {
    path.replace('[', ".").replace(']', "")
}
