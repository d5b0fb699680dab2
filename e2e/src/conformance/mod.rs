//! `cargo conformance`: checks an API server with the recorded cases and with scenarios.
//!
//! Each case file and each group of scenarios gets a new server, so they run in any order and at
//! the same time. No address or kubeconfig is ever taken from the user.

mod check;
mod difference;
mod junit;
mod overlay;
mod record;
mod recordings;
mod replayed;
mod report;
mod scenarios;
mod subject;

use std::num::NonZeroUsize;

use parking_lot::Mutex;

pub use check::Area;
pub use record::{Summary, record};
pub use report::Report;
pub use subject::{Program, Subject, Version};

use self::recordings::{RECORDINGS, Recording};
use self::scenarios::{GROUPS, Group};
use crate::error::Error;

/// Which checks to run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The areas; all of them if it is empty.
    pub areas: Vec<Area>,
    /// Only checks whose name contains this text.
    pub only: String,
    /// How many servers run at the same time.
    pub jobs: NonZeroUsize,
}

impl Plan {
    fn includes(&self, area: Area) -> bool {
        self.areas.is_empty() || self.areas.contains(&area)
    }

    fn selects(&self, name: &str) -> bool {
        name.contains(&self.only)
    }
}

/// The checks that share one server.
enum Job {
    Replay(&'static Recording),
    Play(&'static Group),
}

/// Runs the checks.
///
/// # Errors
///
/// If this project's data cannot be read, or the plan selects nothing. A server that fails is a
/// result, not an error.
pub fn run(subject: &Subject, plan: &Plan) -> Result<Report, Error> {
    let recordings = RECORDINGS.iter().filter(|recording| plan.includes(recording.area));
    let groups = GROUPS.iter().filter(|group| plan.includes(group.area));
    let jobs: Vec<_> = recordings.map(Job::Replay).chain(groups.map(Job::Play)).collect();
    let results = in_parallel(&jobs, plan.jobs, |job| match job {
        Job::Replay(recording) => replayed::checks(subject, recording, plan),
        Job::Play(group) => group.checks(subject, plan),
    });
    let mut checks = Vec::new();
    for result in results {
        checks.extend(result?);
    }
    if checks.is_empty() {
        let why = format!("no check in the selected areas has {:?} in its name", plan.only);
        return Err(Error::program("--only", why));
    }
    Ok(Report::new(subject.to_string(), checks))
}

/// Applies `work` to the items on several threads. It starts and returns them in their order.
fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    threads: NonZeroUsize,
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let waiting = Mutex::new(items.iter().enumerate());
    let next = || waiting.lock().next();
    let done = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..threads.get().min(items.len()) {
            scope.spawn(|| {
                while let Some((number, item)) = next() {
                    let result = work(item);
                    done.lock().push((number, result));
                }
            });
        }
    });
    let mut done = done.into_inner();
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, result)| result).collect()
}
