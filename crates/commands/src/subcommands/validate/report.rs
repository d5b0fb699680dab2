//! The validation report.

use api::loggable::{HIDDEN, HIDDEN_MESSAGE, may_hold_password};
use api::quote::go_quote;
use kinds::secret_data::SecretDataFault;
use serde::{Serialize, Serializer};

use super::releases::DROPPED;
use super::unrendered::Unrendered;
use crate::subcommands::formats::{self, Annotation, Case, Format, Severity};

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
    /// Why the object was skipped. The JSON report says only that it was.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "serialize_true")]
    pub(super) skipped: Option<SkipReason>,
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

/// Why an object was not checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SkipReason {
    /// `--skip` or `--ignore-missing-schemas` asks for it.
    Flag,
    /// It is not meant for a cluster.
    ToolSettings,
    /// Its `apiVersion` or `kind` is not rendered yet.
    UnrenderedType,
    PatchOfUnknownKind,
}

fn serialize_true<S: Serializer>(_: &impl Sized, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(true)
}

/// One error or warning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(in crate::subcommands) struct Problem {
    /// The reason, as in `details.causes` of a Status, or one that `releases` or `object` defines.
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
    /// The path that decides `line`, if `field` does not have all of it.
    #[serde(skip)]
    pub(super) hidden_path: Option<String>,
    /// `field` and `message` in the words of the server's log, if they may quote too much.
    #[serde(skip)]
    pub(super) loggable: Option<(String, String)>,
}

impl From<SecretDataFault> for Problem {
    fn from(SecretDataFault { field, message, hidden_path }: SecretDataFault) -> Self {
        Self { field, hidden_path: Some(hidden_path), ..Self::whole(message) }
    }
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

    pub(in crate::subcommands) fn whole(message: impl Into<String>) -> Self {
        Self { message: message.into(), ..Self::default() }
    }

    /// A problem that only its message locates. The message is printed as `loggable`.
    pub(super) fn printed_as(message: String, loggable: String) -> Self {
        Self { loggable: Some((String::new(), loggable)), ..Self::whole(message) }
    }

    /// Chooses the wording to print. This comes last, because the server's wording tells problems
    /// apart, and finds their lines.
    pub(super) fn choose_wording(&mut self) {
        if let Some(loggable) = self.loggable.take() {
            (self.field, self.message) = loggable;
        } else if may_hold_password(&self.message) {
            HIDDEN_MESSAGE.clone_into(&mut self.message);
        }
    }

    pub(in crate::subcommands) fn described(&self) -> String {
        match self.field.as_str() {
            "" => format!("{}{}", self.message, self.suffix),
            field => format!("{field}: {}{}", self.message, self.suffix),
        }
    }

    fn annotation(&self, severity: Severity) -> Annotation {
        Annotation { severity, line: self.line, message: self.described(), details: Vec::new() }
    }
}

impl Entry {
    /// An entry for an error about a whole file.
    pub(super) fn of_file(file: &str, message: impl Into<String>) -> Self {
        Self { file: file.to_owned(), errors: vec![Problem::whole(message)], ..Self::default() }
    }

    /// Hides a name that may hold a password. Some kinds allow an `@` in their names.
    pub(super) fn hide_password_in_name(&mut self) {
        let is_invalid = self.errors.iter().any(|error| error.field == "metadata.name");
        if self.name.contains("://") || (is_invalid && may_hold_password(&self.name)) {
            HIDDEN.clone_into(&mut self.name);
        }
    }

    /// Whether the object was passed over although no flag asks for that.
    pub(super) fn is_passed_over(&self) -> bool {
        self.errors.is_empty() && self.skipped.is_some_and(|reason| reason != SkipReason::Flag)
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

    fn case(&self) -> Case {
        let errors = self.errors.iter().map(|error| error.annotation(Severity::Error));
        let warnings = self.warnings.iter().map(|warning| warning.annotation(Severity::Warning));
        Case {
            file: Some(self.file.clone()),
            line: self.line,
            subject: self.object().join(": "),
            is_skipped: self.skipped.is_some(),
            is_unreadable: self.api_version.is_empty() && self.kind.is_empty(),
            annotations: errors.chain(warnings).collect(),
        }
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
        self.objects.iter().all(|entry| entry.errors.is_empty())
    }

    fn summary(&self) -> String {
        let counted =
            |count: usize, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let objects = self.objects.iter().filter(|entry| entry.line.is_some()).count();
        let some = |what, is: fn(&&Entry) -> bool| match self.objects.iter().filter(is).count() {
            0 => String::new(),
            count => format!(", {count} {what}"),
        };
        let skipped = some("skipped", |entry| entry.skipped.is_some());
        let partial = some("checked in part", |entry| entry.unrendered.is_some());
        let errors = self.objects.iter().map(|entry| entry.errors.len()).sum();
        let warnings = match self.objects.iter().map(|entry| entry.warnings.len()).sum() {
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
            counted(errors, "error")
        )
    }

    pub(super) fn render(&self, format: Format) -> String {
        let cases: Vec<Case> = self.objects.iter().map(Entry::case).collect();
        match format {
            Format::Text => {
                let lines = cases.iter().flat_map(Case::text_lines);
                lines.map(|line| line + "\n").chain([self.summary()]).collect()
            }
            Format::Json => formats::json(self),
            Format::Junit => formats::junit("apiserver validate", &cases),
            Format::Github => formats::github(&cases, &self.summary()),
        }
    }
}
