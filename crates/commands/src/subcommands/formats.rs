//! The output formats that CI systems read: JSON, JUnit XML and GitHub's annotations.

use std::io;

use api::text::printable;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};
use serde::Serialize;
use system::manifests::files::STDIN;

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

/// Workflow commands, which GitHub Actions shows as annotations on the lines.
pub(super) fn github(cases: &[Case]) -> String {
    let commands = cases.iter().flat_map(|case| {
        case.annotations.iter().map(move |annotation| workflow_command(case, annotation))
    });
    commands.collect()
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

type Xml = Writer<Vec<u8>>;

/// A test suite for each run of cases in one file. `command` names the whole report, and the suites
/// of cases without a file.
pub(super) fn junit(command: &str, cases: &[Case]) -> String {
    let mut xml = Writer::new_with_indent(Vec::new(), ' ', 2);
    let declaration = xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)));
    let written = declaration.and_then(|()| {
        group(&mut xml, "testsuites", command, cases, |xml| {
            cases.chunk_by(|one, next| one.file == next.file).try_for_each(|cases| {
                let suite = cases[0].file.as_deref().unwrap_or(command);
                group(xml, "testsuite", suite, cases, |xml| {
                    cases.iter().try_for_each(|case| test_case(xml, suite, case))
                })
            })
        })
    });
    // Writing into memory cannot fail.
    drop(written);
    String::from_utf8_lossy(&xml.into_inner()).into_owned() + "\n"
}

fn group(
    xml: &mut Xml,
    element: &str,
    name: &str,
    cases: &[Case],
    content: impl FnOnce(&mut Xml) -> io::Result<()>,
) -> io::Result<()> {
    let failures = cases.iter().filter(|case| case.first_error().is_some()).count();
    let skipped = cases.iter().filter(|case| case.is_skipped).count();
    xml.create_element(element)
        .with_attribute(("name", &*printable(name)))
        .with_attribute(("tests", &*cases.len().to_string()))
        .with_attribute(("failures", &*failures.to_string()))
        .with_attribute(("errors", "0"))
        .with_attribute(("skipped", &*skipped.to_string()))
        .write_inner_content(content)
        .map(drop)
}

fn test_case(xml: &mut Xml, suite: &str, case: &Case) -> io::Result<()> {
    let element = xml
        .create_element("testcase")
        .with_attribute(("name", &*join_parts(&[&case.position(case.line), &case.subject])))
        .with_attribute(("classname", &*printable(suite)));

    let lines = case.text_lines().join("\n");
    let written = match case.first_error() {
        Some(first) => element.write_inner_content(|xml| {
            xml.create_element("failure")
                .with_attribute(("message", &*printable(&first.message)))
                .write_text_content(BytesText::new(&lines))
                .map(drop)
        }),
        None if case.is_skipped => {
            element.write_inner_content(|xml| xml.create_element("skipped").write_empty().map(drop))
        }
        None if lines.is_empty() => element.write_empty(),
        None => element.write_inner_content(|xml| {
            xml.create_element("system-out").write_text_content(BytesText::new(&lines)).map(drop)
        }),
    };
    written.map(drop)
}
