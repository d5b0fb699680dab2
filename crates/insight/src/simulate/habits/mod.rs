//! What a log shows of its clients: whether they retry, and whether they wait for their responses.
//!
//! A log often fits several sets of assumptions about its clients, called readings. The likeliest
//! reading gives the prediction, and the others widen its range.

mod informers;
mod pace;
mod reading;
mod retries;
mod script;
mod sender;
mod timing;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::reading::LogReading;
use self::retries::Rejections;
use self::sender::{Sender, SenderKind};
use super::Error;
use super::backoff::Backoff;
use super::clients::Clients;
use super::plan::{Job, Plan};
use super::service::Arrival;
use super::summary::classes_by;
use super::tally::Run;
use crate::trace::{Class, Logged, Outcome, REQUESTS_MAX, Trace};

/// A request with its retries.
#[derive(Debug, Clone, Copy)]
struct Call {
    start: u64,
    /// When the call ended. Lies after the log's end if a retry was still pending.
    end: u64,
    /// The end of its last logged attempt.
    last_response: u64,
    job: Job,
    /// [`Logged::name`]
    name: u32,
    /// Shared with the calls that may be repeats of this one.
    work_item: Option<u32>,
    /// Whether the call ended with a 429 that was not retried.
    is_rejected: bool,
    /// [`Logged::client`]
    source: u16,
    /// When its client stopped, if the log shows that.
    deadline: u64,
    /// For an informer's list, the pause and the watch that follow.
    watch: Option<(u64, Job)>,
}

impl Call {
    fn attempt(&(request, job): &(&Logged, Job)) -> Self {
        Self {
            start: request.arrival,
            end: retries::end(request),
            last_response: retries::end(request),
            job,
            name: request.name,
            work_item: None,
            is_rejected: request.outcome == Outcome::Rejected,
            source: request.client,
            deadline: u64::MAX,
            watch: None,
        }
    }
}

/// Workers that wait for their responses.
pub(super) struct Pool {
    pub(super) classes: BTreeSet<usize>,
    pub(super) workers: usize,
    /// The median pause after a served request, in microseconds.
    pub(super) pause: u64,
    /// `None` if the log has too few 429s to tell.
    pub(super) retries: Option<bool>,
}

/// How one client differs between two readings.
pub(super) struct ClientContrast<'a> {
    pub(super) classes: &'a BTreeSet<usize>,
    /// For each reading, the words that complete "if the client ...".
    pub(super) phrases: [String; 2],
}

struct Server {
    senders: Vec<Sender>,
    backoff: Backoff,
}

pub(super) struct Habits {
    servers: Vec<Server>,
    end: u64,
}

impl Habits {
    /// `arrivals` are the trace's requests with their service times.
    pub(super) fn infer(trace: &Trace, base: &Plan<'_>, arrivals: Vec<Vec<Arrival>>) -> Self {
        let programs =
            classes_by(base, |it| (&trace.classes[it].user.name, &trace.classes[it].agent));
        let mut program_of = vec![0; trace.classes.len()];
        for (program, classes) in programs.values().enumerate() {
            classes.iter().for_each(|class| program_of[*class] = program);
        }
        let servers = trace.servers.iter().zip(arrivals).map(|(server, arrivals)| {
            let mut programs = vec![Vec::new(); programs.len()];
            for (request, (_, job)) in server.requests.iter().zip(arrivals) {
                programs[program_of[job.class as usize]].push((request, job));
            }
            Server::new(trace, &Rejections::new(trace, base, &server.requests), programs)
        });
        Self { servers: servers.collect(), end: trace.span + 1 }
    }

    fn senders(&self) -> impl Iterator<Item = &Sender> {
        self.servers.iter().flat_map(|server| &server.senders)
    }

    /// The traffic of each server.
    pub(super) fn clients(
        &self,
        reading: LogReading,
    ) -> impl Iterator<Item = (Clients<'_>, Backoff)> {
        self.servers.iter().map(move |server| {
            let clients = server.senders.iter().map(|sender| sender.client(reading, self.end));
            (Clients::new(clients.collect()), server.backoff.clone())
        })
    }

    /// The worker pools in the likeliest reading.
    pub(super) fn pools(&self) -> Vec<Pool> {
        self.senders().filter_map(Sender::pool).collect()
    }

    /// The readings that change one more assumption than `reading`. Skips changes that cannot
    /// affect `run`. Starting from the likeliest reading, this reaches each combination once.
    pub(super) fn variations(&self, reading: LogReading, run: &Run) -> Vec<LogReading> {
        let mut variations = Vec::new();
        if reading == LogReading::default() {
            variations.extend(LogReading::other_paces().filter(|other| {
                self.senders().any(|sender| sender.behaviour(*other) != sender.behaviour(reading))
            }));
        }
        if reading.gives_up {
            return variations;
        }
        if self.senders().any(|sender| sender.might_retry_otherwise(reading, run)) {
            variations.push(LogReading { swaps_retries: true, ..reading });
        }
        if self.senders().any(|sender| sender.might_give_up(run)) {
            variations.push(LogReading { gives_up: true, ..reading });
        }
        variations
    }

    /// The clients that behave differently in two readings.
    pub(super) fn contrasts(
        &self,
        readings: [LogReading; 2],
    ) -> impl Iterator<Item = ClientContrast<'_>> {
        self.senders().filter_map(move |sender| {
            let [first, second] = readings.map(|reading| sender.behaviour(reading));
            let likely = sender.behaviour(LogReading::default());
            (first != second).then(|| ClientContrast {
                classes: &sender.classes,
                phrases: [
                    first.in_contrast_to(second, likely),
                    second.in_contrast_to(first, likely),
                ],
            })
        })
    }

    /// How many calls the clients of these classes may have in flight on one server.
    pub(super) fn most_in_flight(&self, classes: &BTreeSet<usize>) -> usize {
        let sums = self.servers.iter().map(|server| {
            let own = server.senders.iter().filter(|sender| sender.classes.is_subset(classes));
            own.map(Sender::most_in_flight).sum()
        });
        sums.max().unwrap_or(0)
    }

    /// The classes of the clients that wait for all responses before their next burst.
    pub(super) fn waiting_between_bursts(&self) -> BTreeSet<usize> {
        let senders = self.senders().filter(|sender| sender.waits_between_bursts);
        senders.flat_map(|sender| &sender.calls).map(|call| call.job.class as usize).collect()
    }

    pub(super) fn calls(&self) -> usize {
        self.senders().map(|sender| sender.calls.len()).sum()
    }

    /// Applies `--scale`. `factors` has one entry for each class.
    pub(super) fn scale(
        &mut self,
        factors: &[f64],
        random: &mut fastrand::Rng,
    ) -> Result<(), Error> {
        let factor = |call: &Call| factors[call.job.class as usize];
        if self.senders().flat_map(|it| &it.calls).map(factor).sum::<f64>() > REQUESTS_MAX as f64 {
            return Err(Error::TooMany);
        }
        for sender in self.servers.iter_mut().flat_map(|server| &mut server.senders) {
            sender.scale(factor, self.end, random);
        }
        Ok(())
    }
}

impl Server {
    fn new(trace: &Trace, rejections: &Rejections<'_>, programs: Vec<Vec<(&Logged, Job)>>) -> Self {
        let (mut senders, mut backoff, mut most_retries) = (Vec::new(), rejections.backoff(0), 0);
        for (requests, is_informer) in
            programs.into_iter().flat_map(|it| informers::split(trace, it))
        {
            let mut attempts: Vec<_> = requests.iter().map(Call::attempt).collect();
            if is_informer {
                informers::set_deadlines(trace, &requests, &mut attempts);
            }
            let mut joined = retries::join(&requests, attempts, rejections, is_informer);
            if requests.len() - joined.calls.len() > most_retries {
                (backoff, most_retries) = (joined.backoff, requests.len() - joined.calls.len());
            }
            if is_informer {
                informers::attach_watches(trace, &mut joined.calls);
            }
            let is_timed = requests.iter().any(|(request, _)| request.duration.is_some());
            let mut by_source = BTreeMap::<_, Vec<Call>>::new();
            for call in joined.calls {
                let may_wait = is_timed && !is_background(&trace.classes[call.job.class as usize]);
                by_source.entry(may_wait.then_some(call.source)).or_default().push(call);
            }
            senders.extend(by_source.into_iter().map(|(source, calls)| {
                let kind = match source {
                    None => SenderKind::Background,
                    Some(_) if is_informer => SenderKind::Informer,
                    Some(_) => SenderKind::Foreground,
                };
                Sender::new(trace, calls, kind, joined.retries)
            }));
        }
        Self { senders, backoff }
    }
}

/// A controller's watches and leader election do not run on its workers.
fn is_background(class: &Class) -> bool {
    class.shape.is_watch() || class.shape.resource == "leases"
}
