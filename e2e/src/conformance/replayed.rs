//! Replays one case file on a new server, and turns each case into a check.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use super::check::{Check, CheckResult, Failure, describe};
use super::difference;
use super::overlay::Overlay;
use super::recordings::{Origin, RECORDED_VERSION, Recording};
use super::subject::Subject;
use super::{Plan, Progress};
use crate::binary::home;
use crate::case::Case;
use crate::error::Error;
use crate::known_failures::{self, KnownFailures};
use crate::replay::{Observation, ObservedStep, observe};

pub(super) fn check(
    subject: &Subject,
    recording: &Recording,
    plan: &Plan,
    progress: &Progress,
) -> Result<(), Error> {
    let mut cases = recording.cases(subject)?;
    let name = |case: &Case| recording.check_name(case);
    if !cases.iter().any(|case| plan.selects(&name(case))) {
        return Ok(());
    }

    let not_recorded = if recording.holds_for(subject) {
        BTreeSet::new()
    } else if let Some(differences) = Overlay::load(subject.version)?.files.remove(&recording.path)
    {
        differences.apply(&mut cases)?;
        differences.not_recorded
    } else {
        cases.iter().map(|case| case.name.clone()).collect()
    };
    let skip_reason = |case: &Case| {
        let is_unknown = not_recorded.contains(&case.name);
        recording
            .skip_reason(subject, case)
            .or_else(|| is_unknown.then(|| why_not_expected(subject, recording)))
    };

    let known = known_differences(subject)?;
    let server = LazyCell::new(|| subject.start(recording.setup));
    let replay = |case: &Case| match &*server {
        Err(why) => CheckResult::server_did_not_start(why),
        Ok(server) => {
            let observed = observe(server.target(), case, subject.kubectl.as_ref());
            judge(&observed, |step| known.excuse(&recording.path, &case.name, step.key))
        }
    };

    // A case may rely on objects that earlier cases have left, so earlier cases run even if they
    // are not selected.
    let last =
        cases.iter().rposition(|case| plan.selects(&name(case)) && skip_reason(case).is_none());
    let (needed, rest) = cases.split_at(last.map_or(0, |last| last + 1));
    let skipped = rest.iter().filter(|case| plan.selects(&name(case)));
    let checks = needed.iter().chain(skipped).map(|case| {
        let decide = || skip_reason(case).map_or_else(|| replay(case), CheckResult::Skipped);
        Check::run(recording.notes.area, name(case), decide)
    });
    progress.add(recording.name(), checks.filter(|check| plan.selects(&check.name)));
    Ok(())
}

fn why_not_expected(subject: &Subject, recording: &Recording) -> String {
    match recording.notes.origin {
        Origin::Default => format!("not recorded from Kubernetes {}", subject.version),
        Origin::Since(first) => format!("holds only for Kubernetes {first} to {RECORDED_VERSION}"),
        Origin::Removed(_) => format!("Kubernetes {} has no beta flowcontrol API", subject.version),
    }
}

/// The steps in which this project's server is known to differ. For other servers there are none.
fn known_differences(subject: &Subject) -> Result<KnownFailures, Error> {
    if !subject.is_ours() {
        return Ok(KnownFailures::default());
    }
    let read = |path| std::fs::read_to_string(&path).map_err(Error::file(&path));
    let mut list = read(home().join(known_failures::FILE))?;
    let of_version =
        home().join(format!("data/conformance/{}-{}", subject.version, known_failures::FILE));
    if of_version.is_file() {
        list += &read(of_version)?;
    }
    list.parse()
}

fn judge<'a>(
    observed: &[ObservedStep<'_>],
    known: impl Fn(&ObservedStep<'_>) -> Option<(&'a str, Option<u16>)>,
) -> CheckResult {
    let mut failures = Vec::new();
    let mut excuse = None;
    for step in observed {
        let Some(failure) = failure(step) else { continue };
        match known(step).filter(|(_, status)| has_status(step, *status)) {
            Some((reason, _)) => excuse = Some(reason),
            None => failures.push(failure),
        }
    }

    match excuse {
        _ if !failures.is_empty() => CheckResult::Failed(failures),
        Some(reason) => CheckResult::Skipped(format!("known difference: {reason}")),
        None => CheckResult::Passed,
    }
}

/// Whether the step got a response with the `listed` status code or, if none is listed, with the
/// recorded one. Only then does a known difference excuse the step.
fn has_status(step: &ObservedStep<'_>, listed: Option<u16>) -> bool {
    let Observation::Response(actual) = &step.observation else { return false };
    match listed {
        Some(status) => actual["status"] == status,
        None => step.expected().is_some_and(|expected| expected["status"] == actual["status"]),
    }
}

/// `None` if the step agrees, or was not reached because an earlier one could not be run.
fn failure(step: &ObservedStep<'_>) -> Option<Failure> {
    let (expected, actual) = match &step.observation {
        Observation::NotReached => return None,
        Observation::Broken(why) => ("a response".to_owned(), why.clone()),
        Observation::Response(actual) => difference::differing_values(step.expected()?, actual)?,
    };
    let request = step.sent.as_ref().map_or_else(|| step.label(), describe);
    Some(Failure::new(format!("step {}: {request}", step.key), expected, actual))
}
