//! Simulates the clients of one server, which come from a workload file or an audit log. Decides
//! when each sends its next request.
//!
//! A client has workers, and tasks for them. A worker sends a request, retries it, pauses, and
//! sends the task's next request. An open-loop client, which does not wait for responses, has a
//! task and a worker for every request. Times are microseconds from the start.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use super::plan::SimulatedRequest;
use crate::trace::SECOND;

/// How many times client-go retries a request after a 429.
pub(super) const RETRIES: u8 = 10;
/// The worker count of a client whose tasks never wait for a free worker, such as an open-loop
/// client.
pub(super) const UNLIMITED: usize = usize::MAX;

pub(super) struct Client<'a> {
    /// Sorted by start time.
    pub(super) tasks: Box<dyn Iterator<Item = WorkerTask<'a>> + 'a>,
    /// The number of idle workers.
    pub(super) workers: usize,
    pub(super) extra_pause: ExtraPause,
    /// A rejected request is retried for at most this long after its first attempt. 0 disables
    /// retries.
    pub(super) retry_window: u64,
    /// The client-side timeout. A request that is still queued after this long is cancelled, and
    /// not retried.
    pub(super) timeout: u64,
    /// When the client stops sending.
    pub(super) end: u64,
}

/// The additional time that a worker sleeps after a served or a rejected request, in microseconds.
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

/// A sequence of requests that one worker sends, each after the previous response.
pub(super) struct WorkerTask<'a> {
    pub(super) start: u64,
    /// The current request.
    pub(super) job: SimulatedRequest,
    /// The remaining requests, each with the pause before it.
    pub(super) rest: Box<dyn Iterator<Item = (u64, SimulatedRequest)> + 'a>,
    /// The task stops at this time, even if `rest` has more requests.
    pub(super) end: u64,
    /// When the client exits. The current request then leaves its queue, and is not retried.
    pub(super) deadline: u64,
    /// Whether `rest` is dropped if the current request is still rejected after its retries.
    pub(super) stops_on_rejection: bool,
    /// Tasks with the same ID are repeated attempts at the same operation. Such a task is skipped
    /// unless all earlier attempts were rejected.
    pub(super) work_item: Option<u32>,
}

impl WorkerTask<'_> {
    pub(super) fn single(start: u64, job: SimulatedRequest) -> Self {
        let rest = Box::new(std::iter::empty());
        Self {
            start,
            job,
            rest,
            end: start,
            deadline: u64::MAX,
            stops_on_rejection: false,
            work_item: None,
        }
    }
}

/// Whether a retry at the time `retry` happens before the client process exits at `deadline`. A
/// margin of 50 ms is applied, because the log records an exit slightly after it happened.
pub(super) fn is_retry_before_deadline(retry: u64, deadline: u64) -> bool {
    retry + SECOND / 20 < deadline
}

struct Worker<'a> {
    client: usize,
    task: WorkerTask<'a>,
    /// When the current request was first sent.
    sent: u64,
    retries: u8,
    /// When the current attempt times out.
    timeout_at: u64,
    /// The task is done, and the worker pauses before it takes another.
    is_between_tasks: bool,
}

pub(super) struct ClientScheduler<'a> {
    clients: Vec<Client<'a>>,
    /// For each client, the worker that has been assigned a task but has not started it yet. There
    /// is at most one, because tasks are fetched lazily: the next task is fetched when this task
    /// starts.
    starting: Vec<Option<usize>>,
    workers: Vec<Worker<'a>>,
    /// The indexes in `workers` that are free for reuse.
    vacant: Vec<usize>,
    /// When each worker acts next, as (time, client, worker).
    due: BinaryHeap<Reverse<(u64, usize, usize)>>,
    /// The operations that are in flight or have succeeded, as (client index,
    /// `WorkerTask::work_item`). Later tasks for the same operation are skipped.
    claimed_work_items: BTreeSet<(usize, u32)>,
}

impl<'a> ClientScheduler<'a> {
    pub(super) fn new(clients: Vec<Client<'a>>) -> Self {
        let (workers, vacant, due, claimed_work_items) = Default::default();
        let mut all = Self {
            starting: vec![None; clients.len()],
            clients,
            workers,
            vacant,
            due,
            claimed_work_items,
        };
        (0..all.clients.len()).for_each(|client| all.assign_task(client, 0));
        all
    }

    pub(super) fn next_arrival(&self) -> Option<u64> {
        self.due.peek().map(|Reverse((at, ..))| *at)
    }

    /// Removes the next arrival, and returns its worker and request; `None` if the worker has
    /// nothing to send.
    pub(super) fn pop_next_arrival(&mut self) -> Option<(usize, SimulatedRequest)> {
        let Reverse((now, client, worker)) = self.due.pop()?;
        if self.starting[client].take_if(|it| *it == worker).is_some() {
            self.assign_task(client, now);
        }
        let Worker { task, timeout_at, is_between_tasks, .. } = &mut self.workers[worker];
        if *is_between_tasks
            || task.work_item.is_some_and(|item| !self.claimed_work_items.insert((client, item)))
        {
            self.free_worker(now, worker);
            return None;
        }
        *timeout_at = now.saturating_add(self.clients[client].timeout);
        Some((worker, task.job))
    }

    pub(super) fn deadline(&self, worker: usize) -> u64 {
        let worker = &self.workers[worker];
        worker.task.deadline.min(worker.timeout_at)
    }

    /// Records that the worker's request was served, and schedules its next request. Returns the
    /// latency since the first attempt.
    pub(super) fn on_served(&mut self, now: u64, worker: usize) -> u64 {
        let latency = now - self.workers[worker].sent;
        self.schedule_next_request(now, worker, false);
        latency
    }

    pub(super) fn on_rejected(&mut self, now: u64, worker: usize, retry_after_seconds: u64) {
        let Worker { client, sent, retries, task, timeout_at, .. } = &mut self.workers[worker];
        if let Some(item) = task.work_item {
            self.claimed_work_items.remove(&(*client, item));
        }
        let at = now + retry_after_seconds * SECOND;
        if *retries == RETRIES
            || now >= *timeout_at
            || at - *sent > self.clients[*client].retry_window
            || !is_retry_before_deadline(at, task.deadline)
        {
            return self.schedule_next_request(now, worker, true);
        }
        *retries += 1;
        self.schedule_worker(at, worker);
    }

    fn schedule_next_request(&mut self, now: u64, number: usize, is_rejected: bool) {
        let worker = &mut self.workers[number];
        let client = worker.client;
        let ready = now + self.clients[client].extra_pause.after(is_rejected);
        match worker.task.rest.next().filter(|_| !(is_rejected && worker.task.stops_on_rejection)) {
            Some((pause, job)) if ready + pause < worker.task.end => {
                (worker.sent, worker.retries, worker.task.job) = (ready + pause, 0, job);
                self.schedule_worker(ready + pause, number);
            }
            _ if ready > now => {
                worker.is_between_tasks = true;
                self.schedule_worker(ready, number);
            }
            _ => self.free_worker(now, number),
        }
    }

    fn free_worker(&mut self, now: u64, worker: usize) {
        let client = self.workers[worker].client;
        self.vacant.push(worker);
        self.clients[client].workers += 1;
        self.assign_task(client, now);
    }

    fn assign_task(&mut self, client: usize, now: u64) {
        if self.starting[client].is_some() || self.clients[client].workers == 0 {
            return;
        }
        let Some(task) = self.clients[client].tasks.next() else { return };
        let sent = task.start.max(now);
        let worker = Worker {
            client,
            task,
            sent,
            retries: 0,
            timeout_at: u64::MAX,
            is_between_tasks: false,
        };
        let number = self.vacant.pop().unwrap_or(self.workers.len());
        match self.workers.get_mut(number) {
            Some(place) => *place = worker,
            None => self.workers.push(worker),
        }
        self.clients[client].workers -= 1;
        self.starting[client] = Some(number);
        self.schedule_worker(sent, number);
    }

    fn schedule_worker(&mut self, at: u64, worker: usize) {
        let client = self.workers[worker].client;
        if at < self.clients[client].end {
            self.due.push(Reverse((at, client, worker)));
        }
    }
}
