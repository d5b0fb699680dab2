//! The flags that kubeadm would give the API server.

use features::Release;

use super::super::flags::{FRONT_PROXY, KEYS};
use super::super::kubeadm::{self, Flags};
use super::server::Server;

pub(super) const RELEASE: &str = "emulated-version";

/// kubeadm's default flags that matter to the checks. `Server::all_flags` adds the key files, the
/// Service range and `FRONT_PROXY`.
const KUBEADM_FLAGS: [(&str, &str); 4] = [
    ("allow-privileged", "true"),
    ("enable-admission-plugins", "NodeRestriction"),
    ("etcd-servers", "https://127.0.0.1:2379"),
    ("service-account-issuer", "https://kubernetes.default.svc.cluster.local"),
];
const KUBELET_KEYS: [(&str, &str); 2] = [
    ("kubelet-client-certificate", "apiserver-kubelet-client.crt"),
    ("kubelet-client-key", "apiserver-kubelet-client.key"),
];

impl Server {
    /// The value that a flag has from the file, or else from kubeadm.
    pub(super) fn value(&self, name: &str) -> &str {
        let usual = KUBEADM_FLAGS.iter().find(|usual| usual.0 == name).map(|usual| usual.1);
        kubeadm::last(&self.flags, name).or(usual).unwrap_or_default()
    }

    /// kubeadm's default flags, overridden by the file's `extraArgs`.
    pub(super) fn all_flags(&self, release: Option<Release>) -> Flags {
        let usual = KUBEADM_FLAGS.into_iter().chain(FRONT_PROXY);
        let usual = usual.chain([("service-cluster-ip-range", self.services.as_str())]);
        let usual = usual.map(|(name, value)| (name, value.to_owned()));
        let keys = KEYS.into_iter().chain(KUBELET_KEYS);
        let keys = keys.map(|(name, file)| (name, self.keys.join(file).display().to_string()));
        let kept = usual.chain(keys).filter(|(name, _)| kubeadm::last(&self.flags, name).is_none());
        let kept = kept.map(|(name, value)| (name.to_owned(), value));
        let release = release.map(|release| (RELEASE.to_owned(), release.to_string()));
        kept.chain(self.flags.clone()).chain(release).collect()
    }
}
