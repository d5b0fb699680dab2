//! Carries out StorageVersionMigrations: each object of a resource gets an empty patch, which stores
//! it with the current encryption key and in the current storage version.
//!
//! Users destroy a former key once a migration has succeeded. So success is never inferred from the
//! responses to the patches. The objects are listed again, and each one's stored form is checked.
//!
//! The keys of the queue are resources, so the migrations of one resource run one after the other.

mod definition;
mod keys;
mod objects;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use api::status::Status;
use kinds::common::conditions;
use parking_lot::Mutex;
use registry::Subresource;
use registry::objects::metadata;
use registry::write::{UpdatedObject, WriteContext};
use serde_json::{Value, json};
use tokio::time::Instant;

pub use self::keys::{KeyReloadRequests, KeyReloader, KeyState};
use self::objects::{ListedObjects, Obstacle};
use crate::Client;
use crate::client::ResourceClient;
use crate::client::preferred::PreferredClient;
use crate::client::write::Write;
use crate::informer::{InformerEvent, holds};
use crate::runtime::work_queue::back_off;
use crate::runtime::{self, Attempt, Failure, Options, Outcome, Queue, Reconciler, Reconciling};

const GROUP: &str = "storagemigration.k8s.io";
const PLURAL: &str = "storageversionmigrations";
const FIELD_MANAGER: &str = "kube-controller-manager";
const RUNNING: &str = "Running";
const SUCCEEDED: &str = "Succeeded";
const FAILED: &str = "Failed";
/// A migration fails if transient obstacles keep it from making progress for this long.
const STALL_MAX: Duration = Duration::from_secs(60);
/// A longer message is cut, because validation limits the length of a condition's message.
const MESSAGE_BYTES_MAX: usize = 4096;
/// How many resources are migrated at a time.
const CONCURRENCY: usize = 5;

/// Runs the controller, if StorageVersionMigrations are served.
pub(super) fn start(client: &Client, keys: KeyReloader) {
    if let Ok(migrations) = ResourceClient::find(client, GROUP, PLURAL) {
        let options = Options::new("storage-version-migrator", |it| holds(it, GROUP, PLURAL));
        let options = Options { concurrency: CONCURRENCY, ..options };
        let migrator = Migrator { migrations, keys, stalls: Mutex::default() };
        runtime::start(client, options, Arc::new(migrator));
    }
}

/// The resource that a migration names.
#[derive(Clone, Copy)]
struct MigratedResource<'a> {
    group: &'a str,
    plural: &'a str,
}

impl<'a> MigratedResource<'a> {
    fn of(migration: &'a Value) -> Self {
        let resource = migration.member("spec").member("resource");
        Self { group: resource.text("group"), plural: resource.text("resource") }
    }

    fn queue_key(self) -> String {
        format!("{}.{}", self.plural, self.group)
    }
}

/// How far an attempt has come.
#[derive(Clone, Copy, Default)]
struct Progress {
    /// The number of listed objects; 0 before the list.
    total: usize,
    done: usize,
}

/// A migration that has met transient obstacles.
struct Stall {
    migration_uid: String,
    /// The most objects that one attempt has finished, and when that was first reached.
    most_done: usize,
    since: Instant,
}

/// Why an attempt has ended early.
enum Interruption {
    Obstacle(Obstacle),
    /// The migration's own status was not written, or the migration is gone.
    StatusWrite(Failure),
}

impl From<Obstacle> for Interruption {
    fn from(obstacle: Obstacle) -> Self {
        Self::Obstacle(obstacle)
    }
}

struct Migrator {
    migrations: ResourceClient,
    keys: KeyReloader,
    /// By the key of the queue.
    stalls: Mutex<BTreeMap<String, Stall>>,
}

impl Reconciler for Migrator {
    fn observe(&self, event: &InformerEvent, queue: &Queue) {
        for entry in event.entries() {
            let migration = entry.object.value(&self.migrations.store.resource);
            queue.add(&MigratedResource::of(&migration).queue_key());
        }
    }

    fn reconcile<'a>(&'a self, key: &'a str, attempt: &'a Attempt<'a>) -> Reconciling<'a> {
        Box::pin(async move {
            let Some(migration) = self.next_migration(key) else {
                self.stalls.lock().remove(key);
                return Ok(Outcome::Done);
            };
            if has_ended(&migration) {
                // Someone else has written the result.
                self.write_status(&migration, attempt, &set_not_running).await?;
                return Ok(Outcome::Done);
            }

            let mut progress = Progress::default();
            match Box::pin(self.migrate(&migration, attempt, &mut progress)).await {
                Ok(()) => {
                    let reason = "StorageVersionMigrationSucceeded";
                    self.finish(&migration, attempt, SUCCEEDED, reason, "Migration completed").await
                }
                Err(Interruption::Obstacle(obstacle)) => {
                    self.retry_or_fail(&migration, attempt, &obstacle, progress).await
                }
                Err(Interruption::StatusWrite(failure)) => Err(failure),
            }
        })
    }
}

impl Migrator {
    /// The resource's running migration, or else the oldest that has not begun.
    fn next_migration(&self, key: &str) -> Option<Value> {
        let mut migrations = self.migrations.client.served().objects(GROUP, PLURAL, "");
        migrations.retain(|it| {
            MigratedResource::of(it).queue_key() == key && (is_true(it, RUNNING) || !has_ended(it))
        });
        migrations.into_iter().min_by_key(|it| {
            let age =
                ["creationTimestamp", "name"].map(|field| metadata::text(it, field).to_owned());
            (!is_true(it, RUNNING), age)
        })
    }

    /// Makes one attempt at a migration. If it succeeds, no object of the resource is stale.
    async fn migrate(
        &self,
        migration: &Value,
        attempt: &Attempt<'_>,
        progress: &mut Progress,
    ) -> Result<(), Interruption> {
        let client = &self.migrations.client;
        let resource = MigratedResource::of(migration);
        if !is_true(migration, RUNNING) {
            definition::report_start(client, resource, metadata::text(migration, "name")).await?;
            let begin = |status: &mut Value, now: &str| set_running(status, "", now);
            self.write_status(migration, attempt, &begin)
                .await
                .map_err(Interruption::StatusWrite)?;
        }

        let objects = ListedObjects::read(client, &self.keys, resource).await?;
        let recorded = migration.member("status").text("resourceVersion").parse().ok();
        let checkpoint: u64 = recorded.unwrap_or(objects.list.revision.0);
        let record = |status: &mut Value, _: &str| {
            status.set_default("resourceVersion", checkpoint.to_string());
        };
        self.write_status(migration, attempt, &record).await.map_err(Interruption::StatusWrite)?;

        progress.total = objects.list.entries.len();
        for entry in objects.list.entries.iter() {
            if !self.exists(migration) {
                return Err(Interruption::StatusWrite(Failure::Outdated));
            }
            // An object that was written after the checkpoint is usually current. It is not if the
            // keys or the CRD have changed again, or if another replica has older keys.
            if objects.is_stale(entry).await || entry.modified.0 <= checkpoint {
                objects.patch(entry).await?;
            }
            progress.done += 1;
        }
        drop(objects);

        let objects = ListedObjects::read(client, &self.keys, resource).await?;
        objects.check_current().await?;
        let version = &objects.writer.store.resource.kind.version;
        Ok(definition::report_success(client, resource, version).await?)
    }

    fn exists(&self, migration: &Value) -> bool {
        let store = &self.migrations.store;
        let stored = store.cache.peek(&store.resource.key("", metadata::text(migration, "name")));
        stored.is_some_and(|it| it.object.metadata.uid == metadata::text(migration, "uid"))
    }

    /// Shows an obstacle in the migration's status: as the reason why it waits, or why it failed.
    async fn retry_or_fail(
        &self,
        migration: &Value,
        attempt: &Attempt<'_>,
        obstacle: &Obstacle,
        progress: Progress,
    ) -> Result<Outcome, Failure> {
        let Progress { total, done } = progress;
        let left = total - done;
        // A restart can take longer than `STALL_MAX`, and the migration goes on after it.
        let waits = matches!(obstacle, Obstacle::KeysNeedRestart)
            || (obstacle.is_transient() && self.stalled_for(migration, done) < STALL_MAX);
        if waits {
            let count = match left {
                0 => String::new(),
                _ => format!(", {left}/{total} objects not yet migrated"),
            };
            let details = format!("{count}; transient error: {obstacle}");
            let show = |status: &mut Value, now: &str| {
                // A migration must not count as running before its CRD has recorded the start.
                if conditions::find(status, RUNNING)["status"] == "True" {
                    set_running(status, &details, now);
                }
            };
            self.write_status(migration, attempt, &show).await?;
            let retry_at = Instant::now() + back_off(attempt.earlier_attempts);
            return Ok(Outcome::Unfinished { retry_at });
        }

        // The migration must fail even if the obstacle is that its CRD cannot be written.
        drop(
            definition::report_failure(&self.migrations.client, MigratedResource::of(migration))
                .await,
        );
        let message = match total {
            0 => obstacle.to_string(),
            _ => format!(
                "{left}/{total} not yet migrated. migration encountered unhandled error: {obstacle}"
            ),
        };
        self.finish(migration, attempt, FAILED, "StorageVersionMigrationFailed", &message).await
    }

    /// Notes that an attempt has stopped after `done` objects, and returns for how long no attempt
    /// has come further.
    fn stalled_for(&self, migration: &Value, done: usize) -> Duration {
        let uid = metadata::text(migration, "uid");
        let fresh =
            || Stall { migration_uid: uid.to_owned(), most_done: done, since: Instant::now() };
        let mut stalls = self.stalls.lock();
        let stall = stalls.entry(MigratedResource::of(migration).queue_key()).or_insert_with(fresh);
        if stall.migration_uid != uid || done > stall.most_done {
            *stall = fresh();
        }
        stall.since.elapsed()
    }

    /// Ends a migration with the condition `result`. The write's event starts the next one.
    async fn finish(
        &self,
        migration: &Value,
        attempt: &Attempt<'_>,
        result: &str,
        reason: &str,
        message: &str,
    ) -> Result<Outcome, Failure> {
        let end = |status: &mut Value, now: &str| {
            set_not_running(status, now);
            conditions::set(status, condition(result, "True", reason, message, now));
        };
        self.write_status(migration, attempt, &end).await?;
        Ok(Outcome::Done)
    }

    /// Changes a migration's status. `change` also gets the current time.
    async fn write_status(
        &self,
        migration: &Value,
        attempt: &Attempt<'_>,
        change: &(dyn Fn(&mut Value, &str) + Sync),
    ) -> Result<(), Failure> {
        let ResourceClient { client, store } = &self.migrations;
        let writer = PreferredClient::of(client, store).ok_or(Failure::Outdated)?;
        let context = writer.context(FIELD_MANAGER, ("", metadata::text(migration, "name")));
        let context = WriteContext { subresource: Subresource::STATUS, ..context };

        let now = client.clock.timestamp().to_string();
        let propose = |live: &Value| {
            let mut object = live.clone();
            if has_ended(live) {
                // A result that someone else has written meanwhile stays.
                set_not_running(object.ensure("status"), &now);
            } else {
                change(object.ensure("status"), &now);
            }
            let (object, _) = context.decode(object).map_err(Status::other)?;
            Ok(UpdatedObject { object, applied: false, uid: metadata::uid(migration) })
        };
        attempt.write(&context, Write::Update(&propose)).await
    }
}

fn is_true(migration: &Value, condition: &str) -> bool {
    conditions::find(migration.member("status"), condition)["status"] == "True"
}

fn has_ended(migration: &Value) -> bool {
    is_true(migration, SUCCEEDED) || is_true(migration, FAILED)
}

fn set_running(status: &mut Value, details: &str, now: &str) {
    let message = format!("The migration is running{details}");
    conditions::set(status, condition(RUNNING, "True", "MigrationRunning", &message, now));
}

fn set_not_running(status: &mut Value, now: &str) {
    let ended = condition(RUNNING, "False", "MigrationCompleted", "Migration completed", now);
    conditions::set(status, ended);
}

fn condition(name: &str, status: &str, reason: &str, message: &str, now: &str) -> Value {
    let message = &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)];
    json!({ "type": name, "status": status, "lastTransitionTime": now, "reason": reason,
        "message": message })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_transient_obstacle_is_shown_and_fails_the_migration_after_a_minute_unless_it_is_a_restart()
     {
        for (plural, key_state, cause, result) in [
            ("absent", KeyState::Current, "resource does not exist in discovery", FAILED),
            ("secrets", KeyState::NotReloaded, "configuration is not reloaded", FAILED),
            ("secrets", KeyState::NeedsRestart, "restart the server", RUNNING),
        ] {
            let registry = registry::testing::TestCluster::start().await.registry;
            let client = Client::for_test(registry.into());
            let (keys, requests) = KeyReloader::channel();
            tokio::spawn(requests.answer_with(move |_| async move { key_state }));
            start(&client, keys);

            let migrations = ResourceClient::find(&client, GROUP, PLURAL).unwrap();
            let resource = json!({ "group": "", "resource": plural });
            let migration =
                json!({ "metadata": { "name": "a" }, "spec": { "resource": resource } });
            let context = migrations.context("test", "", "a", Subresource::NONE);
            Write::Create(&migration).send(&context).await.unwrap();

            for (wait, shown) in
                [(STALL_MAX - Duration::from_secs(1), RUNNING), (STALL_MAX / 2, result)]
            {
                tokio::time::sleep(wait).await;
                let migration = client.served().object(GROUP, PLURAL, "", "a").unwrap();
                let condition = conditions::find(&migration["status"], shown);
                assert_eq!(condition["status"], "True", "{migration}");
                assert!(condition.text("message").contains(cause), "{migration}");
                assert!(!is_true(&migration, SUCCEEDED));
            }
        }
    }
}
