//! The requests of one user and user agent from one address, as a simulated client.

use super::pace::{Pace, waits_between_bursts};
use super::retries::Retries;
use super::script::Script;
use super::{Call, Pool, READINGS};
use crate::simulate::clients::{Client, ExtraPause, Task, UNLIMITED};
use crate::trace::SECOND;

/// The pause after a 429 of a pool that might not retry.
const ASSUMED_BACKOFF: u64 = SECOND / 10;

pub(super) struct Sender {
    pub(super) calls: Vec<Call>,
    /// No reading covers this.
    pub(super) waits_between_bursts: bool,
    retries: Retries,
    paces: [Pace; READINGS],
    /// For the readings that are pools.
    scripts: [Option<Script>; READINGS],
    /// From `--scale`, for the workers.
    factor: f64,
}

impl Sender {
    pub(super) fn new(
        calls: Vec<Call>,
        mut paces: [Pace; READINGS],
        retries: Retries,
        span: u64,
    ) -> Self {
        // A batch makes no more calls when it is served sooner.
        if let (Pace::Pool(workers, _), Retries::UntilDone) = (paces[1], retries) {
            paces[1] = Pace::Capped(workers);
        }
        let scripts = paces.map(|pace| match pace {
            Pace::Pool(workers, extra) => Some(Script::new(&calls, workers, extra, span)),
            Pace::Open | Pace::Capped(_) => None,
        });
        let waits_between_bursts = scripts[0].is_none() && waits_between_bursts(&calls);
        Self { calls, waits_between_bursts, retries, paces, scripts, factor: 1.0 }
    }

    pub(super) fn pool(&self) -> Option<Pool> {
        let Pace::Pool(workers, extra) = self.paces[0] else { return None };
        Some(Pool {
            classes: self.calls.iter().map(|call| call.job.class as usize).collect(),
            workers,
            pause: self.scripts[0].as_ref()?.pause + extra.served,
            retries: (self.retries != Retries::Unknown).then_some(self.retries != Retries::Never),
        })
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.paces != [self.paces[0]; READINGS] || self.is_untried_pool()
    }

    /// Nothing shows what it does after a 429.
    fn is_untried_pool(&self) -> bool {
        self.scripts[0].is_some() && self.retries == Retries::Unknown
    }

    pub(super) fn client(&self, reading: usize, end: u64) -> Client<'_> {
        let scaled = |workers: usize| (workers as f64 * self.factor).ceil() as usize;
        let (workers, mut extra_pause) = match self.paces[reading] {
            Pace::Open => (UNLIMITED, ExtraPause::default()),
            Pace::Capped(workers) => (scaled(workers), ExtraPause::default()),
            Pace::Pool(workers, extra) => (scaled(workers), extra),
        };
        let mut patience = match self.retries {
            Retries::Unknown | Retries::Never => 0,
            Retries::Within(time) => time,
            Retries::UntilDone => u64::MAX,
        };
        // Most pools use client-go, so only the last reading does without its retries.
        match self.is_untried_pool() {
            true if reading == READINGS - 1 => extra_pause.rejected += ASSUMED_BACKOFF,
            true => patience = u64::MAX,
            false => {}
        }
        let tasks: Box<dyn Iterator<Item = Task<'_>>> = match &self.scripts[reading] {
            Some(script) => Box::new(script.tasks(self.factor)),
            None => Box::new(self.calls.iter().map(|call| Task {
                rest: Box::new(call.watch.iter().copied()),
                end: call.deadline,
                deadline: call.deadline,
                needs_success: true,
                ..Task::single(call.start, call.job)
            })),
        };
        Client { tasks, workers, extra_pause, patience, end }
    }

    /// A pool gets more workers. Otherwise each call is made as often as its factor says, on
    /// average. Copies start within a second of it, so that they are no burst that the log lacks.
    pub(super) fn scale(
        &mut self,
        factor: impl Fn(&Call) -> f64,
        end: u64,
        random: &mut fastrand::Rng,
    ) {
        self.factor = self.calls.iter().map(&factor).sum::<f64>() / self.calls.len() as f64;
        for call in std::mem::take(&mut self.calls) {
            let latest = end.min(call.deadline).min(call.start + SECOND);
            for copy in 0..(factor(&call) + random.f64()) as u64 {
                let start = match copy {
                    0 => call.start,
                    _ => random.u64(latest.saturating_sub(SECOND)..latest),
                };
                self.calls.push(Call { start, ..call });
            }
        }
        self.calls.sort_by_key(|call| call.start);
    }
}
