//! Expresses edits as a patch.

use serde_json::{Value, json};

use super::edit::{Edit, Segment};
use crate::harness::{APPLY_PATCH, JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PatchFormat {
    Json,
    Merge,
    Strategic,
    Apply,
}

impl PatchFormat {
    pub(super) const ALL: [Self; 4] = [Self::Json, Self::Merge, Self::Strategic, Self::Apply];

    pub(super) fn content_type(self) -> &'static str {
        match self {
            Self::Json => JSON_PATCH,
            Self::Merge => MERGE_PATCH,
            Self::Strategic => STRATEGIC_PATCH,
            Self::Apply => APPLY_PATCH,
        }
    }

    /// The patch that makes `edits` to `object`. It can reach only the top level and `metadata`.
    pub(super) fn body(self, object: &Value, edits: &[Edit]) -> Value {
        match self {
            Self::Json => edits.iter().map(json_operation).collect(),
            Self::Merge | Self::Strategic => {
                let mut patch = json!({ "metadata": {} });
                for Edit { path, value } in edits.iter().cloned() {
                    Edit { path, value: value.or(Some(Value::Null)) }.apply(&mut patch);
                }
                patch
            }
            Self::Apply => {
                let mut patch = json!({ "apiVersion": object["apiVersion"], "kind": object["kind"],
                    "metadata": { "name": object["metadata"]["name"] } });
                for edit in edits {
                    edit.apply(&mut patch);
                }
                patch
            }
        }
    }
}

fn json_operation(edit: &Edit) -> Value {
    let step = |segment: &Segment| match segment {
        Segment::Key(key) => format!("/{key}"),
        Segment::Index(index) => format!("/{index}"),
    };
    let path: String = edit.path.iter().map(step).collect();
    match &edit.value {
        Some(value) => json!({ "op": "add", "path": path, "value": value }),
        None => json!({ "op": "remove", "path": path }),
    }
}
