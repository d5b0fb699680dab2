//! What the user expects of a configuration: that a request reaches a level, or that a level keeps
//! its seats.

use serde::Serialize;
use serde_json::Value;

use super::report::{LEVEL, LintedObject};
use super::{Finding, Rule};
use crate::explain::{self, Explanation, Verdict};
use crate::field_reader::{FieldError, FieldReader};
use crate::request::describe;
use crate::text::count_with_noun;
use crate::{Configuration, Metrics, Request};

const REQUEST_FIELDS: [&str; 3] = ["as", "groups", "request"];
/// A reason lists at most this many FlowSchemas of the expected level.
const LISTED_SCHEMAS_MAX: usize = 5;

/// One entry of a file for `apf lint --expect`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expectation {
    file: String,
    line: usize,
    /// The entry's path in its file, such as `[0]`.
    path: String,
    level: String,
    claim: Claim,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Claim {
    Receives(Box<Request>),
    /// The level has at least this many seats, even when it has lent all that it may.
    KeepsSeats(u64),
}

/// Whether an expectation holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Checked {
    /// The expectation as a sentence, such as `level a keeps 5 seats`.
    pub expectation: String,
    /// The file that states it.
    pub file: String,
    /// Its line in that file.
    pub line: usize,
    /// Whether it holds. If not, a finding says why.
    pub met: bool,
}

impl Expectation {
    /// Reads the list that `docs/reference/apf.md` describes. `line_of` maps a path such as `[0]`
    /// to its line in `file`.
    ///
    /// # Errors
    ///
    /// [`FieldError`] for the first field that is wrong.
    pub fn list_from_json(
        document: &Value,
        file: &str,
        line_of: &dyn Fn(&str) -> usize,
    ) -> Result<Vec<Self>, FieldError> {
        let Some(entries) = document.as_array().filter(|entries| !entries.is_empty()) else {
            let problem = "must be a list of entries such as {level: leader-election, seats: 20}";
            return Err(FieldError { field: String::new(), problem: problem.to_owned() });
        };

        let known = [&REQUEST_FIELDS[..], &["level", "seats"]].concat();
        let mut expectations = Vec::new();
        for (number, entry) in entries.iter().enumerate() {
            let path = format!("[{number}]");
            let fields = FieldReader::new(path.clone(), entry, &known)?;
            let has_request = REQUEST_FIELDS.iter().any(|name| fields.has(name));
            let claim = match (has_request, fields.has("seats")) {
                (true, false) => Claim::Receives(Box::new(fields.request()?)),
                (false, true) => Claim::KeepsSeats(fields.required("seats")?),
                _ => return Err(fields.error("", &"needs either as and request, or seats")),
            };
            let level = fields.required("level")?;
            expectations.push(Self {
                file: file.to_owned(),
                line: line_of(&path),
                path,
                level,
                claim,
            });
        }
        Ok(expectations)
    }

    /// Adds a finding if the expectation does not hold.
    pub(super) fn check(
        &self,
        configuration: &Configuration,
        findings: &mut Vec<Finding>,
    ) -> Checked {
        let level = &self.level;
        let (expectation, finding) = match &self.claim {
            Claim::Receives(request) => (
                format!(
                    "{} reaches level {level} ({})",
                    request.user.name,
                    describe(&request.info)
                ),
                self.check_request(configuration, request),
            ),
            Claim::KeepsSeats(seats) => (
                format!("level {level} keeps {}", count_with_noun(*seats, "seat")),
                self.check_seats(configuration, *seats),
            ),
        };
        let met = finding.is_none();
        findings.extend(finding);
        Checked { expectation, file: self.file.clone(), line: self.line, met }
    }

    fn check_request(&self, configuration: &Configuration, request: &Request) -> Option<Finding> {
        let explanation = explain::request(configuration, &Metrics::default(), request);
        let reached = &explanation.placement.as_ref()?.level;
        let level = &self.level;
        if reached == level {
            return None;
        }

        let Explanation { user, request, .. } = &explanation;
        let message = format!("{user} reaches level {reached}, not {level} ({request})");
        let mut reason = reason_for_missing(level, &explanation);
        if !configuration.seating.levels().contains_key(level) {
            reason.push(format!("level {level} does not exist"));
        }
        Some(Finding {
            reason,
            ..self.finding(message, "correct the FlowSchemas, or the expectation")
        })
    }

    fn check_seats(&self, configuration: &Configuration, seats: u64) -> Option<Finding> {
        let name = &self.level;
        let Some(level) = configuration.seating.levels().get(name) else {
            let message = format!("level {name} does not exist");
            return Some(self.finding(message, "create the level, or correct the expectation"));
        };
        if level.limits.min >= seats {
            return None;
        }

        let kept = count_with_noun(level.limits.min, "seat");
        let message = format!("level {name} keeps {kept}, not {seats}");
        let reason = vec![format!(
            "with {} it has {} of the server's {} seats, and may lend {} of them",
            count_with_noun(level.spec.nominal_concurrency_shares, "share"),
            level.limits.nominal,
            configuration.server.seats,
            level.limits.nominal - level.limits.min,
        )];
        let fix = "give it more shares, let it lend less, or correct the expectation";
        Some(Finding { reason, ..self.finding(message, fix) })
    }

    fn finding(&self, message: String, fix: &str) -> Finding {
        let about = LintedObject { kind: LEVEL, name: &self.level, origin: None };
        let finding = about.finding(Rule::UnmetExpectation, &self.path, message, fix);
        Finding { file: Some(self.file.clone()), line: Some(self.line), ..finding }
    }
}

/// What `explain` says about the FlowSchema that takes the request, and about those of `level`.
fn reason_for_missing(level: &str, explanation: &Explanation) -> Vec<String> {
    let winner = explanation.attempts.iter().filter(|attempt| attempt.verdict == Verdict::Match);
    let mut expected =
        Vec::from_iter(explanation.attempts.iter().filter(|attempt| attempt.level == level));
    expected.sort_by_key(|attempt| attempt.verdict == Verdict::OtherSubjects);

    let mut lines = vec![format!("as {}, in {}", explanation.user, explanation.groups.join(", "))];
    for attempt in winner.chain(expected.iter().copied().take(LISTED_SCHEMAS_MAX)) {
        let verdict = attempt.describe_verdict();
        lines.push(format!("{} ({}): {verdict}", attempt.schema, attempt.precedence));
    }
    if expected.is_empty() {
        lines.push(format!("no FlowSchema refers to level {level}"));
    }
    lines
}
