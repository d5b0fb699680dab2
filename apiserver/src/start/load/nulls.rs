//! To `kubectl apply`, `queuing: null` removes the stored field. A server-side apply keeps an object
//! in that place, which is invalid beside the manifest's `type: Reject`.

use serde_json::{Map, Value, json};

/// A merge patch with the parts of a spec that set a stored object to `null`, if there are any.
/// Charts often leave `labels:` or `annotations:` empty, which must not remove those of others.
pub(super) fn removing_patch(manifest: &Value, stored: &Value) -> Option<Value> {
    Some(json!({ "spec": removing_parts(&manifest["spec"], &stored["spec"])? }))
}

/// A removal is often valid only together with the fields beside it. The rest is left to the apply,
/// because a field that a patch has set would outlast its removal from the manifest.
fn removing_parts(manifest: &Value, stored: &Value) -> Option<Value> {
    let fields = manifest.as_object()?;
    if fields.iter().any(|(name, value)| value.is_null() && stored[name].is_object()) {
        return Some(manifest.clone());
    }
    let parts = fields
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), removing_parts(value, &stored[name])?)));
    let parts = Map::from_iter(parts);
    (!parts.is_empty()).then_some(Value::Object(parts))
}
