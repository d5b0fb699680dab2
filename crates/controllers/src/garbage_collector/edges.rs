//! One relation between owners and their dependents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::graph::Uid;

/// Dependents by the uid of their owner.
#[derive(Debug, Default)]
pub(super) struct Edges {
    by_owner: BTreeMap<Uid, BTreeSet<Uid>>,
    #[cfg(test)]
    pub(super) visits: std::cell::Cell<usize>,
}

impl Edges {
    pub(super) fn insert(&mut self, owner: &Uid, dependent: &Uid) {
        self.by_owner.entry(Arc::clone(owner)).or_default().insert(Arc::clone(dependent));
    }

    pub(super) fn remove(&mut self, owner: &Uid, dependent: &Uid) {
        let Some(dependents) = self.by_owner.get_mut(owner) else { return };
        dependents.remove(dependent);
        if dependents.is_empty() {
            self.by_owner.remove(owner);
        }
    }

    pub(super) fn has(&self, owner: &Uid) -> bool {
        self.by_owner.contains_key(owner)
    }

    pub(super) fn contains(&self, owner: &Uid, dependent: &Uid) -> bool {
        self.by_owner.get(owner).is_some_and(|dependents| dependents.contains(dependent))
    }

    pub(super) fn of<'a>(&'a self, owner: &Uid) -> impl Iterator<Item = &'a Uid> + use<'a> {
        let dependents = self.by_owner.get(owner).into_iter().flatten();
        #[cfg(test)]
        let dependents = dependents.inspect(|_| self.visits.set(self.visits.get() + 1));
        dependents
    }
}
