//! Sums the requests of all samples of `dump_requests`, for one report at the end. Unlike the
//! page's tables, it drops no row, because many light rows can add up to the heaviest user.

use std::collections::{BTreeMap, BTreeSet};

use apf::dump::SenderRow;
use jiff::Timestamp;

use super::TARGET_CHARACTERS_MAX;

/// Who sent requests, for what, and where flow control put them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SenderKey {
    pub(crate) level: String,
    pub(crate) schema: String,
    pub(crate) user: String,
    pub(crate) verb: String,
    pub(crate) target: String,
    pub(crate) namespace: String,
}

/// Sums over all samples.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SenderLoad {
    pub(crate) seats: u64,
    pub(crate) waiting: u64,
    /// How often one of the requests was seen executing.
    pub(crate) executing: u64,
    /// The requests, each counted once however many samples saw it.
    pub(crate) requests: u64,
    /// `None` if no request was seen waiting.
    pub(crate) longest_wait_seconds: Option<f64>,
}

#[derive(Default)]
pub(crate) struct SampleTotals {
    pub(crate) samples: u64,
    pub(crate) senders: BTreeMap<SenderKey, SenderLoad>,
    /// The arrival times of the last sample's requests, by which they are recognised again.
    last_arrivals: BTreeSet<Timestamp>,
}

impl SampleTotals {
    /// Adds a sample that the server took at `present`.
    pub(super) fn add(&mut self, present: Timestamp, senders: &[SenderRow]) {
        self.samples += 1;
        for SenderRow { request, user, verb, target, namespace, .. } in senders {
            let key = SenderKey {
                level: request.level.clone(),
                schema: request.schema.clone(),
                user: user.clone(),
                verb: verb.clone(),
                target: format!("{target:.TARGET_CHARACTERS_MAX$}"),
                namespace: format!("{namespace:.TARGET_CHARACTERS_MAX$}"),
            };
            let waited = present.duration_since(request.arrived).as_secs_f64();
            self.senders.entry(key).or_default().add(SenderLoad {
                seats: if request.is_executing { request.seats } else { 0 },
                waiting: u64::from(!request.is_executing),
                executing: u64::from(request.is_executing),
                requests: u64::from(!self.last_arrivals.contains(&request.arrived)),
                longest_wait_seconds: (!request.is_executing).then_some(waited),
            });
        }
        self.last_arrivals = senders.iter().map(|sender| sender.request.arrived).collect();
    }
}

impl SenderLoad {
    pub(crate) fn add(&mut self, other: Self) {
        self.seats += other.seats;
        self.waiting += other.waiting;
        self.executing += other.executing;
        self.requests += other.requests;
        let waits = self.longest_wait_seconds.into_iter().chain(other.longest_wait_seconds);
        self.longest_wait_seconds = waits.reduce(f64::max);
    }
}
