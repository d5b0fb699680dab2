//! Tests the collector's decisions against a model cluster in which writes take effect at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;

use super::graph::{DeletionPhase, Graph, Job, Node, ObjectRef, Owner, Task, Uid};
use super::verdict::{Candidate, CollectionDecision, OwnerState, judge};
use registry::options::Propagation;

/// More steps than any of these clusters needs.
const STEPS_MAX: usize = 10_000;

#[derive(Default)]
struct ModelCluster {
    objects: BTreeMap<Uid, Node>,
    graph: Graph,
}

fn uid(name: &str) -> Uid {
    name.into()
}

impl ModelCluster {
    fn add(&mut self, name: &str, owners: &[(&str, bool)]) {
        let object_ref =
            ObjectRef { prefix: "/k/".into(), namespace: "n".to_owned(), name: name.to_owned() };
        let owners =
            owners.iter().map(|(owner, blocks)| Owner { uid: uid(owner), blocks: *blocks });
        let node = Node { object_ref, owners: owners.collect(), phase: DeletionPhase::Live };
        self.put(&uid(name), node);
    }

    fn put(&mut self, uid: &Uid, node: Node) {
        self.objects.insert(Arc::clone(uid), node.clone());
        self.graph.observe(uid, node);
    }

    fn delete(&mut self, uid: &Uid, propagation: Propagation) {
        let Some(node) = self.objects.get(uid) else { return };
        let phase = match propagation {
            Propagation::Background => return self.remove(&Arc::clone(uid)),
            Propagation::Foreground => DeletionPhase::Foreground,
            Propagation::Orphan => DeletionPhase::Orphaning,
        };
        if node.phase == DeletionPhase::Live {
            self.put(&Arc::clone(uid), Node { phase, ..node.clone() });
        }
    }

    fn remove(&mut self, uid: &Uid) {
        self.objects.remove(uid);
        self.graph.forget(uid);
    }

    fn change_owners(&mut self, uid: &Uid, change: impl Fn(&mut Vec<Owner>)) {
        if let Some(mut node) = self.objects.get(uid).cloned() {
            change(&mut node.owners);
            self.put(uid, node);
        }
    }

    /// Runs jobs until none is left; returns their number.
    fn settle(&mut self) -> usize {
        let mut steps = 0;
        while let Some((task, job)) = self.graph.next(&BTreeSet::new()) {
            self.perform(&task, job);
            if let Task::Check(uid) = &task {
                self.graph.end_check(uid);
            }
            steps += 1;
            assert!(steps < STEPS_MAX, "it never ends");
        }
        steps
    }

    fn perform(&mut self, task: &Task, job: Job) {
        let (Task::Check(uid) | Task::Finish(uid) | Task::Orphan(uid)) = task;
        match job {
            Job::Finish { .. } => self.remove(uid),
            Job::Orphan { dependents, .. } => {
                for (dependent, _) in dependents {
                    self.change_owners(&dependent, |owners| owners.retain(|o| o.uid != *uid));
                }
                self.remove(uid);
            }
            Job::Check { dependents, history, .. } => {
                let Some(node) = self.objects.get(uid) else { return };
                let owners: Vec<_> = node
                    .owners
                    .iter()
                    .map(|owner| {
                        (
                            Arc::clone(&owner.uid),
                            history.state_of(&owner.uid, self.state(&owner.uid)),
                        )
                    })
                    .collect();
                let is_terminating = node.phase != DeletionPhase::Live;
                let propagation = Propagation::Background;
                match judge(Candidate { is_terminating, propagation, dependents }, &owners) {
                    CollectionDecision::Keep
                    | CollectionDecision::Recheck
                    | CollectionDecision::Survey => {}
                    CollectionDecision::Release(gone) => {
                        self.change_owners(uid, |owners| owners.retain(|o| !gone.contains(&o.uid)));
                    }
                    CollectionDecision::Delete(propagation) => self.delete(uid, propagation),
                    CollectionDecision::BreakCycle => {
                        self.change_owners(uid, |owners| {
                            for owner in owners {
                                owner.blocks = false;
                            }
                        });
                        self.delete(uid, Propagation::Foreground);
                    }
                }
            }
        }
    }

    fn state(&self, uid: &Uid) -> OwnerState {
        match self.objects.get(uid).map(|node| node.phase) {
            None => OwnerState::Absent,
            Some(DeletionPhase::Foreground) => OwnerState::Waiting,
            Some(_) => OwnerState::Present,
        }
    }

    fn names(&self) -> Vec<&str> {
        self.objects.keys().map(|uid| &**uid).collect()
    }
}

/// The owners in whose foreground deletion the next job takes its object to be.
fn foreground_owners_of_next_check(graph: &mut Graph) -> Vec<Uid> {
    let mut jobs = std::iter::from_fn(|| graph.next(&BTreeSet::new()));
    let found = jobs.find_map(|(_, job)| match job {
        Job::Check { history, .. } => Some(history.in_foreground),
        _ => None,
    });
    Vec::from_iter(found.unwrap())
}

#[test]
fn a_foreground_deletion_is_remembered_until_the_dependent_is_checked() {
    for (last_phase, is_remembered) in [
        (None, true),
        (Some(DeletionPhase::Terminating), true),
        (Some(DeletionPhase::Orphaning), false),
    ] {
        let [owner, child] = ["owner", "child"].map(uid);
        let mut cluster = ModelCluster::default();
        cluster.add("owner", &[]);
        cluster.add("child", &[("owner", false)]);
        assert_eq!(foreground_owners_of_next_check(&mut cluster.graph), []);

        // The check that began before the deletion ends only afterwards.
        cluster.delete(&owner, Propagation::Foreground);
        match last_phase {
            Some(phase) => cluster.put(&owner, Node { phase, ..cluster.objects[&owner].clone() }),
            None => cluster.remove(&owner),
        }
        cluster.graph.end_check(&child);
        let expected = Vec::from_iter(is_remembered.then_some(owner));
        assert_eq!(foreground_owners_of_next_check(&mut cluster.graph), expected);

        cluster.graph.end_check(&child);
        cluster.graph.requeue(Task::Check(child));
        assert_eq!(foreground_owners_of_next_check(&mut cluster.graph), []);
    }
}

#[test]
fn background_deletion_cascades() {
    let mut cluster = ModelCluster::default();
    cluster.add("owner", &[]);
    cluster.add("child", &[("owner", false)]);
    cluster.add("grandchild", &[("child", true)]);
    cluster.add("other", &[]);
    assert!(cluster.settle() > 0);
    assert_eq!(cluster.names().len(), 4);
    cluster.delete(&uid("owner"), Propagation::Background);
    cluster.settle();
    assert_eq!(cluster.names(), ["other"]);
}

#[test]
fn foreground_deletion_removes_the_owner_last() {
    let mut cluster = ModelCluster::default();
    cluster.add("owner", &[]);
    cluster.add("child", &[("owner", true)]);
    cluster.settle();
    cluster.objects.get_mut(&uid("child")).unwrap().phase = DeletionPhase::Terminating;
    let terminating = cluster.objects[&uid("child")].clone();
    cluster.put(&uid("child"), terminating);
    cluster.delete(&uid("owner"), Propagation::Foreground);
    cluster.settle();
    assert_eq!(cluster.names(), ["child", "owner"], "it waits for the child to end");
    cluster.remove(&uid("child"));
    cluster.settle();
    assert_eq!(cluster.names(), [""; 0]);
}

#[test]
fn orphans_stay_and_lose_the_owner_reference() {
    let mut cluster = ModelCluster::default();
    cluster.add("owner", &[]);
    cluster.add("child", &[("owner", true)]);
    cluster.delete(&uid("owner"), Propagation::Orphan);
    cluster.settle();
    assert_eq!(cluster.names(), ["child"]);
    assert!(cluster.objects[&uid("child")].owners.is_empty());
}

#[test]
fn foreground_deletion_breaks_a_cycle() {
    let mut cluster = ModelCluster::default();
    cluster.add("a", &[("c", true)]);
    cluster.add("b", &[("a", true)]);
    cluster.add("c", &[("b", true)]);
    cluster.settle();
    assert_eq!(cluster.names().len(), 3, "a circle that nobody deletes stays");
    cluster.delete(&uid("a"), Propagation::Foreground);
    cluster.settle();
    assert_eq!(cluster.names(), [""; 0]);
}

#[test]
fn cycle_deleted_all_at_once_does_not_deadlock() {
    let mut cluster = ModelCluster::default();
    cluster.add("a", &[("b", true), ("a", true)]);
    cluster.add("b", &[("a", true)]);
    for name in ["a", "b"] {
        cluster.delete(&uid(name), Propagation::Foreground);
    }
    cluster.settle();
    assert_eq!(cluster.names(), [""; 0]);
}

#[test]
fn dependent_with_another_owner_loses_only_the_reference() {
    let mut cluster = ModelCluster::default();
    cluster.add("waits", &[]);
    cluster.add("stays", &[]);
    cluster.add("child", &[("waits", true), ("stays", true)]);
    cluster.delete(&uid("waits"), Propagation::Foreground);
    cluster.settle();
    assert_eq!(cluster.names(), ["child", "stays"]);
    assert_eq!(cluster.objects[&uid("child")].owners.len(), 1);
}

#[test]
fn relist_catches_missed_deletions() {
    let mut cluster = ModelCluster::default();
    cluster.add("owner", &[]);
    cluster.add("child", &[("owner", false)]);
    cluster.settle();
    let child = cluster.objects[&uid("child")].clone();
    cluster.objects.remove(&uid("owner"));
    cluster.graph.replace("/k/", vec![(uid("child"), child)]);
    cluster.settle();
    assert_eq!(cluster.names(), [""; 0]);
}

#[test]
fn unobserved_owners_are_detected() {
    let mut cluster = ModelCluster::default();
    cluster.add("child", &[("owner", false)]);
    assert!(cluster.graph.has_unseen_owner(&uid("child")));
    cluster.add("owner", &[]);
    assert!(!cluster.graph.has_unseen_owner(&uid("child")));
    assert!(!cluster.graph.has_unseen_owner(&uid("nobody")));
}

#[test]
fn task_in_flight_is_not_started_again() {
    let mut cluster = ModelCluster::default();
    cluster.add("child", &[("owner", false)]);
    let (task, _) = cluster.graph.next(&BTreeSet::new()).unwrap();
    cluster.graph.requeue(task.clone());
    assert_eq!(cluster.graph.next(&BTreeSet::from([task.clone()])), None);
    assert!(cluster.graph.next(&BTreeSet::new()).is_some());
}

fn propagation() -> impl Strategy<Value = Propagation> {
    prop_oneof![
        Just(Propagation::Background),
        Just(Propagation::Foreground),
        Just(Propagation::Orphan)
    ]
}

proptest! {
    #[test]
    fn collection_terminates_without_stuck_or_dangling_objects(
        references in prop::collection::vec((0..12_u8, 0..14_u8, any::<bool>()), 0..30),
        deletions in prop::collection::vec((0..12_u8, propagation(), any::<bool>()), 0..8),
    ) {
        let mut cluster = ModelCluster::default();
        for object in 0..12_u8 {
            let owners = references.iter().filter(|(of, _, _)| *of == object);
            let owners: Vec<_> = owners.map(|(_, to, blocks)| (to.to_string(), *blocks)).collect();
            let owners: Vec<_> = owners.iter().map(|(to, blocks)| (to.as_str(), *blocks)).collect();
            cluster.add(&object.to_string(), &owners);
        }

        for (object, propagation, settle) in deletions {
            if settle {
                cluster.settle();
            }
            cluster.delete(&uid(&object.to_string()), propagation);
        }

        cluster.settle();

        for (name, node) in &cluster.objects {
            prop_assert_eq!(node.phase, DeletionPhase::Live, "{} waits for ever", name);
            for owner in &node.owners {
                prop_assert_eq!(cluster.state(&owner.uid), OwnerState::Present, "{}", name);
            }
        }
    }

    #[test]
    fn only_objects_that_lost_all_owners_are_collected(
        references in prop::collection::vec((0..10_u8, 0..10_u8), 0..20),
        deleted in 0..10_u8,
        propagation in propagation(),
    ) {
        let mut cluster = ModelCluster::default();
        for object in 0..10_u8 {
            // Owners are older, so that there are no cycles.
            let owners = references.iter().filter(|(of, to)| *of == object && to < of);
            let owners: Vec<_> = owners.map(|(_, to)| to.to_string()).collect();
            let owners: Vec<_> = owners.iter().map(|to| (to.as_str(), true)).collect();
            cluster.add(&object.to_string(), &owners);
        }

        let before = cluster.objects.clone();
        cluster.delete(&uid(&deleted.to_string()), propagation);
        cluster.settle();

        for (name, node) in before {
            let gone = !cluster.objects.contains_key(&name);
            let lost_all = !node.owners.is_empty()
                && node.owners.iter().all(|owner| !cluster.objects.contains_key(&owner.uid));
            let requested = *name == *deleted.to_string();
            let expected = requested || (lost_all && propagation != Propagation::Orphan);
            prop_assert_eq!(gone, expected, "{}", name);
        }
    }
}

#[test]
fn deletion_visits_each_dependent_a_few_times() {
    const CHILDREN: usize = 300;
    for propagation in [Propagation::Foreground, Propagation::Background, Propagation::Orphan] {
        let mut cluster = ModelCluster::default();
        cluster.add("owner", &[]);
        for number in 0..CHILDREN {
            let child = format!("child-{number}");
            cluster.add(&child, &[("owner", true)]);
            cluster.add(&format!("grandchild-{number}"), &[(&child, true)]);
        }
        cluster.settle();
        cluster.delete(&uid("owner"), propagation);
        cluster.settle();
        let left = if propagation == Propagation::Orphan { 2 * CHILDREN } else { 0 };
        assert_eq!(cluster.names().len(), left);
        let visits = cluster.graph.visits();
        assert!(visits <= 10 * CHILDREN, "{propagation:?}: {visits}");
    }
}

#[test]
fn each_propagation_reaches_all_of_thousands_of_dependents() {
    const CHILDREN: usize = 2_100;
    for propagation in [Propagation::Foreground, Propagation::Background, Propagation::Orphan] {
        let mut cluster = ModelCluster::default();
        cluster.add("owner", &[]);
        for number in 0..CHILDREN {
            cluster.add(&format!("child-{number}"), &[("owner", true)]);
        }
        cluster.settle();
        cluster.delete(&uid("owner"), propagation);
        cluster.settle();
        let left = if propagation == Propagation::Orphan { CHILDREN } else { 0 };
        assert_eq!(cluster.names().len(), left, "{propagation:?}");
        assert!(cluster.objects.values().all(|node| node.owners.is_empty()), "{propagation:?}");
    }
}
