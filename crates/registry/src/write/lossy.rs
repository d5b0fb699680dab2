//! Handles writes in an API version that cannot represent every stored field, such as
//! `autoscaling/v1`. kube-apiserver converts such a request first, and then works on the converted
//! object.

use std::borrow::Cow;

use serde_json::Value;

use super::WriteContext;
use crate::objects::Object;
use crate::resources::Resource;

impl WriteContext<'_> {
    /// The object as a read would return it after it is stored.
    pub(super) fn round_tripped<'o>(&self, object: &'o Value) -> Cow<'o, Value> {
        if !self.resource.is_lossy() {
            return Cow::Borrowed(object);
        }
        Cow::Owned(self.resource.to_served(self.resource.to_stored(object.clone())))
    }

    /// Undoes the effect of a lossy conversion on the part that this request does not write. A
    /// status update gets `spec` back from `existing`, and any other update gets `status` back.
    pub(super) fn restore_unwritten_part(&self, stored: &mut Value, existing: &Object) {
        let part = if self.subresource.path().starts_with(&["status"]) { "spec" } else { "status" };
        restore_fields_if_lossy(self.resource, &[part], stored, existing);
    }
}

/// If this version's conversion is lossy, restores the top-level fields `parts` from the existing
/// object.
pub(super) fn restore_fields_if_lossy(
    resource: &Resource,
    parts: &[&str],
    stored: &mut Value,
    existing: &Object,
) {
    if resource.is_lossy() {
        let mut before = existing.as_stored();
        parts.iter().for_each(|part| stored[part] = before[part].take());
    }
}
