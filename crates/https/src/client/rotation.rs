//! Tracks the health of each replica of a Service, and orders the replicas round-robin.
//!
//! Each replica has its own pool, so that connections which may lead to a lost node can be dropped.
//! The next request then loses only a connection attempt, and not its whole timeout.
//!
//! Contention: the lock is held for one pass over a Service's endpoints.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tasks::Backoff;
use tokio::time::Instant;

use super::connect::Connector;
use super::{Address, IDLE_MAX, Pools};

/// How many replicas one request tries to connect to.
const ATTEMPTS_MAX: usize = 8;
/// How long other replicas are preferred to one whose request failed or that was slow to connect.
const AVOIDED_AFTER_FAILURE: Duration = Duration::from_secs(5);
/// How long a replica is avoided after consecutive timeouts.
const AVOIDED_AFTER_TIMEOUT: Backoff =
    Backoff { first: Duration::from_secs(2), max: Duration::from_secs(16) };
/// If a request is abandoned after waiting this long for its response, the replica's connections
/// are dropped, because they may be dead. `Replica::outcome_count` describes the exception.
const DROP_CONNECTIONS_AFTER: Duration = Duration::from_millis(500);

pub(super) struct ReplicaRotation {
    connector: Connector,
    turn: AtomicUsize,
    replicas: Mutex<BTreeMap<String, Arc<Mutex<Replica>>>>,
}

struct Replica {
    /// `None` until the next request makes new connections.
    pool: Option<Arc<Pools>>,
    last_used: Instant,
    in_flight: usize,
    avoided_until: Instant,
    /// The number of timeouts since the replica's last response.
    timeouts: u32,
    /// Counts the replica's responses and timeouts. If it changes while a request is running, that
    /// request's own timeout is outdated and is ignored.
    outcome_count: u64,
}

impl Replica {
    fn new() -> Self {
        let now = Instant::now();
        let in_flight = 0;
        let timeouts = 0;
        let outcome_count = 0;
        Self { pool: None, last_used: now, in_flight, avoided_until: now, timeouts, outcome_count }
    }

    /// Whether other replicas are preferred. After a timeout and until it responds, a replica is
    /// also avoided whenever it has a request in flight.
    fn is_avoided(&self, now: Instant) -> bool {
        now < self.avoided_until || (self.timeouts > 0 && self.in_flight > 0)
    }

    fn avoid(&mut self, duration: Duration) {
        self.avoided_until = self.avoided_until.max(Instant::now() + duration);
    }
}

impl ReplicaRotation {
    pub(super) fn new(connector: Connector) -> Self {
        Self { connector, turn: AtomicUsize::new(0), replicas: Mutex::default() }
    }

    /// The order in which one request tries the replicas: round-robin, and avoided ones last.
    pub(super) fn order<'a>(&self, addresses: &'a [Address]) -> Vec<&'a Address> {
        let now = Instant::now();
        let mut replicas = self.replicas.lock();
        replicas.retain(|_, replica| {
            let replica = replica.lock();
            replica.in_flight > 0 || now < replica.last_used + IDLE_MAX
        });
        let (mut avoided, mut order): (Vec<_>, Vec<_>) = addresses.iter().partition(|address| {
            replicas.get(address.0.as_str()).is_some_and(|replica| replica.lock().is_avoided(now))
        });
        drop(replicas);

        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        for group in [&mut order, &mut avoided] {
            let first = turn.checked_rem(group.len()).unwrap_or(0);
            group.rotate_left(first);
        }
        order.append(&mut avoided);
        order.truncate(ATTEMPTS_MAX);
        order
    }

    /// Begins a request to a replica. The request counts as timed out if it is dropped without a
    /// response after `timeout`.
    pub(super) fn begin(&self, address: &Address, timeout: Duration) -> (ReplicaCall, Arc<Pools>) {
        let mut replicas = self.replicas.lock();
        let replica = replicas.entry(address.0.to_string());
        let replica = replica.or_insert_with(|| Arc::new(Mutex::new(Replica::new())));
        let mut state = replica.lock();
        state.in_flight += 1;
        let pool = state.pool.get_or_insert_with(|| Arc::new(Pools::new(self.connector.clone())));
        let pool = Arc::clone(pool);
        let call = ReplicaCall {
            replica: Arc::clone(replica),
            outcome_count: state.outcome_count,
            since: Instant::now(),
            timeout,
            is_waiting: false,
        };
        (call, pool)
    }
}

/// One request to a replica. It records the outcome in the replica's state, at the latest on drop.
pub(super) struct ReplicaCall {
    replica: Arc<Mutex<Replica>>,
    /// The replica's `outcome_count` when the request began.
    outcome_count: u64,
    since: Instant,
    timeout: Duration,
    /// Whether the request has been sent, and has neither a response nor an error yet.
    is_waiting: bool,
}

impl ReplicaCall {
    pub(super) fn sent(&mut self) {
        self.is_waiting = true;
    }

    pub(super) fn responded(mut self) {
        self.is_waiting = false;
        let mut replica = self.replica.lock();
        replica.timeouts = 0;
        replica.avoided_until = Instant::now();
        replica.outcome_count += 1;
    }

    /// Records that the request failed, or that a connection to another replica was faster.
    pub(super) fn failed(mut self) {
        self.is_waiting = false;
        self.replica.lock().avoid(AVOIDED_AFTER_FAILURE);
    }
}

impl Drop for ReplicaCall {
    fn drop(&mut self) {
        let mut replica = self.replica.lock();
        let waited = self.since.elapsed();
        replica.in_flight -= 1;
        replica.last_used = Instant::now();
        if !self.is_waiting
            || waited < DROP_CONNECTIONS_AFTER
            || replica.outcome_count != self.outcome_count
        {
            return;
        }
        replica.pool = None;
        // The 10% margin allows for imprecise timing, because the caller has its own timer. A
        // shorter wait means that the request was cancelled, for example by the API client.
        if waited >= self.timeout.mul_f32(0.9) {
            let duration = AVOIDED_AFTER_TIMEOUT.pause(replica.timeouts);
            replica.avoid(duration);
            replica.timeouts = replica.timeouts.saturating_add(1);
            replica.outcome_count += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::client::connect::connector;
    use crate::client::{Proxies, Roots, client_config};

    const TIMEOUT: Duration = Duration::from_secs(10);

    struct Service(ReplicaRotation, [Address; 3]);

    impl Service {
        fn new() -> Self {
            let tls = client_config(Roots::Unverified, None).unwrap();
            let addresses = [1, 2, 3].map(|port| Address(format!("a:{port}").parse().unwrap()));
            Self(ReplicaRotation::new(connector(tls, None, Proxies::default())), addresses)
        }

        fn send(&self, replica: usize) -> ReplicaCall {
            let (mut call, _pool) = self.0.begin(&self.1[replica - 1], TIMEOUT);
            call.sent();
            call
        }

        async fn give_up(&self, replicas: &[usize], after: Duration) {
            let _calls = Vec::from_iter(replicas.iter().map(|replica| self.send(*replica)));
            advance(after).await;
        }

        /// The replicas that the next requests go to.
        fn in_use(&self) -> Vec<u16> {
            let first = |_| self.0.order(&self.1)[0].0.port_u16().unwrap();
            Vec::from_iter(std::collections::BTreeSet::from_iter((0..6).map(first)))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn replicas_take_turns_and_a_failed_one_comes_last_for_a_while() {
        let service = Service::new();
        let order = || service.0.order(&service.1);
        let next = || Vec::from_iter(order().iter().flat_map(|it| it.0.port_u16()));
        assert_eq!([next(), next(), next()], [[1, 2, 3], [2, 3, 1], [3, 1, 2]]);

        service.send(1).failed();
        assert_eq!([next(), next(), next()], [[3, 2, 1], [2, 3, 1], [3, 2, 1]]);
        advance(AVOIDED_AFTER_FAILURE).await;
        assert_eq!(next(), [1, 2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn replicas_that_timed_out_together_all_return() {
        let service = Service::new();
        service.give_up(&[1, 2, 3, 1, 2, 3], TIMEOUT).await;
        service.send(2).responded();
        assert_eq!(service.in_use(), [2]);
        advance(AVOIDED_AFTER_TIMEOUT.first).await;
        assert_eq!(service.in_use(), [1, 2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_hangs_gets_one_request_at_a_time_after_growing_pauses() {
        let service = Service::new();
        for seconds in [2, 4, 8, 16, 16] {
            service.give_up(&[1], TIMEOUT).await;
            advance(Duration::from_secs(seconds - 1)).await;
            assert_eq!(service.in_use(), [2, 3]);
            advance(Duration::from_secs(1)).await;
            assert_eq!(service.in_use(), [1, 2, 3]);
        }
        let trial = service.send(1);
        assert_eq!(service.in_use(), [2, 3]);
        trial.responded();
        let _next = service.send(1);
        assert_eq!(service.in_use(), [1, 2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_gives_up_costs_a_replica_only_its_connections() {
        let service = Service::new();
        for (waited, keeps_connections) in [(Duration::ZERO, true), (TIMEOUT / 2, false)] {
            service.give_up(&[1], waited).await;
            assert_eq!(service.in_use(), [1, 2, 3]);
            assert_eq!(service.0.replicas.lock()["a:1"].lock().pool.is_some(), keeps_connections);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_slow_request_does_not_count_against_a_replica_that_answers_others() {
        let service = Service::new();
        let slow = service.send(1);
        service.send(1).responded();
        advance(TIMEOUT).await;
        drop(slow);
        assert_eq!(service.in_use(), [1, 2, 3]);
    }
}
