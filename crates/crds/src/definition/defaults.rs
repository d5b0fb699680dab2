//! Validation of a schema's defaults, which must be valid and have no unknown fields.

use api::json::equal;
use expressions::cel::unless_shortage;
use serde_json::{Value, json};
use validation::field::{Detail, Error, ErrorList, Path, Shown};

use crate::rules::Rules;
use crate::schema::{META, Node, embedded, prune_node, validate_subschema};

/// Validates the defaults in a version's schema, like Kubernetes' `ValidateDefaults`. Defaults
/// under `additionalProperties` are not checked.
pub(super) fn validate(root: &Node, path: &Path) -> ErrorList {
    let mut errors = ErrorList::default();
    let surrounding = ResourcePath::Object(root);
    if let Some(default) = &root.default {
        check(&mut errors, root, default, &path.child("default"), true);
    }
    walk_properties(&mut errors, root, path, &surrounding, true);
    errors
}

/// The path from the nearest enclosing resource to a value. A default inside `apiVersion`, `kind`
/// or `metadata` is validated as part of a whole resource, which is built along this path.
#[derive(Clone, Copy)]
enum ResourcePath<'s> {
    /// The value is itself a resource: the root or an embedded one.
    Object(&'s Node),
    Field(&'s Self, &'s str),
    Item(&'s Self),
}

impl ResourcePath<'_> {
    /// Builds a minimal resource that has `value` at this path.
    fn wrap(&self, value: Value) -> Value {
        match self {
            Self::Object(_) => {
                let mut object = json!({ "apiVersion": "validation/v1", "kind": "Validation" });
                if let (Some(object), Value::Object(fields)) = (object.as_object_mut(), value) {
                    object.extend(fields);
                }
                object
            }
            Self::Field(parent, name) => parent.wrap(json!({ *name: value })),
            Self::Item(parent) => parent.wrap(json!([value])),
        }
    }

    fn schema(&self) -> &Node {
        match self {
            Self::Object(node) => node,
            Self::Field(parent, _) | Self::Item(parent) => parent.schema(),
        }
    }
}

fn walk(
    errors: &mut ErrorList,
    node: &Node,
    path: &Path,
    surrounding: &ResourcePath<'_>,
    in_meta: bool,
) {
    let own = ResourcePath::Object(node);
    let (surrounding, in_meta) = if node.embedded { (&own, false) } else { (surrounding, in_meta) };
    if let Some(default) = &node.default {
        let path = path.child("default");
        if in_meta {
            check_in_meta(errors, node, default, &path, surrounding);
        } else {
            check(errors, node, default, &path, node.embedded);
        }
    }
    if let Some(items) = &node.items {
        walk(errors, items, &path.child("items"), &ResourcePath::Item(surrounding), in_meta);
    }
    walk_properties(errors, node, path, surrounding, in_meta);
}

fn walk_properties(
    errors: &mut ErrorList,
    node: &Node,
    path: &Path,
    surrounding: &ResourcePath<'_>,
    in_meta: bool,
) {
    let is_resource = matches!(surrounding, ResourcePath::Object(_));
    for (name, property) in &node.properties {
        let in_meta = if is_resource { META.contains(&name.as_str()) } else { in_meta };
        let path = path.child("properties").key(name);
        walk(errors, property, &path, &ResourcePath::Field(surrounding, name), in_meta);
    }
}

fn check(errors: &mut ErrorList, node: &Node, default: &Value, path: &Path, is_resource: bool) {
    // Fields that decoding drops from embedded metadata are not reported as unknown fields.
    let mut decoded = default.clone();
    embedded::for_each(node, &mut decoded, is_resource, embedded::repair);
    let mut pruned = decoded.clone();
    prune_node(node, &mut pruned, is_resource);
    if !equal(&pruned, &decoded) {
        errors.push(Error::invalid(path, Shown::json(&decoded), "must not have unknown fields"));
    }

    if let Err(error) = embedded::read(node, &mut default.clone(), path, is_resource) {
        return errors.push(error);
    }
    let found = embedded::validate(node, &decoded, path, is_resource);
    errors.extend(if found.is_empty() { validate_value(node, &decoded, path) } else { found });
}

/// Validates a default by its schema, then by its CEL rules. Rules that do not compile are left to
/// `schema_validation`.
fn validate_value(node: &Node, default: &Value, path: &Path) -> ErrorList {
    let errors = validate_subschema(node, default, None, path);
    if !errors.is_empty() {
        return errors;
    }
    match unless_shortage(|| Rules::compile_subschema(node)) {
        Ok(Ok(Some(rules))) => rules.validate_default(node, default, path),
        Ok(_) => ErrorList::default(),
        Err(shortage) => ErrorList::from_iter([Error::internal(path, shortage.to_string())]),
    }
}

fn check_in_meta(
    errors: &mut ErrorList,
    node: &Node,
    default: &Value,
    path: &Path,
    surrounding: &ResourcePath<'_>,
) {
    let object = surrounding.wrap(default.clone());
    let invalid = embedded::validate(surrounding.schema(), &object, &Path::nil(), true);
    match invalid.aggregate() {
        Some(invalid) => {
            let detail = Detail::with_rule(
                format!("must result in valid metadata: {invalid}"),
                "must result in valid metadata",
            );
            errors.push(Error::invalid(path, Shown::json(default), detail));
        }
        None => errors.extend(validate_value(node, default, path)),
    }
}
