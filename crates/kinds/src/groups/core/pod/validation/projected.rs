//! Validation of projected and downward API volumes.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use super::{env, volume};
use crate::common::Errors;
use crate::common::{checks, selector};
use crate::groups::certificates::{pod_request, signing, trust_bundle};

/// The supported values of `podCertificate.keyType`.
const KEY_TYPES: [&str; 6] =
    ["RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"];
// The bounds of `maxExpirationSeconds`. The maximum is lower for `kubernetes.io` signers.
const EXPIRATION_SECONDS_MIN: i64 = 3600;
const EXPIRATION_SECONDS_MAX: i64 = 91 * 24 * 3600;
const K8S_EXPIRATION_SECONDS_MAX: i64 = 24 * 3600;

/// The `fieldRef` paths supported in downward API volumes.
const FIELDS: [&str; 5] = [
    "metadata.name",
    "metadata.namespace",
    "metadata.labels",
    "metadata.annotations",
    "metadata.uid",
];
const CERTIFICATE_FILES: [&str; 3] = ["credentialBundlePath", "keyPath", "certificateChainPath"];

/// The file paths already used in the volume.
type UsedPaths<'a> = BTreeSet<&'a str>;

/// Upstream: `validateProjectedVolumeSource`.
pub(super) fn validate(errors: &mut Errors, projected: &Value, path: &Path) {
    volume::validate_mode(errors, projected, path, "defaultMode");
    volume::validate_user(errors, projected, path, "defaultUser");
    let mut used = UsedPaths::new();
    for (index, source) in projected.items("sources").iter().enumerate() {
        let source_path = path.child("sources").index(index);
        validate_source(errors, source, &source_path, path, &mut used);
        let kinds = source.as_object().into_iter().flatten();
        if kinds.filter(|(_, source)| source.is_object()).count() > 1 {
            let detail = "may not specify more than 1 volume type per source";
            errors.push(Error::forbidden(&source_path, detail));
        }
    }
}

fn validate_source<'a>(
    errors: &mut Errors,
    source: &'a Value,
    path: &Path,
    volume_path: &Path,
    used: &mut UsedPaths<'a>,
) {
    for field in ["secret", "configMap"] {
        let files = source.member(field);
        let path = path.child(field);
        if !files.is_null() {
            checks::required(errors, files, &path, "name");
            volume::validate_items(errors, files, &path);
            for item in files.items("items").iter().filter(|item| !item.is_blank("path")) {
                reserve_path(errors, item.text("path"), files.text("name"), volume_path, used);
            }
        }
    }

    let downward = source.member("downwardAPI");
    for item in downward.items("items") {
        downward_file(errors, item, &path.child("downwardAPI"));
        if !item.is_blank("path") {
            reserve_path(errors, item.text("path"), item.text("path"), volume_path, used);
        }
    }

    let token = source.member("serviceAccountToken");
    if !token.is_null() {
        service_account_token(errors, token, &path.child("serviceAccountToken"), volume_path);
    }

    let bundle = source.member("clusterTrustBundle");
    if !bundle.is_null() {
        validate_bundle(errors, bundle, &path.child("clusterTrustBundle"));
        reserve_path(errors, bundle.text("path"), bundle.text("path"), volume_path, used);
    }

    let certificate = source.member("podCertificate");
    if certificate.is_object() {
        pod_certificate(errors, certificate, &path.child("podCertificate"));
        for file in CERTIFICATE_FILES.map(|field| certificate.text(field)) {
            if !file.is_empty() {
                reserve_path(errors, file, file, volume_path, used);
            }
        }
    }
}

fn reserve_path<'a>(
    errors: &mut Errors,
    file: &'a str,
    shown: &str,
    path: &Path,
    used: &mut UsedPaths<'a>,
) {
    if !used.insert(file) {
        errors.push(Error::invalid(path, shown, "conflicting duplicate paths"));
    }
}

/// Validates a downward API volume. Error paths omit the item's index.
/// Upstream: `validateDownwardAPIVolumeSource`.
pub(super) fn downward(errors: &mut Errors, source: &Value, path: &Path) {
    volume::validate_mode(errors, source, path, "defaultMode");
    volume::validate_user(errors, source, path, "defaultUser");
    for file in source.items("items") {
        downward_file(errors, file, path);
    }
}

fn downward_file(errors: &mut Errors, file: &Value, path: &Path) {
    checks::required(errors, file, path, "path");
    volume::validate_unreserved_path(errors, &path.child("path"), file.text("path"));
    let field = file.member("fieldRef");
    let resource = file.member("resourceFieldRef");
    if !field.is_null() {
        env::validate_field(errors, field, &FIELDS, &path.child("fieldRef"));
        if !resource.is_null() {
            let detail = "fieldRef and resourceFieldRef can not be specified simultaneously";
            errors.push(Error::invalid(path, "resource", detail));
        }
    } else if resource.is_null() {
        errors.push(Error::required(path, "one of fieldRef and resourceFieldRef is required"));
    } else {
        let path = path.child("resourceFieldRef");
        if checks::required(errors, resource, &path, "containerName") {
            env::validate_resource(errors, resource, &path);
        }
    }
    volume::validate_mode(errors, file, path, "mode");
    volume::validate_user(errors, file, path, "user");
}

/// Like kube-apiserver, reports errors in the token's `path` field under `volume_path`.
fn service_account_token(errors: &mut Errors, token: &Value, path: &Path, volume_path: &Path) {
    let seconds_path = path.child("expirationSeconds");
    match token.int("expirationSeconds") {
        None => errors.push(Error::required(&seconds_path, "")),
        Some(seconds) => checks::token_seconds(errors, &seconds_path, seconds),
    }
    if checks::required(errors, token, volume_path, "path") {
        volume::validate_unreserved_path(errors, &volume_path.child("path"), token.text("path"));
    }
    volume::validate_user(errors, token, path, "user");
}

fn validate_bundle(errors: &mut Errors, bundle: &Value, path: &Path) {
    match (bundle.has("name"), bundle.has("signerName")) {
        (true, true) => {
            let detail = "only one of name and signerName may be used";
            let shown = checks::shown_as(errors.release(), "ClusterTrustBundleProjection", bundle);
            errors.push(Error::invalid(path, shown, detail));
        }
        (true, false) => {
            let name = bundle.text("name");
            let name_path = path.child("name");
            if name.is_empty() {
                errors.push(Error::required(&name_path, "must be a valid object name"));
            }

            // A bundle's name is prefixed with its signer's name, with `:` in place of `/`.
            let signer =
                name.rsplit_once(':').map_or(String::new(), |(signer, _)| signer.replace(':', "/"));
            for fault in trust_bundle::name_faults(name, &signer) {
                let detail = format!("not a valid clustertrustbundlename: {fault}");
                errors.push(Error::invalid(&name_path, name, detail));
            }

            if bundle.has("labelSelector") {
                let shown = Shown::json(bundle.member("labelSelector"));
                let detail = "labelSelector must be unset if name is specified";
                errors.push(Error::invalid(&path.child("labelSelector"), shown, detail));
            }
        }
        (false, true) => {
            if bundle.is_blank("signerName") {
                let detail = "must be a valid signer name";
                errors.push(Error::required(&path.child("signerName"), detail));
            } else {
                signing::signer_name(errors, bundle.text("signerName"), &path.child("signerName"));
            }
            let at = path.child("labelSelector");
            selector::validate(errors, bundle.member("labelSelector"), &at);
        }
        (false, false) => {
            errors.push(Error::required(path, "either name or signerName must be specified"));
        }
    }

    checks::required(errors, bundle, path, "path");
    volume::validate_user(errors, bundle, path, "user");
    volume::validate_unreserved_path(errors, &path.child("path"), bundle.text("path"));
}

fn pod_certificate(errors: &mut Errors, certificate: &Value, path: &Path) {
    if checks::required(errors, certificate, path, "signerName") {
        signing::signer_name(errors, certificate.text("signerName"), &path.child("signerName"));
    }
    pod_request::validate_annotations(errors, certificate, path, "userAnnotations");
    volume::validate_user(errors, certificate, path, "user");
    let key_type = certificate.text("keyType");
    if !KEY_TYPES.contains(&key_type) {
        let shown = Shown::json(&key_type);
        errors.push(Error::not_supported(&path.child("keyType"), shown, &KEY_TYPES));
    }
    if let Some(seconds) = certificate.int("maxExpirationSeconds") {
        validate_max_expiration(errors, seconds, certificate.text("signerName"), path);
    }
    for field in CERTIFICATE_FILES.into_iter().filter(|field| !certificate.is_blank(field)) {
        volume::validate_unreserved_path(errors, &path.child(field), certificate.text(field));
    }
    if CERTIFICATE_FILES.iter().all(|field| certificate.is_blank(field)) {
        let detail =
            "specify at least one of credentialBundlePath, keyPath, and certificateChainPath";
        errors.push(Error::required(path, detail));
    }
}

fn validate_max_expiration(errors: &mut Errors, seconds: i64, signer: &str, path: &Path) {
    let path = path.child("maxExpirationSeconds");
    if seconds < EXPIRATION_SECONDS_MIN {
        let detail =
            format!("if provided, maxExpirationSeconds must be >= {EXPIRATION_SECONDS_MIN}");
        errors.push(Error::invalid(&path, seconds, detail));
    }
    let max = if is_kubernetes_signer(signer) {
        K8S_EXPIRATION_SECONDS_MAX
    } else {
        EXPIRATION_SECONDS_MAX
    };
    if seconds > max {
        let detail = format!("if provided, maxExpirationSeconds must be <= {max}");
        errors.push(Error::invalid(&path, seconds, detail));
    }
}

fn is_kubernetes_signer(signer: &str) -> bool {
    let host = signer.split('/').next().unwrap_or_default();
    host == "kubernetes.io" || host.ends_with(".kubernetes.io")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    fn errors_of(source: &Value) -> Vec<String> {
        messages(|errors| validate(errors, &json!({"sources": [source]}), &Path::new("p")))
    }

    fn certificate(signer: &str, seconds: i64) -> Value {
        json!({"podCertificate": {"signerName": signer, "keyType": "ED25519",
            "maxExpirationSeconds": seconds, "credentialBundlePath": "a.pem"}})
    }

    #[test]
    fn certificate_expiration_bounds_depend_on_the_signer() {
        for (signer, seconds, wrong) in [
            ("a.b/c", 3599, Some(">= 3600")),
            ("a.b/c", 3600, None),
            ("a.b/c", 7_862_400, None),
            ("a.b/c", 7_862_401, Some("<= 7862400")),
            ("kubernetes.io/c", 86_401, Some("<= 86400")),
            ("x.kubernetes.io/c", 86_400, None),
        ] {
            let expected: Vec<String> = wrong
                .map(|bound| {
                    format!(
                        "p.sources[0].podCertificate.maxExpirationSeconds: Invalid value: \
                         {seconds}: if provided, maxExpirationSeconds must be {bound}"
                    )
                })
                .into_iter()
                .collect();
            assert_eq!(errors_of(&certificate(signer, seconds)), expected);
        }
    }

    #[test]
    fn certificate_needs_a_key_type_and_a_path() {
        let errors = errors_of(&json!({"podCertificate": {"signerName": "a.b/c"}}));
        assert_eq!(
            errors,
            [
                "p.sources[0].podCertificate.keyType: Unsupported value: \"\": supported values: \
                 \"RSA3072\", \"RSA4096\", \"ECDSAP256\", \"ECDSAP384\", \"ECDSAP521\", \"ED25519\"",
                "p.sources[0].podCertificate: Required value: specify at least one of \
                 credentialBundlePath, keyPath, and certificateChainPath",
            ]
        );
    }

    #[test]
    fn each_source_is_of_one_kind() {
        let errors = errors_of(&json!({"secret": {"name": "a"}, "configMap": {"name": "a"}}));
        assert_eq!(
            errors,
            ["p.sources[0]: Forbidden: may not specify more than 1 volume type per source"]
        );
    }
}
