//! Validation of a PodCertificateRequest's spec.

use api::json::Fields;
use auth::pkix::{Key, Request};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use super::signing::signer_name;
use crate::common::{Errors, checks};

const UID_BYTES_MAX: usize = 128;
const STUB_BYTES_MAX: usize = 10 * 1024;
const ANNOTATION_BYTES_MAX: usize = 256 * 1024;
pub(super) const HOUR: i64 = 3600;

/// Upstream: `ValidatePodCertificateRequestCreate`.
pub(super) fn validate_pod_request(errors: &mut Errors, request: &Value) {
    let spec = request.member("spec");
    let path = Path::new("spec");
    if checks::required(errors, spec, &path, "signerName") {
        signer_name(errors, spec.text("signerName"), &path.child("signerName"));
    }
    validate_annotations(errors, spec, &path, "unverifiedUserAnnotations");

    for [name, uid] in [
        ["podName", "podUID"],
        ["serviceAccountName", "serviceAccountUID"],
        ["nodeName", "nodeUID"],
    ] {
        checks::subdomain(errors, &path.child(name), spec.text(name));
        match spec.text(uid).len() {
            0 => errors.push(Error::invalid(&path.child(uid), "", "must not be empty")),
            1..=UID_BYTES_MAX => {}
            _ => errors.push(Error::too_long(&path.child(uid), UID_BYTES_MAX)),
        }
    }

    let domain = spec.text("signerName").split('/').next().unwrap_or_default();
    let days = if domain == "kubernetes.io" || domain.ends_with(".kubernetes.io") { 1 } else { 91 };
    let seconds = spec.int("maxExpirationSeconds").unwrap_or(0);
    let max = days * 24 * HOUR;
    if !(HOUR..=max).contains(&seconds) {
        let detail = format!("must be in the range [{HOUR}, {max}]");
        errors.push(Error::invalid(&path.child("maxExpirationSeconds"), seconds, detail));
    }

    errors.extend(stub_error(&stub(request)));
}

pub(super) fn validate_pod_request_update(errors: &mut Errors, request: &Value, old: &Value) {
    checks::immutable(errors, request, old, &Path::default(), "spec");
}

/// Validates the annotations that a pod passes to its signer.
pub(crate) fn validate_annotations(errors: &mut Errors, spec: &Value, path: &Path, field: &str) {
    let mut bytes = 0;
    let path = path.child(field);
    for (key, value) in spec.entries(field) {
        bytes += key.len() + value.as_str().map_or(0, str::len);
        let key = key.to_lowercase();
        checks::qualified_name(errors, &path, &key);
        if !key.contains('/') {
            errors.push(Error::invalid(
                &path,
                &*key,
                "must be a domain-prefixed key (such as \"acme.io/foo\")",
            ));
        }
    }
    if bytes > ANNOTATION_BYTES_MAX {
        errors.push(Error::too_long(&path, ANNOTATION_BYTES_MAX));
    }
}

/// Decodes `spec.stubPKCS10Request`: the DER certificate request that carries the pod's public key.
pub(super) fn stub(request: &Value) -> Vec<u8> {
    STANDARD.decode(request.member("spec").text("stubPKCS10Request")).unwrap_or_default()
}

fn stub_error(der: &[u8]) -> Option<Error> {
    let path = "spec.stubPKCS10Request";
    let invalid = |path: &str, detail| Some(Error::invalid(&path, Shown::omitted(), detail));
    if der.is_empty() {
        return invalid(
            "spec",
            "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set",
        );
    }
    if der.len() > STUB_BYTES_MAX {
        return Some(Error::too_long(&path, STUB_BYTES_MAX));
    }

    let Ok(stub) = Request::parse(der) else { return invalid(path, "must be a valid PKCS#10 CSR") };
    match stub.key_info.key {
        Key::Rsa { modulus, .. } => {
            let bits = 8 * modulus.iter().skip_while(|byte| **byte == 0).count();
            if !matches!(bits, 3072 | 4096) {
                let detail = "RSA keys must have modulus size 3072 or 4096";
                return Some(Error::invalid(&path, &*format!("{bits}-bit modulus"), detail));
            }
        }
        Key::Ecdsa(..) | Key::Ed25519(_) => {}
        Key::Other => {
            return invalid(
                path,
                "unknown public key type; supported types are Ed25519, ECDSA, and RSA",
            );
        }
    }
    stub.verify().err().and(invalid(path, "invalid signature"))
}
