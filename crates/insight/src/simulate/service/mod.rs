//! A logged duration is a wait and a service time. Only the latter carries over to another
//! configuration, so it is taken from the best source that each request has.

mod credit;

use std::collections::BTreeMap;

use self::credit::Credit;
use super::plan::{Job, Plan};
use super::replay::Arrival;
use super::{Error, ServiceTimes};
use crate::trace::{Basis, Logged, Outcome, SECOND, Trace};

/// How often the service times that their durations cap are made up for by the others.
const RESCALINGS: usize = 8;

/// Requests of one level, verb, resource and scope are taken to be alike.
#[derive(Debug, Clone, Default)]
struct Group {
    /// The sum of the credits of the requests that may have waited, and how many have one.
    credit: f64,
    credited: f64,
    /// The number and duration of each request that may have waited.
    unknown: Vec<(usize, u32)>,
    /// All service times, to draw from.
    samples: Vec<u32>,
}

/// The requests of each server with their service times.
pub(super) fn infer(
    trace: &Trace,
    base: &Plan<'_>,
    random: &mut fastrand::Rng,
) -> Result<(Vec<Vec<Arrival>>, ServiceTimes), Error> {
    let (group_of, count) = groups(base);
    let (mut sources, mut samples) = (ServiceTimes::default(), vec![Vec::new(); count]);
    let mut servers = Vec::new();
    for server in &trace.servers {
        let mut arrivals: Vec<Arrival> =
            server.requests.iter().map(|it| arrival(it, base)).collect();
        let credits = credit::credits(base, &server.requests, &arrivals);
        let mut groups = vec![Group::default(); count];
        for (number, (request, credit)) in server.requests.iter().zip(credits).enumerate() {
            let group = &mut groups[group_of[request.class as usize]];
            if let Some(service) = group.add(number, request, credit, &mut sources) {
                arrivals[number].1.service = service;
            }
        }
        for (mut group, samples) in groups.into_iter().zip(&mut samples) {
            group.share_out(&mut arrivals);
            samples.append(&mut group.samples);
        }
        servers.push(arrivals);
    }
    let all: Vec<u32> = samples.iter().flatten().copied().collect();
    let logged = trace.servers.iter().flat_map(|server| &server.requests);
    for (request, (_, job)) in logged.zip(servers.iter_mut().flatten()) {
        if !has_service_time(request) {
            let alike = &samples[group_of[job.class as usize]];
            job.service = draw(alike, &all, base, job.class, random, &mut sources)?;
        }
    }
    Ok((servers, sources))
}

fn has_service_time(request: &Logged) -> bool {
    request.outcome == Outcome::Served
        && (request.duration.is_some() || request.basis != Basis::Unknown)
}

fn arrival(request: &Logged, plan: &Plan<'_>) -> Arrival {
    let Logged { class, service, seats: logged_seats, .. } = *request;
    let watchers = if plan.classes[class as usize].shape.is_write() { request.watch } else { 0 };
    (request.arrival, Job { class, service, watchers, logged_seats, retries: 0 })
}

/// The group of each class, and how many there are.
fn groups(plan: &Plan<'_>) -> (Vec<usize>, usize) {
    let mut numbers = BTreeMap::new();
    let classes = plan.classes.iter().zip(&plan.routes).map(|(class, route)| {
        let (shape, level) = (&*class.shape, route.placed.level_index);
        let resource = (&shape.api_group, &shape.resource, &shape.subresource, &shape.path);
        let scope = (shape.namespace.is_empty(), shape.has_name, &shape.query);
        let next = numbers.len();
        *numbers.entry((level, &shape.verb, resource, scope)).or_insert(next)
    });
    (classes.collect(), numbers.len())
}

impl Group {
    /// Returns the request's service time if that is known.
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
            Basis::Unknown if credit.had_room => (Some(duration), &mut sources.without_wait),
            Basis::Unknown => (None, &mut sources.inferred),
        };
        *count += 1;
        if let (None, Some(micros)) = (known, credit.micros) {
            (self.credit, self.credited) = (self.credit + f64::from(micros), self.credited + 1.0);
        }
        self.samples.extend(known);
        self.unknown.extend(known.is_none().then_some((number, duration)));
        known
    }

    /// Gives each unknown request the mean credit, but no more than its duration.
    fn share_out(&mut self, arrivals: &mut [Arrival]) {
        // If none was dispatched, nothing speaks against the whole durations.
        let mut each =
            if self.credited > 0.0 { self.credit / self.credited } else { u32::MAX.into() };
        let sum = each * self.unknown.len() as f64;
        for _ in 0..RESCALINGS {
            let capped: f64 = self.unknown.iter().map(|(_, most)| each.min(f64::from(*most))).sum();
            each *= sum / capped.max(1.0);
        }
        for (number, duration) in &self.unknown {
            let service = (each as u32).min(*duration);
            arrivals[*number].1.service = service;
            self.samples.push(service);
        }
    }
}

/// For a request that was rejected or has no duration: the time of one that is alike, else its
/// FlowSchema's mean in the metrics, else that of any request.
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
