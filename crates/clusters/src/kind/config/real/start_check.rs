//! Checks that this program would start in the API server's pod, with its flags and mounted files.

use std::collections::BTreeMap;
use std::path::PathBuf;

use features::Release;
use settings::config::Settings;
use settings::{checks, flags};

use super::super::error::FileError;
use super::super::kubeadm::{self, Flags};
use super::local_files::LocalFiles;
use super::server::Server;
use super::server_flags::RELEASE;
use super::{CheckFiles, Error, token_keys};

const ADMISSION: &str = "admission-control-config-file";

/// The findings of a check that the server has passed.
pub(super) struct CheckedServer {
    /// See [`LocalFiles::needed`].
    pub(super) needed: BTreeMap<PathBuf, String>,
    pub(super) warning: Option<&'static str>,
    /// A warning for each file that the container may lack.
    pub(super) unseen: Vec<String>,
}

impl Server {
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
}

fn parse(flags: &Flags) -> Result<Settings, Error> {
    let words = flags.iter().map(|(name, value)| format!("--{name}={value}").into());
    flags::parse_real_cluster(words.collect()).map_err(Error::Flags)
}
