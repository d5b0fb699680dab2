//! The invariants that must hold for any sequence of writes.

use std::collections::BTreeMap;

use serde_json::Value;

use super::content::{fields, has_managed_fields, of_spec, owned, without_times};
use super::kind::TestedKind;
use super::operation::Operation;
use super::worker::{Acknowledged, NAMES};

#[derive(Debug, Clone)]
pub(crate) struct Event {
    pub(crate) what: String,
    pub(crate) object: Value,
}

impl Event {
    pub(crate) fn version(&self) -> u64 {
        version(&self.object)
    }
}

pub(crate) fn version(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

/// Tracks the objects of a kind through watch events, and checks that a write explains each change.
pub(crate) struct InvariantChecker {
    kind: TestedKind,
    objects: BTreeMap<String, Value>,
    last_version: u64,
}

/// The acknowledged writes of a round that no event has matched yet.
struct UnmatchedWrites {
    writes: BTreeMap<u64, Vec<Acknowledged>>,
    deletions: Vec<Acknowledged>,
}

impl InvariantChecker {
    pub(crate) fn new(kind: TestedKind) -> Self {
        Self { kind, objects: BTreeMap::new(), last_version: 0 }
    }

    /// Checks the acknowledged writes of a round against its watch events.
    pub(crate) fn round(&mut self, acknowledged: Vec<Acknowledged>, events: Vec<Event>) {
        let mut unmatched = UnmatchedWrites { writes: BTreeMap::new(), deletions: Vec::new() };
        for write in acknowledged.into_iter().filter(|write| write.kind == self.kind) {
            if matches!(write.operation, Operation::Delete { .. }) {
                unmatched.deletions.push(write);
            } else {
                unmatched.writes.entry(version(&write.response)).or_default().push(write);
            }
        }

        // No-op writes to objects as they were before the round have no event.
        for object in self.objects.values() {
            let no_ops = unmatched.writes.remove(&version(object)).unwrap_or_default();
            for write in no_ops {
                assert!(is_no_op(&write, object), "{write:?} changes something of {object}");
            }
        }

        for event in events {
            self.event(&event, &mut unmatched);
        }
        assert!(unmatched.writes.is_empty(), "nobody saw {:?}", unmatched.writes);
        assert!(unmatched.deletions.is_empty(), "nobody saw {:?}", unmatched.deletions);
    }

    fn event(&mut self, event: &Event, unmatched: &mut UnmatchedWrites) {
        let object = &event.object;
        assert!(event.version() > self.last_version, "{} is too late: {object}", event.what);
        self.last_version = event.version();
        if !NAMES.contains(&name(object)) {
            return;
        }

        let before = self.objects.remove(name(object));
        match (event.what.as_str(), &before) {
            ("ADDED", None) => check_change(self.kind, None, object, unmatched),
            ("MODIFIED", Some(before)) => check_change(self.kind, Some(before), object, unmatched),
            ("DELETED", Some(before)) => {
                check_deletion(before, object, unmatched);
                return;
            }
            _ => panic!("{} after {before:?}: {object}", event.what),
        }
        self.objects.insert(name(object).to_owned(), object.clone());
    }

    /// Whether a list matches the state built from the watch events.
    pub(crate) fn agrees(&self, list: &Value) -> bool {
        let items = list["items"].as_array().into_iter().flatten();
        let listed: BTreeMap<_, _> = items
            .filter(|item| NAMES.contains(&name(item)))
            .map(|item| (name(item), (&item["metadata"], fields(item))))
            .collect();
        let seen = self.objects.values();
        let seen = seen.map(|object| (name(object), (&object["metadata"], fields(object))));
        listed == seen.collect()
    }
}

fn check_deletion(before: &Value, object: &Value, unmatched: &mut UnmatchedWrites) {
    assert_eq!(without_times(before), without_times(object), "it went as it was");
    let uid = &object["metadata"]["uid"];
    let by = unmatched.deletions.iter().position(|write| write.response["details"]["uid"] == *uid);
    let write =
        unmatched.deletions.swap_remove(by.unwrap_or_else(|| panic!("who deleted {object}?")));
    assert!(has_version(&write.operation, before), "{write:?} of {before}");
}

/// Checks a new version: either a write asked for exactly this, or the server wrote a status.
fn check_change(
    kind: TestedKind,
    before: Option<&Value>,
    after: &Value,
    unmatched: &mut UnmatchedWrites,
) {
    let writes = unmatched.writes.remove(&version(after)).unwrap_or_default();
    for write in &writes {
        assert_eq!(write.response, *after, "what was answered is not what was stored");
    }

    let wanted = Some(fields(after));
    let makes = |write: &Acknowledged| {
        write.operation.expected(before) == wanted
            && before.is_none_or(|before| has_version(&write.operation, before))
    };

    // Several writes can return the same version. At most one caused it; the rest must be no-ops.
    let others_are_no_ops = |by: Option<usize>| {
        let mut others = writes.iter().enumerate().filter(|(at, _)| Some(*at) != by);
        others.all(|(_, write)| is_no_op(write, after))
    };
    let by = (0..writes.len()).find(|by| makes(&writes[*by]) && others_are_no_ops(Some(*by)));
    if by.is_none() {
        check_server_wrote(kind, before, after, &writes);
        assert!(others_are_no_ops(None), "{writes:?} change something of {after}");
    }
    check_metadata(before, after);
}

/// Whether `write` can be a no-op that returned the existing `object`.
fn is_no_op(write: &Acknowledged, object: &Value) -> bool {
    write.response == *object
        && write.operation.expected(Some(object)) == Some(fields(object))
        && has_version(&write.operation, object)
}

/// Whether the object meets the write's resourceVersion precondition, if there is one.
fn has_version(operation: &Operation, before: &Value) -> bool {
    let version = &before["metadata"]["resourceVersion"];
    operation.wanted_version().is_none_or(|wanted| version == wanted)
}

/// Checks a change that no client made: only a FlowSchema's `Dangling` condition may differ.
fn check_server_wrote(
    kind: TestedKind,
    before: Option<&Value>,
    after: &Value,
    writes: &[Acknowledged],
) {
    let before = before.unwrap_or_else(|| panic!("who created {after}? not {writes:?}"));
    assert_eq!(kind, TestedKind::FlowSchema, "who wrote {after} over {before}? not {writes:?}");
    let others = |object: &Value| {
        let mut others = fields(object);
        others.retain(|path, _| !path.iter().any(|name| name.contains("Dangling")));
        others
    };
    assert_eq!(others(before), others(after), "who wrote {after} over {before}? not {writes:?}");
}

/// Checks the metadata that the server maintains: managedFields, identity and generation.
fn check_metadata(before: Option<&Value>, after: &Value) {
    let owned = owned(after);
    let kept = has_managed_fields(after) || before.is_none_or(has_managed_fields);
    for path in fields(after).keys().filter(|_| kept) {
        assert!(owned.contains(path), "nobody owns {path:?} of {after}, which was {before:?}");
    }

    let Some(before) = before else { return };
    assert_ne!(without_times(before), without_times(after), "a write that changed nothing");
    for field in ["uid", "creationTimestamp", "name"] {
        assert_eq!(before["metadata"][field], after["metadata"][field], "{field}");
    }
    if let Some(generation) = before["metadata"]["generation"].as_u64() {
        let spec = |object: &Value| -> Vec<_> {
            fields(object).into_iter().filter(|(path, _)| of_spec(path)).collect()
        };
        let counted = generation + u64::from(spec(before) != spec(after));
        assert_eq!(after["metadata"]["generation"], counted, "{before} became {after}");
    }
}
