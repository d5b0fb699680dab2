//! Turns the clients in a workload file into simulated clients.

use std::iter::repeat_with;

use fastrand::Rng;

use super::{Client, Pace, Workload};
use crate::Metrics;
use crate::simulate::Error;
use crate::simulate::clients::{self, ClientScheduler, ExtraPause, UNLIMITED, WorkerTask};
use crate::simulate::habits::WorkerPool;
use crate::simulate::plan::SimulatedRequest;
use crate::trace::{REQUESTS_MAX, SECOND};

/// The time between a response and the same worker's next request, in microseconds. Without it, a
/// worker whose requests are rejected immediately would loop forever at the same simulated time.
const ROUND_TRIP: u64 = 1000;

impl Workload {
    pub(in crate::simulate) fn clients(
        &self,
        metrics: &Metrics,
        factors: Option<&[f64]>,
        seed: u64,
    ) -> Result<ClientScheduler<'_>, Error> {
        let mut random = Rng::with_seed(seed);
        let mut least_requests = 0.0;
        let mut clients = Vec::new();

        for (number, (client, class)) in self.clients.iter().zip(&self.classes).enumerate() {
            let factor = factors.map_or(1.0, |factors| factors[number]);
            let watches =
                metrics.resource_stats(&class.shape.api_group, &class.shape.resource).watches;
            let watchers =
                if class.shape.is_write() { watches.try_into().unwrap_or(u32::MAX) } else { 0 };
            let retry_window = if client.retries { u64::MAX } else { 0 };
            let job =
                SimulatedRequest { class: number as u32, service: 0, watchers, logged_seats: 0 };

            let tasks: Box<dyn Iterator<Item = WorkerTask<'_>>> = match client.pace {
                Pace::Rate(rate) => {
                    let seconds = (client.end - client.start) as f64 / SECOND as f64;
                    least_requests += rate * factor * seconds;
                    Box::new(client.open_loop_tasks(rate * factor, job, random.fork()))
                }
                Pace::Workers(workers) => {
                    let workers = (f64::from(workers) * factor).round();
                    least_requests += workers;
                    Box::new(client.closed_loop_tasks(job, random.fork()).take(workers as usize))
                }
            };

            clients.push(clients::Client {
                tasks,
                workers: UNLIMITED,
                extra_pause: ExtraPause::default(),
                retry_window,
                timeout: u64::MAX,
                end: client.end,
            });
        }

        if least_requests > REQUESTS_MAX as f64 {
            return Err(Error::TooMany);
        }
        Ok(ClientScheduler::new(clients))
    }

    pub(in crate::simulate) fn worker_pools(&self) -> Vec<WorkerPool> {
        let pools = self.clients.iter().enumerate().filter_map(|(class, client)| {
            let Pace::Workers(workers) = client.pace else { return None };
            Some(WorkerPool {
                classes: [class].into(),
                workers: workers as usize,
                pause: ROUND_TRIP,
                retries: Some(client.retries),
            })
        });
        pools.collect()
    }
}

impl Client {
    fn with_random_service_time(
        &self,
        job: SimulatedRequest,
        random: &mut Rng,
    ) -> SimulatedRequest {
        SimulatedRequest { service: random.u32(self.service.clone()), ..job }
    }

    fn open_loop_tasks(
        &self,
        rate: f64,
        job: SimulatedRequest,
        mut random: Rng,
    ) -> impl Iterator<Item = WorkerTask<'_>> {
        let mut at = self.start;
        repeat_with(move || {
            let pause = -(1.0 - random.f64()).ln() / rate * SECOND as f64;
            at = at.saturating_add(pause.round() as u64);
            WorkerTask::single(at, self.with_random_service_time(job, &mut random))
        })
    }

    fn closed_loop_tasks(
        &self,
        job: SimulatedRequest,
        mut random: Rng,
    ) -> impl Iterator<Item = WorkerTask<'_>> {
        repeat_with(move || {
            let mut random = random.fork();
            let first = WorkerTask::single(
                self.start + ROUND_TRIP,
                self.with_random_service_time(job, &mut random),
            );
            WorkerTask {
                rest: Box::new(repeat_with(move || {
                    (ROUND_TRIP, self.with_random_service_time(job, &mut random))
                })),
                end: self.end,
                ..first
            }
        })
    }
}
