//! The controller's cache of CRDs and their compiled forms.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::json::Fields as _;
use bytes::Bytes;
use kinds::definition::{self, TakenNames, awaits_ca_bundle};
use kinds::deletion::CLEANUP;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use storage::Revision;

use super::VERSIONS;
use super::fills::Fills;
use super::names::NameIndex;
use registry::catalog::{Catalog, CustomResource};
use registry::crd_changes::CrdState;
use registry::objects::{Abridged, Object, ObjectEntry, metadata};
use registry::resources::Resource;
use registry::resources::custom::Compiled;

/// A cached CRD.
pub(super) struct CachedCrd {
    /// The few fields that decide the CRD's names and conditions. The versions and managedFields,
    /// which are nearly all of its size, are left out.
    pub(super) summary: Value,
    modified: Revision,
    state: CrdState,
    /// The last compilation's inputs and result. The result is `None` if the CRD cannot be served.
    compiled: Option<(CompileInputs, Option<Arc<Compiled>>)>,
    served: Option<ServedCrd>,
    /// Whether the cleanup has deleted all of the CRD's custom resources.
    pub(super) is_empty: bool,
}

/// A CRD as it should be served.
struct ServedCrd {
    resource: CustomResource,
    is_terminating: bool,
}

/// The inputs of compilation: a CRD is recompiled only when they change.
#[derive(Debug, PartialEq)]
struct CompileInputs {
    /// Shared with the watch cache. Comparing this text is much cheaper than a digest of it.
    versions: Option<Bytes>,
    digest_of_the_rest: Vec<u8>,
}

impl CompileInputs {
    fn of(Abridged { value: crd, list: versions }: &Abridged) -> Self {
        let names = definition::accepted_names(crd);
        let rest = (metadata::text(crd, "uid"), &crd["spec"], names, awaits_ca_bundle(crd));
        let digest = digest(&SHA256, &serde_json::to_vec(&rest).unwrap_or_default());
        Self { versions: versions.clone(), digest_of_the_rest: digest.as_ref().to_vec() }
    }
}

/// The fields that decide a CRD's names and conditions.
fn summary(crd: &Value) -> Value {
    const APPROVAL: &str = "api-approved.kubernetes.io";
    let metadata = &crd["metadata"];
    let spec = &crd["spec"];
    json!({
        "metadata": {
            "uid": metadata["uid"],
            "deletionTimestamp": metadata["deletionTimestamp"],
            "finalizers": metadata["finalizers"],
            "annotations": { APPROVAL: metadata["annotations"][APPROVAL] },
        },
        "spec": { "group": spec["group"], "names": spec["names"], "conversion": spec["conversion"] },
        "status": crd["status"],
    })
}

fn group(crd: &Value) -> &str {
    crd["spec"].text("group")
}

impl CachedCrd {
    pub(super) fn uid(&self) -> &str {
        metadata::text(&self.summary, "uid")
    }

    /// Whether the CRD is terminating and still has the cleanup finalizer.
    pub(super) fn awaits_cleanup(&self) -> bool {
        metadata::is_being_deleted(&self.summary)
            && metadata::finalizers(&self.summary).iter().any(|finalizer| finalizer == CLEANUP)
    }

    pub(super) fn compiled(&self) -> Option<&Arc<Compiled>> {
        self.compiled.as_ref().and_then(|(_, compiled)| compiled.as_ref())
    }

    pub(super) fn is_filling(&self, fills: &Fills) -> bool {
        self.served.as_ref().is_some_and(|served| fills.is_filling(&served.resource.stored))
    }

    /// Whether the CRD should be served. Serving stops once its objects are deleted and no
    /// finalizer other than the cleanup finalizer remains.
    fn is_wanted(&self) -> bool {
        let alone = metadata::finalizers(&self.summary).iter().all(|name| name == CLEANUP);
        definition::is_served(&self.summary) && !(self.is_empty && alone)
    }
}

/// All CRDs by name. The cost of a change does not depend on the number of CRDs, except in
/// [`Self::refresh`], [`Self::served`], [`Self::in_force`] and `forget_empty`, which visit all of
/// them.
#[derive(Default)]
pub(super) struct CrdCache {
    all: BTreeMap<String, CachedCrd>,
    /// The CRDs by their accepted names.
    owners: NameIndex,
    /// The CRDs by the names in their spec.
    claimants: NameIndex,
    /// The CRDs queued for a name check, ordered by last modification.
    unsettled: BTreeSet<(Revision, String)>,
    /// The CRDs that changed since the last [`Self::update_served`].
    changed: BTreeSet<String>,
    /// The CRDs that wait to be established or cleaned up.
    unfinished: BTreeSet<String>,
    /// Whether a served CRD was deleted or recompiled, or the last attempt to serve the CRDs
    /// failed.
    must_serve_again: bool,
}

impl CrdCache {
    pub(super) fn get(&self, name: &str) -> Option<&CachedCrd> {
        self.all.get(name)
    }

    /// Records that a CRD's objects are deleted.
    pub(super) fn set_empty(&mut self, name: &str) {
        if let Some(known) = self.all.get_mut(name) {
            known.is_empty = true;
            self.changed.insert(name.to_owned());
        }
    }

    /// Undoes [`Self::set_empty`] for all CRDs.
    pub(super) fn forget_empty(&mut self) {
        for (name, known) in self.all.iter_mut().filter(|(_, known)| known.is_empty) {
            known.is_empty = false;
            self.changed.insert(name.clone());
        }
    }

    /// The CRDs that match a predicate, among those that wait to be established or cleaned up.
    pub(super) fn unfinished(&self, predicate: impl Fn(&CachedCrd) -> bool) -> Vec<String> {
        let chosen = self.unfinished.iter().filter(|name| self.get(name).is_some_and(&predicate));
        chosen.cloned().collect()
    }

    /// Syncs the cache with the stored CRDs.
    pub(super) async fn refresh(
        &mut self,
        stored: &[ObjectEntry],
        resource: &Resource,
        catalog: &Catalog,
    ) {
        for entry in stored {
            self.observe(&entry.object, entry.modified, resource, catalog).await;
        }

        // Comparing the counts usually reveals a deletion. But CRDs that cannot be decoded all
        // share the empty name, which makes the count too low.
        let has_damaged = self.all.contains_key("");
        if has_damaged || self.all.len() > stored.len() {
            let names: BTreeSet<&String> =
                stored.iter().map(|entry| &entry.object.metadata.name).collect();
            let deleted: Vec<String> =
                self.all.keys().filter(|name| !names.contains(name)).cloned().collect();
            for name in deleted {
                let Some(known) = self.take(&name) else { continue };
                self.must_serve_again |= known.served.is_some();
                self.requeue_claimants(&known.summary);
            }
        }
    }

    /// Adds or updates a CRD, and compiles it if it is to be served.
    pub(super) async fn observe(
        &mut self,
        stored: &Object,
        modified: Revision,
        resource: &Resource,
        catalog: &Catalog,
    ) {
        let name = &stored.metadata.name;
        if self.get(name).is_some_and(|known| known.modified == modified) {
            return;
        }

        let abridged = Abridged::of(stored, resource, VERSIONS);
        let crd = &abridged.value;
        let mut known = CachedCrd {
            summary: summary(crd),
            modified,
            state: CrdState::of(crd, modified),
            compiled: None,
            served: None,
            is_empty: false,
        };

        if let Some(before) = self.take(name) {
            let same_object = before.uid() == known.uid();
            if !same_object
                || definition::accepted_names(&before.summary) != definition::accepted_names(crd)
            {
                self.requeue_claimants(&before.summary);
            }
            known.is_empty = before.is_empty && same_object;
            (known.compiled, known.served) = (before.compiled, before.served);
        }

        if known.is_wanted() {
            let inputs = CompileInputs::of(&abridged);
            match &mut known.compiled {
                // Keep the new text, or this would hold on to a revision that nothing else needs.
                Some((before, _)) if *before == inputs => *before = inputs,
                _ => {
                    known.compiled = Some((inputs, compile(name, abridged, catalog).await));
                    self.must_serve_again |= known.served.take().is_some();
                }
            }
        }

        self.insert(name, known);
    }

    fn insert(&mut self, name: &str, known: CachedCrd) {
        let crd = &known.summary;
        self.owners.insert(group(crd), definition::accepted_names(crd), name);
        self.claimants.insert(group(crd), &crd["spec"]["names"], name);
        self.unsettled.insert((known.modified, name.to_owned()));
        self.changed.insert(name.to_owned());
        if known.awaits_cleanup() || !definition::is_true(crd, definition::ESTABLISHED) {
            self.unfinished.insert(name.to_owned());
        }
        self.all.insert(name.to_owned(), known);
    }

    fn take(&mut self, name: &str) -> Option<CachedCrd> {
        let known = self.all.remove(name)?;
        let crd = &known.summary;
        self.owners.remove(group(crd), definition::accepted_names(crd), name);
        self.claimants.remove(group(crd), &crd["spec"]["names"], name);
        self.unfinished.remove(name);
        Some(known)
    }

    /// Requeues the CRDs that ask for a name which `owner` may have freed.
    fn requeue_claimants(&mut self, owner: &Value) {
        for name in self.claimants.find(group(owner), definition::accepted_names(owner)) {
            if let Some(known) = self.all.get(name) {
                self.unsettled.insert((known.modified, name.to_owned()));
            }
        }
    }

    /// The next CRD whose accepted names or their conditions are out of date.
    pub(super) fn next_unsettled(&mut self) -> Option<String> {
        loop {
            let (_, name) = self.unsettled.pop_first()?;
            let Some(CachedCrd { summary, .. }) = self.get(&name) else { continue };
            // As in kube-apiserver, the conditions of a CRD that has all its names are left alone.
            if *definition::accepted_names(summary) != summary["spec"]["names"]
                && self.with_names(summary, "").is_some()
            {
                return Some(name);
            }
        }
    }

    /// Returns the CRD with updated `status.acceptedNames` and naming conditions, or `None` if they
    /// are up to date.
    pub(super) fn with_names(&self, crd: &Value, now: &str) -> Option<Value> {
        let owners = self.owners.find(group(crd), &crd["spec"]["names"]);
        let owners = owners.into_iter().filter_map(|name| self.get(name));
        definition::with_names(crd, &TakenNames::of(owners.map(|known| &known.summary)), now)
    }

    /// Returns [`Self::with_names`] as a function, for a write that may run later. The function
    /// makes no change if the CRD's `spec.names` have changed by then.
    pub(super) fn naming(&self, crd: &Value) -> impl Fn(&Value, &str) -> Option<Value> + use<> {
        let asked = crd["spec"]["names"].clone();
        let owners = self.owners.find(group(crd), &asked).into_iter();
        let owners =
            Vec::from_iter(owners.filter_map(|name| Some(self.get(name)?.summary.clone())));
        move |live, now| {
            if live["spec"]["names"] != asked {
                return None;
            }
            definition::with_names(live, &TakenNames::of(owners.iter()), now)
        }
    }

    /// The CRDs that ask for one of this CRD's names, including itself.
    pub(super) fn claimants(&self, crd: &Value) -> BTreeSet<&str> {
        self.claimants.find(group(crd), &crd["spec"]["names"])
    }

    /// Starts or stops serving the changed CRDs; returns whether the served resources changed.
    pub(super) fn update_served(&mut self) -> bool {
        let mut changed = std::mem::take(&mut self.must_serve_again);
        for name in std::mem::take(&mut self.changed) {
            let Some(known) = self.all.get_mut(&name) else { continue };
            if !known.is_wanted() {
                changed |= known.served.take().is_some();
                continue;
            }
            // The `Terminating` condition turns false when the cleanup ends, but creates must be
            // refused until the finalizer is removed too.
            let terminating = definition::is_terminating(&known.summary) || known.awaits_cleanup();
            let Some(compiled) = known.compiled() else { continue };
            if known.served.as_ref().is_none_or(|served| served.is_terminating != terminating) {
                let resource = compiled.serve(terminating);
                known.served = Some(ServedCrd { resource, is_terminating: terminating });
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

    /// The states of all CRDs, except those whose cache is still being filled.
    pub(super) fn in_force(&self, fills: &Fills) -> BTreeMap<String, CrdState> {
        let in_force = self.all.iter().filter(|(_, known)| !known.is_filling(fills));
        in_force.map(|(name, known)| (name.clone(), known.state.clone())).collect()
    }

    /// Makes the next pass retry after serving failed.
    pub(super) fn forget_served(&mut self) {
        self.must_serve_again = true;
    }

    /// Queues a CRD's name check again, for example after its write failed or was skipped.
    pub(super) fn requeue(&mut self, name: String) {
        if let Some(known) = self.all.get(&name) {
            self.unsettled.insert((known.modified, name));
        }
    }
}

/// Compiles a CRD on a blocking thread; `None` if it cannot be served.
async fn compile(name: &str, crd: Abridged, catalog: &Catalog) -> Option<Arc<Compiled>> {
    let release = catalog.features().release();
    let compiled = tokio::task::spawn_blocking(move || Compiled::of_abridged(&crd, release)).await;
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
    use registry::catalog::CatalogOptions;
    use storage::Backend;
    use storage::memory::Memory;

    use super::*;
    use crate::crd::{GROUP, PLURAL};
    use registry::RuntimeConfig;
    use registry::documents::AboutServer;
    use registry::resources::Resources;
    use registry::resources::custom::testing::definition;

    async fn catalog() -> Catalog {
        let backend: Arc<dyn Backend> = Arc::new(Memory::default());
        let built_in =
            Resources::built_in(features::Features::default(), &RuntimeConfig::default());
        Catalog::open(&backend, built_in, AboutServer::default(), CatalogOptions::default())
            .await
            .unwrap()
    }

    async fn observe(known: &mut CrdCache, crd: Value, revision: u64, catalog: &Catalog) {
        let served = catalog.now();
        let resource = &served.stores.find(GROUP, PLURAL).unwrap().resource;
        let stored = Object::unstored(crd, resource.layout);
        known.observe(&stored, Revision(revision), resource, catalog).await;
    }

    /// A cache that has just read these CRDs.
    async fn known(crds: &[Value], catalog: &Catalog) -> CrdCache {
        let mut known = CrdCache::default();
        for (revision, crd) in (1..).zip(crds) {
            observe(&mut known, crd.clone(), revision, catalog).await;
        }
        known
    }

    const NAME: &str = "widgets.example.com";

    #[tokio::test]
    async fn crd_is_recompiled_only_when_its_spec_changes() {
        let catalog = catalog().await;
        let mut known = known(&[definition()], &catalog).await;
        assert!(known.update_served());
        let first = known.served();
        assert!(!known.update_served(), "nothing has changed");

        let mut terminating = definition();
        let condition = json!({ "type": "Terminating", "status": "True" });
        terminating["status"]["conditions"].as_array_mut().unwrap().push(condition);
        observe(&mut known, terminating, 11, &catalog).await;
        assert!(known.update_served());
        assert!(Arc::ptr_eq(&known.served()[0].stored, &first[0].stored));

        let mut other = definition();
        other["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"] = json!("New.");
        observe(&mut known, other, 12, &catalog).await;
        assert!(known.update_served());
        assert!(!Arc::ptr_eq(&known.served()[0].stored, &first[0].stored));
    }

    #[tokio::test]
    async fn creates_are_refused_until_the_cleanup_finalizer_is_removed() {
        let catalog = catalog().await;
        let mut crd = definition();
        crd["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        let done = json!({ "type": "Terminating", "status": "False" });
        crd["status"]["conditions"].as_array_mut().unwrap().push(done);
        for (finalizer, is_refused) in [(CLEANUP, true), ("example.com/mine", false)] {
            crd["metadata"]["finalizers"] = json!([finalizer]);
            let mut known = known(&[crd.clone()], &catalog).await;
            known.update_served();
            let refusal = known.served()[0].served[0].strategy.creation_refusal();
            assert_eq!(refusal.is_some(), is_refused, "{finalizer}");
        }
    }

    #[tokio::test]
    async fn empty_crd_with_only_the_cleanup_finalizer_is_not_served() {
        let catalog = catalog().await;
        let mut terminating = definition();
        terminating["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        terminating["metadata"]["finalizers"] = json!([CLEANUP, "example.com/mine"]);
        let mut known = known(&[terminating.clone()], &catalog).await;
        known.update_served();
        known.set_empty(NAME);
        assert!(!known.update_served(), "somebody else holds it");
        terminating["metadata"]["finalizers"] = json!(["example.com/mine"]);
        observe(&mut known, terminating.clone(), 12, &catalog).await;
        known.update_served();
        assert_eq!(known.served().len(), 1);
        terminating["metadata"]["finalizers"] = json!([CLEANUP]);
        observe(&mut known, terminating, 13, &catalog).await;
        assert!(known.get(NAME).unwrap().awaits_cleanup());
        assert!(known.update_served());
        assert_eq!(known.served().len(), 0);
    }

    #[tokio::test]
    async fn crd_cannot_shadow_a_built_in_resource() {
        let catalog = catalog().await;
        let mut definition = definition();
        definition["spec"]["group"] = json!("events.k8s.io");
        definition["spec"]["names"]["plural"] = json!("events");
        let mut known = known(&[definition], &catalog).await;
        known.update_served();
        assert_eq!(known.served().len(), 0);
    }

    /// Builds a CRD in the group of [`definition`], and accepts those of its names that are free.
    fn settled(known: &CrdCache, plural: &str, kind: &str) -> Value {
        let mut crd = definition();
        crd["metadata"]["name"] = json!(format!("{plural}.example.com"));
        crd["spec"]["names"] = json!({ "plural": plural, "kind": kind });
        crd["status"] = json!({ "acceptedNames": { "plural": "", "kind": "" } });
        known.with_names(&crd, "now").unwrap()
    }

    #[tokio::test]
    async fn conflicting_crd_is_requeued_when_a_name_is_freed() {
        const GADGETS: &str = "gadgets.example.com";
        let catalog = catalog().await;
        let mut known = CrdCache::default();
        let mut widgets = settled(&known, "widgets", "Widget");
        observe(&mut known, widgets.clone(), 1, &catalog).await;
        let waiting = settled(&known, "gadgets", "Widget");
        assert!(!definition::is_served(&waiting));
        observe(&mut known, waiting, 2, &catalog).await;
        assert_eq!(known.next_unsettled(), None);
        widgets["spec"]["names"]["kind"] = json!("Thing");
        let renamed = known.with_names(&widgets, "now").unwrap();
        observe(&mut known, renamed, 3, &catalog).await;
        assert_eq!(known.next_unsettled().as_deref(), Some(GADGETS));
        assert_eq!(known.next_unsettled(), None);
    }

    #[tokio::test]
    async fn a_change_visits_no_other_crd_and_no_schema_is_kept() {
        let catalog = catalog().await;
        let mut known = CrdCache::default();
        for number in 1..=20 {
            let crd = settled(&known, &format!("things{number}"), &format!("Thing{number}"));
            let crd = definition::established(&crd, "now").unwrap();
            let name = metadata::text(&crd, "name").to_owned();
            observe(&mut known, crd.clone(), number, &catalog).await;
            assert_eq!((known.unsettled.len(), known.changed.len()), (1, 1));
            assert_eq!(known.owners.find("example.com", &crd["spec"]["names"]).len(), 1);
            assert_eq!(known.next_unsettled(), None, "a restart writes and reads nothing more");
            assert!(known.update_served() && known.unfinished.is_empty());
            assert!(known.get(&name).unwrap().summary["spec"].get("versions").is_none());
        }
        assert_eq!(known.served().len(), 20);
    }
}
