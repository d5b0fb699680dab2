//! Translates the container paths in the server's flags into paths of this machine, so that the
//! server's startup code can check the mounted files.
//!
//! A file that is not mounted exists only in the cluster. Its flag is left out, or gets a valid
//! stand-in file if the server requires the flag.
//!
//! A file in none of the container's volumes is an error, or a warning if `patches.directory` or an
//! external etcd may add volumes. A file in a volume that the node does not mount gets a warning,
//! because the node's image may have it.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use system::manifests::files;
use system::output_file::private_directory;
use tempfile::TempDir;

use super::super::ConfigError;
use super::super::error::FileError;
use super::super::flags::format;
use super::super::kubeadm::{self, Flags};
use super::super::mounts::{FileFormat, Mounts, TRUST_STORES};
use super::Error;

/// Flags that name a file or a directory to write.
const OUTPUT_PATH_FLAGS: [&str; 3] = ["audit-log-path", "log-creates", "record-writes"];

/// Flags, and fields of a kubeconfig, for a certificate and its key.
const PAIRS: [[&str; 2]; 5] = [
    ["tls-cert-file", "tls-private-key-file"],
    ["kubelet-client-certificate", "kubelet-client-key"],
    ["proxy-client-cert-file", "proxy-client-key-file"],
    ["etcd-certfile", "etcd-keyfile"],
    ["client-certificate", "client-key"],
];
/// Flags and fields for a certificate alone, and for a key alone.
const CERTIFICATES: [&str; 3] =
    ["requestheader-client-ca-file", "etcd-cafile", "certificate-authority"];
const KEYS: [&str; 2] = ["service-account-key-file", "service-account-signing-key-file"];

/// Where kubeadm writes the kubeconfigs of a node, which end in `.conf`.
const KUBEADM_DIRECTORY: &str = "/etc/kubernetes";

/// Directories that every container has without a volume.
const DEVICES: [&str; 2] = ["/dev", "/proc"];

pub(super) struct LocalFiles<'a> {
    mounts: &'a mut Mounts,
    /// kubeadm's `certificatesDir`.
    keys: &'a Path,
    /// Holds the stand-in files, and the translated copies of files that name other files.
    scratch: TempDir,
    written: usize,
    /// The path of each copy, and the path of the user's original.
    copies: Vec<(String, String)>,
    /// The mounted files that the check reads: the flag that leads to each, and its local path.
    pub(super) mounted: Flags,
    /// The files that a node has only through its mounts. Maps container paths to local paths.
    pub(super) needed: BTreeMap<PathBuf, String>,
    /// The flag and the reason for each file that the container may lack. Files that kubeadm
    /// generates, the system's CAs and devices are not listed, because they need no mount.
    pub(super) unseen: Vec<(String, FileError)>,
    /// The paths of a generated certificate and key, which replace any that are not mounted.
    stand_ins: [String; 2],
}

impl<'a> LocalFiles<'a> {
    pub(super) fn new(mounts: &'a mut Mounts, keys: &'a Path) -> Result<Self, Error> {
        // The directory is private, because the copy of a kubeconfig contains tokens and keys.
        let scratch =
            private_directory("kind-config-").map_err(Error::at(&std::env::temp_dir()))?;
        let mut this = Self {
            mounts,
            keys,
            scratch,
            written: 0,
            copies: Vec::new(),
            mounted: Vec::new(),
            needed: BTreeMap::new(),
            unseen: Vec::new(),
            stand_ins: Default::default(),
        };

        let generated = rcgen::generate_simple_self_signed(["stand-in".to_owned()])?;
        this.stand_ins = [
            this.write(&generated.cert.pem())?,
            this.write(&generated.signing_key.serialize_pem())?,
        ];
        Ok(this)
    }

    /// Returns the flags with paths of this machine. No container path remains in a flag whose file
    /// the check reads.
    pub(super) fn translate(&mut self, flags: &Flags) -> Result<Flags, Error> {
        let mut translated = Vec::new();
        for (at, (name, value)) in flags.iter().enumerate() {
            let is_repeatable = ["load", "service-account-key-file", "oidc-jwks-file"];
            let is_overridden = !is_repeatable.contains(&name.as_str())
                && flags[at + 1..].iter().any(|later| later.0 == *name);
            let names_file = format(name).is_some() || OUTPUT_PATH_FLAGS.contains(&name.as_str());
            if !names_file || value.is_empty() {
                translated.push((name.clone(), value.clone()));
            } else if !is_overridden {
                let local = self.flag(name, value)?;
                translated.extend(local.map(|local| (name.clone(), local)));
            }
        }
        // A mounted certificate would not match a stand-in key, or the reverse, so replace both.
        for pair in PAIRS {
            let values = pair.map(|name| kubeadm::last(&translated, name));
            if self.is_half_stand_in(values) {
                translated.extend(pair.map(str::to_owned).into_iter().zip(self.stand_ins.clone()));
            }
        }
        Ok(translated)
    }

    /// Rewrites a startup error so that it names the user's files, not the temporary copies.
    pub(super) fn with_user_paths(&self, mut message: String) -> String {
        for (copy, original) in &self.copies {
            message = message.replace(copy, original);
        }
        if self.mounted.iter().any(|(_, path)| message.contains(path)) {
            return message;
        }
        let is_named = |flag: &str| message.contains(&format!("--{flag}"));
        let names_any = self.mounted.iter().any(|(flag, _)| is_named(flag));
        let suspects = self.mounted.iter().filter(|(flag, _)| !names_any || is_named(flag));
        let lines: String = suspects.map(|(flag, path)| format!("\n--{flag} is {path}")).collect();
        message + &lines
    }

    fn flag(&mut self, name: &str, value: &str) -> Result<Option<String>, Error> {
        if OUTPUT_PATH_FLAGS.contains(&name) {
            self.check_written(name, Path::new(value)).map_err(|error| in_flag(name, error))?;
            return Ok(None);
        }
        if let ("oidc-jwks-file", Some((issuer, path))) = (name, value.split_once('=')) {
            let local = self.file(name, name, Path::new(path.trim()), FileFormat::Plain)?;
            return Ok(local.map(|local| format!("{issuer}={local}")));
        }
        self.file(name, name, Path::new(value), format(name).unwrap_or(FileFormat::Plain))
    }

    /// Checks a path that the server would write. The server's own code cannot be used for that: it
    /// would create files, and the server runs as root while this command may not.
    fn check_written(&mut self, name: &str, path: &Path) -> Result<(), FileError> {
        let Ok(on_host) = self.mounts.in_container(path) else { return Ok(()) };
        if on_host.is_read_only {
            return Err(FileError::ReadOnly(on_host.path));
        }
        if name == "record-writes" {
            return self.check_directory(path);
        }
        match fs::metadata(&on_host.path) {
            Ok(found) if found.is_dir() => {
                Err(FileError::Io(on_host.path, ErrorKind::IsADirectory.into()))
            }
            Err(error) if error.kind() == ErrorKind::NotADirectory => {
                Err(FileError::Io(on_host.path, error))
            }
            // The audit log creates its own directory.
            Err(_) if name == "log-creates" && !on_host.is_mount_point => {
                self.check_directory(path.parent().unwrap_or(path))
            }
            _ => Ok(()),
        }
    }

    fn check_directory(&mut self, path: &Path) -> Result<(), FileError> {
        let Ok(on_host) = self.mounts.in_container(path) else { return Ok(()) };
        let error = match fs::metadata(&on_host.path) {
            Ok(found) if found.is_dir() => return Ok(()),
            Ok(_) => ErrorKind::NotADirectory.into(),
            Err(error) => error,
        };
        match error.kind() {
            ErrorKind::PermissionDenied => Ok(()),
            // The container runtime creates a missing mount point.
            ErrorKind::NotFound if on_host.is_mount_point => Ok(()),
            _ => Err(FileError::Io(on_host.path, error)),
        }
    }

    /// The local file that the check reads in place of `path`. `name` is the flag or field that
    /// holds `path`, and `flag` is the flag that leads to it, directly or through other files.
    fn file(
        &mut self,
        flag: &str,
        name: &str,
        path: &Path,
        format: FileFormat,
    ) -> Result<Option<String>, Error> {
        let Some(mounted) = self.locate(path).map_err(|error| in_flag(flag, error))? else {
            self.note_if_unseen(flag, path);
            return self.stand_in(name, format);
        };

        if name == "load" && mounted.is_dir() {
            let listed = files::list(&mounted, false, &|_| false).unwrap_or_default();
            for file in listed.iter().filter_map(|file| file.file_name()) {
                if self.locate(&path.join(file)).map_err(|error| in_flag(flag, error))?.is_none() {
                    return Ok(None);
                }
            }
        }

        let users = mounted.to_str().ok_or_else(|| Error::Path(mounted.clone()))?.to_owned();
        self.mounted.push((flag.to_owned(), users.clone()));
        if mounted.is_file() && !self.is_on_every_node(path) {
            self.needed.insert(path.to_owned(), users.clone());
        }
        if format == FileFormat::Plain {
            return Ok(Some(users));
        }

        // The startup check reports a file that cannot be read or parsed.
        let text = api::text::read(&mounted).ok();
        let Some(original) = text.and_then(|text| format.parse(&text).ok()) else {
            return Ok(Some(users));
        };

        let mut content = original.clone();
        self.replace_paths(flag, &mut content, format, path.parent().unwrap_or(path))?;
        if content == original {
            return Ok(Some(users));
        }

        let copy = self.write(&content.to_string())?;
        self.copies.push((copy.clone(), users));
        Ok(Some(copy))
    }

    fn replace_paths(
        &mut self,
        flag: &str,
        content: &mut Value,
        format: FileFormat,
        directory: &Path,
    ) -> Result<(), Error> {
        match content {
            Value::Array(items) => {
                for item in items {
                    self.replace_paths(flag, item, format, directory)?;
                }
            }
            Value::Object(fields) => {
                for (field, value) in fields.iter_mut() {
                    match (format.named_by(field), value) {
                        (Some(named), Value::String(path)) if !path.is_empty() => {
                            let local = self.file(flag, field, &directory.join(&*path), named)?;
                            *path = local.unwrap_or_default();
                        }
                        (_, value) => self.replace_paths(flag, value, format, directory)?,
                    }
                }
                for pair in PAIRS {
                    if self.is_half_stand_in(pair.map(|name| fields.get(name)?.as_str())) {
                        let stand_ins = self.stand_ins.clone().map(Value::from);
                        fields.extend(pair.map(str::to_owned).into_iter().zip(stand_ins));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The path of a file on this machine, or `None` if it can be read only in the cluster.
    fn locate(&mut self, path: &Path) -> Result<Option<PathBuf>, FileError> {
        let on_host = match self.mounts.in_container(path) {
            Ok(on_host) => on_host,
            Err(FileError::NoVolume(_) | FileError::NoMount(_)) => return Ok(None),
            Err(FileError::Link(link)) => return self.check_link(path, link).map(|()| None),
            Err(error) => return Err(error),
        };
        if !on_host.is_mount_point && on_host.path.is_symlink() {
            self.check_link(path, on_host.path.clone())?;
        }
        let is_readable_now = match fs::metadata(&on_host.path) {
            // Reading a pipe would block, or consume data that is meant for the server.
            Ok(metadata) => metadata.is_file() || metadata.is_dir(),
            Err(_) => on_host.is_mount_point || !self.is_generated_by_kubeadm(path),
        };
        // The server runs as root, so it may be able to read a file that this command cannot.
        let is_forbidden = || {
            fs::File::open(&on_host.path)
                .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        };
        Ok((is_readable_now && !is_forbidden()).then_some(on_host.path))
    }

    fn note_if_unseen(&mut self, flag: &str, path: &Path) {
        let error = match self.mounts.in_container(path) {
            Err(FileError::NoVolume(_)) if DEVICES.iter().any(|it| path.starts_with(it)) => return,
            Err(FileError::NoMount(on_node)) if self.is_on_every_node(&on_node) => return,
            Err(error @ (FileError::NoVolume(_) | FileError::NoMount(_))) => error,
            _ => return,
        };
        self.unseen.push((format!("--{flag}"), error));
    }

    fn is_on_every_node(&self, path: &Path) -> bool {
        TRUST_STORES.iter().any(|store| path.starts_with(store))
            || self.is_generated_by_kubeadm(path)
    }

    fn is_generated_by_kubeadm(&self, path: &Path) -> bool {
        path.starts_with(self.keys)
            || (path.starts_with(KUBEADM_DIRECTORY) && path.extension() == Some("conf".as_ref()))
    }

    /// In the container, a link works only if it leads into one of the volumes.
    fn check_link(&mut self, in_container: &Path, link: PathBuf) -> Result<(), FileError> {
        let target = fs::read_link(&link).map_err(|error| FileError::Io(link.clone(), error))?;
        match self.mounts.in_container(&in_container.with_file_name(target)) {
            Err(FileError::NoVolume(_)) => Err(FileError::Link(link)),
            _ => Ok(()),
        }
    }

    fn stand_in(&mut self, name: &str, format: FileFormat) -> Result<Option<String>, Error> {
        let [certificate, key] = self.stand_ins.clone();
        if CERTIFICATES.contains(&name) || PAIRS.iter().any(|pair| pair[0] == name) {
            return Ok(Some(certificate));
        }
        if KEYS.contains(&name) || PAIRS.iter().any(|pair| pair[1] == name) {
            return Ok(Some(key));
        }
        if name == "tokenFile" {
            return self.write("token").map(Some);
        }
        if format != FileFormat::Kubeconfig {
            return Ok(None);
        }

        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "a",
            "contexts": [{ "name": "a", "context": { "cluster": "a", "user": "a" } }],
            "clusters": [{ "name": "a", "cluster": {
                "server": "https://stand-in.invalid",
                "certificate-authority": certificate,
            } }],
            "users": [{ "name": "a", "user": {} }],
        });
        self.write(&kubeconfig.to_string()).map(Some)
    }

    /// Whether a certificate and a key are both given, and only one of them is a stand-in.
    fn is_half_stand_in(&self, pair: [Option<&str>; 2]) -> bool {
        let [Some(certificate), Some(key)] = pair else { return false };
        let are_both_given = !certificate.is_empty() && !key.is_empty();
        are_both_given && (certificate == self.stand_ins[0]) != (key == self.stand_ins[1])
    }

    fn write(&mut self, content: &str) -> Result<String, Error> {
        self.written += 1;
        let path = self.scratch.path().join(format!("{}.file", self.written));
        fs::write(&path, content).map_err(Error::at(&path))?;
        path.into_os_string().into_string().map_err(|path| Error::Path(path.into()))
    }
}

fn in_flag(flag: &str, error: FileError) -> Error {
    ConfigError::File(format!("--{flag}"), error).into()
}
