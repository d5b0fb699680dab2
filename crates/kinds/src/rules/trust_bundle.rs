//! ClusterTrustBundles: those that are for a signer are named after it.

use api::json::Fields;
use serde_json::Value;
use validation::field::{ErrorList, Path};
use validation::format::{self, Unit};

use super::checks;

/// The rules of a new ClusterTrustBundle, whose name is checked here alone.
pub(crate) fn create(bundle: &Value, errors: &mut ErrorList) {
    let name = bundle.member("metadata").text("name");
    let signer = bundle.member("spec").text("signerName");
    let path = Path::new("metadata").child("name");
    errors.push_invalid(&path, name, name_faults(name, signer));
}

/// The rules of a changed one.
pub(crate) fn update(bundle: &Value, old: &Value, errors: &mut ErrorList) {
    create(bundle, errors);
    let [spec, old] = [bundle, old].map(|bundle| bundle.member("spec"));
    checks::immutable(errors, spec, old, &Path::new("spec"), "signerName");
}

pub(super) fn name_faults(name: &str, signer: &str) -> Vec<String> {
    if name.is_empty() {
        // That there must be one is said of every kind.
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

    fn faults(name: &str, signer: &str) -> Vec<String> {
        let bundle = json!({"metadata": {"name": name}, "spec": {"signerName": signer}});
        let mut errors = ErrorList::default();
        create(&bundle, &mut errors);
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_bundle_of_a_signer_is_named_after_it() {
        assert!(faults("test.test:signer-one:a", "test.test/signer-one").is_empty());
        let told = faults("a", "test.test/signer-one");
        assert_eq!(
            told,
            ["metadata.name: Invalid value: \"a\": ClusterTrustBundle for signerName \
              test.test/signer-one must be named with prefix test.test:signer-one:"]
        );
        assert_eq!(faults("test.test:signer-one:_", "test.test/signer-one").len(), 1);
    }

    #[test]
    fn a_bundle_of_nobody_has_no_colon_in_its_name() {
        assert!(faults("a.b", "").is_empty());
        let told = faults("a:b", "");
        assert_eq!(
            told,
            ["metadata.name: Invalid value: \"a:b\": ClusterTrustBundle without signer name must \
              not have \":\" in its name"]
        );
    }

    #[test]
    fn the_signer_stays() {
        let bundle =
            |signer: &str| json!({"metadata": {"name": "s:a"}, "spec": {"signerName": signer}});
        let mut errors = ErrorList::default();
        update(&bundle("s"), &bundle("t"), &mut errors);
        assert_eq!(errors.iter().count(), 1);
    }
}
