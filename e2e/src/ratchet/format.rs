//! The format of the list of known failures: lines of `file case steps: reason`, with steps such as
//! `3,7-9,cleanup`. `status=400` after the steps means that they get this status code instead of
//! the recorded one.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::{Entry, Line, Ratchet};
use crate::error::Error;
use crate::replay::StepKey;

pub(super) const HEADER: &str = "\
# Steps of recorded cases that do not agree with kube-apiserver yet: `file case steps: reason`.
# This list may only shrink: `cargo run -p e2e -- ratchet` takes out what agrees by now.
";

/// The highest step number that a range may have.
const MAX_STEP: usize = 100_000;

impl FromStr for Ratchet {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let line = |(number, line): (usize, &str)| {
            if line.trim().is_empty() || line.starts_with('#') {
                return Ok(Line::Comment(line.to_owned()));
            }
            let entry = entry(line).ok_or_else(|| Error::Ratchet {
                line: number + 1,
                why: format!("{line:?} is not `file case steps: reason`"),
            });
            Ok(Line::Entry(entry?))
        };
        Ok(Self { lines: text.lines().enumerate().map(line).collect::<Result<_, Error>>()? })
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

impl fmt::Display for Ratchet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| match line {
            Line::Comment(text) => writeln!(f, "{text}"),
            Line::Entry(entry) => writeln!(f, "{entry}"),
        })
    }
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

    #[test]
    fn a_list_round_trips() {
        let text = "# why\n\ncases/a.json a-case 0,2-4,7,cleanup: needs this: and that\nf c 1 status=400: r\n";
        assert_eq!(text.parse::<Ratchet>().unwrap().to_string(), text);
    }

    #[test]
    fn consecutive_steps_are_written_as_a_range() {
        let list: Ratchet = "f c 3,1,2,9,9: r".parse().unwrap();
        assert_eq!(list.to_string(), "f c 1-3,9: r\n");
    }

    #[test]
    fn an_invalid_line_is_reported_with_its_number() {
        for wrong in ["f c 1", "f c: r", "f c x: r", "f c 3-1: r", "f c 1 2: r", "f c 0-1000000: r"]
        {
            let why = format!("# a\n{wrong}").parse::<Ratchet>().unwrap_err().to_string();
            assert!(why.starts_with("not-yet-passing.txt:2: "), "{why}");
        }
    }
}
