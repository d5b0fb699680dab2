//! Implements `--watch-lag`: computes when each change may be sent to clients' watches.
//!
//! Only the watch handler applies the delay. The server's own controllers, admission and
//! authorization read the caches, which do not lag.

mod commits;
mod names;
mod owned;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use registry::catalog::{Catalog, Served};
use registry::objects::{Object, ObjectStore};
use registry::resources::Resource;
use settings::config::{Lagging, Lags};
use storage::Revision;
use storage::cache::Event;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::commits::CommitTimes;
use self::owned::{OwnershipTracker, OwnershipTrackers};
use crate::telemetry::write_record::WriteRecord;

/// The state of `--watch-lag`, which delays the events of clients' watches.
pub(crate) struct WatchLag {
    lags: Lags,
    catalog: Arc<Catalog>,
    commits: Arc<Mutex<CommitTimes>>,
    /// Tracks which resources have objects with a controller owner. `None` unless `--watch-lag`
    /// contains `owned=…`.
    ownerships: Option<OwnershipTrackers>,
    record: Option<Arc<WriteRecord>>,
    /// The resource names in `--watch-lag` that have not matched any served resource so far.
    unknown: Mutex<BTreeSet<String>>,
}

/// The `--watch-lag` delay for one resource.
pub(crate) struct ResourceLag {
    resource: Arc<Resource>,
    length: Duration,
    /// The lag that applies once an object of the resource has a controller owner, if it differs
    /// from `length`.
    owned: Option<(Duration, Arc<OwnershipTracker>)>,
    commits: Arc<Mutex<CommitTimes>>,
    record: Option<Arc<WriteRecord>>,
}

impl ResourceLag {
    /// Returns the time at which a change may be sent. If that is in the future, the delay is also
    /// recorded for `--record-writes`.
    pub(crate) fn schedule_delivery(&self, change: &Event<Object>) -> Instant {
        // Check the object's owner here too, because this watch may see the first owned object
        // before the tracker's background task does.
        let owned = self
            .owned
            .as_ref()
            .filter(|(_, ownership)| ownership.observe_and_check_owned(&change.current.object));
        let length = owned.map_or(self.length, |(length, _)| *length);
        let now = Instant::now();
        let committed = self.commits.lock().time_of(change.revision(), now);
        let Some(committed) = committed else { return now };
        if length.is_zero() {
            return now;
        }
        let due = committed + length;
        if due > now
            && let Some(record) = &self.record
        {
            record.note_held(&self.resource, change, committed, due);
        }
        due
    }
}

impl WatchLag {
    /// Spawns a task that records commit times until `stop` is cancelled. Returns `None` without
    /// `--watch-lag`.
    pub(crate) fn start(
        lags: &Lags,
        catalog: &Arc<Catalog>,
        record: Option<Arc<WriteRecord>>,
        stop: &CancellationToken,
    ) -> Option<Arc<Self>> {
        if lags.0.is_empty() {
            return None;
        }

        // Any resource's cache will do, because each one reports the revision of the whole storage
        // backend.
        let store =
            Arc::clone(catalog.peek().stores.iter().find(|store| can_lag(&store.resource))?);
        let mut reached = store.cache.progress();
        let names = lags.0.iter().filter_map(|lag| match &lag.resources {
            Lagging::Named(name) => Some(name.clone()),
            Lagging::All | Lagging::BuiltIn | Lagging::Owned => None,
        });
        let has_owned = lags.0.iter().any(|lag| lag.resources == Lagging::Owned);
        let lag = Arc::new(Self {
            lags: lags.clone(),
            catalog: Arc::clone(catalog),
            commits: Arc::new(Mutex::new(CommitTimes::after(reached))),
            ownerships: has_owned.then(|| OwnershipTrackers::until(stop.clone())),
            record,
            unknown: Mutex::new(names.collect()),
        });

        tracing::warn!("watches lag: --watch-lag={lags}");
        lag.start_ownership_trackers(&catalog.now());

        let following = Arc::clone(&lag);
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            let mut served = None;
            while store.cache.wait_for(Revision(reached.0 + 1)).await.is_ok() {
                reached = store.cache.progress();
                following.commits.lock().record_commit(reached, Instant::now());
                // Check the resource names in `--watch-lag` after every catalog change. Checking
                // only at shutdown would wrongly warn about a CRD that has been deleted by then. A
                // new CRD is not missed, because its status update wakes this loop once it is
                // served.
                let now = following.catalog.now();
                if served.as_ref().is_none_or(|before| !Arc::ptr_eq(before, &now)) {
                    following.start_ownership_trackers(&now);
                    following.mark_served_names_known(served.insert(now));
                }
            }
        }));
        Some(lag)
    }

    /// Returns the delay for watches of the resource in `store`, or `None` if they are not delayed.
    pub(crate) fn delay_of(&self, store: &Arc<ObjectStore>) -> Option<ResourceLag> {
        let resource = &store.resource;
        let served = self.catalog.now();
        self.mark_served_names_known(&served);
        let [length, if_owned] = [false, true]
            .map(|is_owned| names::delay(&self.lags, resource, is_owned, &served.resources));
        if !can_lag(resource) || (length + if_owned).is_zero() {
            return None;
        }
        let ownerships = if if_owned == length { None } else { self.ownerships.as_ref() };
        Some(ResourceLag {
            resource: Arc::clone(resource),
            length,
            owned: ownerships.map(|all| (if_owned, all.of(store))),
            commits: Arc::clone(&self.commits),
            record: self.record.clone(),
        })
    }

    /// Starts an ownership tracker for every served resource. Waiting for the first watch would
    /// miss owned objects that were deleted before it.
    fn start_ownership_trackers(&self, served: &Served) {
        if let Some(ownerships) = &self.ownerships {
            for store in served.stores.iter() {
                drop(ownerships.of(store));
            }
        }
    }

    /// Removes the names that match a served resource from `unknown`, so that they cause no
    /// warning.
    fn mark_served_names_known(&self, served: &Served) {
        let lagging = || served.resources.iter().filter(|resource| can_lag(resource));
        self.unknown
            .lock()
            .retain(|name| !lagging().any(|resource| names::is_name_of(name, resource)));
    }

    /// The warnings to log at shutdown about names in the flag that matched no resource. A typo
    /// would otherwise go unnoticed.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.mark_served_names_known(&self.catalog.now());
        let warning = |name| {
            format!("--watch-lag had no effect on {name:?}: no such resource was ever served")
        };
        self.unknown.lock().iter().map(warning).collect()
    }
}

/// Whether `--watch-lag` can apply to the resource. Fault objects are exempt, because they control
/// the test and have their own sequence of revisions.
fn can_lag(resource: &Resource) -> bool {
    !(resource.is_typed() && resource.kind.group == rehearsal::GROUP)
}
