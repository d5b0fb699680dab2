//! Reads what a kind configuration says about the API server's pod.

use std::path::PathBuf;

use features::{Change, Release};
use serde_json::Value;
use settings::flags;

use super::super::file::Config;
use super::super::generated::Generator;
use super::super::kubeadm::{CLUSTER, Document, Flags, INIT, JOIN, V1BETA4};
use super::super::mounts::Mounts;
use super::super::{
    ConfigError, KEYS_DIRECTORY, Warnings, configure, default_if_empty, patched_release,
};

pub(super) struct Server {
    /// `apiServer.extraArgs`, with each flag's name in its canonical spelling.
    pub(super) flags: Flags,
    /// `apiServer.extraVolumes`
    pub(super) volumes: Vec<Value>,
    pub(super) mounts: Mounts,
    /// The supported release that a patch of `kubernetesVersion` names.
    pub(super) release: Option<Release>,
    /// kubeadm's `certificatesDir`.
    pub(super) keys: PathBuf,
    /// `networking.serviceSubnet`
    pub(super) services: String,
    /// Whether etcd is the user's own, and so may have objects before the first start.
    pub(super) has_external_etcd: bool,
    /// Whether `patches.directory` is set, whose patches may add volumes.
    pub(super) has_pod_patches: bool,
}

impl Server {
    /// `first` is the index of the node that runs `kubeadm init`, and `format` kubeadm's apiVersion.
    pub(super) fn read(file: &Value, first: usize, format: &str) -> Result<Self, ConfigError> {
        Self::read_on(first, file, first, format)
    }

    /// Reads the server on the control plane node `node`, which has the first node's
    /// `ClusterConfiguration` but its own mounts.
    pub(super) fn read_on(
        node: usize,
        file: &Value,
        first: usize,
        format: &str,
    ) -> Result<Self, ConfigError> {
        const VOLUMES: &str = "apiServer.extraVolumes";
        let mut config = Config::of(file.clone())?;
        config.networking.complete()?;
        let release = if format == V1BETA4 { Release::all().last() } else { Release::all().next() };
        let generator =
            Generator { config: &config, cluster: "kind", release: release.unwrap_or_default() };

        // Discard the warnings, which even our own patches for the other format cause.
        let mut warnings = Warnings::default();
        let mut nodes = configure(&generator, &mut warnings)?;

        let mut cluster: Document = nodes[first].take(CLUSTER);
        let own = nodes[node].take(if node == first { INIT } else { JOIN });
        let has_pod_patches = !own.patched["patches"]["directory"].is_null();
        let volumes = cluster.patched["apiServer"]["extraVolumes"].as_array().cloned();
        let keys =
            PathBuf::from(default_if_empty(cluster.text("certificatesDir")?, KEYS_DIRECTORY));
        let services = default_if_empty(cluster.text("networking.serviceSubnet")?, "10.96.0.0/12");
        let has_external_etcd = !cluster.patched["etcd"]["external"].is_null();

        let mounts = Mounts::new(
            config.nodes[node].extra_mounts.clone(),
            cluster.take(VOLUMES, "a list of volumes")?,
            &keys,
        );

        let mut flags = cluster.peek_flags("apiServer.extraArgs")?;
        for (name, _) in &mut flags {
            if name.contains('=') {
                return Err(ConfigError::UnknownFlag(name.clone()));
            }
            *name =
                flags::upstream::name(name).map_or_else(|| name.replace('_', "-"), str::to_owned);
        }

        let volumes = volumes.unwrap_or_default();
        let release = release_of_patches(&config, first, format);
        Ok(Self {
            flags,
            volumes,
            mounts,
            release,
            keys,
            services,
            has_external_etcd,
            has_pod_patches,
        })
    }
}

fn release_of_patches(config: &Config, first: usize, format: &str) -> Option<Release> {
    let of_format =
        Release::all().filter(|it| it.has(Change::KindWritesV1beta4) == (format == V1BETA4));
    // Two releases are tried, because a patch that sets the generated version looks like no change.
    of_format.take(2).find_map(|release| {
        let mut warnings = Warnings::default();
        let generator = Generator { config, cluster: "kind", release };
        let mut nodes = configure(&generator, &mut warnings).ok()?;
        patched_release(&mut nodes[first].take(CLUSTER), release, &mut warnings)
    })
}
