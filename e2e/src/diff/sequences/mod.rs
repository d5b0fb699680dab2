//! Sends both servers the same sequences of real writes, and compares the responses. After a write
//! that changes the observed object, it also compares the stored object, its Table and usually its
//! watch events.
//!
//! A sequence with a new difference is played again with longer pauses, in case the cause was only
//! that kube-apiserver's informers lagged.

mod converter;
mod observe;
mod player;
mod record;
mod report;
mod respell;
mod scenario;
mod step;

pub use report::Report;

use super::compare::Signature;
use super::pair::Pair;
use super::{Plan, seeds};
use crate::clock::Deadline;
use crate::error::Error;
use crate::rng::SeededRng;
use crate::target::Target;
use player::{Finding, Pace, Player};
use scenario::{Scenarios, Sequence};

/// The flags that both servers need.
pub const FLAGS: [&str; 3] = [
    "--allow-privileged=true",
    "--enable-admission-plugins=NodeRestriction",
    "--api-audiences=api",
];

const DEFAULT_COUNT: usize = 200;

/// Compares two new and disposable servers. `plan.count` counts sequences, and `plan.kinds` names
/// kinds or scenarios.
///
/// # Errors
///
/// If a scenario is malformed or unknown, or a server stops responding.
pub fn run(reference: &Target, candidate: &Target, plan: &Plan) -> Result<Report, Error> {
    let end = plan.time_limit.map(Deadline::after);
    let has_time = || !end.is_some_and(Deadline::passed);
    let mut pair = Pair::connect(reference, candidate)?;
    let versions = pair.versions()?;

    let mut notes = super::Report::new(versions.clone(), plan.seed, Default::default());
    let subjects =
        seeds::gather(&mut pair, &Plan { kinds: Vec::new(), ..plan.clone() }, &mut notes)?;
    let scenarios = Scenarios::load(&subjects, &plan.kinds)?;
    let mut player = Player::new(pair, plan.seed)?;
    let mut rng = SeededRng::new(plan.seed);
    let mut report = Report::new(versions, plan.seed);

    for _ in (0..plan.count.unwrap_or(DEFAULT_COUNT)).take_while(|_| has_time()) {
        let sequence = scenarios.draw(&mut rng)?;
        let mut played = player.play(&sequence, Pace::Fast)?;
        // kube-apiserver's admission reads from informers, which may have been behind.
        if played.findings.iter().any(|found| !report.has_group_for(found)) {
            played = player.play(&sequence, Pace::Slow)?;
            report.not_repeated += usize::from(played.findings.is_empty());
        }
        report.count(&sequence, played);
    }

    for (signature, group) in report.groups.iter_mut().take_while(|_| has_time()) {
        shrink(&mut player, signature, &mut group.sequence, &mut group.finding, plan.shrink_steps)?;
    }
    Ok(report)
}

/// Removes the steps that are not needed to reproduce the difference, in at most `attempts` tries.
fn shrink(
    player: &mut Player,
    signature: &Signature,
    sequence: &mut Sequence,
    finding: &mut Finding,
    attempts: usize,
) -> Result<(), Error> {
    sequence.steps.truncate(finding.step + 1);
    for index in (0..finding.step).rev().take(attempts) {
        let mut shorter = sequence.clone();
        shorter.steps.remove(index);
        let mut findings = player.play(&shorter, Pace::Fast)?.findings.into_iter();
        if let Some(same) = findings.find(|found| found.signature() == *signature) {
            *sequence = shorter;
            *finding = same;
        }
    }
    Ok(())
}
