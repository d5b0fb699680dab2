//! Tracks which flows or users hold seats or wait for them, by sampling `dump_requests`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use apf::dump::RequestRow;

use super::WINDOW;

/// Only this many of the busiest flows are kept from each sample, to limit memory use.
const FLOWS_PER_SAMPLE_MAX: usize = 64;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FlowLoad {
    pub(crate) seats: u64,
    pub(crate) waiting: u64,
}

/// A row of a table. Its key is [level, FlowSchema, distinguisher] in the table of flows, and
/// [user, level] in the table of users.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FlowUsage<'a, const N: usize> {
    pub(crate) key: &'a [String; N],
    /// The verb and target with the most load. Empty in the table of flows.
    pub(crate) main_request: &'a str,
    pub(crate) now: FlowLoad,
    /// The seats in use, averaged over all samples. A sample without this flow counts as zero.
    pub(crate) mean_seats: f64,
    pub(crate) mean_waiting: f64,
}

/// A flow in one sample.
struct SampledFlow<const N: usize> {
    key: [String; N],
    load: FlowLoad,
    /// Only the request with the most load is kept, with that load.
    main_request: (String, u64),
}

#[derive(Default)]
pub(super) struct FlowSamples<const N: usize> {
    samples: VecDeque<(u64, Vec<SampledFlow<N>>)>,
}

impl FlowLoad {
    fn of(request: &RequestRow) -> Self {
        match request.is_executing {
            true => Self { seats: request.seats, waiting: 0 },
            false => Self { seats: 0, waiting: 1 },
        }
    }

    fn plus(self, other: Self) -> Self {
        Self { seats: self.seats + other.seats, waiting: self.waiting + other.waiting }
    }

    pub(super) fn total(self) -> u64 {
        self.seats + self.waiting
    }
}

impl<const N: usize> FlowSamples<N> {
    /// Each request comes with its flow's key, and with its verb and target.
    pub(super) fn add<'r>(
        &mut self,
        now: u64,
        requests: impl Iterator<Item = ([String; N], String, &'r RequestRow)>,
    ) {
        let mut loads = BTreeMap::<_, (FlowLoad, BTreeMap<String, u64>)>::new();
        for (key, description, request) in requests {
            let load = FlowLoad::of(request);
            let (sum, by_request) = loads.entry(key).or_default();
            *sum = sum.plus(load);
            *by_request.entry(description).or_default() += load.total();
        }

        let mut flows = Vec::from_iter(loads.into_iter().map(|(key, (load, by_request))| {
            SampledFlow { key, load, main_request: largest(by_request) }
        }));
        flows.sort_by_key(|flow| Reverse(flow.load.total()));
        flows.truncate(FLOWS_PER_SAMPLE_MAX);
        flows.shrink_to_fit();

        self.samples.retain(|(time, _)| *time < now && time + WINDOW > now);
        self.samples.push_back((now, flows));
    }

    /// The load of the matching flows, by the second of each sample.
    pub(super) fn loads(&self, matches: impl Fn(&[String; N]) -> bool) -> BTreeMap<u64, FlowLoad> {
        let loads = self.samples.iter().map(|(second, flows)| {
            let loads = flows.iter().filter(|flow| matches(&flow.key)).map(|flow| flow.load);
            (*second, loads.fold(FlowLoad::default(), FlowLoad::plus))
        });
        loads.collect()
    }

    /// The busiest of the flows that match. `matches` also gets the second of the sample.
    pub(super) fn busiest(
        &self,
        matches: impl Fn(u64, &[String; N]) -> bool,
    ) -> Option<&[String; N]> {
        let mut loads = BTreeMap::<_, u64>::new();
        for (second, flows) in &self.samples {
            for flow in flows.iter().filter(|flow| matches(*second, &flow.key)) {
                *loads.entry(&flow.key).or_default() += flow.load.total();
            }
        }
        loads.into_iter().max_by_key(|(_, load)| *load).map(|(key, _)| key)
    }

    /// All flows, busiest first. A flow's load is its seats in use plus its queued requests.
    pub(super) fn ranked(&self) -> Vec<FlowUsage<'_, N>> {
        let mut flows = BTreeMap::new();
        let samples = self.samples.len() as f64;
        for (age, (_, sampled)) in self.samples.iter().rev().enumerate() {
            for SampledFlow { key, load, main_request: (request, request_load) } in sampled {
                let now = if age == 0 { *load } else { FlowLoad::default() };
                let (flow, by_request) = flows.entry(key).or_insert((
                    FlowUsage { key, main_request: "", now, mean_seats: 0.0, mean_waiting: 0.0 },
                    BTreeMap::<&str, u64>::new(),
                ));
                flow.mean_seats += load.seats as f64 / samples;
                flow.mean_waiting += load.waiting as f64 / samples;
                *by_request.entry(request.as_str()).or_default() += request_load;
            }
        }

        let mut flows =
            Vec::from_iter(flows.into_values().map(|(flow, by_request)| FlowUsage {
                main_request: largest(by_request).0,
                ..flow
            }));
        // Rank by average load plus current load, so that a flow that has just become busy can
        // outrank flows that were busy minutes ago.
        let weight =
            |flow: &FlowUsage<'_, N>| flow.mean_seats + flow.mean_waiting + flow.now.total() as f64;
        flows.sort_by(|a, b| weight(b).total_cmp(&weight(a)));
        flows
    }
}

fn largest<K: Default>(loads: BTreeMap<K, u64>) -> (K, u64) {
    loads.into_iter().max_by_key(|(_, load)| *load).unwrap_or_default()
}
