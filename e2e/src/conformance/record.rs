//! `--record`: takes the expected responses from a kube-apiserver.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde::Serialize;
use serde_json::Value;

use super::Plan;
use super::difference::{differing_values, without_pointers};
use super::overlay::{Differences, Overlay, Responses};
use super::recordings::{Origin, Recording};
use super::subject::Subject;
use crate::case::Case;
use crate::error::Error;
use crate::harness::{halt_if_interrupted, in_parallel};
use crate::replay::{Observation, StepKey, observe};

/// The outcome of recording each case file.
#[derive(Debug)]
pub struct Summary {
    lines: Vec<String>,
    is_complete: bool,
}

impl Summary {
    /// Whether every file was recorded.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines.join("\n"))
    }
}

/// Records the responses of a kube-apiserver. Case files that were recorded from its Kubernetes
/// version are updated in place. For the files of the recorded version, the differences go into the
/// overlay of the server's version. A file whose recording fails stays unchanged.
///
/// # Errors
///
/// If the server is not kube-apiserver, no file is for its version, or a file cannot be written.
pub fn record(subject: &Subject, plan: &Plan) -> Result<Summary, Error> {
    if !subject.is_go {
        return Err(Error::program("--record", "only kube-apiserver may be recorded"));
    }
    let is_origin = |recording: &Recording| recording.version() == subject.version;
    let recordings: Vec<_> = Recording::all()?
        .into_iter()
        .filter(|recording| plan.includes(recording.notes.area) && plan.selects(&recording.path))
        .filter(|recording| is_origin(recording) || recording.notes.origin == Origin::Default)
        .collect();

    if recordings.is_empty() {
        let why = format!("no selected file is recorded from Kubernetes {}", subject.version);
        return Err(Error::program("--record", why));
    }

    let mut overlay = Overlay::load(subject.version)?;
    let results = in_parallel(&recordings, plan.jobs.get(), |recording| {
        record_file(subject, recording, overlay.files.get(&recording.path))
    });
    halt_if_interrupted();

    let mut summary = Summary { lines: Vec::new(), is_complete: true };
    for (recording, result) in recordings.iter().zip(results) {
        let outcome = match result {
            Err(why) => {
                summary.is_complete = false;
                format!("NOT RECORDED: {why}")
            }
            Ok((new, note)) if is_origin(recording) => {
                save_in_file(&recording.file(), new.responses)? + &note
            }
            Ok((new, note)) => save_in_overlay(subject, recording, &mut overlay, new)? + &note,
        };
        summary.lines.push(format!("{}: {outcome}", recording.path));
    }
    Ok(summary)
}

/// Records the cases that can run, and keeps the `earlier` responses of the skipped cases. Also
/// returns a note on the skipped cases.
fn record_file(
    subject: &Subject,
    recording: &Recording,
    earlier: Option<&Differences>,
) -> Result<(Differences, String), Error> {
    let (cases, skipped): (Vec<_>, Vec<_>) = recording
        .cases(subject)?
        .into_iter()
        .partition(|case| recording.skip_reason(subject, case).is_none());
    let earlier_responses = earlier.map(|earlier| earlier.responses.clone()).unwrap_or_default();
    let (kept, replaced): (Responses, Responses) = earlier_responses
        .into_iter()
        .partition(|(name, _)| skipped.iter().any(|case| case.name == *name));
    let mut responses = confirmed_differences(subject, recording, &cases, &replaced)?;
    responses.extend(kept);

    let note = match skipped.first().and_then(|case| recording.skip_reason(subject, case)) {
        Some(why) => format!("; skipped {} of its cases: {why}", skipped.len()),
        None => String::new(),
    };
    let never_ran =
        |name: &String| earlier.is_none_or(|earlier| earlier.not_recorded.contains(name));
    let not_recorded = skipped.into_iter().map(|case| case.name).filter(never_ran).collect();
    let recorded_from = subject.git_version.clone();
    Ok((Differences { recorded_from, not_recorded, responses }, note))
}

/// The responses that differ from the case file. Unless they equal the `earlier` ones, a second
/// new server must confirm them, so that a response that depends on timing is not recorded.
fn confirmed_differences(
    subject: &Subject,
    recording: &Recording,
    cases: &[Case],
    earlier: &Responses,
) -> Result<Responses, Error> {
    let first = differences(subject, recording, cases)?;
    if first == *earlier {
        return Ok(first);
    }

    let second = differences(subject, recording, cases)?;
    for case in cases {
        for (number, step) in case.steps.iter().enumerate() {
            let [one, other] = [&first, &second].map(|responses| {
                responses
                    .get(&case.name)
                    .and_then(|steps| steps.get(&number))
                    .or(step.expect.as_ref())
            });
            if let Some((one, other)) =
                one.zip(other).and_then(|(one, other)| differing_values(one, other))
            {
                let why = format!("two servers responded differently\n{one}\n{other}");
                return Err(Error::program(format!("{}, step {number}", case.name), why));
            }
        }
    }
    Ok(first)
}

fn differences(
    subject: &Subject,
    recording: &Recording,
    cases: &[Case],
) -> Result<Responses, Error> {
    let server = subject.start(recording.setup)?;
    let mut responses = Responses::new();

    for case in cases {
        for step in observe(server.target(), case, subject.kubectl.as_ref()) {
            match (&step.observation, step.key) {
                (Observation::Broken(why), key) => {
                    return Err(Error::program(format!("{}, step {key}", case.name), why));
                }
                (Observation::Response(response), StepKey::Step(number))
                    if step
                        .expected()
                        .is_some_and(|expected| differing_values(expected, response).is_some()) =>
                {
                    let mut response = without_pointers(response);
                    response.sort_all_objects();
                    responses.entry(case.name.clone()).or_default().insert(number, response);
                }
                _ => {}
            }
        }
    }
    Ok(responses)
}

fn count(responses: &Responses) -> usize {
    responses.values().map(BTreeMap::len).sum()
}

fn save_in_file(path: &Path, responses: Responses) -> Result<String, Error> {
    let changed = count(&responses);
    if changed == 0 {
        return Ok("unchanged".to_owned());
    }

    let text = std::fs::read(path).map_err(Error::file(path))?;
    let mut document: Value = serde_json::from_slice(&text)
        .map_err(|why| Error::Case { place: path.display().to_string(), why: why.to_string() })?;
    for (name, steps) in responses {
        let mut cases = document.as_array_mut().into_iter().flatten();
        let Some(case) = cases.find(|case| case["name"] == name.as_str()) else { continue };
        for (number, response) in steps {
            if let Some(expected) = case.pointer_mut(&format!("/steps/{number}/expect")) {
                *expected = response;
            }
        }
    }

    write_json(path, &document)?;
    Ok(format!("{changed} responses changed"))
}

fn save_in_overlay(
    subject: &Subject,
    recording: &Recording,
    overlay: &mut Overlay,
    new: Differences,
) -> Result<String, Error> {
    let differing =
        format!("{} responses differ from {}", count(&new.responses), recording.version());
    if overlay.files.get(&recording.path) == Some(&new) {
        return Ok(format!("unchanged; {differing}"));
    }
    overlay.files.insert(recording.path.clone(), new);
    write_json(&Overlay::file(subject.version), overlay)?;
    Ok(format!("recorded; {differing}"))
}

/// Replaces a file atomically, with JSON that is indented as in the case files.
fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let write = || {
        let mut text = Vec::new();
        let format = serde_json::ser::PrettyFormatter::with_indent(b" ");
        value.serialize(&mut serde_json::Serializer::with_formatter(&mut text, format))?;
        text.push(b'\n');
        let temporary = path.with_extension("tmp");
        std::fs::write(&temporary, text)?;
        std::fs::rename(temporary, path)
    };
    write().map_err(Error::file(path))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn recording_replaces_only_the_responses_that_changed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.json");
        let file = |second: u16| {
            let steps =
                [200, second].map(|status| json!({"path": "/", "expect": {"status": status}}));
            json!([{"name": "other", "steps": []}, {"name": "one", "steps": steps}])
        };
        std::fs::write(&path, file(200).to_string()).unwrap();
        assert_eq!(save_in_file(&path, Responses::new()).unwrap(), "unchanged");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), file(200).to_string());

        let responses = Responses::from([("one".into(), [(1, json!({"status": 404}))].into())]);
        assert_eq!(save_in_file(&path, responses).unwrap(), "1 responses changed");
        let written: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        assert_eq!(written, file(404));
    }
}
