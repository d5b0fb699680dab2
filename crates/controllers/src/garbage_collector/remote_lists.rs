//! Lists the objects with owners on aggregated API servers, and decides how long a failing list is awaited.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use delegation::aggregation::Remote;
use delegation::internal::{ContentError, RemoteNamespace};
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::{Client, preferred};

/// After failing for this long, a list is left out for as long. Kubernetes' collector also goes on
/// without a resource that it cannot list.
const PATIENCE: Duration = Duration::from_secs(30);

/// A resource that Kubernetes' collector would watch.
pub(super) struct Source {
    pub(super) api_service: String,
    pub(super) plural: String,
    remote: Arc<Remote>,
}

impl Source {
    pub(super) fn at<'a>(&'a self, client: &'a Client, namespace: &'a str) -> RemoteNamespace<'a> {
        at(client, &self.remote, namespace)
    }
}

fn at<'a>(client: &'a Client, remote: &'a Remote, name: &'a str) -> RemoteNamespace<'a> {
    RemoteNamespace { remote, services: &*client.catalog, user: client.author.user(), name }
}

/// An object on an aggregated API server.
#[derive(Clone)]
pub(super) struct RemoteObject {
    pub(super) source: Arc<Source>,
    pub(super) value: Value,
}

/// The APIServices and plurals of the resources in which an owner waits for dependents.
pub(super) type Holders = BTreeSet<(String, String)>;

/// An APIService that must be asked, but cannot be.
#[derive(Debug, thiserror::Error)]
#[error("cannot list the dependents behind the APIService {0}")]
pub(super) struct Unlisted(String);

/// Failures in a row.
struct Outage {
    since: Instant,
    last: Instant,
}

impl Outage {
    fn is_awaited(&self) -> bool {
        self.last - self.since < PATIENCE
    }
}

pub(super) struct RemoteLists {
    client: Client,
    started_at: Instant,
    /// By APIService and plural.
    outages: Mutex<BTreeMap<(String, String), Outage>>,
}

impl RemoteLists {
    pub(super) fn new(client: &Client) -> Self {
        Self { client: client.clone(), started_at: Instant::now(), outages: Mutex::default() }
    }

    /// The resources that can have dependents of an owner in `namespace`, in their preferred versions.
    pub(super) fn sources(
        &self,
        namespace: &str,
        holders: &Holders,
    ) -> Result<Vec<Source>, Unlisted> {
        let client = &self.client;
        let Some(aggregator) = &client.aggregator else { return Ok(Vec::new()) };
        let (served, listing) = (client.served(), aggregator.listing());
        let (mut sources, mut seen) = (Vec::new(), BTreeSet::new());
        for (name, api_service) in preferred::aggregated_versions(&served) {
            let remote = listing.remote(&name);
            let plurals = remote.and_then(|it| at(client, it, namespace).collectable());
            let Some((remote, plurals)) = remote.zip(plurals) else {
                // After a restart, an available server has not been checked yet.
                let is_unchecked =
                    self.started_at.elapsed() < PATIENCE && is_available(&api_service);
                if is_unchecked || holders.iter().any(|(holder, _)| *holder == name) {
                    return Err(Unlisted(name));
                }
                continue;
            };
            let group = api_service.member("spec").text("group");
            for plural in plurals {
                if seen.insert((group.to_owned(), plural.clone()))
                    && !preferred::is_local(client, &served, group, &plural)
                {
                    sources.push(Source {
                        api_service: name.clone(),
                        plural,
                        remote: Arc::clone(remote),
                    });
                }
            }
        }
        Ok(sources)
    }

    pub(super) async fn list(
        &self,
        sources: Vec<Source>,
        namespace: &str,
        holders: &Holders,
    ) -> Result<Vec<RemoteObject>, Unlisted> {
        let mut lists = Vec::new();
        for source in sources {
            lists.push(self.list_one(Arc::new(source), namespace, holders));
        }
        let mut objects = Vec::new();
        for list in join_all(lists).await {
            objects.extend(list?);
        }
        Ok(objects)
    }

    async fn list_one(
        &self,
        source: Arc<Source>,
        namespace: &str,
        holders: &Holders,
    ) -> Result<Vec<RemoteObject>, Unlisted> {
        let key = (source.api_service.clone(), source.plural.clone());
        let holds = holders.contains(&key);
        let is_left_out = self
            .outages
            .lock()
            .get(&key)
            .is_some_and(|outage| !outage.is_awaited() && outage.last.elapsed() < PATIENCE);
        if is_left_out && !holds {
            return Ok(Vec::new());
        }
        let since = Instant::now();
        let remote = source.at(&self.client, namespace);
        let listed = tokio::time::timeout(PATIENCE, remote.list_owned(&source.plural)).await;
        let mut outages = self.outages.lock();
        let is_awaited = match listed {
            Ok(Ok(values)) => {
                outages.remove(&key);
                let object = |value| RemoteObject { source: Arc::clone(&source), value };
                return Ok(values.into_iter().map(object).collect());
            }
            Ok(Err(ContentError::Failed(401 | 403..=405))) => false,
            Ok(Err(_)) | Err(_) => {
                let outage = outages.entry(key).or_insert(Outage { since, last: since });
                outage.last = Instant::now();
                outage.is_awaited()
            }
        };
        let error = Unlisted(source.api_service.clone());
        if is_awaited || holds {
            return Err(error);
        }
        tracing::warn!(%error, resource = source.plural, "the garbage collector goes on without them");
        Ok(Vec::new())
    }
}

fn is_available(api_service: &Value) -> bool {
    let conditions = api_service.member("status").items("conditions");
    conditions.iter().any(|it| it.text("type") == "Available" && it.text("status") == "True")
}
