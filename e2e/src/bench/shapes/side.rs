//! The servers that are compared, and the flags that they all get.

use std::path::Path;
use std::time::Instant;

use rcgen::{KeyPair, PKCS_RSA_SHA256, RsaKeySize};

use super::Shapes;
use crate::bench::Baseline;
use crate::clock::now;
use crate::error::Error;
use crate::harness::{
    Folder, Program, READY_WAIT, Running, certificate_flags, path_flag, write_file,
};
use crate::os::Signal;

/// How this server is started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Mode {
    /// With sled on disk and its own controllers.
    Default,
    /// As the API server of a real cluster, on etcd.
    Cluster,
}

/// A server with its name in the report.
pub(super) struct Side {
    pub(super) name: String,
    program: Program,
}

impl Shapes {
    /// Each binary of this server in each mode. `usual` has the modes to use if none was chosen.
    pub(super) fn own_sides(&self, usual: &[Mode]) -> Result<Vec<Side>, Error> {
        let modes = if self.modes.is_empty() { usual } else { &self.modes };
        let others = self.others.iter().map(|(name, path)| (format!("{name}: "), path));
        let mut sides = Vec::new();
        for (prefix, binary) in std::iter::once((String::new(), &self.server)).chain(others) {
            for mode in modes {
                let binary = binary.clone();
                let (name, program) = match mode {
                    Mode::Default => ("default start", Program::Ours(binary)),
                    Mode::Cluster => {
                        let missing = || Error::program("cluster mode", "it needs --etcd");
                        let etcd = self.etcd.clone().ok_or_else(missing)?;
                        ("cluster mode", Program::ClusterMode { binary, etcd })
                    }
                };
                sides.push(Side { name: format!("{prefix}{name}"), program });
            }
        }
        Ok(sides)
    }

    pub(super) fn reference_side(&self) -> Option<Side> {
        let baseline =
            Baseline { apiserver: self.kube_apiserver.clone()?, etcd: self.etcd.clone()? };
        let program = Program::KubeApiserver { baseline, replicas: 1 };
        Some(Side { name: "kube-apiserver".to_owned(), program })
    }
}

impl Side {
    /// Starts the server on an empty store, and waits until it is ready.
    pub(super) fn start(&self) -> Result<Started<'_>, Error> {
        self.start_with(&[])
    }

    /// Like [`Self::start`], with more flags.
    pub(super) fn start_with(&self, more: &[String]) -> Result<Started<'_>, Error> {
        let folder = Folder::new()?;
        let flags = [&common_flags(folder.path())?, more].concat();
        self.start_in(folder, flags)
    }

    /// The binary of this server, if it runs with its own store.
    pub(super) fn own_binary(&self) -> Option<&Path> {
        match &self.program {
            Program::Ours(binary) => Some(binary),
            _ => None,
        }
    }

    fn start_in(&self, folder: Folder, flags: Vec<String>) -> Result<Started<'_>, Error> {
        let began = now();
        let running = self.program.start_with(folder.path(), &flags)?;
        running.wait_until_ready()?;
        Ok(Started { running, side: self, began, flags, folder })
    }
}

/// A running server. Dropping it kills the server and then deletes its files.
pub(super) struct Started<'a> {
    pub(super) running: Running,
    pub(super) side: &'a Side,
    /// When its first process was started.
    pub(super) began: Instant,
    flags: Vec<String>,
    pub(super) folder: Folder,
}

impl Started<'_> {
    /// Kills the server and starts it on the same store.
    pub(super) fn restart(self) -> Result<Self, Error> {
        drop(self.running);
        self.side.start_in(self.folder, self.flags)
    }

    /// Lets the server shut down, and starts it on the same store without the flag `omitted`.
    pub(super) fn stop_and_start_without(mut self, omitted: &str) -> Result<Self, Error> {
        for replica in &self.running.replicas {
            replica.signal(Signal::TERM);
            replica.process.finish(READY_WAIT)?;
        }
        self.flags.retain(|flag| flag.split('=').next() != Some(omitted));
        self.restart()
    }
}

/// The flags for the serving certificate and the service account key. All servers get the same key
/// types, because these decide the cost of a TLS handshake and of signing a token.
fn common_flags(folder: &Path) -> Result<Vec<String>, Error> {
    let mut flags = certificate_flags(folder, ["tls-cert-file", "tls-private-key-file"])?;
    let key = folder.join("tokens.key");
    // kubeadm generates an RSA key of this size.
    let pair = KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)
        .map_err(|why| Error::program("making a key", why.to_string()))?;
    write_file(&key, pair.serialize_pem())?;
    flags.push(path_flag("service-account-key-file", &key));
    flags.push(path_flag("service-account-signing-key-file", &key));
    Ok(flags)
}
