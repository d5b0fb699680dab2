//! The output formats that CI systems read: JSON, JUnit XML and GitHub's annotations.

mod junit;

use api::text::{printable, without_log_commands};
use serde::Serialize;
use system::manifests::files::STDIN;

pub(super) use self::junit::junit;

/// The format of a report that can fail a CI job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Format {
    Text,
    Json,
    Junit,
    Github,
}

/// Something that was checked, such as an object. In JUnit it is a test case.
#[derive(Debug, Default)]
pub(super) struct Case {
    /// The path as given; `-` is standard input. `None` if the subject is in no file.
    pub(super) file: Option<String>,
    /// The line where the subject starts, from 1.
    pub(super) line: Option<usize>,
    /// What was checked, such as `FlowSchema "a"`; empty for a whole file.
    pub(super) subject: String,
    pub(super) is_skipped: bool,
    /// Whether the input could not be checked at all. JUnit calls that an error, not a failure.
    pub(super) is_unreadable: bool,
    pub(super) annotations: Vec<Annotation>,
}

/// A finding about a [`Case`].
#[derive(Debug)]
pub(super) struct Annotation {
    pub(super) severity: Severity,
    /// The line in the case's file, from 1.
    pub(super) line: Option<usize>,
    pub(super) message: String,
    /// Further lines, such as an example or a fix.
    pub(super) details: Vec<String>,
}

/// Only an error fails its case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Severity {
    Error,
    Warning,
    Notice,
}

impl Severity {
    fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Notice => "notice",
        }
    }
}

impl Case {
    /// Formats a position such as `a.yaml:3`; empty without a file.
    fn position(&self, line: Option<usize>) -> String {
        match (&self.file, line) {
            (Some(file), Some(line)) => format!("{file}:{line}"),
            (file, _) => file.clone().unwrap_or_default(),
        }
    }

    fn first_error(&self) -> Option<&Annotation> {
        self.annotations.iter().find(|annotation| annotation.severity == Severity::Error)
    }

    /// The annotations in the `file:line: message` style of compilers, with indented details.
    pub(super) fn text_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for Annotation { severity, line, message, details } in &self.annotations {
            let label = if *severity == Severity::Error { "" } else { severity.name() };
            lines.push(join_parts(&[&self.position(*line), label, &self.subject, message]));
            lines.extend(details.iter().map(|detail| format!("  {}", printable(detail))));
        }
        lines
    }
}

/// Joins the parts that are not empty with colons.
fn join_parts(parts: &[&str]) -> String {
    let parts: Vec<&str> = parts.iter().copied().filter(|part| !part.is_empty()).collect();
    printable(&parts.join(": ")).into_owned()
}

pub(super) fn json(report: &impl Serialize) -> String {
    // Serializing strings, numbers and lists cannot fail.
    serde_json::to_string_pretty(report).unwrap_or_default() + "\n"
}

/// Workflow commands, which GitHub Actions shows as annotations on the lines, and then `log`.
pub(super) fn github(cases: &[Case], log: &str) -> String {
    let commands = cases.iter().flat_map(|case| {
        case.annotations.iter().map(move |annotation| workflow_command(case, annotation))
    });
    without_log_commands(&(commands.collect::<String>() + log))
}

fn workflow_command(case: &Case, annotation: &Annotation) -> String {
    let mut properties = Vec::new();
    if let Some(file) = case.file.as_deref().filter(|file| *file != STDIN) {
        properties.push(format!("file={}", escape_property(file.trim_start_matches("./"))));
        properties.extend(annotation.line.map(|line| format!("line={line}")));
    }
    if !case.subject.is_empty() {
        properties.push(format!("title={}", escape_property(&case.subject)));
    }

    let lines = [&annotation.message].into_iter().chain(&annotation.details);
    let lines: Vec<_> = lines.map(|line| escape_data(line)).collect();
    format!("::{} {}::{}\n", annotation.severity.name(), properties.join(","), lines.join("%0A"))
}

fn escape_data(text: &str) -> String {
    printable(text).replace('%', "%25")
}

fn escape_property(text: &str) -> String {
    escape_data(text).replace(':', "%3A").replace(',', "%2C")
}
