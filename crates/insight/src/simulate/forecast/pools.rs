//! Reports the throughput and latency of worker pools. If their requests are queued, overload shows
//! as latency and not as 429s.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Change, RELATIVE_ERROR_MAX};
use crate::simulate::Doubt;
use crate::simulate::habits::WorkerPool;
use crate::simulate::summary::ComparedRuns;
use crate::simulate::tally::RunResults;
use crate::text::{format_seconds, row};
use crate::trace::SECOND;

/// A throughput cannot be trusted if it may be off by more than this factor.
const THROUGHPUT_ERROR_FACTOR_MAX: f64 = 2.0;

/// The worker pools of one user.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PoolRow {
    user: String,
    /// The number of workers before `--scale` is applied.
    workers: usize,
    /// The pause between a worker's requests. Like `retries`, it is taken from the user's largest
    /// pool.
    pause_seconds: f64,
    retries: Option<bool>,
    base: PoolPerformance,
    #[serde(skip_serializing_if = "Option::is_none")]
    new: Option<PoolPerformance>,
    /// The uncertainty of the throughput under the new configuration, or under the base if there is
    /// no new one. `None` for a workload file.
    #[serde(skip_serializing_if = "Option::is_none")]
    served_per_second_range: Option<ThroughputRange>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
struct ThroughputRange {
    least: f64,
    most: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct PoolPerformance {
    served_per_second: f64,
    /// The mean time of served requests from the first attempt to the response.
    mean_latency_seconds: f64,
}

/// Builds a row for each user, sorted by workers, descending. `alternatives` are the runs under
/// less likely assumptions, which give the range of the throughput.
pub(super) fn rows_by_user(
    pools: &[WorkerPool],
    runs: &ComparedRuns<'_>,
    alternatives: &[RunResults],
) -> Vec<PoolRow> {
    let rows = pools_by_user(pools, runs).into_iter().filter_map(|(user, pools)| {
        let largest = pools.iter().max_by_key(|pool| pool.workers)?;
        let classes = pools.iter().flat_map(|pool| &pool.classes).copied().collect();
        let progress = |run: &RunResults| {
            let (served_per_second, mean_latency_seconds) = run.throughput_and_latency(&classes);
            PoolPerformance { served_per_second, mean_latency_seconds }
        };
        let rates = || {
            alternatives
                .iter()
                .chain([&runs.new_or_base().1])
                .map(|run| progress(run).served_per_second)
        };

        Some(PoolRow {
            user: user.to_owned(),
            workers: pools.iter().map(|pool| pool.workers).sum(),
            pause_seconds: largest.pause as f64 / SECOND as f64,
            retries: largest.retries,
            base: progress(&runs.base.1),
            new: runs.new.as_ref().map(|(_, run)| progress(run)),
            served_per_second_range: (!alternatives.is_empty()).then(|| ThroughputRange {
                least: rates().fold(f64::INFINITY, f64::min),
                most: rates().fold(0.0, f64::max),
            }),
        })
    });

    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.workers));
    rows
}

fn pools_by_user<'a>(
    pools: &'a [WorkerPool],
    runs: &ComparedRuns<'a>,
) -> BTreeMap<&'a str, Vec<&'a WorkerPool>> {
    let mut users = BTreeMap::<&str, Vec<&WorkerPool>>::new();
    for pool in pools {
        if let Some(class) = pool.classes.first() {
            users.entry(&runs.base.0.classes[*class].user.name).or_default().push(pool);
        }
    }
    users
}

/// Warns if a user's throughput depends too much on service times that the log leaves open.
/// `extremes` are the runs with the longest and the shortest. As for 429s, a jailed user does not
/// count.
pub(super) fn uncertain_throughput_warning(
    pools: &[WorkerPool],
    runs: &ComparedRuns<'_>,
    extremes: &[RunResults],
    changes: &[Change],
) -> Option<Doubt> {
    let is_jailed = |user: &str| changes.iter().any(|it| it.is_in_jail && it.user == user);
    pools_by_user(pools, runs).into_iter().find_map(|(user, pools)| {
        let classes = pools.iter().flat_map(|pool| &pool.classes).copied().collect();
        let throughput = |run: &RunResults| run.throughput_and_latency(&classes).0;
        let predicted = throughput(&runs.new_or_base().1);
        let least = extremes.iter().map(throughput).fold(predicted, f64::min);
        let most = extremes.iter().map(throughput).fold(predicted, f64::max);
        let factor = THROUGHPUT_ERROR_FACTOR_MAX;
        if (most <= predicted * factor && predicted <= least * factor) || is_jailed(user) {
            return None;
        }

        let cause = format!(
            "the range of the throughput of {user}, from {least:.1}/s to {most:.1}/s, is too wide \
             for a prediction."
        );
        let details = vec![
            "The log does not show how long requests take when that many run at once.".to_owned(),
        ];
        let advice =
            "Try a smaller change, or try it on the cluster and check with `apf top --after`.";
        Some(Doubt { details, ..Doubt::new(cause, advice) })
    })
}

impl PoolRow {
    pub(crate) const COLUMNS: [&str; 6] =
        ["WORKER POOL", "RETRIES", "workers", "pause", "simulated throughput", "mean latency"];

    pub(crate) fn cells(&self) -> Vec<String> {
        let sides = |text: fn(PoolPerformance) -> String| {
            Vec::from_iter([self.base].into_iter().chain(self.new).map(text)).join(" -> ")
        };
        let mut throughput = sides(|side| format!("{:.1}/s", side.served_per_second));
        if let Some(ThroughputRange { least, most }) = self.served_per_second_range
            && most - least > RELATIVE_ERROR_MAX * most
        {
            throughput += &format!(" ({least:.1}..{most:.1})");
        }
        row![
            self.user,
            self.retries.map_or("unknown", |retries| if retries { "yes" } else { "no" }),
            self.workers,
            format_seconds(self.pause_seconds),
            throughput,
            sides(|it| format_seconds(it.mean_latency_seconds)),
        ]
    }
}
