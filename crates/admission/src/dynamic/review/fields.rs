//! The field types of an `AdmissionReview`, checked as Go's decoder checks them.
//!
//! A field of the wrong type makes the call fail, so that `failurePolicy` decides.

use api::decode::{Tree, decode_base64, kind_of, parse_json};
use serde_json::Value;

/// The path, the JSON type and Go's type of the checked fields of `response`; `*` is every element.
/// `patch` is checked separately.
const FIELDS: [(&str, &str, &str); 14] = [
    ("uid", "string", "types.UID"),
    ("allowed", "bool", "bool"),
    ("patchType", "string", "v1.PatchType"),
    ("warnings", "array", "[]string"),
    ("warnings.*", "string", "string"),
    ("auditAnnotations", "object", "map[string]string"),
    ("auditAnnotations.*", "string", "string"),
    ("status", "object", "v1.Status"),
    ("status.status", "string", "string"),
    ("status.message", "string", "string"),
    ("status.reason", "string", "v1.StatusReason"),
    ("status.code", "number", "int32"),
    ("status.details", "object", "v1.StatusDetails"),
    ("status.metadata", "object", "v1.ListMeta"),
];

/// Checks the types of a review's fields.
pub(crate) fn check(review: &Value) -> Result<(), String> {
    let response = &review["response"];
    for (path, expected, go_type) in FIELDS {
        let (field, of_elements) = path.strip_suffix(".*").map_or((path, false), |it| (it, true));
        let value = field.split('.').fold(response, |value, name| &value[name]);
        let values: Vec<&Value> = match value {
            Value::Array(items) if of_elements => items.iter().collect(),
            Value::Object(fields) if of_elements => fields.values().collect(),
            value => vec![value],
        };
        if let Some(wrong) = values.iter().find(|it| !it.is_null() && kind_of(it) != expected) {
            return Err(mismatch(kind_of(wrong), field, go_type));
        }
    }
    patch(response).map(drop)
}

fn mismatch(found: &str, field: &str, go_type: &str) -> String {
    let owner = if field.starts_with("status.") { "Status" } else { "AdmissionResponse" };
    format!(
        "json: cannot unmarshal {found} into Go struct field {owner}.response.{field} of type \
         {go_type}"
    )
}

/// Decodes `response.patch`, which is a base64 string or, as kube-rs sends it, an array of bytes.
pub(super) fn patch(response: &Value) -> Result<Option<Vec<u8>>, String> {
    let byte = |value: &Value| {
        value.as_u64().and_then(|number| u8::try_from(number).ok()).ok_or_else(|| match value {
            Value::Number(number) => mismatch(&format!("number {number}"), "patch", "uint8"),
            other => mismatch(kind_of(other), "patch", "uint8"),
        })
    };
    let bytes = match &response["patch"] {
        Value::Null => Vec::new(),
        Value::String(text) => {
            decode_base64(text).map_err(|at| format!("illegal base64 data at input byte {at}"))?
        }
        Value::Array(items) => items.iter().map(byte).collect::<Result<_, _>>()?,
        other => return Err(mismatch(kind_of(other), "patch", "[]uint8")),
    };
    Ok(Some(bytes).filter(|bytes| !bytes.is_empty()))
}

/// Parses a JSON patch into operations, without checking that they apply.
pub(crate) fn operations(patch: &[u8]) -> Result<Vec<Tree>, String> {
    let mismatch = |found: &Tree, go_type: &str| {
        Err(format!("json: cannot unmarshal {} into Go value of type {go_type}", found.kind()))
    };
    match parse_json(patch).map_err(|error| error.to_string())? {
        Tree::Null => Ok(Vec::new()),
        Tree::List(operations) => {
            match operations.iter().find(|it| !matches!(it, Tree::Object(_) | Tree::Null)) {
                Some(wrong) => mismatch(wrong, "jsonpatch.Operation"),
                None => Ok(operations),
            }
        }
        other => mismatch(&other, "jsonpatch.Patch"),
    }
}
