//! Fills the Secrets of service account tokens, and signs approved certificate requests.

use std::error::Error;
use std::fmt::Debug;
use std::ops::Range;

use api::json::Fields;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::cluster::object::Resource;
use crate::reconcile::conditions;
use crate::{ReconcilePass, Verb, time};

/// The type of the only Secrets that the simulation reads.
pub const TOKEN_TYPE: &str = "kubernetes.io/service-account-token";
pub(crate) const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";
pub(crate) const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";
/// How long a new token Secret is kept although its ServiceAccount does not exist. Tools create
/// both objects at the same time, so the Secret may arrive first.
const GRACE_SECONDS: i64 = 3;

const CLIENT_SIGNER: &str = "kubernetes.io/kube-apiserver-client";
const CLIENT_USAGE: &str = "client auth";
const USAGES: [&str; 3] = [CLIENT_USAGE, "digital signature", "key encipherment"];
const VALID_SECONDS_MAX: i64 = 365 * 86_400;
/// A certificate is valid from this long before it is signed, for clients whose clocks are behind.
const BACKDATED_SECONDS: i64 = 300;
/// For a certificate with at least this lifetime, `notAfter` is backdated as well as `notBefore`.
const LONG_LIFETIME_SECONDS: i64 = 8 * 3600;
/// CertificateSigningRequests older than this are not signed, because Kubernetes would have deleted
/// them. They can exist if the server ran without a signer before, and signing them now would grant
/// access unexpectedly.
const REQUEST_SECONDS_MAX: i64 = 86_400;

/// A signed token or PEM certificate, or the error from signing it.
pub type Signed = Result<String, Box<dyn Error>>;

/// Signs service account tokens and client certificates with the server's keys.
pub trait Signer: Debug + Send + Sync {
    /// The CA with which clients verify the server, in PEM.
    fn root_ca(&self) -> &str;

    /// Issues a legacy token, which has no expiry time, for this Secret and this ServiceAccount.
    fn token(&self, namespace: &str, secret: &str, account: &str, uid: &str) -> Signed;

    /// Issues a client certificate for a PEM-encoded request. `valid` is its lifetime in Unix
    /// seconds.
    fn certificate(&self, request: &[u8], valid: Range<i64>) -> Signed;
}

/// Fills in a service account token Secret. If its ServiceAccount is missing, deletes the Secret,
/// unless the user has supplied the token.
/// Upstream: `TokensController.syncSecret`.
pub(crate) fn fill_secret(pass: &mut ReconcilePass<'_>) {
    let secret = pass.object;
    let Some(signer) = &pass.cluster.signer.0 else { return };
    if secret.is_deleted || secret.value()["type"] != TOKEN_TYPE {
        return;
    }

    let [name, uid] = [ACCOUNT_NAME, ACCOUNT_UID].map(|key| secret.annotation(key).unwrap_or(""));
    // Test suites written for envtest fill in the token themselves, often without a ServiceAccount.
    let has_user_supplied_token = uid.is_empty() && !secret.value()["data"].is_blank("token");
    let account = pass.get_in_namespace(Resource::ServiceAccount, name);
    let Some(account) = account.filter(|account| uid.is_empty() || uid == account.uid()) else {
        if has_user_supplied_token {
            pass.warn("NotSimulated", "Kubernetes deletes a token Secret that has no account");
        } else if !uid.is_empty() || is_older_than(pass, GRACE_SECONDS) {
            pass.delete(Verb::Delete, secret);
        }
        return;
    };

    let namespace = &*secret.id.namespace;
    let mut data = secret.value()["data"].clone();
    for key in ["ca.crt", "namespace", "token"] {
        let value = match key {
            // The CA may have changed since the Secret was filled.
            "ca.crt" if !has_user_supplied_token || data.is_blank(key) => {
                Ok(signer.root_ca().to_owned())
            }
            _ if !data.is_blank(key) => continue,
            "namespace" => Ok(namespace.to_owned()),
            _ => signer.token(namespace, secret.name(), name, account.uid()),
        };
        match value {
            Ok(value) => data[key] = STANDARD.encode(value).into(),
            Err(why) => return pass.warn("FailedUpdate", why.to_string()),
        }
    }

    if data != secret.value()["data"] {
        pass.update(secret, |secret| {
            secret.set("data", data);
            secret["metadata"]["annotations"].set(ACCOUNT_UID, account.uid());
        });
    }
}

fn is_older_than(pass: &mut ReconcilePass<'_>, seconds: i64) -> bool {
    let end = time::after(&pass.object.metadata()["creationTimestamp"], Some(seconds));
    end.is_none_or(|end| pass.has_reached(end))
}

/// Signs an approved CertificateSigningRequest for a client certificate.
/// Upstream: `signer.handle`.
pub(crate) fn sign_request(pass: &mut ReconcilePass<'_>) {
    let spec = pass.object.spec();
    let mut status = pass.object.status().clone();
    let Some(signer) = &pass.cluster.signer.0 else { return };
    if spec["signerName"] != CLIENT_SIGNER
        || !status.is_blank("certificate")
        || !conditions::is_true(&status, "Approved")
        || ["Denied", "Failed"].iter().any(|kind| !conditions::find(&status, kind).is_null())
    {
        return;
    }

    let usages = spec.texts("usages");
    let now = pass.now / 1000;
    let signed = if let Some(usage) = usages.iter().find(|it| !USAGES.contains(&it.as_str())) {
        Err(format!("invalid usage for client certificate: {usage}"))
    } else if !usages.iter().any(|usage| usage == CLIENT_USAGE) {
        Err(format!("missing required usage for client certificate: {CLIENT_USAGE}"))
    } else if is_older_than(pass, REQUEST_SECONDS_MAX) {
        Err("a request that is older than 24 hours is never signed".to_owned())
    } else {
        let seconds = spec.int("expirationSeconds").unwrap_or(i64::MAX).min(VALID_SECONDS_MAX);
        let request = STANDARD.decode(spec.text("request")).unwrap_or_default();
        let start = now - BACKDATED_SECONDS;
        let valid = start..seconds + if seconds < LONG_LIFETIME_SECONDS { now } else { start };
        signer.certificate(&request, valid).map_err(|why| why.to_string())
    };

    match signed {
        Ok(certificate) => status.set("certificate", STANDARD.encode(certificate)),
        Err(why) => {
            let failed = conditions::new("Failed", true, "SignerValidationFailure", &why);
            conditions::set(&mut status, failed, &pass.timestamp());
        }
    }
    pass.set_status(status);
}
