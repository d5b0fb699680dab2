//! Validation of CertificateSigningRequests and their `approval` and `status` subresources.

use std::collections::BTreeSet;

use api::json::Fields;
use auth::pem;
use auth::pkix::{Certificate, Request, RequestError};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use validation::field::{Error, Path, Shown};
use validation::format::{Unit, dns_label, dns_subdomain};

use crate::common::Errors;
use crate::common::checks;
use crate::common::metadata::{finalizer_names, validate_generic};

/// The supported values of `spec.usages`.
const USAGES: [&str; 23] = [
    "any",
    "cert sign",
    "client auth",
    "code signing",
    "content commitment",
    "crl sign",
    "data encipherment",
    "decipher only",
    "digital signature",
    "email protection",
    "encipher only",
    "ipsec end system",
    "ipsec tunnel",
    "ipsec user",
    "key agreement",
    "key encipherment",
    "microsoft sgc",
    "netscape sgc",
    "ocsp signing",
    "s/mime",
    "server auth",
    "signing",
    "timestamping",
];

/// Upstream: `ValidateCertificateSigningRequestCreate`.
pub(super) fn validate_signing_request(errors: &mut Errors, request: &Value) {
    // Skip errors in `name` and `generateName` here. With `Names::Anything` they are checked last,
    // as path segments.
    let is_of_name =
        |error: &Error| matches!(&*error.field, "metadata.name" | "metadata.generateName");
    errors.extend(validate_generic(request).into_iter().filter(|error| !is_of_name(error)));
    errors.extend(finalizer_names(request));

    let spec = request.member("spec");
    let path = Path::new("spec");
    if let Err(why) = check_request(&STANDARD.decode(spec.text("request")).unwrap_or_default()) {
        let shown = match spec.text("request") {
            "" => Shown::null(),
            request => Shown::json(&request),
        };
        errors.push(Error::invalid(&path.child("request"), shown, why.to_string()));
    }
    validate_usages_and_signer(errors, spec);
}

/// Validates an update without parsing and verifying an unchanged `spec.request` again.
pub(super) fn validate_signing_request_update(errors: &mut Errors, request: &Value, old: &Value) {
    errors.extend(finalizer_names(request));
    let spec = request.member("spec");
    if spec.text("request") == old.member("spec").text("request") {
        validate_usages_and_signer(errors, spec);
    } else {
        validate_signing_request(errors, request);
    }
}

fn check_request(text: &[u8]) -> Result<(), RequestError> {
    Ok(Request::parse(&Request::der_of_pem(text)?)?.verify()?)
}

fn validate_usages_and_signer(errors: &mut Errors, spec: &Value) {
    let path = Path::new("spec");
    checks::required(errors, spec, &path, "usages");
    let mut seen = BTreeSet::new();
    let usages_path = path.child("usages");
    let usages = spec.items("usages").iter().filter_map(Value::as_str).enumerate();
    for (index, usage) in usages.clone().filter(|(_, usage)| !USAGES.contains(usage)) {
        let path = usages_path.index(index);
        errors.push(Error::not_supported(&path, Shown::json(&usage), &USAGES));
    }
    for (index, usage) in usages {
        if !seen.insert(usage) {
            errors.push(Error::duplicate(&usages_path.index(index), usage));
        }
    }
    if checks::required(errors, spec, &path, "signerName") {
        validate_signer(errors, spec.text("signerName"), &path.child("signerName"));
    }
    if let Some(seconds) = spec.int("expirationSeconds").filter(|seconds| *seconds < 600) {
        let detail = "may not specify a duration less than 600 seconds (10 minutes)";
        errors.push(Error::invalid(&path.child("expirationSeconds"), seconds, detail));
    }
}

fn validate_signer(errors: &mut Errors, signer: &str, path: &Path) {
    if signer == "kubernetes.io/legacy-unknown" {
        let detail = "the legacy signerName is not allowed via this API version";
        errors.push(Error::invalid(path, signer, detail));
    } else {
        signer_name(errors, signer, path);
    }
}

/// Requires the form `example.com/signer-name`. Upstream: `ValidateSignerName`.
pub(crate) fn signer_name(errors: &mut Errors, signer: &str, path: &Path) {
    let Some((domain, name)) = signer.split_once('/').filter(|(_, name)| !name.contains('/'))
    else {
        let detail = "must be a fully qualified domain and path of the form \
            'example.com/signer-name'";
        errors.push(Error::invalid(path, signer, detail));
        return;
    };
    if !domain.contains('.') {
        let detail = "should be a domain with at least two segments separated by dots";
        errors.push(Error::invalid(path, domain, detail));
    }
    let labels = domain.split('.').map(|label| (domain, label, dns_label(label, Unit::Characters)));
    let violations = labels.chain([(name, name, dns_subdomain(name, Unit::Characters))]);
    for (shown, label, messages) in violations {
        for message in messages {
            let detail = format!("validating label {label:?}: {message}");
            errors.push(Error::invalid(path, shown, detail));
        }
    }
}

/// Validates `status.conditions`. `Approved`, `Denied` and `Failed` cannot be removed.
pub(super) fn validate_conditions(errors: &mut Errors, request: &Value, old: &Value) {
    const FINAL: [&str; 3] = ["Approved", "Denied", "Failed"];
    errors.extend(finalizer_names(request));

    let path = Path::new("status").child("conditions");
    let conditions = |request: &Value| -> Vec<String> {
        let conditions = request.member("status").items("conditions").iter();
        conditions.map(|condition| condition.text("type").to_owned()).collect()
    };
    let now = conditions(request);
    let before = conditions(old);

    let mut seen = BTreeSet::new();
    for (index, condition) in request.member("status").items("conditions").iter().enumerate() {
        let path = path.index(index);
        let kind = condition.text("type");
        if kind.is_empty() {
            errors.push(Error::required(&path.child("type"), ""));
        }
        let allowed: &[&str] =
            if FINAL.contains(&kind) { &["True"] } else { &["False", "True", "Unknown"] };
        match condition.text("status") {
            "" => errors.push(Error::required(&path.child("status"), "")),
            status if !allowed.contains(&status) => {
                errors.push(Error::not_supported(&path.child("status"), status, allowed));
            }
            _ => {}
        }
        if !seen.insert(kind) {
            errors.push(Error::duplicate(&path.child("type"), kind));
        }
    }

    for (one, other) in [("Approved", "Denied"), ("Denied", "Approved")] {
        let position = |kind: &str| now.iter().position(|each| each == kind);
        if position(one).zip(position(other)).is_some_and(|(one, other)| one > other) {
            let detail = "Approved and Denied conditions are mutually exclusive";
            errors
                .push(Error::invalid(&path, Shown::json(&one), detail).with_origin("zeroOrOneOf"));
        }
    }

    for kind in before.iter().filter(|kind| FINAL.contains(&kind.as_str()) && !now.contains(kind)) {
        let detail = format!("updates may not remove a condition of type {kind:?}");
        errors.push(Error::forbidden(&path, detail));
    }
}

/// `status.certificate` must hold PEM certificates and is immutable once set.
fn certificate(errors: &mut Errors, request: &Value, old: &Value) {
    let [now, before] = [request, old].map(|each| each.member("status").text("certificate"));
    let path = Path::new("status").child("certificate");
    if now == before {
        return;
    }
    if !before.is_empty() {
        errors.push(Error::forbidden(&path, "updates may not modify existing certificate content"));
    }

    let text = STANDARD.decode(now).unwrap_or_default();
    let blocks: Vec<_> =
        pem::blocks(&String::from_utf8_lossy(&text)).into_iter().flatten().collect();
    let detail = match blocks.iter().find_map(certificate_error) {
        Some(fault) => fault,
        None if blocks.is_empty() && !now.is_empty() => {
            "must contain at least one CERTIFICATE PEM block".to_owned()
        }
        None => return,
    };
    errors.push(Error::invalid(&path, "<certificate data>", detail));
}

fn certificate_error(block: &pem::Block) -> Option<String> {
    match block.label.as_str() {
        "CERTIFICATE" if block.has_headers => Some("no PEM block headers are permitted".to_owned()),
        "CERTIFICATE" => Certificate::parse(&block.der).err().map(|why| why.to_string()),
        other => Some(format!("only CERTIFICATE PEM blocks are allowed, found {other:?}")),
    }
}

/// Rejects new `Approved` and `Denied` conditions, which need the `approval` subresource.
fn forbid_new_decisions(errors: &mut Errors, request: &Value, old: &Value) {
    for kind in ["Approved", "Denied"] {
        let count = |request: &Value| {
            let conditions = request.member("status").items("conditions").iter();
            conditions.filter(|condition| condition.text("type") == kind).count()
        };
        if count(request) > count(old) {
            let detail = format!("updates may not add a condition of type {kind:?}");
            errors.push(Error::forbidden(&Path::new("status").child("conditions"), detail));
        }
    }
}

pub(super) fn validate_status_update(errors: &mut Errors, object: &Value, old: &Value) {
    validate_conditions(errors, object, old);
    forbid_new_decisions(errors, object, old);
    certificate(errors, object, old);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    #[test]
    fn a_request_must_be_signed_by_its_key_unless_it_is_already_stored() {
        let key = rcgen::KeyPair::generate().unwrap();
        let csr = rcgen::CertificateParams::default().serialize_request(&key).unwrap();
        let errors_of = |der: &[u8]| {
            let request = STANDARD.encode(pem::encode("CERTIFICATE REQUEST", der));
            let spec = json!({ "request": request, "usages": ["any"], "signerName": "a.b/c" });
            let object = json!({ "spec": spec });
            let mut errors = Errors::default();
            validate_signing_request_update(&mut errors, &object, &object);
            assert!(errors.is_empty());
            validate_signing_request(&mut errors, &object);
            errors.iter().map(ToString::to_string).collect::<String>()
        };
        let mut der = csr.der().to_vec();
        assert_eq!(errors_of(&der), "");
        *der.last_mut().unwrap() ^= 1;
        assert!(errors_of(&der).ends_with("x509: ECDSA verification failure"));
        assert!(errors_of(b"a").ends_with("x509: malformed certificate request"));
    }

    #[test]
    fn an_issued_certificate_must_be_well_formed() {
        let errors_of = |text: &str| {
            let issued = json!({ "status": { "certificate": STANDARD.encode(text) } });
            let mut errors = Errors::default();
            certificate(&mut errors, &issued, &json!({}));
            errors.iter().map(ToString::to_string).collect::<String>()
        };
        let good = rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
        assert_eq!(errors_of(&format!("A comment\n{good}")), "");
        let broken = format!("{good}{}", pem::encode("CERTIFICATE", &[0x30, 0]));
        assert!(errors_of(&broken).ends_with("x509: malformed certificate"));
        let with_header = good.replacen('\n', "\nA: b\n\n", 1);
        assert!(errors_of(&with_header).ends_with("no PEM block headers are permitted"));
    }

    #[test]
    fn signer_names_need_a_domain_and_a_path() {
        for (signer, expected) in [
            ("example.com/s", ""),
            ("s", "must be a fully qualified domain and path"),
            ("a.b/c/d", "must be a fully qualified domain and path"),
            ("a/b", "should be a domain with at least two segments"),
            ("a.b/c d", "validating label \"c d\": a lowercase RFC 1123 subdomain must"),
            ("kubernetes.io/legacy-unknown", "the legacy signerName is not allowed"),
        ] {
            let mut errors = Errors::default();
            validate_signer(&mut errors, signer, &Path::new("signerName"));
            let error = errors.iter().next().map(ToString::to_string).unwrap_or_default();
            assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
        }
    }

    #[test]
    fn approval_and_denial_are_exclusive_and_final() {
        let conditions = |kinds: &[&str], status: &str| {
            let conditions: Vec<Value> =
                kinds.iter().map(|kind| json!({ "type": kind, "status": status })).collect();
            json!({ "conditions": conditions })
        };
        let errors_of = |now: Value, before: Value| -> Vec<String> {
            let [now, before] = [now, before].map(|status| json!({ "status": status }));
            messages(|errors| validate_conditions(errors, &now, &before))
        };

        let approved = conditions(&["Approved"], "True");
        assert!(errors_of(approved.clone(), json!({})).is_empty());
        assert_eq!(
            errors_of(conditions(&["Approved", "Denied"], "True"), approved.clone()),
            ["status.conditions: Invalid value: \"Denied\": Approved and Denied conditions are \
              mutually exclusive"]
        );
        assert_eq!(
            errors_of(json!({}), approved),
            [
                "status.conditions: Forbidden: updates may not remove a condition of type \"Approved\""
            ]
        );
        assert_eq!(
            errors_of(conditions(&["Denied"], "False"), json!({})),
            [
                "status.conditions[0].status: Unsupported value: \"False\": supported values: \"True\""
            ]
        );
    }
}
