//! Applies changes of FlowSchemas and priority levels, and maintains the Dangling condition.
//!
//! Contention: applying a change holds the lock that covers all priority levels, for one pass over
//! the levels and the changed FlowSchemas. A change of a priority level visits all FlowSchemas. So
//! does the rare change that must copy the configuration because a request still reads it.

use std::sync::Arc;
use std::time::Duration;

use apf::config::ConditionUpdate;
use apf::controller::FlowController;
use apf::status_writes::{FIELD_MANAGER, JITTER_SECONDS, StatusWriteLimiter};
use futures_util::future::join_all;
use serde_json::json;
use tasks::Backoff;
use tokio::time::Instant;

use super::CountWatch;
use super::configuration::Configuration;
use crate::Client;
use crate::Starting;
use crate::client::ResourceClient;
use crate::client::write::{Write, unless_gone};
use crate::error::Error;
use crate::informer::in_force::InForce;
use crate::runtime::sleep_until;
use registry::Subresource;
use tuning::Tunable;

/// The bounds of the backoff after failures.
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(8 * 3600);

/// Conditions written per batch.
const WRITES_AT_A_TIME: Tunable = Tunable::new(16);

/// Applies the configuration, now and after every change.
pub fn start<'a>(
    client: &'a Client,
    controller: Arc<FlowController>,
    count: CountWatch<'a>,
    in_force: &'a InForce,
) -> Starting<'a> {
    Box::pin(async move {
        let mut consumer = Consumer {
            configuration: Configuration::new(client, controller, count, in_force).await?,
            schemas: ResourceClient::of(client, "flowschemas")?,
            status_writes: StatusWriteLimiter::default(),
            failures: 0,
        };

        let mut retry = if client.postpones_writes() {
            // The stored webhooks and policies must see these writes, so leave them to the task below,
            // which waits until they are loaded.
            Some(Duration::ZERO)
        } else {
            consumer.run().await
        };

        let rules = Arc::clone(&client.rules);
        let user = client.acting_as;
        tokio::spawn(client.until_stopped(async move {
            rules.wait_for_start().await;
            loop {
                let again = retry.map(|after| Instant::now() + after);
                tokio::select! {
                    () = consumer.configuration.changed() => {}
                    () = sleep_until(again) => {}
                }
                retry = user.writes(consumer.run()).await;
            }
        }));
        Ok(())
    })
}

struct Consumer {
    configuration: Configuration,
    schemas: ResourceClient,
    status_writes: StatusWriteLimiter,
    failures: u32,
}

impl Consumer {
    /// Writes the outdated conditions. Returns the delay after which to retry, if any.
    async fn run(&mut self) -> Option<Duration> {
        let names = self.configuration.take_unchecked();
        match self.write_conditions(&names).await {
            Ok(None) => {
                self.failures = 0;
                None
            }
            Ok(again) => again,
            Err(error) => {
                tracing::error!(%error, "the flow control configuration could not be handled");
                let pause = Backoff { first: BACKOFF_MIN, max: BACKOFF_MAX }.pause(self.failures);
                self.failures = self.failures.saturating_add(1);
                Some(pause)
            }
        }
    }

    async fn write_conditions(&mut self, names: &[String]) -> Result<Option<Duration>, Error> {
        let mut errors = Vec::new();
        let mut again_after = None;
        let jitter = jitter_seconds();
        for names in names.chunks(WRITES_AT_A_TIME.get()) {
            let updates = self.configuration.condition_updates(names);
            let writes = self.status_writes.plan(Instant::now().into_std(), updates, jitter);
            if writes.again_after.is_some() {
                crate::runtime::hot_loops::warn_of_flow_schemas();
            }
            again_after = again_after.or(writes.again_after);

            // Concurrent, so that the writes share a disk sync.
            let all = writes.now.iter().map(|update| write_condition(&self.schemas, update));
            let written = self.configuration.serve_during(join_all(all)).await;
            for (update, written) in writes.now.iter().zip(written) {
                if let Err(error) = written {
                    let failed = "failed to set a status.condition for FlowSchema";
                    errors.push(Error::of_object(failed, &update.flow_schema_name, error));
                }
            }
        }

        if errors.is_empty() { Ok(again_after) } else { Err(Error::Several(errors)) }
    }
}

async fn write_condition(schemas: &ResourceClient, update: &ConditionUpdate) -> Result<(), Error> {
    let name = &update.flow_schema_name;
    let mut context = schemas.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    context.options.names_manager = true;
    let now = schemas.client.clock.timestamp();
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
    Ok(unless_gone(Write::Apply(&applied).send(&context).await)?)
}

fn jitter_seconds() -> u64 {
    fastrand::u64(..JITTER_SECONDS)
}
