//! Chooses the scenario and the rounds of a seed at random. Each round has only some kinds of load,
//! because a fault often shows only when one kind of load is not diluted by the other kinds.

use std::fmt;
use std::time::Duration;

use super::Plan;
use super::clients::{Client, Job};
use super::configuration::{Configuration, Crowd, LEVELS, Rule, USERS};
use super::connections::DISTANT_USER;
use super::data::{Collection, Kind};
use super::servers::{Audit, Setup, Store};
use super::stage::Scenario;
use crate::rng::SeededRng;

/// Each run has one collection for each size. The collection's kind may cap that size.
const OBJECT_BYTES: [usize; 6] = [100, 2_000, 20_000, 100_000, 350_000, 1_000_000];
// These limits grow with `--megabytes`.
/// The most objects in a collection.
const OBJECTS_PER_MEGABYTE: usize = 50;
/// The largest size of a wide object, which consists of many small fields.
const WIDE_BYTES_PER_MEGABYTE: usize = 8_000;
/// The most ClusterRoles in the `Crowd`.
const CROWD_PER_MEGABYTE: usize = 8;
const PACKAGES_PER_MEGABYTE: usize = 2;
const REJECTED_CLIENTS_PER_MEGABYTE: usize = 1;
/// The limit on ClusterRoles in the `Crowd`, divided by this, limits its CRDs, its policies and its
/// FlowSchemas.
const ROLES_PER_OTHER: usize = 8;
/// A mixed round installs only one in this many of the packages of the controllers' round.
const MIXED_PACKAGES_DIVISOR: usize = 8;
const OBJECTS_MIN: usize = 4;
/// How many times more CPU time a byte costs in many small fields than in one long string.
const WIDE_COST: usize = 20;
/// The busy user writes to the most expensive of this many randomly drawn collections.
const COSTLY_DRAWS: usize = 3;
/// A busy reader causes as much work as this many writers.
const WRITERS_PER_READER: usize = 4;
/// The second mixed round has an injected failure, and after it one mixed round in this many. Runs
/// on the memory store have none.
const ROUNDS_PER_FAILURE: usize = 4;
const KILL_IN_START_MILLISECONDS: u64 = 500;
/// The number of replicas, and whether they are in cluster mode.
const ETCD_SETUPS: [(usize, bool); 4] = [(1, true), (2, false), (2, true), (1, false)];
/// The number of storage backends: memory, sled and etcd.
const STORES: u64 = 3;

// One value of each list is drawn, so a value that is repeated is more likely.
const COUNT_DIVISORS: [usize; 3] = [1, 4, 40];
const SIZE_DIVISORS: [usize; 3] = [3, 6, 24];
const TEAMS: [usize; 2] = [1, 4];
const HOT_COLLECTIONS: [usize; 7] = [0, 2, 4, 5, 5, 5, 5];
const WEBHOOK_TIMEOUT_SECONDS: [u64; 2] = [2, 3];
const COMPACTION_SECONDS: [u64; 3] = [1, 300, 300];
const SEATS: [u32; 3] = [60, 600, 600];
const CLIENTS_OF_BUSY_USER: [usize; 3] = [4, 12, 32];
const CLIENTS_OF_HERD: [usize; 3] = [16, 24, 32];
const WATCHERS: [usize; 4] = [0, 1, 1, 3];
const PROBERS: [usize; 2] = [1, 3];
const CHANGE_PAUSE_MILLISECONDS: [u64; 2] = [300, 1500];

/// How likely each choice is.
mod percent {
    pub(super) const AUDIT: u64 = 65;
    pub(super) const GARBAGE_COLLECTOR: u64 = 80;
    pub(super) const CONVERSION: u64 = 40;
    pub(super) const CEL: u64 = 50;
    pub(super) const CLOSING_WEBHOOKS: u64 = 50;
    pub(super) const HOT_LOOP: u64 = 70;
    pub(super) const WIDE: u64 = 60;
    pub(super) const MUTATED: u64 = 25;
    pub(super) const BUSY_USER: u64 = 80;
    pub(super) const BUSY_USER_WRITES: u64 = 60;
    pub(super) const OPTIONAL_JOB: u64 = 40;
    pub(super) const KILL_IN_START: u64 = 30;
}

/// How many clients do a job at the same time, and the interval between each client's actions.
struct Crew {
    count: usize,
    pause_milliseconds: u64,
}

impl Crew {
    fn usual(job: Job, rng: &mut SeededRng) -> Self {
        match job {
            Job::Write(_) | Job::Elect | Job::Operate => Self { count: 1, pause_milliseconds: 200 },
            Job::Read(_) => Self { count: 1, pause_milliseconds: 800 },
            Job::Watch(_) => Self { count: *rng.pick(&WATCHERS), pause_milliseconds: 20 },
            Job::Contend(_) => Self { count: 3, pause_milliseconds: 50 },
            Job::UseQuota => Self { count: 6, pause_milliseconds: 100 },
            Job::BeRejected => Self { count: 1, pause_milliseconds: 100 },
            Job::Churn => Self { count: 1, pause_milliseconds: 700 },
            Job::Probe(_) => Self { count: *rng.pick(&PROBERS), pause_milliseconds: 600 },
            Job::Change(_) => {
                Self { count: 1, pause_milliseconds: *rng.pick(&CHANGE_PAUSE_MILLISECONDS) }
            }
            Job::HotLoop(_) | Job::Herd(_) | Job::Install { .. } => {
                Self { count: 1, pause_milliseconds: 0 }
            }
        }
    }
}

pub(super) fn scenario(plan: &Plan, rng: &mut SeededRng) -> Scenario {
    let setup = setup(plan, rng);
    let is_converted = rng.percent(percent::CONVERSION);
    let mut kinds = [&Kind::ALL[..], &[*rng.pick(&[Kind::ConfigMap, Kind::Widget])]].concat();
    let collection = |number: usize| {
        let kind = kinds.swap_remove(rng.index(kinds.len()));
        Collection { is_converted, ..collection(number, kind, plan.megabytes, rng) }
    };
    let collections: Vec<_> = (0..OBJECT_BYTES.len()).map(collection).collect();

    let most = plan.megabytes * CROWD_PER_MEGABYTE;
    let mut count = |most: usize| most / rng.pick(&COUNT_DIVISORS);
    let roles = count(most);
    let others = count(most / ROLES_PER_OTHER);
    let configuration = Configuration {
        rules: Rule::ALL
            .into_iter()
            .filter(|it| setup.runs_controllers() || !it.needs_controller())
            .collect(),
        crowd: Crowd { roles, teams: *rng.pick(&TEAMS), others },
        levels: USERS.map(|_| rng.index(LEVELS.len())),
        is_converted,
        has_cel: rng.percent(percent::CEL),
        webhook_timeout_seconds: *rng.pick(&WEBHOOK_TIMEOUT_SECONDS),
        do_webhooks_close: rng.percent(percent::CLOSING_WEBHOOKS),
    };

    let hot_loop = rng.percent(percent::HOT_LOOP).then(|| *rng.pick(&HOT_COLLECTIONS));
    Scenario { setup, collections, configuration, hot_loop, has_control: true, has_http_2: true }
}

fn setup(plan: &Plan, rng: &mut SeededRng) -> Setup {
    // The store follows from the seed without the RNG, so that, given `--etcd`, any twelve
    // consecutive seeds cover all stores and etcd setups.
    let (replicas, is_cluster_mode) =
        ETCD_SETUPS[(plan.seed / STORES) as usize % ETCD_SETUPS.len()];
    let store = match (plan.seed % STORES, plan.etcd.clone()) {
        (1, _) => Store::Memory,
        (0, Some(binary)) => Store::Etcd { binary, replicas, is_cluster_mode },
        _ => Store::Sled,
    };
    let audit = Audit {
        level: rng.pick::<&str>(&["Metadata", "Request", "RequestResponse", "RequestResponse"]),
        mode: rng.pick::<&str>(&["blocking", "blocking-strict", "batch"]),
    };
    Setup {
        audit: rng.percent(percent::AUDIT).then_some(audit),
        encryption: *rng.pick(&[None, None, None, Some("aesgcm"), Some("secretbox")]),
        compaction_interval: Duration::from_secs(*rng.pick(&COMPACTION_SECONDS)),
        seats: *rng.pick(&SEATS),
        collects_garbage: rng.percent(percent::GARBAGE_COLLECTOR)
            && !matches!(store, Store::Etcd { is_cluster_mode: true, .. }),
        store,
    }
}

fn collection(number: usize, kind: Kind, megabytes: usize, rng: &mut SeededRng) -> Collection {
    let bytes = OBJECT_BYTES[number].min(kind.bytes_max());
    let total = megabytes * 1_000_000 / rng.pick(&SIZE_DIVISORS);
    let objects = (total / bytes).min(megabytes * OBJECTS_PER_MEGABYTE / rng.pick(&COUNT_DIVISORS));
    Collection {
        is_wide: rng.percent(percent::WIDE) && bytes <= megabytes * WIDE_BYTES_PER_MEGABYTE,
        is_mutated: rng.percent(percent::MUTATED),
        ..Collection::new(number, kind, objects.max(OBJECTS_MIN), bytes)
    }
}

fn object_cost(collection: &Collection) -> usize {
    collection.bytes * if collection.is_wide { WIDE_COST } else { 1 }
}

/// Picks a collection's index at random, favoring collections whose objects cost much CPU time.
fn costly(collections: &[Collection], rng: &mut SeededRng) -> usize {
    let cost = |at: &usize| object_cost(&collections[*at]);
    [(); COSTLY_DRAWS]
        .map(|()| rng.index(collections.len()))
        .into_iter()
        .max_by_key(cost)
        .unwrap_or(0)
}

#[derive(Debug, Clone, Copy)]
pub(super) enum InjectedFailure {
    Kill { replica: usize, also_while_starting: Option<Duration> },
    RestartEtcd,
}

#[derive(Default)]
pub(super) struct Round {
    pub(super) clients: Vec<Client>,
    pub(super) failure: Option<InjectedFailure>,
    /// The choices that are specific to this round, for the progress output.
    summary: Vec<String>,
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary.join(", "))
    }
}

impl Round {
    /// Adds the usual number of clients for a job. Without a `user`, each gets a random user.
    fn add(&mut self, job: Job, user: Option<usize>, rng: &mut SeededRng) {
        let Crew { count, pause_milliseconds } = Crew::usual(job, rng);
        let pause = Duration::from_millis(pause_milliseconds);
        let client =
            |_| Client { job, user: user.unwrap_or_else(|| rng.index(USERS.len())), pause };
        self.clients.extend((0..count).map(client));
    }

    fn add_busy(&mut self, count: usize, job: Job, user: usize) {
        self.clients.extend(vec![Client { job, user, pause: Duration::ZERO }; count]);
        self.summary.push(format!("{count} × {job:?} as {}", USERS[user]));
    }
}

/// Chooses `count` mixed rounds, then a round of controllers, then a round of many equal lists.
pub(super) fn rounds(
    scenario: &Scenario,
    count: usize,
    megabytes: usize,
    rng: &mut SeededRng,
) -> Vec<Round> {
    let collections = &scenario.collections;
    let packages = megabytes * PACKAGES_PER_MEGABYTE;
    // The last rounds are chosen first, so that they do not depend on the number of rounds.
    let last = [controllers(collections, megabytes, rng), herd(collections, rng)];
    let packages = packages.div_ceil(MIXED_PACKAGES_DIVISOR);
    (0..count).map(|number| mixed(scenario, number, packages, rng)).chain(last).collect()
}

fn mixed(scenario: &Scenario, number: usize, packages: usize, rng: &mut SeededRng) -> Round {
    let mut round = Round::default();
    let busy_user = rng.index(USERS.len());
    let collections = &scenario.collections;

    if rng.percent(percent::BUSY_USER) {
        let count = *rng.pick(&CLIENTS_OF_BUSY_USER);
        let (count, job) = match rng.percent(percent::BUSY_USER_WRITES) {
            true => (count, Job::Write(costly(collections, rng))),
            false => (count / WRITERS_PER_READER, Job::Read(rng.index(collections.len()))),
        };
        round.add_busy(count, job, busy_user);
    }

    for job in (0..collections.len()).flat_map(|at| [Job::Write(at), Job::Read(at), Job::Watch(at)])
    {
        round.add(job, None, rng);
    }

    let contend = Job::Contend(rng.index(collections.len()));
    let mut optional =
        vec![contend, Job::Churn, Job::Elect, Job::Operate, Job::Install { packages }];
    if scenario.setup.runs_controllers() {
        optional.push(Job::UseQuota);
    }
    for &rule in &scenario.configuration.rules {
        round.add(Job::Probe(rule), Some(busy_user), rng);
        optional.push(Job::Change(rule));
    }
    optional.retain(|_| rng.percent(percent::OPTIONAL_JOB));
    for job in optional.into_iter().chain(scenario.hot_loop.map(Job::HotLoop)) {
        round.add(job, None, rng);
        round.summary.push(format!("{job:?}"));
    }

    round.failure = failure(&scenario.setup, number, rng);
    if let Some(failure) = round.failure {
        round.summary.push(format!("{failure:?}"));
    }
    round
}

/// A round in which each user acts like a controller, while a large installation and a busy writer
/// run.
fn controllers(collections: &[Collection], megabytes: usize, rng: &mut SeededRng) -> Round {
    let mut round = Round::default();
    let packages = megabytes * PACKAGES_PER_MEGABYTE;
    round.summary.push(format!("controllers, {packages} packages"));
    let written = costly(collections, rng);
    for user in 0..USERS.len() {
        for job in [Job::Elect, Job::Operate, Job::Watch(written)] {
            round.add(job, Some(user), rng);
        }
    }
    for _ in 0..megabytes * REJECTED_CLIENTS_PER_MEGABYTE {
        round.add(Job::BeRejected, Some(DISTANT_USER), rng);
    }
    round.add(Job::Install { packages }, None, rng);
    round.add_busy(CLIENTS_OF_BUSY_USER[0], Job::Write(written), 0);
    round
}

/// A round with only `count` clients, which all repeat one job as the same user.
pub(super) fn alone(count: usize, job: Job) -> Round {
    let clients = vec![Client { job, user: 0, pause: Duration::ZERO }; count];
    Round { clients, failure: None, summary: vec![format!("only {count} × {job:?}")] }
}

/// A round in which many clients list the collection that takes the most CPU time.
fn herd(collections: &[Collection], rng: &mut SeededRng) -> Round {
    let cost = |at: &usize| collections[*at].objects * object_cost(&collections[*at]);
    let costliest = (0..collections.len()).max_by_key(cost).unwrap_or(0);
    alone(*rng.pick(&CLIENTS_OF_HERD), Job::Herd(costliest))
}

/// The failure to inject in a round. The round's number decides whether it has one and of which
/// kind, so that even a short run has a failure.
fn failure(setup: &Setup, number: usize, rng: &mut SeededRng) -> Option<InjectedFailure> {
    if number % ROUNDS_PER_FAILURE != 1 || matches!(setup.store, Store::Memory) {
        return None;
    }
    if setup.is_on_etcd() && (number / ROUNDS_PER_FAILURE).is_multiple_of(2) {
        return Some(InjectedFailure::RestartEtcd);
    }
    let delay = Duration::from_millis(rng.below(KILL_IN_START_MILLISECONDS));
    let also_while_starting = rng.percent(percent::KILL_IN_START).then_some(delay);
    Some(InjectedFailure::Kill { replica: rng.index(setup.replicas()), also_while_starting })
}
