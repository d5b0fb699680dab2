//! Counts the watches that each logged write notifies.

use std::collections::BTreeMap;
use std::sync::Arc;

use apf::watch_tracker::WatchTracker;

use super::watch_role::{Unaligned, WatchRole};
use super::{LoggedRequest, RequestClass, RequestShape};
use crate::Metrics;

/// Counts the watches that each write notifies, and stores the count in its [`WatchRole`].
/// `requests` must be sorted by arrival.
pub(super) fn count_watchers_per_write(
    requests: &mut [LoggedRequest],
    classes: &[RequestClass],
    metrics: &Metrics,
) {
    let logged = watches_open_at_log_end(requests, classes);
    let tracker = Arc::new(WatchTracker::default());
    let mut open = BTreeMap::new();

    for (number, request) in requests.iter_mut().enumerate() {
        let shape = &*classes[request.class as usize].shape;
        if !shape.is_watch() && !shape.is_write() {
            continue;
        }

        while let Some(ended) = open.first_entry().filter(|it| *it.key() <= (request.arrival, 0)) {
            drop(ended.remove());
        }

        let name = if request.name == 0 { String::new() } else { request.name.to_string() };
        let target = shape.resource_target(&name);
        if shape.is_write() {
            let watchers = tracker.interested_watches(&target)
                + watches_missing_from_log(shape, &logged, metrics);
            let notified_watches = Unaligned(u32::try_from(watchers).unwrap_or(u32::MAX));
            request.watch_role = WatchRole::Write { notified_watches };
        } else if request.outcome.is_admitted() {
            let node = shape.selects_single_node.then_some("node");
            open.insert((request.watch_end(), number), tracker.register(&target, node));
        }
    }
}

/// Counts the watches across all namespaces that are open at the log's end, which is probably when
/// the metrics were scraped.
fn watches_open_at_log_end<'c>(
    requests: &[LoggedRequest],
    classes: &'c [RequestClass],
) -> BTreeMap<(&'c str, &'c str), u64> {
    let last = requests.last().map_or(0, |request| request.arrival);
    let mut open = BTreeMap::new();
    for request in requests.iter().filter(|request| request.watch_end() > last) {
        let shape = &*classes[request.class as usize].shape;
        if shape.is_watch() && shape.namespace.is_empty() && !shape.has_name {
            *open.entry((&*shape.api_group, &*shape.resource)).or_default() += 1;
        }
    }
    open
}

/// Counts the watches that appear in the metrics but not in the log, because they stayed open for
/// the whole log or the audit policy drops them. Returns 0 for pods, because that metric includes
/// the kubelets' watches, which do not add to the cost of a write.
fn watches_missing_from_log(
    shape: &RequestShape,
    logged: &BTreeMap<(&str, &str), u64>,
    metrics: &Metrics,
) -> u64 {
    let RequestShape { api_group, resource, .. } = shape;
    let all =
        if resource == "pods" { 0 } else { metrics.resource_stats(api_group, resource).watches };
    all.saturating_sub(logged.get(&(api_group.as_str(), resource.as_str())).copied().unwrap_or(0))
}
