//! `--watch-lag`: when a change is due at the watches of clients.
//!
//! Only the watch handler asks. The server's own controllers, admission and authorization read the
//! caches, which do not lag.

mod commits;
mod names;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use registry::catalog::{Catalog, Served};
use registry::resources::Resource;
use storage::Revision;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::commits::Commits;
use crate::settings::config::{Lagging, Lags};

/// The lags of one server.
pub(crate) struct WatchLag {
    lags: Lags,
    catalog: Arc<Catalog>,
    commits: Arc<Mutex<Commits>>,
    /// The names in `lags` that no served resource has had yet.
    unknown: Mutex<BTreeSet<String>>,
}

/// The lag of one resource.
pub(crate) struct Delay {
    length: Duration,
    commits: Arc<Mutex<Commits>>,
}

impl Delay {
    /// When the change with this revision may be sent.
    pub(crate) fn due(&self, revision: Revision) -> Instant {
        let now = Instant::now();
        self.commits.lock().time_of(revision, now).map_or(now, |time| time + self.length)
    }
}

impl WatchLag {
    /// Follows the commits until `stop`; `None` without the flag.
    pub(crate) fn start(
        lags: &Lags,
        catalog: &Arc<Catalog>,
        stop: &CancellationToken,
    ) -> Option<Arc<Self>> {
        if lags.0.is_empty() {
            return None;
        }
        // Each cache reports the progress of the whole store.
        let store = Arc::clone(catalog.peek().stores.iter().find(|it| can_lag(&it.resource))?);
        let mut reached = store.cache.progress();
        let names = lags.0.iter().filter_map(|lag| match &lag.resources {
            Lagging::Named(name) => Some(name.clone()),
            Lagging::All | Lagging::BuiltIn => None,
        });
        let lag = Arc::new(Self {
            lags: lags.clone(),
            catalog: Arc::clone(catalog),
            commits: Arc::new(Mutex::new(Commits::after(reached))),
            unknown: Mutex::new(names.collect()),
        });
        tracing::warn!("watches lag: --watch-lag={lags}");
        let following = Arc::clone(&lag);
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            let mut served = None;
            while store.cache.wait_for(Revision(reached.0 + 1)).await.is_ok() {
                reached = store.cache.progress();
                following.commits.lock().note(reached, Instant::now());
                // A CRD may be gone again by the end. Its status is written once it is served.
                let now = following.catalog.now();
                if served.as_ref().is_none_or(|before| !Arc::ptr_eq(before, &now)) {
                    following.note_names(served.insert(now));
                }
            }
        }));
        Some(lag)
    }

    /// The lag of a resource's watches, if they have one.
    pub(crate) fn delay_of(&self, resource: &Resource) -> Option<Delay> {
        let served = self.catalog.now();
        self.note_names(&served);
        let length = names::delay(&self.lags, resource, &served.resources);
        (can_lag(resource) && !length.is_zero())
            .then(|| Delay { length, commits: Arc::clone(&self.commits) })
    }

    fn note_names(&self, served: &Served) {
        let lagging = || served.resources.iter().filter(|resource| can_lag(resource));
        self.unknown.lock().retain(|name| !lagging().any(|it| names::is_name_of(name, it)));
    }

    /// For the end of the server: without a warning, a typo would pass for a clean run.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.note_names(&self.catalog.now());
        let warning = |name| {
            format!("--watch-lag had no effect on {name:?}: no such resource was ever served")
        };
        self.unknown.lock().iter().map(warning).collect()
    }
}

/// Faults steer a test, and their store has revisions of its own.
fn can_lag(resource: &Resource) -> bool {
    !(resource.is_typed() && resource.kind.group == rehearsal::GROUP)
}
