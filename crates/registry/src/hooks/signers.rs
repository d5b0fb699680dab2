//! Checks status updates of a PodCertificateRequest: the user needs the `sign` permission for its
//! signer, and `notBefore` must be close to the current time.

use api::json::Fields as _;
use api::quote::go_quote;
use api::status::Status;
use api::time::Timestamp;
use auth::authorize::{Authorizer, ResourceTarget};
use serde_json::Value;
use validation::field::Error;

use super::ResourceHook;
use crate::errors;
use crate::write::WriteContext;

const CLOCK_SKEW_SECONDS: u64 = 300;

/// Checks a permission on a signer. Returns true if the authorization callback `may` allows either
/// the signer's name or its domain wildcard, such as `example.com/*`.
pub fn allows_signer(signer: &str, may: impl Fn(ResourceTarget<'_>) -> bool) -> bool {
    let domain = signer.split('/').next().unwrap_or_default();
    [signer, &format!("{domain}/*")].into_iter().any(|name| {
        may(ResourceTarget {
            group: "certificates.k8s.io",
            version: "*",
            resource: "signers",
            name,
            ..ResourceTarget::default()
        })
    })
}

pub(super) struct PodCertificateSigner;

impl ResourceHook for PodCertificateSigner {
    fn covers_status(&self) -> bool {
        true
    }

    fn validate(
        &self,
        write: &WriteContext<'_>,
        authorizer: &dyn Authorizer,
        request: &Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        let Some((old, user)) = old.zip(write.options.user.as_deref()) else { return Ok(()) };
        if write.resource.without_empty_fields(request)["status"] == old["status"] {
            return Ok(());
        }

        let signer = old["spec"].text("signerName");
        let start = request["status"].text("notBefore");
        let now = write.registry.clock.timestamp().unix_seconds();
        let is_far = |start: Timestamp| start.unix_seconds().abs_diff(now) >= CLOCK_SKEW_SECONDS;

        let error = if start.parse().is_ok_and(is_far) {
            let detail = "must be set to within 5 minutes of kube-apiserver's current time";
            Error::invalid(&"status.notBefore", start, detail)
        } else if allows_signer(signer, |target| authorizer.allows(user, "sign", target)) {
            return Ok(());
        } else {
            let [user, signer] = [&*user.name, signer].map(go_quote);
            let detail = format!("User {user} is not permitted to \"sign\" for signer {signer}");
            Error::forbidden(&"spec.signerName", detail)
        };

        errors::invalid_object(write.resource, request, write.name, &[error].into_iter().collect())
    }
}
