//! Runs the steps of one case.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use super::kubectl::{self, Tool};
use super::normalised::{self, CaseState};
use super::outcome::{CaseOutcome, StepKey, StepOutcome, Verdict, label};
use super::partial::{PartialRequest, no_response};
use super::preconditions;
use super::settle::Settling;
use super::stream::Stream;
use crate::case::{
    Action, Begin, Body, Burst, Call, Case, Collect, Condition, Finish, Open, Request, Retry, Step,
};
use crate::clock::Deadline;
use crate::error::Error;
use crate::harness::{MERGE_PATCH, all_at_once};
use crate::http::Response;
use crate::json::{diff, pointer, select};
use crate::normalise::{Symbols, sort};
use crate::target::Target;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The pause after each write. The cases were recorded at about this pace, and some responses
/// depend on what the server's controllers had done by then. See also [`Settling`].
const PACE: Duration = Duration::from_millis(10);

/// How long a `begin-get` step waits for the response headers.
const WAITING_GET: Duration = Duration::from_millis(200);

/// The result of running a step.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Observation {
    /// The normalised response.
    Response(Value),
    /// The step could not be run; holds the error.
    Broken(String),
    /// An earlier step could not be run.
    NotReached,
}

/// A step that has a recorded response, or that could not be run.
#[derive(Debug)]
pub(crate) struct ObservedStep<'a> {
    pub(crate) key: StepKey,
    /// `None` for the cleanup.
    pub(crate) step: Option<&'a Step>,
    /// The request after its variables were substituted, if the step is a plain request.
    pub(crate) sent: Option<Call>,
    pub(crate) observation: Observation,
}

impl ObservedStep<'_> {
    pub(crate) fn expected(&self) -> Option<&Value> {
        self.step?.expect.as_ref()
    }

    pub(crate) fn label(&self) -> String {
        self.step.map(label).unwrap_or_default()
    }
}

/// Runs a case, and compares its responses with the recording.
pub(super) fn case(target: &Target, case: &Case, kubectl: Option<&Tool>) -> CaseOutcome {
    let judge = |observed: ObservedStep<'_>| {
        let verdict = match &observed.observation {
            Observation::Response(got) => {
                let difference = observed.expected().and_then(|want| diff(want, got));
                difference.map_or(Verdict::Agrees, Verdict::Differs)
            }
            Observation::Broken(why) => Verdict::Broken(why.clone()),
            Observation::NotReached => Verdict::NotReached,
        };
        StepOutcome { key: observed.key, label: observed.label(), verdict }
    };
    let steps = observe(target, case, kubectl).into_iter().map(judge).collect();
    CaseOutcome { name: case.name.clone(), steps, skipped: false }
}

/// Runs a case's steps and its cleanup.
pub(crate) fn observe<'a>(
    target: &Target,
    case: &'a Case,
    kubectl: Option<&Tool>,
) -> Vec<ObservedStep<'a>> {
    let state = CaseState { symbols: Symbols::new(case.follow_versions), ..CaseState::default() };
    let mut run = CaseRun {
        target,
        kubectl,
        state,
        streams: BTreeMap::new(),
        partials: BTreeMap::new(),
        created: Vec::new(),
        settling: Settling::default(),
    };

    let mut observed = Vec::new();
    let mut broken = false;
    for (number, step) in case.steps.iter().enumerate() {
        let sent = match &step.action {
            Action::Request(request) => run.state.variables.call(&request.call).ok(),
            _ => None,
        };
        let observation = if broken {
            Observation::NotReached
        } else {
            let prepared =
                if number == 0 { preconditions::establish(target, case) } else { Ok(()) };
            match prepared.and_then(|()| run.step(&step.action)) {
                Ok(Some(response)) => Observation::Response(response),
                Ok(None) => continue,
                Err(why) => Observation::Broken(why.to_string()),
            }
        };
        let has_broken = matches!(observation, Observation::Broken(_));
        broken |= has_broken;
        if has_broken || step.expect.is_some() {
            let key = StepKey::Step(number);
            observed.push(ObservedStep { key, step: Some(step), sent, observation });
        }
    }

    if let Err(why) = run.clean_up(&case.cleanup) {
        let observation = Observation::Broken(why.to_string());
        observed.push(ObservedStep { key: StepKey::Cleanup, step: None, sent: None, observation });
    }
    observed
}

struct CaseRun<'a> {
    target: &'a Target,
    kubectl: Option<&'a Tool>,
    state: CaseState,
    streams: BTreeMap<String, Stream>,
    partials: BTreeMap<String, Vec<PartialRequest>>,
    /// The collection path and the name of each object that a POST without `keep` has created.
    created: Vec<(String, String)>,
    settling: Settling,
}

impl CaseRun<'_> {
    fn step(&mut self, action: &Action) -> Result<Option<Value>, Error> {
        match action {
            Action::Request(request) => self.request(request).map(Some),
            Action::Open(open) => self.open(open, None).map(|()| None),
            Action::BeginGet(open) => self.open(open, Some(WAITING_GET)).map(|()| None),
            Action::Collect(collect) => self.collect(collect).map(Some),
            Action::Begin(begin) => self.begin(begin).map(|()| None),
            Action::Finish(finish) => self.finish(finish).map(Some),
            Action::Burst(burst) => self.burst(burst).map(Some),
            Action::Sleep(seconds) => {
                std::thread::sleep(Duration::from_secs_f64(*seconds));
                Ok(None)
            }
            Action::Kubectl(step) => {
                let missing = || Error::program("kubectl", "not found");
                let tool = self.kubectl.ok_or_else(missing)?;
                kubectl::run(tool, self.target, step, &mut self.state).map(Some)
            }
        }
    }

    fn request(&mut self, request: &Request) -> Result<Value, Error> {
        let call = self.state.variables.call(&request.call)?;
        let mut response = self.target.call(&call)?;
        if let Some(retry) = &request.retry {
            let deadline = Deadline::after(Duration::from_secs_f64(retry.seconds));
            while !deadline.passed() && !self.satisfied(retry, &response)? {
                std::thread::sleep(RETRY_PAUSE);
                response = self.target.call(&call)?;
            }
        }

        if call.method != "GET" {
            std::thread::sleep(PACE);
            self.settling.after(self.target, &call, &response);
        }
        if call.method == "POST" && response.head.status == 201 && !request.keep {
            let created: Option<Value> = serde_json::from_slice(&response.body).ok();
            let name = created.as_ref().and_then(|object| object["metadata"]["name"].as_str());
            let collection = call.path.split('?').next().unwrap_or_default();
            if let Some(name) = name {
                self.created.push((collection.to_owned(), name.to_owned()));
            }
        }

        self.state.normalise(self.target, &request.look, &response)
    }

    fn satisfied(&mut self, retry: &Retry, response: &Response) -> Result<bool, Error> {
        for condition in &retry.until {
            let holds = match condition {
                Condition::Status(status) => response.head.status == *status,
                Condition::Equals(at, equals) => serde_json::from_slice::<Value>(&response.body)
                    .is_ok_and(|body| pointer(&body, at).unwrap_or(&Value::Null) == equals),
                Condition::Contains(text) => response.text().contains(text.as_str()),
                Condition::FlowSchema(name) => {
                    let flow_schema = self.state.names.flow_schema(self.target, &response.head)?;
                    flow_schema == Some(name.as_str())
                }
            };
            if holds {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn open(&mut self, open: &Open, settle: Option<Duration>) -> Result<(), Error> {
        let call = self.state.variables.call(&open.call)?;
        let settle = settle.or(open.settle_seconds.map(Duration::from_secs_f64));
        let stream = Stream::open(self.target, &call, settle)?;
        self.streams.insert(open.id.clone(), stream);
        Ok(())
    }

    fn collect(&mut self, step: &Collect) -> Result<Value, Error> {
        let missing = || Error::Stream(step.id.clone());
        let stream = self.streams.get(&step.id).ok_or_else(missing)?;
        let wait = Duration::from_secs_f64(step.seconds);
        let lines = stream.collect(step.events, wait);

        let symbols = &mut self.state.symbols;
        let read = |line: Vec<u8>| {
            let event = serde_json::from_slice(&line)
                .unwrap_or_else(|_| json!({ "raw": String::from_utf8_lossy(&line) }));
            symbols.value(match &step.select {
                Some(pointers) => select(&event, pointers),
                None => event,
            })
        };
        let mut events: Vec<_> = lines.into_iter().map(read).collect();
        if step.sort {
            sort(&mut events);
        }

        let mut out = normalised::events(stream.head().as_ref(), &events);
        if step.ended {
            out["ended"] = stream.ends_within(wait).into();
        }
        Ok(out)
    }

    fn begin(&mut self, begin: &Begin) -> Result<(), Error> {
        let call = self.state.variables.call(&begin.call)?;
        for _ in 0..begin.count {
            let partial = PartialRequest::begin(self.target, &call)?;
            self.partials.entry(begin.id.clone()).or_default().push(partial);
        }
        std::thread::sleep(Duration::from_secs_f64(begin.settle_seconds));
        Ok(())
    }

    fn finish(&mut self, finish: &Finish) -> Result<Value, Error> {
        let ids = finish.ids.iter();
        let partials: Vec<_> = ids.filter_map(|id| self.partials.remove(id)).flatten().collect();
        let responses = all_at_once(partials, |partial| partial.finish());
        let normalise = |response| self.state.normalise(self.target, &finish.look, response);
        let mut normalised = responses.iter().map(normalise).collect::<Result<Vec<_>, _>>()?;
        sort(&mut normalised);
        Ok(json!({ "answers": normalised }))
    }

    fn burst(&self, burst: &Burst) -> Result<Value, Error> {
        let call = self.state.variables.call(&burst.call)?;
        let counts = Mutex::new(BTreeMap::<String, u64>::new());
        all_at_once(0..burst.count, |_| {
            let response = self.target.call(&call).unwrap_or_else(|why| no_response(&why));
            *counts.lock().entry(response.head.status.to_string()).or_default() += 1;
        });
        let counts = counts.into_inner().into_iter().map(|(status, n)| (status, n.into()));
        Ok(json!({ "counts": counts.collect::<Map<_, _>>() }))
    }

    fn clean_up(&mut self, cleanup: &[Call]) -> Result<(), Error> {
        self.partials.clear();
        self.streams.clear();
        let created = !self.created.is_empty();
        for (collection, name) in std::mem::take(&mut self.created).into_iter().rev() {
            self.delete(&format!("{collection}/{name}"))?;
        }
        if created {
            self.settling.wait(self.target);
        }

        for call in cleanup {
            let call = self.state.variables.call(call)?;
            let response = self.target.call(&call)?;
            self.settling.after(self.target, &call, &response);
        }
        Ok(())
    }

    /// Deletes an object, and removes its finalizers if they block the deletion.
    fn delete(&self, path: &str) -> Result<(), Error> {
        for _ in 0..2 {
            let deleted = self.target.call(&Call::of("DELETE", path))?;
            let body = deleted.text();
            if deleted.head.status != 200 || !body.contains("\"deletionTimestamp\"") {
                break;
            }
            let patch = r#"{"metadata":{"finalizers":null}}"#.to_owned();
            let patch = Call::of("PATCH", path)
                .with_header("Content-Type", MERGE_PATCH)
                .with_body(Body::Text(patch));
            self.target.call(&patch)?;
        }
        Ok(())
    }
}
