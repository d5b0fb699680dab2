//! Reads the file in the place of the generated kubeconfig, and judges whether it may be changed.

use std::path::Path;

use api::json::Fields as _;
use api::quote::go_quote;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clusters::{KubeconfigText, KubeconfigTextError};
use serde_json::Value;
use system::output_file;

use super::inspect;
use super::kubeconfig::CLUSTER;

/// Why an existing file must stay as it is.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotOurs {
    #[error("cannot be read ({0})")]
    Unreadable(#[from] std::io::Error),
    #[error("is not a valid kubeconfig ({0})")]
    Malformed(#[from] KubeconfigTextError),
    #[error("is a kubeconfig with the cluster {}", go_quote(.0))]
    OtherCluster(String),
    #[error("is not a kubeconfig that this server generated")]
    NotGenerated,
}

/// Returns the kubeconfig at `path`, or `None` if there is nothing to keep. Fails if the file has
/// another cluster, or has other content and was not generated.
pub(super) fn read(path: &Path) -> Result<Option<KubeconfigText>, NotOurs> {
    let has_content = path
        .metadata()
        .is_ok_and(|found| found.is_file() && found.len() > 0 && !output_file::is_stdout(&found));
    if !has_content {
        return Ok(None);
    }
    let bytes = api::text::read_bytes(path)?;
    // A power failure can leave the file full of zeros.
    if matches!(
        api::text::decode_lossy(&bytes).map_err(std::io::Error::from)?.trim_matches('\0').trim(),
        "" | "{}" | "---" | "null"
    ) {
        return Ok(None);
    }

    let text = KubeconfigText::parse(&bytes)?;
    let config = text.value();
    let mut clusters = config.items("clusters").iter().map(|cluster| cluster.text("name"));
    if let Some(other) = clusters.find(|name| *name != CLUSTER) {
        return Err(NotOurs::OtherCluster(other.to_owned()));
    }
    let has_only_comments = text.is_empty();
    if has_only_comments || !(is_generated(config) || has_nothing_to_connect_with(config)) {
        return Err(NotOurs::NotGenerated);
    }
    Ok(Some(text))
}

/// A generated kubeconfig is recognised by its CA or a client certificate, because an edit with
/// kubectl seldom removes them all. Names are no proof, because another file can use the same ones.
fn is_generated(config: &Value) -> bool {
    let clusters = config.items("clusters").iter();
    let authorities = clusters.map(|it| &it["cluster"]["certificate-authority-data"]);
    // The user's own file can hold a copy of a generated certificate under another name.
    let users = config.items("users").iter().filter(|user| {
        super::CERTIFICATE_IDENTITIES.iter().any(|identity| user["name"] == identity.context)
    });
    let clients = users.map(|it| &it["user"]["client-certificate-data"]);

    let decode = |data: &Value| String::from_utf8(STANDARD.decode(data.as_str()?).ok()?).ok();
    let mut certificates = authorities.chain(clients).filter_map(decode);
    certificates.any(|it| inspect::is_generated(&it) || inspect::is_for_developer(&it))
}

/// Whether this is a kubeconfig without clusters and users. `kubectl config set-context` writes one
/// if its file is missing.
fn has_nothing_to_connect_with(config: &Value) -> bool {
    config.as_object().into_iter().flatten().all(|(name, value)| match name.as_str() {
        "apiVersion" | "kind" | "contexts" | "current-context" | "preferences" => true,
        "clusters" | "users" | "extensions" => value.as_array().is_none_or(Vec::is_empty),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::identity::pki::ADMINISTRATORS;

    #[test]
    fn a_client_certificate_from_another_ca_marks_a_file_as_generated_only_for_the_developer() {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();

        for (name, group, expected) in [
            ("developer", ADMINISTRATORS, true),
            ("admin", "system:masters", false),
            ("a copy", ADMINISTRATORS, false),
        ] {
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::OrganizationName, group);
            let certificate = STANDARD.encode(params.self_signed(&key).unwrap().pem());
            let user = json!({"name": name, "user": {"client-certificate-data": certificate}});
            assert_eq!(is_generated(&json!({"users": [user]})), expected, "{name}");
        }
    }
}
