//! Lets simulated kubelets look for Secrets and ConfigMaps in the watch caches. An object is parsed
//! only if a pod names one of its keys.

use std::collections::BTreeMap;
use std::fmt;

use auth::User;
use auth::authorize::ResourceRule;
use auth::user::{AUTHENTICATED_GROUP, ServiceAccountName};
use parking_lot::Mutex;
use registry::objects::{ObjectEntry, ObjectStore};
use serde::Deserialize;
use serde::de::IgnoredAny;
use simulation::config::{ConfigId, ConfigKind, ConfigStore, KeyField, WriteRights};
use simulation::{Cluster, Id};

use crate::Client;
use crate::informer::{InformerEvent, holds};
use crate::system_objects::authentication;

/// The ConfigMaps that a real kind cluster has and ours lacks, with their namespaces.
const OF_KUBEADM: [(&str, &str); 4] = [
    ("kube-system", "kubeadm-config"),
    ("kube-system", "kubelet-config"),
    ("kube-system", "kube-proxy"),
    ("kube-public", "cluster-info"),
];

pub(super) fn is_config(store: &ObjectStore) -> bool {
    ConfigKind::ALL.iter().any(|kind| holds(store, "", kind.plural()))
}

/// The keys of a Secret or a ConfigMap, without their values.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Keys {
    data: BTreeMap<String, IgnoredAny>,
    binary_data: BTreeMap<String, IgnoredAny>,
}

pub(super) struct CachedConfig {
    client: Client,
    /// Whether what kubeadm adds to a cluster counts as present.
    is_of_kind: bool,
    /// The keys of each object that was parsed since its last change, by storage key.
    ///
    /// Contention: only the simulation's main loop takes this lock.
    keys: Mutex<BTreeMap<String, Keys>>,
}

impl CachedConfig {
    pub(super) fn new(client: &Client, is_of_kind: bool) -> Self {
        Self { client: client.clone(), is_of_kind, keys: Mutex::default() }
    }

    /// Forgets the keys that an event outdates, and returns the pods whose wait it may end.
    pub(super) fn observe(&self, cluster: &Cluster, event: &InformerEvent) -> Vec<Id> {
        match event {
            InformerEvent::Changed(store, event) if is_config(store) => {
                self.keys.lock().remove(event.current.key.as_str());
                let metadata = &event.current.object.metadata;
                cluster.pods_awaiting(&metadata.namespace, &metadata.name)
            }
            InformerEvent::All(store, _) if is_config(store) => {
                self.keys.lock().clear();
                cluster.pods_awaiting_any("").collect()
            }
            _ => Vec::new(),
        }
    }

    fn entry(&self, id: ConfigId<'_>) -> Option<ObjectEntry> {
        self.client.catalog.peek().stores.peek("", id.kind.plural(), id.namespace, id.name)
    }

    /// Whether a real kind cluster has this object, or this key of it, although ours may lack it.
    fn is_from_kubeadm(&self, id: ConfigId<'_>, key: Option<&str>) -> bool {
        let place = (id.namespace, id.name);
        let is_of_front_proxy = place == ("kube-system", authentication::NAME)
            && key.is_some_and(authentication::is_front_proxy_key);
        self.is_of_kind
            && id.kind == ConfigKind::ConfigMap
            && (OF_KUBEADM.contains(&place) || is_of_front_proxy)
    }
}

impl ConfigStore for CachedConfig {
    fn contains(&self, id: ConfigId<'_>) -> bool {
        self.entry(id).is_some() || self.is_from_kubeadm(id, None)
    }

    fn field_of_key(&self, id: ConfigId<'_>, key: &str) -> Option<KeyField> {
        if self.is_from_kubeadm(id, Some(key)) {
            return Some(KeyField::Data);
        }

        let entry = self.entry(id)?;
        let mut parsed = self.keys.lock();
        let parse = || entry.object.parse().unwrap_or_default();
        let keys = parsed.entry(entry.key.as_str().to_owned()).or_insert_with(parse);
        if keys.data.contains_key(key) {
            return Some(KeyField::Data);
        }
        keys.binary_data.contains_key(key).then_some(KeyField::BinaryData)
    }

    fn rights(&self, account: &Id, namespace: &str) -> Option<WriteRights> {
        let rules = self.client.authorizer.rules_for(&user_of(account), namespace);
        (!rules.incomplete).then(|| write_rights(&rules.resource_rules))
    }
}

impl fmt::Debug for CachedConfig {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("CachedConfig").finish_non_exhaustive()
    }
}

pub(super) fn user_of(account: &Id) -> User {
    let account = ServiceAccountName { namespace: &account.namespace, name: &account.name };
    let mut user = User::new(account.user_name()).with_groups(account.groups());
    user.ensure_group(AUTHENTICATED_GROUP);
    user
}

fn write_rights(rules: &[ResourceRule]) -> WriteRights {
    let has = |list: &[String], value: &str| list.iter().any(|it| it == value || it == "*");
    let mut rights = WriteRights::default();
    for rule in rules.iter().filter(|rule| has(&rule.api_groups, "")) {
        let writes = ["create", "update", "patch"].iter().any(|verb| has(&rule.verbs, verb));
        for kind in ConfigKind::ALL {
            if writes && has(&rule.resources, kind.plural()) {
                rights.add(kind, &rule.resource_names);
            }
        }
    }
    rights
}
