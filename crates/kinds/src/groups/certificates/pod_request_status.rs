//! Validation of a PodCertificateRequest's status, which a signer sets once.

use api::json::Fields;
use api::time::Timestamp;
use auth::pem;
use auth::pkix::{AltName, Certificate, Mailbox, Request};
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use super::pod_request::{HOUR, stub};
use crate::common::{Errors, checks, conditions};

const OUTCOMES: [&str; 3] = ["Issued", "Denied", "Failed"];
const CHAIN: &str = "status.certificateChain";
const CHAIN_BYTES_MAX: usize = 100 * 1024;
const TIMES: [&str; 3] = ["notBefore", "notAfter", "beginRefreshAt"];
const REFRESH_MARGIN_SECONDS: i64 = 600;

/// Upstream: `ValidatePodCertificateRequestStatusUpdate`. Unlike there, the certificate's times are
/// not compared with the current time.
pub(super) fn validate_pod_request_status_update(
    errors: &mut Errors,
    request: &Value,
    old: &Value,
) {
    let status = request.member("status");
    let before = old.member("status");
    validate_conditions(errors, status);
    if !errors.is_empty() || checks::is_same(status, before) {
        return;
    }

    let has_certificate =
        !status.is_blank("certificateChain") || TIMES.iter().any(|field| status.has(field));
    let detail = match (outcome(before), outcome(status)) {
        (Some(_), _) => "immutable after PodCertificateRequest is issued, denied, or failed",
        (_, None) => {
            r#"status is immutable unless transitioning to "Issued", "Denied", or "Failed""#
        }
        (_, Some("Issued")) => return validate_issued(errors, request),
        _ if has_certificate => {
            "non-condition status fields must be empty when denying or failing the \
             PodCertificateRequest"
        }
        _ => return,
    };
    errors.push(Error::invalid(&"status", Shown::omitted(), detail));
}

fn outcome(status: &Value) -> Option<&str> {
    let mut types = status.items("conditions").iter().map(|condition| condition.text("type"));
    types.find(|name| OUTCOMES.contains(name))
}

fn validate_conditions(errors: &mut Errors, status: &Value) {
    let mut is_decided = false;
    for (index, condition) in status.items("conditions").iter().enumerate() {
        // kube-apiserver puts a dot before the index here.
        let path = |field| format!("status.conditions.[{index}].{field}");
        let name = condition.text("type");
        if !OUTCOMES.contains(&name) {
            errors.push(Error::not_supported(&path("type"), name, &OUTCOMES));
            continue;
        }
        if std::mem::replace(&mut is_decided, true) {
            let detail =
                r#"There may be at most one condition with type "Issued", "Denied", or "Failed""#;
            errors.push(Error::invalid(&path("type"), name, detail));
        }
        if condition.text("status") != "True" {
            errors.push(Error::not_supported(&path("status"), condition.text("status"), &["True"]));
        }
    }
    conditions::validate(errors, status, &Path::new("status"));
}

fn validate_issued(errors: &mut Errors, request: &Value) {
    let status = request.member("status");
    let text = status.text("certificateChain");
    if text.len() > CHAIN_BYTES_MAX {
        return errors.push(Error::too_long(&CHAIN, CHAIN_BYTES_MAX));
    }

    let chain: Vec<_> = pem::blocks(text).into_iter().flatten().collect();
    let leaf = match validated_leaf(&stub(request), &chain) {
        Ok(leaf) => leaf,
        Err(detail) => return errors.push(Error::invalid(&CHAIN, text, detail)),
    };
    errors.extend(leaf.extensions.names.iter().flatten().filter_map(name_error));

    for field in TIMES.into_iter().filter(|field| !status.has(field)) {
        let rule = match field {
            "beginRefreshAt" => "in the range [notbefore+10min, notafter-10min]",
            _ => "consistent with the issued certificate",
        };
        errors.push(Error::required(
            &format!("status.{field}"),
            format!("must be present and {rule}"),
        ));
    }

    if errors.is_empty() {
        errors.extend(time_error(request, &leaf));
    }
}

/// Returns the leaf certificate, if the whole chain is well-formed and the leaf has the public key
/// of the certificate request `stub`.
fn validated_leaf<'a>(
    stub: &[u8],
    chain: &'a [pem::Block],
) -> Result<Certificate<'a>, &'static str> {
    let (leaf, rest) = chain
        .split_first()
        .ok_or("issued certificate chain must contain at least one certificate")?;
    if chain.iter().any(|block| block.label != "CERTIFICATE") {
        return Err("issued certificate chain must consist entirely of CERTIFICATE PEM blocks");
    }
    let leaf =
        Certificate::parse(&leaf.der).or(Err("leaf certificate does not parse as valid X.509"))?;
    if !Request::parse(stub).is_ok_and(|stub| stub.key_info.key == leaf.key_info.key) {
        return Err("leaf certificate was not issued to the requested public key");
    }
    if rest.iter().any(|block| Certificate::parse(&block.der).is_err()) {
        return Err("intermediate certificate does not parse as valid X.509");
    }
    Ok(leaf)
}

fn name_error(name: &AltName<'_>) -> Option<Error> {
    let (name, detail) = match *name {
        AltName::Dns("") => ("", "leaf certificate should not contain empty DNSName"),
        AltName::Dns(name) if name.contains("..") => {
            (name, "leaf certificate's DNSName should not contain '..'")
        }
        AltName::Dns(name) if name.trim_matches('.') != name => {
            (name, "leaf certificate's DNSName should not start or end with '.'")
        }
        AltName::Email(name) if Mailbox::parse(name).is_none() => {
            (name, "leaf certificate should not contain invalid EmailAddress")
        }
        _ => return None,
    };
    Some(Error::invalid(&CHAIN, name, detail))
}

fn time_error(request: &Value, leaf: &Certificate<'_>) -> Option<Error> {
    let status = request.member("status");
    let [start, end, refresh] =
        TIMES.map(|field| status.text(field).parse().map_or(0, Timestamp::unix_seconds));
    let max = request.member("spec").int("maxExpirationSeconds").unwrap_or(0);

    let time =
        |field, detail| Error::invalid(&format!("status.{field}"), status.text(field), detail);
    let lifetime = |rule: &str| {
        let nanoseconds = (end - start).saturating_mul(1_000_000_000);
        Error::invalid(&CHAIN, nanoseconds, format!("leaf certificate lifetime must be {rule}"))
    };

    Some(if start != leaf.not_before {
        time("notBefore", "must be set to the NotBefore time encoded in the leaf certificate")
    } else if end != leaf.not_after {
        time("notAfter", "must be set to the NotAfter time encoded in the leaf certificate")
    } else if end - start < HOUR {
        lifetime(">= 1 hour")
    } else if end - start > max {
        lifetime(&format!("<= spec.maxExpirationSeconds ({max})"))
    } else if refresh - start < REFRESH_MARGIN_SECONDS {
        time("beginRefreshAt", "must be at least 10 minutes after status.notBefore")
    } else if end - refresh < REFRESH_MARGIN_SECONDS {
        time("beginRefreshAt", "must be at least 10 minutes before status.notAfter")
    } else {
        return None;
    })
}
