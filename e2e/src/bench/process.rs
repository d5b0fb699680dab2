//! Starts etcd and kube-apiserver.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::json;

use crate::binary::home;
use crate::case::Sender;
use crate::clock::poll;
use crate::error::Error;
use crate::http::Address;
use crate::os::{self, Signal};
use crate::target::Target;

/// A command for a server or etcd. Both read flags from variables, which could name the user's own data.
pub(crate) fn without_inherited_flags(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_remove("APISERVER_FLAGS").env_remove("APISERVER_DEFAULT_FLAGS");
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("ETCD_") && name != "ETCD_UNSUPPORTED_ARCH" {
            command.env_remove(name);
        }
    }
    command
}

/// A child process that is killed on drop.
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn start(program: &Path, log: &Path, flags: &[String]) -> Result<Self, Error> {
        let log = File::create(log).map_err(Error::file(log))?;
        let child = without_inherited_flags(program)
            .args(flags)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .map_err(Error::file(program))?;
        Ok(Self(child))
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.0.try_wait(), Ok(None))
    }

    /// Sends SIGTERM, and waits up to `limit`. Returns whether the process has ended.
    pub(crate) fn terminate(&mut self, limit: Duration) -> bool {
        // The ID of a process that has been reaped may belong to another.
        if !self.has_ended() {
            let _sent = os::kill(self.id(), Signal::TERM);
        }
        poll(limit, Duration::from_millis(20), || self.has_ended().then_some(())).is_some()
    }

    pub(super) fn id(&self) -> u32 {
        self.0.id()
    }
}

impl From<Child> for Process {
    fn from(child: Child) -> Self {
        Self(child)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors are ignored: the process may already have exited and been reaped.
        let _killed = self.0.kill();
        let _reaped = self.0.wait();
    }
}

/// A port that was free a moment ago.
pub(crate) fn free_port() -> Result<u16, Error> {
    let failed = Error::io("looking for a free port");
    let listener = TcpListener::bind("127.0.0.1:0").map_err(&failed)?;
    Ok(listener.local_addr().map_err(&failed)?.port())
}

/// Starts a single-member etcd. Returns the process and its client URL.
pub(crate) fn etcd(binary: &Path, folder: &Path) -> Result<(Process, String), Error> {
    let (flags, client) = etcd_flags(folder)?;
    Ok((Process::start(binary, &folder.join("etcd.log"), &flags)?, client))
}

/// The flags of a single-member etcd on free ports, and its client URL.
pub(crate) fn etcd_flags(folder: &Path) -> Result<([String; 6], String), Error> {
    let url = || free_port().map(|port| format!("http://127.0.0.1:{port}"));
    let (client, peer) = (url()?, url()?);
    let flags = [
        format!("--data-dir={}", folder.join("etcd").display()),
        format!("--listen-client-urls={client}"),
        format!("--advertise-client-urls={client}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
        format!("--initial-cluster=default={peer}"),
    ];
    Ok((flags, client))
}

/// The version of an etcd binary, such as `3.6.4`.
///
/// # Errors
///
/// If it does not run, or names no version.
pub fn etcd_version(binary: &Path) -> Result<String, Error> {
    let output = Command::new(binary).arg("--version").output().map_err(Error::file(binary))?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let version = printed.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    let missing = || Error::program(binary.display().to_string(), "--version names no etcd");
    version.map(str::to_owned).ok_or_else(missing)
}

/// Whether this version of etcd lacks a change that 3.4 and 3.5 got in the given patch releases.
pub(crate) fn etcd_predates(version: &str, patch_of_3_4: u32, patch_of_3_5: u32) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
    match numbers[..] {
        [3, 5, patch, ..] => patch < patch_of_3_5,
        [3, minor, patch, ..] => (minor, patch) < (4, patch_of_3_4),
        _ => false,
    }
}

/// Writes a kubeconfig for one of the target's users.
pub(super) fn write_kubeconfig(path: &Path, server: &Target, user: &str) -> Result<(), Error> {
    let cluster = json!({ "server": server.address.url(), "insecure-skip-tls-verify": true });
    let token = server.token(&Sender::Named(user.to_owned()))?;
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "a",
        "clusters": [{ "name": "a", "cluster": cluster }],
        "users": [{ "name": "a", "user": { "token": token } }],
        "contexts": [{ "name": "a", "context": { "cluster": "a", "user": "a" } }],
    });
    std::fs::write(path, kubeconfig.to_string()).map_err(Error::file(path))
}

/// Starts kube-apiserver. `flags` must include `--etcd-servers`.
pub(super) fn kube_apiserver(
    binary: &Path,
    folder: &Path,
    flags: &[String],
) -> Result<(Process, Address), Error> {
    let (port, key) = (free_port()?, folder.join("sa.key"));
    if !key.exists() {
        make_key(&key, &["ecparam", "-name", "prime256v1", "-genkey", "-noout"])?;
    }
    let mut usual = vec![
        format!("--secure-port={port}"),
        "--bind-address=127.0.0.1".to_owned(),
        format!("--cert-dir={}", folder.join("certificates").display()),
        format!("--token-auth-file={}", home().join("data/tokens.csv").display()),
        "--service-cluster-ip-range=10.0.0.0/24".to_owned(),
        "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
        format!("--service-account-key-file={}", key.display()),
        format!("--service-account-signing-key-file={}", key.display()),
    ];
    // Unlike most flags, a second one would add to the first.
    if !flags.iter().any(|flag| flag.starts_with("--authorization-mode=")) {
        usual.push("--authorization-mode=RBAC".to_owned());
    }
    usual.extend_from_slice(flags);
    let process = Process::start(binary, &folder.join("apiserver.log"), &usual)?;
    Ok((process, Address::parse(&format!("https://127.0.0.1:{port}"))?))
}

/// Starts either server under the name and with the flags that put this one into cluster mode.
/// `flags` must include `--etcd-servers`.
pub(super) fn as_in_a_cluster(
    binary: &Path,
    folder: &Path,
    flags: &[String],
) -> Result<(Process, Address), Error> {
    let link = folder.join("kube-apiserver");
    if !link.exists() {
        let binary = std::fs::canonicalize(binary).map_err(Error::file(binary))?;
        std::os::unix::fs::symlink(binary, &link).map_err(Error::file(&link))?;
    }
    let (certificate, key) = write_certificate(folder)?;
    let usual = [
        format!("--tls-cert-file={}", certificate.display()),
        format!("--tls-private-key-file={}", key.display()),
        format!("--kubelet-client-certificate={}", certificate.display()),
        format!("--kubelet-client-key={}", key.display()),
    ];
    kube_apiserver(&link, folder, &[&usual, flags].concat())
}

/// Writes a self-signed certificate for 127.0.0.1. Returns its path and that of its key.
pub(super) fn write_certificate(folder: &Path) -> Result<(PathBuf, PathBuf), Error> {
    let signed = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])
        .map_err(|why| Error::program("making a certificate", why.to_string()))?;
    let write = |name: &str, content: String| {
        let path = folder.join(name);
        std::fs::write(&path, content).map_err(Error::file(&path)).map(|()| path)
    };
    Ok((
        write("tls.crt", signed.cert.pem())?,
        write("tls.key", signed.signing_key.serialize_pem())?,
    ))
}

/// Writes the service account signing key that OpenSSL prints when it gets `arguments`.
pub(super) fn make_key(path: &Path, arguments: &[&str]) -> Result<(), Error> {
    let output =
        Command::new("openssl").args(arguments).output().map_err(Error::io("starting openssl"))?;
    if output.status.success() {
        std::fs::write(path, output.stdout).map_err(Error::file(path))
    } else {
        Err(Error::program("openssl", String::from_utf8_lossy(&output.stderr)))
    }
}
