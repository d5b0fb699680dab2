//! `AdmissionReview`: builds requests and parses responses.
//!
//! Upstream: `CreateAdmissionObjects` and `VerifyAdmissionResponse` in
//! `k8s.io/apiserver/pkg/admission/plugin/webhook/request`.

pub(super) mod fields;

use api::json::Fields as _;
use api::status::Status;
use serde::Serialize;
use serde_json::{Map, Value};

use super::request::Objects;

/// A version of `AdmissionReview`. Both have the same fields; v1 checks responses more strictly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// `admission.k8s.io/v1`
    V1,
    /// `admission.k8s.io/v1beta1`
    V1Beta1,
}

impl Version {
    /// The first supported version in `admissionReviewVersions`.
    pub(super) fn first_known(list: &Value) -> Option<Self> {
        let mut list = list.as_array().into_iter().flatten();
        list.find_map(|version| match version.as_str()? {
            "v1" => Some(Self::V1),
            "v1beta1" => Some(Self::V1Beta1),
            _ => None,
        })
    }

    fn api_version(self) -> &'static str {
        match self {
            Self::V1 => "admission.k8s.io/v1",
            Self::V1Beta1 => "admission.k8s.io/v1beta1",
        }
    }
}

/// The `AdmissionReview` to send, in JSON. `described` has the request's other fields.
pub(super) fn document(
    version: Version,
    uid: &str,
    described: Map<String, Value>,
    Objects { object, old }: Objects<'_>,
) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Review<'a> {
        kind: &'a str,
        api_version: &'a str,
        request: Request<'a>,
    }

    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Request<'a> {
        #[serde(flatten)]
        described: Map<String, Value>,
        object: Option<&'a Value>,
        old_object: Option<&'a Value>,
        uid: &'a str,
    }

    let request = Request { described, object, old_object: old, uid };
    let api_version = version.api_version();
    codec::json::to_vec(&Review { kind: "AdmissionReview", api_version, request })
}

/// A webhook's `AdmissionResponse`.
#[derive(Debug, PartialEq)]
pub struct Answer {
    /// Whether the request is admitted.
    pub allowed: bool,
    /// A JSON patch, in JSON.
    pub patch: Option<Vec<u8>>,
    /// Warnings for the client.
    pub warnings: Vec<String>,
    /// Audit annotations. The keys are not yet prefixed with the webhook's name.
    pub annotations: Vec<(String, String)>,
    /// The Status of a rejection.
    pub result: Value,
}

/// Parses and validates a response as kube-apiserver does.
///
/// # Errors
///
/// Why the response is invalid.
pub fn read(
    mut review: Value,
    version: Version,
    uid: &str,
    mutating: bool,
) -> Result<Answer, String> {
    let api_version = review.text("apiVersion").to_owned();
    let kind = review.text("kind").to_owned();
    let mut response = review.get_mut("response").map(Value::take).unwrap_or_default();
    if !response.is_object() {
        return Err("webhook response was absent".to_owned());
    }

    let patch = fields::patch(&response)?;
    let patch_type = response["patchType"].as_str();

    if version == Version::V1 {
        let given = response.text("uid");
        if given != uid {
            return Err(format!("expected response.uid={uid:?}, got {given:?}"));
        }
        let expected = version.api_version();
        if api_version != expected || kind != "AdmissionReview" {
            let no_group = if api_version.contains('/') { "" } else { "/" };
            return Err(format!(
                "expected webhook response of {expected}, Kind=AdmissionReview, got \
                 {no_group}{api_version}, Kind={kind}"
            ));
        }
        match (mutating, &patch, patch_type) {
            (false, Some(_), _) => {
                return Err("validating webhook may not return response.patch".to_owned());
            }
            (false, None, Some(_)) => {
                return Err("validating webhook may not return response.patchType".to_owned());
            }
            (true, Some(_), None) => {
                return Err("webhook returned response.patch but not response.patchType".to_owned());
            }
            (true, None, Some(_)) => {
                return Err("webhook returned response.patchType but not response.patch".to_owned());
            }
            (true, Some(_), Some("")) => {
                return Err("webhook returned invalid response.patchType of \"\"".to_owned());
            }
            _ => {}
        }
    }

    let warnings = response["warnings"].as_array().into_iter().flatten();
    let annotations = response["auditAnnotations"].as_object().into_iter().flatten();
    let annotations =
        annotations.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    Ok(Answer {
        allowed: response["allowed"] == true,
        patch: patch.filter(|_| mutating),
        warnings: warnings.filter_map(Value::as_str).map(str::to_owned).collect(),
        annotations: annotations.collect(),
        result: response["status"].take(),
    })
}

/// Checks the patch of a response that allows the request. An error counts as a failed call.
///
/// Without `must_decode`, an undecodable patch passes this check. Applying it then fails the
/// request, regardless of `failurePolicy`.
pub(super) fn check_patch(
    parsed: &Answer,
    patch_type: Option<&str>,
    must_decode: bool,
) -> Result<(), String> {
    let Some(patch) = parsed.patch.as_ref().filter(|_| parsed.allowed) else { return Ok(()) };
    let operations = match fields::operations(patch) {
        Ok(operations) => operations,
        Err(_) if !must_decode => return Ok(()),
        Err(why) => return Err(format!("received undecodable patch in webhook response: {why}")),
    };
    match patch_type {
        Some(other) if other != "JSONPatch" && !operations.is_empty() => {
            Err(format!("unsupported patch type {other:?}"))
        }
        _ => Ok(()),
    }
}

/// The Status of a rejection: the webhook's own, forced to be a failure.
#[must_use]
pub fn refusal(webhook: &str, result: &Value) -> Status {
    let code = result["code"].as_u64().and_then(|code| u16::try_from(code).ok());
    let code = code.filter(|code| (400..1000).contains(code)).unwrap_or(400);
    let denied = format!("admission webhook {webhook:?} denied the request");
    let message = match (result.text("message"), result.text("reason")) {
        ("", "") => format!("{denied} without explanation"),
        ("", why) | (why, _) => format!("{denied}: {why}"),
    };
    let mut status = Status::relayed(code, result.text("reason"), message);
    status.details = serde_json::from_value(result["details"].clone()).unwrap_or_default();
    status.with_loggable_cause(denied)
}

#[cfg(test)]
mod tests {
    use api::status::Reason;
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use serde_json::json;

    use super::*;

    fn review(response: &Value) -> Value {
        json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
            "response": response })
    }

    fn why(response: &Value, mutating: bool) -> String {
        read(review(response), Version::V1, "u", mutating).unwrap_err()
    }

    #[test]
    fn response_carries_allowed_patch_and_warnings() {
        let response = json!({ "uid": "u", "allowed": true, "patchType": "JSONPatch",
            "patch": STANDARD.encode("[]"), "warnings": ["careful"] });
        let parsed = read(review(&response), Version::V1, "u", true).unwrap();
        assert_eq!(parsed.patch.as_deref(), Some(b"[]".as_slice()));
        assert!(parsed.allowed && parsed.warnings == ["careful"]);
        let parsed = read(review(&json!({ "uid": "u" })), Version::V1, "u", true).unwrap();
        assert!(!parsed.allowed && parsed.patch.is_none());
    }

    #[test]
    fn invalid_v1_responses_are_rejected() {
        assert_eq!(why(&Value::Null, true), "webhook response was absent");
        let no_object = read(json!("1"), Version::V1, "u", true).unwrap_err();
        assert_eq!(no_object, "webhook response was absent");

        let other = json!({ "uid": "v", "allowed": true });
        assert_eq!(why(&other, true), "expected response.uid=\"u\", got \"v\"");

        let mut review = review(&json!({ "uid": "u" }));
        review["kind"] = json!("Pod");
        assert_eq!(
            read(review, Version::V1, "u", true).unwrap_err(),
            "expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview, got \
             admission.k8s.io/v1, Kind=Pod"
        );

        let patch = STANDARD.encode("[]");
        for (response, mutating, expected) in [
            (
                json!({ "uid": "u", "patch": patch }),
                false,
                "validating webhook may not return response.patch",
            ),
            (
                json!({ "uid": "u", "patchType": "JSONPatch" }),
                false,
                "validating webhook may not return response.patchType",
            ),
            (
                json!({ "uid": "u", "patch": patch }),
                true,
                "webhook returned response.patch but not response.patchType",
            ),
            (
                json!({ "uid": "u", "patchType": "JSONPatch" }),
                true,
                "webhook returned response.patchType but not response.patch",
            ),
            (
                json!({ "uid": "u", "patch": patch, "patchType": "" }),
                true,
                "webhook returned invalid response.patchType of \"\"",
            ),
        ] {
            assert_eq!(why(&response, mutating), expected);
        }
    }

    #[test]
    fn v1beta1_responses_need_no_uid_or_patch_type() {
        let response = json!({ "response": { "allowed": true, "patch": STANDARD.encode("[]") } });
        let parsed = read(response, Version::V1Beta1, "u", true).unwrap();
        assert!(parsed.allowed && parsed.patch.is_some());
    }

    #[test]
    fn rejections_always_have_an_error_code() {
        for (result, code, message) in [
            (Value::Null, 400, "admission webhook \"w\" denied the request without explanation"),
            (
                json!({ "code": 403, "message": "no" }),
                403,
                "admission webhook \"w\" denied the request: no",
            ),
            (
                json!({ "code": 200, "status": "Success", "reason": "Forbidden" }),
                400,
                "admission webhook \"w\" denied the request: Forbidden",
            ),
            (
                json!({ "code": 99_999 }),
                400,
                "admission webhook \"w\" denied the request without explanation",
            ),
        ] {
            let status = refusal("w", &result);
            assert_eq!((status.code, status.message.as_str()), (code, message));
        }

        assert_eq!(refusal("w", &json!({ "code": 700 })).code, 700);
        let forbidden = refusal("w", &json!({ "code": 403, "reason": "Forbidden" }));
        assert_eq!(forbidden.reason, Some(Reason::Forbidden));
    }

    #[test]
    fn a_patch_may_be_an_array_of_bytes_or_base64_in_lines() {
        for patch in [json!(b"[{}]"), json!("W3t9\nXQ==\n")] {
            let response =
                json!({ "uid": "u", "allowed": true, "patchType": "JSONPatch", "patch": patch });
            assert_eq!(
                read(review(&response), Version::V1, "u", true).unwrap().patch.unwrap(),
                b"[{}]"
            );
        }
    }

    #[test]
    fn undecodable_response_fails_the_call() {
        let field = "into Go struct field AdmissionResponse.response";
        for (response, expected) in [
            (json!({ "allowed": "true" }), format!("string {field}.allowed of type bool")),
            (json!({ "warnings": [1] }), format!("number {field}.warnings of type string")),
            (json!({ "patch": [{ "op": "add" }] }), format!("object {field}.patch of type uint8")),
        ] {
            let error = fields::check(&review(&response)).unwrap_err();
            assert_eq!(error, format!("json: cannot unmarshal {expected}"));
        }

        let checked = |patch: &[u8], patch_type| {
            let response = json!({ "response": { "allowed": true, "patch": patch } });
            check_patch(&read(response, Version::V1Beta1, "u", true).unwrap(), patch_type, true)
        };
        for patch in ["{}", "junk", "[1]"] {
            let error = checked(patch.as_bytes(), None).unwrap_err();
            assert!(
                error.starts_with("received undecodable patch in webhook response: "),
                "{error}"
            );
        }

        assert_eq!(
            checked(b"[{}]", Some("Merge")).unwrap_err(),
            "unsupported patch type \"Merge\""
        );
        assert_eq!(checked(b"null", Some("JSONPatch")), Ok(()));
    }

    #[test]
    fn custom_reason_reaches_the_client() {
        assert_eq!(json!(refusal("w", &json!({ "reason": "Because" })))["reason"], "Because");
    }

    #[test]
    fn rejection_keeps_its_causes() {
        let details = json!({ "name": "a", "causes": [{ "field": "spec.size" }] });
        let status = refusal("hook", &json!({ "code": 422, "details": details }));
        assert_eq!(json!(status.details), details);
    }
}
