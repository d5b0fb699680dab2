//! A set of edges from owners to their dependents. The ownership graph has several such sets.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::graph::Uid;

/// Dependents by the uid of their owner.
#[derive(Debug, Default)]
pub(super) struct Edges {
    /// Pairs of owner and dependent. One flat set is used, because most owners have a single
    /// dependent. `None` is never stored: it sorts before all dependents of an owner, and serves as
    /// the start of a range query.
    pairs: BTreeSet<(Uid, Option<Uid>)>,
    #[cfg(test)]
    pub(super) visits: std::cell::Cell<usize>,
}

impl Edges {
    pub(super) fn insert(&mut self, owner: &Uid, dependent: &Uid) {
        self.pairs.insert(pair(owner, dependent));
    }

    pub(super) fn remove(&mut self, owner: &Uid, dependent: &Uid) {
        self.pairs.remove(&pair(owner, dependent));
    }

    pub(super) fn has(&self, owner: &Uid) -> bool {
        self.pairs.range((Arc::clone(owner), None)..).next().is_some_and(|pair| pair.0 == *owner)
    }

    pub(super) fn contains(&self, owner: &Uid, dependent: &Uid) -> bool {
        self.pairs.contains(&pair(owner, dependent))
    }

    pub(super) fn of<'a>(&'a self, owner: &Uid) -> impl Iterator<Item = &'a Uid> + use<'a> {
        let owner = Arc::clone(owner);
        let rest = self.pairs.range((Arc::clone(&owner), None)..);
        let pairs = rest.take_while(move |pair| pair.0 == owner);
        let dependents = pairs.filter_map(|pair| pair.1.as_ref());
        #[cfg(test)]
        let dependents = dependents.inspect(|_| self.visits.set(self.visits.get() + 1));
        dependents
    }
}

fn pair(owner: &Uid, dependent: &Uid) -> (Uid, Option<Uid>) {
    (Arc::clone(owner), Some(Arc::clone(dependent)))
}
