//! The index of served resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::meta::GroupVersionKind;
use codec::body::Kinds;
use features::ResourceName;
use features::{Availability, Features};
use openapi::recorded;
use openapi::resource::{GroupVersion, Resource as Described};

use super::disabled::DisabledResources;
use super::{Resource, built_in, flowcontrol, missing};
use crate::RuntimeConfig;
use codec::body::is_in_each_version;
use codec::older_versions;
use codec::protobuf::known::type_of;

fn resource(
    group_version: &GroupVersion,
    mut described: Described,
    features: Features,
) -> Option<Resource> {
    let GroupVersion { group, version } = group_version;
    described.subresources.retain(|subresource| {
        features.availability(group, version, &format!("{}/{}", described.plural, subresource.name))
            == Availability::ByDefault
    });
    match group_version.group.as_str() {
        api::flowcontrol::GROUP => {
            flowcontrol::resource(group_version, described, features.release())
        }
        _ => Some(built_in::resource(group_version, described, features)),
    }
}

impl Resource {
    /// Rebuilds this built-in resource for another Kubernetes version or other feature gates.
    /// Returns `None` if that Kubernetes version lacks its type, or if its API version is not
    /// recorded but derived from `v1`, as the older beta versions are.
    pub(crate) fn rebuild_for_features(&self, features: Features) -> Option<Self> {
        let key = GroupVersion::new(&self.kind.group, &self.kind.version);
        let version =
            recorded::group_versions().iter().find(|version| *version.group_version() == key)?;
        let mut all = version.resources(features.release()).into_iter();
        resource(&key, all.find(|described| described.plural == self.described.plural)?, features)
    }
}

/// The resources of one API version, keyed by plural name.
type ResourcesByPlural = BTreeMap<String, Arc<Resource>>;

/// The kinds that are served, in the order in which discovery lists their groups.
#[derive(Debug, Clone, Default)]
pub struct Resources {
    list: Arc<[Arc<Resource>]>,
    /// The resources by group, then version, then plural.
    index: Arc<BTreeMap<String, BTreeMap<String, ResourcesByPlural>>>,
    /// The served versions of each resource, keyed by its storage key prefix.
    versions: Arc<BTreeMap<String, Vec<Arc<Resource>>>>,
    /// Storage versions that are not served but still need a store. Either the resource is served
    /// in another version, or `--runtime-config` hides it while its objects still take effect.
    unserved: Arc<[Arc<Resource>]>,
    pub(super) disabled: Arc<DisabledResources>,
    pub(super) missing: Arc<[ResourceName]>,
    features: Features,
}

impl Resources {
    /// Builds the built-in resources that have storage, plus their older beta versions, such as
    /// those of flow control. `config` decides which of them are enabled.
    #[must_use]
    pub fn built_in(features: Features, config: &RuntimeConfig) -> Self {
        let mut all = Vec::new();
        let mut older = older_versions::flow_control();
        let mut disabled = DisabledResources::default();
        for recorded in recorded::group_versions() {
            let key = recorded.group_version();
            let of_version = recorded.resources(features.release());
            disabled.record_disabled(config, key, &of_version);
            for described in of_version.into_iter().filter(|kind| kind.storage.is_some()) {
                older.extend(older_versions::aliases(key, &described));
                all.push((key.clone(), described));
            }
        }

        let is_served = |(key, described): &(GroupVersion, Described)| {
            config.serves_resource(&features, key, &described.plural)
        };
        let (served, others): (Vec<_>, Vec<_>) =
            all.into_iter().chain(older.into_iter().filter(is_served)).partition(is_served);

        let build = |(key, described)| resource(&key, described, features).map(Arc::new);
        let served = Self::default().with_list(served.into_iter().filter_map(build).collect());

        let others = others.into_iter().filter_map(build);
        let unserved = others
            .filter(|other| {
                other.is_stored_as_served()
                    && (served.versions_of(other).next().is_some()
                        || takes_effect_when_hidden(other, &features))
            })
            .collect();

        let missing = missing::enabled_but_unimplemented(features.release(), config, &served);
        Self { unserved, disabled: Arc::new(disabled), missing, features, ..served }
    }

    /// The Kubernetes version and feature gates that the resources were built for.
    #[must_use]
    pub fn features(&self) -> &Features {
        &self.features
    }

    /// The storage version of each resource.
    pub(crate) fn stored(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.iter().filter(|resource| resource.is_stored_as_served()).chain(&*self.unserved)
    }

    fn with_list(&self, list: Arc<[Arc<Resource>]>) -> Self {
        let mut index: BTreeMap<String, BTreeMap<String, ResourcesByPlural>> = BTreeMap::new();
        let mut versions: BTreeMap<String, Vec<Arc<Resource>>> = BTreeMap::new();
        for resource in list.iter() {
            let GroupVersionKind { group, version, .. } = &resource.kind;
            let group = index.entry(group.clone()).or_default();
            let version = group.entry(version.clone()).or_default();
            version.insert(resource.described.plural.clone(), Arc::clone(resource));
            let prefix = resource.key_prefix().to_owned();
            versions.entry(prefix).or_default().push(Arc::clone(resource));
        }
        Self { list, index: Arc::new(index), versions: Arc::new(versions), ..self.clone() }
    }

    /// A copy with `others` added.
    #[must_use]
    pub fn with<'a>(&self, others: impl Iterator<Item = &'a Arc<Resource>>) -> Self {
        let own = self.list.iter().map(Arc::clone);
        self.with_list(own.chain(others.map(Arc::clone)).collect())
    }

    /// The versions in which the objects of a resource are served.
    pub fn versions_of<'a>(
        &'a self,
        resource: &Resource,
    ) -> impl Iterator<Item = &'a Arc<Resource>> {
        self.versions.get(resource.key_prefix()).into_iter().flatten()
    }

    /// All resources.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.list.iter()
    }

    /// Finds a resource by the group, version and plural in a request's URL.
    #[must_use]
    pub fn find(&self, group: &str, version: &str, plural: &str) -> Option<&Arc<Resource>> {
        self.index.get(group)?.get(version)?.get(plural)
    }

    /// The resource with this `apiVersion` and `kind`.
    #[must_use]
    pub fn of_kind(&self, api_version: &str, kind: &str) -> Option<&Arc<Resource>> {
        self.iter().find(|found| found.kind.kind == kind && found.api_version() == api_version)
    }

    /// Whether any kind of that version is served.
    #[must_use]
    pub fn has_version(&self, group: &str, version: &str) -> bool {
        self.index.get(group).is_some_and(|group| group.contains_key(version))
    }

    /// Whether any kind of that group is served.
    #[must_use]
    pub fn has_group(&self, group: &str) -> bool {
        self.index.contains_key(group)
    }

    /// Whether a resource is served in any version of its group.
    #[must_use]
    pub fn has_resource(&self, group: &str, plural: &str) -> bool {
        let mut versions = self.index.get(group).into_iter().flat_map(BTreeMap::values);
        versions.any(|version| version.contains_key(plural))
    }

    /// The resources of a group version.
    pub(crate) fn of_version(
        &self,
        group: &str,
        version: &str,
    ) -> impl Iterator<Item = &Arc<Resource>> {
        let version = self.index.get(group).and_then(|group| group.get(version));
        version.into_iter().flat_map(BTreeMap::values)
    }

    /// Whether the group has any built-in resource.
    #[must_use]
    pub fn is_typed_group(&self, group: &str) -> bool {
        let versions = self.index.get(group).into_iter().flat_map(BTreeMap::values);
        versions.flat_map(BTreeMap::values).any(|resource| resource.is_typed())
    }
}

/// Whether stored objects must still take effect when `--runtime-config` disables their resource.
/// Ignoring them would skip a policy or FlowSchema, or allocate an address twice.
fn takes_effect_when_hidden(resource: &Resource, features: &Features) -> bool {
    let GroupVersionKind { group, version, .. } = &resource.kind;
    let plural = &*resource.described.plural;
    (matches!(group.as_str(), "admissionregistration.k8s.io" | api::flowcontrol::GROUP)
        || matches!(plural, "ipaddresses" | "servicecidrs"))
        && features.availability(group, version, plural) == Availability::ByDefault
}

impl Kinds for Resources {
    fn is_known(&self, kind: &GroupVersionKind) -> bool {
        let known = |resource: &Resource| {
            let named = resource.kind.kind == kind.kind
                || resource.described.list_kind == kind.kind
                || is_in_each_version(&kind.kind);
            let versions = resource.strategy.known_versions();
            let version =
                resource.kind.version == kind.version || versions.contains(&kind.version.as_str());
            resource.kind.group == kind.group && named && version
        };
        is_core_list(kind)
            || self.list.iter().any(|resource| known(resource))
            || (!is_in_each_version(&kind.kind)
                && type_of(self.features().release(), kind).is_some())
    }
}

fn is_core_list(kind: &GroupVersionKind) -> bool {
    (kind.group.as_str(), kind.version.as_str(), kind.kind.as_str()) == ("", "v1", "List")
}
