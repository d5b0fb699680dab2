//! Lists the objects with owners on aggregated API servers.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use delegation::aggregation::Remote;
use delegation::internal::{ContentError, RemoteNamespace};
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{Instant, MissedTickBehavior};

use super::{RECHECK, RETRY};
use crate::{Client, preferred};

/// For all pages of one list.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// A resource that Kubernetes' collector would watch.
pub(super) struct Source {
    pub(super) api_service: String,
    pub(super) plural: String,
    remote: Arc<Remote>,
    /// The uid of the APIService, and the plural.
    id: (String, String),
    is_being_deleted: bool,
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

pub(super) struct RemoteLists {
    client: Client,
    /// The uids of the APIServices whose current outage is in the log.
    logged: Mutex<BTreeSet<String>>,
    /// The ids of the sources whose list has ever succeeded.
    listed: Mutex<BTreeSet<(String, String)>>,
}

impl RemoteLists {
    pub(super) fn new(client: &Client) -> Self {
        Self { client: client.clone(), logged: Mutex::default(), listed: Mutex::default() }
    }

    /// The resources that can have dependents of an owner in `namespace`, in their preferred versions.
    /// `holders` is `None` if no deletion asks. Unavailable servers are then skipped.
    fn sources(&self, namespace: &str, holders: Option<&Holders>) -> Result<Vec<Source>, Unlisted> {
        let client = &self.client;
        let Some(aggregator) = &client.aggregator else { return Ok(Vec::new()) };
        let (served, listing) = (client.served(), aggregator.listing());
        let (mut sources, mut seen) = (Vec::new(), BTreeSet::new());
        for (name, api_service) in preferred::aggregated_versions(&served) {
            let metadata = api_service.member("metadata");
            let remote = listing.remote(&name);
            let plurals = remote.and_then(|it| at(client, it, namespace).collectable());
            let Some((remote, plurals)) = remote.zip(plurals) else {
                let Some(holders) = holders else { continue };
                // After a restart, an available server has not been checked yet.
                if is_available(&api_service) || holders.iter().any(|(holder, _)| *holder == name) {
                    return Err(Unlisted(name));
                }
                // The foreground deletion of an APIService must not wait for its own server.
                if !metadata.has("deletionTimestamp")
                    && remote.is_some_and(|it| at(client, it, namespace).had_collectable())
                {
                    self.log_outage(&name, metadata.text("uid"));
                    return Err(Unlisted(name));
                }
                continue;
            };
            self.logged.lock().remove(metadata.text("uid"));
            let group = api_service.member("spec").text("group");
            for plural in plurals {
                if seen.insert((group.to_owned(), plural.clone()))
                    && !preferred::is_local(client, &served, group, &plural)
                {
                    sources.push(Source {
                        api_service: name.clone(),
                        id: (metadata.text("uid").to_owned(), plural.clone()),
                        is_being_deleted: metadata.has("deletionTimestamp"),
                        plural,
                        remote: Arc::clone(remote),
                    });
                }
            }
        }
        Ok(sources)
    }

    fn log_outage(&self, name: &str, uid: &str) {
        if self.logged.lock().insert(uid.to_owned()) {
            tracing::warn!(
                "foreground and orphaning deletions wait until the APIService {name} is available \
                 or deleted, because its server may have dependents"
            );
        }
    }

    /// Lists each new resource until that succeeds once, to learn which ones Kubernetes' collector sees.
    pub(super) async fn keep_trying_new_sources(&self) -> Infallible {
        let mut tried = BTreeMap::<(String, String), Instant>::new();
        let no_holders = Holders::new();
        let mut ticks = tokio::time::interval(RETRY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let now = ticks.tick().await;
            if self.client.aggregator.as_ref().is_none_or(|it| it.listing().is_empty()) {
                continue;
            }
            tried.retain(|_, time| now < *time + RECHECK);
            let mut lists = Vec::new();
            for source in self.sources("", None).unwrap_or_default() {
                if !self.listed.lock().contains(&source.id) && !tried.contains_key(&source.id) {
                    tried.insert(source.id.clone(), now);
                    lists.push(self.list_one(Arc::new(source), "", &no_holders));
                }
            }
            join_all(lists).await;
        }
    }

    pub(super) async fn list(
        &self,
        namespace: &str,
        holders: &Holders,
    ) -> Result<Vec<RemoteObject>, Unlisted> {
        let mut lists = Vec::new();
        for source in self.sources(namespace, Some(holders))? {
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
        let remote = source.at(&self.client, namespace);
        let listed = tokio::time::timeout(LIST_TIMEOUT, remote.list_owned(&source.plural)).await;
        let key = (source.api_service.clone(), source.plural.clone());
        // The foreground deletion of an APIService must not wait for its own server.
        let holds = holders.contains(&key)
            || (!source.is_being_deleted && self.listed.lock().contains(&source.id));
        match listed {
            Ok(Ok(values)) => {
                self.listed.lock().insert(source.id.clone());
                let object = |value| RemoteObject { source: Arc::clone(&source), value };
                Ok(values.into_iter().map(object).collect())
            }
            // Kubernetes' collector has never seen these objects either.
            Ok(Err(ContentError::Failed(403..=405))) if !holds => Ok(Vec::new()),
            Ok(Err(_)) | Err(_) => Err(Unlisted(source.api_service.clone())),
        }
    }
}

fn is_available(api_service: &Value) -> bool {
    let conditions = api_service.member("status").items("conditions");
    conditions.iter().any(|it| it.text("type") == "Available" && it.text("status") == "True")
}
