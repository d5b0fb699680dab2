//! The ownership graph and its work queue. Pure: it takes object events and returns jobs. An object
//! has at most one task of each type, which bounds the queue.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::deleted_owner::DeletedOwner;
use super::edges::Edges;

/// An object's uid.
pub(super) type Uid = Arc<str>;

/// The owners whose deletion was seen, by uid.
pub(super) type DeletedOwners = BTreeMap<Uid, Arc<DeletedOwner>>;

/// An object's resource, namespace and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectRef {
    /// The key prefix of its resource.
    pub(super) prefix: Arc<str>,
    /// Empty for cluster-scoped objects.
    pub(super) namespace: String,
    pub(super) name: String,
}

impl fmt::Display for ObjectRef {
    /// Writes the object's key in the store.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { prefix, namespace, name } = self;
        let separator = if namespace.is_empty() { "" } else { "/" };
        write!(formatter, "{prefix}{namespace}{separator}{name}")
    }
}

/// An owner reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) uid: Uid,
    /// Whether the owner's foreground deletion waits for the dependent.
    pub(super) blocks: bool,
}

/// An object's deletion state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeletionPhase {
    /// Not being deleted.
    Live,
    /// Terminating, but not waiting for the collector.
    Terminating,
    /// Waiting for its dependents to be deleted.
    Foreground,
    /// Waiting for its dependents to be orphaned.
    Orphaning,
}

/// An object as last observed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) object_ref: ObjectRef,
    pub(super) owners: Vec<Owner>,
    pub(super) phase: DeletionPhase,
}

/// Queued work for an object. The variants are in order of priority: `Orphan` and `Finish` come
/// first, because a deletion waits for them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Orphan its dependents.
    Orphan(Uid),
    /// Check whether its dependents are gone.
    Finish(Uid),
    /// Check whether its owners still exist.
    Check(Uid),
}

impl Task {
    pub(super) fn uid(&self) -> &Uid {
        let (Self::Check(uid) | Self::Finish(uid) | Self::Orphan(uid)) = self;
        uid
    }
}

/// The search for a cycle of foreground deletions goes no deeper once it has found more objects
/// than this.
const CYCLE_SEARCH_MAX: usize = 1_000;

/// A task, and what the graph knows about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Job {
    /// Look up the owners, and act on [`super::verdict::judge`].
    Check { object_ref: ObjectRef, dependents: Dependents, history: OwnerHistory },
    /// No dependent blocks any more: remove the finalizer.
    Finish { object_ref: ObjectRef },
    /// Remove the owner reference from each dependent, then remove the finalizer.
    Orphan { object_ref: ObjectRef, dependents: Vec<(Uid, ObjectRef)> },
}

/// What has happened to an object's owners that a lookup may no longer show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct OwnerHistory {
    pub(super) deleted: DeletedOwners,
    /// The owners whose foreground deletion has begun since the object was last checked.
    pub(super) in_foreground: BTreeSet<Uid>,
}

/// Whether an object has dependents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dependents {
    None,
    /// No local dependents, but the aggregated API servers have not been asked.
    Unlisted,
    Some,
    /// At least one is in foreground deletion, so there may be a cycle.
    Waiting,
}

/// The objects and their queued tasks.
#[derive(Debug, Default)]
pub(super) struct Graph {
    nodes: BTreeMap<Uid, Node>,
    /// Keyed by the owner's uid, even if the owner does not exist.
    dependents: Edges,
    /// The dependents with `blockOwnerDeletion`.
    blocking: Edges,
    /// The dependents in foreground deletion.
    waiting: Edges,
    /// The key prefixes of the resources that have had objects in or since their last list.
    prefixes: BTreeSet<Arc<str>>,
    /// A deleted owner is remembered for as long as it has dependents.
    deleted: DeletedOwners,
    /// By dependent, the owners whose foreground deletion does not wait for it. Such a deletion can
    /// end before the dependent is checked, so it is remembered until then.
    foreground_owners: BTreeMap<Uid, BTreeSet<Uid>>,
    tasks: BTreeSet<Task>,
}

impl Graph {
    /// Adds or updates an object.
    pub(super) fn observe(&mut self, uid: &Uid, node: Node) {
        let old = self.nodes.remove(uid);
        let old_owners = old.as_ref().map(|old| old.owners.as_slice()).unwrap_or_default();
        let old_phase = old.as_ref().map_or(DeletionPhase::Live, |old| old.phase);
        let has_new_owners = old_owners != node.owners.as_slice();

        if has_new_owners || old_phase != node.phase {
            self.unlink(uid, old_owners);
            self.link(uid, &node);
            self.forget_deleted(old_owners);
        }
        if has_new_owners && !node.owners.is_empty() {
            self.tasks.insert(Task::Check(Arc::clone(uid)));
            for owner in &node.owners {
                self.remember_foreground_deletion(&owner.uid, uid);
            }
        }

        self.prefixes.insert(Arc::clone(&node.object_ref.prefix));
        let owners = old_owners.iter().chain(&node.owners);
        let owners: Vec<Uid> = owners.map(|owner| Arc::clone(&owner.uid)).collect();
        let phase = node.phase;
        self.nodes.insert(Arc::clone(uid), node);

        if old_phase != phase {
            self.enter(uid, phase);
        }
        for owner in &owners {
            self.requeue_owner(owner);
        }
    }

    /// Removes a deleted object. While it has dependents, the deletion is remembered, even if its
    /// kind is no longer served.
    pub(super) fn delete(&mut self, uid: &Uid, describe: impl FnOnce() -> DeletedOwner) {
        self.forget(uid);
        if self.dependents.has(uid) {
            self.deleted.insert(Arc::clone(uid), Arc::new(describe()));
        }
    }

    /// Forgets that an object was deleted, because it may have been moved to an aggregated API
    /// server with the same uid.
    pub(super) fn doubt_deletion(&mut self, uid: &Uid) {
        self.deleted.remove(uid);
    }

    /// Removes an object that is deleted or no longer watched.
    pub(super) fn forget(&mut self, uid: &Uid) {
        let Some(node) = self.nodes.remove(uid) else { return };
        self.foreground_owners.remove(uid);
        self.unlink(uid, &node.owners);
        self.forget_deleted(&node.owners);
        self.check_dependents(uid);
        for owner in &node.owners {
            self.requeue_owner(&owner.uid);
        }
    }

    /// Replaces all objects of a resource after a relist.
    pub(super) fn replace(&mut self, prefix: &str, objects: Vec<(Uid, Node)>) {
        // Skip the search for deleted objects if the resource has had none, as with a new CRD.
        if self.prefixes.remove(prefix) {
            let there: BTreeSet<&Uid> = objects.iter().map(|(uid, _)| uid).collect();
            let of_kind = self.nodes.iter().filter(|(_, node)| &*node.object_ref.prefix == prefix);
            let gone =
                of_kind.filter(|(uid, _)| !there.contains(uid)).map(|(uid, _)| Arc::clone(uid));
            let gone: Vec<Uid> = gone.collect();
            for uid in &gone {
                self.forget(uid);
            }
        }

        for (uid, node) in objects {
            self.observe(&uid, node);
        }
    }

    pub(super) fn requeue(&mut self, task: Task) {
        self.tasks.insert(task);
    }

    /// Records that a check has decided about an object. A check that was queued meanwhile may be
    /// for a later deletion, so it keeps what is remembered.
    pub(super) fn end_check(&mut self, uid: &Uid) {
        if !self.tasks.contains(&Task::Check(Arc::clone(uid))) {
            self.foreground_owners.remove(uid);
        }
    }

    /// The next job, skipping tasks that are in flight.
    pub(super) fn next(&mut self, in_flight: &BTreeSet<Task>) -> Option<(Task, Job)> {
        loop {
            let task = self.tasks.iter().find(|task| !in_flight.contains(task))?.clone();
            self.tasks.remove(&task);
            if let Some(job) = self.job(&task) {
                return Some((task, job));
            }
        }
    }

    /// The namespace of the object with that uid, if there is one.
    pub(super) fn namespace_of(&self, uid: &str) -> Option<&str> {
        self.nodes.get(uid).map(|node| node.object_ref.namespace.as_str())
    }

    pub(super) fn phase_of(&self, uid: &Uid) -> Option<DeletionPhase> {
        self.nodes.get(uid).map(|node| node.phase)
    }

    fn owner_references(&self, uid: &Uid) -> &[Owner] {
        self.nodes.get(uid).map(|node| node.owners.as_slice()).unwrap_or_default()
    }

    /// Whether an object has an owner in foreground deletion.
    pub(super) fn has_waiting_owner(&self, uid: &Uid) -> bool {
        let owners = self.owner_references(uid);
        owners.iter().any(|owner| self.phase_of(&owner.uid) == Some(DeletionPhase::Foreground))
    }

    pub(super) fn object_ref(&self, uid: &Uid) -> Option<&ObjectRef> {
        self.nodes.get(uid).map(|node| &node.object_ref)
    }

    /// The owners whose foreground deletion waits for an object.
    pub(super) fn blocked_owners_of(&self, uid: &Uid) -> impl Iterator<Item = &Uid> {
        let owners = self.owner_references(uid);
        let blocked = owners.iter().filter(|owner| owner.blocks).map(|owner| &owner.uid);
        blocked.filter(|owner| self.phase_of(owner) == Some(DeletionPhase::Foreground))
    }

    /// The owners of an object that are in the graph.
    pub(super) fn owners_of(&self, uid: &Uid) -> impl Iterator<Item = &ObjectRef> {
        let owners = self.owner_references(uid);
        owners.iter().filter_map(|owner| self.nodes.get(&owner.uid)).map(|node| &node.object_ref)
    }

    /// Whether an object has an owner outside the graph, whose deletion would cause no event.
    pub(super) fn has_unseen_owner(&self, uid: &Uid) -> bool {
        let owners = self.owner_references(uid);
        owners.iter().any(|owner| !self.nodes.contains_key(&owner.uid))
    }

    /// How many edges were followed so far.
    #[cfg(test)]
    pub(super) fn visits(&self) -> usize {
        [&self.dependents, &self.blocking, &self.waiting]
            .iter()
            .map(|edges| edges.visits.get())
            .sum()
    }

    fn job(&self, task: &Task) -> Option<Job> {
        match task {
            Task::Check(uid) => {
                let Node { object_ref, owners, .. } = self.nodes.get(uid)?;
                let deleted =
                    owners.iter().filter_map(|owner| self.deleted.get_key_value(&owner.uid));
                let object_ref = object_ref.clone();
                let deleted =
                    deleted.map(|(uid, owner)| (Arc::clone(uid), Arc::clone(owner))).collect();
                // A second request can turn a foreground deletion into one that keeps the dependents.
                let in_foreground = self.foreground_owners.get(uid).into_iter().flatten();
                let in_foreground = in_foreground
                    .filter(|owner| self.phase_of(owner) != Some(DeletionPhase::Orphaning));
                let history =
                    OwnerHistory { deleted, in_foreground: in_foreground.cloned().collect() };
                Some(Job::Check { object_ref, dependents: self.dependents_state(uid), history })
            }
            Task::Finish(uid) => self.finish(uid),
            Task::Orphan(uid) => {
                let object_ref = self.nodes.get(uid)?.object_ref.clone();
                let dependents = self.dependents_of(uid);
                let dependents = dependents
                    .map(|(uid, node)| (Arc::clone(uid), node.object_ref.clone()))
                    .collect();
                Some(Job::Orphan { object_ref, dependents })
            }
        }
    }

    /// The `Finish` job of an owner, or `None` if a dependent still blocks its deletion. This runs
    /// after every change of a dependent, so it stops at the first dependent that blocks.
    fn finish(&self, uid: &Uid) -> Option<Job> {
        let node = self.nodes.get(uid).filter(|node| node.phase == DeletionPhase::Foreground)?;
        self.is_unblocked(uid, uid).then(|| Job::Finish { object_ref: node.object_ref.clone() })
    }

    /// Whether no dependent blocks an object, except in a cycle through `root`.
    pub(super) fn is_unblocked(&self, uid: &Uid, root: &Uid) -> bool {
        self.blocking.of(uid).all(|dependent| self.waits_for(dependent, root))
    }

    /// Whether `uid` is `target`, or waits for it through a chain of foreground deletions. This
    /// finds objects that wait for each other. The search gives up after `CYCLE_SEARCH_MAX`
    /// objects.
    fn waits_for(&self, uid: &Uid, target: &Uid) -> bool {
        let mut visited = BTreeSet::from([uid]);
        let mut next = vec![uid];
        while let Some(uid) = next.pop() {
            if uid == target {
                return true;
            }
            let waits =
                self.nodes.get(uid).is_some_and(|node| node.phase == DeletionPhase::Foreground);
            if !waits || visited.len() > CYCLE_SEARCH_MAX {
                continue;
            }
            if self.waiting.contains(uid, target) {
                return true;
            }
            let waiting = self.waiting.of(uid).take(CYCLE_SEARCH_MAX);
            next.extend(waiting.filter(|uid| visited.insert(uid)));
        }
        false
    }

    pub(super) fn dependents_state(&self, uid: &Uid) -> Dependents {
        match (self.waiting.has(uid), self.dependents.has(uid)) {
            (true, _) => Dependents::Waiting,
            (false, true) => Dependents::Some,
            (false, false) => Dependents::None,
        }
    }

    fn dependents_of<'a>(
        &'a self,
        uid: &Uid,
    ) -> impl Iterator<Item = (&'a Uid, &'a Node)> + use<'a> {
        self.dependents.of(uid).filter_map(|uid| self.nodes.get_key_value(uid))
    }

    fn enter(&mut self, uid: &Uid, phase: DeletionPhase) {
        match phase {
            DeletionPhase::Live | DeletionPhase::Terminating => {}
            DeletionPhase::Orphaning => {
                self.tasks.insert(Task::Orphan(Arc::clone(uid)));
            }
            DeletionPhase::Foreground => {
                self.check_dependents(uid);
                for dependent in Vec::from_iter(self.dependents.of(uid).cloned()) {
                    self.remember_foreground_deletion(uid, &dependent);
                }
                self.tasks.insert(Task::Finish(Arc::clone(uid)));
            }
        }
    }

    /// If `owner` is in a foreground deletion that does not wait for `dependent`, remembers that.
    fn remember_foreground_deletion(&mut self, owner: &Uid, dependent: &Uid) {
        if self.phase_of(owner) == Some(DeletionPhase::Foreground)
            && !self.blocking.contains(owner, dependent)
        {
            let owners = self.foreground_owners.entry(Arc::clone(dependent)).or_default();
            owners.insert(Arc::clone(owner));
        }
    }

    fn check_dependents(&mut self, uid: &Uid) {
        self.tasks.extend(self.dependents.of(uid).map(|uid| Task::Check(Arc::clone(uid))));
    }

    /// Requeues an owner in foreground deletion: a change of a dependent may unblock it.
    fn requeue_owner(&mut self, uid: &Uid) {
        if self.nodes.get(uid).is_some_and(|owner| owner.phase == DeletionPhase::Foreground) {
            self.tasks.insert(Task::Finish(Arc::clone(uid)));
        }
    }

    fn link(&mut self, uid: &Uid, node: &Node) {
        for owner in &node.owners {
            self.dependents.insert(&owner.uid, uid);
            if owner.blocks {
                self.blocking.insert(&owner.uid, uid);
            }
            if node.phase == DeletionPhase::Foreground {
                self.waiting.insert(&owner.uid, uid);
            }
        }
    }

    fn unlink(&mut self, uid: &Uid, owners: &[Owner]) {
        for owner in owners {
            for edges in [&mut self.dependents, &mut self.blocking, &mut self.waiting] {
                edges.remove(&owner.uid, uid);
            }
        }
    }

    /// Stops remembering the deletion of each owner that has no dependents left.
    fn forget_deleted(&mut self, owners: &[Owner]) {
        for owner in owners.iter().filter(|owner| !self.dependents.has(&owner.uid)) {
            self.deleted.remove(&owner.uid);
        }
    }
}
