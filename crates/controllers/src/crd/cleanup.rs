//! Deletes the custom resources of a terminating CRD, then removes its finalizer.

use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use futures_util::{StreamExt as _, stream};
use kinds::definition::{self, Cleanup as Progress, ESTABLISHED};
use kinds::deletion::CLEANUP;
use serde_json::Value;
use storage::cache::{Freshness, List};
use tokio::sync::Semaphore;

use super::known::CachedCrd;
use super::{FIELD_MANAGER, PLURAL, write_status};
use crate::client::ResourceClient;
use crate::client::write::{self, Write, unless_gone, unless_outdated};
use crate::error::Error;
use crate::informer::emptied::until_emptied;
use crate::runtime::isolation::unless_rejected;
use crate::runtime::work_queue::back_off;
use registry::Subresource;
use registry::objects::{Object, ObjectEntry, ObjectStore, metadata};
use registry::options::DeleteOptions;
use registry::own_writes::without_admission;
use registry::write::Deletion;
use registry::write::UpdatedObject;
use tuning::Tunable;

/// The retry interval while objects remain. The last one's removal ends the wait early.
const RETRY: Duration = Duration::from_secs(1);
/// Concurrent deletions, so that they share a disk sync.
const CONCURRENCY: Tunable = Tunable::new(64);

/// Limits the concurrent deletions of all CRD cleanups together. The store commits writes in order,
/// so every client's write has to wait for the deletions in flight.
#[derive(Clone)]
pub(super) struct DeletionSlots(Arc<Semaphore>);

impl Default for DeletionSlots {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(CONCURRENCY.get())))
    }
}

/// The deletion of one CRD's custom resources.
pub(super) struct Cleanup {
    crds: Arc<ResourceClient>,
    name: String,
    /// Distinguishes the CRD from a later CRD of the same name, which can exist if a user removes
    /// the finalizer by force.
    uid: String,
    /// `None` if the CRD has no store of its own.
    store: Option<Arc<ObjectStore>>,
    /// The state to report if `store` is `None`.
    state_without_store: Progress,
    slots: DeletionSlots,
}

impl Cleanup {
    pub(super) fn new(
        crds: &Arc<ResourceClient>,
        name: &str,
        known: &CachedCrd,
        slots: DeletionSlots,
    ) -> Self {
        let stored = known.compiled().map(|compiled| compiled.stored());
        let served = crds.client.served();
        let store = stored.and_then(|stored| served.stores.of(stored)).map(Arc::clone);
        let state_without_store = if definition::is_true(&known.summary, ESTABLISHED) {
            Progress::Overlapping
        } else {
            Progress::NeverEstablished
        };

        Self {
            crds: Arc::clone(crds),
            name: name.to_owned(),
            uid: known.uid().to_owned(),
            store,
            state_without_store,
            slots,
        }
    }

    /// Runs until no objects remain; returns the CRD's uid.
    pub(super) async fn run(self) -> String {
        let mut failures = 0_u32;
        while let Err(error) = self.try_run().await {
            tracing::error!(%error, name = self.name, "objects could not be deleted");
            tokio::time::sleep(back_off(failures).max(RETRY)).await;
            failures = failures.saturating_add(1);
        }
        self.uid
    }

    async fn try_run(&self) -> Result<(), Error> {
        self.write_condition(Progress::Running).await?;
        self.crds.client.hooks.before_removal(&self.crds.store.resource).await;
        let Some(store) = &self.store else {
            return self.write_condition(self.state_without_store).await;
        };
        self.crds.client.catalog.wait_for_writes_of_crd(&self.name).await;
        while !self.delete_all(&self.current_store(store)).await? {
            let store = self.current_store(store);
            let _elapsed = tokio::time::timeout(RETRY, until_emptied(&store, "")).await;
        }
        self.write_condition(Progress::Done).await
    }

    /// Returns the resource's current store. A terminating CRD can still be updated, which replaces
    /// its store. The old store then rejects writes if the update has changed how objects are
    /// validated or stored.
    fn current_store(&self, store: &Arc<ObjectStore>) -> Arc<ObjectStore> {
        Arc::clone(self.crds.client.served().stores.of(&store.resource).unwrap_or(store))
    }

    /// Writes the CRD's `Terminating` condition.
    async fn write_condition(&self, progress: Progress) -> Result<(), Error> {
        let condition = progress.condition();
        let change = |live: &Value, now: &str| {
            let mut noted = live.clone();
            definition::set_condition(&mut noted, &condition, now);
            (noted != *live && metadata::text(live, "uid") == self.uid).then_some(noted)
        };
        self.crds.client.rules.catch_up().await?;
        let written = write_status(&self.crds, &self.name, &change).await.map(drop);

        // As in kube-apiserver, the objects are not deleted while admission denies this write.
        if self.crds.needs_admission("", &self.name, Subresource::STATUS) {
            return Ok(written?);
        }
        unless_rejected(PLURAL, &self.name, written)
    }

    /// Deletes all objects; returns whether none remain.
    async fn delete_all(&self, store: &Arc<ObjectStore>) -> Result<bool, Error> {
        let entries = list(store).await?.entries.to_vec();
        // Checked after listing, so that the list has no objects of a recreated CRD.
        if !self.is_still_terminating().await? {
            return Ok(true);
        }

        let deletions = stream::iter(entries).map(|entry| self.delete(store, entry));
        let deleted: Vec<_> = deletions.buffer_unordered(CONCURRENCY.get()).collect().await;
        deleted.into_iter().collect::<Result<(), _>>()?;
        Ok(list(store).await?.entries.is_empty())
    }

    async fn is_still_terminating(&self) -> Result<bool, Error> {
        let live =
            self.crds.context(FIELD_MANAGER, "", &self.name, Subresource::NONE).live().await?;
        Ok(live.is_some_and(|live| {
            live.object.metadata.uid == self.uid
                && live.object.metadata.deletion_timestamp.is_some()
        }))
    }

    async fn delete(&self, store: &Arc<ObjectStore>, entry: ObjectEntry) -> Result<(), Error> {
        store.cache.pace_deletion(entry.key.as_str()).await;
        // A deletion that calls a conversion webhook takes no slot. Otherwise one slow webhook
        // would hold up the cleanups of all other CRDs.
        let calls_webhook = store.resource.reviewed.is_some()
            && entry.object.is_of_former_version
            && !entry.object.metadata.finalizers.is_empty();
        let _slot = if calls_webhook { None } else { self.slots.0.acquire().await.ok() };

        let deletion = Deletion { registry: &self.crds.client, resource: &store.resource, store };
        let name = &entry.object.metadata.name;
        // After the wait, the name may belong to an object of a recreated CRD.
        let uid = Some(entry.object.metadata.uid.clone());
        let options = DeleteOptions { uid, ..DeleteOptions::default() };
        // kube-apiserver deletes these objects in its storage layer, which bypasses admission.
        let deleted =
            without_admission(deletion.delete(entry.key.as_str(), name, &options, None)).await;
        Ok(unless_outdated(deleted.map(drop))?)
    }
}

async fn list(store: &ObjectStore) -> Result<List<Object>, Error> {
    Ok(store.cache.list(Freshness::Consistent).await?)
}

/// Removes the cleanup finalizer from a CRD that has no objects left. If that is the last
/// finalizer, the CRD is deleted.
pub(super) async fn remove_finalizer(
    crds: &ResourceClient,
    name: &str,
    uid: &str,
) -> Result<(), Status> {
    // The write goes to the status subresource. So, as in kube-apiserver, a webhook that matches
    // only the main CRD resource does not see it.
    let context = crds.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let propose = |live: &Value| {
        // Another replica may have finished first, and the name may belong to a new CRD by now.
        if metadata::text(live, "uid") != uid {
            return Err(Status::not_found(crds.store.resource.group_resource(), name));
        }
        let mut object = live.clone();
        write::remove_finalizer(&mut object, CLEANUP);
        Ok(UpdatedObject { object, applied: false, uid: None })
    };
    unless_gone(Write::Update(&propose).send(&context).await)
}

#[cfg(test)]
mod tests {
    use registry::testing::TestCluster;
    use serde_json::json;

    use super::*;
    use crate::client::Client;

    const NAME: &str = "widgets.example.com";

    async fn terminating_crd() -> (ResourceClient, Value) {
        let schema = json!({ "openAPIV3Schema": { "type": "object" } });
        let crd = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": NAME },
            "spec": {
                "group": "example.com", "scope": "Cluster",
                "names": { "plural": "widgets", "kind": "Widget" },
                "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
            },
        });
        let test = TestCluster::start().await;
        let created = test.create(&crd).await.unwrap();
        test.delete(&crd, &DeleteOptions::default()).await.unwrap();
        let client = Client::for_test(Arc::new(test.registry));
        let crds =
            ResourceClient::find(&client, "apiextensions.k8s.io", "customresourcedefinitions")
                .unwrap();
        (crds, created)
    }

    #[tokio::test]
    async fn a_cleanup_goes_on_while_the_controller_is_busy() {
        let (crds, _) = terminating_crd().await;
        let mut watch = crds.store.cache.subscribe_with_state();
        let mut controller = super::super::Controller::new(crds);
        controller.pass().await.unwrap();
        let finished = async {
            loop {
                let event = watch.events.recv().await.unwrap();
                let crd = event.current.object.value(&controller.crds.store.resource);
                if !definition::is_terminating(&crd) {
                    break;
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(60), finished).await.expect("nobody polls it");
    }

    #[tokio::test(start_paused = true)]
    async fn a_cleanup_ends_as_soon_as_its_last_object_is_gone() {
        let (crds, created) = terminating_crd().await;
        let maps = ResourceClient::find(&crds.client, "", "configmaps").unwrap();
        let map = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": "a", "namespace": "default", "finalizers": ["example.com/f"] },
        });
        maps.create_missing(&maps.context("test", "default", "", Subresource::NONE), &map)
            .await
            .unwrap();
        let cleanup = Cleanup {
            crds: Arc::new(crds),
            name: NAME.to_owned(),
            uid: metadata::text(&created, "uid").to_owned(),
            store: Some(Arc::clone(&maps.store)),
            state_without_store: Progress::Overlapping,
            slots: DeletionSlots::default(),
        };
        let cleanup = tokio::spawn(Box::pin(cleanup.run()));
        tokio::time::sleep(RETRY * 5 / 2).await;
        assert!(!cleanup.is_finished());

        let release = |map: &mut Value| write::remove_finalizer(map, "example.com/f");
        let context = maps.context("test", "default", "a", Subresource::NONE);
        Write::edit(&release).send(&context).await.unwrap();
        tokio::time::timeout(RETRY / 100, cleanup).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_deletion_waits_for_a_slot_and_spares_a_later_object_of_the_same_name() {
        let (crds, _) = terminating_crd().await;
        let maps = ResourceClient::find(&crds.client, "", "configmaps").unwrap();
        let cleanup = Cleanup {
            crds: Arc::new(crds),
            name: NAME.to_owned(),
            uid: String::new(),
            store: None,
            state_without_store: Progress::Overlapping,
            slots: DeletionSlots(Arc::new(Semaphore::new(0))),
        };
        let map = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": "a", "namespace": "default" },
        });
        let context = maps.context("test", "default", "", Subresource::NONE);
        maps.create_missing(&context, &map).await.unwrap();
        let entry = list(&maps.store).await.unwrap().entries.to_vec().remove(0);

        tokio::time::pause();
        let mut deletion = Box::pin(cleanup.delete(&maps.store, Arc::clone(&entry)));
        assert!(tokio::time::timeout(RETRY, &mut deletion).await.is_err());
        tokio::time::resume();
        cleanup.slots.0.add_permits(1);
        deletion.await.unwrap();
        assert!(list(&maps.store).await.unwrap().entries.is_empty());

        maps.create_missing(&context, &map).await.unwrap();
        cleanup.delete(&maps.store, entry).await.unwrap();
        assert!(!list(&maps.store).await.unwrap().entries.is_empty());
    }

    #[tokio::test]
    async fn a_later_crd_of_the_same_name_keeps_its_finalizer() {
        let (crds, created) = terminating_crd().await;
        for (uid, remains) in [("the-former-uid", true), (metadata::text(&created, "uid"), false)] {
            remove_finalizer(&crds, NAME, uid).await.unwrap();
            assert_eq!(list(&crds.store).await.unwrap().entries.is_empty(), !remains, "{uid}");
        }
    }
}
