//! A watch whose events a scenario checks at its end.

use std::io::{BufRead as _, BufReader};

use serde_json::Value;

use super::super::check::{Failure, describe};
use super::checker::{Checker, Outcome, fail, includes, name_of, unanswered};
use crate::case::Call;
use crate::http::Timeouts;
use crate::target::OpenBody;

/// An open watch. Its events wait in the socket until they are read.
pub(super) struct Watch<'a> {
    checker: &'a Checker<'a>,
    request: String,
    body: OpenBody,
}

impl<'a> Watch<'a> {
    pub(super) fn open(checker: &'a Checker<'a>, selected: &str, list: &Value) -> Outcome<Self> {
        let version = list["metadata"]["resourceVersion"].as_str().unwrap_or_default();
        let call = Call::get(format!("{selected}&watch=true&resourceVersion={version}"));
        let timeouts = Timeouts { each: checker.patience(), whole: None };
        let (head, body) = checker.target.open(&call, timeouts).map_err(unanswered(&call))?;
        if head.status != 200 {
            return fail(describe(&call), "status 200", format!("status {}", head.status));
        }
        Ok(Self { checker, request: describe(&call), body })
    }

    /// Requires the `expected` events in this order. Controllers may cause other events in between,
    /// but every event's object must have the metadata in `scope`.
    pub(super) fn saw(self, scope: &Value, mut expected: &[Value]) -> Outcome {
        let mut lines = BufReader::new(self.body).lines().map_while(Result::ok);
        let mut seen = Vec::new();
        while let [wanted, later @ ..] = expected {
            let Some(line) = lines.next() else {
                let actual = format!("only these events: {}", seen.join(", "));
                let failure = Failure::new(self.request, format!("the event {wanted}"), actual);
                return Err(self.checker.timed_out(failure));
            };
            let event: Value = serde_json::from_str(&line).unwrap_or_default();
            if !includes(&event["object"]["metadata"], scope) {
                return fail(self.request, format!("only objects with {scope}"), line);
            }
            seen.push(format!("{} {}", event["type"], name_of(&event["object"])));
            if includes(&event, wanted) {
                expected = later;
            }
        }
        Ok(())
    }
}
