//! The format of the list of known failures: lines of `file case steps: reason`, with steps such as
//! `3,7-9,cleanup`. `status=400` after the steps means that they get this status code instead of
//! the recorded one.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::{Entry, KnownFailures};
use crate::error::Error;
use crate::replay::StepKey;

/// The highest step number that a range may have.
const MAX_STEP: usize = 100_000;

impl FromStr for KnownFailures {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut entries = Vec::new();
        for (index, line) in text.lines().enumerate() {
            if line.trim().is_empty() || line.starts_with('#') {
                continue;
            }
            entries.push(entry(line).ok_or_else(|| Error::KnownFailures {
                line: index + 1,
                why: format!("{line:?} is not `file case steps: reason`"),
            })?);
        }
        Ok(Self { entries })
    }
}

fn entry(line: &str) -> Option<Entry> {
    let (head, reason) = line.split_once(": ")?;
    let (head, status) = match head.split_once(" status=") {
        Some((head, status)) => (head, Some(status.parse().ok()?)),
        None => (head, None),
    };
    let [file, case, steps] = head.split(' ').collect::<Vec<_>>()[..] else { return None };

    let mut keys = BTreeSet::new();
    for part in steps.split(',') {
        if part == "cleanup" {
            keys.insert(StepKey::Cleanup);
            continue;
        }
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let first = first.parse().ok()?;
        let last = last.parse().ok()?;
        if first > last || last > MAX_STEP {
            return None;
        }
        keys.extend((first..=last).map(StepKey::Step));
    }

    let [file, case, reason] = [file, case, reason].map(str::to_owned);
    Some(Entry { file, case, steps: keys, status, reason })
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = ranges(&self.steps);
        let status = self.status.map(|code| format!(" status={code}")).unwrap_or_default();
        write!(f, "{} {} {steps}{status}: {}", self.file, self.case, self.reason)
    }
}

fn ranges(steps: &BTreeSet<StepKey>) -> String {
    let mut ranges: Vec<(usize, usize)> = Vec::new();
    let mut cleanup = false;
    for step in steps {
        match (step, ranges.last_mut()) {
            (StepKey::Cleanup, _) => cleanup = true,
            (StepKey::Step(number), Some((_, last))) if *last + 1 == *number => *last = *number,
            (StepKey::Step(number), _) => ranges.push((*number, *number)),
        }
    }

    let range = |(first, last): (usize, usize)| {
        if first == last { first.to_string() } else { format!("{first}-{last}") }
    };
    let mut parts: Vec<_> = ranges.into_iter().map(range).collect();
    if cleanup {
        parts.push("cleanup".to_owned());
    }
    parts.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written_again(text: &str) -> Vec<String> {
        text.parse::<KnownFailures>().unwrap().entries.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn entries_round_trip() {
        let lines =
            ["cases/a.json a-case 0,2-4,7,cleanup: needs this: and that", "f c 1 status=400: r"];
        assert_eq!(written_again(&format!("# why\n\n{}\n", lines.join("\n"))), lines);
    }

    #[test]
    fn consecutive_steps_are_written_as_a_range() {
        assert_eq!(written_again("f c 3,1,2,9,9: r"), ["f c 1-3,9: r"]);
    }

    #[test]
    fn an_invalid_line_is_reported_with_its_number() {
        for wrong in ["f c 1", "f c: r", "f c x: r", "f c 3-1: r", "f c 1 2: r", "f c 0-1000000: r"]
        {
            let why = format!("# a\n{wrong}").parse::<KnownFailures>().unwrap_err().to_string();
            assert!(why.starts_with("not-yet-passing.txt:2: "), "{why}");
        }
    }
}
