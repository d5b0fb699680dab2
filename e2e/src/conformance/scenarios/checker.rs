//! The assertions of scenarios: they turn an unexpected response into a failure.

use std::cell::Cell;
use std::fmt::Display;
use std::time::Duration;

use serde_json::{Value, json};

use super::super::check::{Failure, describe};
use super::super::subject::Subject;
use crate::case::Call;
use crate::error::Error;
use crate::harness::{MERGE_PATCH, items, retry};
use crate::http::{Head, Response};
use crate::json::merge;
use crate::target::Target;

const LEAST_PATIENCE: Duration = Duration::from_secs(1);

/// Why a scenario ended early.
#[derive(Debug)]
pub(super) enum ScenarioStop {
    Failed(Failure),
    Skipped(String),
}

pub(super) type Outcome<T = ()> = Result<T, ScenarioStop>;

pub(super) fn fail<T>(
    request: impl Into<String>,
    expected: impl Into<String>,
    actual: impl Into<String>,
) -> Outcome<T> {
    Err(ScenarioStop::Failed(Failure::new(request, expected, actual)))
}

/// For `map_err`: the failure of a request that got no response.
pub(super) fn unanswered(call: &Call) -> impl FnOnce(Error) -> ScenarioStop {
    move |why| ScenarioStop::Failed(Failure::new(describe(call), "a response", why.to_string()))
}

/// For `map_err`: the failure of a step that could not be run.
pub(super) fn could_not_run<E: Display>(what: &str) -> impl FnOnce(E) -> ScenarioStop {
    move |why| ScenarioStop::Failed(Failure::new(what, "it runs", why.to_string()))
}

/// Checks the responses of one server.
pub(super) struct Checker<'a> {
    pub(super) subject: &'a Subject,
    pub(super) target: &'a Target,
    patience: Cell<Duration>,
    namespaces: Cell<usize>,
}

impl<'a> Checker<'a> {
    pub(super) fn new(subject: &'a Subject, target: &'a Target, patience: Duration) -> Self {
        Self { subject, target, patience: Cell::new(patience), namespaces: Cell::new(0) }
    }

    /// Sends a request, and accepts any status code.
    pub(super) fn send(&self, call: &Call) -> Outcome<Reply> {
        let response = self.target.call(call).map_err(unanswered(call))?;
        Ok(Reply::new(call, response))
    }

    pub(super) fn get(&self, path: &str) -> Outcome<Reply> {
        self.send(&Call::get(path))?.code(200)
    }

    pub(super) fn post(&self, path: &str, object: &Value) -> Outcome<Reply> {
        self.send(&Call::json("POST", path, object))
    }

    pub(super) fn create(&self, path: &str, object: &Value) -> Outcome<Reply> {
        self.post(path, object)?.code(201)
    }

    pub(super) fn try_patch(&self, path: &str, media_type: &str, patch: &Value) -> Outcome<Reply> {
        self.send(&Call::patch(path, media_type, patch))
    }

    /// Sends a merge patch, which must succeed.
    pub(super) fn patch(&self, path: &str, patch: &Value) -> Outcome<Reply> {
        self.try_patch(path, MERGE_PATCH, patch)?.code(200)
    }

    /// Gets the object at `from`, merges `change` into it, and sends it to `to` with a PUT. A 409
    /// is retried, because a controller may have written in between.
    pub(super) fn try_update(&self, from: &str, to: &str, change: &Value) -> Outcome<Reply> {
        let attempt = || {
            let mut object = self.get(from)?.json;
            merge(&mut object, change);
            self.send(&Call::json("PUT", to, &object))
        };
        // `eventually` retries every `Err`, so wrap all results other than a 409 in `Ok`.
        self.eventually(|| match attempt() {
            Ok(reply) if reply.head.status == 409 => reply.code(200).map(Ok),
            other => Ok(other),
        })?
    }

    pub(super) fn delete(&self, path: &str) -> Outcome<Reply> {
        let reply = self.send(&Call::of("DELETE", path))?;
        if reply.head.status == 202 { Ok(reply) } else { reply.code(200) }
    }

    pub(super) fn wait_until_gone(&self, path: &str) -> Outcome {
        self.eventually(|| self.send(&Call::get(path))?.code(404)).map(drop)
    }

    /// Waits until the object at `path` has the `expected` fields.
    pub(super) fn wait_for(&self, path: &str, expected: &Value) -> Outcome<Reply> {
        self.eventually(|| self.get(path)?.has(expected))
    }

    /// Creates a new namespace, and returns its name.
    pub(super) fn namespace(&self) -> Outcome<String> {
        self.namespaces.set(self.namespaces.get() + 1);
        let name = format!("scenario-{}", self.namespaces.get());
        self.create("/api/v1/namespaces", &json!({ "metadata": { "name": name } }))?;
        Ok(name)
    }

    /// Repeats `attempt` until it succeeds. After the timeout, returns its last failure.
    pub(super) fn eventually<T>(&self, attempt: impl FnMut() -> Outcome<T>) -> Outcome<T> {
        retry(self.patience(), attempt).map_err(|stop| match stop {
            ScenarioStop::Failed(failure) => self.timed_out(failure),
            skipped @ ScenarioStop::Skipped(_) => skipped,
        })
    }

    pub(super) fn patience(&self) -> Duration {
        self.patience.get()
    }

    /// Adds the timeout to `failure`, and shortens later timeouts, so that checking a broken server
    /// does not take hours.
    pub(super) fn timed_out(&self, mut failure: Failure) -> ScenarioStop {
        let waited = self.patience.replace(LEAST_PATIENCE.max(self.patience() / 6));
        failure.expected += &format!("\nwithin {waited:.0?}");
        ScenarioStop::Failed(failure)
    }
}

/// A response with its request. Most assertions return the reply, so that they can be chained.
#[derive(Debug)]
pub(super) struct Reply {
    request: String,
    pub(super) head: Head,
    pub(super) text: String,
    /// Null if the body is not JSON.
    pub(super) json: Value,
}

impl Reply {
    pub(super) fn new(call: &Call, response: Response) -> Self {
        Self {
            request: describe(call),
            text: response.text().into_owned(),
            json: response.json(),
            head: response.head,
        }
    }

    pub(super) fn code(self, code: u16) -> Outcome<Self> {
        if self.head.status == code {
            return Ok(self);
        }
        let actual = format!("status {}\n{}", self.head.status, self.text);
        fail(self.request, format!("status {code}"), actual)
    }

    /// Requires the `expected` fields; see [`includes`].
    pub(super) fn has(self, expected: &Value) -> Outcome<Self> {
        if includes(&self.json, expected) {
            return Ok(self);
        }
        let actual = shaped_like(&self.json, expected);
        fail(self.request, expected.to_string(), actual.to_string())
    }

    /// Requires a Status whose message contains `part`.
    pub(super) fn says(self, part: &str) -> Outcome<Self> {
        if self.json["message"].as_str().is_some_and(|message| message.contains(part)) {
            return Ok(self);
        }
        fail(self.request, format!("a message with {part:?}"), self.text)
    }

    /// Requires that `actual`, a value derived from the response, equals `expected`.
    pub(super) fn equal(&self, what: &str, expected: &Value, actual: &Value) -> Outcome {
        if expected == actual {
            return Ok(());
        }
        fail(&self.request, format!("{what}: {expected}"), format!("{what}: {actual}"))
    }

    pub(super) fn holds(&self, claim: &str, is_true: bool) -> Outcome {
        self.equal(claim, &json!(true), &json!(is_true))
    }

    /// Requires a list of exactly these objects.
    pub(super) fn lists(&self, names: &[&str]) -> Outcome {
        let listed = items(&self.json["items"]).iter().map(name_of);
        self.equal("items", &json!(names), &listed.collect())
    }
}

pub(super) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// Whether `actual` contains every field and list item of `expected`. Additional ones are allowed,
/// because servers add defaults. In `expected`, null requires an absent field, and `[]` an empty or
/// absent list.
pub(super) fn includes(actual: &Value, expected: &Value) -> bool {
    match expected {
        Value::Object(fields) => fields.iter().all(|(name, value)| includes(&actual[name], value)),
        Value::Array(wanted) if wanted.is_empty() => items(actual).is_empty(),
        Value::Array(wanted) => {
            wanted.iter().all(|one| items(actual).iter().any(|item| includes(item, one)))
        }
        _ => actual == expected,
    }
}

/// The parts of `actual` that `expected` names.
fn shaped_like(actual: &Value, expected: &Value) -> Value {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .map(|(name, value)| (name.clone(), shaped_like(&actual[name], value)))
            .collect(),
        _ => actual.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expectation_allows_additions_and_nothing_else() {
        let actual = json!({"a": {"b": 1, "c": [{"d": 1, "e": 2}, {"d": 3}]}});
        for right in [json!({"a": {"c": [{"d": 3}]}}), json!({"x": null}), json!({"x": []})] {
            assert!(includes(&actual, &right), "{right}");
        }
        for wrong in [
            json!({"a": {"b": 2}}),
            json!({"a": {"b": null}}),
            json!({"a": {"c": []}}),
            json!({"a": {"c": [{"d": 3, "e": 2}]}}),
            json!({"x": {"y": 1}}),
        ] {
            assert!(!includes(&actual, &wrong), "{wrong}");
        }
    }
}
