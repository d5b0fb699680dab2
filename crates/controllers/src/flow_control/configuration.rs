//! Applies changes of the stored FlowSchemas and priority levels to flow control, incrementally.
//!
//! Changes are also applied while `Dangling` conditions are being written, so a request that waits
//! for a change does not wait for those writes.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use apf::config::ConditionUpdate;
use apf::controller::{FlowController, IncrementalConfig};
use api::flowcontrol::v1::{FlowSchema, FlowSchemaSpec, FlowSchemaStatus};
use api::meta::ObjectMeta;
use registry::blocking;
use serde::Deserialize;
use storage::cache::Freshness;
use tuning::Tunable;

use super::CountWatch;
use super::counted_watch::CountedWatch;
use crate::Client;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::informer::InformerEvent;
use crate::informer::in_force::{Applier, InForce};

/// With more FlowSchemas than this, applying a change of a priority level counts as blocking work.
const FEW_SCHEMAS: Tunable = Tunable::new(500);
/// If the changed objects have more bytes than this in total, applying them counts as blocking
/// work.
const FEW_BYTES: Tunable = Tunable::new(256 * 1024);

pub(super) struct Configuration {
    schemas: CountedWatch,
    levels: CountedWatch,
    config: IncrementalConfig,
    applier: Applier,
    /// The names of the FlowSchemas whose `Dangling` condition may be outdated.
    unchecked: BTreeSet<String>,
    /// Whether a change was applied since the last [`Self::take_unchecked`].
    has_changed: bool,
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
        // All caches advance together, so waiting for one of them is enough.
        schemas.store.cache.wait_until(Freshness::Consistent).await?;

        let mut configuration = Self {
            schemas: CountedWatch::new(schemas, count),
            levels: CountedWatch::new(levels, count),
            config: IncrementalConfig::new(controller),
            applier: in_force.follow("FlowSchemas and priority levels", &stores),
            unchecked: BTreeSet::new(),
            has_changed: false,
        };
        configuration.apply_events();
        Ok(configuration)
    }

    /// Takes the names of the FlowSchemas whose condition may be outdated.
    pub(super) fn take_unchecked(&mut self) -> Vec<String> {
        self.apply_events();
        self.has_changed = false;
        std::mem::take(&mut self.unchecked).into_iter().collect()
    }

    /// The conditions to write for these FlowSchemas. A write can fail or be postponed, so each
    /// FlowSchema that needs one is checked again after the next [`Self::take_unchecked`].
    pub(super) fn condition_updates(&mut self, names: &[String]) -> Vec<ConditionUpdate> {
        self.apply_events();
        let updates: Vec<_> =
            names.iter().filter_map(|name| self.config.condition_update(name)).collect();
        self.unchecked.extend(updates.iter().map(|update| update.flow_schema_name.clone()));
        updates
    }

    /// Applies events until the conditions must be checked again.
    pub(super) async fn changed(&mut self) {
        while !self.has_changed {
            self.wait_for_events().await;
            tasks::delay_in_tests().await;
            self.apply_events();
        }
    }

    /// Awaits other work, and meanwhile applies events.
    pub(super) async fn serve_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                output = &mut work => return output,
                () = self.wait_for_events() => self.apply_events(),
            }
        }
    }

    /// Waits until there may be events to apply, and removes a deleted level that becomes idle.
    async fn wait_for_events(&mut self) {
        tokio::select! {
            () = self.schemas.ready() => {}
            () = self.levels.ready() => {}
            () = self.applier.wanted() => {}
            () = self.config.controller().unwanted_level_idle() => self.apply(),
        }
    }

    /// Applies the queued events, and releases the requests that wait for them.
    fn apply_events(&mut self) {
        let seen = self.applier.seen();
        let schema_events = self.schemas.drain();
        let level_events = self.levels.drain();

        let entries = schema_events.iter().chain(&level_events).flat_map(InformerEvent::entries);
        let bytes: usize = entries.map(|entry| entry.bytes).sum();
        let is_long = bytes > FEW_BYTES.get()
            || (!level_events.is_empty() && self.schemas.object_count() > FEW_SCHEMAS.get());
        blocking::run(is_long, || {
            self.record(&schema_events, &level_events);
            if self.config.has_changes() {
                self.apply();
            }
        });
        self.applier.applied(seen);
    }

    fn record(&mut self, schema_events: &[InformerEvent], level_events: &[InformerEvent]) {
        for event in schema_events {
            if matches!(event, InformerEvent::All(..)) {
                self.config.clear_schemas();
            }
            for (name, schema) in self.schemas.decode::<SchemaFields>(event) {
                self.config.set_schema(name, schema.map(FlowSchema::from));
            }
        }
        for event in level_events {
            if matches!(event, InformerEvent::All(..)) {
                self.config.clear_levels();
            }
            for (name, level) in self.levels.decode(event) {
                self.config.set_level(name, level);
            }
        }
    }

    fn apply(&mut self) {
        self.unchecked.extend(self.config.apply());
        self.has_changed = true;
    }
}

/// The fields of a FlowSchema that flow control reads. Decoding and keeping `managedFields` would
/// cost more than all of these.
#[derive(Default, Deserialize)]
#[serde(default)]
struct SchemaFields {
    metadata: SchemaIdentity,
    spec: FlowSchemaSpec,
    status: FlowSchemaStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SchemaIdentity {
    name: String,
    uid: String,
}

impl From<SchemaFields> for FlowSchema {
    fn from(fields: SchemaFields) -> Self {
        let SchemaFields { metadata: SchemaIdentity { name, uid }, spec, status } = fields;
        let metadata = ObjectMeta { name, uid, ..ObjectMeta::default() };
        Self { metadata, spec, status, ..Self::default() }
    }
}
