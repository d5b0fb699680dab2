//! The validation report and its output formats.

use std::io;

use api::text::printable;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};
use serde::Serialize;
use system::manifests::files::STDIN;
use validation::text::go_quote;

use super::releases::DROPPED;
use super::unrendered::Unrendered;

/// The findings about an object, an unreadable document, a whole file or a flag.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Entry {
    /// The path as given, or the name of a flag; `-` is standard input.
    pub(super) file: String,
    /// The line where the document starts, from 1; absent for a whole file or a flag.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) line: Option<usize>,
    /// The object's index in a List, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) item: Option<usize>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) api_version: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) name: String,
    /// Whether the object was skipped: because of a flag, because it is not meant for a cluster, or
    /// because it is a patch of an unknown kind.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) skipped: bool,
    /// Why the object was checked only in part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unrendered: Option<Unrendered>,
    /// Whether the document does not look like a manifest.
    #[serde(skip)]
    pub(super) is_foreign: bool,
    pub(super) errors: Vec<Problem>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) warnings: Vec<Problem>,
}

/// One error or warning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(in crate::subcommands) struct Problem {
    /// The reason, as in `details.causes` of a Status, or one of the two that `releases` defines.
    /// Empty for other errors, such as those of reading and decoding.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) reason: String,
    /// The field's path; empty if no field is at fault, or if only `message` names the field.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(in crate::subcommands) field: String,
    pub(in crate::subcommands) message: String,
    /// The 1-based line of the field, or of its nearest parent if the field is absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) line: Option<usize>,
    /// The releases that have this finding. Without `--emulated-version`, only a dropped field or
    /// an API version that is not served lists its release.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) versions: Vec<String>,
    /// Text that lists `versions` after `message`, which stays exactly as the server words it.
    #[serde(skip)]
    pub(super) suffix: String,
}

impl Problem {
    /// Whether a validation rule reported this problem, or the API version is not served. False for
    /// decoding errors and dropped fields.
    pub(super) fn is_invalid_value(&self) -> bool {
        !self.reason.is_empty() && self.reason != DROPPED
    }

    /// Whether this error says that CEL rules did not run. It has no distinct reason to match on.
    pub(super) fn is_about_skipped_rules(&self) -> bool {
        self.message.contains("validation rules were not checked")
    }

    /// Whether decoding failed at this malformed value. Compares messages, because the released
    /// `Resource::decode` returns only a string.
    pub(super) fn is_cause_of(&self, decoding_error: &str) -> bool {
        decoding_error.contains(&self.message)
    }

    pub(in crate::subcommands) fn whole(message: impl Into<String>) -> Self {
        Self { message: message.into(), ..Self::default() }
    }

    pub(in crate::subcommands) fn described(&self) -> String {
        match self.field.as_str() {
            "" => format!("{}{}", self.message, self.suffix),
            field => format!("{field}: {}{}", self.message, self.suffix),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Severity {
    Error,
    Warning,
}

impl Entry {
    /// An entry for an error about a whole file.
    pub(super) fn of_file(file: &str, message: impl Into<String>) -> Self {
        Self { file: file.to_owned(), errors: vec![Problem::whole(message)], ..Self::default() }
    }

    /// Formats a position such as `a.yaml:3`.
    fn position(&self, line: Option<usize>) -> String {
        line.map_or_else(|| self.file.clone(), |line| format!("{}:{line}", self.file))
    }

    /// The known parts of the object's label, such as `item 2` and `FlowSchema "x"`.
    fn object(&self) -> Vec<String> {
        let object = match (self.kind.as_str(), self.name.as_str()) {
            ("", _) => None,
            (kind, "") => Some(kind.to_owned()),
            (kind, name) => Some(format!("{kind} {}", go_quote(name))),
        };
        self.item.map(|item| format!("item {item}")).into_iter().chain(object).collect()
    }

    fn findings(&self) -> impl Iterator<Item = (Severity, &Problem)> {
        let errors = self.errors.iter().map(|error| (Severity::Error, error));
        errors.chain(self.warnings.iter().map(|warning| (Severity::Warning, warning)))
    }

    /// Formats a finding on one line, in the `file:line: message` style of compilers.
    fn text(&self, (severity, problem): (Severity, &Problem)) -> String {
        let label = if severity == Severity::Warning { ": warning" } else { "" };
        let parts =
            [vec![self.position(problem.line) + label], self.object(), vec![problem.described()]];
        printable(&parts.concat().join(": ")).into_owned()
    }
}

/// The results for all inputs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    /// The releases that `--emulated-version` names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) versions: Vec<String>,
    pub(super) objects: Vec<Entry>,
    /// The files that were skipped because they are not manifests.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) skipped_files: Vec<String>,
}

impl Report {
    pub(super) fn is_ok(&self) -> bool {
        self.count(Severity::Error) == 0
    }

    fn findings(&self) -> impl Iterator<Item = (&Entry, (Severity, &Problem))> {
        self.objects.iter().flat_map(|entry| entry.findings().map(move |found| (entry, found)))
    }

    fn count(&self, severity: Severity) -> usize {
        self.findings().filter(|(_, found)| found.0 == severity).count()
    }

    fn summary(&self) -> String {
        let counted =
            |count: usize, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let objects = self.objects.iter().filter(|entry| entry.line.is_some()).count();
        let some = |what, is: fn(&&Entry) -> bool| match self.objects.iter().filter(is).count() {
            0 => String::new(),
            count => format!(", {count} {what}"),
        };
        let skipped = some("skipped", |entry| entry.skipped);
        let partial = some("checked in part", |entry| entry.unrendered.is_some());
        let warnings = match self.count(Severity::Warning) {
            0 => String::new(),
            count => format!(", {}", counted(count, "warning")),
        };
        let files = match self.skipped_files.len() {
            0 => String::new(),
            count => format!("; skipped {} without manifests", counted(count, "file")),
        };
        format!(
            "{}, {}{warnings}{skipped}{partial}{files}\n",
            counted(objects, "object"),
            counted(self.count(Severity::Error), "error")
        )
    }

    /// A line for each finding, followed by a summary line.
    pub(super) fn text(&self) -> String {
        self.findings()
            .map(|(entry, found)| entry.text(found) + "\n")
            .chain([self.summary()])
            .collect()
    }

    pub(super) fn json(&self) -> String {
        // Serializing strings, numbers and lists cannot fail.
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// Workflow commands, which GitHub Actions shows as annotations on the lines.
    pub(super) fn github(&self) -> String {
        let data = |text: &str| printable(text).replace('%', "%25");
        let property = |text: &str| data(text).replace(':', "%3A").replace(',', "%2C");
        let annotation = |(entry, (severity, problem)): (&Entry, (Severity, &Problem))| {
            let mut properties = Vec::new();
            if entry.file != STDIN {
                properties.push(format!("file={}", property(entry.file.trim_start_matches("./"))));
                properties.extend(problem.line.map(|line| format!("line={line}")));
            }
            let title = Some(entry.object().join(": ")).filter(|title| !title.is_empty());
            properties.extend(title.map(|title| format!("title={}", property(&title))));
            let command = if severity == Severity::Warning { "warning" } else { "error" };
            format!("::{command} {}::{}\n", properties.join(","), data(&problem.described()))
        };
        self.findings().map(annotation).chain([self.summary()]).collect()
    }

    /// A test suite for each file, and a test case for each object.
    pub(super) fn junit(&self) -> String {
        let mut xml = Writer::new_with_indent(Vec::new(), ' ', 2);
        let declaration = xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)));
        let written = declaration.and_then(|()| {
            group(&mut xml, "testsuites", "apiserver validate", &self.objects, |xml| {
                self.objects.chunk_by(|one, next| one.file == next.file).try_for_each(|entries| {
                    group(xml, "testsuite", &entries[0].file, entries, |xml| {
                        entries.iter().try_for_each(|entry| test_case(xml, entry))
                    })
                })
            })
        });
        // Writing into memory cannot fail.
        drop(written);
        String::from_utf8_lossy(&xml.into_inner()).into_owned() + "\n"
    }
}

type Xml = Writer<Vec<u8>>;

fn group(
    xml: &mut Xml,
    element: &str,
    name: &str,
    entries: &[Entry],
    content: impl FnOnce(&mut Xml) -> io::Result<()>,
) -> io::Result<()> {
    let count =
        |counts: fn(&Entry) -> bool| entries.iter().filter(|it| counts(it)).count().to_string();
    xml.create_element(element)
        .with_attribute(("name", &*printable(name)))
        .with_attribute(("tests", &*count(|_| true)))
        .with_attribute(("failures", &*count(|entry| !entry.errors.is_empty())))
        .with_attribute(("errors", "0"))
        .with_attribute(("skipped", &*count(|entry| entry.skipped)))
        .write_inner_content(content)
        .map(drop)
}

fn test_case(xml: &mut Xml, entry: &Entry) -> io::Result<()> {
    let name = [vec![entry.position(entry.line)], entry.object()].concat().join(": ");
    let case = xml
        .create_element("testcase")
        .with_attribute(("name", &*printable(&name)))
        .with_attribute(("classname", &*printable(&entry.file)));

    let lines: Vec<_> = entry.findings().map(|found| entry.text(found)).collect();
    let lines = lines.join("\n");
    let written = match entry.errors.first() {
        Some(first) => case.write_inner_content(|xml| {
            xml.create_element("failure")
                .with_attribute(("message", &*printable(&first.described())))
                .write_text_content(BytesText::new(&lines))
                .map(drop)
        }),
        None if entry.skipped => {
            case.write_inner_content(|xml| xml.create_element("skipped").write_empty().map(drop))
        }
        None if lines.is_empty() => case.write_empty(),
        None => case.write_inner_content(|xml| {
            xml.create_element("system-out").write_text_content(BytesText::new(&lines)).map(drop)
        }),
    };
    written.map(drop)
}
