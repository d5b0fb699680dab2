//! `apiserver kind-config`: a file with which the real kind runs this program as kube-apiserver.
//!
//! kubeadm reads the `ClusterConfiguration` of the first control plane node alone, so our patches
//! become that node's last. Which version of kubeadm's format they meet depends on the versions of
//! kind and of the image. They are worked out for each that is possible, and then read back.

mod addition;
mod binary;
mod error;
mod local_files;
mod server;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;

use api::json::Fields as _;
use features::Release;
use serde_json::{Value, json};

use self::addition::Addition;
pub(crate) use self::error::Error;
use self::server::Server;
use super::ConfigError;
use super::file::{API_VERSION, Config, release_of};
use super::kubeadm::{Flags, V1BETA3, V1BETA4};
use crate::program::clusters::topology::Role;
use crate::program::command_line::kind_config::Request;
use crate::system::manifests::files;

/// Returns the text of the file.
pub(crate) fn run(request: &Request) -> Result<String, Error> {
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
    add_server(&mut file, &binary, &request.flags)?;
    Ok(addition::yaml(&file))
}

fn add_server(file: &mut Value, binary: &Path, flags: &Flags) -> Result<(), Error> {
    let nodes = Config::of(file.clone())?.nodes;
    let planes: Vec<_> =
        (0..nodes.len()).filter(|at| nodes[*at].role == Role::ControlPlane).collect();
    let first = *planes.first().ok_or(ConfigError::NoControlPlane)?;
    let image = &nodes[first].image;
    addition::remove_marked(&mut file["nodes"][first]);

    let (mut additions, mut unreadable) = (Vec::new(), Vec::new());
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
        _ => additions.iter().for_each(|(format, addition)| addition.patch(node, Some(format))),
    }
    unreadable.iter().for_each(|(format, _)| addition::refuse(node, format));
    let mounts: BTreeMap<_, _> = additions.iter().flat_map(|(_, it)| &it.mounts).collect();
    for at in planes {
        for (on_node, here) in &mounts {
            mount(&mut file["nodes"][at], here, on_node)?;
        }
    }
    for (format, addition) in &additions {
        let server = Server::read(file, first, format)?;
        addition.check_kept(&server)?;
        server.check()?;
    }
    Ok(())
}

/// kind writes v1beta4 from Kubernetes 1.36 on, but only since its own version 0.32.
fn formats(image: &str) -> &'static [&'static str] {
    let is_older = |release: Release| !release.includes("1.36");
    match release_of(image) {
        Ok(Some(release)) if is_older(release) => &[V1BETA3],
        _ => &[V1BETA3, V1BETA4],
    }
}

/// Adds a read-only mount to a node, or replaces that of an earlier run.
fn mount(node: &mut Value, here: &str, on_node: &str) -> Result<(), Error> {
    // Docker would create our mount point in the user's directory.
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
