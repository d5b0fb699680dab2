//! The API server's pod as kubeadm would write it, and whether this program would start in it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use features::{Change, Release};
use serde_json::Value;
use settings::config::Settings;
use settings::{checks, flags};

use super::super::error::FileError;
use super::super::file::Config;
use super::super::flags::{FRONT_PROXY, KEYS};
use super::super::generated::Generator;
use super::super::kubeadm::{self, CLUSTER, Document, Flags, INIT, JOIN, V1BETA4};
use super::super::mounts::Mounts;
use super::super::{
    ConfigError, KEYS_DIRECTORY, Warnings, configure, default_if_empty, patched_release,
};
use super::local_files::LocalFiles;
use super::{CheckFiles, Error, token_keys};

pub(super) const RELEASE: &str = "emulated-version";
const ADMISSION: &str = "admission-control-config-file";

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

pub(super) struct Server {
    /// `apiServer.extraArgs`, with each flag's name in its canonical spelling.
    pub(super) flags: Flags,
    /// `apiServer.extraVolumes`
    pub(super) volumes: Vec<Value>,
    pub(super) mounts: Mounts,
    /// The supported release that a patch of `kubernetesVersion` names.
    pub(super) release: Option<Release>,
    /// kubeadm's `certificatesDir`.
    keys: PathBuf,
    /// `networking.serviceSubnet`
    services: String,
    /// Whether etcd is the user's own, and so may have objects before the first start.
    has_external_etcd: bool,
    /// Whether `patches.directory` is set, whose patches may add volumes.
    has_pod_patches: bool,
}

/// The findings of a check that the server has passed.
pub(super) struct CheckedServer {
    /// See [`LocalFiles::needed`].
    pub(super) needed: BTreeMap<PathBuf, String>,
    pub(super) warning: Option<&'static str>,
    /// A warning for each file that the container may lack.
    pub(super) unseen: Vec<String>,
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

    /// The value that a flag has from the file, or else from kubeadm.
    pub(super) fn value(&self, name: &str) -> &str {
        let usual = KUBEADM_FLAGS.iter().find(|usual| usual.0 == name).map(|usual| usual.1);
        kubeadm::last(&self.flags, name).or(usual).unwrap_or_default()
    }

    /// Checks that the server would start. Without `--emulated-version`, only the node knows the
    /// release, so it is enough that the flags and files suit any supported release.
    pub(super) fn check(&mut self, check_files: CheckFiles) -> Result<CheckedServer, Error> {
        let mut error = match self.check_with(None, check_files) {
            Ok(checked) => return Ok(checked),
            Err(error) => error,
        };
        if kubeadm::last(&self.flags, RELEASE).is_some() {
            return Err(error);
        }
        for release in Release::all() {
            let other = match self.check_with(Some(release), check_files) {
                Ok(checked) => return Ok(checked),
                Err(other) => other,
            };
            // Prefer a file error: this release accepts the flags, so the real fault is in a file.
            if matches!((&error, &other), (Error::Flags(_), Error::File(_))) {
                error = other;
            }
        }
        Err(error)
    }

    fn check_with(
        &mut self,
        release: Option<Release>,
        check_files: CheckFiles,
    ) -> Result<CheckedServer, Error> {
        let flags = self.all_flags(release);
        let mut settings = parse(&flags)?;
        // The egress selector configuration is the only file that `check_flags` reads.
        let egress = settings.egress_selectors.take();
        settings.egress_selectors =
            egress.and_then(|path| Some(self.mounts.in_container(&path).ok()?.path));
        checks::check_flags(&settings).map_err(|error| match &settings.egress_selectors {
            Some(path)
                if checks::refused_flag(&settings) == Some("egress-selector-config-file") =>
            {
                Error::File(format!("{}: {error}", path.display()))
            }
            _ => Error::Flags(vec![error]),
        })?;

        let mut files = LocalFiles::new(&mut self.mounts, &self.keys)?;
        let local = files.translate(&flags)?;
        // kubeadm also mounts the directories of an external etcd's certificates.
        let has_other_volumes = self.has_pod_patches || self.has_external_etcd;
        let mut unseen = Vec::new();
        for (flag, error) in std::mem::take(&mut files.unseen) {
            // The server starts without these paths.
            let name = flag.trim_start_matches('-');
            if name == "cert-dir" || settings.without_effect.contains(&name) {
                continue;
            }
            if matches!(error, FileError::NoVolume(_)) && !has_other_volumes {
                return Err(Error::File(format!(
                    "{flag}: {error}, so its container cannot see it"
                )));
            }
            unseen.push(format!(
                "Warning: {flag}: {error}. The server will not start unless something else puts \
                 that file there."
            ));
        }

        // Whether a manifest is accepted depends on the stored objects, the other manifests
        // and admission, so the manifests are tried only if all three are known here.
        let is_store_new =
            !self.has_external_etcd && kubeadm::last(&self.flags, "etcd-servers").is_none();
        let count = |flags: &Flags, name| flags.iter().filter(|flag| flag.0 == name).count();
        let is_mounted = |name| count(&local, name) == count(&flags, name);
        let applies_manifests = is_store_new && is_mounted("load") && is_mounted(ADMISSION);
        check_files(parse(&local)?, applies_manifests)
            .map_err(|error| Error::File(files.with_user_paths(error)))?;

        let may_mismatch = token_keys::may_mismatch(&flags, &files.mounted, &self.keys);
        let warning = may_mismatch.then_some(token_keys::WARNING);
        Ok(CheckedServer { needed: files.needed, warning, unseen })
    }

    /// kubeadm's default flags, overridden by the file's `extraArgs`.
    fn all_flags(&self, release: Option<Release>) -> Flags {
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

fn parse(flags: &Flags) -> Result<Settings, Error> {
    let words = flags.iter().map(|(name, value)| format!("--{name}={value}").into());
    flags::parse_real_cluster(words.collect()).map_err(Error::Flags)
}
