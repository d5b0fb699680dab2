//! Finds the levels that reject or queue in an audit log.

use std::collections::BTreeMap;
use std::ops::Range;

use super::diagnosis::{LevelTraffic, TroubledLevel, Usage};
use crate::simulate::RoutingPlan;
use crate::trace::{Outcome, SECOND, Trace};

/// A level without 429s is troubled if one in this many of its requests waited for a second.
const DELAYED_ONE_IN: u64 = 100;

#[derive(Clone, Copy, Default)]
struct ClassTotals {
    requests: u64,
    rejected: u64,
    delayed: u64,
    seat_seconds: f64,
    has_untimed_streaming_list: bool,
}

/// `executed` has the service time of each request of each server.
pub(super) fn troubled_levels<'a>(
    trace: &'a Trace,
    plan: &RoutingPlan<'a>,
    executed: &[Vec<u32>],
    window: &Range<i64>,
) -> Vec<LevelTraffic<'a>> {
    let mut classes = vec![ClassTotals::default(); trace.classes.len()];
    let requests = trace.servers.iter().flat_map(|server| &server.requests);
    for (request, &service) in requests.zip(executed.iter().flatten()) {
        if !window.contains(&request.arrival.cast_signed()) {
            continue;
        }
        let sum = &mut classes[request.class as usize];
        sum.requests += 1;
        if request.outcome == Outcome::Rejected {
            sum.rejected += 1;
        } else if let Some(duration) = request.duration {
            sum.delayed += u64::from(u64::from(duration.saturating_sub(service)) >= SECOND);
            sum.seat_seconds += plan.seat_seconds(request, service);
            sum.has_untimed_streaming_list |= !request.basis.includes_initial_events()
                && trace.classes[request.class as usize].shape.is_streaming_list();
        }
    }

    let mut levels = BTreeMap::<_, Vec<_>>::new();
    for (class, sum) in (0..).zip(classes).filter(|(_, sum)| sum.requests > 0) {
        levels.entry(plan.level_name(class)).or_default().push((class, sum));
    }

    let traffic = levels.into_iter().filter_map(|(name, classes)| {
        let total = |count: fn(&ClassTotals) -> u64| classes.iter().map(|it| count(&it.1)).sum();
        let rejected: u64 = total(|sum| sum.rejected);
        let delayed: u64 = total(|sum| sum.delayed);
        if rejected == 0 && delayed * DELAYED_ONE_IN < total(|sum| sum.requests) {
            return None;
        }

        let level = TroubledLevel {
            name: name.to_owned(),
            rejected: Some(rejected),
            delayed: Some(delayed),
            is_seat_time_known: classes.iter().any(|(_, sum)| sum.seat_seconds > 0.0)
                && !classes.iter().any(|(_, sum)| sum.has_untimed_streaming_list),
            ..TroubledLevel::default()
        };
        let usages = classes.into_iter().map(|(class, sum)| Usage {
            user: &trace.classes[class as usize].user.name,
            schema: plan.schema_name(class),
            namespace: &trace.classes[class as usize].shape.namespace,
            seat_time: sum.seat_seconds,
            requests: sum.requests,
            rejected: Some(sum.rejected),
        });
        Some(LevelTraffic { level, usages: usages.collect() })
    });
    traffic.collect()
}
