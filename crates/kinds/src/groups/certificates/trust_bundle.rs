//! Validation of ClusterTrustBundles.

use std::collections::BTreeMap;

use api::json::Fields;
use auth::pem;
use auth::pkix::Certificate;
use serde_json::Value;
use validation::field::{Error, Path};
use validation::format;
use validation::format::Unit;

use crate::common::Errors;
use crate::common::checks;

const BUNDLE_BYTES_MAX: usize = 1024 * 1024;

/// Validates a new bundle, including its name, whose format depends on the signer.
/// Upstream: `ValidateClusterTrustBundle`.
pub(super) fn validate_trust_bundle(errors: &mut Errors, bundle: &Value) {
    name(errors, bundle);
    validate_trust_anchors(errors, bundle.member("spec").text("trustBundle"));
}

fn name(errors: &mut Errors, bundle: &Value) {
    let name = bundle.member("metadata").text("name");
    let signer = bundle.member("spec").text("signerName");
    let path = Path::new("metadata").child("name");
    let faults = name_faults(name, signer).into_iter();
    errors.extend(faults.map(|fault| Error::invalid(&path, name, fault)));
}

/// Upstream: `ValidateClusterTrustBundleUpdate`.
pub(super) fn validate_trust_bundle_update(errors: &mut Errors, bundle: &Value, old: &Value) {
    name(errors, bundle);
    let [spec, old] = [bundle, old].map(|bundle| bundle.member("spec"));
    if spec.text("trustBundle") != old.text("trustBundle") {
        validate_trust_anchors(errors, spec.text("trustBundle"));
    }
    checks::immutable(errors, spec, old, &Path::new("spec"), "signerName");
}

/// Accepts only distinct CA certificates. Every service account can read a bundle, so a private key
/// pasted in by mistake must be rejected.
fn validate_trust_anchors(errors: &mut Errors, text: &str) {
    let path = Path::new("spec").child("trustBundle");
    if text.len() > BUNDLE_BYTES_MAX {
        errors.push(Error::too_long(&path, BUNDLE_BYTES_MAX));
        return;
    }

    let mut reject = |detail: String| errors.push(Error::invalid(&path, "<value omitted>", detail));
    let mut anchors: BTreeMap<Vec<u8>, Vec<String>> = BTreeMap::new();
    for (index, block) in pem::blocks(text).into_iter().flatten().enumerate() {
        match Certificate::parse(&block.der).map(|parsed| parsed.extensions.is_ca) {
            _ if block.label != "CERTIFICATE" => {
                reject(format!("entry {index} has bad block type: {}", block.label));
            }
            _ if block.has_headers => reject(format!("entry {index} has PEM block headers")),
            Err(_) => reject(format!("entry {index} does not parse as X.509")),
            Ok(false) => reject(format!("entry {index} does not have the CA bit set")),
            Ok(true) => anchors.entry(block.der).or_default().push(index.to_string()),
        }
    }

    if anchors.is_empty() {
        reject("at least one trust anchor must be provided".to_owned());
    }
    for indices in anchors.values().filter(|indices| indices.len() > 1) {
        reject(format!("duplicate trust anchor (indices [{}])", indices.join(" ")));
    }
}

pub(crate) fn name_faults(name: &str, signer: &str) -> Vec<String> {
    if name.is_empty() {
        // Generic metadata validation reports a missing name.
        return Vec::new();
    }
    if signer.is_empty() {
        if name.contains(':') {
            let fault = "ClusterTrustBundle without signer name must not have \":\" in its name";
            return vec![fault.to_owned()];
        }
        return format::dns_subdomain(name, Unit::Characters);
    }
    let prefix = signer.replace('/', ":") + ":";
    match name.strip_prefix(&prefix) {
        Some(rest) => format::dns_subdomain(rest, Unit::Characters),
        None => vec![format!(
            "ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}"
        )],
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    fn name_errors(name: &str, signer: &str) -> Vec<String> {
        let bundle = json!({"metadata": {"name": name}, "spec": {"signerName": signer}});
        messages(|errors| super::name(errors, &bundle))
    }

    #[test]
    fn the_name_needs_the_signer_prefix() {
        assert!(name_errors("test.test:signer-one:a", "test.test/signer-one").is_empty());
        let errors = name_errors("a", "test.test/signer-one");
        assert_eq!(
            errors,
            ["metadata.name: Invalid value: \"a\": ClusterTrustBundle for signerName \
              test.test/signer-one must be named with prefix test.test:signer-one:"]
        );
        assert_eq!(name_errors("test.test:signer-one:_", "test.test/signer-one").len(), 1);
    }

    #[test]
    fn a_name_without_a_signer_must_have_no_colon() {
        assert!(name_errors("a.b", "").is_empty());
        let errors = name_errors("a:b", "");
        assert_eq!(
            errors,
            ["metadata.name: Invalid value: \"a:b\": ClusterTrustBundle without signer name must \
              not have \":\" in its name"]
        );
    }

    #[test]
    fn a_bundle_holds_distinct_cas_and_nothing_else() {
        let mut params = rcgen::CertificateParams::default();
        let key = rcgen::KeyPair::generate().unwrap();
        let leaf = params.self_signed(&key).unwrap().pem();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let ca = params.self_signed(&key).unwrap().pem();
        for (text, expected) in [
            (format!("A comment\n{ca}"), ""),
            (String::new(), "at least one trust anchor must be provided"),
            (format!("{ca}{}", key.serialize_pem()), "entry 1 has bad block type: PRIVATE KEY"),
            (format!("{ca}{leaf}"), "entry 1 does not have the CA bit set"),
            (pem::encode("CERTIFICATE", b"a") + &ca, "entry 0 does not parse as X.509"),
            (format!("{ca}{ca}"), "duplicate trust anchor (indices [0 1])"),
        ] {
            let bundle = json!({"metadata": {"name": "a"}, "spec": {"trustBundle": text}});
            let mut errors = Errors::default();
            validate_trust_bundle_update(&mut errors, &bundle, &bundle);
            validate_trust_bundle(&mut errors, &bundle);
            assert_eq!(errors.iter().count(), usize::from(!expected.is_empty()), "{expected}");
            assert!(errors.iter().all(|error| error.to_string().ends_with(expected)), "{expected}");
        }
    }

    #[test]
    fn signer_name_is_immutable() {
        let bundle =
            |signer: &str| json!({"metadata": {"name": "s:a"}, "spec": {"signerName": signer}});
        let mut errors = Errors::default();
        validate_trust_bundle_update(&mut errors, &bundle("s"), &bundle("t"));
        assert_eq!(errors.iter().count(), 1);
    }
}
