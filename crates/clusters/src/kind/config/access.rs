//! Rejects kubeadm settings that affect who can access the cluster, but are not simulated.

use std::path::Path;

use api::json::Fields as _;

use super::ConfigError;
use super::kubeadm::Document;
use super::mounts::Mounts;

pub(super) fn check(cluster: &Document, init: &Document) -> Result<(), ConfigError> {
    let refused = |setting: &str| Err(ConfigError::Unsupported(format!("sets {setting}")));
    if init.is_changed("bootstrapTokens") {
        return refused("bootstrapTokens");
    }
    // These variables choose the CAs and the proxy for calls to OIDC issuers and webhooks.
    for name in cluster.patched["apiServer"].items("extraEnvs").iter().map(|it| it.text("name")) {
        if name.starts_with("SSL_CERT_") || name.eq_ignore_ascii_case("https_proxy") {
            return refused(&format!("{name} in apiServer.extraEnvs"));
        }
    }
    Ok(())
}

/// Rejects a `patches.directory` that has a patch for kube-apiserver's pod. `document` is the
/// `InitConfiguration` or `JoinConfiguration` of a control plane node.
pub(super) fn check_pod_patches(
    document: &Document,
    mounts: &mut Mounts,
) -> Result<(), ConfigError> {
    let directory = document.patched["patches"].text("directory");
    if directory.is_empty() {
        return Ok(());
    }
    let files = mounts.list(Path::new(directory));
    let files = files.map_err(|error| ConfigError::File("patches.directory".to_owned(), error))?;
    match files.iter().find(|file| file.starts_with("kube-apiserver")) {
        Some(file) => {
            Err(ConfigError::Unsupported(format!("changes the API server's pod by {file}")))
        }
        None => Ok(()),
    }
}
