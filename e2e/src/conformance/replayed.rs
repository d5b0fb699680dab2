//! Replays one case file on a new server, and turns each case into a check.

use std::collections::BTreeSet;

use super::Plan;
use super::check::{Check, Failure, Verdict, describe};
use super::difference;
use super::overlay::Overlay;
use super::recordings::{DEFAULT_VERSION, Origin, Recording, why_it_cannot_run};
use super::subject::Subject;
use crate::binary::home;
use crate::case::Case;
use crate::clock::now;
use crate::error::Error;
use crate::ratchet::{self, Ratchet};
use crate::replay::{Observation, ObservedStep, observe};

pub(super) fn checks(
    subject: &Subject,
    recording: &Recording,
    plan: &Plan,
) -> Result<Vec<Check>, Error> {
    let mut cases = recording.cases(subject)?;
    let is_selected = |case: &Case| plan.selects(&recording.check_name(case));
    let not_run = |cases: &[Case], verdict: &dyn Fn(&Case) -> Verdict| {
        let check =
            |case| Check::not_run(recording.area, recording.check_name(case), verdict(case));
        cases.iter().filter(|case| is_selected(case)).map(check).collect()
    };
    let mut not_recorded = BTreeSet::new();
    if !recording.holds_for(subject) {
        let Some(differences) = Overlay::load(subject.version)?.files.remove(recording.path) else {
            return Ok(not_run(&cases, &|_| {
                Verdict::Skipped(why_not_expected(subject, recording))
            }));
        };
        differences.apply(&mut cases)?;
        not_recorded = differences.not_recorded;
    }
    let obstacle = |case: &Case| {
        let is_unknown = not_recorded.contains(&case.name);
        why_it_cannot_run(subject, case)
            .or_else(|| is_unknown.then(|| why_not_expected(subject, recording)))
    };

    // A case may rely on what the cases before it have left, so those run even if not selected.
    let can_run = |case: &Case| is_selected(case) && obstacle(case).is_none();
    let needed = cases.iter().rposition(can_run).map_or(0, |last| last + 1);
    let skipped = |case: &Case| Verdict::Skipped(obstacle(case).unwrap_or_default());
    if needed == 0 {
        return Ok(not_run(&cases, &skipped));
    }
    let server = match subject.start(recording.setup()?) {
        Ok(server) => server,
        Err(why) => return Ok(not_run(&cases, &|_| Verdict::server_did_not_start(&why))),
    };
    let known = known_differences(subject)?;
    let mut checks = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        let start = now();
        let verdict = if number < needed && obstacle(case).is_none() {
            let observed = observe(&server.target, case, subject.kubectl.as_ref());
            judge(&observed, |step| known.reason(recording.path, &case.name, step.key))
        } else {
            skipped(case)
        };
        if is_selected(case) {
            let name = recording.check_name(case);
            checks.push(Check { area: recording.area, name, verdict, took: now() - start });
        }
    }
    Ok(checks)
}

fn why_not_expected(subject: &Subject, recording: &Recording) -> String {
    match recording.origin {
        Origin::DefaultWithOverlays => {
            format!("not recorded from Kubernetes {}", subject.version)
        }
        Origin::Default => format!("recorded only from Kubernetes {DEFAULT_VERSION}"),
        Origin::Since(first) => format!("holds only for Kubernetes {first} to {DEFAULT_VERSION}"),
        Origin::Removed(_) => format!("Kubernetes {} has no beta flowcontrol API", subject.version),
    }
}

/// The steps in which this project's server is known to differ. No other server is excused.
fn known_differences(subject: &Subject) -> Result<Ratchet, Error> {
    if !subject.is_ours() {
        return Ok(Ratchet::default());
    }
    let read = |path| std::fs::read_to_string(&path).map_err(Error::file(&path));
    let mut list = read(home().join(ratchet::FILE))?;
    let of_version = home().join(format!("data/conformance/{}-{}", subject.version, ratchet::FILE));
    if of_version.is_file() {
        list += &read(of_version)?;
    }
    list.parse()
}

fn judge<'a>(
    observed: &[ObservedStep<'_>],
    known: impl Fn(&ObservedStep<'_>) -> Option<&'a str>,
) -> Verdict {
    let mut failures = Vec::new();
    let mut excuse = None;
    for step in observed {
        let Some(failure) = failure(step) else { continue };
        match known(step).filter(|reason| is_explained(step, reason)) {
            Some(reason) => excuse = Some(reason),
            None => failures.push(failure),
        }
    }
    match excuse {
        _ if !failures.is_empty() => Verdict::Failed(failures),
        Some(reason) => Verdict::Skipped(format!("known difference: {reason}")),
        None => Verdict::Passed,
    }
}

/// A known difference excuses neither a missing response, nor another status code than the
/// recorded one, unless its reason names that code.
fn is_explained(step: &ObservedStep<'_>, reason: &str) -> bool {
    let Observation::Response(actual) = &step.observation else { return false };
    let code = &actual["status"];
    step.expected().is_some_and(|expected| expected["status"] == *code)
        || reason.contains(&format!("get {code}"))
}

/// `None` if the step agrees, or was not reached because an earlier one failed.
fn failure(step: &ObservedStep<'_>) -> Option<Failure> {
    let (expected, actual) = match &step.observation {
        Observation::NotReached => return None,
        Observation::Broken(why) => ("a response".to_owned(), why.clone()),
        Observation::Response(actual) => difference::sides(step.expected()?, actual)?,
    };
    let request = step.sent.as_ref().map_or_else(|| step.label(), describe);
    Some(Failure::new(format!("step {}: {request}", step.key), expected, actual))
}
