//! Discovers the resources that a server can create.

use serde_json::Value;

use super::pair::{Pair, Side};
use super::trial::Operation;
use crate::error::Error;
use crate::harness::items;

#[derive(Debug, Clone)]
pub(super) struct Resource {
    pub(super) api_version: String,
    pub(super) kind: String,
    pub(super) plural: String,
    pub(super) namespaced: bool,
    /// False for reviews and bindings, which are never stored.
    pub(super) is_stored: bool,
    pub(super) subresources: Vec<Operation>,
    /// The CRD, for a custom resource.
    pub(super) crd: Option<Value>,
}

pub(super) fn prefix(api_version: &str) -> String {
    format!("/{}/{api_version}", if api_version == "v1" { "api" } else { "apis" })
}

fn has_verb(entry: &Value, verb: &str) -> bool {
    items(&entry["verbs"]).iter().any(|known| known == verb)
}

impl Resource {
    /// Reads an entry of a discovery document, and leaves `subresources` empty. Returns `None` if
    /// the entry is itself a subresource.
    pub(super) fn of(api_version: &str, entry: &Value) -> Option<Self> {
        Some(Self {
            api_version: api_version.to_owned(),
            kind: entry["kind"].as_str()?.to_owned(),
            plural: entry["name"].as_str().filter(|name| !name.contains('/'))?.to_owned(),
            namespaced: entry["namespaced"] == true,
            is_stored: has_verb(entry, "delete"),
            subresources: Vec::new(),
            crd: None,
        })
    }

    pub(super) fn title(&self) -> String {
        format!("{} {}", self.kind, self.api_version)
    }

    pub(super) fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }

    pub(super) fn has(&self, subresource: Operation) -> bool {
        self.subresources.contains(&subresource)
    }

    /// The namespace in which objects are created, or `None` for a cluster-scoped resource.
    pub(super) fn namespace(&self) -> Option<&'static str> {
        self.namespaced.then_some(match self.kind.as_str() {
            // Use another namespace: admission caches these objects, and would apply them to the
            // mutants of other kinds.
            "LimitRange" | "ResourceQuota" => "kube-public",
            _ => "default",
        })
    }

    pub(super) fn collection(&self) -> String {
        self.collection_in(self.namespace().unwrap_or_default())
    }

    pub(super) fn collection_in(&self, namespace: &str) -> String {
        let namespace =
            if self.namespaced { format!("/namespaces/{namespace}") } else { String::new() };
        format!("{}{namespace}/{}", prefix(&self.api_version), self.plural)
    }

    /// Whether a stored object configures the server, or the server's own controllers write to it.
    /// Trials store only built-in seeds of these kinds, because a seed from the user's manifests
    /// could make the server call a webhook.
    pub(super) fn configures_server(&self) -> bool {
        let groups = ["admissionregistration", "apiextensions", "apiregistration", "flowcontrol"];
        (self.crd.is_none() && groups.iter().any(|group| self.group().starts_with(group)))
            || matches!(self.kind.as_str(), "IPAddress" | "Namespace" | "ServiceCIDR")
    }
}

/// Discovers the creatable resources of all group versions.
pub(super) fn resources(pair: &mut Pair, side: Side) -> Result<Vec<Resource>, Error> {
    // The oracle (`e2e/oracle`) does not list its groups. So take the candidate's list, and skip
    // the group versions that the oracle does not serve.
    let is_oracle = pair.get(Side::Reference, "/api/v1")?.code == 404;
    let groups = pair.get(if is_oracle { Side::Candidate } else { side }, "/apis")?.body;
    let versions = items(&groups["groups"]).iter().flat_map(|group| items(&group["versions"]));
    let versions = versions.filter_map(|version| version["groupVersion"].as_str());

    let mut resources = Vec::new();
    for api_version in std::iter::once("v1").chain(versions) {
        if is_oracle && !pair.get(Side::Reference, &prefix(api_version))?.is_accepted() {
            continue;
        }

        let list = pair.get(side, &prefix(api_version))?.body;
        let all = items(&list["resources"]);
        for entry in all {
            let Some(resource) = Resource::of(api_version, entry) else { continue };
            let plural = &resource.plural;
            // A Binding needs a pod, so it is compared as the pod's subresource.
            if plural == "bindings" || !has_verb(entry, "create") {
                continue;
            }

            let is_served = |subresource: &Operation| {
                let name = format!("{plural}/{}", subresource.name());
                all.iter().any(|entry| entry["name"] == name)
            };
            let subresources = Operation::SUBRESOURCES.into_iter().filter(is_served).collect();
            resources.push(Resource { subresources, ..resource });
        }
    }

    resources.sort_by_key(Resource::title);
    Ok(resources)
}
