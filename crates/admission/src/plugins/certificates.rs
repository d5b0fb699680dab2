//! CertificateApproval, CertificateSigning, ClusterTrustBundleAttest and
//! CertificateSubjectRestriction: who may act in the name of a signer.

use api::json::Fields as _;
use api::quote::go_quote;
use api::status::Status;
use auth::authenticate::requested_subject;
use auth::authorize::{Authorizer as _, Deferred, ResourceTarget};
use registry::admission::{Admitting, Attributes, Phase, Plugin};
use registry::hooks::allows_signer;
use serde_json::Value;

const GROUP: &str = "certificates.k8s.io";
const REQUEST: &str = "CertificateSigningRequest";
/// The signer of the client certificates that the API server accepts.
const CLIENT_SIGNER: &str = "kubernetes.io/kube-apiserver-client";
const MASTERS: &str = "system:masters";

/// A check of clients' writes to one kind and subresource.
struct SignerCheck {
    kind: &'static str,
    subresource: &'static str,
    check: fn(&Attributes<'_>, &PermissionCheck<'_>, &Value) -> Result<(), Status>,
}

/// Whether the requesting user has a permission.
type PermissionCheck<'a> = dyn Fn(&str, ResourceTarget<'_>) -> bool + 'a;

impl Plugin for SignerCheck {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        (phase, request.subresource) == (Phase::Validate, self.subresource)
            && request.group_kind() == (GROUP, self.kind)
            && request.writes_object()
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        Box::pin(async move {
            let Some(user) = request.user else { return Ok(()) };
            let check = |authorizer: &Deferred<'_>| {
                (self.check)(request, &|verb, target| authorizer.allows(user, verb, target), object)
            };
            request.registry.deferred_authorizer().settle(check).await
        })
    }
}

pub(crate) fn approval() -> Box<dyn Plugin> {
    Box::new(SignerCheck {
        kind: REQUEST,
        subresource: "approval",
        check: |request, may, object| {
            authorize(
                request,
                may,
                "approve",
                request.old.unwrap_or(object),
                "approve requests with",
            )
        },
    })
}

pub(crate) fn signing() -> Box<dyn Plugin> {
    Box::new(SignerCheck {
        kind: REQUEST,
        subresource: "status",
        check: |request, may, object| {
            let stored = request.old.unwrap_or(object);
            let new = &object["status"];
            let old = &stored["status"];
            if new["certificate"] == old["certificate"] && conditions(new) == conditions(old) {
                return Ok(());
            }
            authorize(request, may, "sign", stored, "sign requests with")
        },
    })
}

pub(crate) fn attestation() -> Box<dyn Plugin> {
    Box::new(SignerCheck {
        kind: "ClusterTrustBundle",
        subresource: "",
        check: |request, may, object| {
            let is_unchanged = request.old.is_some_and(|old| old["spec"] == object["spec"]);
            if is_unchanged || object["spec"]["signerName"].as_str().is_none_or(str::is_empty) {
                return Ok(());
            }
            authorize(request, may, "attest", object, "attest for")
        },
    })
}

/// Rejects a client's new CSR for `CLIENT_SIGNER` if its subject has the group `system:masters`.
pub(crate) fn subject_restriction() -> Box<dyn Plugin> {
    Box::new(SignerCheck {
        kind: REQUEST,
        subresource: "",
        check: |request, _, object| {
            if request.old.is_some() || object["spec"]["signerName"] != CLIENT_SIGNER {
                return Ok(());
            }
            let why = match requests_masters_group(object["spec"].text("request")) {
                Ok(false) => return Ok(()),
                Ok(true) => {
                    format!("use of {CLIENT_SIGNER} signer with {MASTERS} group is not allowed")
                }
                Err(why) => format!("failed to parse CSR: {why}"),
            };
            Err(request.forbidden(object, &why))
        },
    })
}

/// Requires the permission `verb` on the object's signer, or on all signers of its domain.
fn authorize(
    request: &Attributes<'_>,
    may: &PermissionCheck<'_>,
    verb: &str,
    object: &Value,
    action: &str,
) -> Result<(), Status> {
    let signer = object["spec"].text("signerName");
    if allows_signer(signer, |target| may(verb, target)) {
        return Ok(());
    }
    let why = format!("user not permitted to {action} signerName {}", go_quote(signer));
    Err(request.forbidden(object, &why))
}

/// The conditions; an absent list equals an empty one.
fn conditions(status: &Value) -> &[Value] {
    status.items("conditions")
}

/// Whether a CSR (base64 of PEM) requests the group `system:masters`.
fn requests_masters_group(request: &str) -> Result<bool, String> {
    Ok(requested_subject(request)?.is_in(MASTERS))
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    use super::*;

    fn request(organization: &str) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, "alice");
        params.distinguished_name.push(DnType::OrganizationName, organization);
        let request = params.serialize_request(&KeyPair::generate().unwrap()).unwrap();
        STANDARD.encode(request.pem().unwrap())
    }

    #[test]
    fn system_masters_is_found_in_the_subject() {
        assert_eq!(requests_masters_group(&request("system:masters")), Ok(true));
        assert_eq!(requests_masters_group(&request("dev")), Ok(false));
        for broken in ["", "!", "bm9wZQ=="] {
            assert!(requests_masters_group(broken).is_err(), "{broken}");
        }
    }
}
