//! The CRD controller: accepts names, serves custom resources, and deletes them with their CRD.
//!
//! Contention: one task handles all CRDs. Each pass compiles the changed CRDs, writes their
//! accepted names, and visits every CRD. Separate tasks fill the watch caches. The catalog is
//! swapped without a lock.
//!
//! A resource is served before a client of this server sees that its CRD is `Established`. If the
//! cleanup finalizer is the CRD's last one, the resource stops being served before that finalizer is
//! removed.

pub(crate) mod api_services;
mod cleanup;
mod fills;
mod known;
mod names;
mod status_writes;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use kinds::definition;
use serde_json::Value;
use storage::cache::Freshness;
use tokio::task::JoinSet;

use crate::Client;
use crate::Starting;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::informer::watch::Watch;
use crate::runtime::Queue;
use crate::runtime::hot_loops::HotLoops;
use crate::runtime::isolation::unless_rejected;
use fills::Fills;
use known::{CachedCrd, CrdCache};
use registry::errors::try_again_later;
use registry::objects::ObjectEntry;
use registry::work::run_controller;
use registry::{Subresource, crd_changes};
use status_writes::{StatusWrite, StatusWrites};

pub use api_services::take_over_version;

const GROUP: &str = "apiextensions.k8s.io";
const PLURAL: &str = "customresourcedefinitions";
const FIELD_MANAGER: &str = "kube-apiserver";
/// The field of the `spec` that holds the schemas. It is parsed only to compile a CRD.
pub const VERSIONS: &str = "versions";

/// The delay before retrying a failed pass.
const RETRY: Duration = Duration::from_secs(1);

/// Serves the stored CRDs, then watches for changes.
pub fn start(client: &Client) -> Starting<'_> {
    Box::pin(async move {
        let Ok(crds) = ResourceClient::find(client, GROUP, PLURAL) else { return Ok(()) };
        let mut watch = Watch::new(&crds.store);
        // Discard the watch's initial list, because the first pass lists the CRDs itself.
        watch.next_ready();

        let mut controller = Controller::new(crds);
        controller.pass().await?;
        controller.is_first_pass = false;

        let mut held = client.clone();
        held.held_until = client.rules.pending_start(client);
        controller.api_services = api_services::start(&held);

        client.spawn(async move {
            loop {
                controller.next(&mut watch).await;
                tasks::delay_in_tests().await;
                if let Err(error) = controller.pass().await {
                    controller.fail(&error);
                }
            }
        });
        Ok(())
    })
}

struct Controller {
    crds: Arc<ResourceClient>,
    known: CrdCache,
    fills: Fills,
    /// Backs off if another writer keeps undoing the accepted names.
    name_hot_loops: Arc<HotLoops>,
    /// Backs off if another writer keeps undoing the `Established` condition.
    establish_hot_loops: Arc<HotLoops>,
    writes: StatusWrites,
    /// The running cleanups; each returns its CRD's uid. They are tasks, because a future that is
    /// not polled during a pass would keep its place in the store's queue, and block all writes.
    cleanups: JoinSet<String>,
    cleaning: BTreeSet<String>,
    slots: cleanup::DeletionSlots,
    /// How often the CRD cache had been reset when the cleanups began.
    resets: u64,
    retry: bool,
    /// The server accepts no connections until the first pass has ended.
    is_first_pass: bool,
    /// The queue of the APIService registration controller, which must scan again when the served
    /// resources change.
    api_services: Option<Arc<Queue>>,
}

impl Controller {
    fn new(crds: ResourceClient) -> Self {
        Self {
            writes: StatusWrites::new(),
            fills: Fills::new(crds.client.tasks.clone()),
            crds: Arc::new(crds),
            known: CrdCache::default(),
            name_hot_loops: Arc::new(HotLoops::of_server()),
            establish_hot_loops: Arc::new(HotLoops::of_server()),
            cleanups: JoinSet::new(),
            cleaning: BTreeSet::new(),
            slots: cleanup::DeletionSlots::default(),
            resets: 0,
            retry: false,
            is_first_pass: true,
            api_services: None,
        }
    }

    /// Waits until a CRD event arrives, a cleanup ends, a changed CRD's new watch cache is filled,
    /// or a retry is due.
    async fn next(&mut self, watch: &mut Watch) {
        self.forget_cleanups_after_reset();
        tokio::select! {
            () = watch.ready() => {
                // One pass covers all queued events.
                while watch.next_ready().is_some() {}
            }
            Some(Ok(uid)) = self.cleanups.join_next() => {
                self.cleaning.remove(&uid);
                for name in self.known.unfinished(|known| known.uid() == uid) {
                    self.known.set_empty(&name);
                }
            }
            () = self.fills.wait_for_one() => {}
            due = self.writes.due() => {
                for name in due {
                    self.known.requeue(name);
                }
            }
            () = tokio::time::sleep(RETRY), if self.retry => {}
        }
    }

    /// Brings all CRDs up to date. Fails only if the store fails. A CRD that cannot be written is
    /// left for the next pass.
    async fn pass(&mut self) -> Result<(), Error> {
        self.retry = false;
        self.writes.reap();
        self.writes.retries.retain(|name| self.known.get(name).is_some());
        let unlisted = self.writes.names_in_flight();

        let list = self.crds.store.cache.list(Freshness::Consistent).await?;
        self.forget_cleanups_after_reset();
        self.known
            .refresh(&list.entries, &self.crds.store.resource, &self.crds.client.catalog)
            .await;

        if self.crds.client.rules.pending_start(&self.crds.client).is_some() {
            self.retry = true;
            return self.serve().await;
        }

        self.accept_names(unlisted).await;
        self.serve().await?;
        self.establish().await;
        self.clean_up().await;
        Ok(())
    }

    /// Discards all cleanup progress if the CRD cache was reset, because a restore of etcd may have
    /// undone the deletion of a CRD or of its objects.
    fn forget_cleanups_after_reset(&mut self) {
        let resets = self.crds.store.cache.resets();
        if std::mem::replace(&mut self.resets, resets) != resets {
            self.cleanups = JoinSet::new();
            self.cleaning.clear();
            self.known.forget_empty();
        }
    }

    fn fail(&mut self, error: &Error) {
        if !matches!(error, Error::HeldBack) {
            tracing::error!(%error, "the CRD controller failed, and will try again");
        }
        self.retry = true;
    }

    /// Accepts or rejects the names of CRDs, first come, first served.
    ///
    /// `unlisted` names the CRDs with a background write that this pass's list may not include. A
    /// CRD that competes with one of these for a name waits for a later pass.
    async fn accept_names(&mut self, mut unlisted: BTreeSet<String>) {
        let mut failed = Vec::new();
        while let Some(name) = self.known.next_unsettled() {
            let Some(CachedCrd { summary, .. }) = self.known.get(&name) else { continue };
            if self.known.claimants(summary).iter().any(|it| *it != name && unlisted.contains(*it))
            {
                self.retry = true;
                failed.push(name);
                continue;
            }

            let hot_loops = Arc::clone(&self.name_hot_loops);
            let naming = self.known.naming(summary);
            // While this server has no clients, the two conditions need only one write. A second
            // would also keep a second copy of the schemas in memory.
            let may_establish = self.is_first_pass && !self.needs_admission(&name);
            let change = move |live: &Value, now: &str| {
                let named = naming(live, now)?;
                let established = may_establish.then(|| definition::established(&named, now));
                Some(established.flatten().unwrap_or(named))
            };
            match self.correct_status(hot_loops, &name, change).await {
                Ok(None) if self.needs_admission(&name) || self.writes.is_busy(&name) => {
                    unlisted.insert(name);
                }
                Ok(written) => self.observe(written).await,
                Err(error) => {
                    self.fail(&error);
                    failed.push(name);
                }
            }
        }

        for name in failed {
            self.known.requeue(name);
        }
    }

    /// Updates the cached CRD with the result of a write, so that the next step need not wait for
    /// the watch event.
    async fn observe(&mut self, written: Option<ObjectEntry>) {
        let Some(entry) = written else { return };
        let ResourceClient { store, client, .. } = &*self.crds;
        self.known.observe(&entry.object, entry.modified, &store.resource, &client.catalog).await;
    }

    async fn serve(&mut self) -> Result<(), Error> {
        let catalog = &self.crds.client.catalog;
        if self.known.update_served() || self.fills.has_one_ended() {
            let swapped = self.fills.serve(catalog, self.known.served()).await;
            if swapped.is_err() {
                self.known.forget_served();
            }
            swapped?;
            if let Some(queue) = &self.api_services {
                queue.request_scan();
            }
        }
        crd_changes::set_in_force(catalog, self.known.in_force(&self.fills));
        Ok(())
    }

    /// Sets the `Established` condition of the CRDs whose names are accepted and that are not
    /// established yet. It is set to false if the conversion webhook's `caBundle` is invalid.
    async fn establish(&mut self) {
        let now = self.now();
        let ready = |known: &CachedCrd| definition::established(&known.summary, &now).is_some();
        for name in self.known.unfinished(ready) {
            let hot_loops = Arc::clone(&self.establish_hot_loops);
            let change = definition::established;
            match self.correct_status(hot_loops, &name, change).await {
                Ok(written) => self.observe(written).await,
                Err(error) => self.fail(&error),
            }
        }
    }

    /// Starts the cleanup of terminating CRDs, and removes the finalizer of empty ones.
    async fn clean_up(&mut self) {
        let is_due = |known: &CachedCrd| known.awaits_cleanup() && !known.is_filling(&self.fills);
        for name in self.known.unfinished(is_due) {
            let Some(known) = self.known.get(&name) else { continue };
            if known.is_empty {
                let crds = Arc::clone(&self.crds);
                let owned = name.clone();
                let uid = known.uid().to_owned();
                let write = async move {
                    cleanup::remove_finalizer(&crds, &owned, &uid).await.map(|()| None)
                };
                if let Err(status) = self.write(&name, Box::pin(write)).await {
                    self.fail(&status.into());
                }
            } else if self.cleaning.insert(known.uid().to_owned()) {
                let cleanup = cleanup::Cleanup::new(&self.crds, &name, known, self.slots.clone());
                let cleanup = self.crds.client.tasks.count(run_controller(Box::pin(cleanup.run())));
                self.cleanups.spawn(self.crds.client.acting_as.writes(cleanup));
            }
        }
    }

    fn now(&self) -> String {
        self.crds.client.clock.timestamp().to_string()
    }

    fn needs_admission(&self, name: &str) -> bool {
        self.crds.needs_admission("", name, Subresource::STATUS)
    }

    /// Runs a status write. If it needs admission, or an earlier write to the CRD is running or
    /// backing off, the write is left to `self.writes` and this returns `None` at once.
    async fn write(
        &mut self,
        name: &str,
        mut write: StatusWrite,
    ) -> Result<Option<ObjectEntry>, Status> {
        self.crds.client.rules.catch_up().await?;

        if !self.needs_admission(name) && !self.writes.is_busy(name) {
            let written = write.await;
            if written.is_ok() || !self.needs_admission(name) {
                self.writes.retries.done(&name.to_owned());
                return written;
            }
            // A webhook or policy took effect during the write. Pass the failure on to
            // `self.writes`, so that it gets a back-off.
            write = Box::pin(std::future::ready(written));
        }

        self.writes.begin(&self.crds.client, name.to_owned(), write);
        Ok(None)
    }

    /// Like [`write_status`], but backs off if another writer keeps undoing the change. It also
    /// returns `None` if the write is rejected, or waits for admission.
    async fn correct_status(
        &mut self,
        hot_loops: Arc<HotLoops>,
        name: &str,
        change: impl Fn(&Value, &str) -> Option<Value> + Send + Sync + 'static,
    ) -> Result<Option<ObjectEntry>, Error> {
        let names = self.known.get(name).map(|known| known.summary["spec"]["names"].to_string());
        let crds = Arc::clone(&self.crds);
        let owned = name.to_owned();
        let write = async move {
            let context = crds.context(FIELD_MANAGER, "", &owned, Subresource::STATUS);
            let written = hot_loops
                .write(&context, names, Box::pin(write_status(&crds, &owned, &change)))
                .await?;
            written.ok_or_else(|| try_again_later(&Error::HeldBack.to_string()))
        };

        match self.write(name, Box::pin(write)).await {
            Err(Status { code: 429, .. }) => Err(Error::HeldBack),
            written => unless_rejected(PLURAL, name, written),
        }
    }
}

/// Writes the status that `change` returns for a CRD. `None` if the CRD is gone or unchanged.
/// The CRD that `change` gets may lack its [`VERSIONS`].
async fn write_status(
    crds: &ResourceClient,
    name: &str,
    change: &(dyn Fn(&Value, &str) -> Option<Value> + Sync),
) -> Result<Option<ObjectEntry>, Status> {
    let context = crds.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let now = crds.client.clock.timestamp().to_string();

    let change = |live: &Value| change(live, &now);
    let update = Box::pin(context.update_own_status(VERSIONS, &change));
    match crds.client.rules.early.skip_for(("CustomResourceDefinition", name), update).await {
        Err(status) if status.code == 404 => Ok(None),
        written => written,
    }
}
