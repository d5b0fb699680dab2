//! Determines each logged request's service time: its duration without the wait in a queue. The
//! wait depends on the configuration, so only the service time can be replayed. It is taken from
//! the most accurate source that is available for the request.

mod credit;
mod work;

use foldhash::fast::RandomState;
use indexmap::IndexSet;

use self::credit::ExecutionEstimate;
use self::work::ExecutionMicros;
use super::plan::{RoutingPlan, SimulatedRequest};
use super::slowdown::SlowdownModel;
use super::{Error, ServiceTimes};
use crate::trace::{LoggedRequest, SECOND, ServiceTimeSource, Trace};

/// A request's estimated service time is capped at its duration. The excess is redistributed to
/// other requests in this many iterations.
const REDISTRIBUTION_ITERATIONS: usize = 8;
/// A request class with at least this many served requests has enough data, so its service times
/// are not pooled with other namespaces.
const OWN_GROUP_MIN: usize = 20;

/// A request's arrival time in microseconds, and the request.
pub(super) type Arrival = (u64, SimulatedRequest);

/// Requests with the same level, verb, resource and scope, which are assumed to have similar
/// service times.
#[derive(Debug, Clone, Default)]
struct SimilarRequests {
    /// The sum and the number of the execution time estimates for the requests in `unknown`. Their
    /// ratio is the group's mean.
    estimate_sum: f64,
    estimate_count: f64,
    /// The requests whose service time is unknown because they may have been queued, as (index,
    /// duration).
    unknown: Vec<(usize, u32)>,
}

/// The service times that were inferred from a log, and how they depend on concurrency.
#[derive(Default)]
pub(super) struct InferredServiceTimes {
    /// The requests of each server.
    pub(super) servers: Vec<Vec<Arrival>>,
    pub(super) executed: Vec<ExecutionMicros>,
    pub(super) slowdown: SlowdownModel,
    pub(super) sources: ServiceTimes,
}

pub(super) fn infer_service_times(
    trace: &Trace,
    base: &RoutingPlan<'_>,
    random: &mut fastrand::Rng,
) -> Result<InferredServiceTimes, Error> {
    let (group_of, count) = group_similar_classes(trace, base);
    let InferredServiceTimes { mut servers, executed, mut sources, .. } =
        service_times_of_served_requests(trace, base, &group_of, count);
    let slowdown = work::fit_and_remove_slowdown(trace, &executed, &group_of, &mut servers);
    let logged = || trace.servers.iter().flat_map(|server| &server.requests);
    let mut samples = vec![Vec::new(); count];
    for (_, (_, job)) in logged().zip(servers.iter().flatten()).filter(|it| has_service_time(it.0))
    {
        samples[group_of[job.class as usize]].push(job.service);
    }
    let all: Vec<u32> = samples.iter().flatten().copied().collect();
    for (request, (_, job)) in logged().zip(servers.iter_mut().flatten()) {
        if !has_service_time(request) {
            let alike = &samples[group_of[job.class as usize]];
            job.service = sample_service_time(alike, &all, base, job.class, random, &mut sources)?;
        }
    }
    Ok(InferredServiceTimes { servers, executed, slowdown, sources })
}

/// How long each request of each server executed, in microseconds.
pub(crate) fn execution_times(trace: &Trace, base: &RoutingPlan<'_>) -> Vec<ExecutionMicros> {
    let (group_of, count) = group_similar_classes(trace, base);
    service_times_of_served_requests(trace, base, &group_of, count).executed
}

/// The service times of the served requests, not yet adjusted for concurrency.
fn service_times_of_served_requests(
    trace: &Trace,
    base: &RoutingPlan<'_>,
    group_of: &[usize],
    count: usize,
) -> InferredServiceTimes {
    let mut inferred = InferredServiceTimes::default();
    for server in &trace.servers {
        let mut arrivals: Vec<Arrival> = server
            .requests
            .iter()
            .map(|it| (it.arrival, RoutingPlan::simulated_request(it)))
            .collect();
        let mut estimates = credit::estimate_execution_times(base, &server.requests, &arrivals);

        let mut groups = vec![SimilarRequests::default(); count];
        for (number, (request, estimate)) in server.requests.iter().zip(&mut estimates).enumerate()
        {
            let group = &mut groups[group_of[request.class as usize]];
            if let Some(service) = group.add(number, request, *estimate, &mut inferred.sources) {
                arrivals[number].1.service = service;
                estimate.micros = Some(service);
            }
        }
        for group in &groups {
            group.assign_mean_service_time(&mut arrivals);
        }

        let executed =
            estimates.iter().zip(&arrivals).map(|(it, (_, job))| it.micros.unwrap_or(job.service));
        inferred.executed.push(executed.collect());
        inferred.servers.push(arrivals);
    }
    inferred
}

fn has_service_time(request: &LoggedRequest) -> bool {
    request.outcome.is_admitted()
        && (request.duration.is_some() || request.basis != ServiceTimeSource::Unknown)
}

/// Groups the request classes that should have similar service times. Returns each class's group
/// index, and the number of groups.
fn group_similar_classes(trace: &Trace, plan: &RoutingPlan<'_>) -> (Vec<usize>, usize) {
    let mut groups = IndexSet::<_, RandomState>::default();
    let mut served = vec![0; plan.classes.len()];
    for request in trace.servers.iter().flat_map(|server| &server.requests) {
        served[request.class as usize] += usize::from(has_service_time(request));
    }
    let classes =
        plan.classes.iter().zip(&plan.routes).zip(served).map(|((class, route), served)| {
            // Keep namespaces apart if there is enough data, because one may have a thousand times
            // as many objects as another.
            let own = (served >= OWN_GROUP_MIN).then_some(&class.shape.namespace);
            let shape = &*class.shape;
            let level = route.placed.level_index;
            let scope = (shape.namespace.is_empty(), shape.has_name);
            groups.insert_full((level, shape.operation(), scope, own)).0
        });
    (classes.collect(), groups.len())
}

impl SimilarRequests {
    /// Returns the request's service time if it is known. A served request that may have been
    /// queued is added to `unknown` instead.
    fn add(
        &mut self,
        number: usize,
        request: &LoggedRequest,
        estimate: ExecutionEstimate,
        sources: &mut ServiceTimes,
    ) -> Option<u32> {
        if !has_service_time(request) {
            return None;
        }

        let duration = request.duration.unwrap_or(request.service);
        let (known, count) = match request.basis {
            ServiceTimeSource::ServerLog => (Some(request.service), &mut sources.server_log),
            ServiceTimeSource::Annotation => (Some(request.service), &mut sources.annotated),
            ServiceTimeSource::WatchMetrics => (Some(request.service), &mut sources.inferred),
            ServiceTimeSource::Unknown if estimate.had_free_seats => {
                (Some(duration), &mut sources.without_wait)
            }
            ServiceTimeSource::Unknown => (None, &mut sources.inferred),
        };
        *count += 1;

        if known.is_none() {
            if let Some(micros) = estimate.micros {
                self.estimate_sum += f64::from(micros);
                self.estimate_count += 1.0;
            }
            self.unknown.push((number, duration));
        }
        known
    }

    /// Sets the service time of each request in `unknown` to the group's mean estimate, capped at
    /// the request's duration. What the cap removes is added to the other requests.
    fn assign_mean_service_time(&self, arrivals: &mut [Arrival]) {
        // If there is no estimate for any of these requests, use each request's full duration as
        // its service time.
        let mut each = if self.estimate_count > 0.0 {
            self.estimate_sum / self.estimate_count
        } else {
            u32::MAX.into()
        };
        let sum = each * self.unknown.len() as f64;
        for _ in 0..REDISTRIBUTION_ITERATIONS {
            let capped: f64 = self.unknown.iter().map(|(_, most)| each.min(f64::from(*most))).sum();
            each *= sum / capped.max(1.0);
        }
        for (number, duration) in &self.unknown {
            arrivals[*number].1.service = (each as u32).min(*duration);
        }
    }
}

/// Picks a service time for a request that was rejected or has no duration. Prefers a similar
/// request's time, then the FlowSchema's mean in the metrics, then any request's time.
fn sample_service_time(
    alike: &[u32],
    all: &[u32],
    plan: &RoutingPlan<'_>,
    class: u32,
    random: &mut fastrand::Rng,
    sources: &mut ServiceTimes,
) -> Result<u32, Error> {
    let schema = plan.route(class).placed.schema_name();
    if alike.is_empty()
        && let Some(mean) = plan.metrics.mean_execution_seconds(schema)
    {
        sources.from_metrics += 1;
        return Ok((mean * SECOND as f64) as u32);
    }
    sources.drawn += 1;
    let drawn = random.choice(if alike.is_empty() { all } else { alike });
    drawn.copied().ok_or_else(|| Error::NoDurations(schema.to_owned()))
}
