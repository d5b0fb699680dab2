//! Lists the objects with owners on aggregated API servers.
//!
//! Kubernetes' collector waits only for the dependents that it has seen. So the last list of a resource
//! stands in for one that fails, and a server that is down holds up no other owner.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use delegation::aggregation::Remote;
use delegation::internal::RemoteNamespace;
use futures_util::future::join_all;
use https::internal::LogLimit;
use parking_lot::Mutex;
use registry::objects::metadata;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use super::{RECHECK, RETRY};
use crate::{Client, preferred};

/// How long a deletion waits for all pages of a list.
const DELETION_TIMEOUT: Duration = Duration::from_secs(10);
/// The same in the background, where a slow server delays nobody.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(60);

/// A resource that Kubernetes' collector would watch.
pub(super) struct Source {
    pub(super) api_service: String,
    pub(super) plural: String,
    remote: Arc<Remote>,
    /// The group and the plural, which all versions share.
    id: (String, String),
}

impl Source {
    pub(super) fn at<'a>(&'a self, client: &'a Client, namespace: &'a str) -> RemoteNamespace<'a> {
        at(client, &self.remote, namespace)
    }
}

fn at<'a>(client: &'a Client, remote: &'a Remote, name: &'a str) -> RemoteNamespace<'a> {
    RemoteNamespace { remote, services: &*client.catalog, user: client.acting_as.user(), name }
}

/// An object on an aggregated API server.
#[derive(Clone)]
pub(super) struct RemoteObject {
    pub(super) source: Arc<Source>,
    pub(super) value: Value,
    /// Whether it is only remembered, because its server has failed since.
    pub(super) is_unreachable: bool,
}

#[derive(Default)]
struct Discovered {
    sources: Vec<Arc<Source>>,
    /// The APIServices whose resources are not known now.
    unavailable: BTreeSet<String>,
    /// Whether one of those is stored as available, as after a restart until its first check.
    is_incomplete: bool,
}

pub(super) struct RemoteLists {
    client: Client,
    known: Mutex<Vec<RemoteObject>>,
    pub(super) log_limit: LogLimit,
}

impl RemoteLists {
    pub(super) fn new(client: &Client) -> Self {
        Self { client: client.clone(), known: Mutex::default(), log_limit: LogLimit::new() }
    }

    /// The resources that can have dependents of an owner in `namespace`, in their preferred versions.
    fn discover(&self, namespace: &str) -> Discovered {
        let (client, mut found) = (&self.client, Discovered::default());
        let Some(aggregator) = &client.aggregator else { return found };
        let (served, listing) = (client.served(), aggregator.listing());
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
                    let (api_service, remote) = (name.clone(), Arc::clone(remote));
                    found.sources.push(Arc::new(Source { api_service, plural, remote, id }));
                }
            }
        }
        found
    }

    /// Lists all resources now and then, and when there is a new one, to know their objects in an outage.
    pub(super) async fn keep_refreshing(&self) -> Infallible {
        let (mut tried, mut due) = (BTreeSet::new(), Instant::now());
        loop {
            sleep(RETRY).await;
            if self.client.aggregator.as_ref().is_none_or(|it| it.listing().is_empty()) {
                self.known.lock().clear();
                continue;
            }
            let found = self.discover("");
            let ids = BTreeSet::from_iter(found.sources.iter().map(|it| it.id.clone()));
            if ids != tried || Instant::now() >= due {
                self.refresh(&found, "", REFRESH_TIMEOUT).await;
                (tried, due) = (ids, Instant::now() + RECHECK);
            }
        }
    }

    /// The objects that an owner in `namespace` may have as dependents.
    pub(super) async fn list(&self, namespace: &str) -> Vec<RemoteObject> {
        let deadline = Instant::now() + DELETION_TIMEOUT;
        let mut found = self.discover(namespace);
        while found.is_incomplete && Instant::now() < deadline {
            sleep(RETRY).await;
            found = self.discover(namespace);
        }
        for source in self.refresh(&found, namespace, DELETION_TIMEOUT).await {
            let Source { api_service, plural, .. } = &*source;
            if self.log_limit.admit(api_service).is_some() {
                tracing::warn!(
                    "cannot list the {plural} behind the APIService {api_service}, so deletions \
                     wait only for the dependents that were seen there earlier"
                );
            }
        }
        self.known.lock().iter().filter(|it| is_in(it, namespace)).cloned().collect()
    }

    /// Updates the known objects of a namespace. Returns the sources whose list has failed.
    async fn refresh(
        &self,
        found: &Discovered,
        namespace: &str,
        limit: Duration,
    ) -> Vec<Arc<Source>> {
        let mut lists = Vec::new();
        for source in &found.sources {
            lists.push(timeout(limit, async move {
                source.at(&self.client, namespace).list_owned(&source.plural).await
            }));
        }
        let lists = join_all(lists).await;

        let mut known = self.known.lock();
        let mut earlier = Vec::from_iter(known.extract_if(.., |it| is_in(it, namespace)));
        earlier.retain(|it| {
            found.unavailable.contains(&it.source.api_service)
                || found.sources.iter().any(|source| source.id == it.source.id)
        });
        let mut failed = Vec::new();
        for (source, list) in found.sources.iter().zip(lists) {
            let Ok(Ok(values)) = list else {
                failed.push(Arc::clone(source));
                continue;
            };
            earlier.retain(|it| it.source.id != source.id);
            for value in values {
                known.push(RemoteObject {
                    source: Arc::clone(source),
                    value,
                    is_unreachable: false,
                });
            }
        }
        known.extend(earlier.into_iter().map(|it| RemoteObject { is_unreachable: true, ..it }));
        failed
    }
}

fn is_in(object: &RemoteObject, namespace: &str) -> bool {
    namespace.is_empty() || metadata::text(&object.value, "namespace") == namespace
}

fn is_available(api_service: &Value) -> bool {
    let conditions = api_service.member("status").items("conditions");
    conditions.iter().any(|it| it.text("type") == "Available" && it.text("status") == "True")
}
