//! Decodes the response of an authentication or authorization webhook.
//!
//! A response that is not a review is an error. Otherwise a proxy's maintenance page would count as
//! "no opinion", and the next authorizer would decide in spite of `failurePolicy: Deny`.

use api::decode::{Tree, decode};
use api::json::Fields as _;
use api::meta::GroupVersionKind;
use api::quote::go_quote;
use codec::protobuf::known;
use serde_json::Value;

const FIELDS: [&str; 5] = ["apiVersion", "kind", "metadata", "spec", "status"];

/// Decodes a review of this kind and returns its `status`. As in kube-apiserver, the review may
/// omit `apiVersion` and `kind`.
pub(crate) fn status(body: &[u8], group: &str, version: &str, kind: &str) -> Result<Value, String> {
    let wrong = |why: &dyn std::fmt::Display| format!("the response is not a {kind}: {why}");
    let review = https::webhook::decode(body).map_err(|why| wrong(&why))?;
    let fields = review.as_object().ok_or_else(|| wrong(&"it is not an object"))?;

    if !fields.is_empty() && !FIELDS.iter().any(|field| fields.contains_key(*field)) {
        return Err(wrong(&"it has none of its fields"));
    }
    if review.text("kind") == "Status" && !review.is_blank("message") {
        return Err(review.text("message").to_owned());
    }
    for (field, expected) in [("kind", kind), ("apiVersion", &format!("{group}/{version}"))] {
        if !["", expected].contains(&review.text(field)) {
            return Err(wrong(&format_args!("its {field} is {}", go_quote(review.text(field)))));
        }
    }

    // The v1 schema also fits v1beta1, whose `status` is the same.
    let type_def =
        known::type_of(features::Release::default(), &GroupVersionKind::new(group, "v1", kind));
    let type_def = type_def.ok_or_else(|| wrong(&"the kind is unknown"))?;
    let mut decoded = decode(&type_def, Tree::from(review)).map_err(|why| wrong(&why))?.value;
    Ok(decoded.take_member("status").unwrap_or_default())
}

/// Whether kube-apiserver might read a denial from a body that [`status`] rejects. Any body that
/// does not decode to an object counts, because kube-apiserver can also decode protobuf and gzip.
pub(crate) fn may_hold_denial(body: &[u8]) -> bool {
    match https::webhook::decode(body) {
        Ok(review) if review.is_object() => review.member("status").flag("denied"),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed(body: &str) -> Result<bool, String> {
        let status = status(body.as_bytes(), "authorization.k8s.io", "v1", "SubjectAccessReview");
        status.map(|status| status.flag("allowed"))
    }

    #[test]
    fn a_review_may_omit_its_kind_and_status() {
        assert_eq!(allowed(r#"{"status": {"allowed": true}, "more": 1}"#), Ok(true));
        assert_eq!(allowed("kind: SubjectAccessReview\nstatus: {allowed: true}"), Ok(true));
        assert_eq!(allowed(r#"{"status": {"Allowed": true}}"#), Ok(false));
        assert_eq!(allowed("{}"), Ok(false));
    }

    #[test]
    fn anything_else_is_an_error() {
        for body in [
            "<html>Down for maintenance</html>",
            "OK",
            "[]",
            "null",
            " ",
            "error: no database",
            r#"{"status": "ok"}"#,
            r#"{"status": {"allowed": false, "denied": "true"}}"#,
            r#"{"status": {"allowed": true}} trailing"#,
            r#"{"kind": 1}"#,
            r#"{"kind": "Status", "status": "Success"}"#,
            r#"{"kind": "TokenReview", "status": {"allowed": true}}"#,
            r#"{"apiVersion": "authorization.k8s.io/v1beta1", "status": {"allowed": true}}"#,
        ] {
            let why = allowed(body).unwrap_err();
            assert!(
                why.starts_with("the response is not a SubjectAccessReview: "),
                "{body}: {why}"
            );
        }

        let failure = r#"{"kind": "Status", "status": "Failure", "message": "no database"}"#;
        assert_eq!(allowed(failure), Err("no database".to_owned()));
    }
}
