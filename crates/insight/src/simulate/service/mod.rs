//! Determines each logged request's service time: its duration without the wait in a queue. The
//! wait depends on the configuration, so only the service time can be replayed. It is taken from
//! the most accurate source that is available for the request.

mod credit;
mod work;

use std::collections::BTreeMap;

use self::credit::Credit;
use self::work::Executed;
use super::plan::{Job, Plan};
use super::slowdown::Slowdown;
use super::{Error, ServiceTimes};
use crate::trace::{Basis, Logged, Outcome, SECOND, Trace};

/// A request's estimated service time is capped at its duration. The excess is redistributed to
/// other requests in this many iterations.
const RESCALINGS: usize = 8;
/// A request class with at least this many served requests has enough data, so its service times
/// are not pooled with other namespaces.
const OWN_GROUP_MIN: usize = 20;

/// A request's arrival time in microseconds, and the request.
pub(super) type Arrival = (u64, Job);

/// Requests with the same level, verb, resource and scope, which are assumed to have similar
/// service times.
#[derive(Debug, Clone, Default)]
struct Group {
    /// `credit` sums the estimated execution times of the requests in `unknown`. `credited` counts
    /// the requests that have such an estimate.
    credit: f64,
    credited: f64,
    /// The requests whose service time is unknown because they may have been queued, as (index,
    /// duration).
    unknown: Vec<(usize, u32)>,
}

/// The service times that were inferred from a log, and how they depend on concurrency.
#[derive(Default)]
pub(super) struct Inferred {
    /// The requests of each server.
    pub(super) servers: Vec<Vec<Arrival>>,
    pub(super) executed: Vec<Executed>,
    pub(super) slowdown: Slowdown,
    pub(super) sources: ServiceTimes,
}

pub(super) fn infer(
    trace: &Trace,
    base: &Plan<'_>,
    random: &mut fastrand::Rng,
) -> Result<Inferred, Error> {
    let (group_of, count) = groups(trace, base);
    let Inferred { mut servers, executed, mut sources, .. } =
        of_served(trace, base, &group_of, count);
    let slowdown = work::fit(trace, &executed, &group_of, &mut servers);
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
            job.service = draw(alike, &all, base, job.class, random, &mut sources)?;
        }
    }
    Ok(Inferred { servers, executed, slowdown, sources })
}

/// How long each request of each server executed, in microseconds.
pub(crate) fn executed(trace: &Trace, base: &Plan<'_>) -> Vec<Executed> {
    let (group_of, count) = groups(trace, base);
    of_served(trace, base, &group_of, count).executed
}

/// The service times of the served requests, not yet adjusted for concurrency.
fn of_served(trace: &Trace, base: &Plan<'_>, group_of: &[usize], count: usize) -> Inferred {
    let mut inferred = Inferred::default();
    for server in &trace.servers {
        let mut arrivals: Vec<Arrival> =
            server.requests.iter().map(|it| (it.arrival, base.job(it))).collect();
        let mut credits = credit::credits(base, &server.requests, &arrivals);
        let mut groups = vec![Group::default(); count];
        for (number, (request, credit)) in server.requests.iter().zip(&mut credits).enumerate() {
            let group = &mut groups[group_of[request.class as usize]];
            if let Some(service) = group.add(number, request, *credit, &mut inferred.sources) {
                (arrivals[number].1.service, credit.micros) = (service, Some(service));
            }
        }
        groups.iter().for_each(|group| group.share_out(&mut arrivals));
        let executed =
            credits.iter().zip(&arrivals).map(|(it, (_, job))| it.micros.unwrap_or(job.service));
        inferred.executed.push(executed.collect());
        inferred.servers.push(arrivals);
    }
    inferred
}

fn has_service_time(request: &Logged) -> bool {
    request.outcome == Outcome::Served
        && (request.duration.is_some() || request.basis != Basis::Unknown)
}

/// Groups the request classes that should have similar service times. Returns each class's group
/// index, and the number of groups.
fn groups(trace: &Trace, plan: &Plan<'_>) -> (Vec<usize>, usize) {
    let (mut numbers, mut served) = (BTreeMap::new(), vec![0; plan.classes.len()]);
    for request in trace.servers.iter().flat_map(|server| &server.requests) {
        served[request.class as usize] += usize::from(has_service_time(request));
    }
    let classes =
        plan.classes.iter().zip(&plan.routes).zip(served).map(|((class, route), served)| {
            // Keep namespaces apart if there is enough data, because one may have a thousand times
            // as many objects as another.
            let own = (served >= OWN_GROUP_MIN).then_some(&class.shape.namespace);
            let (shape, level) = (&*class.shape, route.placed.level_index);
            let resource = (&shape.api_group, &shape.resource, &shape.subresource, &shape.path);
            let scope = (shape.namespace.is_empty(), shape.has_name, &shape.query);
            let next = numbers.len();
            *numbers.entry((level, &shape.verb, resource, scope, own)).or_insert(next)
        });
    (classes.collect(), numbers.len())
}

impl Group {
    /// Returns the request's service time if it is known. A served request that may have been
    /// queued is added to `unknown` instead.
    fn add(
        &mut self,
        number: usize,
        request: &Logged,
        credit: Credit,
        sources: &mut ServiceTimes,
    ) -> Option<u32> {
        if !has_service_time(request) {
            return None;
        }
        let duration = request.duration.unwrap_or(request.service);
        let (known, count) = match request.basis {
            Basis::ServerLog => (Some(request.service), &mut sources.server_log),
            Basis::Annotation => (Some(request.service), &mut sources.annotated),
            Basis::WatchMetrics => (Some(request.service), &mut sources.inferred),
            Basis::Unknown if credit.had_room => (Some(duration), &mut sources.without_wait),
            Basis::Unknown => (None, &mut sources.inferred),
        };
        *count += 1;
        if let (None, Some(micros)) = (known, credit.micros) {
            (self.credit, self.credited) = (self.credit + f64::from(micros), self.credited + 1.0);
        }
        self.unknown.extend(known.is_none().then_some((number, duration)));
        known
    }

    /// Sets the service time of each request in `unknown` to the group's mean estimate, capped at
    /// the request's duration.
    fn share_out(&self, arrivals: &mut [Arrival]) {
        // If the replay dispatched none of these requests, their whole durations count as service.
        let mut each =
            if self.credited > 0.0 { self.credit / self.credited } else { u32::MAX.into() };
        let sum = each * self.unknown.len() as f64;
        for _ in 0..RESCALINGS {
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
fn draw(
    alike: &[u32],
    all: &[u32],
    plan: &Plan<'_>,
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
