//! Lists the objects on aggregated API servers that have owner references or are terminating.
//!
//! While such a server is down, Kubernetes' collector waits only for the dependents that its watch
//! has seen. Here a deletion retries a failed list for a limited time, once per outage. After that,
//! a failed list is not retried, and deletions use the last successful list and the watch events
//! since. So apart from the time that a list takes to fail, the outage delays only owners with
//! known dependents on that server.
//!
//! A server that keeps responding with 429 is treated in the same way. It may reject a new watch
//! too, so the old watch stays open until a new one has replaced it.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use delegation::aggregation::{ContentError, Remote, RemoteNamespace};
use futures_util::TryFutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use https::log_limit::LogLimit;
use parking_lot::Mutex;
use registry::objects::metadata;
use serde_json::Value;
use tasks::Backoff;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::graph::Uid;
use super::{RECHECK, RETRY};
use crate::Client;
use crate::client::preferred;

/// How long a deletion's first attempt to list a resource waits for all pages.
const DELETION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the background refresh waits for a list. It delays no deletion, so it can wait longer.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a deletion waits for a server that fails or is unavailable.
const FAILING_SERVER_WAIT: Duration = Duration::from_secs(10);
/// How long a deletion waits for a server that is slow, or that responds with 429 while no watch
/// reports its dependents.
const BUSY_SERVER_WAIT: Duration = Duration::from_secs(30);

/// A resource on an aggregated API server that Kubernetes' collector would watch.
pub(super) struct RemoteResource {
    pub(super) api_service: String,
    pub(super) plural: String,
    remote: Arc<Remote>,
    /// The group and the plural, which all versions share.
    id: (String, String),
}

impl RemoteResource {
    pub(super) fn at<'a>(&'a self, client: &'a Client, namespace: &'a str) -> RemoteNamespace<'a> {
        at(client, &self.remote, namespace)
    }

    pub(super) fn key(&self) -> (String, String) {
        (self.api_service.clone(), self.plural.clone())
    }
}

fn at<'a>(client: &'a Client, remote: &'a Remote, name: &'a str) -> RemoteNamespace<'a> {
    RemoteNamespace { remote, services: &*client.catalog, user: client.acting_as.user(), name }
}

/// An object on an aggregated API server.
#[derive(Clone)]
pub(super) struct RemoteObject {
    pub(super) source: Arc<RemoteResource>,
    pub(super) value: Value,
    /// Whether the object is known only from an earlier list or a watch, because the latest list
    /// failed.
    pub(super) is_unreachable: bool,
    /// Whether the latest list of the object's resource failed with a 429.
    pub(super) is_throttled: bool,
}

impl RemoteObject {
    pub(super) fn new(source: &Arc<RemoteResource>, value: Value) -> Self {
        Self { source: Arc::clone(source), value, is_unreachable: false, is_throttled: false }
    }

    pub(super) fn owners(&self) -> impl Iterator<Item = Uid> {
        let references = self.value.member("metadata").items("ownerReferences");
        references.iter().map(|reference| Uid::from(reference.text("uid")))
    }
}

#[derive(Default)]
struct Discovered {
    sources: Vec<Arc<RemoteResource>>,
    /// The APIServices whose resources are not known now.
    unavailable: BTreeSet<String>,
    /// Whether one of the `unavailable` APIServices still has `Available=True` in its stored
    /// status, as happens between a restart and its first check.
    is_incomplete: bool,
}

#[derive(Debug, thiserror::Error)]
enum ListError {
    #[error("the list timed out")]
    TimedOut,
    #[error(transparent)]
    Failed(#[from] ContentError),
}

impl ListError {
    fn is_throttling(&self) -> bool {
        matches!(self, Self::Failed(ContentError::Failed(429)))
    }
}

/// The objects with owner references that a watch has reported since the last refresh, by uid. Each
/// has the time of its event.
type WatchedObjects = Mutex<BTreeMap<String, (Instant, RemoteObject)>>;

#[derive(Default)]
struct ListHistory {
    has_succeeded: bool,
    /// How long a deletion has already waited without success during the current outage.
    waited: Duration,
    watched: Arc<WatchedObjects>,
    /// The task that reads the newest watch into `watched`.
    watch: Option<AbortOnDropHandle<()>>,
}

impl ListHistory {
    fn is_watched(&self) -> bool {
        self.has_succeeded && self.watch.as_ref().is_some_and(|task| !task.is_finished())
    }
}

pub(super) struct RemoteLists {
    client: Client,
    known: Mutex<Vec<RemoteObject>>,
    /// By APIService and plural.
    histories: Mutex<BTreeMap<(String, String), ListHistory>>,
    pub(super) log_limit: LogLimit,
}

impl RemoteLists {
    pub(super) fn new(client: &Client) -> Self {
        Self {
            client: client.clone(),
            known: Mutex::default(),
            histories: Mutex::default(),
            log_limit: LogLimit::new(),
        }
    }

    /// The resources that can have dependents of an owner in `namespace`, in their preferred
    /// versions.
    fn discover(&self, namespace: &str) -> Discovered {
        let client = &self.client;
        let mut found = Discovered::default();
        let aggregator = &client.aggregator;

        let served = client.served();
        let listing = aggregator.listing();
        let mut seen = BTreeSet::new();
        for (name, api_service) in preferred::aggregated_versions(&served) {
            let remote = listing.remote(&name);
            let plurals = remote.and_then(|it| at(client, it, namespace).collectable());
            let Some((remote, plurals)) = remote.zip(plurals) else {
                found.is_incomplete |= is_available(&api_service);
                found.unavailable.insert(name);
                continue;
            };
            let group = api_service.member("spec").text("group");
            for plural in plurals {
                let id = (group.to_owned(), plural.clone());
                if seen.insert(id.clone()) && !preferred::is_local(client, &served, group, &plural)
                {
                    let api_service = name.clone();
                    let remote = Arc::clone(remote);
                    found.sources.push(Arc::new(RemoteResource {
                        api_service,
                        plural,
                        remote,
                        id,
                    }));
                }
            }
        }

        found
    }

    /// Lists all aggregated resources periodically, and when the set of resources changes, so that
    /// their objects are known during an outage. `on_list` gets each successful list at once.
    pub(super) async fn keep_refreshing(
        &self,
        on_list: impl Fn(&Arc<RemoteResource>, &[Value]) + Sync,
    ) -> Infallible {
        let mut tried = BTreeSet::new();
        let mut due = Instant::now();
        let mut watches: BoxFuture<'_, Infallible> = Box::pin(pending());
        loop {
            let Err(_elapsed) = timeout(RETRY, &mut watches).await;
            if self.client.aggregator.listing().is_empty() {
                self.known.lock().clear();
                self.histories.lock().clear();
                watches = Box::pin(pending());
                tried.clear();
                continue;
            }

            let found = self.discover("");
            let ids = BTreeSet::from_iter(found.sources.iter().map(|it| it.id.clone()));
            if ids != tried || Instant::now() >= due {
                self.histories.lock().retain(|key, _| {
                    found.unavailable.contains(&key.0)
                        || found.sources.iter().any(|source| source.key() == *key)
                });

                let mut lists = Vec::new();
                for source in &found.sources {
                    let list = self.list_once(source, "", REFRESH_TIMEOUT);
                    lists.push(list.inspect_ok(|objects| on_list(source, objects)));
                }

                let began = Instant::now();
                // Each round starts new watches, which replace any that hang.
                watches = Box::pin(self.watch_all(found.sources.clone()));
                let lists = tokio::select! {
                    lists = join_all(lists) => lists,
                    never = &mut watches => match never {},
                };

                self.forget_watched_before(began, &found, &lists);
                self.remember(&found, "", lists);
                (tried, due) = (ids, Instant::now() + RECHECK);
            }
        }
    }

    /// The owners of the objects that the last lists and the watches have shown.
    pub(super) fn known_owners(&self) -> BTreeSet<Uid> {
        let mut owners =
            BTreeSet::from_iter(self.known.lock().iter().flat_map(RemoteObject::owners));
        for history in self.histories.lock().values() {
            owners.extend(history.watched.lock().values().flat_map(|(_, object)| object.owners()));
        }
        owners
    }

    /// Drops the watch events that a successful list has superseded.
    fn forget_watched_before(
        &self,
        began: Instant,
        found: &Discovered,
        lists: &[Result<Vec<Value>, ListError>],
    ) {
        let mut histories = self.histories.lock();
        for (source, list) in found.sources.iter().zip(lists) {
            if list.is_ok()
                && let Some(history) = histories.get_mut(&source.key())
            {
                history.watched.lock().retain(|_, (seen, _)| *seen >= began);
            }
        }
    }

    async fn watch_all(&self, sources: Vec<Arc<RemoteResource>>) -> Infallible {
        let mut watches = Vec::new();
        for source in &sources {
            watches.push(self.watch(source));
        }
        join_all(watches).await;
        pending().await
    }

    /// Records the dependents that appear between two lists, in case the second list fails.
    async fn watch(&self, source: &Arc<RemoteResource>) -> Infallible {
        let backoff = Backoff { first: RETRY, max: RECHECK };
        let mut pause = backoff.first;
        loop {
            if let Err(error) = self.watch_once(source).await {
                tracing::debug!(%error, resource = source.plural, "an aggregated watch has failed");
            }
            sleep(pause).await;
            pause = backoff.after(pause);
        }
    }

    /// Opens a watch in place of the former one, and waits for its end. The watch stays open if
    /// this future is dropped.
    async fn watch_once(&self, source: &Arc<RemoteResource>) -> Result<(), ContentError> {
        let watched = Arc::clone(&self.histories.lock().entry(source.key()).or_default().watched);
        let shared_source = Arc::clone(source);
        let record = move |value| record_watched(&watched, &shared_source, value);
        let events = source.at(&self.client, "").watch_owners(&source.plural, record).await?;

        let (is_open, ended) = oneshot::channel::<()>();
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            events.await;
            drop(is_open);
        }));
        self.histories.lock().entry(source.key()).or_default().watch = Some(task);
        let _closed = ended.await;
        Ok(())
    }

    /// The objects that an owner in `namespace` may have as dependents.
    pub(super) async fn list(&self, namespace: &str) -> Vec<RemoteObject> {
        let found = self.discover_with_retries(namespace).await;
        let mut lists = Vec::new();
        for source in &found.sources {
            lists.push(self.list_with_retries(source, namespace));
        }
        let lists = join_all(lists).await;
        let mut throttled = BTreeSet::new();
        for (source, list) in found.sources.iter().zip(&lists) {
            if list.as_ref().is_err_and(ListError::is_throttling) {
                throttled.insert(&source.id);
            }
        }

        let mut objects = self.watched_without_list(&found, &lists);
        self.remember(&found, namespace, lists);
        objects.retain(|object| is_in(object, namespace));
        objects.extend(self.known.lock().iter().filter(|object| is_in(object, namespace)).cloned());
        for object in &mut objects {
            object.is_throttled = throttled.contains(&object.source.id);
        }
        objects
    }

    /// Returns what the watches have seen of the resources that can no longer be listed.
    fn watched_without_list(
        &self,
        found: &Discovered,
        lists: &[Result<Vec<Value>, ListError>],
    ) -> Vec<RemoteObject> {
        let mut objects = Vec::new();
        for (key, history) in self.histories.lock().iter() {
            let mut results = found.sources.iter().zip(lists);
            let has_failed = results.any(|(source, list)| list.is_err() && source.key() == *key);
            if history.has_succeeded && (has_failed || found.unavailable.contains(&key.0)) {
                objects.extend(history.watched.lock().values().map(|(_, object)| object.clone()));
            }
        }
        objects
    }

    /// Like `discover`, but waits a limited time for servers that have just become unavailable. A
    /// single failed check makes a server unavailable, so it may be back soon.
    async fn discover_with_retries(&self, namespace: &str) -> Discovered {
        let deadline = Instant::now() + FAILING_SERVER_WAIT;
        loop {
            let found = self.discover(namespace);
            let is_late = Instant::now() >= deadline;
            let mut is_incomplete = found.is_incomplete;
            for ((api_service, _), history) in self.histories.lock().iter_mut() {
                if history.has_succeeded
                    && history.waited.is_zero()
                    && found.unavailable.contains(api_service)
                {
                    self.log_wait(api_service, FAILING_SERVER_WAIT, "it is unavailable");
                    is_incomplete = true;
                    if is_late {
                        history.waited = FAILING_SERVER_WAIT;
                    }
                }
            }
            if is_late || !is_incomplete {
                return found;
            }
            sleep(RETRY).await;
        }
    }

    async fn list_with_retries(
        &self,
        source: &RemoteResource,
        namespace: &str,
    ) -> Result<Vec<Value>, ListError> {
        let RemoteResource { api_service, plural, .. } = source;
        let began = Instant::now();
        let mut longest_wait = Duration::ZERO;
        let mut limit = DELETION_TIMEOUT;
        loop {
            let error = match self.list_once(source, namespace, limit).await {
                Ok(objects) => return Ok(objects),
                Err(error) => error,
            };

            let Some(wait) = self.wait_after(source, &error, began.elapsed(), longest_wait) else {
                if self.log_limit.admit(api_service).is_some() {
                    tracing::warn!(
                        %error,
                        "cannot list the {plural} behind the APIService {api_service}, so deletions \
                         wait only for the dependents that were seen there earlier"
                    );
                }
                return Err(error);
            };

            longest_wait = wait;
            self.log_wait(api_service, wait, &error.to_string());
            sleep(RETRY).await;
            limit = BUSY_SERVER_WAIT.saturating_sub(began.elapsed()).max(RETRY);
        }
    }

    /// Whether the resource's APIService still exists. A terminating APIService does not count,
    /// because its own deletion must not wait for its server.
    fn is_registered(&self, source: &RemoteResource) -> bool {
        let served = self.client.served();
        preferred::aggregated_versions(&served).iter().any(|(name, api_service)| {
            *name == source.api_service && !metadata::is_being_deleted(api_service)
        })
    }

    fn end_outage(&self, source: &RemoteResource) {
        let mut histories = self.histories.lock();
        let history = histories.entry(source.key()).or_default();
        history.has_succeeded = true;
        history.waited = Duration::ZERO;
    }

    /// The total time for which a deletion keeps retrying after this error, or `None` if it should
    /// give up, as when that time is used up in the current outage. `earlier_wait` is the result
    /// for the deletion's previous error, and is a lower bound.
    fn wait_after(
        &self,
        source: &RemoteResource,
        error: &ListError,
        elapsed: Duration,
        earlier_wait: Duration,
    ) -> Option<Duration> {
        if !self.is_registered(source) {
            return None;
        }

        let mut histories = self.histories.lock();
        let history = histories.entry(source.key()).or_default();
        let wait = match error {
            _ if error.is_throttling() && history.is_watched() => FAILING_SERVER_WAIT,
            ListError::TimedOut | ListError::Failed(ContentError::Failed(429)) => BUSY_SERVER_WAIT,
            // The server has never allowed this list, so Kubernetes' collector would not know the
            // objects either.
            ListError::Failed(ContentError::Failed(401 | 403..=405)) if !history.has_succeeded => {
                return None;
            }
            ListError::Failed(_) => FAILING_SERVER_WAIT,
        };

        let wait = wait.max(earlier_wait);
        if history.waited >= wait {
            return None;
        }
        if elapsed >= wait {
            history.waited = elapsed;
            return None;
        }
        Some(wait)
    }

    fn log_wait(&self, api_service: &str, wait: Duration, why: &str) {
        if self.log_limit.admit(&format!("wait for {api_service}")).is_some() {
            tracing::warn!(
                why,
                "deletions wait up to {wait:?} for the APIService {api_service}, whose server may \
                 have dependents"
            );
        }
    }

    async fn list_once(
        &self,
        source: &RemoteResource,
        namespace: &str,
        limit: Duration,
    ) -> Result<Vec<Value>, ListError> {
        let remote = source.at(&self.client, namespace);
        let listed = timeout(limit, remote.list_owned_or_terminating(&source.plural)).await;
        let objects = listed.map_err(|_| ListError::TimedOut)??;
        self.end_outage(source);
        Ok(objects)
    }

    /// Updates the known objects of a namespace, from one list for each source.
    fn remember(
        &self,
        found: &Discovered,
        namespace: &str,
        lists: Vec<Result<Vec<Value>, ListError>>,
    ) {
        let mut known = self.known.lock();
        let mut earlier = Vec::from_iter(known.extract_if(.., |it| is_in(it, namespace)));
        earlier.retain(|it| {
            found.unavailable.contains(&it.source.api_service)
                || found.sources.iter().any(|source| source.id == it.source.id)
        });

        for (source, list) in found.sources.iter().zip(lists) {
            let Ok(values) = list else { continue };
            earlier.retain(|it| it.source.id != source.id);
            for value in values {
                known.push(RemoteObject::new(source, value));
            }
        }

        known.extend(earlier.into_iter().map(|it| RemoteObject { is_unreachable: true, ..it }));
    }
}

fn record_watched(watched: &WatchedObjects, source: &Arc<RemoteResource>, value: Value) {
    let uid = metadata::text(&value, "uid").to_owned();
    if value.member("metadata").items("ownerReferences").is_empty() {
        watched.lock().remove(&uid);
    } else {
        let object = RemoteObject { is_unreachable: true, ..RemoteObject::new(source, value) };
        watched.lock().insert(uid, (Instant::now(), object));
    }
}

fn is_in(object: &RemoteObject, namespace: &str) -> bool {
    namespace.is_empty() || metadata::text(&object.value, "namespace") == namespace
}

fn is_available(api_service: &Value) -> bool {
    let conditions = api_service.member("status").items("conditions");
    conditions.iter().any(|it| it.text("type") == "Available" && it.text("status") == "True")
}
