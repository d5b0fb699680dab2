//! The clients of a workload as traffic.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use fastrand::Rng;

use super::{Client, Pace, Workload};
use crate::Metrics;
use crate::simulate::Error;
use crate::simulate::engine::Traffic;
use crate::simulate::plan::Job;
use crate::trace::{REQUESTS_MAX, SECOND};

/// How often client-go retries a 429.
const RETRIES: u8 = 10;
/// The time between an answer and the same worker's next request. Without any, a worker that is
/// rejected at once would stop the clock.
const ROUND_TRIP: u64 = 1000;

pub(in crate::simulate) struct Clients<'w> {
    clients: Vec<Running<'w>>,
    /// The time, the client, how often the request was rejected, and its service time.
    due: BinaryHeap<Reverse<(u64, u32, u8, u32)>>,
}

struct Running<'w> {
    client: &'w Client,
    /// With its scale.
    pace: Pace,
    watchers: u32,
    /// One for each client, so that an open loop sends the same under every configuration.
    random: Rng,
}

impl<'w> Clients<'w> {
    pub(in crate::simulate) fn new(
        workload: &'w Workload,
        metrics: &Metrics,
        factors: Option<&[f64]>,
        seed: u64,
    ) -> Result<Self, Error> {
        let (mut random, mut least_requests) = (Rng::with_seed(seed), 0.0);
        let mut clients = Self { clients: Vec::new(), due: BinaryHeap::new() };
        for (number, (client, class)) in workload.clients.iter().zip(&workload.classes).enumerate()
        {
            let factor = factors.map_or(1.0, |factors| factors[number]);
            let seconds = (client.end - client.start) as f64 / SECOND as f64;
            let (pace, first, requests) = match client.pace {
                Pace::Rate(rate) => (Pace::Rate(rate * factor), 1, rate * factor * seconds),
                Pace::Workers(workers) => {
                    let workers = (f64::from(workers) * factor).round() as u32;
                    (Pace::Workers(workers), workers, workers.into())
                }
            };
            least_requests += requests;
            if least_requests > REQUESTS_MAX as f64 {
                return Err(Error::TooMany);
            }
            let watches = metrics.of(&class.shape.api_group, &class.shape.resource).watches;
            let watchers =
                if class.shape.is_write() { watches.try_into().unwrap_or(u32::MAX) } else { 0 };
            clients.clients.push(Running { client, pace, watchers, random: random.fork() });
            (0..first).for_each(|_| clients.send_next(number as u32, client.start));
        }
        Ok(clients)
    }

    fn send_next(&mut self, number: u32, now: u64) {
        let Running { client, pace, random, .. } = &mut self.clients[number as usize];
        let pause = match *pace {
            Pace::Rate(rate) => (-(1.0 - random.f64()).ln() / rate * SECOND as f64).round() as u64,
            Pace::Workers(_) => ROUND_TRIP,
        };
        let at = now.saturating_add(pause);
        if at < client.end {
            self.due.push(Reverse((at, number, 0, random.u32(client.service.clone()))));
        }
    }
}

impl Traffic for Clients<'_> {
    fn next_arrival(&self) -> Option<u64> {
        self.due.peek().map(|Reverse((at, ..))| *at)
    }

    fn take(&mut self) -> Option<Job> {
        let Reverse((now, class, retries, service)) = self.due.pop()?;
        let Running { pace, watchers, .. } = self.clients[class as usize];
        if retries == 0 && matches!(pace, Pace::Rate(_)) {
            self.send_next(class, now);
        }
        Some(Job { class, service, watchers, logged_seats: 0, retries })
    }

    fn answered(&mut self, now: u64, job: Job, retry_after: Option<u64>) {
        let Running { client, pace, .. } = self.clients[job.class as usize];
        match retry_after.filter(|_| client.retries && job.retries < RETRIES) {
            Some(seconds) => {
                let at = now + seconds * SECOND;
                let retry = Reverse((at, job.class, job.retries + 1, job.service));
                self.due.extend((at < client.end).then_some(retry));
            }
            None if matches!(pace, Pace::Workers(_)) => self.send_next(job.class, now),
            None => {}
        }
    }
}
