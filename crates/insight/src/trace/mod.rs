//! The requests of audit logs, in the order of their arrival and in 48 bytes each.

mod builder;
mod class;
mod server_log;
mod servers;
mod streaming_lists;
mod watchers;

use serde::Serialize;

pub use builder::{Builder, REQUESTS_MAX, SPAN_DAYS_MAX, TraceError};
pub(crate) use class::{Class, Shape};

use crate::text::counted;

/// Times and durations are whole microseconds, as in audit events.
pub(crate) const SECOND: u64 = 1_000_000;

/// Requests that reached flow control.
#[derive(Debug, Clone, PartialEq)]
pub struct Trace {
    pub(crate) classes: Vec<Class>,
    pub(crate) servers: Vec<ServerTrace>,
    /// The first arrival, in microseconds since 1970.
    pub(crate) start: i64,
    /// From the first arrival to the last.
    pub(crate) span: u64,
    /// The FlowSchema names from the server's log. [`Logged::schema`] is an index into them, from
    /// 1.
    pub(crate) logged_schemas: Vec<String>,
    pub(crate) reading: Reading,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ServerTrace {
    pub(crate) name: String,
    pub(crate) requests: Vec<Logged>,
}

/// One request.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Logged {
    /// Since 1970 while logs are read, then since [`Trace::start`].
    pub(crate) arrival: u64,
    /// A hash of its audit ID.
    id: u64,
    pub(crate) class: u32,
    /// From its arrival until it gave up its seats or its place in a queue.
    pub(crate) duration: Option<u32>,
    /// The part of `duration` in which the request executed.
    pub(crate) service: u32,
    pub(crate) basis: Basis,
    /// A hash of its object's name; 0 without one.
    pub(crate) name: u32,
    /// For a watch, its length in milliseconds. For a write, how many watches it notifies.
    pub(crate) watch: u32,
    /// A hash of its user and address.
    pub(crate) client: u16,
    /// The FlowSchema in the server's log; 0 if it is not known.
    pub(crate) schema: u16,
    /// The seats in the server's log; 0 if they are not known.
    pub(crate) seats: u8,
    pub(crate) outcome: Outcome,
}

impl Logged {
    pub(crate) fn watch_end(&self) -> u64 {
        self.arrival + u64::from(self.watch) * 1000
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Served,
    Rejected,
}

/// The source of a service time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Basis {
    Unknown,
    ServerLog,
    Annotation,
    /// A share of the time that the metrics have for the watches of its FlowSchema.
    WatchMetrics,
}

/// What was left out of a trace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reading {
    /// Events of requests that never reached flow control.
    pub bypassed: u64,
    /// Records that are not audit events.
    pub unreadable: u64,
    /// The location, the error and an excerpt of the first unreadable record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_unreadable: Option<String>,
    /// Events whose groups were derived from the user's name.
    pub without_groups: u64,
}

impl Reading {
    /// Notes for the user about skipped and incomplete records.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let unreadable = self.first_unreadable.iter().map(|first| {
            format!("{}; the first is {first}", counted(self.unreadable, "unreadable record"))
        });
        let bypassed = (self.bypassed > 0).then(|| {
            format!("{} of requests that never reach flow control", counted(self.bypassed, "event"))
        });
        let groups = (self.without_groups > 0).then(|| {
            "the log has no groups: they follow from the users' names and --groups".to_owned()
        });
        unreadable.chain(bypassed).chain(groups).collect()
    }
}
