//! Remembers deleted custom resources for their dependents on aggregated API servers. The graph
//! cannot do that, because only a later list shows those dependents. By then the owner's CRD may be
//! gone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::meta::OwnerReference;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::RECHECK;
use super::deleted_owner::DeletedOwner;
use super::graph::Uid;

/// How long a deletion without known dependents is remembered. That is enough for a list that is
/// under way to time out, and for the next one to end.
const REMEMBERED_FOR: Duration = RECHECK.saturating_mul(6);

#[derive(Default)]
pub(super) struct RecentDeletions(Mutex<BTreeMap<Uid, (Instant, DeletedOwner)>>);

impl RecentDeletions {
    pub(super) fn record(&self, uid: &str, owner: DeletedOwner) {
        self.0.lock().insert(uid.into(), (Instant::now(), owner));
    }

    /// Whether the owner of a dependent in `namespace` was deleted.
    pub(super) fn has(&self, reference: &OwnerReference, namespace: &str) -> bool {
        let deleted = self.0.lock();
        let found = deleted.get(reference.uid.as_str());
        found.is_some_and(|(_, owner)| owner.was_found_by(reference, namespace))
    }

    /// See [`super::graph::Graph::doubt_deletion`].
    pub(super) fn doubt(&self, uid: &str) {
        self.0.lock().remove(uid);
    }

    /// Forgets the old deletions, except those of `owners`, which still have dependents.
    pub(super) fn expire(&self, owners: &BTreeSet<Uid>) {
        self.0.lock().retain(|uid, (at, _)| at.elapsed() < REMEMBERED_FOR || owners.contains(uid));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_old_deletion_is_remembered_only_while_it_has_dependents() {
        let deletions = RecentDeletions::default();
        let record = |uid| {
            let owner =
                DeletedOwner { kinds: Vec::new(), namespace: String::new(), name: String::new() };
            deletions.record(uid, owner);
        };
        let left_after_expiry = |owners: &[&str]| {
            deletions.expire(&owners.iter().copied().map(Uid::from).collect());
            Vec::from_iter(deletions.0.lock().keys().map(ToString::to_string))
        };
        record("old");
        record("owner");
        tokio::time::advance(REMEMBERED_FOR).await;
        record("new");

        assert_eq!(left_after_expiry(&["owner"]), ["new", "owner"]);
        assert_eq!(left_after_expiry(&[]), ["new"]);
    }
}
