//! Finds the config that a pod must wait for.

use std::cell::{LazyCell, OnceCell};
use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

pub(crate) use super::needs::Need;
use super::{ConfigId, ConfigStore, KeyField, WriteRights, needs};
use crate::cluster::object::{Object, Resource};
use crate::{Cluster, Id};

/// The ServiceAccount that a pod's programs act as.
pub(crate) fn account_of(pod: &Object) -> Id {
    let name = Some(pod.spec().text("serviceAccountName")).filter(|name| !name.is_empty());
    Resource::ServiceAccount.id(&pod.id.namespace, name.unwrap_or("default"))
}

/// The first thing that a container's variables lack. Upstream: `makeEnvironmentVariables`.
pub(crate) fn for_variables<'a>(
    cluster: &Cluster,
    pod: &Object,
    container: &'a Value,
) -> Option<Need<'a>> {
    let search = Search::new(cluster, pod, Usage::Variable)?;
    needs::of_variables(container).find_map(|need| search.awaited(need))
}

/// The kubelet's error for each mounted volume that lacks something.
pub(crate) fn mount_errors(cluster: &Cluster, pod: &Object) -> Vec<String> {
    let Some(search) = Search::new(cluster, pod, Usage::Volume) else { return Vec::new() };
    let mounted = LazyCell::new(|| {
        let containers =
            pod.spec().items("initContainers").iter().chain(pod.spec().items("containers"));
        let mounts = containers.flat_map(|container| container.items("volumeMounts"));
        mounts.map(|mount| mount.text("name")).collect::<BTreeSet<_>>()
    });

    let errors = pod.spec().items("volumes").iter().filter_map(|volume| {
        let cause = search.volume_error(volume)?;
        let name = volume.text("name");
        let is_mounted = mounted.contains(name);
        is_mounted.then(|| format!("MountVolume.SetUp failed for volume {name:?} : {cause}"))
    });
    errors.collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Usage {
    Variable,
    Volume,
}

/// Looks for the config of one pod.
struct Search<'a> {
    cluster: &'a Cluster,
    store: &'a dyn ConfigStore,
    pod: &'a Object,
    usage: Usage,
    /// What the pod's own account may write, once something is missing.
    own_rights: OnceCell<Option<WriteRights>>,
}

impl<'a> Search<'a> {
    /// Returns `None` if pods never wait.
    fn new(cluster: &'a Cluster, pod: &'a Object, usage: Usage) -> Option<Self> {
        let store = cluster.config.0.as_deref()?;
        Some(Self { cluster, store, pod, usage, own_rights: OnceCell::new() })
    }

    /// A projected volume reports the first error of each of its sources.
    fn volume_error(&self, volume: &Value) -> Option<String> {
        let awaited = needs::of_volume(volume).filter_map(|(object, items)| {
            let mut keys = items.iter().map(|it| Need { key: Some(it.text("key")), ..object });
            self.awaited(object).or_else(|| keys.find_map(|key| self.awaited(key)))
        });
        let mut seen = BTreeSet::new();
        let errors = awaited.map(Need::volume_error).filter(|error| seen.insert(error.clone()));
        match &errors.collect::<Vec<_>>()[..] {
            [] => None,
            [only] => Some(only.clone()),
            several => Some(format!("[{}]", several.join(", "))),
        }
    }

    /// The object or the key of `need`, if the pod must wait for it.
    fn awaited<'n>(&self, need: Need<'n>) -> Option<Need<'n>> {
        let id = ConfigId { kind: need.kind, namespace: &self.pod.id.namespace, name: need.name };
        let missing = match need.key {
            _ if !self.store.contains(id) => need.whole_object(),
            Some(key) if !self.has_key(id, key) => need,
            _ => return None,
        };
        (!self.may_be_supplied(id)).then_some(missing)
    }

    fn has_key(&self, id: ConfigId<'_>, key: &str) -> bool {
        let field = self.store.field_of_key(id, key);
        field.is_some_and(|field| field == KeyField::Data || self.usage == Usage::Volume)
    }

    fn may_be_supplied(&self, id: ConfigId<'_>) -> bool {
        if self.cluster.suppliers.covers(id) {
            return true;
        }
        // Volumes are mounted before any container runs, but variables are read as each one starts.
        let runs_first =
            self.usage == Usage::Variable && !self.pod.spec().is_blank("initContainers");
        let read_rights = || self.store.rights(&account_of(self.pod), id.namespace);
        let own_rights = self.own_rights.get_or_init(read_rights).as_ref();
        own_rights.is_none_or(|rights| runs_first && rights.covers(id))
    }
}
