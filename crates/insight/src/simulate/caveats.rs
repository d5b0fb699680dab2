//! What a report says against itself.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::ServiceTimes;
use super::plan::Plan;
use super::summary::{Runs, classes_by, logged_rejections};
use crate::text::{counted, named};
use crate::trace::{Logged, Outcome, Trace};

/// A replay may miss the logged 429s by a fifth, or by so few.
pub(super) const FEW_REJECTIONS: u64 = 5;
/// Fewer requests do not show a closed loop.
const LOOP_REQUESTS_MIN: u64 = 50;

const LOAD: &str =
    "Service times stay the same under any load. More seats do not add CPU or make etcd faster.";
const BORROWING: &str =
    "Borrowing starts from an idle server, and the phase of its 10s period is a guess.";

/// Where the replay of the base configuration contradicts the logs.
pub(super) fn distrust(trace: &Trace, base: &Plan<'_>, replayed: u64) -> Vec<String> {
    let logged: u64 = logged_rejections(trace).iter().sum();
    let rejections = (logged.abs_diff(replayed) > FEW_REJECTIONS.max(logged / 5)).then(|| {
        format!(
            "the replay of the base configuration has {replayed} 429s, but the log has {logged}. \
             Check --base, --seats, --servers and --metrics."
        )
    });
    let requests = trace.servers.iter().flat_map(|server| &server.requests);
    let mut others = requests.filter_map(|request| {
        let logged = trace.logged_schemas.get(usize::from(request.schema).checked_sub(1)?)?;
        let ours = base.route(request.class).placed.schema_name();
        (logged != ours).then_some((logged, ours))
    });
    let schemas = others.next().map(|(logged, ours)| {
        format!(
            "the server's log has other FlowSchemas than the base configuration for {}, such as \
             {logged} for {ours}. Check --base.",
            counted(1 + others.count() as u64, "request")
        )
    });
    rejections.into_iter().chain(schemas).collect()
}

/// Where the metrics are of another configuration than the base.
pub(super) fn other_configuration(base: &Plan<'_>) -> Option<String> {
    base.configuration.seating.levels().iter().find_map(|(name, level)| {
        let (measured, ours) =
            (base.metrics.levels.get(name)?.nominal as u64, level.limits.nominal);
        (measured > 0 && measured.abs_diff(ours) > 1 + ours / 50).then(|| {
            format!(
                "level {name} has {measured} seats in the metrics, but {ours} in the base \
                 configuration. Check --base and --seats."
            )
        })
    })
}

/// A client that waits for its answers slows down where its replay fills a queue.
pub(super) fn throttled_loops(trace: &Trace, runs: &Runs<'_>) -> Option<String> {
    let ((plan, base), (_, new)) = (&runs.base, runs.new.as_ref()?);
    let classes = classes_by(plan, |class| plan.classes[class].user.name.as_str());
    let mut users = closed_loops(trace, plan, false);
    users.retain(|user| {
        new.outcomes(&classes[user]).rejected
            > base.outcomes(&classes[user]).rejected + FEW_REJECTIONS
    });
    (!users.is_empty()).then(|| {
        format!(
            "the 429s of {} are too high. The log shows a constant number of requests under way, \
             and such a client slows down when it has to wait. Describe it in a --workload.",
            named(&users)
        )
    })
}

/// What makes the seat times and waits of a log inexact.
pub(crate) fn limits_of_usage(base: &Plan<'_>, is_timed: bool) -> Vec<String> {
    if !is_timed {
        return vec!["The log has no durations, so seat times and waits are unknown.".to_owned()];
    }
    let inferred =
        "Levels, and waits that are not logged, follow from the configuration and its seats.";
    [Some(inferred.to_owned()), sizes(base), other_configuration(base)]
        .into_iter()
        .flatten()
        .collect()
}

pub(super) fn of_log(trace: &Trace, base: &Plan<'_>, service_times: &ServiceTimes) -> Vec<String> {
    let loops = closed_loops(trace, base, true);
    let loops = (!loops.is_empty()).then(|| {
        format!(
            "Closed loops, with a constant number of requests under way: {}. They would send \
             more with more seats and less with fewer; describe them in a --workload.",
            named(&loops)
        )
    });
    let means = (service_times.from_metrics > 0).then(|| {
        "Requests without a duration take their FlowSchema's mean execution time.".to_owned()
    });
    let always = [
        "Arrivals stay as logged, but real clients wait for answers. Logged retries are replayed; none are added.",
        "Service times follow the number of executing requests as they did in the log, whatever the cause was.",
        "What the audit policy drops is missing; compare with apiserver_flowcontrol_dispatched_requests_total.",
        BORROWING,
    ];
    let particular = [loops, sizes(base), means].into_iter().flatten();
    particular.chain(always.map(str::to_owned)).collect()
}

pub(super) fn of_workload(base: &Plan<'_>) -> Vec<String> {
    let always = ["Only the described clients send requests.", LOAD, BORROWING];
    sizes(base).into_iter().chain(always.map(str::to_owned)).collect()
}

fn sizes(plan: &Plan<'_>) -> Option<String> {
    let has_lists = plan.classes.iter().any(|class| matches!(&*class.shape.verb, "list" | "watch"));
    let text = "The sizes of objects are unknown, so lists take one seat; give --metrics.";
    (has_lists && !plan.metrics.knows_objects()).then(|| text.to_owned())
}

/// The users most of whose requests were served and found the same number of their own under way.
/// With `saturated`, only if those filled their level.
fn closed_loops<'t>(trace: &'t Trace, base: &Plan<'_>, saturated: bool) -> Vec<&'t str> {
    let mut numbers = BTreeMap::new();
    let users = trace.classes.iter().map(|class| {
        let next = numbers.len();
        *numbers.entry(class.user.name.as_str()).or_insert(next)
    });
    let users: Vec<usize> = users.collect();
    let mut is_loop = vec![false; numbers.len()];
    for server in &trace.servers {
        let mut clients = vec![Client::default(); numbers.len()];
        for request in &server.requests {
            let level = base.route(request.class).placed.allotment;
            let seats = if level.spec.is_exempt() { u64::MAX } else { level.limits.nominal };
            clients[users[request.class as usize]].add(request, if saturated { seats } else { 2 });
        }
        is_loop.iter_mut().zip(clients).for_each(|(is_loop, it)| *is_loop |= it.is_closed_loop());
    }
    numbers.into_iter().filter(|(_, number)| is_loop[*number]).map(|(name, _)| name).collect()
}

#[derive(Clone, Default)]
struct Client {
    ends: BinaryHeap<Reverse<u64>>,
    requests: u64,
    /// The served requests that filled their level, by how many were under way with them.
    by_concurrency: BTreeMap<usize, u64>,
    rejected: u64,
}

impl Client {
    fn add(&mut self, request: &Logged, seats: u64) {
        while self.ends.peek().is_some_and(|Reverse(end)| *end <= request.arrival) {
            self.ends.pop();
        }
        self.ends.push(Reverse(request.arrival + u64::from(request.duration.unwrap_or(0))));
        self.requests += 1;
        self.rejected += u64::from(request.outcome == Outcome::Rejected);
        if self.ends.len() as u64 >= seats {
            *self.by_concurrency.entry(self.ends.len()).or_default() += 1;
        }
    }

    /// A full queue also keeps the number constant, but rejects.
    fn is_closed_loop(&self) -> bool {
        let most = self.by_concurrency.values().max().copied().unwrap_or(0);
        self.requests >= LOOP_REQUESTS_MIN
            && most * 10 >= self.requests * 7
            && self.rejected * 20 < self.requests
    }
}
