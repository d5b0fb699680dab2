//! The ownership graph and its work queue. Pure: it takes object events and returns jobs. An object
//! has at most one task of each type, which bounds the queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An object's uid.
pub(super) type Uid = Arc<str>;

/// An object's resource, namespace and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectRef {
    /// The key prefix of its resource.
    pub(super) prefix: Arc<str>,
    /// Empty for cluster-scoped objects.
    pub(super) namespace: String,
    pub(super) name: String,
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
pub(super) enum Phase {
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
    pub(super) phase: Phase,
}

/// Queued work for an object. Tasks that others wait for sort first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Orphan its dependents.
    Orphan(Uid),
    /// Check whether its dependents are gone.
    Finish(Uid),
    /// Check whether its owners still exist.
    Check(Uid),
}

/// The most objects visited when searching for a cycle of foreground deletions.
const CYCLE_SEARCH_MAX: usize = 1_000;

/// A task, and what the graph knows about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Job {
    /// Look up the owners, and act on [`super::verdict::judge`].
    Check { object_ref: ObjectRef, dependents: Dependents, deleted_owners: Vec<Uid> },
    /// No dependent blocks any more: remove the finalizer.
    Finish { object_ref: ObjectRef },
    /// Remove the owner reference from each dependent, then remove the finalizer.
    Orphan { object_ref: ObjectRef, dependents: Vec<(Uid, ObjectRef)> },
}

/// Whether an object has dependents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dependents {
    None,
    Some,
    /// At least one is in foreground deletion, so there may be a cycle.
    Waiting,
}

/// The objects and their queued tasks.
#[derive(Debug, Default)]
pub(super) struct Graph {
    nodes: BTreeMap<Uid, Node>,
    /// Keyed by the owner's uid, even if the owner does not exist.
    dependents: BTreeMap<Uid, BTreeSet<Uid>>,
    /// Owners whose deletion was seen, for as long as they have dependents.
    deleted: BTreeSet<Uid>,
    tasks: BTreeSet<Task>,
}

impl Graph {
    /// Adds or updates an object.
    pub(super) fn observe(&mut self, uid: &Uid, node: Node) {
        let old = self.nodes.remove(uid);
        let old_owners = old.as_ref().map(|old| old.owners.as_slice()).unwrap_or_default();
        let old_phase = old.as_ref().map_or(Phase::Live, |old| old.phase);
        if old_owners != node.owners.as_slice() {
            self.unlink(uid, old_owners);
            self.link(uid, &node.owners);
            if !node.owners.is_empty() {
                self.tasks.insert(Task::Check(Arc::clone(uid)));
            }
        }
        let owners = old_owners.iter().chain(&node.owners);
        let owners: Vec<Uid> = owners.map(|owner| Arc::clone(&owner.uid)).collect();
        let phase = node.phase;
        self.nodes.insert(Arc::clone(uid), node);
        if old_phase != phase {
            self.enter(uid, phase);
        }
        owners.iter().for_each(|owner| self.requeue_owner(owner));
    }

    /// Records a deletion, which stays known even if the kind is no longer served.
    pub(super) fn delete(&mut self, uid: &Uid) {
        self.forget(uid);
        if self.dependents.contains_key(uid) {
            self.deleted.insert(Arc::clone(uid));
        }
    }

    /// Removes an object that is deleted or no longer watched.
    pub(super) fn forget(&mut self, uid: &Uid) {
        let Some(node) = self.nodes.remove(uid) else { return };
        self.unlink(uid, &node.owners);
        self.check_dependents(uid);
        node.owners.iter().for_each(|owner| self.requeue_owner(&owner.uid));
    }

    /// Replaces all objects of a resource after a relist.
    pub(super) fn replace(&mut self, prefix: &str, objects: Vec<(Uid, Node)>) {
        let there: BTreeSet<&Uid> = objects.iter().map(|(uid, _)| uid).collect();
        let of_kind = self.nodes.iter().filter(|(_, node)| &*node.object_ref.prefix == prefix);
        let gone = of_kind.filter(|(uid, _)| !there.contains(uid)).map(|(uid, _)| Arc::clone(uid));
        let gone: Vec<Uid> = gone.collect();
        gone.iter().for_each(|uid| self.forget(uid));
        objects.into_iter().for_each(|(uid, node)| self.observe(&uid, node));
    }

    /// Requeues a task.
    pub(super) fn requeue(&mut self, task: Task) {
        self.tasks.insert(task);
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

    /// Whether an object has an owner outside the graph, whose deletion would cause no event.
    pub(super) fn has_unseen_owner(&self, uid: &Uid) -> bool {
        let owners = self.nodes.get(uid).map(|node| node.owners.as_slice()).unwrap_or_default();
        owners.iter().any(|owner| !self.nodes.contains_key(&owner.uid))
    }

    fn job(&mut self, task: &Task) -> Option<Job> {
        match task {
            Task::Check(uid) => {
                let Node { object_ref, owners, .. } = self.nodes.get(uid)?;
                let deleted = owners.iter().filter_map(|owner| self.deleted.get(&owner.uid));
                let (object_ref, deleted_owners) = (object_ref.clone(), deleted.cloned().collect());
                Some(Job::Check { object_ref, dependents: self.below(uid), deleted_owners })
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

    /// Queues checks of an owner's blocking dependents; returns the `Finish` job if there are none.
    fn finish(&mut self, uid: &Uid) -> Option<Job> {
        let object_ref =
            self.nodes.get(uid).filter(|node| node.phase == Phase::Foreground)?.object_ref.clone();
        let blocks =
            |node: &Node| node.owners.iter().any(|owner| owner.uid == *uid && owner.blocks);
        let blocking = self.dependents_of(uid).filter(|(_, node)| blocks(node));
        let blocking = blocking.filter(|(dependent, _)| !self.waits_for(dependent, uid));
        let blocking: Vec<(Uid, Phase)> =
            blocking.map(|(uid, node)| (Arc::clone(uid), node.phase)).collect();
        if blocking.is_empty() {
            return Some(Job::Finish { object_ref });
        }
        let idle = blocking.into_iter().filter(|(_, phase)| *phase == Phase::Live);
        self.tasks.extend(idle.map(|(uid, _)| Task::Check(uid)));
        None
    }

    /// Whether an object in foreground deletion transitively waits for `target`. Only the collector
    /// can break such a cycle.
    fn waits_for(&self, uid: &Uid, target: &Uid) -> bool {
        let mut visited = BTreeSet::from([uid]);
        let mut next = vec![uid];
        while let Some(uid) = next.pop() {
            if uid == target {
                return true;
            }
            let waits =
                |uid: &Uid| self.nodes.get(uid).is_some_and(|node| node.phase == Phase::Foreground);
            if !waits(uid) || visited.len() > CYCLE_SEARCH_MAX {
                continue;
            }
            let below = self.dependents_of(uid).map(|(uid, _)| uid).filter(|uid| waits(uid));
            next.extend(below.filter(|uid| visited.insert(uid)));
        }
        false
    }

    fn below(&self, uid: &Uid) -> Dependents {
        let mut found = Dependents::None;
        for (_, node) in self.dependents_of(uid) {
            if node.phase == Phase::Foreground {
                return Dependents::Waiting;
            }
            found = Dependents::Some;
        }
        found
    }

    fn dependents_of<'a>(
        &'a self,
        uid: &Uid,
    ) -> impl Iterator<Item = (&'a Uid, &'a Node)> + use<'a> {
        let uids = self.dependents.get(uid).into_iter().flatten();
        uids.filter_map(|uid| self.nodes.get_key_value(uid))
    }

    fn enter(&mut self, uid: &Uid, phase: Phase) {
        match phase {
            Phase::Live | Phase::Terminating => {}
            Phase::Orphaning => drop(self.tasks.insert(Task::Orphan(Arc::clone(uid)))),
            Phase::Foreground => {
                self.check_dependents(uid);
                self.tasks.insert(Task::Finish(Arc::clone(uid)));
            }
        }
    }

    fn check_dependents(&mut self, uid: &Uid) {
        let dependents = self.dependents.get(uid).into_iter().flatten();
        self.tasks.extend(dependents.map(|uid| Task::Check(Arc::clone(uid))));
    }

    /// Requeues an owner in foreground deletion: a change of a dependent may unblock it.
    fn requeue_owner(&mut self, uid: &Uid) {
        if self.nodes.get(uid).is_some_and(|owner| owner.phase == Phase::Foreground) {
            self.tasks.insert(Task::Finish(Arc::clone(uid)));
        }
    }

    fn link(&mut self, uid: &Uid, owners: &[Owner]) {
        for owner in owners {
            self.dependents.entry(Arc::clone(&owner.uid)).or_default().insert(Arc::clone(uid));
        }
    }

    fn unlink(&mut self, uid: &Uid, owners: &[Owner]) {
        for owner in owners {
            let Some(dependents) = self.dependents.get_mut(&owner.uid) else { continue };
            dependents.remove(uid);
            if dependents.is_empty() {
                self.dependents.remove(&owner.uid);
                self.deleted.remove(&owner.uid);
            }
        }
    }
}
