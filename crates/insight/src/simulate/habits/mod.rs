//! Infers from an audit log how its clients behave: whether they retry, and whether they wait for a
//! response before they send again.
//!
//! A log often fits several sets of assumptions about its clients. Variables and reports call such
//! a set a "reading" of the log. The likeliest set gives the prediction, and the others give its
//! range of uncertainty.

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
    /// When the response to the call's last logged attempt was sent.
    last_response: u64,
    job: Job,
    /// A hash of the object's name, copied from [`Logged::name`].
    name: u32,
    /// An ID that this call shares with other calls that may be attempts at the same operation.
    work_item: Option<u32>,
    /// Whether the call ended with a 429 that was not retried.
    is_rejected: bool,
    /// A hash of the client's user and address, copied from [`Logged::client`].
    source: u16,
    /// When the client process stopped; `u64::MAX` if the log does not show that.
    deadline: u64,
    /// Set if this is an informer's list: the delay until the informer starts its watch, and that
    /// watch.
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

/// A closed-loop client: a fixed number of workers, each of which waits for a response before it
/// sends again.
pub(super) struct Pool {
    pub(super) classes: BTreeSet<usize>,
    pub(super) workers: usize,
    /// The median pause after a served request, in microseconds.
    pub(super) pause: u64,
    /// Whether the workers retry after a 429; `None` if the log has too few 429s to tell.
    pub(super) retries: Option<bool>,
}

/// How one client's behaviour differs between two sets of assumptions.
pub(super) struct ClientContrast<'a> {
    pub(super) classes: &'a BTreeSet<usize>,
    /// For each set of assumptions, a phrase such as "retries" that completes "if the client ...".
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
    /// Infers the behaviour of every client in the trace. `arrivals` has each server's requests
    /// with their service times.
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

    /// Builds each server's simulated clients under the given assumptions, with its initial
    /// `Retry-After` state.
    pub(super) fn clients(
        &self,
        reading: LogReading,
    ) -> impl Iterator<Item = (Clients<'_>, Backoff)> {
        self.servers.iter().map(move |server| {
            let clients = server.senders.iter().map(|sender| sender.client(reading, self.end));
            (Clients::new(clients.collect()), server.backoff.clone())
        })
    }

    /// The clients that are worker pools under the likeliest assumptions.
    pub(super) fn pools(&self) -> Vec<Pool> {
        self.senders().filter_map(Sender::pool).collect()
    }

    /// Returns the sets of assumptions that differ from `reading` in one more point. Skips changes
    /// that cannot affect `run`. Applied repeatedly from the likeliest set, this reaches each
    /// combination once.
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

    /// Describes each client that behaves differently under the two sets of assumptions.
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

    /// The peak number of concurrent calls on any one server, from the clients that send only these
    /// request classes.
    pub(super) fn most_in_flight(&self, classes: &BTreeSet<usize>) -> usize {
        let sums = self.servers.iter().map(|server| {
            let own = server.senders.iter().filter(|sender| sender.classes.is_subset(classes));
            own.map(Sender::most_in_flight).sum()
        });
        sums.max().unwrap_or(0)
    }

    /// Returns the request classes of clients that send in bursts, and wait for all responses
    /// before the next burst.
    pub(super) fn waiting_between_bursts(&self) -> BTreeSet<usize> {
        let senders = self.senders().filter(|sender| sender.waits_between_bursts);
        senders.flat_map(|sender| &sender.calls).map(|call| call.job.class as usize).collect()
    }

    pub(super) fn calls(&self) -> usize {
        self.senders().map(|sender| sender.calls.len()).sum()
    }

    /// Multiplies the traffic as `--scale` asks. `factors` has one entry for each request class.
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

/// Whether this is a watch or a Lease request. A controller sends these independently of its worker
/// pool.
fn is_background(class: &Class) -> bool {
    class.shape.is_watch() || class.shape.resource == "leases"
}
