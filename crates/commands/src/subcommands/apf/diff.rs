//! `apiserver apf diff`

use std::io::Read;

use insight::diff::{Location, Report, diff};
use settings::flags::help::CommandHelp as _;

use super::change::{self, Change, Purpose};
use super::{Error, cluster};
use crate::subcommands::Findings;
use crate::subcommands::formats::{self, Annotation, Case, Format, Severity};

const COMMAND: &str = "apiserver apf diff";

/// Show whose requests a change of manifests moves, and which levels get other seats or queues
#[derive(Debug, Clone, PartialEq, clap::Args)]
#[command(example = "apiserver apf diff -R main/apf apf --fail-on exempt,leader-election")]
#[command(common_flags = &["fail-on", "recursive", "context", "base", "output"])]
#[group(skip)]
pub(crate) struct Arguments {
    #[command(flatten)]
    paths: change::Paths,
    /// Exit with 1 if requests enter or leave one of these priority levels, or if it loses seats,
    /// queues or isolation, or its cap changes
    #[arg(long, value_name = "LEVEL,...", value_delimiter = ',')]
    fail_on: Vec<String>,
    #[command(flatten)]
    cluster: cluster::Flags,
    /// The output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    compare(arguments, stdin).inspect_err(|error| error.print_report(COMMAND, arguments.output))
}

fn compare(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    let Arguments { paths, fail_on, cluster, output } = arguments;
    let purpose = if fail_on.is_empty() { Purpose::Diff } else { Purpose::DiffWithFailOn };
    let Change { old, new, source, .. } = change::read(paths, &[], cluster, purpose, stdin)?;
    let report = diff(&old.configuration, &new.configuration, fail_on)?;
    source.print(*output == Format::Text);

    let text = match output {
        Format::Text => report.to_string(),
        Format::Json => formats::json(&report),
        Format::Junit => formats::junit(COMMAND, &cases(&report)),
        // GitHub shows only a step's first ten annotations, so its log gets the whole report.
        Format::Github => formats::github(&cases(&report), &report.to_string()),
    };
    Ok(Findings { text, ok: report.passes() })
}

/// A case for each move and each changed level, or one that passes if there is neither. Levels that
/// hardly change share a case without an annotation.
pub(super) fn cases(report: &Report) -> Vec<Case> {
    let mut cases = Vec::new();
    for found in &report.moves {
        let lines = found.failure.iter().cloned().chain(found.details()).collect();
        cases.push(case(found.headline(), found.location.as_ref(), found.failure.is_some(), lines));
    }
    for level in report.levels.iter().filter(|level| !level.is_minor) {
        let subject = format!("level {}", level.name);
        let lines = level.failure.iter().cloned().chain([level.describe()]).collect();
        cases.push(case(subject, level.location.as_ref(), level.failure.is_some(), lines));
    }
    if report.levels.iter().any(|level| level.is_minor) {
        let subject = "other levels change by under a tenth".to_owned();
        cases.push(Case { subject, ..Case::default() });
    }

    if cases.is_empty() {
        cases
            .push(Case { subject: "no moves and no changed levels".to_owned(), ..Case::default() });
    }
    cases.sort_by(|one, next| one.file.cmp(&next.file));
    cases
}

fn case(subject: String, location: Option<&Location>, fails: bool, mut lines: Vec<String>) -> Case {
    let line = location.map(|location| location.line);
    let severity = if fails { Severity::Error } else { Severity::Notice };
    let message = lines.remove(0);
    Case {
        file: location.map(|location| location.file.clone()),
        line,
        subject,
        annotations: vec![Annotation { severity, line, message, details: lines }],
        ..Case::default()
    }
}
