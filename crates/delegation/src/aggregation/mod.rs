//! The API servers that APIServices name: whether they respond, what they serve, and passing
//! requests on to them.

mod discovery;
mod forwarding;
mod remote;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::json::Fields as _;
use https::client::Identity;
use parking_lot::RwLock;
use serde_json::Value;

pub use self::discovery::Listing;
pub use self::forwarding::{ForwardError, Sender};
pub use self::remote::Remote;

/// The aggregated API servers, as this replica has last seen them.
pub struct Aggregator {
    identity: Option<Identity>,
    rejects_redirects: bool,
    listing: RwLock<Arc<Listing>>,
}

impl Aggregator {
    /// `identity` is the certificate by which they know this server as a front proxy.
    #[must_use]
    pub fn new(identity: Option<Identity>, rejects_redirects: bool) -> Self {
        Self { identity, rejects_redirects, listing: RwLock::default() }
    }

    /// Takes all APIServices. One whose spec is unchanged keeps its connections and what it serves.
    pub fn set(&self, api_services: &[Value]) {
        let (before, mut listing) = (self.listing(), Listing::default());
        for api_service in api_services {
            let (name, spec) =
                (api_service.member("metadata").text("name"), api_service.member("spec"));
            let priority = listing.priorities.entry(spec.text("group").to_owned()).or_default();
            *priority = spec.int("groupPriorityMinimum").unwrap_or(0).max(*priority);
            if spec.has("service") {
                let known = before.remotes.get(name).filter(|remote| remote.spec == *spec).cloned();
                let new = || {
                    Arc::new(Remote::new(
                        spec.clone(),
                        self.identity.clone(),
                        self.rejects_redirects,
                    ))
                };
                listing.remotes.insert(name.to_owned(), known.unwrap_or_else(new));
            }
        }
        *self.listing.write() = Arc::new(listing);
    }

    /// The present state.
    #[must_use]
    pub fn listing(&self) -> Arc<Listing> {
        Arc::clone(&self.listing.read())
    }
}

/// By the name of the APIService.
type Remotes = BTreeMap<String, Arc<Remote>>;
