//! The `caBundle` of a CRD's conversion webhook. An invalid bundle is treated as a placeholder that
//! will be filled in later: the CRD is stored, but is not established until its bundle is valid.

use api::json::Fields as _;
use auth::pem;
use auth::pkix::Certificate;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use validation::field::{Error, Path};

use super::{ESTABLISHED, is_true};

fn encoded_bundle(crd: &Value) -> &str {
    let bundle = crd.pointer("/spec/conversion/webhook/clientConfig/caBundle");
    bundle.and_then(Value::as_str).unwrap_or_default()
}

/// Why the bundle is invalid, if it is.
fn problem(crd: &Value) -> Option<&'static str> {
    let bundle = STANDARD.decode(encoded_bundle(crd)).ok().filter(|bundle| !bundle.is_empty())?;
    let blocks =
        Vec::from_iter(pem::blocks(&String::from_utf8_lossy(&bundle)).into_iter().flatten());
    let certificates = || blocks.iter().filter(|block| block.is_certificate());
    if blocks.is_empty() {
        Some("unable to parse bytes as PEM block")
    } else if certificates().next().is_none() {
        Some("no valid certificate authority data seen")
    } else if certificates().all(|block| Certificate::parse(&block.der).is_err()) {
        Some("failed to parse certificate: x509: malformed certificate")
    } else {
        None
    }
}

/// Whether a CRD cannot be established before it gets a valid `caBundle`.
#[must_use]
pub fn awaits_ca_bundle(crd: &Value) -> bool {
    !is_true(crd, ESTABLISHED) && problem(crd).is_some()
}

/// The error for an update that gives an established CRD an invalid `caBundle`. The update is
/// allowed if the old bundle was invalid too.
pub(crate) fn update_error(crd: &Value, old: &Value) -> Option<Error> {
    let is_checked = is_true(old, ESTABLISHED)
        && crd.member("spec").member("conversion").text("strategy") == "Webhook"
        && problem(old).is_none();
    let why = problem(crd).filter(|_| is_checked)?;
    let path = Path::new("spec.conversion.webhookClientConfig.caBundle");
    Some(Error::invalid(
        &path,
        encoded_bundle(crd),
        format!("unable to load root certificates: {why}"),
    ))
}
