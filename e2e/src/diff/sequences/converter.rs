//! A conversion and admission webhook that both servers call. Conversion renames `spec.colour` to
//! `spec.color` in v2, drops `spec.note`, and turns empty strings in `spec` into nulls. Admission
//! returns parts of the AdmissionReview as warnings.

use serde_json::{Value, json};

use crate::error::Error;
use crate::harness::items;
use crate::http::serve_json_over_tls;

pub(super) struct Converter {
    pub(super) url: String,
    pub(super) ca_bundle: String,
}

impl Converter {
    /// Serves on loopback until the process ends.
    pub(super) fn start() -> Result<Self, Error> {
        serve_json_over_tls(respond).map(|(url, ca_bundle)| Self { url, ca_bundle })
    }
}

fn respond(review: &mut Value) {
    let request = review["request"].take();
    let is_admission = review["kind"] == "AdmissionReview";
    review["response"] = if is_admission { admit(&request) } else { convert(&request) };
}

/// Allows up to three replicas. The warnings echo parts of the review, so that comparing the
/// servers' responses also compares what they sent to the webhook.
fn admit(request: &Value) -> Value {
    let of_request = "/operation /kind/kind /subResource /name /dryRun /options/kind";
    let of_object = "/metadata/generation /metadata/labels /metadata/finalizers /spec/replicas /status/replicas";
    let warning = |name: &str, value: &Value, pointers: &str| {
        let shown: Value = pointers.split(' ').map(|at| value.pointer(at).cloned()).collect();
        format!("{name} {shown}")
    };
    let [new, old] = ["object", "oldObject"].map(|name| warning(name, &request[name], of_object));
    let warnings = [warning("request", request, of_request), new, old];
    let allowed = request["object"]["spec"]["replicas"].as_i64().is_none_or(|count| count <= 3);
    json!({"uid": request["uid"], "allowed": allowed, "warnings": warnings})
}

fn convert(request: &Value) -> Value {
    let version = request["desiredAPIVersion"].as_str().unwrap_or_default();
    let (from, to) =
        if version.ends_with("/v2") { ("colour", "color") } else { ("color", "colour") };
    let mut objects = items(&request["objects"]).to_vec();
    for object in &mut objects {
        object["apiVersion"] = version.into();
        if let Some(Value::Object(spec)) = object.get_mut("spec") {
            spec.shift_remove("note");
            for value in spec.values_mut().filter(|value| **value == "") {
                *value = Value::Null;
            }
            if let Some(value) = spec.shift_remove(from) {
                spec.insert(to.to_owned(), value);
            }
        }
    }
    json!({"uid": request["uid"], "result": {"status": "Success"}, "convertedObjects": objects})
}
