//! Helpers for the tests that replay recorded objects.

use openapi::recorded;
use openapi::resource::Resource;
use serde_json::Value;

/// The group, the kind and the resource of a body.
pub(crate) fn resource_of(body: &Value) -> (&str, &str, Resource) {
    let text = |field: &str| body[field].as_str().unwrap();
    let api_version = text("apiVersion");
    let kind = text("kind");
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let recorded = recorded::group_versions().iter().find(|recorded| {
        let known = recorded.group_version();
        known.group == group && known.version == version
    });
    let resources = recorded.unwrap().resources();
    let resource = resources.into_iter().find(|resource| resource.kind == kind);
    (group, kind, resource.unwrap())
}

/// Decodes a body and applies its defaults.
pub(crate) fn defaulted(body: &Value) -> Value {
    let (group, kind, resource) = resource_of(body);
    let type_def = &resource.type_def;
    let mut object = api::decode::decode_value(type_def, body.clone()).unwrap();
    type_def.apply_defaults(&mut object);
    kinds::defaults::fill(group, kind, &mut object);
    object
}
