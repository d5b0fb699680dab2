//! Flags that this server and kube-apiserver both take, with the files that they name.

use std::collections::VecDeque;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use super::files::write_file;
use crate::error::Error;

/// Keeps a server from looking for the machine's own address, and from publishing it.
pub(crate) const ON_LOOPBACK: [&str; 2] =
    ["--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"];

/// How many recent ports are not handed out again. It exceeds the number of ports that processes
/// starting at the same time need.
const PORTS_REMEMBERED: usize = 256;

/// A port that was free a moment ago, and that no other process of this run is about to take.
pub(super) fn free_port() -> Result<u16, Error> {
    static GIVEN: Mutex<VecDeque<u16>> = Mutex::new(VecDeque::new());
    let mut given = GIVEN.lock();
    given.truncate(PORTS_REMEMBERED);
    loop {
        let address = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
        let port = address.map_err(Error::io("looking for a free port"))?.port();
        if !given.contains(&port) {
            given.push_front(port);
            return Ok(port);
        }
    }
}

pub(crate) fn path_flag(name: &str, path: &Path) -> String {
    format!("--{name}={}", path.display())
}

/// Writes a file named after the flag `name`, and returns the flag. An existing file is kept, so
/// that a restarted server gets the same content.
pub(crate) fn file_flag(folder: &Path, name: &str, content: &str) -> Result<String, Error> {
    let path = folder.join(name);
    if !path.exists() {
        write_file(&path, content)?;
    }
    Ok(path_flag(name, &path))
}

/// Writes a self-signed certificate for 127.0.0.1 and its key, and returns the two named flags.
pub(crate) fn certificate_flags(
    folder: &Path,
    [certificate, key]: [&str; 2],
) -> Result<Vec<String>, Error> {
    let signed = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])
        .map_err(|why| Error::program("making a certificate", why.to_string()))?;
    Ok(vec![
        file_flag(folder, certificate, &signed.cert.pem())?,
        file_flag(folder, key, &signed.signing_key.serialize_pem())?,
    ])
}

/// The flags for the issuer and the signing key of service account tokens.
pub(crate) fn signing_key_flags(folder: &Path) -> Result<Vec<String>, Error> {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
        .map_err(|why| Error::program("making a key", why.to_string()))?;
    Ok(vec![
        "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
        file_flag(folder, "service-account-key-file", &key.public_key_pem())?,
        file_flag(folder, "service-account-signing-key-file", &key.serialize_pem())?,
    ])
}

/// Returns a symlink named `kube-apiserver` to `binary`, and certificate flags. Together with
/// `--etcd-servers`, they put this project's server into cluster mode. They also work for
/// kube-apiserver.
pub(crate) fn cluster_mode(binary: &Path, folder: &Path) -> Result<(PathBuf, Vec<String>), Error> {
    let link = folder.join("kube-apiserver");
    if !link.exists() {
        let binary = std::fs::canonicalize(binary).map_err(Error::file(binary))?;
        std::os::unix::fs::symlink(binary, &link).map_err(Error::file(&link))?;
    }
    let mut flags = certificate_flags(folder, ["tls-cert-file", "tls-private-key-file"])?;
    flags.extend(certificate_flags(folder, ["kubelet-client-certificate", "kubelet-client-key"])?);
    Ok((link, flags))
}
