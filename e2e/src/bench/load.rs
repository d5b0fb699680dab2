//! Closed-loop load: each connection sends its next request when it has the previous response.

use std::time::{Duration, Instant};

use serde_json::json;

use super::common::{CONFIG_MAPS, FLOW_SCHEMAS, USER, create_settled, flow_schema, version};
use super::full_level;
use super::lanes::{self, Lane, RequestSource};
use crate::case::Call;
use crate::clock::now;
use crate::error::Error;
use crate::harness::{APPLY_PATCH, MERGE_PATCH};
use crate::http::Connection;
use crate::target::Target;

const APPLIED: &str = "bench-applied";

/// Patches rotate over this many objects, so that connections rarely conflict.
const PATCHED: u64 = 64;

/// The name of the ConfigMap for [`RequestKind::GetSame`].
const SAME: &str = "bench-same";
const SAME_BYTES: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    Get,
    /// Gets a ConfigMap, whose size does not depend on APF. FlowSchemas are larger with APF on,
    /// because its controller writes their status.
    GetSame,
    List,
    /// A server-side apply that changes nothing.
    Apply,
    /// Changes a ConfigMap by a merge patch.
    Patch,
    /// A GET in a full priority level, which is rejected with 429.
    Rejected,
    Create,
}

/// The result of one kind of load.
#[derive(Debug, Clone)]
pub struct Load {
    /// The kind of request.
    pub name: &'static str,
    /// Requests per second that got the expected response.
    pub per_second: f64,
    /// The requests' latencies, shortest first.
    pub latencies: Vec<Duration>,
}

impl RequestKind {
    /// The kinds in the order in which they run. Creates come last, because they add objects.
    pub(super) const ALL: [Self; 6] =
        [Self::Get, Self::List, Self::Apply, Self::Patch, Self::Rejected, Self::Create];

    fn name(self) -> &'static str {
        match self {
            Self::Get | Self::GetSame => "GET",
            Self::List => "LIST",
            Self::Apply => "APPLY, no change",
            Self::Patch => "PATCH, durable",
            Self::Rejected => "GET, 429",
            Self::Create => "CREATE, durable",
        }
    }

    /// How long this load can run on each of two servers. The load of 429s must end while the
    /// priority level is still full.
    pub(super) fn length_max(self) -> Duration {
        if self == Self::Rejected { full_level::FULL_FOR / 2 } else { Duration::MAX }
    }

    fn expected(self) -> u16 {
        match self {
            Self::Create => 201,
            Self::Rejected => 429,
            Self::Get | Self::GetSame | Self::List | Self::Apply | Self::Patch => 200,
        }
    }

    fn call(self, number: u64) -> Call {
        let call = match self {
            Self::Get => Call::get(format!("{FLOW_SCHEMAS}/global-default")),
            Self::GetSame => Call::get(format!("{CONFIG_MAPS}/{SAME}")),
            Self::List => Call::get(FLOW_SCHEMAS),
            Self::Apply => apply(),
            Self::Patch => Call::patch(
                format!("{CONFIG_MAPS}/{}", patched(number)),
                MERGE_PATCH,
                &json!({ "data": { "number": number.to_string() } }),
            ),
            Self::Rejected => full_level::request(),
            Self::Create => {
                let schema = flow_schema(&format!("bench-{number}"));
                Call::json("POST", FLOW_SCHEMAS, &schema)
            }
        };
        call.by(USER)
    }
}

/// Creates the ConfigMap for [`RequestKind::GetSame`], which is about as large as a FlowSchema.
pub(super) fn create_same(target: &Target) -> Result<(), Error> {
    create_config_map(target, SAME)
}

fn patched(number: u64) -> String {
    format!("bench-patched-{}", number % PATCHED)
}

fn create_config_map(target: &Target, name: &str) -> Result<(), Error> {
    let object = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": { "name": name },
        "data": { "text": "x".repeat(SAME_BYTES) },
    });
    target.require(&Call::json("POST", CONFIG_MAPS, &object)).map(drop)
}

fn apply() -> Call {
    Call::patch(
        format!("{FLOW_SCHEMAS}/{APPLIED}?fieldManager=bench"),
        APPLY_PATCH,
        &flow_schema(APPLIED),
    )
}

#[derive(Debug, Clone, Copy)]
enum LoadEnd {
    At(Instant),
    /// After this many requests in total.
    After(u64),
}

/// A measurement of one kind of request on one server, accumulated over several turns.
pub(super) struct Trial<'a> {
    requests: Requests<'a>,
    lanes: Vec<Lane>,
    prepared: Prepared,
    took: Duration,
    latencies: Vec<Duration>,
}

/// State that was set up before the first request.
enum Prepared {
    Nothing,
    /// The applied object exists with this resourceVersion.
    Applied(Option<String>),
    FullLevel {
        _seats: Vec<Connection>,
    },
}

impl<'a> Trial<'a> {
    /// Creates the objects that the requests need, and opens the connections. For `GetSame`, call
    /// `create_same` first.
    pub(super) fn new(
        target: &'a Target,
        kind: RequestKind,
        connections: usize,
    ) -> Result<Self, Error> {
        let prepared = match kind {
            RequestKind::Get | RequestKind::GetSame | RequestKind::List | RequestKind::Create => {
                Prepared::Nothing
            }
            RequestKind::Apply => {
                create_settled(target, APPLIED)?;
                Prepared::Applied(version(&target.require(&apply())?))
            }
            RequestKind::Patch => {
                for number in 0..PATCHED {
                    create_config_map(target, &patched(number))?;
                }
                Prepared::Nothing
            }
            RequestKind::Rejected => Prepared::FullLevel { _seats: full_level::fill(target)? },
        };

        let requests = Requests { target, kind, number: 0, end: LoadEnd::After(0) };
        let lanes = lanes::open(target, connections)?;
        Ok(Self { requests, lanes, prepared, took: Duration::ZERO, latencies: Vec::new() })
    }

    /// Sends requests for `length`.
    pub(super) fn turn(&mut self, length: Duration) -> Result<(), Error> {
        self.send(LoadEnd::At(now() + length))
    }

    fn send(&mut self, end: LoadEnd) -> Result<(), Error> {
        self.requests.end = end;
        let begin = now();
        let expected = self.requests.kind.expected();
        self.latencies.extend(lanes::run(&mut self.lanes, expected, &mut self.requests)?);
        self.took += begin.elapsed();
        Ok(())
    }

    /// The combined result of all turns.
    pub(super) fn end(self) -> Result<Load, Error> {
        let Self { requests: Requests { target, kind, .. }, took, mut latencies, .. } = self;
        if let Prepared::Applied(before) = self.prepared
            && before != version(&target.require(&apply())?)
        {
            return Err(Error::Http("a no-op apply changed the resourceVersion".to_owned()));
        }
        latencies.sort_unstable();
        let count = f64::from(u32::try_from(latencies.len()).unwrap_or(u32::MAX));
        Ok(Load { name: kind.name(), per_second: count / took.as_secs_f64(), latencies })
    }
}

/// Sends one kind of request for the duration `length`.
pub(super) fn run(
    target: &Target,
    kind: RequestKind,
    connections: usize,
    length: Duration,
) -> Result<Load, Error> {
    let mut trial = Trial::new(target, kind, connections)?;
    trial.turn(length)?;
    trial.end()
}

/// Sends a fixed number of requests of one kind.
pub(super) fn run_to(
    target: &Target,
    kind: RequestKind,
    connections: usize,
    requests: usize,
) -> Result<Load, Error> {
    let mut trial = Trial::new(target, kind, connections)?;
    trial.send(LoadEnd::After(u64::try_from(requests).unwrap_or(u64::MAX)))?;
    trial.end()
}

/// Generates requests of one kind until `end`.
struct Requests<'a> {
    target: &'a Target,
    kind: RequestKind,
    number: u64,
    end: LoadEnd,
}

impl RequestSource for Requests<'_> {
    fn next(&mut self, bytes: &mut Vec<u8>, time: Instant) -> Result<bool, Error> {
        let over = match self.end {
            LoadEnd::At(end) => time >= end,
            LoadEnd::After(requests) => self.number >= requests,
        };
        // A request that never changes is serialized only once per connection.
        if !over
            && (bytes.is_empty() || matches!(self.kind, RequestKind::Create | RequestKind::Patch))
        {
            let message = self.target.message(&self.kind.call(self.number))?;
            *bytes = message.to_bytes(&self.target.address);
        }
        self.number += 1;
        Ok(!over)
    }
}
