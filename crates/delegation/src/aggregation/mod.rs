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
    /// `identity` is this server's front proxy client certificate.
    #[must_use]
    pub fn new(identity: Option<Identity>, rejects_redirects: bool) -> Self {
        Self { identity, rejects_redirects, listing: RwLock::default() }
    }

    /// Replaces all APIServices. One with an unchanged spec keeps its connections and discovery.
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

    /// The current APIServices.
    #[must_use]
    pub fn listing(&self) -> Arc<Listing> {
        Arc::clone(&self.listing.read())
    }
}

/// The aggregated API servers, by APIService name.
type Remotes = BTreeMap<String, Arc<Remote>>;
