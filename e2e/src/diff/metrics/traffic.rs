//! Sends the requests of `data/diff/metrics/traffic.json`.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::case::{Body, Call, Sender};
use crate::error::Error;
use crate::harness::retry;
use crate::target::Target;

/// How long a step with `until` is repeated at most.
const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Traffic {
    prepare: Vec<Step>,
    /// The steps whose effect on the metrics is compared.
    counted: Vec<Step>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    /// The method, the path and the expected status code.
    send: (String, String, u16),
    body: Option<Value>,
    #[serde(rename = "type")]
    content_type: Option<String>,
    accept: Option<String>,
    user: Option<String>,
    /// Repeats the step until the response has the status code and this text.
    until: Option<String>,
}

fn load() -> Result<Traffic, Error> {
    serde_json::from_str(include_str!("../../../data/diff/metrics/traffic.json"))
        .map_err(|why| Error::Case { place: "traffic.json".to_owned(), why: why.to_string() })
}

/// Creates what the traffic needs, and waits until it is in effect.
pub(super) fn prepare(target: &Target) -> Result<(), Error> {
    load()?.prepare.iter().try_for_each(|step| step.run(target))
}

pub(super) fn send(target: &Target) -> Result<(), Error> {
    load()?.counted.iter().try_for_each(|step| step.run(target))
}

impl Step {
    fn run(&self, target: &Target) -> Result<(), Error> {
        retry(if self.until.is_some() { WAIT_MAX } else { Duration::ZERO }, || self.send(target))
    }

    fn send(&self, target: &Target) -> Result<(), Error> {
        let (method, path, expected) = &self.send;
        let mut call =
            Call::of(method, path).with_body(self.body.clone().map_or(Body::None, Body::Json));
        for (name, value) in [("Content-Type", &self.content_type), ("Accept", &self.accept)] {
            if let Some(value) = value {
                call.headers.push((name.to_owned(), Some(value.clone())));
            }
        }
        if let Some(user) = &self.user {
            call.sender = Sender::Named(user.clone());
        }

        let response = target.call(&call)?;
        let status = response.head.status;
        let text = response.text();
        if status == *expected && text.contains(self.until.as_deref().unwrap_or_default()) {
            return Ok(());
        }
        Err(Error::Http(format!(
            "{method} {path} expects {expected}, and got {status} {text:.400}"
        )))
    }
}
