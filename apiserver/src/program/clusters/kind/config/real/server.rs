//! The API server's pod as kubeadm would write it, and whether this program would start in it.

use std::path::Path;

use features::Release;
use serde_json::Value;

use super::super::file::Config;
use super::super::flags::{FRONT_PROXY, KEYS};
use super::super::generated::Generator;
use super::super::kubeadm::{self, CLUSTER, Document, Flags, V1BETA4};
use super::super::mounts::Mounts;
use super::super::{ConfigError, KEYS_DIRECTORY, Warnings, configure, or};
use super::Error;
use crate::settings::{checks, flags};

pub(super) const RELEASE: &str = "emulated-version";

/// kubeadm's flags besides `KEYS` and `FRONT_PROXY`, as far as other flags depend on them.
const USUAL: [(&str, &str); 5] = [
    ("enable-admission-plugins", "NodeRestriction"),
    ("etcd-servers", "https://127.0.0.1:2379"),
    ("kubelet-client-certificate", "apiserver-kubelet-client.crt"),
    ("kubelet-client-key", "apiserver-kubelet-client.key"),
    ("service-account-issuer", "https://kubernetes.default.svc.cluster.local"),
];

pub(super) struct Server {
    /// `apiServer.extraArgs`, by the names that the server takes them for.
    pub(super) flags: Flags,
    /// `apiServer.extraVolumes`
    pub(super) volumes: Vec<Value>,
    pub(super) mounts: Mounts,
}

impl Server {
    /// `first` is the index of the node that runs `kubeadm init`, and `format` kubeadm's apiVersion.
    pub(super) fn read(file: &Value, first: usize, format: &str) -> Result<Self, ConfigError> {
        const VOLUMES: &str = "apiServer.extraVolumes";
        let mut config = Config::of(file.clone())?;
        config.networking.complete()?;
        let release = if format == V1BETA4 { Release::all().last() } else { Release::all().next() };
        let generator =
            Generator { config: &config, cluster: "kind", release: release.unwrap_or_default() };
        // They say what a simulated cluster lacks.
        let mut warnings = Warnings::default();
        let mut cluster: Document = configure(&generator, &mut warnings)?[first].take(CLUSTER);
        let volumes = cluster.patched["apiServer"]["extraVolumes"].as_array().cloned();
        let mounts = Mounts::new(
            config.nodes[first].extra_mounts.clone(),
            cluster.take(VOLUMES, "a list of volumes")?,
            Path::new(&or(cluster.text("certificatesDir")?, KEYS_DIRECTORY)),
        );
        let mut flags = cluster.peek_flags("apiServer.extraArgs")?;
        for (name, _) in &mut flags {
            if name.contains('=') {
                return Err(ConfigError::UnknownFlag(name.clone()));
            }
            *name =
                flags::upstream::name(name).map_or_else(|| name.replace('_', "-"), str::to_owned);
        }
        Ok(Self { flags, volumes: volumes.unwrap_or_default(), mounts })
    }

    /// The value that a flag has from the file, or else from kubeadm.
    pub(super) fn value(&self, name: &str) -> &str {
        let usual = USUAL.iter().find(|usual| usual.0 == name).map(|usual| usual.1);
        kubeadm::last(&self.flags, name).or(usual).unwrap_or_default()
    }

    /// If only the node knows its release, the flags must suit one that is served.
    pub(super) fn check(mut self) -> Result<(), Error> {
        let Err(errors) = self.check_with(None) else { return Ok(()) };
        let is_open = kubeadm::last(&self.flags, RELEASE).is_none();
        match is_open && Release::all().any(|release| self.check_with(Some(release)).is_ok()) {
            true => Ok(()),
            false => Err(Error::Flags(errors)),
        }
    }

    fn check_with(&mut self, release: Option<Release>) -> Result<(), Vec<String>> {
        let usual = USUAL.into_iter().chain(KEYS).chain(FRONT_PROXY);
        let usual = usual.filter(|(name, _)| kubeadm::last(&self.flags, name).is_none());
        let all = usual.chain(self.flags.iter().map(|(name, value)| (&**name, &**value)));
        let all = all.map(|(name, value)| format!("--{name}={value}"));
        let all = all.chain(release.map(|release| format!("--{RELEASE}={release}")));
        let mut settings = flags::parse_real_cluster(all.map(Into::into).collect())?;
        // The only file that these checks read.
        let egress = settings.egress_selectors.take();
        settings.egress_selectors =
            egress.and_then(|path| Some(self.mounts.in_container(&path).ok()?.path));
        checks::check_flags(&settings).map_err(|error| vec![error])
    }
}
