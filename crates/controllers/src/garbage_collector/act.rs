//! Runs jobs: looks up owners, deletes objects, and removes owner references and finalizers. Every
//! update and deletion checks the object's uid; a deletion also checks its resourceVersion.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use api::json::Fields as _;
use api::meta::OwnerReference;
use api::status::Status;
use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};
use storage::cache::Freshness;

use super::events::{FOREGROUND, ORPHAN};
use super::graph::{Dependents, Job, ObjectRef, OwnerHistory, Task, Uid};
use super::recent_deletions::RecentDeletions;
use super::remote_lists::{RemoteLists, RemoteObject};
use super::remote_owners::RemoteOwners;
use super::remote_pass::PassResult;
use super::remote_sweep::Sweeps;
use super::verdict::{Candidate, CollectionDecision, OwnerState, judge};
use crate::Client;
use crate::client::ResourceClient;
use crate::client::authorization;
use crate::client::preferred::{PreferredClient, check_convertible, written_version};
use crate::client::write::{Write, may_deletion_wait, remove_finalizer};
use crate::error::LogCause;
use registry::Subresource;
use registry::objects::{ObjectEntry, ObjectStore, metadata};
use registry::options::DeleteOptions;
use registry::options::Propagation;
use registry::own_writes::write_needs_admission;
use registry::serving::{self, KindLocation};
use registry::write::Deletion;
use registry::write::UpdatedObject;
use tuning::Tunable;

const FIELD_MANAGER: &str = "kube-controller-manager";
/// The source component of `OwnerRefInvalidNamespace` events.
const REPORTER: &str = "garbage-collector-controller";
/// The most Events that are recorded for one object at a time. Each Event repeats the object's
/// name, which can be long. Kubernetes' event recorder also drops longer bursts about one object.
const EVENTS_MAX: usize = 25;
/// How many dependents of one owner are orphaned concurrently.
const CONCURRENCY: Tunable = Tunable::new(16);

/// The result of a job.
pub(super) enum Outcome {
    Done,
    /// Repeat the task at once, with the current state of the graph.
    Again,
    /// Repeat the task after listing the dependents on aggregated API servers.
    NeedsSurvey,
    /// A pass over the aggregated API servers has listed their objects. Its writes follow.
    Listed(Vec<RemoteObject>),
    /// A pass over the aggregated API servers has made its writes.
    Passed(PassResult),
    /// Retry soon.
    Failed(LogCause),
    /// An owner cannot be looked up or is on an aggregated API server, or the object's resource is
    /// not served. The task is repeated later.
    Undecided {
        /// The owners whose kind is served by an aggregated API server.
        aggregated: Vec<Uid>,
        /// The first owner that cannot be looked up.
        unknown: Option<Box<OwnerReference>>,
    },
    /// Some owners were not found in the object's namespace.
    OwnersMissing(Box<MissingOwners>),
}

/// An object some of whose owners were not found.
pub(super) struct MissingOwners {
    pub(super) namespace: String,
    pub(super) owners: Vec<MissingOwner>,
    object: Value,
}

/// An owner that is not in the namespace of its dependent.
pub(super) type MissingOwner = OwnerReference;

/// The stores of dependents, by key prefix.
pub(super) type StoresByPrefix = BTreeMap<Arc<str>, Arc<ObjectStore>>;

pub(super) struct Actor {
    pub(super) client: Client,
    pub(super) remote_owners: Arc<RemoteOwners>,
    pub(super) remote_lists: RemoteLists,
    pub(super) sweeps: Sweeps,
    pub(super) recent_deletions: RecentDeletions,
}

impl Actor {
    pub(super) fn new(client: &Client) -> Self {
        Self {
            client: client.clone(),
            remote_owners: RemoteOwners::new(client),
            remote_lists: RemoteLists::new(client),
            sweeps: Sweeps::default(),
            recent_deletions: RecentDeletions::default(),
        }
    }

    pub(super) async fn perform(
        &self,
        task: &Task,
        job: &Job,
        store: Arc<ObjectStore>,
        stores: StoresByPrefix,
    ) -> Outcome {
        let uid = task.uid();
        let Some(resource_client) = PreferredClient::of(&self.client, &store) else {
            return Outcome::Undecided { aggregated: Vec::new(), unknown: None };
        };

        let done = match job {
            Job::Check { object_ref, dependents, history } => {
                self.check(&resource_client, uid, object_ref, *dependents, history).await
            }
            Job::Finish { object_ref } => {
                change(&resource_client, uid, object_ref, |it| remove_finalizer(it, FOREGROUND))
                    .await
                    .map(|()| Outcome::Done)
            }
            Job::Orphan { object_ref, dependents } => {
                self.orphan(&resource_client, uid, object_ref, dependents, &stores).await
            }
        };
        done.unwrap_or_else(|status| Outcome::Failed(LogCause::from(&status)))
    }

    /// Whether a webhook or policy may delay or deny the collector's writes to an object.
    pub(super) fn needs_admission(&self, store: &Arc<ObjectStore>, object_ref: &ObjectRef) -> bool {
        let object = (&*object_ref.namespace, &*object_ref.name);
        PreferredClient::of(&self.client, store).is_some_and(|it| {
            write_needs_admission(&it.context("", object))
                || may_deletion_wait(&self.client, &it.resource, object)
        })
    }

    async fn check(
        &self,
        resource_client: &PreferredClient<'_>,
        uid: &Uid,
        object_ref: &ObjectRef,
        dependents: Dependents,
        history: &OwnerHistory,
    ) -> Result<Outcome, Status> {
        let Some(live) = live(&resource_client.store, object_ref).await? else {
            return Ok(Outcome::Done);
        };
        let found = &live.object.metadata;
        if *found.uid != **uid {
            return Ok(Outcome::Done);
        }

        let mut owners = Vec::new();
        for owner in &found.owner_references {
            let uid = Uid::from(owner.uid.as_str());
            let deleted = history.deleted.get(&uid);
            let is_deleted =
                deleted.is_some_and(|it| it.was_found_by(owner, &object_ref.namespace));
            let state = match self.look_up(owner, &object_ref.namespace).await? {
                OwnerState::Unknown if is_deleted => OwnerState::Absent,
                state => state,
            };
            let state = history.state_of(&uid, state);
            owners.push((uid, state));
        }

        let candidate = Candidate {
            is_terminating: found.deletion_timestamp.is_some(),
            propagation: propagation_of(&found.finalizers),
            dependents,
        };
        let missing = found.owner_references.iter().zip(&owners);
        let missing = missing.filter(|(_, (_, state))| {
            matches!(state, OwnerState::Absent | OwnerState::Unresolvable)
        });
        let missing: Vec<MissingOwner> = missing.map(|(owner, _)| owner.clone()).collect();

        match judge(candidate, &owners) {
            CollectionDecision::Keep => {}
            CollectionDecision::Survey => return Ok(Outcome::NeedsSurvey),
            CollectionDecision::Recheck => {
                let unknown = owners.iter().position(|(_, state)| *state == OwnerState::Unknown);
                let aggregated = owners.into_iter().filter(|(_, it)| *it == OwnerState::Aggregated);
                return Ok(Outcome::Undecided {
                    aggregated: aggregated.map(|(uid, _)| uid).collect(),
                    unknown: unknown.map(|at| Box::new(found.owner_references[at].clone())),
                });
            }
            CollectionDecision::Release(owners) => {
                release(resource_client, uid, object_ref, &owners).await?;
            }
            CollectionDecision::Delete(propagation) => {
                self.delete(resource_client, &live, propagation).await?;
            }
            CollectionDecision::BreakCycle => {
                self.break_cycle(resource_client, uid, object_ref, &live).await?;
            }
        }

        if missing.is_empty() {
            return Ok(Outcome::Done);
        }
        let mut object = live.object.value(&resource_client.store.resource);
        object["apiVersion"] = json!(resource_client.resource.api_version());
        let namespace = object_ref.namespace.clone();
        Ok(Outcome::OwnersMissing(Box::new(MissingOwners { namespace, owners: missing, object })))
    }

    /// Resolves an owner reference of a dependent in `namespace`.
    pub(super) async fn look_up(
        &self,
        owner: &OwnerReference,
        namespace: &str,
    ) -> Result<OwnerState, Status> {
        let served = self.client.served();
        // Kubernetes finds an owner whose version is spelled `/v1`, but keeps a dependent whose only
        // owner is spelled so and never existed. To be safe, such an owner never counts as missing.
        let has_empty_group = owner.api_version == "/v1";
        let api_version = if has_empty_group { "v1" } else { &owner.api_version };
        let locate = || serving::locate_owner(&served, api_version, &owner.kind);
        let (resource, store) = match locate() {
            KindLocation::Local(resource, store) => (resource, store),
            KindLocation::Aggregated(name) => {
                return Ok(self.remote_owners.state(name, owner, namespace));
            }
            KindLocation::Unserved => return Ok(OwnerState::Unknown),
        };
        if resource.described.namespaced && namespace.is_empty() {
            return Ok(OwnerState::Unresolvable);
        }

        let key = store.resource.key(namespace, &owner.name);
        let found = read(store, &key).await?;
        if found.as_ref().is_some_and(|found| found.object.is_damaged()) {
            return Ok(OwnerState::Unknown);
        }

        let owner_metadata = found.as_ref().map(|entry| &entry.object.metadata);
        let state = match owner_metadata.filter(|found| found.uid == owner.uid) {
            None if has_empty_group => OwnerState::Unknown,
            None => OwnerState::Absent,
            Some(found) => {
                let waits = found.finalizers.iter().any(|finalizer| finalizer == FOREGROUND);
                let terminating = found.deletion_timestamp.is_some();
                if terminating && waits { OwnerState::Waiting } else { OwnerState::Present }
            }
        };

        if state == OwnerState::Waiting && resource.reviewed.is_some() {
            // Kubernetes' collector watches the owner in its preferred version, and gets it in the
            // version of the owner reference. So both conversions must work.
            let watched = serving::preferred(&served, store);
            if let Some(watched) = watched.filter(|it| !Arc::ptr_eq(it, resource)) {
                check_convertible(&self.client, watched, found.as_slice()).await?;
            }
            check_convertible(&self.client, resource, found.as_slice()).await?;
        }

        if state != OwnerState::Present && !resource.is_typed() {
            // An APIService may just have moved this CRD version to an aggregated server, perhaps
            // through another replica.
            serving::catch_up(&served).await?;
            if matches!(locate(), KindLocation::Aggregated(_)) {
                return Ok(OwnerState::Aggregated);
            }
        }
        Ok(state)
    }

    /// Deletes an object. Fails with a conflict if it has changed since it was checked, so that the
    /// job is retried.
    async fn delete(
        &self,
        resource_client: &PreferredClient<'_>,
        judged: &ObjectEntry,
        propagation: Propagation,
    ) -> Result<(), Status> {
        let resource = &resource_client.resource;
        let store = &*resource_client.store;
        let found = &judged.object.metadata;
        let options = DeleteOptions {
            uid: Some(found.uid.clone()),
            resource_version: Some(judged.modified.to_string()),
            propagation: Some(propagation),
            ..DeleteOptions::default()
        };

        let user = self.client.acting_as.user();
        let target = authorization::target(resource, (&found.namespace, &found.name));
        authorization::check(&self.client, user, "delete", target).await?;
        check_convertible(&self.client, resource, std::slice::from_ref(judged)).await?;

        self.client.rules.catch_up().await?;
        let resource = written_version(&self.client, resource, store);
        let deletion = Deletion { registry: &self.client, resource, store };
        match deletion.delete(judged.key.as_str(), &found.name, &options, None).await {
            Ok(_) => Ok(()),
            Err(Status { code: 404, .. }) if is_gone(store, judged.key.as_str(), &found.uid) => {
                Ok(())
            }
            Err(status) => Err(status),
        }
    }

    /// Stops an object from blocking its owners, and deletes it in the foreground.
    async fn break_cycle(
        &self,
        resource_client: &PreferredClient<'_>,
        uid: &Uid,
        object_ref: &ObjectRef,
        judged: &ObjectEntry,
    ) -> Result<(), Status> {
        let owners = owner_uids(judged);
        unblock(resource_client, uid, object_ref, &owners).await?;
        let Some(unblocked) = live(&resource_client.store, object_ref).await? else {
            return Ok(());
        };

        // The deletion's preconditions come from this second read. So check that no user has
        // replaced, adopted or deleted the object since it was judged.
        let found = &unblocked.object.metadata;
        if *found.uid != **uid
            || found.deletion_timestamp.is_some()
            || owner_uids(&unblocked) != owners
        {
            return Err(Status::other("the object changed before it could be deleted")
                .with_loggable_message());
        }
        self.delete(resource_client, &unblocked, Propagation::Foreground).await
    }

    async fn orphan(
        &self,
        resource_client: &PreferredClient<'_>,
        uid: &Uid,
        object_ref: &ObjectRef,
        dependents: &[(Uid, ObjectRef)],
        stores: &StoresByPrefix,
    ) -> Result<Outcome, Status> {
        if resource_client.resource.reviewed.is_some() {
            // Kubernetes' collector learns of the deletion from a watch in the preferred version,
            // so it does nothing while the conversion webhook fails.
            let owner = live(&resource_client.store, object_ref).await?;
            check_convertible(&self.client, &resource_client.resource, owner.as_slice()).await?;
        }

        let releases = dependents.iter().filter_map(|(dependent, object_ref)| {
            let store = stores.get(&object_ref.prefix)?;
            let owners = std::slice::from_ref(uid);
            Some(async move {
                // Fail, so that the owner stays. Without its owner, the dependent would be deleted
                // once its resource is served again.
                let Some(resource_client) = PreferredClient::of(&self.client, store) else {
                    return Err(Status::other(format!("{} is not served", object_ref.prefix))
                        .with_loggable_message());
                };
                let key =
                    resource_client.store.resource.key(&object_ref.namespace, &object_ref.name);
                let slot = resource_client.store.cache.deletion_slot(&key);
                if let Some(slot) = slot {
                    tokio::time::sleep_until(slot).await;
                }
                release(&resource_client, dependent, object_ref, owners)
                    .await
                    .map(|()| slot.is_some())
            })
        });

        let releases: Vec<_> = releases.collect();
        let released: Vec<_> =
            stream::iter(releases).buffer_unordered(CONCURRENCY.get()).collect().await;
        let paused = released.into_iter().collect::<Result<Vec<bool>, Status>>()?;

        if paused.contains(&true) {
            // Look for dependents again. One that was created during a pause is not orphaned yet,
            // and would be deleted with its owner.
            return Ok(Outcome::Again);
        }

        change(resource_client, uid, object_ref, |it| remove_finalizer(it, ORPHAN)).await?;
        Ok(Outcome::Done)
    }

    /// Emits an `OwnerRefInvalidNamespace` event for each of the first `EVENTS_MAX` owners.
    pub(super) async fn report(&self, found: &MissingOwners, owners: &[MissingOwner]) {
        let Ok(resource_client) = ResourceClient::find(&self.client, "", "events") else {
            return;
        };
        let now = self.client.clock.timestamp();
        let nanos =
            self.client.clock.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();

        for (owner, nanos) in owners.iter().take(EVENTS_MAX).zip(nanos..) {
            let event = event(found, owner, &now.to_string(), nanos);
            let namespace = metadata::text(&event, "namespace").to_owned();
            let name = metadata::text(&event, "name").to_owned();
            let context =
                resource_client.context(FIELD_MANAGER, &namespace, &name, Subresource::NONE);
            let create = async {
                self.client.permit("create", &context).await?;
                resource_client.create_missing(&context, &event).await
            };
            if let Err(status) = create.await {
                tracing::debug!(error = status.loggable_summary(), "an event could not be written");
            } else if let Some(log) = &self.client.failure_log {
                log.event(&event, event["message"].as_str().unwrap_or_default());
            }
        }
    }
}

fn event(found: &MissingOwners, owner: &MissingOwner, now: &str, nanos: u128) -> Value {
    let metadata = &found.object["metadata"];
    let name = metadata.text("name");
    let namespace = if found.namespace.is_empty() { "default" } else { &found.namespace };

    let reference = format!(
        "[{}/{}, namespace: {}, name: {}, uid: {}]",
        owner.api_version, owner.kind, found.namespace, owner.name, owner.uid
    );
    let quoted = api::quote::go_quote(&found.namespace);

    json!({
        "metadata": { "name": format!("{name}.{nanos:x}"), "namespace": namespace },
        "involvedObject": {
            "kind": found.object["kind"],
            "namespace": found.namespace,
            "name": name,
            "uid": metadata["uid"],
            "apiVersion": found.object["apiVersion"],
        },
        "reason": "OwnerRefInvalidNamespace",
        "message": format!("ownerRef {reference} does not exist in namespace {quoted}"),
        "source": { "component": REPORTER },
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
        "type": "Warning",
        "reportingComponent": REPORTER,
    })
}

/// The propagation policy that an object's finalizers imply.
pub(super) fn propagation_of(finalizers: &[String]) -> Propagation {
    let has = |name: &str| finalizers.iter().any(|finalizer| finalizer == name);
    match (has(ORPHAN), has(FOREGROUND)) {
        (true, _) => Propagation::Orphan,
        (false, true) => Propagation::Foreground,
        (false, false) => Propagation::Background,
    }
}

async fn read(store: &ObjectStore, key: &str) -> Result<Option<ObjectEntry>, Status> {
    let found = store.cache.get(key, Freshness::Consistent).await;
    found.map_err(|error| registry::errors::read(&error))
}

async fn live(store: &ObjectStore, object_ref: &ObjectRef) -> Result<Option<ObjectEntry>, Status> {
    read(store, &store.resource.key(&object_ref.namespace, &object_ref.name)).await
}

/// Whether the object with this uid no longer exists. A 404 alone does not prove that, because
/// admission also returns 404 for a missing namespace.
fn is_gone(store: &ObjectStore, key: &str, uid: &str) -> bool {
    store.cache.peek(key).is_none_or(|entry| entry.object.metadata.uid != uid)
}

fn owner_uids(entry: &ObjectEntry) -> BTreeSet<&str> {
    entry.object.metadata.owner_references.iter().map(|owner| owner.uid.as_str()).collect()
}

/// Removes the references to `owners`.
async fn release(
    resource_client: &PreferredClient<'_>,
    uid: &Uid,
    object_ref: &ObjectRef,
    owners: &[Uid],
) -> Result<(), Status> {
    let owners: BTreeSet<&str> = owners.iter().map(AsRef::as_ref).collect();
    change(resource_client, uid, object_ref, |object| {
        let references = object["metadata"]["ownerReferences"].as_array();
        let kept = references.into_iter().flatten().filter(|reference| {
            let of = reference.text("uid");
            !owners.contains(of)
        });
        let kept: Vec<Value> = kept.cloned().collect();
        let kept = if kept.is_empty() { Value::Null } else { kept.into() };
        metadata::set(object, "ownerReferences", kept);
    })
    .await
}

/// Clears `blockOwnerDeletion` on the references to `owners`.
async fn unblock(
    resource_client: &PreferredClient<'_>,
    uid: &Uid,
    object_ref: &ObjectRef,
    owners: &BTreeSet<&str>,
) -> Result<(), Status> {
    change(resource_client, uid, object_ref, |object| {
        let references = object["metadata"]["ownerReferences"].as_array_mut();
        for reference in references.into_iter().flatten() {
            let owner = reference.text("uid");
            if owners.contains(owner) && reference["blockOwnerDeletion"] == true {
                reference["blockOwnerDeletion"] = json!(false);
            }
        }
    })
    .await
}

/// Updates the object with this uid, if it still exists.
async fn change(
    resource_client: &PreferredClient<'_>,
    uid: &Uid,
    object_ref: &ObjectRef,
    make: impl Fn(&mut Value) + Sync,
) -> Result<(), Status> {
    let client = resource_client.client;
    let mut context =
        resource_client.context(FIELD_MANAGER, (&object_ref.namespace, &object_ref.name));
    client.permit("patch", &context).await?;
    context.resource = written_version(client, context.resource, context.store);

    let another =
        || Status::not_found(resource_client.store.resource.group_resource(), &object_ref.name);
    let propose = |live: &Value| {
        if metadata::text(live, "uid") != &**uid {
            return Err(another());
        }
        let mut object = live.clone();
        make(&mut object);
        if !context.resource.is_typed()
            && context.resource.kind.version != context.store.resource.kind.version
        {
            // Kubernetes sends a patch, which applies the defaults of the request's version. The
            // object as read has only the defaults of the storage version.
            object = context.decode(object).map_err(Status::other)?.0;
        }
        Ok(UpdatedObject { object, applied: false, uid: None })
    };

    let key = || context.resource.key(context.namespace, context.name);
    match Write::Update(&propose).send(&context).await {
        Ok(()) => Ok(()),
        Err(Status { code: 404, .. }) if is_gone(context.store, &key(), uid) => Ok(()),
        Err(status) => Err(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_namespace_event_has_the_upstream_message() {
        let object = json!({ "kind": "Pod", "apiVersion": "v1",
            "metadata": { "name": "p", "namespace": "a", "uid": "1" } });
        let owner = OwnerReference {
            api_version: "apps/v1".to_owned(),
            kind: "ReplicaSet".to_owned(),
            name: "rs".to_owned(),
            uid: "2".to_owned(),
            ..OwnerReference::default()
        };
        let found =
            MissingOwners { namespace: "a".to_owned(), owners: vec![owner.clone()], object };
        let event = event(&found, &owner, "2026-01-01T00:00:00Z", 255);
        assert_eq!(event["metadata"]["name"], "p.ff");
        assert_eq!(
            event["message"],
            "ownerRef [apps/v1/ReplicaSet, namespace: a, name: rs, uid: 2] does not exist in \
             namespace \"a\""
        );
        assert_eq!(event["involvedObject"]["kind"], "Pod");
        assert_eq!(event["metadata"]["namespace"], "a");
    }

    #[test]
    fn orphan_finalizer_takes_precedence_over_foreground() {
        let of = |names: &[&str]| {
            let finalizers: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            propagation_of(&finalizers)
        };
        assert_eq!(of(&[FOREGROUND, ORPHAN]), Propagation::Orphan);
        assert_eq!(of(&[FOREGROUND]), Propagation::Foreground);
        assert_eq!(of(&["a/b"]), Propagation::Background);
    }
}
