//! A compact form of audit logs: the requests are sorted by arrival, and take 48 bytes each.

mod builder;
mod class;
mod server_log;
mod servers;
mod streaming_lists;
mod watch_role;
mod watchers;

use std::ops::Range;

use serde::Serialize;

pub(crate) use builder::SPAN_DAYS_MAX;
pub use builder::{Builder, REQUESTS_MAX, TraceError};
pub(crate) use class::{RequestClass, RequestShape};

use self::watch_role::WatchRole;
use crate::text::count_with_noun;

/// One second. Times and durations are whole microseconds, as in audit events.
pub(crate) const SECOND: u64 = 1_000_000;

/// The window of arrival times, in microseconds since the log's start, that has every request.
pub(crate) const WHOLE_LOG: Range<i64> = i64::MIN..i64::MAX;

/// The requests in a set of audit logs that reached flow control, grouped by API server.
#[derive(Debug, Clone, PartialEq)]
pub struct Trace {
    pub(crate) classes: Vec<RequestClass>,
    pub(crate) servers: Vec<ServerTrace>,
    /// The first arrival, in microseconds since 1970.
    pub(crate) start: i64,
    /// The time from the first arrival to the last, in microseconds.
    pub(crate) span: u64,
    /// The FlowSchema names from kube-apiserver's own log. [`LoggedRequest::schema`] is a 1-based
    /// index into this list.
    pub(crate) logged_schemas: Vec<String>,
    pub(crate) reading: Reading,
}

impl Trace {
    /// The requests of all servers that arrived in `window`.
    pub(crate) fn requests_in(&self, window: &Range<i64>) -> impl Iterator<Item = &LoggedRequest> {
        let requests = self.servers.iter().flat_map(|server| &server.requests);
        requests.filter(move |request| window.contains(&request.arrival.cast_signed()))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ServerTrace {
    pub(crate) name: String,
    pub(crate) requests: Vec<LoggedRequest>,
}

/// One request from an audit log.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct LoggedRequest {
    /// The arrival time in microseconds. It counts from 1970 while logs are being read, and from
    /// [`Trace::start`] in the finished trace.
    pub(crate) arrival: u64,
    /// A hash of the request's audit ID.
    id: u64,
    pub(crate) class: u32,
    /// The microseconds from the request's arrival until it freed its seats or was rejected. For a
    /// watch whose seat time is unknown, this is the time until its response started.
    pub(crate) duration: Option<u32>,
    /// The part of `duration` in which the request executed.
    pub(crate) service: u32,
    pub(crate) basis: ServiceTimeSource,
    /// A hash of the requested object's name; 0 if the request names no object.
    pub(crate) name: u32,
    pub(crate) watch_role: WatchRole,
    /// A hash of the request's user and source address.
    pub(crate) client: u16,
    /// A 1-based index into `Trace::logged_schemas`; 0 if the request's FlowSchema was not logged.
    pub(crate) schema: u16,
    /// The request's seats according to kube-apiserver's own log; 0 if unknown.
    pub(crate) seats: u8,
    pub(crate) outcome: Outcome,
}

const _: () = assert!(size_of::<LoggedRequest>() <= 48, "a trace can have millions of requests");

impl LoggedRequest {
    pub(crate) fn watch_end(&self) -> u64 {
        self.arrival + u64::from(self.watch_role.open_millis()) * 1000
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Flow control admitted the request, and its response was no 429.
    Served,
    /// Flow control admitted the request, but something else sent a 429, such as the watch cache.
    RefusedLater,
    Rejected,
}

impl Outcome {
    /// Whether the request got seats.
    pub(crate) fn is_admitted(self) -> bool {
        self != Self::Rejected
    }
}

/// The source of a service time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServiceTimeSource {
    Unknown,
    ServerLog,
    Annotation,
    /// Estimated from the metrics, by dividing the execution time of a FlowSchema's watches among
    /// them.
    WatchMetrics,
}

/// Counts of the log records that were skipped or incomplete when a trace was built.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reading {
    /// The number of events that were skipped because their request never reached flow control.
    pub bypassed: u64,
    /// The number of records that could not be parsed as audit events.
    pub unreadable: u64,
    /// The location, the error and an excerpt of the first unreadable record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_unreadable: Option<String>,
    /// The number of events that did not record the user's groups, which then had to be derived
    /// from the user's name.
    pub without_groups: u64,
}

impl Reading {
    /// Notes for the user about skipped and incomplete records.
    pub(crate) fn notes_on_input(&self) -> Vec<String> {
        let unreadable = self.first_unreadable.iter().map(|first| {
            format!(
                "{}; the first is {first}",
                count_with_noun(self.unreadable, "unreadable record")
            )
        });
        let bypassed = (self.bypassed > 0).then(|| {
            format!(
                "{} of requests that never reach flow control",
                count_with_noun(self.bypassed, "event")
            )
        });
        let groups = (self.without_groups > 0).then(|| {
            "the log has no groups: they follow from the users' names and --groups".to_owned()
        });
        unreadable.chain(bypassed).chain(groups).collect()
    }
}
