//! The 429s that flow control did not send. A log marks them. No metric counts them, so samples find
//! them as the excess of all 429s over flow control's.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use serde::Serialize;

use super::connection::Connection;
use crate::text::{count_with_noun, write_line};
use crate::trace::{Outcome, Trace};
use crate::work_counters::EVICTIONS;

/// A scrape does not read the two counters at the same moment. So an excess is reported only from
/// this size on, and only if it outnumbers flow control's 429s.
const EXCESS_MIN: f64 = 3.0;
const RESOURCES_MAX: usize = 3;

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OtherRejections {
    /// The 429s of `pods/eviction`, if there were any.
    #[serde(skip_serializing_if = "Option::is_none")]
    rejected_evictions: Option<u64>,
    #[serde(rename = "otherRejections", skip_serializing_if = "Option::is_none")]
    unexplained: Option<UnexplainedRejections>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct UnexplainedRejections {
    rejected: u64,
    /// Those with the most 429s, in that order.
    resources: Vec<ResourceCount>,
    /// Whether the counts of `resources` also have 429s that flow control sent.
    resources_include_flow_control: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct ResourceCount {
    resource: String,
    rejected: u64,
}

impl OtherRejections {
    pub(super) fn in_log(trace: &Trace, window: &Range<i64>) -> Self {
        let mut by_resource = BTreeMap::<String, u64>::new();
        for request in trace.requests_in(window).filter(|it| it.outcome == Outcome::RefusedLater) {
            let resource = trace.classes[request.class as usize].shape.resource_name();
            *by_resource.entry(resource).or_default() += 1;
        }

        let rejected_evictions = by_resource.remove(EVICTIONS);
        let unexplained = UnexplainedRejections::new(by_resource.values().sum(), by_resource);
        Self { rejected_evictions, unexplained }
    }

    pub(super) fn in_samples(connections: &[Connection<'_>]) -> Self {
        let servers = connections.iter().flat_map(|connection| &connection.servers);
        let work = servers.filter_map(|server| server.work());
        let evictions = work.map(|(work, _)| work.rejected_evictions).sum::<f64>() as u64;
        Self {
            rejected_evictions: Some(evictions).filter(|count| *count > 0),
            unexplained: UnexplainedRejections::in_samples(connections),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rejected_evictions.is_none() && self.unexplained.is_none()
    }
}

impl UnexplainedRejections {
    fn new(rejected: u64, by_resource: BTreeMap<String, u64>) -> Option<Self> {
        let resources_include_flow_control = by_resource.values().sum::<u64>() > rejected;
        let resources = by_resource.into_iter();
        let mut resources = Vec::from_iter(
            resources.map(|(resource, rejected)| ResourceCount { resource, rejected }),
        );
        resources.sort_by_key(|count| Reverse(count.rejected));
        resources.truncate(RESOURCES_MAX);
        (rejected > 0).then_some(Self { rejected, resources, resources_include_flow_control })
    }

    /// Sums the servers that had a clear excess during the samples.
    fn in_samples(connections: &[Connection<'_>]) -> Option<Self> {
        let reliable = connections.iter().filter(|it| it.monitor.has_reliable_rejection_counts());
        let mut rejected = 0;
        let mut by_resource = BTreeMap::<String, u64>::new();

        for server in reliable.flat_map(|connection| &connection.servers) {
            let Some((work, _)) = server.work() else { continue };
            let of_flow_control = server.counted.values().sum::<u64>() as f64;
            let excess = work.rejected_by_resource.values().sum::<f64>() - of_flow_control;
            if excess < EXCESS_MIN || excess <= of_flow_control {
                continue;
            }

            // Capped at `u32::MAX`, so that no sum overflows.
            rejected += u64::from(excess as u32);
            for (resource, count) in work.rejected_by_resource {
                *by_resource.entry(resource).or_default() += u64::from(count as u32);
            }
        }
        Self::new(rejected, by_resource)
    }
}

impl fmt::Display for OtherRejections {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.unexplained.iter().try_for_each(|unexplained| write!(out, "{unexplained}"))?;
        let Some(count) = self.rejected_evictions else { return Ok(()) };
        let requests = count_with_noun(count, "request");
        writeln!(
            out,
            "{requests} for {EVICTIONS} got a 429, which a disruption budget may have sent."
        )
    }
}

impl fmt::Display for UnexplainedRejections {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            out,
            "{} got a 429 that flow control did not send. One possible source is a watch cache that \
             cannot fill.",
            count_with_noun(self.rejected, "request")
        )?;

        let counts = self.resources.iter().map(|it| format!("{} ({})", it.resource, it.rejected));
        let counts = Vec::from_iter(counts).join(", ");
        let remark = match self.resources_include_flow_control {
            true => " These counts include the 429s of flow control.",
            false => "",
        };
        write_line(out, &format!("  The most 429s were for {counts}.{remark}"))
    }
}
