//! The `api-approved.kubernetes.io` annotation, which CRDs in Kubernetes' own groups need.

use api::json::Fields;
use api::quote::go_quote;
use expressions::go_url::parse_request_uri;
use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, Path};

const APPROVAL: &str = "api-approved.kubernetes.io";
/// API groups that, with their subdomains, require the approval annotation.
const PROTECTED: [&str; 2] = ["k8s.io", "kubernetes.io"];

/// What the approval annotation says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApprovalState {
    /// The annotation is a URL.
    Approved,
    /// The annotation starts with `unapproved`.
    Bypassed,
    /// The annotation is absent or empty.
    Missing,
    /// The annotation is anything else.
    Invalid,
}

/// Returns the approval annotation, or an empty string.
fn annotation(definition: &Value) -> &str {
    definition.member("metadata").member("annotations").text(APPROVAL)
}

/// A CRD's approval state and its message; `None` if the group needs no approval.
/// Upstream: `GetAPIApprovalState`.
#[must_use]
pub fn approval_state(definition: &Value) -> Option<(ApprovalState, String)> {
    let group = definition.member("spec").text("group");
    let is_protected = PROTECTED.iter().any(|protected| {
        group.strip_suffix(protected).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    });
    if !is_protected {
        return None;
    }

    let annotation = annotation(definition);
    let rule = format!("protected groups must have approval annotation \"{APPROVAL}\"");
    let see = "see https://github.com/kubernetes/enhancements/pull/1111";
    Some(if annotation.is_empty() {
        (ApprovalState::Missing, format!("{rule}, {see}"))
    } else if annotation.starts_with("unapproved") {
        (ApprovalState::Bypassed, format!("not approved: {}", go_quote(annotation)))
    } else if parse_request_uri(annotation).is_ok_and(|url| !url.host.is_empty()) {
        (ApprovalState::Approved, format!("approved in {annotation}"))
    } else {
        let choices = "either a URL or a reason starting with \"unapproved\"";
        (ApprovalState::Invalid, format!("{rule} with {choices}, {see}"))
    })
}

pub(super) fn validate(errors: &mut ErrorList, definition: &Value) {
    let Some((state, message)) = approval_state(definition) else { return };
    let path = Path::new("metadata").child("annotations").key(APPROVAL);
    match state {
        ApprovalState::Approved | ApprovalState::Bypassed => {}
        ApprovalState::Missing => errors.push(Error::required(&path, Detail::rule(message))),
        ApprovalState::Invalid => {
            errors.push(Error::invalid(&path, annotation(definition), Detail::rule(message)));
        }
    }
}
