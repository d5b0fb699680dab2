//! Load: connections that each send one request after the other, for a while.

use std::time::{Duration, Instant};

use serde_json::json;

use super::common::{CONFIG_MAPS, FLOW_SCHEMAS, call, create_settled, flow_schema, user, version};
use super::jail;
use super::lanes::{self, Lane, Source};
use crate::case::{Body, Call};
use crate::clock::now;
use crate::error::Error;
use crate::http::Connection;
use crate::target::Target;

/// The object that is applied again and again.
const APPLIED: &str = "bench-applied";

/// So many objects are patched in turns, so that connections seldom meet at one.
const PATCHED: u64 = 64;

/// The object that is read with and without Priority and Fairness.
const SAME: &str = "bench-same";
const SAME_BYTES: usize = 1000;

/// What is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Get,
    /// Reads an object that is the same with Priority and Fairness and without: FlowSchemas are
    /// larger with it, since it writes their status.
    GetSame,
    List,
    /// Applies an object as it is.
    Apply,
    /// Changes a ConfigMap by a merge patch.
    Patch,
    /// Reads at a level without room.
    Rejected,
    Create,
}

/// What came of it.
#[derive(Debug, Clone)]
pub struct Load {
    /// What was sent.
    pub name: &'static str,
    /// Requests that were answered as expected, per second.
    pub per_second: f64,
    /// Their latencies, shortest first.
    pub latencies: Vec<Duration>,
}

impl Kind {
    /// In the order in which they are sent: what adds objects comes last.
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

    /// For how long it can be sent to each of two servers.
    pub(super) fn length_max(self) -> Duration {
        if self == Self::Rejected { jail::FULL_FOR / 2 } else { Duration::MAX }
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
            Self::Get => Call::of("GET", format!("{FLOW_SCHEMAS}/global-default")),
            Self::GetSame => Call::of("GET", format!("{CONFIG_MAPS}/{SAME}")),
            Self::List => Call::of("GET", FLOW_SCHEMAS),
            Self::Apply => apply(),
            Self::Patch => Call::of("PATCH", format!("{CONFIG_MAPS}/{}", patched(number)))
                .with_header("Content-Type", "application/merge-patch+json")
                .with_body(Body::Json(json!({ "data": { "number": number.to_string() } }))),
            Self::Rejected => jail::request(),
            Self::Create => {
                let schema = flow_schema(&format!("bench-{number}"));
                Call::of("POST", FLOW_SCHEMAS).with_body(Body::Json(schema))
            }
        };
        call.sent_by(user())
    }
}

/// Makes the object of [`Kind::GetSame`], about as large as a FlowSchema.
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
    call(target, &Call::of("POST", CONFIG_MAPS).with_body(Body::Json(object))).map(drop)
}

fn apply() -> Call {
    Call::of("PATCH", format!("{FLOW_SCHEMAS}/{APPLIED}?fieldManager=bench"))
        .with_header("Content-Type", "application/apply-patch+yaml")
        .with_body(Body::Json(flow_schema(APPLIED)))
}

/// When to stop.
#[derive(Debug, Clone, Copy)]
enum End {
    At(Instant),
    /// So many requests in all.
    After(u64),
}

/// Requests of one kind to one server, in as many turns as it is given.
pub(super) struct Trial<'a> {
    requests: Requests<'a>,
    lanes: Vec<Lane>,
    prepared: Prepared,
    took: Duration,
    latencies: Vec<Duration>,
}

/// What was seen to before the first request.
enum Prepared {
    Nothing,
    /// The object that is applied is there, in this version.
    Applied(Option<String>),
    Jail {
        _seats: Vec<Connection>,
    },
}

impl<'a> Trial<'a> {
    /// Makes what the requests need, and connects so many times.
    pub(super) fn new(target: &'a Target, kind: Kind, connections: usize) -> Result<Self, Error> {
        let prepared = match kind {
            Kind::Get | Kind::GetSame | Kind::List | Kind::Create => Prepared::Nothing,
            Kind::Apply => {
                create_settled(target, APPLIED)?;
                Prepared::Applied(version(&call(target, &apply())?))
            }
            Kind::Patch => {
                (0..PATCHED).try_for_each(|number| create_config_map(target, &patched(number)))?;
                Prepared::Nothing
            }
            Kind::Rejected => Prepared::Jail { _seats: jail::fill(target)? },
        };
        let requests = Requests { target, kind, number: 0, end: End::After(0) };
        let lanes = lanes::open(target, connections)?;
        Ok(Self { requests, lanes, prepared, took: Duration::ZERO, latencies: Vec::new() })
    }

    /// Sends requests for so long.
    pub(super) fn turn(&mut self, length: Duration) -> Result<(), Error> {
        self.send(End::At(now() + length))
    }

    fn send(&mut self, end: End) -> Result<(), Error> {
        self.requests.end = end;
        let (begin, expected) = (now(), self.requests.kind.expected());
        self.latencies.extend(lanes::run(&mut self.lanes, expected, &mut self.requests)?);
        self.took += begin.elapsed();
        Ok(())
    }

    /// What came of all turns together.
    pub(super) fn end(self) -> Result<Load, Error> {
        let Self { requests: Requests { target, kind, .. }, took, mut latencies, .. } = self;
        if let Prepared::Applied(before) = self.prepared
            && before != version(&call(target, &apply())?)
        {
            return Err(Error::Http("applies that change nothing wrote".to_owned()));
        }
        latencies.sort_unstable();
        let count = f64::from(u32::try_from(latencies.len()).unwrap_or(u32::MAX));
        Ok(Load { name: kind.name(), per_second: count / took.as_secs_f64(), latencies })
    }
}

/// Sends requests of one kind over so many connections for so long.
pub(super) fn run(
    target: &Target,
    kind: Kind,
    connections: usize,
    length: Duration,
) -> Result<Load, Error> {
    let mut trial = Trial::new(target, kind, connections)?;
    trial.turn(length)?;
    trial.end()
}

/// Sends so many requests of one kind over so many connections.
pub(super) fn run_to(
    target: &Target,
    kind: Kind,
    connections: usize,
    requests: usize,
) -> Result<Load, Error> {
    let mut trial = Trial::new(target, kind, connections)?;
    trial.send(End::After(u64::try_from(requests).unwrap_or(u64::MAX)))?;
    trial.end()
}

/// Requests of one kind, for as long as there are to be some.
struct Requests<'a> {
    target: &'a Target,
    kind: Kind,
    number: u64,
    end: End,
}

impl Source for Requests<'_> {
    fn next(&mut self, bytes: &mut Vec<u8>, time: Instant) -> Result<bool, Error> {
        let over = match self.end {
            End::At(end) => time >= end,
            End::After(requests) => self.number >= requests,
        };
        // What is the same each time is made once for each connection.
        if !over && (bytes.is_empty() || matches!(self.kind, Kind::Create | Kind::Patch)) {
            let message = self.target.message(&self.kind.call(self.number))?;
            *bytes = message.to_bytes(&self.target.address);
        }
        self.number += 1;
        Ok(!over)
    }
}
