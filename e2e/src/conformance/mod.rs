//! `cargo conformance`: checks an API server with the recorded cases and with scenarios.
//!
//! Each case file and each group of scenarios gets a new server, so they can run in any order and
//! in parallel. The checks never take a server's address or a kubeconfig from the user.

mod check;
mod command;
mod difference;
mod junit;
mod overlay;
mod progress;
mod record;
mod recordings;
mod replayed;
mod report;
mod scenarios;
mod subject;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;

pub use check::Area;
pub use command::Command;
pub use progress::Progress;
pub use record::{Summary, record};
pub use recordings::RECORDED_VERSION;
pub use subject::{Subject, Version};

use self::recordings::Recording;
use self::scenarios::{GROUPS, Group};
use crate::binary::home;
use crate::diff::yaml;
use crate::error::Error;
use crate::harness::in_parallel;

/// Which checks to run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The areas to check. Empty means all areas.
    pub areas: Vec<Area>,
    /// Only checks whose name contains this text.
    pub only: String,
    /// How many servers run at the same time.
    pub jobs: NonZeroUsize,
    /// How long a scenario waits for a controller, a cache or a watch.
    pub patience: Duration,
}

impl Plan {
    /// Whether the area is selected.
    #[must_use]
    pub fn includes(&self, area: Area) -> bool {
        self.areas.is_empty() || self.areas.contains(&area)
    }

    fn selects(&self, name: &str) -> bool {
        name.contains(&self.only)
    }

    /// The case files and the groups of scenarios in the selected areas.
    fn server_jobs(&self) -> Result<Vec<ServerJob>, Error> {
        let recordings = Recording::all()?.into_iter().map(Box::new).map(ServerJob::Replay);
        let jobs = recordings.chain(GROUPS.iter().map(ServerJob::Play));
        Ok(jobs.filter(|job| self.includes(job.area())).collect())
    }

    fn nothing_selected(&self) -> Error {
        let why = format!("no check in the selected areas has {:?} in its name", self.only);
        Error::program("--only", why)
    }
}

/// The checks that share one server.
enum ServerJob {
    Replay(Box<Recording>),
    Play(&'static Group),
}

impl ServerJob {
    fn area(&self) -> Area {
        match self {
            Self::Replay(recording) => recording.notes.area,
            Self::Play(group) => group.area,
        }
    }

    fn check_names(&self) -> Result<Vec<String>, Error> {
        match self {
            Self::Replay(recording) => recording.check_names(),
            Self::Play(group) => group.check_names(),
        }
    }
}

/// The area and the name of each selected check, in the order of the report.
fn list(plan: &Plan) -> Result<Vec<(Area, String)>, Error> {
    let mut checks = Vec::new();
    for job in plan.server_jobs()? {
        let names = job.check_names()?.into_iter().filter(|name| plan.selects(name));
        checks.extend(names.map(|name| (job.area(), name)));
    }
    if checks.is_empty() {
        return Err(plan.nothing_selected());
    }
    checks.sort();
    Ok(checks)
}

/// Runs the checks, and returns whether none failed and at least one passed.
///
/// # Errors
///
/// If the case files or `data/conformance` cannot be read, or the plan selects nothing. A failure
/// of the server is reported as a failed check, not as an error.
pub fn run(subject: &Subject, plan: &Plan, progress: &Arc<Progress>) -> Result<bool, Error> {
    let jobs = plan.server_jobs()?;
    progress.run_and_report(subject.to_string(), || {
        let results = in_parallel(&jobs, plan.jobs.get(), |job| match job {
            ServerJob::Replay(recording) => replayed::check(subject, recording, plan, progress),
            ServerJob::Play(group) => group.check(subject, plan, progress),
        });
        results.into_iter().collect::<Result<(), _>>()?;
        if progress.is_empty() {
            return Err(plan.nothing_selected());
        }
        Ok(())
    })
}

/// Reads a YAML file of `data/conformance`.
fn read_data<T: DeserializeOwned>(name: &str) -> Result<T, Error> {
    let path = home().join(format!("data/conformance/{name}.yaml"));
    let invalid = |why: String| Error::Case { place: path.display().to_string(), why };
    let text = std::fs::read(&path).map_err(Error::file(&path))?;
    let mut documents = yaml::documents(&text).map_err(|why| invalid(why.to_string()))?;
    serde_json::from_value(documents.pop().unwrap_or_default())
        .map_err(|why| invalid(why.to_string()))
}
