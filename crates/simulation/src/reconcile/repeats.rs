//! Stops a controller from repeating an update forever when something keeps undoing it.

use std::collections::BTreeMap;

use api::json::{Fields, is_copy};
use serde_json::Value;

use crate::hashing::hash;
use crate::reconcile::bounds::RETRY_MAX;
use crate::reconcile::plan::is_same;
use crate::{Cluster, Millis, Resource, Verb, Write};

/// How many times in a row an update is repeated if something keeps undoing it.
const REPEATS_MAX: usize = 10;

/// How often each update of the last plan has been repeated, keyed by [`hash_of_update`].
#[derive(Debug, Default, Clone)]
pub(super) struct RepeatedUpdates(BTreeMap<u64, RepeatedUpdate>);

#[derive(Debug, Default, Clone, Copy)]
struct RepeatedUpdate {
    count: usize,
    last: Millis,
}

impl RepeatedUpdate {
    fn is_recent(&self, now: Millis) -> bool {
        now < self.last + RETRY_MAX
    }
}

impl RepeatedUpdates {
    /// Adds an update of the new plan, with its count from the `earlier` plan. Returns whether the
    /// update may be sent.
    pub(super) fn admit(&mut self, update: u64, earlier: &Self, now: Millis) -> bool {
        let recent = earlier.0.get(&update).filter(|repeat| repeat.is_recent(now));
        self.0.entry(update).or_insert(recent.copied().unwrap_or_default()).count < REPEATS_MAX
    }

    pub(super) fn count_as_sent(&mut self, update: u64, now: Millis) {
        if let Some(repeat) = self.0.get_mut(&update) {
            *repeat = RepeatedUpdate { count: repeat.count + 1, last: now };
        }
    }

    pub(super) fn has_recent(&self, now: Millis) -> bool {
        self.0.values().any(|repeat| repeat.is_recent(now))
    }

    pub(super) fn move_back(&mut self, duration: Millis) {
        for repeat in self.0.values_mut() {
            repeat.last -= duration;
        }
    }
}

/// Hashes an update's object UID and changed fields, to detect when the same update is repeated.
pub(super) fn hash_of_update(cluster: &Cluster, write: &Write) -> Option<u64> {
    if !matches!(write.verb, Verb::Update | Verb::UpdateStatus) {
        return None;
    }
    let metadata = write.object.member("metadata");
    let live = cluster.get(write.resource, metadata.text("namespace"), metadata.text("name"))?;
    // A token or certificate differs each time it is signed, so treat all updates as the same
    // change.
    if matches!(write.resource, Resource::Secret | Resource::CertificateRequest) {
        return Some(hash(live.uid()));
    }
    Some(hash((live.uid(), hash_of_changed_fields(&write.object, live.value()))))
}

/// A hash of the fields of `wanted` that differ in `live`. The values in `live` are not hashed.
fn hash_of_changed_fields(wanted: &Value, live: &Value) -> Option<u64> {
    match (wanted, live) {
        _ if is_copy(wanted, live) => None,
        (Value::Object(own), Value::Object(other)) => {
            let names = own.keys().chain(other.keys().filter(|name| !own.contains_key(*name)));
            let each = names.filter_map(|name| {
                Some(hash((name, hash_of_changed_fields(wanted.member(name), live.member(name))?)))
            });
            each.reduce(u64::wrapping_add)
        }
        (Value::Array(own), Value::Array(other)) if own.len() == other.len() => {
            let each = own.iter().zip(other).enumerate();
            each.filter_map(|(index, (own, other))| {
                Some(hash((index, hash_of_changed_fields(own, other)?)))
            })
            .reduce(u64::wrapping_add)
        }
        _ => (!is_same(wanted, live)).then(|| hash(wanted)),
    }
}
