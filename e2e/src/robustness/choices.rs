//! Everything that a seed chooses. Each round has only some kinds of load, because a fault often
//! shows only when one kind is not diluted by the others.

use std::fmt;
use std::time::Duration;

use super::Plan;
use super::clients::{Client, Job};
use super::configuration::{Configuration, Crowd, Rule, USERS};
use super::data::{Collection, Kind};
use super::servers::{Audit, Setup, Store};
use super::stage::Scenario;
use crate::rng::SeededRng;

/// Each run has one collection of each size.
const OBJECT_BYTES: [usize; 6] = [100, 2_000, 20_000, 100_000, 350_000, 1_000_000];
/// What `--megabytes` allows: objects in a collection, the bytes of an object that consists of
/// small fields, and objects of one kind of configuration.
const OBJECTS_PER_MEGABYTE: usize = 50;
const WIDE_BYTES_PER_MEGABYTE: usize = 8_000;
const CROWD_PER_MEGABYTE: usize = 8;
const CLIENTS_OF_BUSY_USER: [usize; 3] = [4, 12, 32];
const CLIENTS_OF_HERD: [usize; 3] = [16, 24, 32];
/// The number of replicas, and whether they are in cluster mode.
const ETCD_SETUPS: [(usize, bool); 4] = [(1, true), (2, false), (2, true), (1, false)];

pub(super) fn scenario(plan: &Plan, rng: &mut SeededRng) -> Scenario {
    let setup = setup(plan, rng);
    let is_converted = rng.percent(40);
    let mut kinds = [&Kind::ALL[..], &[*rng.pick(&[Kind::ConfigMap, Kind::Widget])]].concat();
    let collection = |number: usize| {
        let kind = kinds.swap_remove(rng.index(kinds.len()));
        Collection { is_converted, ..collection(number, kind, plan.megabytes, rng) }
    };
    let collections: Vec<_> = (0..OBJECT_BYTES.len()).map(collection).collect();
    let most = plan.megabytes * CROWD_PER_MEGABYTE;
    let mut count = |most: usize| most / rng.pick(&[1, 4, 40]);
    let (roles, others) = (count(most), count(most / 8));
    let configuration = Configuration {
        rules: Rule::ALL
            .into_iter()
            .filter(|it| setup.runs_controllers() || !it.needs_controller())
            .collect(),
        crowd: Crowd { roles, teams: *rng.pick(&[1, 4]), others },
        levels: USERS.map(|_| rng.index(2)),
        is_converted,
        has_cel: rng.percent(50),
        webhook_timeout_seconds: 2 + rng.below(2),
        do_webhooks_close: rng.percent(50),
    };
    let hot_loop = rng.percent(70).then(|| *rng.pick(&[0, 2, 4, 5, 5, 5, 5]));
    Scenario { setup, collections, configuration, hot_loop, has_control: true }
}

fn setup(plan: &Plan, rng: &mut SeededRng) -> Setup {
    // The store is not left to chance, so that any twelve consecutive seeds cover all of them.
    let (replicas, is_cluster_mode) = ETCD_SETUPS[(plan.seed / 3 % 4) as usize];
    let store = match (plan.seed % 3, plan.etcd.clone()) {
        (1, _) => Store::Memory,
        (0, Some(binary)) => Store::Etcd { binary, replicas, is_cluster_mode },
        _ => Store::Sled,
    };
    let audit = Audit {
        level: rng.pick::<&str>(&["Metadata", "Request", "RequestResponse", "RequestResponse"]),
        mode: rng.pick::<&str>(&["blocking", "blocking-strict", "batch"]),
    };
    Setup {
        store,
        audit: rng.percent(65).then_some(audit),
        encryption: *rng.pick(&[None, None, None, Some("aesgcm"), Some("secretbox")]),
        compaction_interval: Duration::from_secs(*rng.pick(&[1, 300, 300])),
        seats: *rng.pick(&[60, 600, 600]),
    }
}

fn collection(number: usize, kind: Kind, megabytes: usize, rng: &mut SeededRng) -> Collection {
    let bytes = OBJECT_BYTES[number].min(kind.bytes_max());
    let total = megabytes * 1_000_000 / rng.pick(&[3, 6, 24]);
    let objects = (total / bytes).min(megabytes * OBJECTS_PER_MEGABYTE / rng.pick(&[1, 4, 40]));
    Collection {
        is_wide: rng.percent(60) && bytes <= megabytes * WIDE_BYTES_PER_MEGABYTE,
        is_mutated: rng.percent(25),
        ..Collection::new(number, kind, objects.max(4), bytes)
    }
}

fn object_cost(collection: &Collection) -> usize {
    collection.bytes * if collection.is_wide { 20 } else { 1 }
}

/// A collection, more likely one whose objects take much CPU time.
fn costly(collections: &[Collection], rng: &mut SeededRng) -> usize {
    let cost = |at: &usize| object_cost(&collections[*at]);
    [(); 3].map(|()| rng.index(collections.len())).into_iter().max_by_key(cost).unwrap_or(0)
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Failure {
    Kill { replica: usize, also_while_starting: Option<Duration> },
    RestartEtcd,
}

pub(super) struct Round {
    pub(super) clients: Vec<Client>,
    pub(super) failure: Option<Failure>,
    /// The choices that set this round apart.
    summary: Vec<String>,
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary.join(", "))
    }
}

/// `count` mixed rounds, and then a herd.
pub(super) fn rounds(scenario: &Scenario, count: usize, rng: &mut SeededRng) -> Vec<Round> {
    // The last round is chosen first, so that it does not depend on the number of rounds.
    let herd = herd(&scenario.collections, rng);
    (0..count).map(|_| round(scenario, rng)).chain([herd]).collect()
}

fn round(scenario: &Scenario, rng: &mut SeededRng) -> Round {
    let (mut clients, mut summary) = (Vec::new(), Vec::new());
    let mut add =
        |job, user, pause| clients.push(Client { job, user, pause: Duration::from_millis(pause) });
    let (busy_user, collections) = (rng.index(USERS.len()), &scenario.collections);
    if rng.percent(80) {
        let (at, count) = (costly(collections, rng), *rng.pick(&CLIENTS_OF_BUSY_USER));
        let job =
            if rng.percent(60) { Job::Write(at) } else { Job::Read(rng.index(collections.len())) };
        let count = if matches!(job, Job::Read(_)) { count / 4 } else { count };
        (0..count).for_each(|_| add(job, busy_user, 0));
        summary.push(format!("{count} × {job:?} as {}", USERS[busy_user]));
    }
    for at in 0..collections.len() {
        add(Job::Write(at), rng.index(USERS.len()), 200);
        add(Job::Read(at), rng.index(USERS.len()), 800);
        (0..*rng.pick(&[0, 1, 1, 3])).for_each(|_| add(Job::Watch(at), rng.index(USERS.len()), 20));
    }
    let mut optional =
        vec![(Job::Contend(rng.index(collections.len())), 3, 50), (Job::Churn, 1, 700)];
    if scenario.setup.runs_controllers() {
        optional.push((Job::UseQuota, 6, 100));
    }
    let probers = *rng.pick(&[1, 3]);
    for &rule in &scenario.configuration.rules {
        (0..probers).for_each(|_| add(Job::Probe(rule), busy_user, 600));
        optional.push((Job::Change(rule), 1, *rng.pick(&[300, 1500])));
    }
    optional.retain(|_| rng.percent(40));
    optional.extend(scenario.hot_loop.map(|at| (Job::HotLoop(at), 1, 0)));
    for (job, count, pause) in optional {
        (0..count).for_each(|_| add(job, rng.index(USERS.len()), pause));
        summary.push(format!("{job:?}"));
    }
    let failure = failure(&scenario.setup, rng);
    summary.extend(failure.map(|failure| format!("{failure:?}")));
    Round { clients, failure, summary }
}

/// A round in which `count` clients of one user repeat one job, and nothing else happens.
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

fn failure(setup: &Setup, rng: &mut SeededRng) -> Option<Failure> {
    let delay = Duration::from_millis(rng.below(500));
    let kill = Failure::Kill {
        replica: rng.index(setup.replicas()),
        also_while_starting: rng.percent(30).then_some(delay),
    };
    match (&setup.store, rng.below(8)) {
        (Store::Etcd { .. }, 0) => Some(Failure::RestartEtcd),
        (Store::Etcd { .. }, 1) | (Store::Sled, 0 | 1) => Some(kill),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The setup of a seed with four megabytes, and the failures of its first rounds.
    fn chosen(seed: u64, count: usize) -> (Setup, Vec<Failure>) {
        let (server, etcd) = ("apiserver".into(), Some("etcd".into()));
        let plan = Plan { server, etcd, seed, lasts: Duration::ZERO, megabytes: 4 };
        let mut rng = SeededRng::new(seed);
        let scenario = scenario(&plan, &mut rng);
        let rounds = rounds(&scenario, count, &mut rng);
        (scenario.setup, rounds.into_iter().filter_map(|round| round.failure).collect())
    }

    /// A new choice changes what every seed does. If this fails, give `.ci/run` other seeds.
    /// They must not use secretbox, which is so slow in a debug build that Lease renewals are almost late.
    #[test]
    fn the_seeds_of_the_gate_kill_a_server_and_restart_etcd() {
        let (setup, failures) = chosen(635, 2);
        assert!(
            matches!(setup.store, Store::Sled) && setup.encryption == Some("aesgcm"),
            "{setup}"
        );
        assert!(failures.iter().any(|it| matches!(it, Failure::Kill { .. })));
        let (setup, failures) = chosen(915, 2);
        assert!(setup.replicas() == 2 && setup.encryption == Some("aesgcm"), "{setup}");
        assert!(failures.iter().any(|it| matches!(it, Failure::RestartEtcd)));
    }
}
