//! Writes with every verb, and checks each response.

use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::formats::{self, METADATA};
use super::{Round, Worker, list_all};
use crate::case::Call;
use crate::error::Error;
use crate::harness::{JSON_PATCH, STRATEGIC_PATCH};
use crate::robustness::configuration::USERS;
use crate::robustness::data::{Collection, Kind, Seen, Stamp, revision};
use crate::robustness::findings::Property;
use crate::robustness::history::{History, Objects};
use crate::robustness::session::{RequestFailure, Session, apply, merge_patch, post, with_json};
use crate::robustness::stage::Shared;
use crate::robustness::tally::Count;

/// The object whose event tells a watcher that the round has ended.
pub(super) const MARKER: &str = "marker";
/// The object that several clients patch at once.
pub(super) const CONTENDED: &str = "contended";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WriteVerb {
    Create,
    CreateInProtobuf,
    Apply,
    Update,
    MergePatch,
    StrategicPatch,
    JsonPatch,
    /// A small patch that leaves the content as it is.
    Relabel,
    Delete,
    DeleteCollection,
    // The verbs below must have no effect.
    DryRun,
    OutdatedPatch,
    /// The client disconnects before it has sent the last byte.
    Abandon,
}

const VERBS_IF_ABSENT: [WriteVerb; 3] =
    [WriteVerb::Create, WriteVerb::CreateInProtobuf, WriteVerb::Apply];
const VERBS_IF_PRESENT: [WriteVerb; 11] = [
    WriteVerb::Relabel,
    WriteVerb::Update,
    WriteVerb::Apply,
    WriteVerb::MergePatch,
    WriteVerb::StrategicPatch,
    WriteVerb::JsonPatch,
    WriteVerb::Delete,
    WriteVerb::DeleteCollection,
    WriteVerb::DryRun,
    WriteVerb::OutdatedPatch,
    WriteVerb::Abandon,
];

impl WriteVerb {
    /// Returns this verb, or a substitute if it does not work for `kind`.
    fn for_kind(self, kind: Kind) -> Self {
        match (self, kind) {
            // Admission adds fields to a Pod's spec, which an update would remove. Deleting a Pod
            // takes two writes. Custom resources have no strategic merge patch.
            (Self::Update | Self::Delete | Self::DeleteCollection, Kind::Pod)
            | (Self::StrategicPatch, Kind::Widget) => Self::MergePatch,
            (Self::CreateInProtobuf, kind) if kind != Kind::ConfigMap => Self::Create,
            _ => self,
        }
    }

    fn expected(self, exists: bool) -> u16 {
        match self {
            Self::OutdatedPatch => 409,
            _ if exists => 200,
            _ => 201,
        }
    }
}

impl Worker<'_, '_> {
    pub(super) fn write_any(&mut self) {
        let start = self.rng.index(self.collection.objects);
        let verb = *self.rng.pick(&VERBS_IF_PRESENT);
        self.write(start, verb);
    }

    pub(super) fn write_again(&mut self, client_seed: u64) {
        self.write(
            0,
            if client_seed.is_multiple_of(3) { WriteVerb::Update } else { WriteVerb::Relabel },
        );
    }

    /// Writes the first object from index `start` on that has no write in flight. If the object
    /// does not exist, it is created instead.
    fn write(&mut self, start: usize, verb: WriteVerb) {
        let collection = self.collection;
        let shared = self.session.shared;
        let version = self.api_version();
        let mut history = self.history.lock();
        let Some((index, stored)) = history.next_idle(start) else {
            drop(history);
            // All objects have a write in flight. Send a dry run, which is almost as much load.
            let call = self.request(WriteVerb::DryRun, version, start, Stamp::of(0), None);
            let _reported = self.session.send(&call, &[200, 404, 409]);
            return std::thread::sleep(Duration::from_millis(10));
        };

        let verb = if stored.is_some() { verb } else { *self.rng.pick(&VERBS_IF_ABSENT) }
            .for_kind(collection.kind);
        let sent = history.moment();
        let stamp = match (verb, stored) {
            (WriteVerb::Delete | WriteVerb::DeleteCollection, _) => None,
            (WriteVerb::Relabel, Some(stored)) => Some(Stamp { step: sent.tick, ..stored.stamp }),
            _ => Some(Stamp::of(sent.tick)),
        };
        history.begin_write(index, format!("{verb:?}"), sent, stamp);
        drop(history);

        let call = self.request(verb, version, index, stamp.unwrap_or(Stamp::of(0)), stored);
        if verb == WriteVerb::Abandon {
            self.session.send_and_disconnect(&call, 1, Duration::ZERO);
            return self.history.lock().withdraw(index);
        }

        let response = self.session.send(&call, &[verb.expected(stored.is_some())]);
        if matches!(verb, WriteVerb::DryRun | WriteVerb::OutdatedPatch)
            || response == Err(RequestFailure::Rejected)
        {
            return self.history.lock().withdraw(index);
        }
        let Ok(response) = response else { return };
        shared.tally.add(Count::Acknowledged, 1);
        shared.note_written(collection.kind, collection.bytes_of(index));

        let seen = match verb {
            WriteVerb::Delete | WriteVerb::DeleteCollection => Ok(None),
            _ => collection.read(&response.json(), (verb != WriteVerb::Relabel).then_some(version)),
        };
        let seen = seen.map(|seen| seen.map(|(_, seen)| seen));
        if let Err(why) = seen.and_then(|seen| self.history.lock().acknowledge(index, seen)) {
            shared.report(
                Property::Stored,
                collection,
                format!("{}: {why}", self.session.describe(&call)),
            );
        }
    }

    fn request(
        &self,
        verb: WriteVerb,
        version: &str,
        index: usize,
        stamp: Stamp,
        stored: Option<Seen>,
    ) -> Call {
        let collection = self.collection;
        let name = Collection::name(index);
        let all = collection.path(version);
        let revision = stored.map_or(0, |it| it.revision);
        let one = format!("{all}/{name}");

        let filled = |mut object: Value| {
            let schema = self.session.shared.generations.schema(self.session.shared);
            collection.fill(&mut object, version, index, stamp.step, schema);
            object
        };
        let whole = || filled(collection.skeleton(version, &name));
        let at = |revision: u64, mut object: Value| {
            object["metadata"]["resourceVersion"] = json!(revision.to_string());
            object
        };

        match verb {
            WriteVerb::Create => post(all, &whole()),
            WriteVerb::CreateInProtobuf => formats::post_in_protobuf(all, &whole()),
            WriteVerb::Apply => apply(&whole()),
            WriteVerb::Update => with_json("PUT", one, "application/json", &at(revision, whole())),
            WriteVerb::MergePatch | WriteVerb::Abandon => merge_patch(one, &filled(json!({}))),
            WriteVerb::DryRun => merge_patch(format!("{one}?dryRun=All"), &filled(json!({}))),
            WriteVerb::OutdatedPatch => merge_patch(one, &at(revision - 1, filled(json!({})))),
            WriteVerb::StrategicPatch => {
                with_json("PATCH", one, STRATEGIC_PATCH, &filled(json!({})))
            }
            WriteVerb::JsonPatch => {
                let content = if collection.kind == Kind::Widget {
                    "/spec"
                } else {
                    collection.pointer(version)
                };
                let object = filled(json!({}));
                let replace =
                    |path| json!({ "op": "replace", "path": path, "value": object.pointer(path) });
                let patch = json!([replace("/metadata/labels"), replace(content)]);
                with_json("PATCH", one, JSON_PATCH, &patch)
            }
            WriteVerb::Relabel => {
                merge_patch(one, &json!({ "metadata": { "labels": stamp.labels() } }))
                    .with_header("Accept", METADATA)
            }
            WriteVerb::Delete => Call::of("DELETE", one),
            WriteVerb::DeleteCollection => {
                Call::of("DELETE", format!("{all}?fieldSelector=metadata.name%3D{name}"))
            }
        }
    }
}

/// Creates the objects of a collection, and begins its history.
pub(in crate::robustness) fn load(shared: &Shared, at: usize) -> Result<History, Error> {
    let collection = &shared.scenario.collections[at];
    let mut session = Session::admin(shared);
    let version = collection.kind.api_versions()[0];
    let numbered = (0..collection.objects).map(|index| (index, Collection::name(index)));
    for (index, name) in numbered.chain([(0, CONTENDED.to_owned())]) {
        let mut object = collection.skeleton(version, &name);
        collection.fill(
            &mut object,
            version,
            index,
            1 + index as u64,
            shared.generations.schema(shared),
        );
        let create = post(collection.path(version), &object).with_header("Accept", METADATA);
        session.insist(&create, &[201, 409])?;
    }

    let unchecked = Mutex::new(History::new(0, &Objects::new(), 0));
    let (objects, revision) = list_all(&mut session, collection, &unchecked)?;
    if objects.len() != collection.objects {
        shared.report(Property::Stored, collection, format!("only {} were loaded", objects.len()));
    }
    Ok(History::new(collection.objects, &objects, revision))
}

/// Ends a round with a write to each collection's marker, which every watcher selects.
pub(in crate::robustness) fn write_markers(
    shared: &Shared,
    round: &Round<'_>,
) -> Result<(), Error> {
    let mut session = Session::admin(shared);
    for (collection, history) in shared.scenario.collections.iter().zip(round.histories) {
        let mut marker = collection.skeleton(collection.kind.api_versions()[0], MARKER);
        marker["metadata"]["labels"] = json!({ "even": "true", "round": round.number.to_string() });
        let sent = history.lock().moment();
        let response = session.insist(&apply(&marker), &[200, 201])?;
        let revision = revision(&response.json()).unwrap_or_default();
        if revision <= sent.newest {
            let example = format!("a write got revision {revision} after {}", sent.newest);
            shared.report(Property::Stored, collection, example);
        }
        history.lock().note_write(sent, revision);
    }
    Ok(())
}

/// Checks that the server does serve requests, since under load a 429 or a 410 is excused. Reports
/// a server that acknowledged no write or sent no watch event, or that still rejects a user's
/// largest requests after all other clients have stopped.
pub(in crate::robustness) fn check_service(shared: &Shared) -> Result<(), Error> {
    let none = |count| shared.tally.get(count) == 0;
    let has_watched = !none(Count::Watches) || !none(Count::Expired);
    if none(Count::Acknowledged) || (has_watched && none(Count::Events)) {
        shared.report(Property::Responds, "no write or no watch event", &shared.tally);
    }
    for user in USERS {
        let mut session = Session::new(shared, user, 0);
        for collection in &shared.scenario.collections {
            let version = collection.kind.api_versions()[0];
            let path = collection.path(version);
            let mut object = collection.skeleton(version, user);
            collection.fill(&mut object, version, 0, 1, shared.generations.schema(shared));
            let create = post(&path, &object).with_header("Accept", METADATA);
            for call in [create, Call::get(path)] {
                if session.insist(&call, &[200, 201, 409, 429])?.head.status == 429 {
                    shared.report(Property::Responds, "a 429 at rest", session.describe(&call));
                }
            }
        }
    }
    Ok(())
}
