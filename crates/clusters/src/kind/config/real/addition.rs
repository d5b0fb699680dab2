//! The flags, volumes and mounts that `kind-config` adds, for one version of kubeadm's format.

use std::collections::BTreeMap;
use std::path::Path;

use api::json::Fields as _;
use features::Release;
use serde_json::{Value, json};
use settings::flags::release;

use super::super::error::FileError;
use super::super::file::release_of;
use super::super::flags::format;
use super::super::kubeadm::{self, CLUSTER, Flags, V1BETA4};
use super::super::mounts::FileFormat;
use super::Error;
use super::server::Server;
use super::server_flags::RELEASE;

/// The directory of our mounts, on a node and in the server's container.
const MOUNTS: &str = "/opt/apiserver";
/// The directory of the program in kube-apiserver's image.
const PROGRAMS: &str = "/usr/local/bin";
const PROGRAM: &str = "kube-apiserver";
/// The file of a node's image that holds its Kubernetes version.
const NODE_VERSION: &str = "/kind/version";
/// These comments mark the patches that a later run replaces, because the file may have changed.
const RELEASE_MARK: &str = "# apiserver kind-config: the release of the image\n";
const REFUSAL_MARK: &str = "# apiserver kind-config: this file cannot be read for this version\n";

/// Flags that name a log file. The file must be in a volume to be of any use.
const LOGS: [&str; 2] = ["audit-log-path", "log-creates"];

/// Flags whose value is a list, which is joined with the list that the file or kubeadm gives. Any
/// other flag replaces the file's value.
const ADDITIVE_FLAGS: [&str; 4] =
    ["feature-gates", "runtime-config", "enable-admission-plugins", "disable-admission-plugins"];

#[derive(Default, PartialEq)]
pub(super) struct Addition {
    flags: Flags,
    /// The subset of `flags` that the file does not already set to the same value.
    changed: Flags,
    release: Option<Release>,
    /// A JSON patch, because a merge patch would replace the user's volumes.
    volumes: Vec<Value>,
    /// Files of this machine, by their path on a node.
    pub(super) mounts: BTreeMap<String, String>,
}

impl Addition {
    pub(super) fn new(
        mut server: Server,
        image: &str,
        binary: &Path,
        flags: &Flags,
    ) -> Result<Self, Error> {
        let mut addition = Self::default();
        addition.mount(&mut server, binary, PROGRAM, PROGRAMS)?;

        for (name, value) in flags {
            let value = addition.value(&mut server, name, value)?;
            if kubeadm::last(&server.flags, name) != Some(&value) {
                addition.changed.push((name.clone(), value.clone()));
            }
            addition.flags.push((name.clone(), value));
        }

        if [flags, &server.flags].iter().all(|flags| kubeadm::last(flags, RELEASE).is_none()) {
            addition.release = match server.release {
                None => release_of(image).map_err(|_| Error::Release(image.to_owned()))?,
                patched => patched,
            };
            if addition.release.is_none() {
                // The server reads this file if it lies beside the program.
                addition.volume(&mut server, NODE_VERSION, release::FILE, PROGRAMS)?;
            }
        }
        Ok(addition)
    }

    /// The value of a flag in the server's container.
    fn value(&mut self, server: &mut Server, name: &str, value: &str) -> Result<String, Error> {
        match (name, value.split_once('=')) {
            ("secure-port", _) => Err(Error::OfKind("secure-port", "apiServerPort")),
            ("bind-address", _) => Err(Error::OfKind("bind-address", "apiServerAddress")),
            // These are not mounted, because `Server::check` rejects or ignores them.
            ("data-dir" | "cert-dir", _) => Ok(value.to_owned()),
            ("oidc-jwks-file", Some((issuer, path))) => {
                Ok(format!("{issuer}={}", self.path(server, name, path.trim())?))
            }
            _ if ADDITIVE_FLAGS.contains(&name) => Ok(joined(server.value(name), value)),
            _ if format(name).is_some() || LOGS.contains(&name) => self.path(server, name, value),
            _ => Ok(value.to_owned()),
        }
    }

    /// The path in the server's container of the file that a flag names.
    fn path(&mut self, server: &mut Server, name: &str, value: &str) -> Result<String, Error> {
        let path = Path::new(value);
        let is_in_volume = path.is_absolute()
            && !matches!(server.mounts.in_container(path), Err(FileError::NoVolume(_)));
        if is_in_volume || value.is_empty() || (name, value) == ("audit-log-path", "-") {
            return Ok(value.to_owned());
        }
        let unmounted = |why| Err(Error::Unmounted(format!("--{name}={value}"), why));
        match format(name) {
            _ if LOGS.contains(&name) => unmounted("the server would write it"),
            _ if path.is_dir() && name != "load" => unmounted("it is a directory"),
            Some(FileFormat::Plain) if path.is_file() || path.is_dir() => {
                self.mount(server, path, name, MOUNTS)?;
                Ok(format!("{MOUNTS}/{name}"))
            }
            Some(FileFormat::Plain) => unmounted("this machine has no such file"),
            _ => unmounted("it may name other files"),
        }
    }

    /// Mounts a file of this machine at `directory/name` in the server's container.
    fn mount(
        &mut self,
        server: &mut Server,
        file: &Path,
        name: &str,
        directory: &str,
    ) -> Result<(), Error> {
        let file = file.canonicalize().map_err(Error::at(file))?;
        // kind joins a mount's paths with colons.
        let text = file.to_str().filter(|text| !text.contains(':'));
        let text = text.ok_or_else(|| Error::Path(file.clone()))?;
        let on_node = format!("{MOUNTS}/{name}");
        self.volume(server, &on_node, name, directory)?;
        self.mounts.insert(on_node, text.to_owned());
        Ok(())
    }

    /// Mounts a file of the node at `directory/name` in the server's container.
    fn volume(
        &mut self,
        server: &mut Server,
        on_node: &str,
        name: &str,
        directory: &str,
    ) -> Result<(), Error> {
        let volume = json!({
            "name": format!("apiserver-{name}"),
            "hostPath": on_node,
            "mountPath": format!("{directory}/{name}"),
            "readOnly": true,
        });
        let collides = |other: &&Value| {
            other["name"] == volume["name"]
                || Path::new(other.text("mountPath")) == Path::new(volume.text("mountPath"))
        };

        let (path, value) = match server.volumes.iter().find(collides) {
            Some(earlier) if *earlier == volume => return Ok(()),
            Some(other) => return Err(Error::Volume(other.text("name").to_owned())),
            None if server.volumes.is_empty() => ("/apiServer/extraVolumes", json!([volume])),
            None => ("/apiServer/extraVolumes/-", volume.clone()),
        };

        self.volumes.push(json!({ "op": "add", "path": path, "value": value }));
        server.volumes.push(volume);
        Ok(())
    }

    /// Appends the patches to a node. Without `api_version` they apply to every format.
    pub(super) fn patch(&self, node: &mut Value, api_version: Option<&str>) {
        let release = self.release.map(|release| (RELEASE.to_owned(), release.to_string()));
        for (mark, flags) in [("", &self.changed[..]), (RELEASE_MARK, release.as_slice())] {
            let pairs = flags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let arguments: Value = match api_version {
                _ if flags.is_empty() => continue,
                Some(V1BETA4) => pairs.map(|it| json!({ "name": it.0, "value": it.1 })).collect(),
                // kind converts the map to a list if the format needs one.
                _ => pairs.collect(),
            };
            let mut patch = json!({ "kind": CLUSTER, "apiServer": { "extraArgs": arguments } });
            if let Some(api_version) = api_version {
                patch.set("apiVersion", api_version);
            }
            node.push_item("kubeadmConfigPatches", format!("{mark}{}", yaml(&patch)).into());
        }
        if !self.volumes.is_empty() {
            add_json_patch(node, api_version, &yaml(&json!(self.volumes)));
        }
    }

    /// Fails if one of our flags would not apply. A node's JSON patches run after our merge patches
    /// and may undo them, and a second flag of the same name would override ours or add to it.
    pub(super) fn check_kept(&self, server: &Server) -> Result<(), Error> {
        let release = self.release.map(|release| (RELEASE.to_owned(), release.to_string()));
        let mut flags = self.flags.iter().chain(&release);
        let lost = flags.find(|flag| {
            !server.flags.contains(flag)
                || server.flags.iter().any(|other| other.0 == flag.0 && other.1 != flag.1)
        });
        lost.map_or(Ok(()), |(name, _)| Err(Error::Overridden(name.clone())))
    }
}

/// Adds a patch that makes kind fail if it uses this format. Otherwise kind might start
/// kube-apiserver without our flags.
pub(super) fn refuse(node: &mut Value, api_version: &str) {
    // kind's error shows the path.
    let path = "/apiserver kind-config cannot read the patches for this version of kubeadm";
    let test = json!([{ "op": "test", "path": path, "value": true }]);
    add_json_patch(node, Some(api_version), &format!("{REFUSAL_MARK}{}", yaml(&test)));
}

fn add_json_patch(node: &mut Value, api_version: Option<&str>, text: &str) {
    let mut patch = json!({ "kind": CLUSTER, "patch": text });
    if let Some((group, version)) = api_version.and_then(|it| it.split_once('/')) {
        patch.set("group", group);
        patch.set("version", version);
    }
    node.push_item("kubeadmConfigPatchesJSON6902", patch);
}

/// Removes the patches that an earlier run has marked.
pub(super) fn remove_marked(node: &mut Value) {
    if let Some(Value::Array(patches)) = node.get_mut("kubeadmConfigPatchesJSON6902") {
        patches.retain(|patch| !patch.text("patch").starts_with(REFUSAL_MARK));
    }
    if let Some(Value::Array(patches)) = node.get_mut("kubeadmConfigPatches") {
        patches.retain(|patch| !patch.as_str().is_some_and(|it| it.starts_with(RELEASE_MARK)));
    }
}

/// Joins two comma-separated lists. If both have an item with the same key, the added one wins.
fn joined(list: &str, added: &str) -> String {
    let key = |item: &str| item.split('=').next().unwrap_or_default().trim().to_owned();
    let kept = list.split(',').filter(|item| !added.split(',').any(|new| key(new) == key(item)));
    kept.chain(added.split(',')).filter(|item| !item.is_empty()).collect::<Vec<_>>().join(",")
}

pub(super) fn yaml(value: &Value) -> String {
    String::from_utf8_lossy(&codec::yaml::to_vec(value)).into_owned()
}
