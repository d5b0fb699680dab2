//! The robustness run: random data, clients, changes of configuration and failures, checked against
//! properties that must hold at any size and load. See `docs/development/robustness.md`.
//!
//! `choices` turns a seed into a scenario and the clients of each round. `stage` runs the rounds
//! against `servers`. The `clients` record what they see in a `history`, which is checked after
//! each round. The crash test and the soak test use the same `Stage` with their own rounds.
//!
//! A hot loop is a client that rewrites one object without a pause. If the seed has one, it first
//! runs alone, so that a server which keeps every old version exceeds the memory bound. Mixed
//! rounds follow. Unless the store is in memory, the second of them and then every fourth has an
//! injected failure. Then come a round of controllers, a round of many costly lists, and on sled
//! enough overwrites to test the bound on disk use. At the end, each of `USERS` must be served
//! without a 429.
//!
//! On an overloaded machine, a compaction can stall etcd and fail the run. In the kept `etcd.log`,
//! small writes then take seconds. If the server floods etcd instead, `readStateIndex` is many
//! hundreds above `appliedIndex`.
//!
//! To extend the run, add a choice or a property, never the scenario of a known fault, which
//! belongs in an ordinary test. Start processes and create temporary folders through
//! `e2e/src/harness`, which removes them after an interrupt.

mod choices;
pub(crate) mod clients;
pub(crate) mod configuration;
mod connections;
mod control;
pub(crate) mod data;
mod findings;
mod history;
mod resources;
pub(crate) mod servers;
mod session;
pub(crate) mod stage;
pub(crate) mod tally;
mod throttling;

use std::path::PathBuf;
use std::time::Duration;

use crate::clock::now;
use crate::error::Error;
use crate::harness::{Folder, wait_until};
use crate::rng::SeededRng;
use choices::{InjectedFailure, Round};
use clients::Job;
use resources::{DiskBound, MemoryBound};
use servers::Servers;
use stage::{Shared, Stage};
use tally::Count;

/// How long the clients of one round send requests.
const ROUND: Duration = Duration::from_secs(8);

/// How much longer a round may last while an installer runs, so that it also deletes under load.
const EXTENSION_MAX: Duration = Duration::from_secs(30);

/// Settings of a robustness run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The server binary.
    pub server: PathBuf,
    /// The etcd binary. Without it, a seed that chooses etcd gets sled.
    pub etcd: Option<PathBuf>,
    /// The seed of all choices.
    pub seed: u64,
    /// The total time of the mixed rounds. Before them, a hot loop may run alone for half to twice
    /// as long.
    pub lasts: Duration,
    /// The scale of the data, in megabytes: each collection holds up to about a third of it, but
    /// at least a few objects. It also scales the costliest objects and the configuration.
    pub megabytes: usize,
}

/// Runs one seed, and prints its choices and findings. Returns whether all properties held.
///
/// # Errors
///
/// If the server or etcd does not start.
pub fn run(plan: &Plan, print: &mut dyn FnMut(&str)) -> Result<bool, Error> {
    let mut rng = SeededRng::new(plan.seed);
    let scenario = choices::scenario(plan, &mut rng);
    print(&format!("seed {}: {scenario}", plan.seed));
    let mut folder = Folder::new()?;
    let servers = Servers::new(&plan.server, &scenario.setup, folder.path())?;
    let mut stage = Stage::start(servers, scenario)?;
    if let Err(why) = play(plan, &mut stage, &mut rng, print) {
        stage.shared.report(findings::Property::Responds, "the run cannot go on", why);
    }
    print_findings(plan, &stage, print);
    let has_held = stage.shared.tally.get(Count::Violations) == 0;
    print(&format!("seed {}: {}", plan.seed, stage.shared.tally));
    if !has_held {
        print(&format!("the server's files are kept in {}", folder.keep().display()));
    }
    Ok(has_held)
}

fn print_findings(plan: &Plan, stage: &Stage, print: &mut dyn FnMut(&str)) {
    for finding in stage.take_findings() {
        print(&format!("FAILED with seed {}: {finding}", plan.seed));
    }
}

fn play(
    plan: &Plan,
    stage: &mut Stage,
    rng: &mut SeededRng,
    print: &mut dyn FnMut(&str),
) -> Result<(), Error> {
    let count = plan.lasts.as_secs().div_ceil(ROUND.as_secs()) as usize;
    let rounds = choices::rounds(&stage.shared.scenario, count, plan.megabytes, rng);
    stage.load()?;
    let mut memory = MemoryBound::default();
    let mut disk = DiskBound::default();

    let mut play_round = |stage: &mut Stage, round: Round, wait: &dyn Fn(&Shared)| {
        print(&format!("round {}: {round}", stage.rounds + 1));
        let installers = round.clients.iter().filter(|it| matches!(it.job, Job::Install { .. }));
        let installations =
            stage.shared.tally.get(Count::Installations) + installers.count() as u64;
        stage.play(&round.clients, rng.below(u64::MAX), |servers, shared| {
            std::thread::sleep(ROUND / 2);
            memory.observe(servers);

            match round.failure {
                Some(InjectedFailure::Kill { replica, also_while_starting }) => {
                    servers.kill_and_restart(replica, also_while_starting)?;
                }
                Some(InjectedFailure::RestartEtcd) => servers.restart_etcd()?,
                None => {}
            }

            std::thread::sleep(ROUND / 2);
            wait(shared);
            let is_installed = || shared.tally.get(Count::Installations) >= installations;
            let _goes_on_alone = wait_until("the installer", EXTENSION_MAX, is_installed);
            shared.tally.take_latencies();
            Ok(())
        })?;

        memory.observe(&stage.servers);
        let mut figures = vec![stage.timing.clone(), memory.check(&stage.shared, &round.clients)];
        figures.extend(disk.check(&stage.shared, &stage.servers));
        print(&format!("  {}", figures.join("; ")));
        print_findings(plan, stage, print);
        Ok::<_, Error>(())
    };

    // Run the hot loop alone and first. A leak that grows with the rate of writes is fastest
    // without other clients. And at the start, the bound need not yet allow for memory that the
    // allocator keeps after other requests.
    if let Some(at) = stage.shared.scenario.hot_loop {
        let begin = now();
        let wait = |shared: &Shared| resources::wait_for_many_writes(shared, begin, plan.lasts / 2);
        play_round(stage, choices::alone(1, Job::HotLoop(at)), &wait)?;
    }

    for round in rounds {
        play_round(stage, round, &|_| {})?;
    }

    clients::catch_up(&stage.shared, rng)?;
    let megabytes = resources::write_beyond_disk_bound(&stage.shared, plan.lasts)?;
    if let Some(figure) = disk.check(&stage.shared, &stage.servers) {
        print(&format!("after {megabytes} MB of overwrites, {figure}"));
    }
    resources::check_rest(&stage.shared, &stage.servers, plan.lasts / 5)?;
    clients::check_service(&stage.shared)
}
