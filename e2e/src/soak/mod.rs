//! Soak test: runs a mixed load for a long time, and checks the server's resource usage for leaks.
//!
//! The load comes from some of the robustness run's clients, with small objects and at a steady
//! pace. `sample` measures the server in each round, and `verdict` checks the samples for growth.
//!
//! The pace is steady because the watch history holds 75 s of events, and so grows with the rate.

mod sample;
mod verdict;

use std::path::PathBuf;
use std::time::Duration;

use crate::clock::{Deadline, now};
use crate::error::Error;
use crate::harness::Folder;
use crate::robustness::clients::{Client, Job};
use crate::robustness::configuration::{Configuration, Rule};
use crate::robustness::data::{Collection, Kind};
use crate::robustness::servers::{Servers, Setup};
use crate::robustness::stage::{Scenario, Stage};
use crate::robustness::tally::Count;

pub use sample::Sample;
pub use verdict::Verdict;

/// The maximum number of samples per run, including those of the warm-up.
const SAMPLES: u32 = 60;
/// The warm-up is a quarter of the run, and at least `WARM_UP_MIN`: the watch cache keeps 75 s of
/// events, and must fill first.
const WARM_UP_PARTS: u32 = 4;
const WARM_UP_MIN: Duration = Duration::from_secs(110);
const KINDS: [Kind; 2] = [Kind::ConfigMap, Kind::Secret];

/// Settings of a soak test.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The server binary.
    pub server: PathBuf,
    /// The total duration, including the warm-up.
    pub lasts: Duration,
    /// The number of clients that read and write.
    pub workers: u32,
    /// The maximum request rate of all workers together, where a paged list counts once. The watch
    /// cache's size depends on the rate, so memory is flat only if the rate is steady.
    pub requests_per_second: u32,
    /// The number of clients that watch.
    pub watchers: u32,
}

/// The results of a soak test.
#[derive(Debug)]
pub struct Soak {
    /// The samples taken after the warm-up, in order.
    pub samples: Vec<Sample>,
    /// The number of requests that got a response, without watches and slowly read lists.
    pub requests: u64,
    /// The number of watches opened.
    pub watches: u64,
    /// Unexpected responses and errors.
    pub surprises: Vec<String>,
}

/// Runs the soak test, and calls `on_sample` with each sample.
///
/// # Errors
///
/// [`Error`] if the server does not start or dies, or the run is no longer than the warm-up.
pub fn run(plan: &Plan, on_sample: &mut dyn FnMut(&Sample)) -> Result<Soak, Error> {
    if plan.lasts <= WARM_UP_MIN {
        let why = format!("the run must be longer than the warm-up of {} s", WARM_UP_MIN.as_secs());
        return Err(Error::program("soak", why));
    }

    let setup = Setup::sled(Duration::from_secs(10));
    let folder = Folder::new()?;
    let servers = Servers::new(&plan.server, &setup, folder.path())?;
    let collections =
        KINDS.into_iter().enumerate().map(|(at, kind)| Collection::new(at, kind, 40, 1_000));
    let configuration = Configuration::with_rules(&[Rule::FlowSchema]);
    let mut stage =
        Stage::start(servers, Scenario::new(setup, collections.collect(), configuration))?;
    stage.load()?;

    let begin = now();
    let end = Deadline::after(plan.lasts);
    let clients = clients(plan);
    let warm = (plan.lasts / WARM_UP_PARTS).max(WARM_UP_MIN);
    let mut samples = Vec::new();
    let mut surprises = Vec::new();
    let mut seed = 0;

    while !end.passed() {
        seed += 1;
        stage.play(&clients, seed, |servers, shared| {
            std::thread::sleep(plan.lasts / SAMPLES);
            for server in servers.running() {
                let after = begin.elapsed();
                let latencies = shared.tally.take_latencies();
                let sample = Sample::take(server, servers.launch().folder(), after, latencies)?;
                on_sample(&sample);
                if after >= warm {
                    samples.push(sample);
                }
            }
            Ok(())
        })?;
        surprises.extend(stage.take_findings());
    }

    let [requests, watches] =
        [Count::Responses, Count::Watches].map(|it| stage.shared.tally.get(it));
    Ok(Soak { samples, requests, watches, surprises })
}

fn clients(plan: &Plan) -> Vec<Client> {
    let pause = Duration::from_secs(plan.workers.into()) / plan.requests_per_second.max(1);
    let worker = |user: usize| {
        let at = user % KINDS.len();
        Client { job: if user % 3 == 2 { Job::Read(at) } else { Job::Write(at) }, user, pause }
    };
    let watcher = |user| Client {
        job: Job::Watch(user % KINDS.len()),
        user,
        pause: Duration::from_millis(20),
    };
    let changer = |job| Client { job, user: 0, pause: Duration::from_millis(500) };
    let changers = [Job::Change(Rule::FlowSchema), Job::Churn].map(changer);
    let workers = 0..plan.workers as usize;
    let watchers = 0..plan.watchers as usize;
    workers.map(worker).chain(watchers.map(watcher)).chain(changers).collect()
}
