//! The two servers, and the one object that both have stored for the current trial.

use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};

use super::compare::Outcome;
use super::trial::{Operation, RESOURCE_VERSION, Trial, UID};
use crate::case::{Body, Call};
use crate::client::Client;
use crate::clock::{Deadline, poll};
use crate::error::Error;
use crate::harness::MERGE_PATCH;
use crate::target::Target;

/// How long a server may take to serve, publish or delete something.
const WAIT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(20);

/// Controllers are assumed to be done with an object that has not changed for this long.
const SETTLE: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy)]
pub(super) enum Side {
    Reference,
    Candidate,
}

pub(super) const SIDES: [Side; 2] = [Side::Reference, Side::Candidate];

/// A request, with the responses of kube-apiserver and of the server under test.
#[derive(Debug, Clone)]
pub(super) struct Exchange {
    pub(super) request: Call,
    pub(super) outcomes: [Outcome; 2],
}

struct StoredSeed {
    trial: Trial,
    /// The servers that accepted the create, and on which the object must be deleted later.
    sides: Vec<Side>,
    /// Each server's metadata, and kube-apiserver's object with placeholders for its UID and
    /// resourceVersion. `None` until both servers have the object and its status.
    ready: Option<([Value; 2], Rc<Value>)>,
}

pub(super) struct Pair {
    targets: [Target; 2],
    clients: [Client; 2],
    stored: Option<StoredSeed>,
}

impl Pair {
    pub(super) fn connect(reference: &Target, candidate: &Target) -> Result<Self, Error> {
        let clients = [Client::connect(reference)?, Client::connect(candidate)?];
        Ok(Self { targets: [reference.clone(), candidate.clone()], clients, stored: None })
    }

    pub(super) fn versions(&mut self) -> Result<[String; 2], Error> {
        let outcomes = self.both(&Call::get("/version"))?;
        let part = |outcome: &Outcome, name| outcome.body[name].as_str().unwrap_or("?").to_owned();
        Ok(outcomes.map(|o| format!("{}.{}", part(&o, "major"), part(&o, "minor"))))
    }

    pub(super) fn target(&self, side: Side) -> &Target {
        &self.targets[side as usize]
    }

    pub(super) fn send(&mut self, side: Side, call: &Call) -> Result<Outcome, Error> {
        let client = &mut self.clients[side as usize];
        let target = &self.targets[side as usize];
        if let Ok(response) = client.call(call) {
            return Ok(Outcome::of(&response));
        }
        // A server closes the connection when it was idle, or when a handler panics.
        *client = Client::connect(target)?;
        match client.call(call) {
            Ok(response) => Ok(Outcome::of(&response)),
            Err(why) => {
                *client = Client::connect(target)?;
                Ok(Outcome::without_response(&why))
            }
        }
    }

    pub(super) fn get(&mut self, side: Side, path: &str) -> Result<Outcome, Error> {
        self.send(side, &Call::get(path))
    }

    pub(super) fn both(&mut self, call: &Call) -> Result<[Outcome; 2], Error> {
        Ok([self.send(Side::Reference, call)?, self.send(Side::Candidate, call)?])
    }

    /// Repeats a GET until `wanted` returns `Some` for the response. Returns `None` on timeout.
    pub(super) fn wait<T>(
        &mut self,
        side: Side,
        path: &str,
        wanted: impl Fn(Outcome) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        poll(WAIT, POLL, || self.get(side, path).map(&wanted).transpose()).transpose()
    }

    /// Runs a trial on both servers. Returns `None` if either rejects the stored object it needs.
    pub(super) fn run(&mut self, trial: &Trial) -> Result<Option<Exchange>, Error> {
        let exchange = self.run_once(trial)?;
        let conflicts = |e: &Exchange| e.outcomes.iter().any(|o| o.body["reason"] == "Conflict");
        if exchange.as_ref().is_some_and(conflicts) {
            // A controller may have written since the object was read.
            self.read_stored()?;
            return self.run_once(trial);
        }
        Ok(exchange)
    }

    fn run_once(&mut self, trial: &Trial) -> Result<Option<Exchange>, Error> {
        let Some(stored) = self.prepare(trial)? else { return Ok(None) };
        let request = trial.request(&stored);
        if trial.operation == Operation::Store {
            return Ok(Some(Exchange { outcomes: self.store(trial)?, request }));
        }

        let [reference, candidate] = SIDES.map(|side| {
            let mut call = request.clone();
            let ready = self.stored.as_ref().and_then(|stored| stored.ready.as_ref());
            if let (Some((metadata, _)), Body::Json(body)) = (ready, &mut call.body) {
                let text = |name: &str| metadata[side as usize][name].as_str().unwrap_or_default();
                replace(body, UID, text("uid"));
                replace(body, RESOURCE_VERSION, text("resourceVersion"));
            }
            self.send(side, &call)
        });
        Ok(Some(Exchange { request, outcomes: [reference?, candidate?] }))
    }

    /// Stores the trial's seed if its operation needs that, and deletes any other. Returns the
    /// stored object, null if none is needed, and `None` if a server rejects it.
    pub(super) fn prepare(&mut self, trial: &Trial) -> Result<Option<Rc<Value>>, Error> {
        if !trial.operation.needs_stored_object() {
            self.clear()?;
            return Ok(Some(Rc::new(Value::Null)));
        }

        let is_current = |stored: &StoredSeed| {
            stored.ready.is_some() && Rc::ptr_eq(&stored.trial.seed, &trial.seed)
        };
        if !self.stored.as_ref().is_some_and(is_current) {
            self.clear()?;
            if !self.store(trial)?.iter().all(Outcome::is_accepted) {
                return Ok(None);
            }
            if let Some(call) = trial.store_status()
                && !self.both(&call)?.iter().all(Outcome::is_accepted)
            {
                return Ok(None);
            }
            self.read_stored()?;
        }
        let ready = self.stored.as_ref().and_then(|stored| stored.ready.as_ref());
        Ok(ready.map(|(_, object)| Rc::clone(object)))
    }

    fn store(&mut self, trial: &Trial) -> Result<[Outcome; 2], Error> {
        let outcomes = self.both(&trial.store())?;
        let sides = SIDES.into_iter().filter(|side| outcomes[*side as usize].is_accepted());
        self.stored =
            Some(StoredSeed { trial: trial.clone(), sides: sides.collect(), ready: None });
        Ok(outcomes)
    }

    /// Reads an object until the servers' own controllers are done with it.
    pub(super) fn settled(&mut self, path: &str) -> Result<[Outcome; 2], Error> {
        let get = Call::get(path);
        let mut outcomes = self.both(&get)?;
        let deadline = Deadline::after(WAIT);
        while !deadline.passed() {
            std::thread::sleep(SETTLE);
            if std::mem::replace(&mut outcomes, self.both(&get)?) == outcomes {
                break;
            }
        }
        Ok(outcomes)
    }

    fn read_stored(&mut self) -> Result<(), Error> {
        let Some(mut stored) = self.stored.take() else { return Ok(()) };
        let path = stored.trial.object_path();
        let outcomes = match stored.trial.resource.configures_server() {
            true => self.settled(&path)?,
            false => self.both(&Call::get(path))?,
        };
        let metadata = outcomes.each_ref().map(|outcome| outcome.body["metadata"].clone());
        let [Outcome { body: object, .. }, _] = outcomes;
        stored.ready = None;
        if metadata.iter().all(|metadata| metadata["uid"].is_string()) {
            stored.ready = Some((metadata, Rc::new(with_placeholders(object))));
        }
        self.stored = Some(stored);
        Ok(())
    }

    /// Deletes the stored object.
    pub(super) fn clear(&mut self) -> Result<(), Error> {
        let Some(StoredSeed { trial, sides, .. }) = self.stored.take() else { return Ok(()) };
        sides.into_iter().try_for_each(|side| self.remove(side, &trial.object_path()))
    }

    /// Deletes an object, doing the work of the controllers that would release it.
    pub(super) fn remove(&mut self, side: Side, path: &str) -> Result<(), Error> {
        let options = json!({"gracePeriodSeconds": 0, "propagationPolicy": "Background"});
        let delete = Call::json("DELETE", path, &options);
        if self.send(side, &delete)?.body["metadata"]["deletionTimestamp"].is_null() {
            return Ok(());
        }

        let release = Call::patch(path, MERGE_PATCH, &json!({"metadata": {"finalizers": null}}));
        let mut released = self.send(side, &release)?;
        if released.body["kind"] == "Namespace" {
            released.body["spec"] = json!({});
            let finalize = Call::of("PUT", format!("{path}/finalize"));
            self.send(side, &finalize.with_body(Body::Json(released.body.take())))?;
            self.send(side, &delete)?;
        }

        // A timeout is ignored: if only one server keeps the object, creating it again shows a
        // difference.
        if released.is_accepted() {
            self.wait(side, path, |outcome| (outcome.code == 404).then_some(()))?;
        }
        Ok(())
    }
}

/// Turns a stored object into an update body that fits both servers: its UID and resourceVersion
/// become placeholders, and managedFields and creationTimestamp are removed.
pub(super) fn with_placeholders(mut object: Value) -> Value {
    if let Some(uid) = object["metadata"]["uid"].as_str().map(str::to_owned) {
        replace(&mut object, &uid, UID);
    }
    if let Some(Value::Object(fields)) = object.get_mut("metadata") {
        fields.shift_remove("managedFields");
        fields.shift_remove("creationTimestamp");
        fields.insert("resourceVersion".to_owned(), RESOURCE_VERSION.into());
    }
    object
}

/// Replaces every string in `value` that equals `from` with `to`.
fn replace(value: &mut Value, from: &str, to: &str) {
    match value {
        Value::String(text) if text == from => to.clone_into(text),
        Value::Array(items) => {
            for item in items {
                replace(item, from, to);
            }
        }
        Value::Object(fields) => {
            for field in fields.values_mut() {
                replace(field, from, to);
            }
        }
        _ => {}
    }
}
