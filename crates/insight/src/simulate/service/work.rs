//! Normalises logged service times by removing the slowdown that concurrent requests caused. The
//! result is called the request's amount of work.

use std::cmp::Reverse;
use std::ops::Range;

use super::Arrival;
use crate::simulate::slowdown::{
    CURVES, ConcurrencyTimeline, ExecutionSample, ServiceTimeEstimate, SlowdownCurve, SlowdownModel,
};
use crate::trace::Trace;

/// A group of similar requests needs this many served requests to get its own slowdown curve.
const CURVE_SAMPLES_MIN: usize = 20;

/// The execution time of each request of one server, in microseconds; 0 if the request did not
/// execute or its time is unknown.
pub(super) type ExecutionMicros = Vec<u32>;

struct Execution {
    number: usize,
    class: u32,
    time: Range<u64>,
}

fn executions<'a>(
    trace: &'a Trace,
    executed: &'a [ExecutionMicros],
    server: usize,
) -> impl Iterator<Item = Execution> + 'a {
    let requests = trace.servers[server].requests.iter().zip(&executed[server]).enumerate();
    requests.filter(|(_, (_, micros))| **micros > 0).map(|(number, (request, micros))| {
        let end = request.arrival + u64::from(request.duration.unwrap_or(0).max(*micros));
        Execution { number, class: request.class, time: end - u64::from(*micros)..end }
    })
}

/// Fits curves of service time against concurrency. Then removes the fitted slowdown from the
/// service times in `servers`, so that the simulation can apply its own.
pub(super) fn fit_and_remove_slowdown(
    trace: &Trace,
    executed: &[ExecutionMicros],
    group_of: &[usize],
    servers: &mut [Vec<Arrival>],
) -> SlowdownModel {
    let of = |server| executions(trace, executed, server);
    let mut slowdown = assign_slowdown_curves((0..servers.len()).flat_map(of), group_of);

    for index in 0..=slowdown.curve_of.iter().max().map_or(0, |last| usize::from(*last)) {
        let own = |server| of(server).filter(|it| slowdown.curve_of(it.class) == index);
        let crowd =
            |server| of(server).filter(|it| slowdown.counts_towards_concurrency(it.class, index));
        let concurrencies: Vec<_> = (0..servers.len())
            .map(|server| ConcurrencyTimeline::new(crowd(server).map(|it| it.time)))
            .collect();

        let mut samples = Vec::new();
        for (server, concurrency) in concurrencies.iter().enumerate() {
            let share = concurrency.integral(f64::recip);
            let most = executed[server].len() as f64;
            samples.extend(own(server).map(|Execution { class, time, .. }| {
                let micros = (time.end - time.start) as f64;
                ExecutionSample {
                    group: group_of[class as usize] as u32,
                    micros: micros as f32,
                    concurrency: (micros / share(&time)).clamp(1.0, most) as f32,
                    time: time.start as f32 / trace.span.max(1) as f32,
                }
            }));
        }

        let curve = SlowdownCurve::fit(samples);
        for (server, concurrency) in concurrencies.iter().enumerate().filter(|_| !curve.is_flat()) {
            let work = concurrency
                .integral(|at| curve.slowdown_factor(at, ServiceTimeEstimate::LIKELY).recip());
            for Execution { number, time, .. } in own(server) {
                servers[server][number].1.service = work(&time).round() as u32;
            }
        }
        slowdown.curves[index] = curve;
    }

    slowdown
}

/// Assigns a slowdown curve and a weight to each request class. The groups with the most total
/// execution time get their own curves, and the rest share the first.
fn assign_slowdown_curves(
    executions: impl Iterator<Item = Execution>,
    group_of: &[usize],
) -> SlowdownModel {
    let mut times = vec![Vec::new(); group_of.len()];
    for Execution { class, time, .. } in executions {
        times[group_of[class as usize]].push((time.end - time.start) as u32);
    }

    let mut heaviest: Vec<_> =
        (0..times.len()).filter(|it| times[*it].len() >= CURVE_SAMPLES_MIN).collect();
    heaviest
        .sort_by_cached_key(|it| Reverse(times[*it].iter().copied().map(u64::from).sum::<u64>()));
    heaviest.truncate(CURVES - 1);

    let weights = times.iter_mut().map(|times| match times.len() {
        0 => u32::MAX,
        count => *times.select_nth_unstable(count / 10).1,
    });
    let weights: Vec<u32> = weights.collect();

    let curve = |group| heaviest.iter().position(|it| it == group).map_or(0, |rank| rank as u8 + 1);
    let mut slowdown = SlowdownModel {
        curve_of: group_of.iter().map(curve).collect(),
        weights: group_of.iter().map(|group| weights[*group]).collect(),
        ..SlowdownModel::default()
    };
    for (least, group) in slowdown.least_weights[1..].iter_mut().zip(&heaviest) {
        *least = weights[*group] / 2;
    }
    slowdown
}
