//! The controller's cache of CRDs and their compiled forms.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kinds::definition::{self, TakenNames};
use kinds::deletion::CLEANUP;
use serde_json::Value;
use storage::Revision;

use registry::catalog::{Catalog, CustomResource};
use registry::objects::{ObjectEntry, metadata};
use registry::resources::Resource;
use registry::resources::custom::Compiled;

/// A cached CRD.
pub(super) struct CachedCrd {
    pub(super) value: Value,
    modified: Revision,
    compiled: Option<(Basis, Option<Arc<Compiled>>)>,
    served: Option<Serving>,
    /// Whether it changed since the last [`CrdCache::compile`].
    changed: bool,
    /// Whether its objects are deleted and no new ones can be created.
    pub(super) is_empty: bool,
}

/// The inputs of compilation: a CRD is recompiled only when they change.
#[derive(Debug, Clone, PartialEq)]
struct Basis {
    uid: String,
    spec: Value,
    accepted_names: Value,
}

struct Serving {
    terminating: bool,
    resource: CustomResource,
}

impl CachedCrd {
    fn new(value: Value, modified: Revision) -> Self {
        Self { value, modified, compiled: None, served: None, changed: true, is_empty: false }
    }

    pub(super) fn uid(&self) -> &str {
        metadata::text(&self.value, "uid")
    }

    pub(super) fn group(&self) -> &str {
        self.value["spec"]["group"].as_str().unwrap_or_default()
    }

    /// Whether it is terminating and still has the cleanup finalizer.
    pub(super) fn awaits_cleanup(&self) -> bool {
        metadata::is_being_deleted(&self.value)
            && metadata::finalizers(&self.value).iter().any(|finalizer| finalizer == CLEANUP)
    }

    pub(super) fn compiled(&self) -> Option<&Arc<Compiled>> {
        self.compiled.as_ref().and_then(|(_, compiled)| compiled.as_ref())
    }

    fn basis(&self) -> Basis {
        Basis {
            uid: self.uid().to_owned(),
            spec: self.value["spec"].clone(),
            accepted_names: definition::accepted_names(&self.value).clone(),
        }
    }

    fn is_compiled(&self) -> bool {
        self.compiled.as_ref().is_some_and(|(basis, _)| {
            basis.uid == self.uid()
                && basis.spec == self.value["spec"]
                && basis.accepted_names == *definition::accepted_names(&self.value)
        })
    }

    /// Whether to serve it: not once it is empty and only the cleanup finalizer remains.
    fn is_wanted(&self) -> bool {
        let alone = metadata::finalizers(&self.value).len() <= 1;
        definition::is_served(&self.value) && !(self.is_empty && alone)
    }
}

/// All CRDs by name.
#[derive(Default)]
pub(super) struct CrdCache {
    all: BTreeMap<String, CachedCrd>,
    /// The CRDs queued for a name check, ordered by last modification.
    unsettled: BTreeSet<(Revision, String)>,
    /// Whether a served CRD was deleted.
    gone: bool,
}

impl CrdCache {
    pub(super) fn get(&self, name: &str) -> Option<&CachedCrd> {
        self.all.get(name)
    }

    /// Records that a CRD's objects are deleted.
    pub(super) fn set_empty(&mut self, name: &str) {
        if let Some(known) = self.all.get_mut(name) {
            known.is_empty = true;
            known.changed = true;
        }
    }

    /// The names of the CRDs that match a predicate.
    pub(super) fn names(&self, predicate: impl Fn(&CachedCrd) -> bool) -> Vec<String> {
        let chosen = self.all.iter().filter(|(_, known)| predicate(known));
        chosen.map(|(name, _)| name.clone()).collect()
    }

    /// Syncs the cache with the stored CRDs.
    pub(super) fn refresh(&mut self, stored: &[ObjectEntry], resource: &Resource) {
        let mut freed = BTreeSet::new();
        let names: BTreeSet<&str> =
            stored.iter().map(|entry| entry.object.metadata.name.as_str()).collect();
        self.all.retain(|name, known| {
            let stays = names.contains(name.as_str());
            if !stays {
                freed.insert(known.group().to_owned());
                self.gone |= known.served.is_some();
            }
            stays
        });
        for entry in stored {
            let name = &entry.object.metadata.name;
            if self.all.get(name).is_some_and(|known| known.modified == entry.modified) {
                continue;
            }
            let value = entry.object.value(resource);
            self.unsettled.insert((entry.modified, name.clone()));
            match self.all.get_mut(name) {
                Some(known) => {
                    known.modified = entry.modified;
                    self.replace(name, value);
                }
                None => drop(self.all.insert(name.clone(), CachedCrd::new(value, entry.modified))),
            }
        }
        freed.iter().for_each(|group| self.unsettle(group));
    }

    /// Updates a CRD. If that may free a name, requeues the group's CRDs with name conflicts.
    pub(super) fn replace(&mut self, name: &str, value: Value) {
        let Some(known) = self.all.get_mut(name) else { return };
        let before = std::mem::replace(&mut known.value, value);
        known.changed = true;
        let same_object = metadata::uid(&before) == metadata::uid(&known.value);
        known.is_empty &= same_object;
        let changed =
            definition::accepted_names(&before) != definition::accepted_names(&known.value);
        if changed || !same_object {
            let group = known.group().to_owned();
            self.unsettle(&group);
        }
    }

    /// Requeues the CRDs of a group whose names are not accepted.
    fn unsettle(&mut self, group: &str) {
        let waiting = self.all.iter().filter(|(_, known)| {
            known.group() == group && !definition::is_true(&known.value, "NamesAccepted")
        });
        self.unsettled.extend(waiting.map(|(name, known)| (known.modified, name.clone())));
    }

    /// The next CRD whose names need checking.
    pub(super) fn next_unsettled(&mut self) -> Option<String> {
        loop {
            let (_, name) = self.unsettled.pop_first()?;
            let is_terminating = |known: &CachedCrd| metadata::is_being_deleted(&known.value);
            if self.all.get(&name).is_some_and(|known| !is_terminating(known)) {
                return Some(name);
            }
        }
    }

    /// The names that are accepted in a group.
    pub(super) fn taken_names(&self, group: &str) -> TakenNames {
        let crds = self.all.values().filter(|known| known.group() == group);
        TakenNames::of(crds.map(|known| &known.value))
    }

    /// Compiles the changed CRDs; returns whether the served resources changed.
    pub(super) async fn compile(&mut self, catalog: &Catalog) -> bool {
        let mut changed = std::mem::take(&mut self.gone);
        // With many CRDs, visiting all of them on every change would dominate the cost.
        for (name, known) in self.all.iter_mut().filter(|(_, known)| known.changed) {
            known.changed = false;
            if !known.is_wanted() {
                changed |= known.served.take().is_some();
                continue;
            }
            if !known.is_compiled() {
                let compiled = compile(name, &known.value, catalog).await;
                known.compiled = Some((known.basis(), compiled));
                changed |= known.served.take().is_some();
            }
            let terminating = definition::is_terminating(&known.value);
            let Some(compiled) = known.compiled() else { continue };
            if known.served.as_ref().is_none_or(|served| served.terminating != terminating) {
                let resource = compiled.serve(terminating);
                known.served = Some(Serving { terminating, resource });
                changed = true;
            }
        }
        changed
    }

    /// The resources to serve.
    pub(super) fn served(&self) -> Vec<CustomResource> {
        let served = self.all.values().filter_map(|known| known.served.as_ref());
        served.map(|served| served.resource.clone()).collect()
    }

    /// Makes the next pass retry after serving failed.
    pub(super) fn forget_served(&mut self) {
        for known in self.all.values_mut() {
            known.served = None;
            known.changed = true;
        }
        self.gone = true;
    }
}

/// Compiles a CRD on a blocking thread; `None` if it cannot be served.
async fn compile(name: &str, value: &Value, catalog: &Catalog) -> Option<Arc<Compiled>> {
    let value = value.clone();
    let compiled = tokio::task::spawn_blocking(move || Compiled::new(&value)).await;
    let compiled = match compiled {
        Ok(Ok(compiled)) => compiled,
        Ok(Err(error)) => {
            tracing::error!(%error, name, "a definition cannot be served");
            return None;
        }
        Err(error) => {
            tracing::error!(%error, name, "a definition could not be compiled");
            return None;
        }
    };
    if catalog.is_built_in(compiled.stored()) {
        tracing::warn!(name, "a definition of a built-in kind is not served");
        return None;
    }
    Some(Arc::new(compiled))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use storage::Backend;
    use storage::memory::Memory;

    use super::*;
    use registry::RuntimeConfig;
    use registry::documents::AboutServer;
    use registry::resources::Resources;
    use registry::resources::custom::testing::definition;

    async fn catalog() -> Catalog {
        let backend: Arc<dyn Backend> = Arc::new(Memory::new());
        let built_in = Resources::built_in(&RuntimeConfig::default());
        Catalog::open(&backend, built_in, AboutServer::default()).await.unwrap()
    }

    /// A cache that has just read these CRDs.
    fn known(crds: &[Value]) -> CrdCache {
        let mut known = CrdCache::default();
        for (revision, value) in (1..).zip(crds) {
            let name = metadata::text(value, "name").to_owned();
            known.unsettled.insert((Revision(revision), name.clone()));
            known.all.insert(name, CachedCrd::new(value.clone(), Revision(revision)));
        }
        known
    }

    const NAME: &str = "widgets.example.com";

    #[tokio::test]
    async fn crd_is_recompiled_only_when_its_spec_changes() {
        let catalog = catalog().await;
        let mut known = known(&[definition()]);
        assert!(known.compile(&catalog).await);
        let first = known.served();
        assert!(!known.compile(&catalog).await, "nothing has changed");

        let mut terminating = definition();
        let condition = json!({ "type": "Terminating", "status": "True" });
        terminating["status"]["conditions"].as_array_mut().unwrap().push(condition);
        known.replace(NAME, terminating);
        assert!(known.compile(&catalog).await);
        assert!(Arc::ptr_eq(&known.served()[0].stored, &first[0].stored));

        let mut other = definition();
        other["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"] = json!("New.");
        known.replace(NAME, other);
        assert!(known.compile(&catalog).await);
        assert!(!Arc::ptr_eq(&known.served()[0].stored, &first[0].stored));
    }

    #[tokio::test]
    async fn empty_crd_with_only_the_cleanup_finalizer_is_not_served() {
        let catalog = catalog().await;
        let mut terminating = definition();
        terminating["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        terminating["metadata"]["finalizers"] = json!([CLEANUP, "example.com/mine"]);
        let mut known = known(&[terminating.clone()]);
        known.compile(&catalog).await;
        known.set_empty(NAME);
        assert!(!known.compile(&catalog).await, "somebody else holds it");
        terminating["metadata"]["finalizers"] = json!([CLEANUP]);
        known.replace(NAME, terminating);
        assert!(known.get(NAME).unwrap().awaits_cleanup());
        assert!(known.compile(&catalog).await);
        assert_eq!(known.served().len(), 0);
    }

    #[tokio::test]
    async fn crd_cannot_shadow_a_built_in_resource() {
        let catalog = catalog().await;
        let mut definition = definition();
        definition["spec"]["group"] = json!("events.k8s.io");
        definition["spec"]["names"]["plural"] = json!("events");
        let mut known = known(&[definition]);
        known.compile(&catalog).await;
        assert_eq!(known.served().len(), 0);
    }

    #[test]
    fn conflicting_crd_is_requeued_when_a_name_is_freed() {
        let mut waiting = definition();
        waiting["metadata"]["name"] = json!("gadgets.example.com");
        waiting["status"] = json!({ "acceptedNames": { "plural": "", "kind": "" } });
        let mut known = known(&[definition(), waiting]);
        assert_eq!(known.next_unsettled().as_deref(), Some(NAME));
        assert_eq!(known.next_unsettled().as_deref(), Some("gadgets.example.com"));
        assert_eq!(known.next_unsettled(), None);
        let mut renamed = definition();
        renamed["status"]["acceptedNames"]["kind"] = json!("Thing");
        known.replace(NAME, renamed);
        assert_eq!(known.next_unsettled().as_deref(), Some("gadgets.example.com"));
        assert_eq!(known.next_unsettled(), None);
    }
}
