//! Crash test: kills a server with on-disk storage repeatedly, and checks what survives.
//!
//! The clients of the robustness run change and watch ConfigMaps, and the store is compacted
//! constantly. The server gets SIGKILL during this load or during startup. After the restart, every
//! write that was acknowledged or had a watch event must be there with its revision. In-flight
//! writes must be complete or absent, revisions must keep increasing, and a watch must resume or
//! get 410.

pub(crate) mod rewrites;

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use crate::clock::{now, poll};
use crate::error::Error;
use crate::harness::Folder;
use crate::rng::SeededRng;
use crate::robustness::clients::{Client, Job};
use crate::robustness::configuration::Configuration;
use crate::robustness::data::{Collection, Kind};
use crate::robustness::servers::{Servers, Setup};
use crate::robustness::stage::{Scenario, Stage};
use crate::robustness::tally::Count;
use crate::usage;

pub use self::rewrites::RewriteKills;

/// The size of the objects in each collection, from a few bytes to many chunks of the store.
const OBJECT_BYTES: [usize; 4] = [300, 3_000, 30_000, 200_000];
const OBJECTS: usize = 6;

/// The maximum number of acknowledged writes that a kill waits for.
const CHANGES_MAX: u64 = 120;

/// The maximum extra delay before the kill, so that it can hit any stage of a write.
const LATER_MAX_MICROS: u64 = 20_000;

/// The time limit for the writes before a kill.
const CHANGES_WAIT: Duration = Duration::from_secs(120);

/// The chance that a kill while serving is followed by a kill during the next start.
const STARTS_PERCENT: u64 = 15;
/// The chance that a kill while serving is followed by a new store, whose first start is killed.
const FIRST_STARTS_PERCENT: u64 = 10;

/// Compactions are frequent, so that many kills interrupt one.
const COMPACTION_INTERVAL: Duration = Duration::from_millis(100);

/// The limit on the store's size: ample for a few megabytes of objects plus uncollected garbage.
const DISK_BYTES_MAX: u64 = 128 << 20;

/// Settings of a crash test.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The server binary.
    pub server: PathBuf,
    /// The number of kills.
    pub kills: u32,
    /// The seed of the RNG.
    pub seed: u64,
}

/// Statistics of a crash test that lost nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// Kills while the server was serving.
    pub serving: u32,
    /// Kills that were timed to hit the server while it creates its store.
    pub first_starts: u32,
    /// Kills that were timed to hit the server while it loads its store.
    pub starts: u32,
    /// Acknowledged writes, all of which survived.
    pub acknowledged: u64,
    /// In-flight writes that turned out to be committed.
    pub made: u64,
    /// In-flight writes that turned out not to be committed.
    pub not_made: u64,
    /// Watches that resumed without a gap while the server was running.
    pub resumed: u64,
    /// Watches that resumed without a gap after a kill.
    pub resumed_after_kill: u32,
    /// Watches that got 410 Gone after a kill.
    pub expired_after_kill: u32,
    /// The largest size of the store on disk at the end of a round, in bytes.
    pub disk_bytes: u64,
}

impl Report {
    /// The total number of kills.
    #[must_use]
    pub fn kills(&self) -> u32 {
        self.serving + self.first_starts + self.starts
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} kills: {} while serving, {} while creating the store, {} while loading it",
            self.kills(),
            self.serving,
            self.first_starts,
            self.starts
        )?;
        writeln!(f, "0 of {} acknowledged changes lost", self.acknowledged)?;
        writeln!(f, "in flight: {} committed, {} not committed", self.made, self.not_made)?;
        writeln!(
            f,
            "watches resumed: {} while serving, {} after a kill; {} got 410",
            self.resumed, self.resumed_after_kill, self.expired_after_kill
        )?;
        write!(f, "at most {} kB on disk", self.disk_bytes / 1000)
    }
}

/// Runs the crash test, and calls `after_each` with the statistics after each kill.
///
/// # Errors
///
/// [`Error::Broken`] with the failed check and the location of the server's files. Other errors
/// mean that the test could not be set up.
pub fn run(plan: &Plan, after_each: impl FnMut(&Report)) -> Result<Report, Error> {
    run_with(plan, None, after_each)
}

fn run_with(
    plan: &Plan,
    rewrites: Option<&mut RewriteKills>,
    mut after_each: impl FnMut(&Report),
) -> Result<Report, Error> {
    let rng = SeededRng::new(plan.seed);
    let report = Report::default();
    let mut run = CrashRun { plan, rewrites, rng, start_time: None, report };
    while run.report.kills() < plan.kills {
        run.use_new_store(&mut after_each)?;
    }
    Ok(run.report)
}

struct CrashRun<'a> {
    plan: &'a Plan,
    /// Set if the kills are timed to interrupt rewrites of the store's log.
    rewrites: Option<&'a mut RewriteKills>,
    rng: SeededRng,
    /// How long the last start on a new store took; `None` before the first.
    start_time: Option<Duration>,
    report: Report,
}

impl CrashRun<'_> {
    /// Kills the server while it creates a store, and then some more times on that store. The first
    /// store of a run is created without a kill, to measure how long a start takes.
    fn use_new_store(&mut self, after_each: &mut impl FnMut(&Report)) -> Result<(), Error> {
        let setup = Setup::sled(COMPACTION_INTERVAL);
        let mut folder = Folder::new()?;
        let servers = Servers::new(&self.plan.server, &setup, folder.path())?;
        let done = self.start(servers, setup, after_each).and_then(|mut stage| {
            while self.report.kills() < self.plan.kills {
                self.kill_serving(&mut stage, after_each)?;
                if self.rng.percent(FIRST_STARTS_PERCENT) {
                    break;
                }
            }
            Ok(())
        });
        let kill = self.report.kills();
        let seed = self.plan.seed;
        done.map_err(|why| Error::Broken {
            kill,
            seed,
            why: why.to_string(),
            folder: folder.keep().into(),
        })
    }

    /// A random delay that ends during startup or just after it.
    fn random_startup_delay(&mut self) -> Option<Duration> {
        let micros = u64::try_from(self.start_time?.as_micros()).unwrap_or(u64::MAX);
        Some(Duration::from_micros(self.rng.below(micros + micros / 10 + 1)))
    }

    fn start(
        &mut self,
        servers: Servers,
        setup: Setup,
        after_each: &mut impl FnMut(&Report),
    ) -> Result<Stage, Error> {
        if let Some(after) = self.random_startup_delay() {
            servers.launch().start_and_kill(after)?;
            self.report.first_starts += 1;
            after_each(&self.report);
        }
        let collection = |(at, bytes)| Collection::new(at, Kind::ConfigMap, OBJECTS, bytes);
        let collections = OBJECT_BYTES.into_iter().enumerate().map(collection).collect();
        let begin = now();
        let mut stage =
            Stage::start(servers, Scenario::new(setup, collections, Configuration::default()))?;
        self.start_time = Some(begin.elapsed());
        stage.load()?;
        Ok(stage)
    }

    /// Runs the clients for one round, during which the server is killed and started again.
    fn kill_serving(
        &mut self,
        stage: &mut Stage,
        after_each: &mut impl FnMut(&Report),
    ) -> Result<(), Error> {
        let enough = stage.shared.tally.get(Count::Acknowledged) + 1 + self.rng.below(CHANGES_MAX);
        let later = Duration::from_micros(self.rng.below(LATER_MAX_MICROS));
        let kills_start =
            self.rng.percent(STARTS_PERCENT) && self.report.kills() + 1 < self.plan.kills;
        let while_starting = self.random_startup_delay().filter(|_| kills_start);

        let jobs = (0..OBJECT_BYTES.len()).flat_map(|at| [Job::Write(at), Job::Watch(at)]);
        let clients: Vec<_> =
            jobs.map(|job| Client { job, user: 0, pause: Duration::ZERO }).collect();
        let played = stage.play(&clients, self.rng.below(u64::MAX), |servers, shared| {
            let has_enough = || (shared.tally.get(Count::Acknowledged) >= enough).then_some(());
            poll(CHANGES_WAIT, Duration::from_micros(200), has_enough)
                .ok_or_else(|| server_error("writes are no longer acknowledged"))?;
            if let Some(rewrites) = &mut self.rewrites {
                rewrites.kill(servers, later)?;
                return servers.restart(0, while_starting);
            }
            std::thread::sleep(later);
            servers.kill_and_restart(0, while_starting)
        });

        let findings = stage.take_findings();
        if !findings.is_empty() {
            return Err(server_error(findings.join("\n")));
        }
        played?;

        self.count(stage)?;
        self.report.serving += 1;
        after_each(&self.report);
        if kills_start {
            self.report.starts += 1;
            after_each(&self.report);
        }
        Ok(())
    }

    /// Adds a round's counts to the report. Fails if a watch expired without a kill, or if the
    /// store is too large.
    fn count(&mut self, stage: &Stage) -> Result<(), Error> {
        let report = &mut self.report;
        let tally = stage.shared.tally.take();
        let narrow = |count| u32::try_from(tally.get(count)).unwrap_or(u32::MAX);
        report.acknowledged += tally.get(Count::Acknowledged);
        report.made += tally.get(Count::StoredUnacknowledged);
        report.not_made += tally.get(Count::NotStored);
        report.resumed += tally.get(Count::Resumed);
        report.resumed_after_kill += narrow(Count::ResumedAfterFailure);
        report.expired_after_kill += narrow(Count::ExpiredAfterFailure);

        let store = stage.servers.launch().folder().join("data/objects");
        report.disk_bytes =
            report.disk_bytes.max(usage::folder_bytes(&store).map_err(Error::file(&store))?);
        if tally.get(Count::Expired) > 0 {
            return Err(server_error("a watch expired within seconds, and without a kill"));
        }
        if report.disk_bytes > DISK_BYTES_MAX {
            return Err(server_error(format!("{} bytes on disk", report.disk_bytes)));
        }
        Ok(())
    }
}

fn server_error(why: impl Into<String>) -> Error {
    Error::program("the server", why)
}
