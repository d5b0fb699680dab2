//! Plays rounds. In a round, clients send requests until they are told to stop. Then the watches
//! catch up, everything is listed, and the histories are checked.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::clients::{self, Client, Job, Round};
use super::configuration::{self, ADMIN, Configuration, Generations, Webhooks};
use super::connections::Connections;
use super::control::{Control, SuspectWait};
use super::data::{Collection, Kind};
use super::findings::{Findings, Property};
use super::history::History;
use super::resources::OVERHEAD_BYTES;
use super::servers::{Addresses, Servers, Setup};
use super::session::{PATIENCE, Session};
use super::tally::{Count, Tally};
use crate::clock::now;
use crate::error::Error;
use crate::harness::{all_at_once, retry};
use crate::rng::SeededRng;

/// How long the server may go on with a write whose request has timed out.
pub(super) const LATE_COMMIT: Duration = Duration::from_secs(35);
/// A round below all three of these limits cannot fill or outlast the watch history, so no list or
/// watch of a built-in kind may get a 410. This is not checked on etcd, in a round with an injected
/// failure, or in one that outlasts the compaction interval.
const KEPT_BYTES: usize = 32 << 20;
const KEPT_WRITES: u64 = 8_000;
const KEPT_TIME: Duration = Duration::from_secs(60);

/// What stays the same in all rounds.
#[derive(Debug)]
pub(crate) struct Scenario {
    pub(super) setup: Setup,
    pub(super) collections: Vec<Collection>,
    pub(super) configuration: Configuration,
    /// The collection in which a client rewrites one object without a pause.
    pub(super) hot_loop: Option<usize>,
    /// Whether a control server runs. Only then are waits and the causes of 429s checked.
    pub(super) has_control: bool,
    pub(super) has_http_2: bool,
}

impl Scenario {
    pub(crate) fn new(
        setup: Setup,
        collections: Vec<Collection>,
        configuration: Configuration,
    ) -> Self {
        Self {
            setup,
            collections,
            configuration,
            hot_loop: None,
            has_control: false,
            has_http_2: false,
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  {}", self.setup, self.configuration)?;
        self.collections.iter().try_for_each(|collection| write!(f, "\n  {collection}"))
    }
}

/// What all clients of all rounds share.
pub(crate) struct Shared {
    pub(super) scenario: Scenario,
    pub(super) addresses: Arc<Addresses>,
    pub(super) connections: Connections,
    pub(super) webhooks: Webhooks,
    pub(super) generations: Generations,
    pub(crate) tally: Tally,
    /// An estimate of the bytes of all versions that were written, by kind. The writes of
    /// `note_small_writes` count as ConfigMaps.
    pub(super) written: Mutex<BTreeMap<Kind, usize>>,
    pub(super) last_timeout: Mutex<Option<Instant>>,
    pub(super) suspects: Mutex<Vec<SuspectWait>>,
    findings: Findings,
}

impl Shared {
    pub(super) fn report(
        &self,
        property: Property,
        subject: impl fmt::Display,
        example: impl fmt::Display,
    ) {
        self.tally.add(Count::Violations, 1);
        self.findings.add(property, subject.to_string(), &example.to_string());
    }

    /// Whether a write of any client has timed out since `begin`.
    pub(super) fn has_timeout_since(&self, begin: Instant) -> bool {
        self.last_timeout.lock().is_some_and(|at| at >= begin)
    }

    /// Repeats `attempt` until it succeeds, for up to [`PATIENCE`], or twice as long if a write has
    /// timed out meanwhile. `Control::judge` decides whether such a timeout is a violation.
    pub(super) fn retry<T, E>(&self, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
        let begin = now();
        match retry(PATIENCE, &mut attempt) {
            Err(_) if self.has_timeout_since(begin) => retry(PATIENCE, attempt),
            outcome => outcome,
        }
    }

    pub(super) fn note_written(&self, kind: Kind, bytes: usize) {
        *self.written.lock().entry(kind).or_default() += bytes + OVERHEAD_BYTES;
    }

    /// Records writes outside the collections, which also count toward the watch history's limits.
    pub(super) fn note_small_writes(&self, count: usize, bytes_each: usize) {
        self.tally.add(Count::OtherWrites, count as u64);
        for _ in 0..count {
            self.note_written(Kind::ConfigMap, bytes_each);
        }
    }

    pub(super) fn bytes_written(&self) -> usize {
        self.written.lock().values().sum()
    }

    /// Counts a 410, except for a custom resource, which loses its watch history whenever its CRD
    /// changes.
    pub(super) fn note_gone(&self, kind: Kind) {
        self.tally.add(Count::Gone, u64::from(kind != Kind::Widget));
    }

    fn expiry_counts(&self) -> ExpiryCounts {
        ExpiryCounts {
            bytes: self.bytes_written(),
            writes: self.tally.get(Count::Acknowledged) + self.tally.get(Count::OtherWrites),
            gone: self.tally.get(Count::Gone),
        }
    }
}

/// What has been written so far, and how many requests have got a 410.
struct ExpiryCounts {
    bytes: usize,
    writes: u64,
    gone: u64,
}

pub(crate) struct Stage {
    pub(crate) servers: Servers,
    pub(crate) shared: Shared,
    /// A description of the last round's worst Lease renewal, for the progress output.
    pub(super) timing: String,
    control: Option<Control>,
    histories: Vec<Mutex<History>>,
    pub(super) rounds: u64,
}

impl Stage {
    /// Starts the replicas.
    pub(crate) fn start(mut servers: Servers, scenario: Scenario) -> Result<Self, Error> {
        (0..scenario.setup.replicas()).try_for_each(|replica| servers.start(replica))?;
        let control =
            scenario.has_control.then(|| Control::start(&servers.binary, &scenario.setup));
        let shared = Shared {
            addresses: Arc::clone(&servers.addresses),
            connections: Connections::default(),
            webhooks: Webhooks::start(&scenario.configuration)?,
            generations: Generations::default(),
            tally: Tally::default(),
            written: Mutex::default(),
            last_timeout: Mutex::default(),
            suspects: Mutex::default(),
            findings: Findings::default(),
            scenario,
        };
        let control = control.transpose()?;
        let timing = String::new();
        Ok(Self { servers, shared, timing, control, histories: Vec::new(), rounds: 0 })
    }

    /// Creates the configuration and the objects.
    pub(crate) fn load(&mut self) -> Result<(), Error> {
        let shared = &self.shared;
        configuration::install(shared)?;
        let load = |at| clients::load(shared, at).map(Mutex::new);
        let loaded = all_at_once(0..shared.scenario.collections.len(), load);
        self.histories = loaded.into_iter().collect::<Result<_, _>>()?;
        Ok(())
    }

    /// Plays one round, which lasts as long as `meanwhile` runs.
    pub(crate) fn play(
        &mut self,
        clients: &[Client],
        seed: u64,
        meanwhile: impl FnOnce(&mut Servers, &Shared) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.rounds += 1;
        let shared = &self.shared;
        let mut rng = SeededRng::new(seed);
        let round = &Round {
            number: self.rounds,
            begun: now(),
            histories: &self.histories,
            counters: Mutex::default(),
            stop: AtomicBool::new(false),
            ended: Mutex::default(),
        };

        let epoch = shared.addresses.epoch();
        let before = shared.expiry_counts();
        let played = std::thread::scope(|scope| {
            if let Some(control) = &self.control {
                scope.spawn(move || {
                    if let Err(why) = control.measure(round) {
                        shared.report(Property::Responds, "the control", why);
                    }
                });
                scope.spawn(move || control.renew_leases(shared, round));
            }

            let mut working = Vec::new();
            for client in clients {
                let rng = SeededRng::new(rng.below(u64::MAX));
                let thread = scope.spawn(move || client.run(shared, round, rng));
                if !matches!(client.job, Job::Watch(_)) {
                    working.push(thread);
                }
            }

            let done = meanwhile(&mut self.servers, shared);
            round.stop.store(true, Ordering::Relaxed);
            let joined = working.into_iter().try_for_each(|thread| thread.join().map_err(panicked));
            let done = done.and(joined).and_then(|()| self.servers.check_health());

            let since_timeout = shared.last_timeout.lock().map(|at| at.elapsed());
            std::thread::sleep(LATE_COMMIT.saturating_sub(since_timeout.unwrap_or(LATE_COMMIT)));
            let done = done.and_then(|()| clients::write_markers(shared, round));
            *round.ended.lock() = Some(now());
            done
        });

        let suspects = std::mem::take(&mut *shared.suspects.lock());
        if let Some(control) = &self.control {
            self.timing = control.judge(shared, round.begun, suspects);
        }
        played?;

        let after = shared.expiry_counts();
        let setup = &shared.scenario.setup;
        let must_keep_history = after.bytes - before.bytes < KEPT_BYTES
            && after.writes - before.writes < KEPT_WRITES
            && round.begun.elapsed() < KEPT_TIME.min(setup.compaction_interval)
            && !setup.is_on_etcd()
            && !shared.addresses.has_failed_since(epoch);
        if must_keep_history && after.gone > before.gone {
            let example = format!("{} lists or watches got a 410", after.gone - before.gone);
            shared.report(Property::Agreement, "a round with few writes", example);
        }

        (0..self.histories.len()).try_for_each(|at| self.check(at))?;
        configuration::check_denied(shared)
    }

    /// Lists a collection in each API version, checks its history, and starts a new history.
    fn check(&self, at: usize) -> Result<(), Error> {
        let shared = &self.shared;
        let history = &self.histories[at];
        let collection = &shared.scenario.collections[at];
        let replica = usize::try_from(self.rounds).unwrap_or(0) % shared.scenario.setup.replicas();
        let listed =
            clients::list_all(&mut Session::new(shared, ADMIN, replica), collection, history);
        let mut history = history.lock();
        for (property, example) in history.check() {
            shared.report(property, collection, example);
        }
        let (objects, revision) = listed?;
        for is_stored in history.unacknowledged(&objects) {
            let count = if is_stored { Count::StoredUnacknowledged } else { Count::NotStored };
            shared.tally.add(count, 1);
        }
        *history = History::new(collection.objects, &objects, revision);
        Ok(())
    }

    /// Describes and forgets the violations so far.
    pub(crate) fn take_findings(&self) -> Vec<String> {
        self.shared.findings.take()
    }
}

fn panicked<T>(_: T) -> Error {
    Error::program("the test", "a client panicked")
}
