//! Infers from an audit log how its clients behave: whether they retry, and whether they wait for a
//! response before they send again.
//!
//! A log is often consistent with several sets of assumptions about its clients
//! (`ClientAssumptions`; reports call each set a "reading" of the log). The most likely set is used
//! for the prediction, and the other sets determine its range of uncertainty.

mod informers;
mod pace;
mod reading;
mod retries;
mod script;
mod sender;
mod timing;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::reading::ClientAssumptions;
use self::retries::RetryAfterHistories;
use self::sender::{LoggedClient, LoggedClientKind};
use super::Error;
use super::backoff::RetryAfterState;
use super::clients::ClientScheduler;
use super::plan::{RoutingPlan, SimulatedRequest};
use super::service::Arrival;
use super::summary::group_classes_by;
use super::tally::RunResults;
use crate::trace::{LoggedRequest, Outcome, REQUESTS_MAX, RequestClass, Trace};

/// One API call as the client's code sees it: the first request plus all its automatic retries.
#[derive(Debug, Clone, Copy)]
struct ClientCall {
    start: u64,
    /// When the call ended. If a retry was still pending at the client's last logged request, this
    /// time is after that request.
    end: u64,
    /// When the response to the call's last logged attempt was sent.
    last_response: u64,
    job: SimulatedRequest,
    /// A hash of the object's name, copied from [`LoggedRequest::name`].
    name: u32,
    /// Identifies the operation, if the client seems to have repeated it in a new call after a 429.
    /// All calls for that operation have the same ID.
    work_item: Option<u32>,
    /// Whether the call ended with a 429 that was not retried.
    is_rejected: bool,
    /// A hash of the client's user and address, copied from [`LoggedRequest::client`].
    source: u16,
    /// When the client process stopped; `u64::MAX` if the log does not show that.
    deadline: u64,
    /// For an informer's list, the watch that follows it, as (delay after the list, watch request).
    watch: Option<(u64, SimulatedRequest)>,
}

impl ClientCall {
    fn from_single_attempt(&(request, job): &(&LoggedRequest, SimulatedRequest)) -> Self {
        Self {
            start: request.arrival,
            end: retries::response_sent_at(request),
            last_response: retries::response_sent_at(request),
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
pub(super) struct WorkerPool {
    pub(super) classes: BTreeSet<usize>,
    pub(super) workers: usize,
    /// The median pause after a served request, in microseconds.
    pub(super) pause: u64,
    /// Whether the workers retry after a 429; `None` if the log has too few 429s to tell.
    pub(super) retries: Option<bool>,
}

/// How one client's behaviour differs between two sets of assumptions.
pub(super) struct BehaviourDifference<'a> {
    pub(super) classes: &'a BTreeSet<usize>,
    /// For each set of assumptions, a phrase such as "retries" that completes "if the client ...".
    pub(super) phrases: [String; 2],
}

struct ServerClients {
    logged_clients: Vec<LoggedClient>,
    backoff: RetryAfterState,
}

pub(super) struct InferredClients {
    servers: Vec<ServerClients>,
    end: u64,
}

impl InferredClients {
    /// Infers the behaviour of every client in the trace. `arrivals` has each server's requests
    /// with their service times.
    pub(super) fn infer(
        trace: &Trace,
        base: &RoutingPlan<'_>,
        arrivals: Vec<Vec<Arrival>>,
    ) -> Self {
        let programs =
            group_classes_by(base, |it| (&trace.classes[it].user.name, &trace.classes[it].agent));
        let mut program_of = vec![0; trace.classes.len()];
        for (program, classes) in programs.values().enumerate() {
            classes.iter().for_each(|class| program_of[*class] = program);
        }
        let servers = trace.servers.iter().zip(arrivals).map(|(server, arrivals)| {
            let mut programs = vec![Vec::new(); programs.len()];
            for (request, (_, job)) in server.requests.iter().zip(arrivals) {
                programs[program_of[job.class as usize]].push((request, job));
            }
            ServerClients::new(
                trace,
                &RetryAfterHistories::new(trace, base, &server.requests),
                programs,
            )
        });
        Self { servers: servers.collect(), end: trace.span + 1 }
    }

    fn logged_clients(&self) -> impl Iterator<Item = &LoggedClient> {
        self.servers.iter().flat_map(|server| &server.logged_clients)
    }

    /// Builds each server's simulated clients under the given assumptions, with its initial
    /// `Retry-After` state.
    pub(super) fn clients(
        &self,
        assumptions: ClientAssumptions,
    ) -> impl Iterator<Item = (ClientScheduler<'_>, RetryAfterState)> {
        self.servers.iter().map(move |server| {
            let clients = server
                .logged_clients
                .iter()
                .map(|client| client.to_simulated_client(assumptions, self.end));
            (ClientScheduler::new(clients.collect()), server.backoff.clone())
        })
    }

    /// The clients that are worker pools under the likeliest assumptions.
    pub(super) fn worker_pools(&self) -> Vec<WorkerPool> {
        self.logged_clients().filter_map(LoggedClient::as_worker_pool).collect()
    }

    /// Returns the variants of `assumptions` in which one more field differs from the default.
    /// `run` is the result under `assumptions`, and is used to skip variants that would give the
    /// same result. Starting from the default and calling this recursively visits each combination
    /// once.
    pub(super) fn alternative_assumptions(
        &self,
        assumptions: ClientAssumptions,
        run: &RunResults,
    ) -> Vec<ClientAssumptions> {
        let mut variations = Vec::new();
        if assumptions == ClientAssumptions::default() {
            variations.extend(ClientAssumptions::with_each_alternative_pace().filter(|other| {
                self.logged_clients()
                    .any(|client| client.behaviour(*other) != client.behaviour(assumptions))
            }));
        }
        if assumptions.uses_shortest_timeout {
            return variations;
        }
        if self.logged_clients().any(|client| client.depends_on_retry_assumption(assumptions, run))
        {
            variations.push(ClientAssumptions { inverts_retry_guess: true, ..assumptions });
        }
        if self.logged_clients().any(|client| client.might_time_out(run)) {
            variations.push(ClientAssumptions { uses_shortest_timeout: true, ..assumptions });
        }
        variations
    }

    /// Describes each client that behaves differently under the two sets of assumptions.
    pub(super) fn behaviour_differences(
        &self,
        assumption_sets: [ClientAssumptions; 2],
    ) -> impl Iterator<Item = BehaviourDifference<'_>> {
        self.logged_clients().filter_map(move |client| {
            let [first, second] = assumption_sets.map(|assumptions| client.behaviour(assumptions));
            let likely = client.behaviour(ClientAssumptions::default());
            (first != second).then(|| BehaviourDifference {
                classes: &client.classes,
                phrases: [
                    first.describe_difference_from(second, likely),
                    second.describe_difference_from(first, likely),
                ],
            })
        })
    }

    /// Returns the request classes of clients that send in bursts, and wait for all responses
    /// before the next burst.
    pub(super) fn classes_with_dependent_bursts(&self) -> BTreeSet<usize> {
        let logged_clients = self.logged_clients().filter(|client| client.waits_between_bursts);
        logged_clients
            .flat_map(|client| &client.calls)
            .map(|call| call.job.class as usize)
            .collect()
    }

    pub(super) fn call_count(&self) -> usize {
        self.logged_clients().map(|client| client.calls.len()).sum()
    }

    /// Multiplies the traffic as `--scale` asks. `factors` has one entry for each request class.
    pub(super) fn scale(
        &mut self,
        factors: &[f64],
        random: &mut fastrand::Rng,
    ) -> Result<(), Error> {
        let factor = |call: &ClientCall| factors[call.job.class as usize];
        if self.logged_clients().flat_map(|it| &it.calls).map(factor).sum::<f64>()
            > REQUESTS_MAX as f64
        {
            return Err(Error::TooMany);
        }
        for client in self.servers.iter_mut().flat_map(|server| &mut server.logged_clients) {
            client.scale(factor, self.end, random);
        }
        Ok(())
    }
}

impl ServerClients {
    fn new(
        trace: &Trace,
        rejections: &RetryAfterHistories<'_>,
        programs: Vec<Vec<(&LoggedRequest, SimulatedRequest)>>,
    ) -> Self {
        let mut logged_clients = Vec::new();
        let mut backoff = rejections.initial_state(0);
        let mut most_retries = 0;
        for (requests, is_informer) in
            programs.into_iter().flat_map(|it| informers::split_off_informers(trace, it))
        {
            let mut attempts: Vec<_> =
                requests.iter().map(ClientCall::from_single_attempt).collect();
            if is_informer {
                informers::set_deadlines_to_process_stop(trace, &requests, &mut attempts);
            }

            let mut joined = retries::merge_retries(&requests, attempts, rejections, is_informer);
            let merged_retries = requests.len() - joined.calls.len();
            if merged_retries > most_retries {
                backoff = joined.backoff;
                most_retries = merged_retries;
            }
            if is_informer {
                informers::attach_watches_to_lists(trace, &mut joined.calls);
            }

            let is_timed = requests.iter().any(|(request, _)| request.duration.is_some());
            let mut by_source = BTreeMap::<_, Vec<ClientCall>>::new();
            for call in joined.calls {
                let may_wait =
                    is_timed && !is_watch_or_lease(&trace.classes[call.job.class as usize]);
                by_source.entry(may_wait.then_some(call.source)).or_default().push(call);
            }

            logged_clients.extend(by_source.into_iter().map(|(source, calls)| {
                let kind = match source {
                    None => LoggedClientKind::Background,
                    Some(_) if is_informer => LoggedClientKind::Informer,
                    Some(_) => LoggedClientKind::Foreground,
                };
                LoggedClient::new(trace, calls, kind, joined.retries)
            }));
        }

        Self { logged_clients, backoff }
    }
}

/// Whether this is a watch or a Lease request. A controller sends these independently of its worker
/// pool.
fn is_watch_or_lease(class: &RequestClass) -> bool {
    class.shape.is_watch() || class.shape.resource == "leases"
}
