//! Keeps the credentials in the data directory away from other users, and out of git.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use settings::config::{OBJECTS, Settings};
use system::output_file;

const GITIGNORE: &str = "# These hold private keys.\npki\nkubeconfig\n";
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// Whether the data directory is missing, or holds only what an import or kubectl can have put
/// there before the first start.
pub(crate) fn is_new(settings: &Settings) -> bool {
    // Under envtest it is `--cert-dir`, which belongs to the suite.
    if settings.storage.data_dir.as_os_str().is_empty()
        || settings.storage.data_dir == settings.serving.cert_dir
    {
        return false;
    }
    let is_expected = |name: OsString| name == OBJECTS || name == "kubeconfig";
    match fs::read_dir(&settings.storage.data_dir) {
        Ok(mut files) => files.all(|file| file.is_ok_and(|file| is_expected(file.file_name()))),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Writes `.gitignore` into a new data directory, unless nothing else goes there.
pub(crate) fn add_gitignore(settings: &Settings) {
    let gets_kubeconfig = settings.output.writes_kubeconfig && !settings.output.names_kubeconfig;
    if gets_kubeconfig || settings.storage.data_dir.is_dir() {
        let path = settings.storage.data_dir.join(".gitignore");
        warn_of_failure(&path, output_file::write(&path, GITIGNORE.as_bytes(), 0o644));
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
        warn_of_failure(&pki, fs::set_permissions(&pki, restricted));
    }
}

fn warn_of_failure(path: &Path, result: io::Result<()>) {
    if let Err(error) = result {
        tracing::warn!("cannot protect the generated keys: {}: {error}", path.display());
    }
}
