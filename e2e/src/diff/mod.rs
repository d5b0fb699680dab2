//! The differential tester: sends the same mutants of valid objects to kube-apiserver (the
//! reference) and to this project's server (the candidate), and reports where they differ.
//!
//! A seed is a valid object, and a mutant is a seed with a few edits. `run` sends mutants as dry
//! runs, after really storing the seed if the operation needs an existing object. A mutant that
//! both servers accept can become a seed. While mutants are compared, neither server runs the
//! ServiceAccount plugin or the controllers of kube-controller-manager.

pub(crate) mod admission;
pub(crate) mod applies;
mod compare;
mod deck;
mod discovery;
mod edit;
mod examples;
mod explore;
pub mod identities;
mod known;
mod manifests;
pub mod metrics;
mod mutate;
pub(crate) mod oracle;
mod pair;
mod patches;
mod record;
mod report;
mod schema;
mod seeds;
pub mod sequences;
mod servers;
mod shrink;
mod trial;
mod values;
pub(crate) mod yaml;

use std::path::PathBuf;
use std::time::Duration;

pub use admission::Reviews;
pub use applies::run as diff_applies;
pub use compare::Class;
pub use oracle::Oracle;
pub use report::{Report, Tally};
pub use servers::{KubeApiserver, launch, launch_for_sequences};

use self::pair::Pair;
use self::seeds::Subject;
use crate::clock::Deadline;
use crate::error::Error;
use crate::target::Target;

/// The share of the time limit for sending mutants. The rest is for shrinking.
const MUTANTS_SHARE: f64 = 0.7;

/// Settings of a differential test.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The seed of the RNG that chooses the mutants.
    pub seed: u64,
    /// Files and folders with more objects to start from.
    pub manifests: Vec<PathBuf>,
    /// The kinds, resources or groups to compare. If empty, all are compared.
    pub kinds: Vec<String>,
    /// The number of mutants. With `None`, runs until every operation has mutated every field.
    pub count: Option<usize>,
    /// How long the run may take.
    pub time_limit: Option<Duration>,
    /// The maximum number of attempts to shrink each difference, besides dropping a mutant's edits.
    pub shrink_steps: usize,
}

/// Compares two servers. Both must be new and disposable: objects are written and deleted.
///
/// # Errors
///
/// If a manifest folder cannot be read, a kind is unknown, or a server stops responding.
pub fn run(reference: &Target, candidate: &Target, plan: &Plan) -> Result<Report, Error> {
    compare_with(reference, candidate, plan, |pair, subjects, end, report| {
        explore::run(pair, subjects, plan, end, report)
    })
}

/// Calls `send` to fill a report until a deadline, and then shrinks the differences that it found.
fn compare_with(
    reference: &Target,
    candidate: &Target,
    plan: &Plan,
    send: impl FnOnce(&mut Pair, Vec<Subject>, Option<Deadline>, &mut Report) -> Result<(), Error>,
) -> Result<Report, Error> {
    let mutants_end = plan.time_limit.map(|limit| Deadline::after(limit.mul_f64(MUTANTS_SHARE)));
    let end = plan.time_limit.map(Deadline::after);
    let mut pair = Pair::connect(reference, candidate)?;
    let versions = pair.versions()?;
    let known = match versions[0] == versions[1] {
        true => known::KnownChanges::default(),
        false => known::KnownChanges::load()?,
    };

    let mut report = Report::new(versions, plan.seed, known);
    let subjects = seeds::gather(&mut pair, plan, &mut report)?;
    send(&mut pair, subjects, mutants_end, &mut report)?;

    // Dropping edits is cheaper than shrinking values, so do it first for all groups, in case time
    // runs out.
    let has_time = |_: &&mut report::Group| !end.is_some_and(Deadline::passed);
    for group in report.groups.values_mut().take_while(has_time) {
        shrink::edits(&mut pair, group)?;
    }
    for group in report.groups.values_mut().take_while(has_time) {
        shrink::values(&mut pair, group, plan.shrink_steps)?;
    }

    pair.clear()?;
    Ok(report)
}
