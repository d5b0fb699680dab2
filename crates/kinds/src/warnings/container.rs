//! Containers of pods.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;
use validation::field::Path;
use validation::text::go_quote;

use super::Warnings;

/// The containers of a pod's spec, each with where it stands.
pub(super) fn all<'v>(spec: &'v Value, path: &Path) -> Vec<(&'v Value, Path)> {
    let lists = ["initContainers", "containers", "ephemeralContainers"];
    let containers = lists.into_iter().flat_map(|list| {
        let items = spec.items(list).iter().enumerate();
        items.map(move |(index, container)| (container, path.child(list).index(index)))
    });
    containers.collect()
}

/// Warns of an amount that should be a whole number.
pub(super) fn of_amount(amounts: &Value, name: &str, path: &Path, warnings: &mut Warnings) {
    let amount = amounts.member(name);
    let quantity = Quantity::of(amount);
    if !quantity.is_whole() {
        let shown = go_quote(&quantity.to_string());
        let why = format!("fractional byte value {shown} is invalid, must be an integer");
        warnings.at(&path.key(name), why);
    }
}

pub(super) fn of_resources(container: &Value, path: &Path, warnings: &mut Warnings) {
    let resources = container.member("resources");
    let path = path.child("resources");
    for name in ["memory", "ephemeral-storage"] {
        for list in ["limits", "requests"] {
            of_amount(resources.member(list), name, &path.child(list), warnings);
        }
    }
}

/// Warns of variables that take the place of others before them.
pub(super) fn of_environment(container: &Value, path: &Path, warnings: &mut Warnings) {
    let mut names = BTreeSet::new();
    for (index, variable) in container.items("env").iter().enumerate() {
        let name = variable.text("name");
        if names.insert(name) {
            continue;
        }
        let former = format!("$({name})");
        let value = variable.text("value");
        if variable.has("valueFrom") || value == former || !value.contains(&former) {
            let name = go_quote(name);
            let why = format!(
                "hides previous definition of {name}, which may be dropped when using apply"
            );
            warnings.at(&path.child("env").index(index), why);
        }
    }
}

/// Warns of ports that are in each other's way.
pub(super) fn of_ports(containers: &[(&Value, Path)], warnings: &mut Warnings) {
    let mut known: BTreeMap<(i64, &str), Vec<(&Value, Path)>> = BTreeMap::new();
    for (container, path) in containers {
        for (index, port) in container.items("ports").iter().enumerate() {
            let path = path.child("ports").index(index);
            if !port.text("hostIP").is_empty() && host_port(port) == 0 {
                warnings.at(&path, format!("hostIP set without hostPort: {}", shown(port)));
            }
            let key = (port.int("containerPort").unwrap_or_default(), port.text("protocol"));
            let is_full = warnings.is_full();
            let others = known.entry(key).or_default();
            for (other, other_path) in others.iter().take_while(|_| !is_full) {
                if let Some(kind) = conflict(port, other) {
                    let why = format!("{kind} port definition with {other_path}");
                    warnings.at(&path, why);
                }
            }
            others.push((port, path));
        }
    }
    of_port_names(containers, warnings);
}

fn of_port_names(containers: &[(&Value, Path)], warnings: &mut Warnings) {
    let mut known: BTreeMap<&str, Path> = BTreeMap::new();
    for (container, path) in containers {
        for (index, port) in container.items("ports").iter().enumerate() {
            let path = path.child("ports").index(index);
            let name = port.text("name");
            if name.is_empty() {
                continue;
            }
            match known.get(name) {
                None => drop(known.insert(name, path)),
                Some(other) => warnings.at(
                    &path,
                    format!(
                        "duplicate port name {} with {other}, services and probes that select \
                         ports by name will use {other}",
                        go_quote(name)
                    ),
                ),
            }
        }
    }
}

fn host_port(port: &Value) -> i64 {
    port.int("hostPort").unwrap_or_default()
}

/// How two ports of the same number and protocol are in each other's way.
fn conflict(port: &Value, other: &Value) -> Option<&'static str> {
    let (here, there) = (port.text("hostIP"), other.text("hostIP"));
    let same_number = host_port(port) == host_port(other);
    if here == there && same_number {
        Some("duplicate")
    } else if host_port(port) == 0 || host_port(other) == 0 {
        Some("overlapping")
    } else if same_number && (here.is_empty() != there.is_empty()) {
        Some("dangerously ambiguous")
    } else {
        None
    }
}

/// A port as kube-apiserver's program prints it.
fn shown(port: &Value) -> String {
    format!(
        "{{Name:{} HostPort:{} ContainerPort:{} Protocol:{} HostIP:{}}}",
        port.text("name"),
        host_port(port),
        port.int("containerPort").unwrap_or_default(),
        port.text("protocol"),
        port.text("hostIP")
    )
}
