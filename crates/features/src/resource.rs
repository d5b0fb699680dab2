//! The row type of the table of resources (`table::resources`), and lookups in that table.

use crate::table::resources::{ADMISSION, FLOW_CONTROL, MISSING_VERSIONS, RESOURCES};
use crate::{Features, Gate, Release};

/// Whether a version of a resource is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// Served unless `--runtime-config` disables it.
    ByDefault,
    /// Served only if `--runtime-config` enables it.
    OnRequest,
    /// Not served, because this feature gate is off.
    Gated(Gate),
    /// Not served, because this release does not have it.
    Absent,
}

/// Resources of one group version that not every release serves by default.
#[derive(Debug, Clone, Copy)]
pub struct ResourceHistory {
    /// The API group.
    pub group: &'static str,
    /// The API version.
    pub version: &'static str,
    /// The plural resource names. A subresource is written as `resource/subresource`.
    pub resources: &'static [&'static str],
    /// Whether this is a beta version with the same fields as `v1`.
    pub is_alias: bool,
    /// Whether the version's deprecation warning recommends `v1`.
    pub names_successor: bool,
    pub(crate) since: u8,
    /// The releases that deprecate and remove the version.
    retired: Option<(&'static str, &'static str)>,
    pub(crate) gate: Option<Gate>,
}

pub(crate) const fn version(
    group: &'static str,
    version: &'static str,
    resources: &'static [&'static str],
) -> ResourceHistory {
    ResourceHistory {
        group,
        version,
        resources,
        is_alias: false,
        names_successor: false,
        since: 0,
        retired: None,
        gate: None,
    }
}

pub(crate) const fn alias(
    group: &'static str,
    beta: &'static str,
    resources: &'static [&'static str],
) -> ResourceHistory {
    ResourceHistory { is_alias: true, ..version(group, beta, resources) }
}

impl ResourceHistory {
    pub(crate) const fn since(self, since: u8) -> Self {
        Self { since, ..self }
    }

    pub(crate) const fn retired(self, deprecated: &'static str, removed: &'static str) -> Self {
        Self { retired: Some((deprecated, removed)), ..self }
    }

    pub(crate) const fn replaced(self, deprecated: &'static str, removed: &'static str) -> Self {
        Self { names_successor: true, ..self.retired(deprecated, removed) }
    }

    pub(crate) const fn gated(self, gate: Gate) -> Self {
        Self { gate: Some(gate), ..self }
    }

    /// The beta versions that have the same fields as their group's `v1`.
    pub fn aliases() -> impl Iterator<Item = &'static Self> {
        RESOURCES.iter().filter(|row| row.is_alias)
    }

    /// The row of a resource; `None` if all releases serve it by default.
    #[must_use]
    pub fn of(group: &str, version: &str, resource: &str) -> Option<&'static Self> {
        RESOURCES.iter().find(|row| {
            (row.group, row.version) == (group, version) && row.resources.contains(&resource)
        })
    }

    /// The releases that deprecate and remove the version, if it is deprecated in `release`.
    #[must_use]
    pub fn deprecation(&self, release: Release) -> Option<(&'static str, &'static str)> {
        self.retired.filter(|(deprecated, _)| release.includes(deprecated))
    }
}

impl Features {
    /// Whether a version of a built-in resource, or of `resource/subresource`, is served.
    #[must_use]
    pub fn availability(&self, group: &str, version: &str, resource: &str) -> Availability {
        let Some(row) = ResourceHistory::of(group, version, resource) else {
            return Availability::ByDefault;
        };
        let is_removed = row.retired.is_some_and(|(_, removed)| self.release.includes(removed));
        match row.gate {
            _ if is_removed || self.release.0 < row.since => Availability::Absent,
            Some(gate) if !self.on(gate) => Availability::Gated(gate),
            _ if version.contains("beta") => Availability::OnRequest,
            _ => Availability::ByDefault,
        }
    }
}

/// A group, a version and a plural.
pub type ResourceName = (&'static str, &'static str, &'static str);

impl Release {
    /// The versions of this server's resources that kube-apiserver can serve in this release, but
    /// that this server does not implement.
    pub fn missing_versions(self) -> impl Iterator<Item = ResourceName> {
        let rows = MISSING_VERSIONS.iter().filter(move |(.., minors)| minors.contains(&self.0));
        rows.flat_map(|&(group, version, plurals, _)| {
            plurals.iter().map(move |plural| (group, version, *plural))
        })
    }

    /// The resource versions that Kubernetes adds after this release.
    pub fn later_versions(self) -> impl Iterator<Item = ResourceName> {
        // Admission policies are left out because no admission rule can match them. The old flow
        // control versions are left out because they are this project's addition, not Kubernetes'.
        let rows = RESOURCES.iter().filter(move |row| {
            row.since > self.0 && ![ADMISSION, FLOW_CONTROL].contains(&row.group)
        });
        rows.flat_map(|row| {
            row.resources.iter().map(move |plural| (row.group, row.version, *plural))
        })
    }
}
