//! The objects under one key of the cluster's index.

use std::collections::BTreeMap;

use crate::Id;

/// The positions in `Cluster::slots` of the objects under one index key, ordered by id. Most keys
/// have a single object, so `One` avoids a map of 600 bytes.
#[derive(Debug)]
pub(crate) enum IndexMembers {
    One(Id, usize),
    Many(BTreeMap<Id, usize>),
}

impl Default for IndexMembers {
    fn default() -> Self {
        Self::Many(BTreeMap::new())
    }
}

impl IndexMembers {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::One(..) => 1,
            Self::Many(all) => all.len(),
        }
    }

    pub(crate) fn insert(&mut self, id: Id, slot: usize) {
        match self {
            Self::Many(all) if !all.is_empty() => _ = all.insert(id, slot),
            Self::One(other, its_slot) if *other != id => {
                *self = Self::Many([(other.clone(), *its_slot), (id, slot)].into());
            }
            _ => *self = Self::One(id, slot),
        }
    }

    pub(crate) fn remove(&mut self, id: &Id) {
        match self {
            Self::One(only, _) if only == id => *self = Self::default(),
            Self::One(..) => {}
            Self::Many(all) => _ = all.remove(id),
        }
    }
}
