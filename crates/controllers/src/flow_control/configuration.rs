//! Puts the stored FlowSchemas and priority levels in force.
//!
//! Each sync digests all FlowSchemas, so the consumer pauses between syncs. A request that waits for
//! a change ends that pause, and does not wait for the writes of conditions either.

use std::pin::pin;
use std::sync::Arc;

use apf::config::ConditionUpdate;
use apf::controller::FlowController;
use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use registry::blocking;
use storage::cache::Freshness;
use tuning::Tunable;

use super::CountWatch;
use super::view::{Changed, View};
use crate::Client;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::informer::in_force::{Applier, InForce, Seen};

/// Up to this many FlowSchemas, a sync is short.
pub(super) const FEW_SCHEMAS: Tunable = Tunable::new(500);

pub(super) struct Configuration {
    schemas: View<FlowSchema>,
    levels: View<PriorityLevelConfiguration>,
    controller: Arc<FlowController>,
    applier: Applier,
    /// Whether a change was applied for a request, so that the conditions of the last sync are outdated.
    has_applied_ahead: bool,
}

impl Configuration {
    pub(super) async fn new(
        client: &Client,
        controller: Arc<FlowController>,
        count: CountWatch<'_>,
        in_force: &InForce,
    ) -> Result<Self, Error> {
        let schemas = ResourceClient::of(client, "flowschemas")?;
        let levels = ResourceClient::of(client, "prioritylevelconfigurations")?;
        let stores = [Arc::clone(&schemas.store), Arc::clone(&levels.store)];
        // The caches all advance together.
        schemas.store.cache.wait_until(Freshness::Consistent).await?;
        Ok(Self {
            schemas: View::new(schemas, count),
            levels: View::new(levels, count),
            controller,
            applier: in_force.follow("FlowSchemas and priority levels", &stores),
            has_applied_ahead: false,
        })
    }

    pub(super) fn schema_count(&self) -> usize {
        self.schemas.resource_client.store.cache.size().0
    }

    /// Applies the whole configuration, and returns the conditions to write.
    pub(super) fn sync(&mut self) -> Vec<ConditionUpdate> {
        let seen = self.take_events();
        self.has_applied_ahead = false;
        let updates = self.digest();
        self.applier.applied(seen);
        updates
    }

    /// Waits until another sync is needed.
    pub(super) async fn changed(&mut self) {
        loop {
            let seen = self.take_events();
            if self.is_superseded() || self.schemas.changed == Changed::Status {
                return;
            }
            self.applier.applied(seen);
            tokio::select! {
                () = self.schemas.watch.ready() => {}
                () = self.levels.watch.ready() => {}
                () = self.applier.wanted() => {}
                () = self.controller.unwanted_level_idle() => return,
            }
        }
    }

    /// Awaits other work, and meanwhile applies the changes that requests wait for.
    pub(super) async fn serve_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                output = &mut work => return output,
                () = self.applier.wanted() => {}
            }
            let seen = self.take_events();
            if self.has_new_spec() {
                self.activate();
                self.has_applied_ahead = true;
            }
            self.applier.applied(seen);
        }
    }

    /// Whether a spec has changed since the last sync.
    pub(super) fn is_superseded(&self) -> bool {
        self.has_applied_ahead || self.has_new_spec()
    }

    /// Takes the queued events, which include those of the returned changes.
    pub(super) fn take_events(&mut self) -> Seen {
        let seen = self.applier.seen();
        self.schemas.drain();
        self.levels.drain();
        seen
    }

    fn has_new_spec(&self) -> bool {
        self.schemas.changed.max(self.levels.changed) == Changed::Spec
    }

    fn activate(&mut self) {
        blocking::run(self.schema_count() > FEW_SCHEMAS.get(), || {
            apf::internal::activate(&self.controller, self.schemas.list(), self.levels.list());
        });
    }

    fn digest(&mut self) -> Vec<ConditionUpdate> {
        blocking::run(self.schema_count() > FEW_SCHEMAS.get(), || {
            self.controller.digest(self.schemas.list(), self.levels.list())
        })
    }
}
