//! PersistentVolumeClaim fields that validation, admission and Tables all read.

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;

use crate::common::annotations::OLD_STORAGE_CLASS;

/// The StorageClass of a claim or a PersistentVolume. The old annotation wins over the field.
pub(crate) fn storage_class(object: &Value) -> &str {
    let annotation = object.member("metadata").member("annotations").member(OLD_STORAGE_CLASS);
    annotation.as_str().unwrap_or_else(|| object.member("spec").text("storageClassName"))
}

/// The claim's `spec.resources.requests.storage`.
pub(crate) fn requested_storage(claim: &Value) -> Quantity {
    Quantity::of(claim.member("spec").member("resources").member("requests").member("storage"))
}
