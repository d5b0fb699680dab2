//! Applies changes of FlowSchemas and priority levels, and maintains the Dangling condition.

use std::sync::Arc;
use std::time::Duration;

use apf::config::ConditionUpdate;
use apf::controller::FlowController;
use apf::status_writes::{FIELD_MANAGER, JITTER_SECONDS, StatusWriteLimiter};
use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use futures_util::future::join_all;
use serde_json::json;
use storage::cache::Event;
use tokio::time::Instant;

use super::CountWatch;
use super::view::View;
use crate::Client;
use crate::client::ResourceClient;
use crate::error::Error;
use registry::Subresource;
use registry::objects::Object;

/// The bounds of the backoff after failures.
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(8 * 3600);

/// Conditions written per batch. Configuration changes are checked for between batches.
const WRITES_AT_A_TIME: usize = 16;

/// The pause after a sync, per FlowSchema: a few times the sync's cost. Every sync digests all
/// FlowSchemas, which with thousands would keep a CPU busy.
const REST_PER_SCHEMA: Duration = Duration::from_micros(10);
/// There is no pause up to this many FlowSchemas.
const FEW_SCHEMAS: u32 = 500;

/// Applies the configuration, now and after every change.
pub async fn start(
    client: &Client,
    controller: Arc<FlowController>,
    count: CountWatch<'_>,
) -> Result<(), String> {
    try_start(client, controller, count).await.map_err(|error| error.to_string())
}

pub(crate) async fn try_start(
    client: &Client,
    controller: Arc<FlowController>,
    count: CountWatch<'_>,
) -> Result<(), Error> {
    let mut consumer = Consumer {
        schemas: View::new(ResourceClient::of(client, "flowschemas")?, count),
        levels: View::new(ResourceClient::of(client, "prioritylevelconfigurations")?, count),
        status_writes: StatusWriteLimiter::default(),
        controller,
        failures: 0,
    };
    let mut retry = consumer.run().await;
    let client = client.clone();
    tokio::spawn(async move {
        loop {
            let again = retry.map(|after| Instant::now() + after);
            tokio::select! {
                () = consumer.schemas.changed(schema_matters) => {}
                () = consumer.levels.changed(spec_matters) => {}
                () = consumer.controller.unwanted_level_idle() => {}
                () = sleep_until(again) => {}
                () = client.stop.cancelled() => break,
            }
            retry = consumer.run().await;
            consumer.rest().await;
        }
    });
    Ok(())
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Added, deleted, or changed in spec or status.
fn schema_matters(event: &Event<Object>) -> bool {
    changed_besides_metadata(event, |_| true)
}

/// Added, deleted, or changed in spec.
fn spec_matters(event: &Event<Object>) -> bool {
    changed_besides_metadata(event, |field| field != "status")
}

fn changed_besides_metadata(event: &Event<Object>, counts: fn(&str) -> bool) -> bool {
    let Some(previous) = &event.previous else { return true };
    if event.kind == storage::EventKind::Delete {
        return true;
    }
    let rest = |object: &Object| {
        let mut value = registry::internal::item_value(object);
        if let serde_json::Value::Object(fields) = &mut value {
            fields.retain(|name, _| name != "metadata" && counts(name));
        }
        value
    };
    rest(&previous.object) != rest(&event.current.object)
}

struct Consumer {
    schemas: View<FlowSchema>,
    levels: View<PriorityLevelConfiguration>,
    status_writes: StatusWriteLimiter,
    controller: Arc<FlowController>,
    failures: u32,
}

impl Consumer {
    /// Applies the whole configuration. Returns the delay after which to retry, if any.
    async fn run(&mut self) -> Option<Duration> {
        match self.try_run().await {
            Ok(None) => {
                self.failures = 0;
                None
            }
            Ok(again) => again,
            Err(error) => {
                tracing::error!(%error, "the flow control configuration could not be handled");
                let backoff = BACKOFF_MIN.saturating_mul(2u32.saturating_pow(self.failures));
                self.failures = self.failures.saturating_add(1);
                Some(backoff.min(BACKOFF_MAX))
            }
        }
    }

    async fn rest(&self) {
        let (schemas, _bytes) = self.schemas.resource_client.store.cache.size();
        let schemas = u32::try_from(schemas).unwrap_or(u32::MAX);
        if schemas > FEW_SCHEMAS {
            tokio::time::sleep(REST_PER_SCHEMA * schemas).await;
        }
    }

    async fn try_run(&mut self) -> Result<Option<Duration>, Error> {
        let schemas = self.schemas.list().await?;
        let levels = self.levels.list().await?;
        let updates = self.controller.digest(schemas, levels);
        self.write_conditions(updates, Instant::now()).await
    }

    async fn write_conditions(
        &mut self,
        updates: Vec<ConditionUpdate>,
        now: Instant,
    ) -> Result<Option<Duration>, Error> {
        let (mut errors, mut again_after, jitter) = (Vec::new(), None, jitter_seconds());
        for updates in updates.chunks(WRITES_AT_A_TIME) {
            let writes = self.status_writes.plan(now.into_std(), updates.to_vec(), jitter);
            if writes.again_after.is_some() {
                crate::disputes::warn_of_flow_schemas();
            }
            again_after = again_after.or(writes.again_after);
            // Concurrent, so that the writes share a disk sync.
            let written =
                join_all(writes.now.iter().map(|update| self.write_condition(update))).await;
            for (update, written) in writes.now.iter().zip(written) {
                if let Err(error) = written {
                    let failed = "failed to set a status.condition for FlowSchema";
                    errors.push(Error::of_object(failed, &update.flow_schema_name, error));
                }
            }
            if updates.len() == WRITES_AT_A_TIME && self.has_changes() {
                // The next sync sees what these events say, and finds the remaining updates.
                again_after = Some(Duration::ZERO);
                // Each write here is an event too. To sync after every batch would be quadratic.
                if self.schemas.drain(spec_matters) | self.levels.drain(spec_matters) {
                    break;
                }
            }
        }
        if errors.is_empty() { Ok(again_after) } else { Err(Error::Several(errors)) }
    }

    fn has_changes(&self) -> bool {
        self.schemas.has_changes() || self.levels.has_changes()
    }

    async fn write_condition(&self, update: &ConditionUpdate) -> Result<(), Error> {
        let name = &update.flow_schema_name;
        let context =
            self.schemas.resource_client.context(FIELD_MANAGER, "", name, Subresource::STATUS);
        let now = self.schemas.resource_client.client.clock.timestamp();
        let applied = json!({
            "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
            "kind": "FlowSchema",
            "metadata": { "name": name },
            "status": { "conditions": [{
                "type": "Dangling",
                "status": update.status,
                "lastTransitionTime": now.to_string(),
                "reason": update.reason,
                "message": update.message,
            }] },
        });
        match context.update(|live| context.applied(Some(live), &applied, true)).await {
            Ok(_) => Ok(()),
            // It was deleted meanwhile.
            Err(status) if status.code == 404 => Ok(()),
            Err(status) => Err(status.into()),
        }
    }
}

fn jitter_seconds() -> u64 {
    fastrand::u64(..JITTER_SECONDS)
}
