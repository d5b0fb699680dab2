//! The result of one check.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use serde::Deserialize;

use crate::case::{Body, Call, Sender};
use crate::clock::now;

/// A row of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Area {
    /// Creating, patching, applying and listing FlowSchemas and priority levels
    FlowcontrolApi,
    /// Classification, seats, queues and fairness
    ApfEnforcement,
    /// The causes with which invalid flowcontrol objects are rejected
    DeclarativeValidation,
    /// Events, selectors, bookmarks and streaming lists
    Watches,
    /// Discovery, media types, Tables, health, authentication and authorization
    DiscoveryAndAccess,
    /// Every verb and subresource of every stored resource
    Operations,
    /// Defaults, validation and decoding of the other kinds, and custom resources
    Kinds,
    /// Admission plugins, webhooks and policies
    Admission,
    /// Namespace deletion, quota usage and other work of controllers
    Controllers,
    /// What kubectl does and prints
    Kubectl,
}

impl fmt::Display for Area {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.pad(value.get_name()))
    }
}

/// A recorded case or a scenario, with its result.
#[derive(Debug)]
pub(super) struct Check {
    pub(super) area: Area,
    /// `FILE/CASE` for a recorded case, and `GROUP/SCENARIO` for a scenario.
    pub(super) name: String,
    pub(super) verdict: CheckResult,
    pub(super) took: Duration,
}

impl Check {
    pub(super) fn run(area: Area, name: String, decide: impl FnOnce() -> CheckResult) -> Self {
        let start = now();
        Self { area, name, verdict: decide(), took: now() - start }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CheckResult {
    Passed,
    /// Holds at least one failure.
    Failed(Vec<Failure>),
    /// Holds the reason.
    Skipped(String),
}

impl CheckResult {
    pub(super) fn server_did_not_start(why: &impl fmt::Display) -> Self {
        Self::Failed(vec![Failure::new("start the server", "it becomes ready", why.to_string())])
    }
}

/// An unexpected response. Each field may have several lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) request: String,
    pub(super) expected: String,
    pub(super) actual: String,
}

impl Failure {
    pub(super) fn new(
        request: impl Into<String>,
        expected: impl Into<String>,
        actual: impl Into<String>,
    ) -> Self {
        Self { request: request.into(), expected: expected.into(), actual: actual.into() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts =
            [("request:", &self.request), ("expected:", &self.expected), ("actual:", &self.actual)];
        for (label, text) in parts {
            writeln!(f, "  {label:<10}{}", text.trim_end().replace('\n', "\n            "))?;
        }
        Ok(())
    }
}

/// Formats a request for a failure report: the request line with the user, headers and body.
pub(super) fn describe(call: &Call) -> String {
    let user = match &call.sender {
        Sender::Anonymous => "anonymous",
        Sender::Named(name) => name,
    };
    let mut lines = vec![format!("{} {} (as {user})", call.method, call.path)];
    for (name, value) in &call.headers {
        if let Some(value) = value {
            lines.push(format!("{name}: {value}"));
        }
    }
    match &call.body {
        Body::None => {}
        Body::Json(value) => lines.push(value.to_string()),
        Body::Text(text) => lines.push(text.clone()),
        Body::Bytes(bytes) => lines.push(bytes.escape_ascii().to_string()),
    }
    lines.join("\n")
}
