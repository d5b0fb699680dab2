//! The aggregation layer: availability checks, discovery and proxying for APIServices.

pub(crate) mod content;
mod discovery;
mod forwarding;
mod remote;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::json::Fields as _;
use https::client::Identity;
use parking_lot::RwLock;
use serde_json::Value;

pub use self::content::{ContentError, RemoteNamespace};
pub use self::discovery::Listing;
pub use self::forwarding::{ForwardError, Sender};
pub use self::remote::Remote;

/// The aggregated API servers, according to the APIServices that were last passed to `set`.
pub struct Aggregator {
    identity: Option<Identity>,
    rejects_redirects: bool,
    listing: RwLock<Arc<Listing>>,
}

impl Aggregator {
    /// `identity` is this server's front proxy client certificate.
    #[must_use]
    pub fn new(identity: Option<Identity>, rejects_redirects: bool) -> Self {
        Self { identity, rejects_redirects, listing: RwLock::default() }
    }

    /// Replaces all APIServices. An APIService whose spec is unchanged keeps its connections and
    /// its discovery data.
    pub fn set(&self, api_services: &[Value]) {
        let before = self.listing();
        let mut listing = Listing::default();
        for api_service in api_services {
            let name = api_service.member("metadata").text("name");
            let spec = api_service.member("spec");
            let priority = listing.priorities.entry(spec.text("group").to_owned()).or_default();
            *priority = spec.int("groupPriorityMinimum").unwrap_or(0).max(*priority);
            if spec.has("service") {
                listing.remotes.insert(name.to_owned(), self.known_or_new(&before, name, spec));
            }
        }
        *self.listing.write() = Arc::new(listing);
    }

    fn known_or_new(&self, listing: &Listing, name: &str, spec: &Value) -> Arc<Remote> {
        match listing.remotes.get(name) {
            Some(known) if known.spec == *spec => Arc::clone(known),
            _ => Arc::new(Remote::new(spec.clone(), self.identity.clone(), self.rejects_redirects)),
        }
    }

    /// Returns the aggregated server of a stored APIService for a webhook call, or `None` if the
    /// server is unavailable.
    ///
    /// After a restart or a change of the spec, clients get a 503 until the first availability
    /// check, and can retry. A webhook with `failurePolicy: Ignore` would be skipped instead. So
    /// until that check, webhook calls rely on the stored `Available` condition, as in
    /// kube-apiserver.
    #[must_use]
    pub fn remote_for_webhook(&self, api_service: &Value) -> Option<Arc<Remote>> {
        let name = api_service.member("metadata").text("name");
        let remote = self.known_or_new(&self.listing(), name, api_service.member("spec"));
        let is_checked = remote.due().is_some();
        let is_available = if is_checked {
            remote.is_available()
        } else {
            let mut conditions = api_service.member("status").items("conditions").iter();
            conditions.any(|it| it.text("type") == "Available" && it.text("status") == "True")
        };
        is_available.then_some(remote)
    }

    /// The current APIServices.
    #[must_use]
    pub fn listing(&self) -> Arc<Listing> {
        Arc::clone(&self.listing.read())
    }

    /// The plural of a kind on an available aggregated API server, and whether it is namespaced.
    #[must_use]
    pub fn resource_of_kind(
        &self,
        api_service: &str,
        is_kind: &dyn Fn(&str) -> bool,
    ) -> Option<(String, bool)> {
        self.listing().remote(api_service)?.resource_of_kind(is_kind)
    }
}

/// The aggregated API servers, by APIService name.
type Remotes = BTreeMap<String, Arc<Remote>>;
