//! Tracks which flows or users hold seats or wait for them, by sampling `dump_requests`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use apf::dump::RequestRow;

use super::WINDOW;

/// Only this many of the busiest flows are kept from each sample, to limit memory use.
const FLOWS_PER_SAMPLE_MAX: usize = 64;

/// Identifies a row: [level, FlowSchema, distinguisher] in the table of flows, or [user, request,
/// level] in the table of users.
type FlowKey = [String; 3];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FlowLoad {
    pub(crate) seats: u64,
    pub(crate) waiting: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FlowUsage<'a> {
    pub(crate) key: &'a FlowKey,
    pub(crate) now: FlowLoad,
    /// The seats in use, averaged over all samples. A sample without this flow counts as zero.
    pub(crate) mean_seats: f64,
    pub(crate) mean_waiting: f64,
}

#[derive(Default)]
pub(super) struct FlowSamples {
    samples: VecDeque<(u64, Vec<(FlowKey, FlowLoad)>)>,
}

impl FlowSamples {
    pub(super) fn add<'r>(
        &mut self,
        now: u64,
        requests: impl Iterator<Item = (FlowKey, &'r RequestRow)>,
    ) {
        let mut loads = BTreeMap::<_, FlowLoad>::new();
        for (key, request) in requests {
            let load = loads.entry(key).or_default();
            match request.is_executing {
                true => load.seats += request.seats,
                false => load.waiting += 1,
            }
        }
        let mut loads = Vec::from_iter(loads);
        loads.sort_by_key(|(_, load)| Reverse(load.seats + load.waiting));
        loads.truncate(FLOWS_PER_SAMPLE_MAX);
        loads.shrink_to_fit();
        self.samples.retain(|(time, _)| *time < now && time + WINDOW > now);
        self.samples.push_back((now, loads));
    }

    /// The seats of the matching rows, summed over all samples.
    pub(super) fn sum_of_seats(&self, matches: impl Fn(&FlowKey) -> bool) -> u64 {
        let loads = self.samples.iter().flat_map(|(_, loads)| loads);
        loads.filter(|(key, _)| matches(key)).map(|(_, load)| load.seats).sum()
    }

    pub(super) fn heaviest(&self, count: usize) -> Vec<FlowUsage<'_>> {
        let mut flows = BTreeMap::new();
        let samples = self.samples.len() as f64;
        for (age, (_, loads)) in self.samples.iter().rev().enumerate() {
            for (key, load) in loads {
                let now = if age == 0 { *load } else { FlowLoad::default() };
                let flow = flows.entry(key).or_insert(FlowUsage {
                    key,
                    now,
                    mean_seats: 0.0,
                    mean_waiting: 0.0,
                });
                flow.mean_seats += load.seats as f64 / samples;
                flow.mean_waiting += load.waiting as f64 / samples;
            }
        }

        // Rank by average load plus current load, so that a flow that has just become busy can
        // outrank flows that were busy minutes ago.
        let weight = |flow: &FlowUsage<'_>| {
            flow.mean_seats + flow.mean_waiting + (flow.now.seats + flow.now.waiting) as f64
        };
        let mut flows: Vec<_> = flows.into_values().collect();
        flows.sort_by(|a, b| weight(b).total_cmp(&weight(a)));
        flows.truncate(count);
        flows
    }
}
