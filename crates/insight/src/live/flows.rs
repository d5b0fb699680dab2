//! Which flows or users hold seats or wait for them, according to samples of `dump_requests`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use apf::dump::RequestRow;

use super::WINDOW;

/// How many flows of each sample are kept. This bounds the memory.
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
        self.samples.retain(|(time, _)| *time < now && time + WINDOW as u64 > now);
        self.samples.push_back((now, loads));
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
        // The current load counts too, so that a new flow can outrank flows of the past minutes.
        let weight = |flow: &FlowUsage<'_>| {
            flow.mean_seats + flow.mean_waiting + (flow.now.seats + flow.now.waiting) as f64
        };
        let mut flows: Vec<_> = flows.into_values().collect();
        flows.sort_by(|a, b| weight(b).total_cmp(&weight(a)));
        flows.truncate(count);
        flows
    }
}
