//! Refuses the settings of kubeadm that have a say in who gets in, and are not carried out.

use std::path::Path;

use api::json::Fields as _;
use api::time::parse_go_duration;

use super::ConfigError;
use super::kubeadm::{Document, V1BETA4};
use super::mounts::Mounts;

/// The longest life of a certificate that the server generates or the simulation signs.
const SIGNED_NANOSECONDS_MAX: i64 = 365 * 86_400 * 1_000_000_000;

/// `keys` is kubeadm's `certificatesDir`.
pub(super) fn check(cluster: &Document, init: &Document, keys: &Path) -> Result<(), ConfigError> {
    let refused = |setting: &str| Err(ConfigError::Unsupported(format!("sets {setting}")));
    if init.is_changed("bootstrapTokens") {
        return refused("bootstrapTokens");
    }
    // v1beta3 lacks these fields, so kubeadm ignores them too.
    if cluster.generated["apiVersion"] == V1BETA4 {
        for field in ["certificateValidityPeriod", "caCertificateValidityPeriod"] {
            if cluster.is_changed(field) && !lasts_as_long(cluster.patched.text(field)) {
                return refused(&format!("{field} to {}", cluster.patched[field]));
            }
        }
    }
    // These choose the CAs and the route by which issuers and webhooks are reached.
    for name in cluster.patched["apiServer"].items("extraEnvs").iter().map(|it| it.text("name")) {
        if name.starts_with("SSL_CERT_") || name.eq_ignore_ascii_case("https_proxy") {
            return refused(&format!("{name} in apiServer.extraEnvs"));
        }
    }
    for (name, value) in cluster.peek_flags("controllerManager.extraArgs")? {
        let is_harmless = match name.replace('_', "-").strip_prefix("cluster-signing-") {
            Some("duration") => lasts_as_long(&value),
            // With another CA or none, an approved request would not let its user in.
            Some(flag) if flag.ends_with("cert-file") => Path::new(&value) == keys.join("ca.crt"),
            _ => true,
        };
        if !is_harmless {
            return refused(&format!("--{name}={value} for the controller manager"));
        }
    }
    Ok(())
}

fn lasts_as_long(duration: &str) -> bool {
    parse_go_duration(duration).is_ok_and(|life| life >= SIGNED_NANOSECONDS_MAX)
}

/// `document` is the `InitConfiguration` or `JoinConfiguration` of a control plane node.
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
