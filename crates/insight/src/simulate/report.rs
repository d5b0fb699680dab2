//! What a simulation found.

use serde::Serialize;

use super::{Judged, Timelines};
use crate::trace::Reading;

/// The outcomes under the base configuration and the new one.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// Why it cannot be trusted: the replay of the present does not match the log.
    pub distrust: Vec<String>,
    /// How many servers were simulated.
    pub servers: usize,
    /// The seats of each.
    pub seats: u64,
    /// When the log starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// How long requests arrive.
    pub seconds: f64,
    /// What was left out of the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<Reading>,
    /// Where the service times of a log come from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_times: Option<ServiceTimes>,
    /// All requests; the names are empty.
    pub total: FlowRow,
    /// Those with the most 429s, then the longest waits, first.
    pub flows: Vec<FlowRow>,
    /// The levels that get requests, in the same order.
    pub levels: Vec<LevelRow>,
    /// All 429s of the last configuration, with other service times.
    pub sensitivity: Sensitivity,
    /// In the order given.
    pub expectations: Vec<Judged>,
    /// What the simulation leaves out.
    pub limits: Vec<String>,
    /// Seats, queues and rejections over time.
    pub timelines: Timelines,
}

/// The same requests under both configurations. The names are those under the last one.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FlowRow {
    /// The FlowSchema.
    pub schema: String,
    /// The user or namespace that tells the flow from the schema's others; may be empty.
    pub distinguisher: String,
    /// The level.
    pub level: String,
    /// The level under the base configuration.
    pub base_level: String,
    /// The 429s in the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logged_rejected: Option<u64>,
    /// Under the base configuration.
    pub base: Outcomes,
    /// Under the new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new: Option<Outcomes>,
}

/// A level under both configurations. The requests may differ.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LevelRow {
    /// Its name.
    pub level: String,
    /// `None` if it gets no request under the base configuration.
    pub base: Option<Outcomes>,
    /// Likewise for the new one.
    pub new: Option<Outcomes>,
}

/// What became of some requests. Waits are those of the served ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcomes {
    /// How many there were.
    pub requests: u64,
    /// How many got 429: the sum of the three reasons.
    pub rejected: u64,
    /// Their queue was full.
    pub queue_full: u64,
    /// Their level has no queues and was full.
    pub concurrency_limit: u64,
    /// They waited too long.
    pub time_out: u64,
    /// The median wait.
    pub median_wait_seconds: f64,
    /// The 99th percentile.
    pub p99_wait_seconds: f64,
}

/// How many service times come from each source, the best first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTimes {
    /// `apf_execution_time` in the server's log.
    pub server_log: u64,
    /// The duration less the annotated wait.
    pub annotated: u64,
    /// The whole duration, because the level had room.
    pub without_wait: u64,
    /// A share of the level's seats.
    pub inferred: u64,
    /// That of a similar request, for a rejected one.
    pub drawn: u64,
    /// The FlowSchema's mean in the metrics.
    pub from_metrics: u64,
}

/// Rejections if requests took a fifth less or more time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Sensitivity {
    /// With service times 20 % shorter.
    pub shorter: u64,
    /// With service times 20 % longer.
    pub longer: u64,
}

impl Report {
    /// Whether all expectations are met, by a simulation that can be trusted.
    #[must_use]
    pub fn passes(&self) -> bool {
        self.expectations.iter().all(|judged| judged.met && self.distrust.is_empty())
    }
}

impl FlowRow {
    /// `schema/distinguisher`
    #[must_use]
    pub fn name(&self) -> String {
        match (self.schema.as_str(), self.distinguisher.as_str()) {
            ("", _) => "all".to_owned(),
            (schema, "") => schema.to_owned(),
            (schema, distinguisher) => format!("{schema}/{distinguisher}"),
        }
    }
}
