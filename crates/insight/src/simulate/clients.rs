//! The clients of one server, described or logged: when each sends its next request.
//!
//! A client has workers, and tasks for them. A worker sends a request, retries it, pauses, and sends
//! the task's next one. A client that does not wait has a task and a worker for every request.
//! Times are microseconds from the start.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::plan::Job;
use crate::trace::SECOND;

/// How often client-go retries a 429.
pub(super) const RETRIES: u8 = 10;
/// The workers of a client that does not wait.
pub(super) const UNLIMITED: usize = usize::MAX;

pub(super) struct Client<'a> {
    /// In the order of their starts.
    pub(super) tasks: Box<dyn Iterator<Item = Task<'a>> + 'a>,
    /// Those without a task.
    pub(super) workers: usize,
    pub(super) extra_pause: ExtraPause,
    /// For how long after its first attempt a request is retried; 0 for no retries.
    pub(super) patience: u64,
    /// It sends nothing from then on.
    pub(super) end: u64,
}

/// What a worker adds to its pause, depending on the response.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ExtraPause {
    pub(super) served: u64,
    pub(super) rejected: u64,
}

impl ExtraPause {
    pub(super) fn after(self, is_rejected: bool) -> u64 {
        if is_rejected { self.rejected } else { self.served }
    }
}

/// Requests that one worker sends in turn.
pub(super) struct Task<'a> {
    pub(super) start: u64,
    /// The current request.
    pub(super) job: Job,
    /// The later ones, each after its pause.
    pub(super) rest: Box<dyn Iterator<Item = (u64, Job)> + 'a>,
    /// None of them starts from then on.
    pub(super) end: u64,
    /// The client stops then: the request leaves its queue, and is not retried.
    pub(super) deadline: u64,
    /// Whether the later ones are sent only if the current one is served.
    pub(super) needs_success: bool,
}

impl Task<'_> {
    pub(super) fn single(start: u64, job: Job) -> Self {
        let rest = Box::new(std::iter::empty());
        Self { start, job, rest, end: start, deadline: u64::MAX, needs_success: false }
    }
}

/// Whether a retry is sent. A log shows a client's stop a little after it happened.
pub(super) fn is_in_time(retry: u64, deadline: u64) -> bool {
    retry + SECOND / 20 < deadline
}

struct Worker<'a> {
    client: usize,
    task: Task<'a>,
    /// The first attempt of the current request.
    sent: u64,
    retries: u8,
}

pub(super) struct Clients<'a> {
    clients: Vec<Client<'a>>,
    /// By client, the worker whose task has yet to start. Tasks are fetched one at a time.
    starting: Vec<Option<usize>>,
    workers: Vec<Worker<'a>>,
    /// The unused places in `workers`.
    vacant: Vec<usize>,
    /// A time, a client and its worker.
    due: BinaryHeap<Reverse<(u64, usize, usize)>>,
}

impl<'a> Clients<'a> {
    pub(super) fn new(clients: Vec<Client<'a>>) -> Self {
        let (workers, vacant, due) = Default::default();
        let mut all = Self { starting: vec![None; clients.len()], clients, workers, vacant, due };
        (0..all.clients.len()).for_each(|client| all.assign_task(client, 0));
        all
    }

    pub(super) fn next_arrival(&self) -> Option<u64> {
        self.due.peek().map(|Reverse((at, ..))| *at)
    }

    /// The worker and the request of that arrival.
    pub(super) fn take(&mut self) -> Option<(usize, Job)> {
        let Reverse((now, client, worker)) = self.due.pop()?;
        if self.starting[client].take_if(|it| *it == worker).is_some() {
            self.assign_task(client, now);
        }
        Some((worker, self.workers[worker].task.job))
    }

    pub(super) fn deadline(&self, worker: usize) -> u64 {
        self.workers[worker].task.deadline
    }

    /// Returns the time since the request's first attempt.
    pub(super) fn served(&mut self, now: u64, worker: usize) -> u64 {
        let latency = now - self.workers[worker].sent;
        self.send_next(now, worker, false);
        latency
    }

    pub(super) fn rejected(&mut self, now: u64, worker: usize, retry_after_seconds: u64) {
        let Worker { client, sent, retries, task } = &mut self.workers[worker];
        let at = now + retry_after_seconds * SECOND;
        if *retries == RETRIES
            || at - *sent > self.clients[*client].patience
            || !is_in_time(at, task.deadline)
        {
            return self.send_next(now, worker, true);
        }
        *retries += 1;
        self.send(at, worker);
    }

    fn send_next(&mut self, now: u64, number: usize, is_rejected: bool) {
        let worker = &mut self.workers[number];
        let client = worker.client;
        let ready = now + self.clients[client].extra_pause.after(is_rejected);
        match worker.task.rest.next().filter(|_| !(is_rejected && worker.task.needs_success)) {
            Some((pause, job)) if ready + pause < worker.task.end => {
                (worker.sent, worker.retries, worker.task.job) = (ready + pause, 0, job);
                self.send(ready + pause, number);
            }
            _ => {
                self.vacant.push(number);
                self.clients[client].workers += 1;
                self.assign_task(client, now);
            }
        }
    }

    fn assign_task(&mut self, client: usize, now: u64) {
        if self.starting[client].is_some() || self.clients[client].workers == 0 {
            return;
        }
        let Some(task) = self.clients[client].tasks.next() else { return };
        let sent = task.start.max(now);
        let worker = Worker { client, task, sent, retries: 0 };
        let number = self.vacant.pop().unwrap_or(self.workers.len());
        match self.workers.get_mut(number) {
            Some(place) => *place = worker,
            None => self.workers.push(worker),
        }
        self.clients[client].workers -= 1;
        self.starting[client] = Some(number);
        self.send(sent, number);
    }

    fn send(&mut self, at: u64, worker: usize) {
        let client = self.workers[worker].client;
        if at < self.clients[client].end {
            self.due.push(Reverse((at, client, worker)));
        }
    }
}
