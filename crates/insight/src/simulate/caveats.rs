//! Builds a report's warnings: why its numbers may be wrong, and what the simulation does not
//! model.

use std::collections::BTreeSet;

use super::habits::InferredClients;
use super::plan::RoutingPlan;
use super::summary::{ComparedRuns, group_classes_by, logged_rejections};
use super::tally::RunResults;
use super::{Doubt, ServiceTimes};
use crate::text::{count_with_noun, join_first_names};
use crate::trace::{Outcome, RequestClass, SECOND, Trace};

/// Two counts of 429s that differ by at most this much are treated as equal, and cause no warning.
pub(super) const REJECTION_TOLERANCE: u64 = 5;

const CHECK_BASE: &str = "Check --base, --seats, --servers and --metrics. If they are right, use a \
    log from a period in which the server's speed did not change.";
const CHECK_TIMEOUT: &str = "Check --request-timeout, or use a log in which no client gave up.";
const LOAD: &str =
    "Service times stay the same under any load. More seats do not add CPU or make etcd faster.";
const BORROWING: &str =
    "Borrowing starts from an idle server, and the phase of its 10s period is a guess.";

/// Returns a warning if the replay of the base configuration disagrees with the logs about the
/// number of 429s, and another if it disagrees about FlowSchemas. `replayed` is the replay's number
/// of 429s.
pub(super) fn replay_mismatch_warnings(
    trace: &Trace,
    base: &RoutingPlan<'_>,
    replayed: u64,
) -> Vec<Doubt> {
    let logged: u64 = logged_rejections(trace).iter().sum();
    let rejections = (logged.abs_diff(replayed) > REJECTION_TOLERANCE.max(logged / 5)).then(|| {
        let hint = cancelled_requests_hint(trace, base, logged.saturating_sub(replayed));
        let cause = format!(
            "the replay of the base configuration has {replayed} 429s, but the log has {logged}."
        );
        match hint {
            Some(hint) => Doubt { details: vec![hint], ..Doubt::new(cause, CHECK_TIMEOUT) },
            None => Doubt::new(cause, CHECK_BASE),
        }
    });

    let requests = trace.servers.iter().flat_map(|server| &server.requests);
    let mut others = requests.filter_map(|request| {
        let logged = trace.logged_schemas.get(usize::from(request.schema).checked_sub(1)?)?;
        let ours = base.route(request.class).placed.schema_name();
        (logged != ours).then_some((logged, ours))
    });
    let schemas = others.next().map(|(logged, ours)| {
        let cause = format!(
            "the server's log has other FlowSchemas than the base configuration for {}, such as \
             {logged} for {ours}.",
            count_with_noun(1 + others.count() as u64, "request")
        );
        Doubt::new(cause, "Check --base.")
    });

    rejections.into_iter().chain(schemas).collect()
}

/// Tries to explain why the log has `missing` more 429s than the replay. The server also logs a 429
/// when a client cancels a queued request. If cancellations account for most of the difference,
/// returns a hint that names those clients.
fn cancelled_requests_hint(trace: &Trace, base: &RoutingPlan<'_>, missing: u64) -> Option<String> {
    let requests = trace.servers.iter().flat_map(|server| &server.requests);
    let abandoned = requests.filter(|request| {
        // A full queue rejects at once, and the server times out at the wait limit. A 429 in
        // between suggests that the client cancelled.
        let early = SECOND / 4..base.route(request.class).wait_limit * 9 / 10;
        request.outcome == Outcome::Rejected
            && request.duration.is_some_and(|waited| early.contains(&u64::from(waited)))
    });
    let classes: Vec<_> = abandoned.map(|request| request.class as usize).collect();
    (missing > 0 && 2 * classes.len() as u64 > missing).then(|| {
        format!(
            "Requests of {} left their queues early: either the client gave up, which the replay \
             does not reproduce, or the server has a shorter --request-timeout.",
            join_first_names(&user_names(base, classes.into_iter()))
        )
    })
}

/// Warns if the metrics were taken under a configuration other than the base.
pub(super) fn metrics_mismatch_warning(base: &RoutingPlan<'_>) -> Option<Doubt> {
    base.configuration.seating.levels().iter().find_map(|(name, level)| {
        let measured = base.metrics.levels.get(name)?.nominal as u64;
        let ours = level.limits.nominal;
        (measured > 0 && measured.abs_diff(ours) > 1 + ours / 50).then(|| {
            let cause = format!(
                "level {name} has {measured} seats in the metrics, but {ours} in the base \
                 configuration."
            );
            Doubt::new(cause, "Check --base and --seats.")
        })
    })
}

pub(super) fn request_limit_warning(runs: &ComparedRuns<'_>) -> Option<Doubt> {
    let (_, run) = [&runs.base, runs.new_or_base()]
        .into_iter()
        .find(|(_, run)| run.exceeded_request_limit())?;
    let cause = format!(
        "the simulation stopped after {} requests, because workers would send far more than in \
         the log.",
        run.requests
    );
    Some(Doubt::new(cause, "Take a shorter log."))
}

/// Warns if the new configuration serves many lists that the base configuration rejects. Clients
/// would start a watch after each of these lists, but the log does not contain those watches, and
/// the replay adds them only for client-go informers.
pub(super) fn missing_watches_warning(runs: &ComparedRuns<'_>) -> Option<Doubt> {
    let ((plan, base), (_, new)) = (&runs.base, runs.new.as_ref()?);
    let shape = |class: &usize| &plan.classes[*class].shape;
    let resources =
        group_classes_by(plan, |it| (&plan.classes[it].user.name, &shape(&it).resource));

    let informers = resources.values().filter(|classes| {
        let outcomes = |run: &RunResults, verb: &str| {
            run.outcomes(&Vec::from_iter(
                classes.iter().copied().filter(|it| shape(it).verb == verb),
            ))
        };
        let [was, is] =
            [base, new].map(|run| outcomes(run, "list")).map(|it| it.requests - it.rejected);
        let [watched, watches] = [base, new].map(|run| outcomes(run, "watch").requests);
        // Warn if the client usually watches after a list, and the missing watches exceed a tenth
        // of all requests.
        2 * watched > was
            && is
                > was
                    + watches.saturating_sub(watched)
                    + REJECTION_TOLERANCE.max(new.requests as u64 / 10)
    });

    let users = user_names(plan, informers.flatten().copied());
    (!users.is_empty()).then(|| {
        let cause = format!(
            "many more lists of {} would be served, and the log lacks the watches that follow them.",
            join_first_names(&users)
        );
        Doubt::new(cause, "Describe these clients in a file for `apf simulate --workload`.")
    })
}

/// Warns of clients that start a burst when the previous one ends. A new configuration would shift
/// these bursts, but the replay keeps their logged times.
pub(super) fn dependent_bursts_warning(
    habits: &InferredClients,
    runs: &ComparedRuns<'_>,
) -> Option<Doubt> {
    let (plan, new) = runs.new.as_ref()?;
    let classes = Vec::from_iter(habits.classes_with_dependent_bursts());
    (new.outcomes(&classes).rejected > REJECTION_TOLERANCE.max(new.rejected() / 10)).then(|| {
        let cause = format!(
            "each burst of {} waits for the one before, but is replayed at its logged time.",
            join_first_names(&user_names(plan, classes.into_iter()))
        );
        Doubt::new(
            cause,
            "Give it seats or queue places for a whole burst, and check on the cluster.",
        )
    })
}

/// Returns sentences that explain why the seat times and waits computed from a log are inexact.
/// `counted` are the classes of the requests that the report counts.
pub(crate) fn seat_usage_caveats<'c>(
    base: &RoutingPlan<'_>,
    counted: impl IntoIterator<Item = &'c RequestClass>,
    is_timed: bool,
) -> Vec<String> {
    if !is_timed {
        return vec!["The log has no durations, so seat times and waits are unknown.".to_owned()];
    }
    let inferred =
        "Levels, and waits that are not logged, follow from the configuration and its seats.";
    let mismatch = metrics_mismatch_warning(base).map(|doubt| doubt.to_string());
    [Some(inferred.to_owned()), unknown_object_sizes_caveat(base, counted), mismatch]
        .into_iter()
        .flatten()
        .collect()
}

pub(super) fn log_replay_caveats(
    habits: &InferredClients,
    base: &RoutingPlan<'_>,
    service_times: &ServiceTimes,
) -> Vec<String> {
    let loops = user_names(base, habits.worker_pools().into_iter().flat_map(|pool| pool.classes));
    let loops = (!loops.is_empty()).then(|| {
        format!(
            "Closed loops, replayed as worker pools: {}. They send more when responses come \
             sooner. The range also covers workers that run out of work.",
            join_first_names(&loops)
        )
    });

    let means = (service_times.from_metrics > 0).then(|| {
        "Requests without a duration take their FlowSchema's mean execution time.".to_owned()
    });

    let always = [
        "Except for worker pools and informers, requests start as logged. A client that repeats its 429s sooner than Retry-After may get more than the range.",
        "Service times follow the number of executing requests as they did in the log. The low end of the range allows for another cause, such as a slow webhook.",
        "What the audit policy drops is missing; compare with apiserver_flowcontrol_dispatched_requests_total.",
        BORROWING,
    ];

    let particular =
        [loops, unknown_object_sizes_caveat(base, base.classes), means].into_iter().flatten();
    particular.chain(always.map(str::to_owned)).collect()
}

pub(super) fn workload_caveats(base: &RoutingPlan<'_>) -> Vec<String> {
    let always = ["Only the described clients send requests.", LOAD, BORROWING];
    unknown_object_sizes_caveat(base, base.classes)
        .into_iter()
        .chain(always.map(str::to_owned))
        .collect()
}

fn unknown_object_sizes_caveat<'c>(
    plan: &RoutingPlan<'_>,
    classes: impl IntoIterator<Item = &'c RequestClass>,
) -> Option<String> {
    let has_lists = classes.into_iter().any(|class| matches!(&*class.shape.verb, "list" | "watch"));
    let text = "The sizes of objects are unknown, so lists take one seat; give --metrics.";
    (has_lists && !plan.metrics.has_object_counts()).then(|| text.to_owned())
}

fn user_names<'p>(plan: &RoutingPlan<'p>, classes: impl Iterator<Item = usize>) -> Vec<&'p str> {
    let users: BTreeSet<_> = classes.map(|class| plan.classes[class].user.name.as_str()).collect();
    users.into_iter().collect()
}
