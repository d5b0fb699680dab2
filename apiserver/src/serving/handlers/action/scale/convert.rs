//! Converts between a scalable object and its Scale.

use ::patch::fieldset::Path;
use ::patch::managed::{ScaleParent, copy_without_managed_fields};
use api::json::Fields as _;
use api::status::Status;
use kinds::common::format_selector;
use registry::objects::metadata;
use registry::resources::Resource;
use serde_json::{Value, json};

/// The placeholder for a Scale's `spec.replicas` when the custom resource has no replicas field. It
/// keeps a missing count from being mistaken for 0.
const UNSET: i64 = i32::MIN as i64;

/// Builds the object's current Scale, with managedFields, to which an update or patch is applied.
pub(super) fn scale_before_write(
    resource: &Resource,
    object: &Value,
    managers: &ScaleParent,
) -> Value {
    let mut scale = scale_of(resource, object);
    if missing_replicas_path(resource, object).is_some() {
        scale["spec"] = spec(UNSET);
    }
    set_managed_fields(&mut scale, managers.scale_entries());
    scale
}

/// Returns a copy of `live` with the replica count from `scale`, and with managedFields updated to
/// match.
pub(super) fn parent_after_write(
    resource: &Resource,
    live: &Value,
    scale: &Value,
    managers: ScaleParent,
) -> Result<Value, Status> {
    let mut object = copy_without_managed_fields(live);
    let count = replicas(scale);
    if count == UNSET
        && let Some(path) = missing_replicas_path(resource, live)
    {
        return Err(Status::bad_request(format!(
            "the spec replicas field {path:?} cannot be empty"
        )));
    }

    match resource.strategy.scale() {
        Some(paths) => {
            check_ancestors_are_objects(live, paths.spec_replicas.members())?;
            paths.spec_replicas.set(&mut object, count.into());
        }
        None => object["spec"]["replicas"] = count.into(),
    }

    let entries = match replicas_path(resource, resource.api_version()) {
        Some(path) => managers.entries_after(scale, resource.api_version(), &path),
        None => live["metadata"].items("managedFields").to_vec(),
    };
    set_managed_fields(&mut object, entries);

    let version = metadata::text(scale, "resourceVersion");
    if !version.is_empty() {
        metadata::set(&mut object, "resourceVersion", version.into());
    }
    Ok(object)
}

/// Fails if an ancestor of the replicas field exists but is not an object, for example if it is
/// `null`. Missing ancestors are fine, because they are created.
fn check_ancestors_are_objects(mut value: &Value, path: &[String]) -> Result<(), Status> {
    for depth in 1..path.len() {
        let Some(parent) = value.get(&path[depth - 1]) else { break };
        if !parent.is_object() {
            let path = path[..depth].join(".");
            return Err(Status::other(format!(
                "value cannot be set because .{path} is not a map[string]interface{{}}"
            )));
        }
        value = parent;
    }
    Ok(())
}

fn set_managed_fields(object: &mut Value, entries: Vec<Value>) {
    metadata::set(
        object,
        "managedFields",
        Some(entries).filter(|entries| !entries.is_empty()).into(),
    );
}

pub(super) fn parent_field_managers(resource: &Resource, object: &Value) -> ScaleParent {
    let mut parent = ScaleParent::of(object, |version| replicas_path(resource, version));
    parent.retain_versions(|version| {
        resource.is_typed() || resource.crd_scales().any(|(known, _)| known == version)
    });
    parent
}

fn replicas_path(resource: &Resource, api_version: &str) -> Option<Path> {
    if resource.is_typed() {
        return Some(Path::of_fields(&["spec", "replicas"]));
    }
    let (_, scale) = resource.crd_scales().find(|(version, _)| *version == api_version)?;
    let names: Vec<_> = scale?.spec_replicas.members().iter().map(String::as_str).collect();
    Some(Path::of_fields(&names))
}

/// If a custom resource lacks its replicas field, returns the path of that field.
pub(super) fn missing_replicas_path(resource: &Resource, object: &Value) -> Option<String> {
    let path = &resource.strategy.scale()?.spec_replicas;
    path.get(object).is_none().then(|| format!(".{}", path.selector()))
}

pub(super) fn replicas(scale: &Value) -> i64 {
    scale["spec"]["replicas"].as_i64().unwrap_or(0)
}

/// Builds a Scale's `spec`. The `replicas` field is omitted if it is 0.
fn spec(replicas: i64) -> Value {
    if replicas == 0 { json!({}) } else { json!({ "replicas": replicas }) }
}

pub(super) fn scale_of(resource: &Resource, object: &Value) -> Value {
    let mut scaled = json!({});
    for member in ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"] {
        metadata::set(&mut scaled, member, object["metadata"][member].clone());
    }
    let ScaleFields { desired, observed, selector } = scale_fields(resource, object);
    let mut status = json!({ "replicas": observed });
    if !selector.is_empty() {
        status["selector"] = json!(selector);
    }
    json!({
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": scaled["metadata"],
        "spec": spec(desired),
        "status": status,
    })
}

/// The fields of an object that its Scale reports.
struct ScaleFields {
    desired: i64,
    observed: i64,
    selector: String,
}

fn scale_fields(resource: &Resource, object: &Value) -> ScaleFields {
    let number = |value: Option<&Value>| value.and_then(Value::as_i64).unwrap_or(0);
    match resource.strategy.scale() {
        Some(paths) => {
            let selector = paths.label_selector.as_ref().and_then(|path| path.get(object));
            ScaleFields {
                desired: number(paths.spec_replicas.get(object)),
                observed: number(paths.status_replicas.get(object)),
                selector: selector.and_then(Value::as_str).unwrap_or_default().to_owned(),
            }
        }
        None => ScaleFields {
            desired: number(object["spec"].get("replicas")),
            observed: number(object["status"].get("replicas")),
            selector: selector(resource, &object["spec"]["selector"]),
        },
    }
}

/// Formats a label selector as a string.
fn selector(resource: &Resource, selector: &Value) -> String {
    // A ReplicationController's selector is a plain map of labels.
    let formatted = if resource.kind.group.is_empty() {
        format_selector(&json!({ "matchLabels": selector }))
    } else {
        format_selector(selector)
    };
    // Formatting cannot fail, because stored selectors have passed validation.
    formatted.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_not_written_below_a_value_that_is_not_an_object() {
        let path = ["spec", "size", "replicas"].map(str::to_owned);
        for (object, obstacle) in [
            (json!({}), None),
            (json!({"spec": {"size": {"replicas": 1}}}), None),
            (json!({"spec": "large"}), Some(".spec")),
            (json!({"spec": {"size": null}}), Some(".spec.size")),
        ] {
            let error = check_ancestors_are_objects(&object, &path).err();
            let expected = obstacle.map(|path| {
                format!("value cannot be set because {path} is not a map[string]interface{{}}")
            });
            assert_eq!(error.map(|status| status.message), expected, "{object}");
        }
    }
}
