//! The lint report, and its formatting for a terminal.

use std::fmt;

use api::text::shell_quote;
use serde::Serialize;

use super::{Checked, Rule, Severity};
use crate::text::{count_with_noun, row, write_line, write_table};
use crate::{Origin, Request};

/// The result of linting: the findings, and the seats of each priority level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Report {
    /// Sorted by file and line.
    pub findings: Vec<Finding>,
    /// Sorted by name.
    pub levels: Vec<LevelSeats>,
    /// The result of each expectation of the [`Policy`](super::Policy).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub expectations: Vec<Checked>,
}

/// Something that is wrong with an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Which rule found it.
    pub rule: Rule,
    /// Whether the finding is an error, a warning or a note.
    pub severity: Severity,
    /// The object's file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line of the field, or of its nearest parent if the file omits the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// `FlowSchema` or `PriorityLevelConfiguration`.
    pub kind: &'static str,
    /// The object's name.
    pub name: String,
    /// The field's path.
    pub field: String,
    /// What goes wrong.
    pub message: String,
    /// What to do about it.
    pub fix: String,
    /// A request that shows the problem, for findings about matching.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub witness: Option<Witness>,
    /// Lines that explain why an expectation does not hold.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reason: Vec<String>,
    /// Whether the base alone has this finding, and no manifest defines the object.
    #[serde(skip)]
    pub is_of_base: bool,
}

/// An example request that demonstrates a finding, and how it is classified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The user's name.
    pub user: String,
    /// All the user's groups.
    pub groups: Vec<String>,
    /// The HTTP method.
    pub method: String,
    /// Path and query.
    pub uri: String,
    /// The request's FlowSchema; `None` if the request bypasses flow control.
    pub schema: Option<String>,
    /// The request's priority level; `None` if the request bypasses flow control.
    pub level: Option<String>,
}

/// The seat limits of one priority level, as shown in the lint report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LevelSeats {
    /// The level.
    pub name: String,
    /// The level's `nominalConcurrencyShares`, which determine its part of the server's seats.
    pub shares: u32,
    /// The lower limit: the seats that remain after the level has lent all its lendable seats.
    pub least: u64,
    /// The level's seats on an idle server.
    pub idle: u64,
    /// The level's seats according to its shares.
    pub nominal: u64,
    /// The upper limit: the level's seats after it has borrowed the maximum.
    pub most: u64,
    /// `nominal` before the change; `None` if the level is new.
    pub nominal_before: Option<u64>,
}

/// The object that findings are about.
#[derive(Clone, Copy)]
pub(super) struct LintedObject<'a> {
    pub(super) kind: &'static str,
    pub(super) name: &'a str,
    pub(super) origin: Option<&'a Origin>,
}

pub(super) const SCHEMA: &str = "FlowSchema";
pub(super) const LEVEL: &str = "PriorityLevelConfiguration";

/// The end of the message of `leases-in-bulk`, for one FlowSchema or for several.
pub(super) const LEASES_IN_BULK: &str =
    "lease renewals with all other work: under load the leader loses its lease";

impl LintedObject<'_> {
    pub(super) fn finding(self, rule: Rule, field: &str, message: String, fix: &str) -> Finding {
        Finding {
            rule,
            severity: rule.severity(),
            file: self.origin.map(|origin| origin.file.clone()),
            line: self.origin.map(|origin| (origin.line_of)(field)),
            kind: self.kind,
            name: self.name.to_owned(),
            field: field.to_owned(),
            message,
            fix: fix.to_owned(),
            witness: None,
            reason: Vec::new(),
            is_of_base: false,
        }
    }
}

impl Finding {
    pub(super) fn with_witness(self, witness: impl Into<Option<Witness>>) -> Self {
        Self { witness: witness.into(), ..self }
    }

    /// The lines that follow the message: the witness or the reason, and the fix.
    #[must_use]
    pub fn details(&self) -> Vec<String> {
        let mut lines = self.reason.clone();
        if let Some(witness) = &self.witness {
            lines.push(format!("witness: {}", witness.explain_command_arguments()));
            lines.push(match witness.schema.as_ref().zip(witness.level.as_ref()) {
                Some((schema, level)) => format!("goes to: {schema}, level {level}"),
                None => "goes to: no schema; it bypasses flow control".to_owned(),
            });
        }
        if self.is_of_base {
            lines.push("the base has this finding without your manifests too".to_owned());
        }
        lines.push(format!("fix: {}", self.fix));
        lines
    }
}

impl Report {
    /// Gives `leases-in-bulk` once, because nearly every FlowSchema for a service account has it,
    /// and one earlier FlowSchema can fix them all.
    pub fn merge_leases_in_bulk(&mut self) {
        let in_bulk =
            self.findings.iter().enumerate().filter(|(_, it)| it.rule == Rule::LeasesInBulk);
        let names = Vec::from_iter(in_bulk.clone().map(|(_, finding)| finding.name.as_str()));
        let Some((kept, _)) = in_bulk.min_by_key(|(_, it)| it.is_of_base) else { return };
        if names.len() == 1 {
            return;
        }

        self.findings[kept].message = format!("schemas {} put {LEASES_IN_BULK}", names.join(", "));
        let findings = std::mem::take(&mut self.findings).into_iter().enumerate();
        let findings =
            findings.filter(|(index, it)| *index == kept || it.rule != Rule::LeasesInBulk);
        self.findings = findings.map(|(_, finding)| finding).collect();
    }

    /// Whether there are no errors and no warnings.
    #[must_use]
    pub fn passes(&self) -> bool {
        self.findings.iter().all(|finding| finding.severity == Severity::Note)
    }

    /// Counts the findings and the expectations, as in `1 error, 0 warnings, 2 notes`.
    #[must_use]
    pub fn summary(&self) -> String {
        let nouns =
            [(Severity::Error, "error"), (Severity::Warning, "warning"), (Severity::Note, "note")];
        let counts = nouns.map(|(severity, noun)| {
            let count = self.findings.iter().filter(|it| it.severity == severity).count();
            count_with_noun(count as u64, noun)
        });
        let mut summary = counts.join(", ");
        if !self.expectations.is_empty() {
            let met = self.expectations.iter().filter(|checked| checked.met).count();
            let all = count_with_noun(self.expectations.len() as u64, "expectation");
            summary += &format!("; {met} of {all} met");
        }
        summary
    }
}

impl Witness {
    /// Returns the command-line arguments that make `apf explain` classify this request.
    pub(crate) fn explain_command_arguments(&self) -> String {
        let implied = Request::new(&self.user, &[], "GET", "/").map(|request| request.user.groups);
        let needs_groups = implied.is_ok_and(|implied| implied != self.groups);
        let groups = self.groups.iter().filter(|_| needs_groups);
        let groups = groups.filter(|group| *group != auth::user::AUTHENTICATED_GROUP);
        let groups: String = groups.map(|it| format!(" --as-group {}", shell_quote(it))).collect();
        format!(
            "--as {}{groups} {} {}",
            shell_quote(&self.user),
            self.method,
            shell_quote(&self.uri)
        )
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = self.file.as_ref().zip(self.line).map(|(file, line)| format!("{file}:{line} "));
        let severity = format!("{:?}", self.severity).to_lowercase();
        let place = place.unwrap_or_default();
        let id = self.rule.id();
        write_line(out, &format!("{place}{severity} {id}: {}", self.message))?;
        self.details().iter().try_for_each(|line| write_line(out, &format!("  {line}")))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.findings.iter().try_for_each(|finding| writeln!(out, "{finding}"))?;
        let mut rows = vec![row!["LEVEL", "SHARES", "LEAST", "IDLE", "NOMINAL", ""]];
        rows.extend(self.levels.iter().map(|level| {
            let change = match level.nominal_before {
                None => "(new)".to_owned(),
                Some(before) if before == level.nominal => String::new(),
                Some(before) => format!("(was {before})"),
            };
            row![level.name, level.shares, level.least, level.idle, level.nominal, change]
        }));
        write_table(out, "<>>>><", &rows)?;
        writeln!(out, "\n{}", self.summary())
    }
}
