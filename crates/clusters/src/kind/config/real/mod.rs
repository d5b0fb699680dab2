//! `apiserver kind-config` prints a configuration with which the real kind runs this program as
//! kube-apiserver.
//!
//! kubeadm reads only the first control plane node's `ClusterConfiguration`, so our patches are
//! appended to that node's patches. The version of kubeadm's format depends on the versions of kind
//! and of the image. So the patches are generated for each possible format, and then applied to
//! check the result.

mod addition;
mod binary;
pub mod command_line;
mod error;
mod local_files;
mod server;
mod server_flags;
mod start_check;
#[cfg(test)]
mod tests;
mod token_keys;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use api::json::Fields as _;
use features::Change;
use serde_json::{Value, json};
use settings::config::Settings;
use system::manifests::files;

use self::addition::Addition;
use self::command_line::Request;
use self::error::Error;
use self::server::Server;
use super::ConfigError;
use super::error::FileError;
use super::file::{API_VERSION, Config, release_of};
use super::kubeadm::{Flags, V1BETA3, V1BETA4};
use crate::notes;
use crate::topology::Role;

/// Checks the files that the settings name, and fails with the message that the server would print
/// at startup. The second argument says whether to try the manifests of `--load` too.
pub type CheckFiles = fn(Settings, bool) -> Result<(), String>;

type Warnings = BTreeSet<String>;

/// Returns the text of the file, and prints warnings to standard error.
pub fn run(request: &Request, check: CheckFiles) -> Result<String, Error> {
    let (text, warnings) = rewrite(request, check)?;
    for warning in &warnings {
        notes::print(warning);
    }
    Ok(text)
}

fn rewrite(request: &Request, check: CheckFiles) -> Result<(String, Warnings), Error> {
    let mut file = match &request.file {
        None => json!({ "kind": "Cluster", "apiVersion": API_VERSION }),
        Some(path) => {
            let bytes = files::read(path, &mut std::io::stdin()).map_err(Error::at(path))?;
            Config::first_document(&bytes)?.0
        }
    };
    let binary = binary::find(request.binary.as_deref())?;
    if Config::of(file.clone())?.nodes.is_empty() {
        file.set("nodes", json!([{ "role": "control-plane" }]));
    }
    let warnings = add_server(&mut file, &binary, &request.flags, check)?;
    Ok((addition::yaml(&file), warnings))
}

fn add_server(
    file: &mut Value,
    binary: &Path,
    flags: &Flags,
    check: CheckFiles,
) -> Result<Warnings, Error> {
    let nodes = Config::of(file.clone())?.nodes;
    let planes: Vec<_> =
        (0..nodes.len()).filter(|at| nodes[*at].role == Role::ControlPlane).collect();
    let first = *planes.first().ok_or(ConfigError::NoControlPlane)?;
    let image = &nodes[first].image;
    addition::remove_marked(&mut file["nodes"][first]);

    let mut additions = Vec::new();
    let mut unreadable = Vec::new();
    for format in formats(image) {
        match Server::read(file, first, format) {
            Ok(server) => additions.push((*format, Addition::new(server, image, binary, flags)?)),
            // The file's own patches may fit only one format.
            Err(error) => unreadable.push((*format, error)),
        }
    }

    let node = &mut file["nodes"][first];
    match &additions[..] {
        [] => return Err(unreadable.remove(0).1.into()),
        [(_, one), rest @ ..] if unreadable.is_empty() && rest.iter().all(|it| it.1 == *one) => {
            one.patch(node, None);
        }
        _ => {
            for (format, addition) in &additions {
                addition.patch(node, Some(format));
            }
        }
    }
    for (format, _) in &unreadable {
        addition::refuse(node, format);
    }

    let mounts: BTreeMap<_, _> = additions.iter().flat_map(|(_, it)| &it.mounts).collect();
    for &at in &planes {
        for (on_node, here) in &mounts {
            mount(&mut file["nodes"][at], here, on_node)?;
        }
    }

    let mut warnings = Warnings::new();
    for (format, addition) in &additions {
        addition.check_kept(&Server::read(file, first, format)?)?;
        warnings.extend(check_planes(file, &planes, format, check)?);
    }
    Ok(warnings)
}

/// Checks the server on each control plane node, because their mounts may differ.
fn check_planes(
    file: &Value,
    planes: &[usize],
    format: &str,
    check: CheckFiles,
) -> Result<Warnings, Error> {
    let nodes = file.items("nodes");
    let have_same =
        |field: &str, one: usize, other: usize| nodes[one][field] == nodes[other][field];
    let server_on = |node| Server::read_on(node, file, planes[0], format);

    let mut warnings = Warnings::new();
    for (position, &node) in planes.iter().enumerate() {
        if planes[..position].iter().any(|&earlier| have_same("extraMounts", earlier, node)) {
            continue;
        }

        let checked = server_on(node)?.check(check)?;
        // Warn about token keys only for the first node, because kind copies its keys to the rest.
        if position == 0 {
            warnings.extend(checked.warning.map(str::to_owned));
        }
        warnings.extend(checked.unseen);

        // A node with another image is skipped, because that image may contain the files.
        for &other in planes.iter().filter(|&&other| have_same("image", other, node)) {
            let mut mounts = server_on(other)?.mounts;
            for (path, source_path) in checked.needed.clone() {
                if matches!(mounts.in_container(&path), Err(FileError::NoMount(_))) {
                    return Err(Error::OnOtherNode { node: other, path, source_path });
                }
            }
        }
    }
    Ok(warnings)
}

/// kind writes v1beta4 from Kubernetes 1.36 on, but only since its own version 0.32.
fn formats(image: &str) -> &'static [&'static str] {
    match release_of(image) {
        Ok(Some(release)) if !release.has(Change::KindWritesV1beta4) => &[V1BETA3],
        _ => &[V1BETA3, V1BETA4],
    }
}

/// Adds a read-only mount to a node, or replaces the one that an earlier run added.
fn mount(node: &mut Value, here: &str, on_node: &str) -> Result<(), Error> {
    // Below one of the user's mounts, Docker would create our mount point in the user's directory.
    let mut points = node.items("extraMounts").iter().map(|it| it.text("containerPath"));
    let is_above =
        |point: &&str| Path::new(on_node).ancestors().skip(1).any(|it| it == Path::new(point));
    if let Some(point) = points.find(is_above) {
        return Err(Error::Mount(point.to_owned()));
    }
    let mount = json!({ "hostPath": here, "containerPath": on_node, "readOnly": true });
    match node
        .items_mut("extraMounts")
        .find(|it| Path::new(it.text("containerPath")) == Path::new(on_node))
    {
        Some(earlier) => *earlier = mount,
        None => node.push_item("extraMounts", mount),
    }
    Ok(())
}
