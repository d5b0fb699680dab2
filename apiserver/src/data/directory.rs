//! Keeps the credentials in the data directory away from other users, and out of git.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use commands::data_directory;
use settings::config::Settings;

const WRITABLE_BY_OTHERS: u32 = 0o022;

/// Whether the data directory is new, and the server's own.
pub(crate) fn is_new(settings: &Settings) -> bool {
    // Under envtest it is `--cert-dir`, which belongs to the suite.
    settings.storage.data_dir != settings.serving.cert_dir
        && data_directory::is_new(&settings.storage.data_dir)
}

/// Writes `.gitignore` into a new data directory, unless nothing else goes there.
pub(crate) fn add_gitignore(settings: &Settings) {
    let gets_kubeconfig = settings.output.writes_kubeconfig && !settings.output.names_kubeconfig;
    if gets_kubeconfig || settings.storage.data_dir.is_dir() {
        data_directory::add_gitignore(&settings.storage.data_dir);
    }
}

/// Takes the write permission for `pki` from other users, who could replace the CA. Versions up to
/// 0.1.11 left its mode to the umask.
pub(crate) fn restrict_pki(settings: &Settings) {
    let pki = settings.storage.data_dir.join("pki");
    if !settings.serving.keeps_pki || settings.serving.cert_dir != pki {
        return;
    }
    let Ok(found) = pki.symlink_metadata() else { return };
    let mode = found.permissions().mode();
    if found.is_dir() && mode & WRITABLE_BY_OTHERS != 0 {
        let restricted = Permissions::from_mode(mode & !WRITABLE_BY_OTHERS);
        if let Err(error) = fs::set_permissions(&pki, restricted) {
            tracing::warn!("cannot protect the generated keys: {}: {error}", pki.display());
        }
    }
}
