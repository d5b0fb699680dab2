//! What the tests of recorded objects have in common.

use openapi::recorded;
use openapi::resource::Resource;
use serde_json::Value;

/// The group, the kind and the resource of a body.
pub(crate) fn of_body(body: &Value) -> (&str, &str, Resource) {
    let text = |member: &str| body[member].as_str().unwrap();
    let (api_version, kind) = (text("apiVersion"), text("kind"));
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let recorded = recorded::group_versions().iter().find(|recorded| {
        let known = recorded.group_version();
        known.group == group && known.version == version
    });
    let resources = recorded.unwrap().resources();
    let resource = resources.into_iter().find(|resource| resource.kind == kind);
    (group, kind, resource.unwrap())
}

/// A body as it is decoded, with its defaults.
pub(crate) fn filled(body: &Value) -> Value {
    let (group, kind, resource) = of_body(body);
    let type_def = &resource.type_def;
    let mut object = api::decode::decode_value(type_def, body.clone()).unwrap();
    type_def.apply_defaults(&mut object);
    kinds::defaults::fill(group, kind, &mut object);
    object
}
