//! Logged requests as traffic: they arrive when they did, whatever the answers are.

use super::Error;
use super::engine::Traffic;
use super::plan::Job;
use crate::trace::{REQUESTS_MAX, SECOND};

/// A time and a request.
pub(super) type Arrival = (u64, Job);

pub(super) struct Replay<'a>(std::slice::Iter<'a, Arrival>);

impl<'a> Replay<'a> {
    pub(super) fn new(arrivals: &'a [Arrival]) -> Self {
        Self(arrivals.iter())
    }
}

impl Traffic for Replay<'_> {
    fn next_arrival(&self) -> Option<u64> {
        self.0.as_slice().first().map(|(at, _)| *at)
    }

    fn take(&mut self) -> Option<Job> {
        self.0.next().map(|(_, job)| *job)
    }
}

/// Each request as often as its class's factor says, on average. Copies arrive within a second of
/// it, so that they are no burst that the log does not have.
pub(super) fn scaled(
    servers: &[Vec<Arrival>],
    factors: &[f64],
    random: &mut fastrand::Rng,
) -> Result<Vec<Vec<Arrival>>, Error> {
    let factor = |job: &Job| factors[job.class as usize];
    if servers.iter().flatten().map(|(_, job)| factor(job)).sum::<f64>() > REQUESTS_MAX as f64 {
        return Err(Error::TooMany);
    }
    let scale = |arrivals: &Vec<Arrival>| {
        let mut scaled = Vec::new();
        for (at, job) in arrivals {
            for copy in 0..(factor(job) + random.f64()) as u64 {
                scaled.push((at + if copy == 0 { 0 } else { random.u64(..SECOND) }, *job));
            }
        }
        scaled.sort_by_key(|(at, _)| *at);
        scaled
    };
    Ok(servers.iter().map(scale).collect())
}
