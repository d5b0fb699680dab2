//! The order in which manifests are applied.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use registry::objects::metadata;
use serde_json::{Value, json};

use super::{Manifest, ManifestError, ManifestSource, ObjectKey, dump, read, references};

pub(super) const RBAC_GROUP: &str = "rbac.authorization.k8s.io";
pub(super) const NAMESPACE: (&str, &str) = ("", "Namespace");
pub(super) const CRD: (&str, &str) = ("apiextensions.k8s.io", "CustomResourceDefinition");
pub(super) const API_SERVICE: (&str, &str) = ("apiregistration.k8s.io", "APIService");
pub(super) const LIMIT_RANGE: (&str, &str) = ("", "LimitRange");
pub(super) const POD: (&str, &str) = ("", "Pod");
pub(super) const RESOURCE_QUOTA: (&str, &str) = ("", "ResourceQuota");

/// The order in which objects are applied. Objects of the same rank are sorted by the depth of
/// their uid references, so that referenced objects come first, and then by file order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LoadRank {
    /// A namespace or a CRD.
    Foundation,
    /// An object that is looked up when other objects are written, such as a ServiceAccount, a
    /// StorageClass or a ServiceCIDR.
    LookedUp,
    Other,
    /// An APIService. It comes after custom resources, because it may redirect their group version
    /// to an aggregated server.
    ApiService,
    /// An object whose owner is on an aggregated server. If it came before the APIService, it would
    /// be collected as garbage.
    Dependent,
    /// A ResourceQuota. It comes late, because it blocks creates until its usage is computed.
    Quota,
    /// A second apply, for an object that refers to its own uid or to the uid of a later object.
    Again,
}

fn rank(manifest: &Manifest) -> LoadRank {
    match manifest.group_kind() {
        NAMESPACE | CRD => LoadRank::Foundation,
        ("", "ServiceAccount" | "LimitRange")
        | ("scheduling.k8s.io", "PriorityClass")
        | ("node.k8s.io", "RuntimeClass")
        | ("storage.k8s.io", "StorageClass")
        | ("networking.k8s.io", "IngressClass" | "ServiceCIDR") => LoadRank::LookedUp,
        API_SERVICE => LoadRank::ApiService,
        RESOURCE_QUOTA => LoadRank::Quota,
        _ => LoadRank::Other,
    }
}

/// Returns the group versions that APIServices in these manifests delegate to aggregated servers.
fn aggregated_versions(manifests: &[Manifest]) -> BTreeSet<String> {
    let api_services = manifests.iter().filter(|manifest| manifest.group_kind() == API_SERVICE);
    let specs = api_services
        .map(|manifest| manifest.object.member("spec"))
        .filter(|spec| spec.has("service"));
    specs.map(|spec| format!("{}/{}", spec.text("group"), spec.text("version"))).collect()
}

fn has_aggregated_owner(manifest: &Manifest, aggregated: &BTreeSet<String>) -> bool {
    !aggregated.contains(manifest.api_version())
        && manifest.owners().iter().any(|owner| aggregated.contains(owner.text("apiVersion")))
}

/// If an object has several manifests, keeps only the last, at the position of the first. Applying
/// them all would briefly grant an overridden permission, and cause writes at every restart.
fn deduplicate_manifests(manifests: Vec<Manifest>) -> Vec<Manifest> {
    let mut kept = Vec::new();
    let mut position_by_key = BTreeMap::new();
    let mut new_positions = Vec::new();
    for manifest in manifests {
        // Ignore the namespace of these cluster-scoped kinds; Helm charts often set one anyway.
        let namespace = match manifest.group_kind() {
            NAMESPACE
            | CRD
            | API_SERVICE
            | (RBAC_GROUP, "ClusterRole" | "ClusterRoleBinding")
            | (admission::dynamic::GROUP | api::flowcontrol::GROUP, _) => "",
            _ => manifest.namespace(),
        };

        let mut position = kept.len();
        if !manifest.name().is_empty() {
            let key = ObjectKey::new(manifest.group_kind(), namespace, manifest.name());
            position = *position_by_key.entry(key).or_insert(position);
        }
        new_positions.push(position);
        match kept.get_mut(position) {
            Some(earlier) => *earlier = manifest,
            None => kept.push(manifest),
        }
    }

    for reference in kept.iter_mut().flat_map(|manifest| &mut manifest.references) {
        reference.target = new_positions[reference.target];
    }
    kept
}

/// All objects to apply, in order.
#[derive(Debug)]
pub(crate) struct LoadPlan {
    /// Namespaces and CRDs. They are applied first: before the controllers start, unless the store
    /// already has webhooks or policies.
    pub(crate) foundations: Vec<Manifest>,
    pub(crate) objects: Vec<Manifest>,
}

impl LoadPlan {
    pub(crate) fn read(sources: &[ManifestSource]) -> Result<Self, ManifestError> {
        let mut manifests = read::all(sources)?;
        references::find(&mut manifests);
        let mut manifests = deduplicate_manifests(manifests);
        dump::mark_bound_pods_and_claims(&mut manifests);

        let aggregated = aggregated_versions(&manifests);
        let mut places = Vec::new();
        for (manifest, depth) in manifests.iter().zip(references::depths(&manifests)) {
            let is_dependent = has_aggregated_owner(manifest, &aggregated);
            let earliest = if is_dependent { LoadRank::Dependent } else { LoadRank::Foundation };
            places.push((rank(manifest).max(earliest), depth));
        }

        let mut ranked = Vec::new();
        for (manifest, &place) in manifests.into_iter().zip(&places) {
            let rank = rank(&manifest);
            let has_name = !manifest.name().is_empty();
            // Other objects may need this object early. So it is applied at its usual rank without
            // its owners, and again later with them.
            if has_name && place.0 == LoadRank::Dependent && rank != LoadRank::Other {
                let mut unowned = manifest.clone();
                metadata::set(&mut unowned.object, "ownerReferences", Value::Null);
                ranked.push(((rank, 0), unowned));
            }
            if has_name
                && manifest.references.iter().any(|reference| places[reference.target] >= place)
            {
                ranked.push(((LoadRank::Again, 0), manifest.clone()));
            }
            ranked.push((place, manifest));
        }

        ranked.sort_by_key(|(place, _)| *place);
        let count = ranked.partition_point(|((rank, _), _)| *rank == LoadRank::Foundation);
        let mut foundations = Vec::from_iter(ranked.into_iter().map(|(_, manifest)| manifest));
        let objects = foundations.split_off(count);
        Ok(Self { foundations, objects })
    }

    pub(crate) fn has_crds(&self) -> bool {
        self.foundations.iter().any(|manifest| manifest.group_kind() == CRD)
    }

    /// The webhook configurations, policies and bindings.
    pub(crate) fn rules(&self) -> impl Iterator<Item = &Manifest> {
        self.objects.iter().filter(|manifest| manifest.is_admission_rule())
    }

    /// Adapts the plan for a startup dry run that must call no webhook. A CRD with a conversion
    /// webhook is applied unchanged, so that it is validated, and then again without the webhook.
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
