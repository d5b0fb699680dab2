//! The list of recorded steps that are known to fail. It may only shrink: a failing step must be
//! listed, and a passing step must not be.

mod format;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::replay::{CaseOutcome, StepKey, StepOutcome, Verdict};
use crate::suite::FileOutcome;

/// The file's name, within this crate.
pub const FILE: &str = "not-yet-passing.txt";

/// The parsed list of known failures.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownFailures {
    entries: Vec<Entry>,
}

/// A line of the form `file case steps: reason`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    file: String,
    case: String,
    steps: BTreeSet<StepKey>,
    status: Option<u16>,
    reason: String,
}

/// A mismatch between a replay and the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Complaint {
    /// Steps fail but are not listed.
    Fails {
        /// The case file.
        file: String,
        /// The name of the case.
        case: String,
        /// A readable description of the unlisted failures.
        details: String,
    },
    /// Steps are listed but pass, or do not exist.
    Stale {
        /// The current line.
        line: String,
        /// The corrected line; `None` if the line should be deleted.
        wanted: Option<String>,
    },
}

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fails { details, .. } => f.write_str(details),
            Self::Stale { line, wanted: None } => {
                write!(f, "these agree now; delete the line from e2e/{FILE}:\n  {line}")
            }
            Self::Stale { line, wanted: Some(wanted) } => {
                write!(f, "some of these agree now; in e2e/{FILE} write\n  {wanted}\nfor\n  {line}")
            }
        }
    }
}

impl KnownFailures {
    /// Compares a run with the list.
    #[must_use]
    pub fn check(&self, outcomes: &[FileOutcome]) -> Vec<Complaint> {
        let mut mismatches = self.unlisted(outcomes);
        for entry in &self.entries {
            let shrunk = entry.shrunk(outcomes);
            if shrunk.as_ref() != Some(entry) {
                let wanted = shrunk.map(|entry| entry.to_string());
                mismatches.push(Complaint::Stale { line: entry.to_string(), wanted });
            }
        }
        mismatches
    }

    /// Why a step is known to fail, and its entry's status code; `None` if it is not listed.
    pub(crate) fn excuse(
        &self,
        file: &str,
        case: &str,
        step: StepKey,
    ) -> Option<(&str, Option<u16>)> {
        self.entries.iter().find_map(|entry| {
            let is_listed = entry.file == file && entry.case == case && entry.steps.contains(&step);
            is_listed.then_some((entry.reason.as_str(), entry.status))
        })
    }

    fn unlisted(&self, outcomes: &[FileOutcome]) -> Vec<Complaint> {
        let mut listed = BTreeMap::<(&str, &str), BTreeSet<StepKey>>::new();
        for entry in &self.entries {
            let steps = listed.entry((&entry.file, &entry.case)).or_default();
            steps.extend(&entry.steps);
        }

        let mut mismatches = Vec::new();
        for file in outcomes {
            for case in &file.cases {
                let listed = listed.get(&(file.file.as_str(), case.name.as_str()));
                let fails = |step: &&StepOutcome| !listed.is_some_and(|l| l.contains(&step.key));
                let steps: Vec<_> = case.failures().filter(fails).cloned().collect();
                if !steps.is_empty() {
                    let case = CaseOutcome { name: case.name.clone(), steps, skipped: false };
                    let details = case.describe(&file.file, false);
                    mismatches.push(Complaint::Fails {
                        file: file.file.clone(),
                        case: case.name,
                        details,
                    });
                }
            }
        }
        mismatches
    }
}

impl Entry {
    /// This entry with only the steps that still fail; `None` if there are none.
    fn shrunk(&self, outcomes: &[FileOutcome]) -> Option<Self> {
        let Some(file) = outcomes.iter().find(|outcome| outcome.file == self.file) else {
            return Some(self.clone());
        };
        let case = file.cases.iter().find(|case| case.name == self.case)?;
        if case.skipped {
            return Some(self.clone());
        }
        let failing = |key: &&StepKey| {
            case.steps.iter().any(|step| step.key == **key && step.verdict != Verdict::Agrees)
        };
        let steps: BTreeSet<_> = self.steps.iter().filter(failing).copied().collect();
        (!steps.is_empty()).then(|| Self { steps, ..self.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(number: usize, verdict: Verdict) -> StepOutcome {
        StepOutcome { key: StepKey::Step(number), label: "GET /x".to_owned(), verdict }
    }

    fn run(skipped: bool) -> Vec<FileOutcome> {
        let steps = vec![
            step(0, Verdict::Agrees),
            step(1, Verdict::Differs("-a\n+b".to_owned())),
            step(2, Verdict::Broken("no".to_owned())),
            step(4, Verdict::NotReached),
        ];
        let steps = if skipped { Vec::new() } else { steps };
        let cases = vec![CaseOutcome { name: "one".to_owned(), steps, skipped }];
        vec![FileOutcome { file: "cases/a.json".to_owned(), cases }]
    }

    fn list(text: &str) -> KnownFailures {
        text.parse().unwrap()
    }

    #[test]
    fn an_accurate_list_has_no_mismatches() {
        assert_eq!(list("cases/a.json one 1-2,4: why").check(&run(false)), []);
        assert_eq!(list("cases/a.json one 1-2: x\ncases/a.json one 4: y").check(&run(false)), []);
    }

    #[test]
    fn a_failing_step_must_be_listed() {
        let mismatches = list("cases/a.json one 1,4: why").check(&run(false));
        let [Complaint::Fails { case, details, .. }] = mismatches.as_slice() else {
            panic!("{mismatches:?}")
        };
        assert_eq!(case, "one");
        assert!(details.contains("step 2 GET /x") && !details.contains("step 1"), "{details}");
    }

    #[test]
    fn an_agreeing_step_must_not_be_listed() {
        let mismatches = list("cases/a.json one 0-2,3,4: why").check(&run(false));
        let [Complaint::Stale { wanted, .. }] = mismatches.as_slice() else {
            panic!("{mismatches:?}")
        };
        assert_eq!(wanted.as_deref(), Some("cases/a.json one 1-2,4: why"));
    }

    #[test]
    fn a_case_that_does_not_exist_must_not_be_listed() {
        let list = list("cases/a.json one 1-2,4: why\ncases/a.json two 0: why");
        let mismatches = list.check(&run(false));
        assert!(
            matches!(mismatches.as_slice(), [Complaint::Stale { wanted: None, line }] if line.contains("two"))
        );
    }

    #[test]
    fn entries_that_were_not_replayed_are_no_mismatch() {
        let list = list("# a\ncases/b.json x 0: why\n\ncases/a.json one 1: why\n");
        assert_eq!(list.check(&run(true)), []);
    }
}
