//! Checks whether the server would accept its own service account tokens. A flag for the signing
//! key or for the public key replaces only that half of kubeadm's key pair.

use std::fs;
use std::path::Path;

use auth::authenticate::service_account::{SigningKey, public_keys};

use super::super::kubeadm::{self, Flags};

const SIGNING: &str = "service-account-signing-key-file";
const VERIFYING: &str = "service-account-key-file";

pub(super) const WARNING: &str = "Warning: no --service-account-key-file is known to have the \
    public key of --service-account-signing-key-file. Without it the server rejects the tokens \
    that it issues, and the cluster's pods and controllers get 401. Each flag replaces kubeadm's \
    own key, so give both; they may name the same file.";

/// Whether the signing key may be missing from the public keys. `flags` has container paths, and
/// `mounted` has the local paths of the mounted files. `keys` is kubeadm's `certificatesDir`.
pub(super) fn may_mismatch(flags: &Flags, mounted: &Flags, keys: &Path) -> bool {
    let is_verifying = |path: &Path| values(flags, VERIFYING).any(|it| Path::new(it) == path);
    let signing = Path::new(kubeadm::last(flags, SIGNING).unwrap_or_default());
    let is_kubeadms_pair = signing == keys.join("sa.key") && is_verifying(&keys.join("sa.pub"));
    if is_kubeadms_pair || is_verifying(signing) {
        return false;
    }
    let Some(signing) = kubeadm::last(mounted, SIGNING) else {
        return values(mounted, VERIFYING).next().is_some();
    };
    let Ok(signing) = SigningKey::read(Path::new(signing)) else { return false };
    let files = values(mounted, VERIFYING).filter_map(|path| fs::read(path).ok());
    let mut verifying = files.filter_map(|text| public_keys(&text).ok()).flatten();
    !verifying.any(|key| key.id() == signing.public().id())
}

fn values<'a>(flags: &'a Flags, name: &'a str) -> impl Iterator<Item = &'a str> {
    flags.iter().filter(move |flag| flag.0 == name).map(|flag| flag.1.as_str())
}
