//! The order in which manifests are applied.

use std::collections::BTreeSet;

use api::json::Fields as _;
use registry::objects::metadata;
use serde_json::{Value, json};

use super::{Manifest, ManifestError, ManifestSource, read};

pub(super) const NAMESPACE: (&str, &str) = ("", "Namespace");
pub(super) const CRD: (&str, &str) = ("apiextensions.k8s.io", "CustomResourceDefinition");
pub(super) const API_SERVICE: (&str, &str) = ("apiregistration.k8s.io", "APIService");
pub(super) const POD: (&str, &str) = ("", "Pod");
pub(super) const RESOURCE_QUOTA: (&str, &str) = ("", "ResourceQuota");

/// Within a rank, objects keep the order of their files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Other objects live in it, or are of its kind.
    Foundation,
    /// Admission and allocation look it up for other objects.
    LookedUp,
    Other,
    /// It may take over the version of custom resources that are loaded too.
    ApiService,
    /// Its owner is on the server of such an APIService. Any earlier, it would be collected as garbage.
    Dependent,
    /// A quota rejects every create until its controller has counted.
    Quota,
}

fn rank(manifest: &Manifest) -> Rank {
    match manifest.group_kind() {
        NAMESPACE | CRD => Rank::Foundation,
        ("", "ServiceAccount" | "LimitRange")
        | ("scheduling.k8s.io", "PriorityClass")
        | ("node.k8s.io", "RuntimeClass")
        | ("storage.k8s.io", "StorageClass")
        | ("networking.k8s.io", "IngressClass" | "ServiceCIDR") => Rank::LookedUp,
        API_SERVICE => Rank::ApiService,
        RESOURCE_QUOTA => Rank::Quota,
        _ => Rank::Other,
    }
}

/// The group versions that these manifests give to other servers.
fn aggregated_versions(manifests: &[Manifest]) -> BTreeSet<String> {
    let api_services = manifests.iter().filter(|it| it.group_kind() == API_SERVICE);
    let specs = api_services.map(|it| it.object.member("spec")).filter(|spec| spec.has("service"));
    specs.map(|spec| format!("{}/{}", spec.text("group"), spec.text("version"))).collect()
}

fn has_aggregated_owner(manifest: &Manifest, aggregated: &BTreeSet<String>) -> bool {
    let owners = manifest.object.member("metadata").items("ownerReferences");
    !aggregated.contains(manifest.api_version())
        && owners.iter().any(|owner| aggregated.contains(owner.text("apiVersion")))
}

/// All objects to apply, in order.
#[derive(Debug)]
pub(crate) struct Plan {
    /// Namespaces and CRDs, which are applied before the controllers start.
    pub(crate) foundations: Vec<Manifest>,
    pub(crate) objects: Vec<Manifest>,
}

impl Plan {
    pub(crate) fn read(sources: &[ManifestSource]) -> Result<Self, ManifestError> {
        let manifests = read::all(sources)?;
        let aggregated = aggregated_versions(&manifests);
        let mut ranked = Vec::new();
        for manifest in manifests {
            let rank = rank(&manifest);
            if rank > Rank::Dependent || !has_aggregated_owner(&manifest, &aggregated) {
                ranked.push((rank, manifest));
                continue;
            }
            // Other objects may need it, so it keeps its place and gets its owners later.
            if rank != Rank::Other && !manifest.name().is_empty() {
                let mut unowned = manifest.clone();
                metadata::set(&mut unowned.object, "ownerReferences", Value::Null);
                ranked.push((rank, unowned));
            }
            ranked.push((Rank::Dependent, manifest));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        let count = ranked.partition_point(|(rank, _)| *rank == Rank::Foundation);
        let mut foundations = Vec::from_iter(ranked.into_iter().map(|(_, manifest)| manifest));
        let objects = foundations.split_off(count);
        Ok(Self { foundations, objects })
    }

    /// The webhook configurations, policies and bindings.
    pub(crate) fn rules(&self) -> impl Iterator<Item = &Manifest> {
        self.objects.iter().filter(|it| it.group_kind().0 == admission::dynamic::GROUP)
    }

    /// For a trial that must call no webhook. A CRD with a conversion webhook is applied as it is,
    /// so that it is validated, and then again without the webhook.
    pub(crate) fn without_conversion_webhooks(mut self) -> Self {
        let converts = |manifest: &&Manifest| {
            let conversion = manifest.object.member("spec").member("conversion");
            manifest.group_kind() == CRD && conversion.text("strategy") == "Webhook"
        };
        let mut again: Vec<_> = self.foundations.iter().filter(converts).cloned().collect();
        for crd in &mut again {
            crd.object["spec"]["conversion"] = json!({ "strategy": "None" });
        }
        self.foundations.extend(again);
        self
    }
}
