//! A client that sends random requests in sequence.

use std::collections::BTreeMap;

use e2e::case::{Body, Call};
use e2e::client::Client;
use e2e::rng::SeededRng;
use e2e::target::Target;
use serde_json::{Value, json};

use super::checker::version;
use super::kind::{TestedKind, condition};
use super::operation::Operation;

/// The names of the written objects. There are few, so that writers often conflict.
pub(crate) const NAMES: [&str; 5] = ["v", "w", "x", "y", "z"];
const APPLIERS: [&str; 3] = ["apply-1", "apply-2", "apply-3"];

#[derive(Debug, Clone)]
pub(crate) struct Acknowledged {
    pub(crate) kind: TestedKind,
    pub(crate) operation: Operation,
    /// The object, or the Status of a deletion.
    pub(crate) response: Value,
}

/// The number of responses by status code.
#[derive(Debug, Default, Clone)]
pub(crate) struct Tally(BTreeMap<u16, u64>);

impl Tally {
    pub(crate) fn add(&mut self, other: &Self) {
        for (status, count) in &other.0 {
            *self.0.entry(*status).or_default() += count;
        }
    }

    /// The number of responses with a status code in this range.
    pub(crate) fn of(&self, statuses: impl std::ops::RangeBounds<u16>) -> u64 {
        self.0.range(statuses).map(|(_, count)| count).sum()
    }
}

pub(crate) struct Worker {
    client: Client,
    rng: SeededRng,
    manager: String,
    /// The version of each object that this worker last received.
    seen: BTreeMap<(TestedKind, &'static str), Value>,
    /// The last successful apply to each object, not to its status, so that it can be repeated.
    applied: BTreeMap<(TestedKind, &'static str), Operation>,
    pub(crate) acknowledged: Vec<Acknowledged>,
    pub(crate) tally: Tally,
}

impl Worker {
    pub(crate) fn new(target: &Target, number: u64, seed: u64) -> Self {
        Self {
            client: Client::connect(target).unwrap(),
            rng: SeededRng::new(seed ^ (number << 32)),
            manager: format!("worker-{number}"),
            seen: BTreeMap::new(),
            applied: BTreeMap::new(),
            acknowledged: Vec::new(),
            tally: Tally::default(),
        }
    }

    /// Takes one random step, which usually sends one request.
    pub(crate) fn step(&mut self) {
        let kind = *self.rng.pick(&TestedKind::ALL);
        let name = *self.rng.pick(&NAMES);
        if self.rng.percent(10) {
            self.read(kind, name);
            return;
        }
        if self.rng.percent(10) {
            self.send_corrupted(kind, name);
            return;
        }

        let Some(operation) = self.operation(kind, name) else { return };
        let call = operation.call(kind, name, &self.manager, false);
        let (status, response) = self.send(&call);
        let known = matches!(status, 200 | 201 | 404 | 409 | 422);
        assert!(known, "{status} for {operation:?} of {kind:?} {name}: {response}");

        if status < 300 {
            self.record(kind, name, operation, response);
        } else if status == 409 {
            // After a conflict, usually read the object again, as a real client would.
            if self.rng.percent(70) {
                self.read(kind, name);
            }
        }
    }

    fn record(
        &mut self,
        kind: TestedKind,
        name: &'static str,
        operation: Operation,
        response: Value,
    ) {
        if matches!(operation, Operation::Delete { .. }) {
            self.seen.remove(&(kind, name));
        } else {
            let before = self.seen.insert((kind, name), response.clone());
            if let Some(before) = before {
                assert!(version(&response) >= version(&before), "{name} went back: {response}");
            }
        }
        if matches!(operation, Operation::Apply { status: false, .. }) {
            self.applied.insert((kind, name), operation.clone());
        }
        self.acknowledged.push(Acknowledged { kind, operation, response });
    }

    fn read(&mut self, kind: TestedKind, name: &'static str) {
        let (status, object) = self.send(&Call::of("GET", format!("{}/{name}", kind.path())));
        match status {
            200 => drop(self.seen.insert((kind, name), object)),
            404 => drop(self.seen.remove(&(kind, name))),
            _ => panic!("{status}: {object}"),
        }
    }

    fn operation(&mut self, kind: TestedKind, name: &'static str) -> Option<Operation> {
        let rng = &mut self.rng;
        let seen = self.seen.get(&(kind, name));
        let seen_version = seen.map(|object| object["metadata"]["resourceVersion"].clone());

        match rng.below(100) {
            0..12 => Some(Operation::Create(kind.object(name, rng))),
            12..32 => put(kind, seen?, rng),
            32..45 => {
                let mut patch = kind.merge_patch(rng);
                if rng.percent(20) {
                    patch["metadata"]["resourceVersion"] = seen_version?;
                }
                Some(Operation::Merge { patch, strategic: rng.percent(50), status: false })
            }
            45..57 => Some(Operation::Steps(kind.json_patch(rng))),
            57..63 => self.applied.get(&(kind, name)).cloned(),
            63..80 => {
                let body = kind.object(name, rng);
                let manager = *rng.pick(&APPLIERS);
                let force = rng.percent(50);
                Some(Operation::Apply { body, manager, force, status: false })
            }
            80..94 if kind == TestedKind::FlowSchema => status(name, seen, rng),
            80..94 => Some(Operation::Steps(kind.json_patch(rng))),
            _ => {
                let mut preconditions = json!({});
                if rng.percent(30) {
                    preconditions["uid"] = seen?["metadata"]["uid"].clone();
                }
                if rng.percent(30) {
                    preconditions["resourceVersion"] = seen_version?;
                }
                Some(Operation::Delete { preconditions })
            }
        }
    }

    /// Sends a corrupted request as a dry run, so that nothing changes even if it is accepted.
    fn send_corrupted(&mut self, kind: TestedKind, name: &'static str) {
        let Some(mut operation) = self.operation(kind, name) else { return };
        let rng = &mut self.rng;
        match &mut operation {
            Operation::Create(body)
            | Operation::Put { body, .. }
            | Operation::Apply { body, .. } => {
                corrupt(body, rng);
            }
            Operation::Merge { patch, .. } | Operation::Steps(patch) => corrupt(patch, rng),
            Operation::Delete { .. } => return,
        }
        let call = operation.call(kind, name, &self.manager, true);
        self.send(&call);
    }

    fn send(&mut self, call: &Call) -> (u16, Value) {
        let response = self.client.call(call).unwrap();
        let status = response.head.status;
        let body = response.body;
        *self.tally.0.entry(status).or_default() += 1;
        let json: Value = serde_json::from_slice(&body).unwrap_or(Value::Null);
        assert!(status < 500 || is_patch_type_error(&json), "{status} for {call:?}: {json}");
        (status, json)
    }
}

/// Whether a 500 may be about a patch that does not fit the type, which kube-apiserver also returns
/// as a 500 without a reason. Panics are excluded, but other errors without a reason match too.
fn is_patch_type_error(status: &Value) -> bool {
    let message = status["message"].as_str().unwrap_or_default();
    status["kind"] == "Status" && status["reason"].is_null() && !message.contains("panic")
}

/// An update of the last seen object with new content, usually with its resourceVersion.
fn put(kind: TestedKind, seen: &Value, rng: &mut SeededRng) -> Option<Operation> {
    let mut body = seen.clone();
    kind.fill(&mut body, rng);
    if rng.percent(25) {
        for field in ["resourceVersion", "managedFields", "uid"] {
            body["metadata"].as_object_mut()?.shift_remove(field);
        }
    }
    Some(Operation::Put { body, status: false })
}

/// A random write to a FlowSchema's status. The patch, the apply and the PUT each use their own
/// condition type; shared ownership is tested elsewhere.
fn status(name: &str, seen: Option<&Value>, rng: &mut SeededRng) -> Option<Operation> {
    let conditions =
        |name: &str, rng: &mut SeededRng| json!({ "conditions": [condition(name, rng)] });
    match rng.below(3) {
        0 => {
            let patch = json!({ "status": conditions("Patched", rng) });
            Some(Operation::Merge { patch, strategic: true, status: true })
        }
        1 => {
            let mut body = TestedKind::FlowSchema.bare(name);
            if rng.percent(80) {
                body["status"] = conditions("Applied", rng);
            }
            Some(Operation::Apply { body, manager: "judge", force: rng.percent(50), status: true })
        }
        _ => {
            let mut body = seen?.clone();
            let conditions = body["status"]["conditions"].as_array_mut()?;
            conditions.retain(|condition| condition["type"] != "Put");
            conditions.push(condition("Put", rng));
            Some(Operation::Put { body, status: true })
        }
    }
}

/// Replaces or adds a value at a random position with an invalid or unusual one.
fn corrupt(value: &mut Value, rng: &mut SeededRng) {
    let strange = [
        json!(null),
        json!(-1),
        json!(1.5),
        json!(""),
        json!([]),
        json!({}),
        json!([null]),
        json!("x".repeat(300)),
        json!(u64::MAX),
        json!(true),
        json!({ "$patch": "delete" }),
        json!([{ "$patch": "replace" }]),
        json!({ "$retainKeys": ["a"] }),
        json!("\u{0}é😀"),
        json!({ "": { "": [[]] } }),
        json!([{ "type": 1 }, { "type": 1 }]),
    ];

    let deeper = rng.percent(75);
    match value {
        Value::Object(entries) if deeper && !entries.is_empty() => {
            let at = usize::try_from(rng.below(u64::try_from(entries.len()).unwrap())).unwrap();
            let (_, field) = entries.iter_mut().nth(at).unwrap();
            corrupt(field, rng);
        }
        Value::Array(items) if deeper && !items.is_empty() => {
            let at = usize::try_from(rng.below(u64::try_from(items.len()).unwrap())).unwrap();
            corrupt(&mut items[at], rng);
        }
        Value::Object(entries) if rng.percent(40) => {
            let names =
                ["unknown", "name", "managedFields", "$patch", "$setElementOrder/rules", "spec"];
            entries.insert((*rng.pick(&names)).to_owned(), rng.pick(&strange).clone());
        }
        value => *value = rng.pick(&strange).clone(),
    }
}

/// Writes a marker object with a new `number`, to delimit a round. Returns its resourceVersion.
pub(crate) fn mark(target: &Target, kind: TestedKind, number: u64) -> u64 {
    let mut body = kind.object("mark", &mut SeededRng::new(0));
    body["metadata"]["annotations"] = json!({ "number": number.to_string() });
    let apply = Call::of("PATCH", format!("{}/mark?fieldManager=mark", kind.path()))
        .with_header("Content-Type", "application/apply-patch+yaml")
        .with_body(Body::Json(body));
    let response = target.call(&apply).unwrap();
    let object: Value = serde_json::from_slice(&response.body).unwrap();
    version(&object)
}
