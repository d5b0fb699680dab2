//! Detects client-go informers in an audit log. An informer starts a watch after each successful
//! list, and drops its pending requests when its process restarts.

use std::collections::{BTreeMap, VecDeque};

use super::ClientCall;
use super::timing::median;
use crate::simulate::plan::SimulatedRequest;
use crate::trace::{LoggedRequest, SECOND, Trace};

/// Watches that end within this time of each other are taken as a sign that their client process
/// stopped.
const PROCESS_STOP_WINDOW: u64 = SECOND / 10;
/// The longest pause between a list and the watch that belongs to it.
const LIST_TO_WATCH_DELAY_MAX: u64 = 2 * SECOND;

/// Logged requests, each paired with its simulated counterpart.
type RequestsWithJobs<'a> = Vec<(&'a LoggedRequest, SimulatedRequest)>;

/// Separates a program's informer traffic from its other requests. Returns (requests, is informer)
/// pairs: one for each resource and namespace that has an informer, and a last pair for all other
/// requests.
pub(super) fn split_off_informers<'a>(
    trace: &Trace,
    mut rest: RequestsWithJobs<'a>,
) -> Vec<(RequestsWithJobs<'a>, bool)> {
    let resource = |job: SimulatedRequest| {
        let shape = &*trace.classes[job.class as usize].shape;
        // Unlike most other lists, an informer's list has a `resourceVersion`.
        (shape.is_watch() || shape.query.contains("resourceVersion=")).then_some((
            &shape.api_group,
            &shape.resource,
            &shape.namespace,
        ))
    };
    let mut parts = BTreeMap::<_, RequestsWithJobs<'a>>::new();
    for request in &rest {
        if let Some(resource) = resource(request.1) {
            parts.entry(resource).or_default().push(*request);
        }
    }
    parts.retain(|_, requests| looks_like_informer(trace, requests));
    rest.retain(|(_, job)| resource(*job).is_none_or(|it| !parts.contains_key(&it)));
    parts.into_values().map(|part| (part, true)).chain([(rest, false)]).collect()
}

fn is_watch(trace: &Trace, job: SimulatedRequest) -> bool {
    trace.classes[job.class as usize].shape.is_watch()
}

fn looks_like_informer(trace: &Trace, requests: &[(&LoggedRequest, SimulatedRequest)]) -> bool {
    let lists = || requests.iter().filter(|(_, job)| !is_watch(trace, *job));
    let served = lists().filter(|(list, _)| list.outcome.is_admitted()).count();
    served > 0 && 2 * (requests.len() - lists().count()) > served
}

/// The requests of a client process between two restarts.
#[derive(Default)]
struct ProcessLifetime {
    call_indexes: Vec<usize>,
    /// When the last two watches ended, the earlier time first.
    ends: [u64; 2],
}

impl ProcessLifetime {
    /// When the process stopped. One watch may end for any reason, but two that end together
    /// indicate a stop.
    fn stop_time(&self) -> Option<u64> {
        let [earlier, last] = self.ends;
        (earlier > 0 && last - earlier < PROCESS_STOP_WINDOW).then_some(last)
    }

    fn cancel_calls_at(&self, stop: u64, attempts: &mut [ClientCall]) {
        for number in &self.call_indexes {
            if attempts[*number].start < stop {
                attempts[*number].deadline = stop;
            }
        }
    }
}

/// Sets each call's deadline to the time when its client process stopped. `attempts[i]` belongs to
/// `requests[i]`.
pub(super) fn set_deadlines_to_process_stop(
    trace: &Trace,
    requests: &[(&LoggedRequest, SimulatedRequest)],
    attempts: &mut [ClientCall],
) {
    let mut lives = BTreeMap::<u16, ProcessLifetime>::new();
    for (number, (request, job)) in requests.iter().enumerate() {
        let life = lives.entry(request.client).or_default();
        if !is_watch(trace, *job) {
            if let Some(stop) =
                life.stop_time().filter(|stop| *stop < request.arrival + PROCESS_STOP_WINDOW)
            {
                std::mem::take(life).cancel_calls_at(stop.min(request.arrival), attempts);
            }
        } else if request.outcome.is_admitted() {
            life.ends[0] = life.ends[0].max(request.watch_end());
            life.ends.sort_unstable();
        }
        life.call_indexes.push(number);
    }
    for life in lives.values() {
        life.cancel_calls_at(life.stop_time().unwrap_or(u64::MAX), attempts);
    }
}

/// Makes an informer's watches depend on its lists, so that the replay starts a watch only after a
/// successful list. Watches that directly followed a list are removed from `calls`. Every list,
/// even a rejected list, then gets a copy of one of them in `ClientCall::watch`.
pub(super) fn attach_watches_to_lists(trace: &Trace, calls: &mut Vec<ClientCall>) {
    let served = calls.iter().filter(|call| !call.is_rejected && !is_watch(trace, call.job));
    let mut ends = BTreeMap::<u16, VecDeque<u64>>::new();
    served.for_each(|list| ends.entry(list.source).or_default().push_back(list.end));
    ends.values_mut().for_each(|ends| ends.make_contiguous().sort_unstable());
    let mut watches = Vec::new();
    calls.retain(|call| {
        let ends = ends.entry(call.source).or_default();
        ends.drain(..ends.partition_point(|end| end + LIST_TO_WATCH_DELAY_MAX < call.start));
        let follows = is_watch(trace, call.job) && ends.front().is_some_and(|it| *it <= call.start);
        if follows {
            watches.extend(ends.pop_front().map(|end| (call.start - end, call.job)));
        }
        !follows
    });
    let pause = median(watches.iter().map(|(pause, _)| *pause as f64)) as u64;
    let lists = calls.iter_mut().filter(|call| !is_watch(trace, call.job));
    for (list, (_, watch)) in lists.zip(watches.iter().cycle()) {
        list.watch = Some((pause, *watch));
    }
}
