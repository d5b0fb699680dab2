//! Counts sequences, and keeps one example of each group of equal differences.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use super::player::{Finding, PlayedSequence, SentRequest};
use super::record;
use super::scenario::Sequence;
use crate::case::Body;
use crate::diff::compare::Signature;
use crate::error::Error;

/// The report cuts longer request bodies and values. A saved case has the whole request bodies.
const SHOWN_CHARS: usize = 600;

pub(super) struct Group {
    count: usize,
    pub(super) sequence: Sequence,
    pub(super) finding: Finding,
}

/// The result of a run.
#[derive(Default)]
pub struct Report {
    versions: [String; 2],
    seed: u64,
    sequences: usize,
    /// The number of requests in all sequences, not counting the reads made only for comparison.
    pub steps: usize,
    /// The steps that kube-apiserver accepted.
    pub accepted: usize,
    /// The sequences that differ in a status code, an object, a Table or an event.
    pub differing: usize,
    /// The sequences that differ only in an error's causes or message, or in a warning.
    worded: usize,
    pub(super) not_repeated: usize,
    pub(super) groups: BTreeMap<Signature, Group>,
}

impl Report {
    pub(super) fn new(versions: [String; 2], seed: u64) -> Self {
        Self { versions, seed, ..Self::default() }
    }

    pub(super) fn has_group_for(&self, finding: &Finding) -> bool {
        self.groups.contains_key(&finding.signature())
    }

    pub(super) fn count(
        &mut self,
        sequence: &Sequence,
        PlayedSequence { history, findings }: PlayedSequence,
    ) {
        self.sequences += 1;
        self.steps += history.len();
        self.accepted += history.iter().filter(|sent| (200..300).contains(&sent.code)).count();
        match findings.iter().any(Finding::is_substantial) {
            true => self.differing += 1,
            false => self.worded += usize::from(!findings.is_empty()),
        }
        for finding in findings {
            let group = self.groups.entry(finding.signature());
            group
                .or_insert_with(|| Group { count: 0, sequence: sequence.clone(), finding })
                .count += 1;
        }
    }

    /// Whether the servers agreed in everything.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.groups.is_empty()
    }

    /// Each group with its name and heading.
    fn named_groups(&self) -> impl Iterator<Item = (String, String, &Group)> {
        self.groups.values().zip(1..).map(|(group, number)| {
            let Finding { view, difference, .. } = &group.finding;
            let name = format!("{}-{}-{number}", group.sequence.scenario.to_lowercase(), self.seed);
            let heading = format!("{:?} in {view:?} {}", difference.class, difference.field);
            (name, heading.trim_end().to_owned(), group)
        })
    }

    /// Writes each group as a recorded case, and returns the paths.
    ///
    /// # Errors
    ///
    /// If a file cannot be written.
    pub fn save(&self, folder: &Path) -> Result<Vec<PathBuf>, Error> {
        let cases = self.named_groups().map(|(name, heading, group)| {
            let about = format!("{heading}, as version {} responds", self.versions[0]);
            crate::diff::record::save(folder, &name, &record::case(&name, &about, &group.finding))
        });
        cases.collect()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { versions: [reference, candidate], seed, sequences, steps, accepted, .. } = self;
        writeln!(f, "reference {reference}, candidate {candidate}, seed {seed}")?;
        writeln!(f, "{sequences} sequences with {steps} steps, of which {accepted} were accepted")?;
        writeln!(f, "{} differ in a status code, an object, a Table or an event", self.differing)?;
        writeln!(f, "{} differ only in a message or a warning", self.worded)?;
        writeln!(
            f,
            "{} differed once, and agreed when repeated with longer pauses",
            self.not_repeated
        )?;

        for (name, heading, Group { count, finding, .. }) in self.named_groups() {
            writeln!(f, "\n{name}: {heading}, {count} times")?;
            for SentRequest { request, code, .. } in finding.history.iter().skip(1) {
                write!(f, "  {code} {} {}", request.method, request.path)?;
                request
                    .headers
                    .iter()
                    .flat_map(|(_, value)| value)
                    .try_for_each(|value| write!(f, " {value}"))?;
                match &request.body {
                    Body::Json(body) => writeln!(f, " {:.SHOWN_CHARS$}", body.to_string())?,
                    _ => writeln!(f)?,
                }
            }
            writeln!(f, "  reference: {:.SHOWN_CHARS$}", finding.difference.reference)?;
            writeln!(f, "  candidate: {:.SHOWN_CHARS$}", finding.difference.candidate)?;
        }
        Ok(())
    }
}
