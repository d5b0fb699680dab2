//! The types of a simulation's report.

use serde::Serialize;

use super::{Judged, Timelines};
use crate::trace::Reading;

/// The outcomes under the base configuration and the new one.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The reasons why the report cannot be trusted, such as a replay that contradicts the log.
    pub distrust: Vec<String>,
    /// How many servers were simulated.
    pub servers: usize,
    /// The seats of each server under the new configuration, or under the base if there is no new
    /// one.
    pub seats: u64,
    /// When the log starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// The duration of the traffic.
    pub seconds: f64,
    /// Counts of the log records that were skipped or incomplete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<Reading>,
    /// How the requests' service times were determined; `None` for a workload file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_times: Option<ServiceTimes>,
    /// The totals over all flows. The FlowSchema, distinguisher and level names are empty in this
    /// row.
    pub total: FlowRow,
    /// The flows, sorted by 429s and then by wait, descending.
    pub flows: Vec<FlowRow>,
    /// The levels that get requests, sorted like `flows`.
    pub levels: Vec<LevelRow>,
    /// How the number of 429s depends on service times. Measured under the new configuration, or
    /// under the base if there is no new one.
    pub sensitivity: Sensitivity,
    /// The result of each expectation, in the order given.
    pub expectations: Vec<Judged>,
    /// Sentences for the user about what the simulation does not model.
    pub limits: Vec<String>,
    /// Seats, queues and rejections over time.
    pub timelines: Timelines,
}

/// One flow's outcomes under both configurations. The flow is named as the new configuration
/// classifies it, if one was given.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FlowRow {
    /// The FlowSchema.
    pub schema: String,
    /// The flow distinguisher: a user, a namespace, or empty.
    pub distinguisher: String,
    /// The level.
    pub level: String,
    /// The level under the base configuration.
    pub base_level: String,
    /// The 429s in the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logged_rejected: Option<u64>,
    /// The outcomes under the base configuration.
    pub base: Outcomes,
    /// The outcomes under the new configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new: Option<Outcomes>,
}

/// One priority level's outcomes under both configurations, which may send different requests to
/// it.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LevelRow {
    /// The level's name.
    pub level: String,
    /// `None` if the level gets no request under the base configuration.
    pub base: Option<Outcomes>,
    /// `None` if there is no new configuration, or if the level gets no request under it.
    pub new: Option<Outcomes>,
}

/// The outcomes of a set of requests. Waits include only the served requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcomes {
    /// The number of requests.
    pub requests: u64,
    /// How many requests got a 429: the sum of `queue_full`, `concurrency_limit` and `time_out`.
    pub rejected: u64,
    /// How many requests were rejected because their queue was full.
    pub queue_full: u64,
    /// How many requests were rejected because a level without queues had no free seats.
    pub concurrency_limit: u64,
    /// How many requests timed out in a queue.
    pub time_out: u64,
    /// The median wait.
    pub median_wait_seconds: f64,
    /// The 99th percentile of the waits.
    pub p99_wait_seconds: f64,
}

/// Counts requests by how their service time (execution without queueing) was determined. The most
/// accurate source comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTimes {
    /// Read from `apf_execution_time` in kube-apiserver's own log.
    pub server_log: u64,
    /// Computed as the request's duration minus the queue wait in its audit annotation.
    pub annotated: u64,
    /// Taken to be the request's whole duration, because its level had free seats when it arrived.
    pub without_wait: u64,
    /// Estimated as an average, because only the total execution time of a group of requests is
    /// known.
    pub inferred: u64,
    /// Sampled from other requests, because this request was rejected or has no logged duration.
    pub drawn: u64,
    /// Taken from the FlowSchema's mean execution time in the metrics.
    pub from_metrics: u64,
}

/// The number of 429s if all service times were 20 % shorter or longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Sensitivity {
    /// With service times 20 % shorter.
    pub shorter: u64,
    /// With service times 20 % longer.
    pub longer: u64,
}

impl Report {
    /// Whether all expectations are met. No expectation counts as met if `distrust` has an entry.
    #[must_use]
    pub fn passes(&self) -> bool {
        self.expectations.iter().all(|judged| judged.met && self.distrust.is_empty())
    }
}

impl FlowRow {
    /// The flow's display name: `schema/distinguisher`, only the FlowSchema if there is no
    /// distinguisher, or `all` for the totals.
    #[must_use]
    pub fn name(&self) -> String {
        match (self.schema.as_str(), self.distinguisher.as_str()) {
            ("", _) => "all".to_owned(),
            (schema, "") => schema.to_owned(),
            (schema, distinguisher) => format!("{schema}/{distinguisher}"),
        }
    }
}
