//! Runs one sequence on both servers, in a namespace of its own.

use std::time::Duration;

use serde_json::{Value, json};

use super::converter::Converter;
use super::observe::{self, View};
use super::scenario::Sequence;
use super::step::SequenceStep;
use crate::case::{Body, Call};
use crate::diff::compare::{Class, Difference, Outcome, Signature, differences};
use crate::diff::pair::{Exchange, Pair, SIDES};
use crate::diff::trial::{RESOURCE_VERSION, UID};
use crate::error::Error;

/// The pause after a write that informers or controllers must see, in milliseconds.
#[derive(Clone, Copy)]
pub(super) enum Pace {
    Fast = 30,
    Slow = 300,
}

/// A request that was sent to kube-apiserver, and the status code of its response.
#[derive(Clone)]
pub(super) struct SentRequest {
    pub(super) request: Call,
    pub(super) code: u16,
    pub(super) settles: bool,
}

pub(super) struct Finding {
    /// The index of the step in the sequence.
    pub(super) step: usize,
    pub(super) view: View,
    pub(super) difference: Difference,
    pub(super) exchange: Exchange,
    /// The path of the observed object.
    pub(super) object: String,
    /// All requests up to and including this step.
    pub(super) history: Vec<SentRequest>,
}

impl Finding {
    pub(super) fn signature(&self) -> Signature {
        let (class, outline) = self.difference.signature();
        (class, format!("{:?}|{outline}", self.view))
    }

    /// Whether the responses differ in more than an error's causes or message, or a warning.
    pub(super) fn is_substantial(&self) -> bool {
        !matches!(self.difference.class, Class::Causes | Class::Warnings | Class::Wording)
    }
}

#[derive(Default)]
pub(super) struct PlayedSequence {
    pub(super) history: Vec<SentRequest>,
    pub(super) findings: Vec<Finding>,
}

pub(super) struct Player {
    pair: Pair,
    converter: Converter,
    seed: u64,
    runs: usize,
}

impl Player {
    pub(super) fn new(pair: Pair, seed: u64) -> Result<Self, Error> {
        Ok(Self { pair, converter: Converter::start()?, seed, runs: 0 })
    }

    /// Plays a sequence. Stops at the first substantial difference, because the servers' states may
    /// differ from then on.
    pub(super) fn play(
        &mut self,
        sequence: &Sequence,
        pace: Pace,
    ) -> Result<PlayedSequence, Error> {
        self.runs += 1;
        let namespace = format!("s{}-{}", self.seed, self.runs);
        let variables = [
            ("$object", "$collection/$name"),
            ("$collection", &sequence.collection),
            ("$name", &sequence.name),
            ("$core", "/api/v1/namespaces/$ns"),
            ("$ns", &namespace),
            ("$converter", &self.converter.url),
            ("$caBundle", &self.converter.ca_bundle),
        ];
        let get = substituted(&Call::get("$object"), &variables);

        let create =
            Call::json("POST", "/api/v1/namespaces", &json!({"metadata": {"name": namespace}}));
        // Record the candidate's status code, because the oracle does not serve namespaces.
        let code = self.pair.both(&create)?[1].code;
        let history = vec![SentRequest { request: create, code, settles: false }];

        let mut run = SequenceRun {
            stored: self.pair.both(&get)?,
            created: vec![format!("/api/v1/namespaces/{namespace}")],
            played: PlayedSequence { history, findings: Vec::new() },
            pair: &mut self.pair,
            variables: &variables,
            sequence,
            pace,
            get,
        };

        for (index, step) in sequence.steps.iter().enumerate() {
            run.step(index, step)?;
            if run.played.findings.iter().any(Finding::is_substantial) {
                break;
            }
        }

        for path in run.created.iter().rev() {
            SIDES.into_iter().try_for_each(|side| run.pair.remove(side, path))?;
        }
        Ok(run.played)
    }
}

struct SequenceRun<'a> {
    pair: &'a mut Pair,
    sequence: &'a Sequence,
    variables: &'a [(&'a str, &'a str)],
    pace: Pace,
    /// The GET request for the observed object.
    get: Call,
    /// Each server's last response to `get`.
    stored: [Outcome; 2],
    created: Vec<String>,
    played: PlayedSequence,
}

impl SequenceRun<'_> {
    fn step(&mut self, index: usize, step: &SequenceStep) -> Result<(), Error> {
        let requests = self.stored.each_ref().map(|stored| {
            let stored = stored.is_accepted().then_some(&stored.body);
            Some(substituted(
                &step.request(stored, self.sequence.schema.as_deref())?,
                self.variables,
            ))
        });
        let [Some(request), Some(other)] = requests else { return Ok(()) };

        let [reference, candidate] = SIDES.map(|side| {
            let call = with_uid_and_version(
                [&request, &other][side as usize],
                &self.stored[side as usize],
            );
            self.pair.send(side, &call).map(observe::with_claims)
        });
        let outcomes = [reference?, candidate?];
        self.note_created(&request, &outcomes);

        let is_write = request.method != "GET";
        let settles =
            is_write && outcomes[0].is_accepted() && (step.settles || self.sequence.is_controlled);
        self.played.history.push(SentRequest {
            request: request.clone(),
            code: outcomes[0].code,
            settles,
        });
        if settles {
            std::thread::sleep(Duration::from_millis(self.pace as u64));
        }

        self.compare(index, View::Response, request, outcomes);
        if is_write { self.observe(index) } else { Ok(()) }
    }

    fn observe(&mut self, index: usize) -> Result<(), Error> {
        let before = std::mem::replace(&mut self.stored, self.pair.both(&self.get)?);
        if before == self.stored {
            return Ok(());
        }

        self.compare(index, View::Stored, self.get.clone(), self.stored.clone());
        let table = observe::table_request(&self.get.path);
        let rows = self.pair.both(&table)?.map(observe::rows);
        self.compare(index, View::Table, table, rows);

        // Events are not compared if a controller writes to the object: the number of its writes
        // is not part of the API.
        if self.sequence.is_controlled || !before[0].is_accepted() {
            return Ok(());
        }
        let watch = "$collection?watch=true&fieldSelector=metadata.name=$name&resourceVersion=";
        let watch = substituted(&Call::get([watch, RESOURCE_VERSION].concat()), self.variables);
        let events = SIDES.map(|side| {
            let before = &before[side as usize];
            let after = &self.stored[side as usize];
            observe::events(
                self.pair.target(side),
                &with_uid_and_version(&watch, before),
                before,
                after,
            )
        });
        if let [Some(reference), Some(candidate)] = events {
            self.compare(index, View::Events, watch, [reference, candidate]);
        }
        Ok(())
    }

    fn compare(&mut self, step: usize, view: View, request: Call, outcomes: [Outcome; 2]) {
        let worst = differences(&outcomes).into_iter().min_by_key(|difference| difference.class);
        let PlayedSequence { history, findings } = &mut self.played;
        if let Some(difference) = worst.filter(|_| !findings.iter().any(Finding::is_substantial)) {
            let exchange = Exchange { request, outcomes };
            let object = self.get.path.clone();
            findings.push(Finding {
                step,
                view,
                difference,
                exchange,
                object,
                history: history.clone(),
            });
        }
    }

    fn note_created(&mut self, request: &Call, outcomes: &[Outcome; 2]) {
        let path = request.path.split('?').next().unwrap_or_default();
        for metadata in outcomes.iter().filter(|it| it.code == 201).map(|it| &it.body["metadata"]) {
            let path = match (&*request.method, metadata["name"].as_str()) {
                ("POST", Some(name)) => format!("{path}/{name}"),
                _ => path.to_owned(),
            };
            if metadata["resourceVersion"].is_string() && !self.created.contains(&path) {
                self.created.push(path);
            }
        }
    }
}

/// Fills in the UID and the resourceVersion of one server's object.
fn with_uid_and_version(call: &Call, stored: &Outcome) -> Call {
    let text = |name: &str| stored.body["metadata"][name].as_str().unwrap_or_default();
    substituted(call, &[(UID, text("uid")), (RESOURCE_VERSION, text("resourceVersion"))])
}

fn substituted(call: &Call, variables: &[(&str, &str)]) -> Call {
    let fill = |text: &str| {
        variables.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    };
    let mut call = Call { path: fill(&call.path), ..call.clone() };
    for (_, value) in &mut call.headers {
        *value = value.as_deref().map(fill);
    }
    if let Body::Json(body) = &mut call.body {
        // Replacing in the JSON text is safe, because no variable's value needs escaping.
        *body = serde_json::from_str::<Value>(&fill(&body.to_string())).unwrap_or_default();
    }
    call
}
