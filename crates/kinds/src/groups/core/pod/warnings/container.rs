//! Warnings for containers.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::quantity::Quantity;
use api::quote::go_quote;
use serde_json::Value;
use validation::field::Path;

use crate::kind::Warnings;

/// The init, regular and ephemeral containers, with their field paths.
pub(super) fn all<'v>(spec: &'v Value, path: &Path) -> Vec<(&'v Value, Path)> {
    let lists = ["initContainers", "containers", "ephemeralContainers"];
    let containers = lists.into_iter().flat_map(|list| {
        let items = spec.items(list).iter().enumerate();
        items.map(move |(index, container)| (container, path.child(list).index(index)))
    });
    containers.collect()
}

/// Warns of a fractional byte quantity.
pub(crate) fn of_amount(amounts: &Value, name: &str, path: &Path, warnings: &mut Warnings) {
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

/// Warns of environment variables that hide an earlier definition. A value that extends the earlier
/// one through `$(NAME)` gets no warning.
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

/// Selects a subset of the ports that share a `containerPort` and protocol.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum PortSubset<'v> {
    All,
    HostPort(i64),
    HostAddress(i64, &'v str),
}

/// The container ports seen so far. They are indexed so that a new port is compared only with the
/// ports that conflict with it.
#[derive(Default)]
struct PortIndex<'v> {
    all: Vec<(&'v Value, Path)>,
    indexes: BTreeMap<(i64, &'v str, PortSubset<'v>), Vec<usize>>,
}

impl<'v> PortIndex<'v> {
    fn key(port: &'v Value, subset: PortSubset<'v>) -> (i64, &'v str, PortSubset<'v>) {
        (port.int("containerPort").unwrap_or_default(), port.text("protocol"), subset)
    }

    fn add(&mut self, port: &'v Value, path: Path) {
        let number = host_port(port);
        let ip = port.text("hostIP");
        for subset in
            [PortSubset::All, PortSubset::HostPort(number), PortSubset::HostAddress(number, ip)]
        {
            self.indexes.entry(Self::key(port, subset)).or_default().push(self.all.len());
        }
        self.all.push((port, path));
    }

    /// The earlier ports for which [`conflict`] returns `Some`, in declaration order.
    fn conflicting(&self, port: &'v Value) -> impl Iterator<Item = &(&'v Value, Path)> {
        let sets = match (host_port(port), port.text("hostIP")) {
            (0, _) => vec![PortSubset::All],
            (number, "") => vec![PortSubset::HostPort(0), PortSubset::HostPort(number)],
            (number, ip) => vec![
                PortSubset::HostPort(0),
                PortSubset::HostAddress(number, ip),
                PortSubset::HostAddress(number, ""),
            ],
        };
        let found =
            sets.into_iter().filter_map(|subset| self.indexes.get(&Self::key(port, subset)));
        let found: BTreeSet<usize> = found.flatten().copied().collect();
        found.into_iter().map(|index| &self.all[index])
    }
}

/// Warns of conflicting ports, duplicate port names and `hostIP` without `hostPort`.
pub(super) fn of_ports(containers: &[(&Value, Path)], warnings: &mut Warnings) {
    let mut known = PortIndex::default();
    for (container, path) in containers {
        for (index, port) in container.items("ports").iter().enumerate() {
            if warnings.is_full() {
                return;
            }
            let path = path.child("ports").index(index);
            if !port.text("hostIP").is_empty() && host_port(port) == 0 {
                warnings.at(&path, format!("hostIP set without hostPort: {}", shown(port)));
            }
            for (other, other_path) in known.conflicting(port) {
                if let Some(kind) = conflict(port, other) {
                    warnings.at(&path, format!("{kind} port definition with {other_path}"));
                }
            }
            known.add(port, path);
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

/// The kind of conflict between two ports with the same `containerPort` and protocol, if any.
fn conflict(port: &Value, other: &Value) -> Option<&'static str> {
    let here = port.text("hostIP");
    let there = other.text("hostIP");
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

/// Formats a port like Go's `%+v`.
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn index_returns_exactly_the_conflicting_ports() {
        let port = |number, ip| json!({ "containerPort": 80, "hostPort": number, "hostIP": ip });
        let with_ips = |number| ["", "10.0.0.1", "10.0.0.2"].map(|ip| port(number, ip));
        let ports = [0, 1, 2].map(with_ips).concat();
        let mut known = PortIndex::default();
        for port in &ports {
            known.add(port, Path::nil());
        }
        for port in &ports {
            let compared: Vec<_> = known.conflicting(port).map(|(other, _)| *other).collect();
            let conflicts: Vec<_> =
                ports.iter().filter(|other| conflict(port, other).is_some()).collect();
            assert_eq!(compared, conflicts, "{port}");
        }
    }
}
