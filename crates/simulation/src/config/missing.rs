//! Finds the config that a pod must wait for.

use std::cell::{LazyCell, OnceCell};
use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

pub(crate) use super::needs::Need;
use super::{ConfigId, ConfigKind, ConfigStore, KeyField, WriteRights, needs};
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

/// The kubelet's error about a volume.
pub(crate) struct MountError {
    pub(crate) message: String,
    /// The message without the names that may be values.
    pub(crate) loggable: String,
}

/// The error of each mounted volume that lacks something.
pub(crate) fn mount_errors(cluster: &Cluster, pod: &Object) -> Vec<MountError> {
    let Some(search) = Search::new(cluster, pod, Usage::Volume) else { return Vec::new() };
    let mounted = LazyCell::new(|| {
        let containers =
            pod.spec().items("initContainers").iter().chain(pod.spec().items("containers"));
        volumes_mounted_by(containers)
    });

    let errors = pod.spec().items("volumes").iter().filter_map(|volume| {
        let awaited = search.awaited_by(volume);
        let name = volume.text("name");
        (!awaited.is_empty() && mounted.contains(name)).then(|| MountError {
            message: mount_message(name, awaited.iter().copied()),
            loggable: mount_message(name, awaited.iter().map(|need| need.loggable())),
        })
    });
    errors.collect()
}

fn mount_message<'a>(volume: &str, awaited: impl Iterator<Item = Need<'a>>) -> String {
    let mut seen = BTreeSet::new();
    let errors = awaited.map(Need::volume_error).filter(|error| seen.insert(error.clone()));
    let cause = match &errors.collect::<Vec<_>>()[..] {
        [only] => only.clone(),
        several => format!("[{}]", several.join(", ")),
    };
    format!("MountVolume.SetUp failed for volume {volume:?} : {cause}")
}

/// What these starting containers lack, but do not wait for because an account may write it.
pub(crate) fn excused(
    cluster: &Cluster,
    pod: &Object,
    containers: &[&Value],
) -> BTreeSet<(ConfigKind, String)> {
    let mounted = volumes_mounted_by(containers.iter().copied());
    let volumes = pod.spec().items("volumes").iter().filter(|it| mounted.contains(it.text("name")));
    let of_volumes = volumes.flat_map(needs::of_volume).flat_map(needs::with_keys);
    let of_variables = containers.iter().copied().flat_map(needs::of_variables);

    let mut excused = BTreeSet::new();
    if let Some(search) = Search::new(cluster, pod, Usage::Volume) {
        excused.extend(of_volumes.filter_map(|need| search.excused(need)));
    }
    if let Some(search) = Search::new(cluster, pod, Usage::Variable) {
        excused.extend(of_variables.filter_map(|need| search.excused(need)));
    }
    excused
}

fn volumes_mounted_by<'a>(containers: impl Iterator<Item = &'a Value>) -> BTreeSet<&'a str> {
    let mounts = containers.flat_map(|container| container.items("volumeMounts"));
    mounts.map(|mount| mount.text("name")).collect()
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
    /// Returns `None` if the pods of this namespace never wait.
    fn new(cluster: &'a Cluster, pod: &'a Object, usage: Usage) -> Option<Self> {
        let store = cluster.config.0.as_deref()?;
        let is_checked = !cluster.suppliers.is_exempt(&pod.id.namespace);
        is_checked.then(|| Self { cluster, store, pod, usage, own_rights: OnceCell::new() })
    }

    /// A projected volume reports the first error of each of its sources.
    fn awaited_by<'v>(&self, volume: &'v Value) -> Vec<Need<'v>> {
        needs::of_volume(volume)
            .filter_map(|source| needs::with_keys(source).find_map(|need| self.awaited(need)))
            .collect()
    }

    /// The object or the key of `need`, if the pod must wait for it.
    fn awaited<'n>(&self, need: Need<'n>) -> Option<Need<'n>> {
        self.missing(need).filter(|need| !self.may_be_supplied(self.id_of(*need)))
    }

    /// Describes the object or the key of `need`, if it is missing and the pod does not wait for it.
    fn excused(&self, need: Need<'_>) -> Option<(ConfigKind, String)> {
        let need = self.missing(need).filter(|need| self.may_be_supplied(self.id_of(*need)))?;
        Some((need.kind, need.loggable().name_and_key()))
    }

    fn missing<'n>(&self, need: Need<'n>) -> Option<Need<'n>> {
        let id = self.id_of(need);
        match need.key {
            _ if !self.store.contains(id) => Some(need.whole_object()),
            Some(key) if !self.has_key(id, key) => Some(need),
            _ => None,
        }
    }

    fn id_of<'n>(&'n self, need: Need<'n>) -> ConfigId<'n> {
        ConfigId { kind: need.kind, namespace: &self.pod.id.namespace, name: need.name }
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
