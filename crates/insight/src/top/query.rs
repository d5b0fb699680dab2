//! The options of `apiserver apf top`: the period, the grouping and the sort order.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::{DateTime, Time};
use jiff::tz::Offset;
use serde::Serialize;

use super::Row;
use crate::trace::{RequestClass, Trace};

const DAY: i64 = 86_400_000_000;

/// Selects the requests to count, and how to group and sort them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query {
    /// The properties to group by. Each combination of values gets a row.
    pub by: Vec<By>,
    /// The column by which rows are sorted, descending.
    pub order: Order,
    /// Counts only requests that arrived at or after this time.
    pub after: Option<Moment>,
    /// Counts only requests that arrived before this time.
    pub before: Option<Moment>,
    /// The arguments that name the cluster and its log, for the command that the report advises.
    pub input_flags: Vec<String>,
}

/// A property of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum By {
    /// The impersonated user if there is one, and otherwise the authenticated user.
    User,
    /// The verb.
    Verb,
    /// `resource.group/subresource`, or the path.
    Resource,
    /// The namespace.
    Namespace,
    /// The user agent.
    UserAgent,
}

/// A column to sort by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Seats multiplied by the time for which they were held.
    Seats,
    /// The number of requests.
    Requests,
    /// The p99 wait.
    Wait,
    /// The number of 429s.
    Rejected,
}

/// The start or end of a query's period. A time without a time zone is taken as UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// A full timestamp, such as `2026-03-02T10:15:00Z`.
    At(Timestamp),
    /// A time of day, such as `10:15`. The date is chosen so that the time is nearest to the middle
    /// of the log.
    OfDay(Time),
}

/// Why a query cannot be read or answered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The name of a property or a sort order is unknown. Holds the valid names.
    #[error("use one of {}", .0.join(", "))]
    Unknown(Vec<&'static str>),
    /// A time cannot be parsed.
    #[error("write a time such as 2026-03-02T10:15:00Z or, in UTC, 10:15")]
    Time,
    /// The period's end is not after its start.
    #[error("--after must be earlier than --before")]
    Backwards,
    /// The period has no request. Holds the times of the log's first and last request.
    #[error("no request arrived in that time: the log is from {0:.0} to {1:.0}")]
    Empty(Timestamp, Timestamp),
    /// A flag asks for something that samples lack. Holds the flag, and what they lack.
    #[error("{0} needs --audit, because samples of a cluster show no {1}")]
    NeedsLog(&'static str, &'static str),
    /// Neither the dumps nor the metrics could be read. Holds the reason.
    #[error("cannot sample the cluster. {0}")]
    NoSample(String),
}

impl Query {
    /// A query for the whole log, sorted by seat time.
    #[must_use]
    pub fn new(by: By) -> Self {
        Self {
            by: vec![by],
            order: Order::Seats,
            after: None,
            before: None,
            input_flags: Vec::new(),
        }
    }

    /// The selected period, in microseconds from the log's start.
    pub(super) fn time_window(&self, trace: &Trace) -> Range<i64> {
        let offset = |moment| match moment {
            Moment::At(time) => time.as_microsecond() - trace.start,
            Moment::OfDay(time) => {
                let earliest = (trace.span.cast_signed() - DAY) / 2;
                let of_day = time.duration_since(Time::midnight()).as_micros() as i64;
                earliest + (of_day - trace.start - earliest).rem_euclid(DAY)
            }
        };
        self.after.map_or(i64::MIN, offset)..self.before.map_or(i64::MAX, offset)
    }
}

impl By {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Verb => "verb",
            Self::Resource => "resource",
            Self::Namespace => "namespace",
            Self::UserAgent => "user-agent",
        }
    }

    pub(super) fn value_for(self, class: &RequestClass) -> String {
        match self {
            Self::User => class.user.name.clone(),
            Self::Verb => class.shape.verb.clone(),
            Self::Resource => class.shape.resource_name(),
            Self::Namespace => class.shape.namespace.clone(),
            Self::UserAgent => class.agent.to_string(),
        }
    }
}

impl Order {
    pub(super) fn sort_value(self, row: &Row) -> f64 {
        match self {
            Self::Seats => row.seat_seconds.unwrap_or(0.0),
            Self::Requests => row.requests as f64,
            Self::Wait => row.p99_wait_seconds.unwrap_or(0.0),
            Self::Rejected => row.rejected as f64,
        }
    }
}

fn parse_keyword<T: Copy>(text: &str, all: &[(&'static str, T)]) -> Result<T, QueryError> {
    let found = all.iter().find(|(word, _)| *word == text).map(|(_, value)| *value);
    found.ok_or_else(|| QueryError::Unknown(all.iter().map(|(word, _)| *word).collect()))
}

impl FromStr for By {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, QueryError> {
        let all = [Self::User, Self::Verb, Self::Resource, Self::Namespace, Self::UserAgent];
        parse_keyword(text, &all.map(|by| (by.as_str(), by)))
    }
}

impl FromStr for Order {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, QueryError> {
        let all = [
            ("seats", Self::Seats),
            ("requests", Self::Requests),
            ("wait", Self::Wait),
            ("429s", Self::Rejected),
        ];
        parse_keyword(text, &all)
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(time) => time.fmt(out),
            Self::OfDay(time) => time.fmt(out),
        }
    }
}

impl FromStr for Moment {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, QueryError> {
        let in_utc = |_| Offset::UTC.to_timestamp(text.parse::<DateTime>()?);
        // Refuse a time of day with a UTC offset, because the parser would silently ignore the
        // offset.
        let of_day =
            || text.parse().ok().filter(|_| text.contains(':') && !text.contains(['+', '-']));
        let at = text.parse().or_else(in_utc).ok().map(Self::At);
        at.or_else(|| of_day().map(Self::OfDay)).ok_or(QueryError::Time)
    }
}
