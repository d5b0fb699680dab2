//! The errors of `apiserver apf`.

use std::io::{self, Write as _};

use api::text::{printable, without_log_commands};

use crate::subcommands::formats::{self, Annotation, Case, Format, Severity};

/// The maximum number of file errors that are listed.
const LISTED_ERRORS_MAX: usize = 20;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("the files have errors")]
    Files(Vec<InputFileError>),
    #[error("{path}: {why}")]
    NoObjects { path: String, why: String },
    #[error("{0}")]
    Usage(&'static str),
    #[error(transparent)]
    Request(#[from] insight::RequestError),
    #[error(transparent)]
    Trace(#[from] insight::trace::TraceError),
    #[error(transparent)]
    Lint(#[from] insight::lint::TooLarge),
    #[error(transparent)]
    Diff(#[from] insight::diff::UnknownLevel),
    #[error(transparent)]
    Check(#[from] insight::check::Error),
    #[error("{0}")]
    Unacceptable(&'static str),
    #[error(transparent)]
    Simulation(#[from] insight::simulate::Error),
    #[error(transparent)]
    Removal(#[from] insight::RemovalError),
    #[error(transparent)]
    Top(#[from] insight::top::QueryError),
    #[error(transparent)]
    Survey(#[from] crate::remote::SurveyError),
    #[error(transparent)]
    Suggestion(#[from] insight::suggest::Error),
    #[error("--seats contradicts the metrics, in which the server has {0} seats")]
    Seats(u64),
}

/// An error in an input file.
#[derive(Debug)]
pub(super) struct InputFileError {
    pub(super) file: String,
    pub(super) line: Option<usize>,
    pub(super) message: String,
}

impl Error {
    pub(super) fn in_file(file: &impl ToString, line: Option<usize>, why: &impl ToString) -> Self {
        Self::Files(vec![InputFileError { file: file.to_string(), line, message: why.to_string() }])
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = match self {
            Self::Files(faults) => {
                faults.iter().take(LISTED_ERRORS_MAX).map(InputFileError::text).collect()
            }
            other => vec![other.to_string()],
        };
        if let Self::Files(faults) = self
            && faults.len() > LISTED_ERRORS_MAX
        {
            lines.push(format!("and {} more", faults.len() - LISTED_ERRORS_MAX));
        }
        lines.iter().map(|line| without_log_commands(&printable(line))).collect()
    }

    /// Prints the error in place of the report of `command`, if a CI system waits for that report.
    pub(super) fn print_report(&self, command: &str, format: Format) {
        let cases = match self {
            Self::Files(faults) => faults.iter().map(InputFileError::case).collect(),
            other => vec![unreadable_case(None, None, other.to_string())],
        };
        let report = match format {
            Format::Junit => formats::junit(command, &cases),
            Format::Github => formats::github(&cases, ""),
            Format::Text | Format::Json => return,
        };
        drop(write!(io::stdout(), "{report}"));
    }
}

impl InputFileError {
    fn case(&self) -> Case {
        unreadable_case(Some(self.file.clone()), self.line, self.message.clone())
    }

    pub(super) fn text(&self) -> String {
        let line = self.line.map(|line| format!(":{line}")).unwrap_or_default();
        format!("{}{line}: {}", self.file, self.message)
    }
}

fn unreadable_case(file: Option<String>, line: Option<usize>, message: String) -> Case {
    Case {
        file,
        line,
        subject: "invalid input".to_owned(),
        is_unreadable: true,
        annotations: vec![Annotation {
            severity: Severity::Error,
            line,
            message,
            details: Vec::new(),
        }],
        ..Case::default()
    }
}
