//! `apiserver apf diff`

use std::io::Read;
use std::path::{Path, PathBuf};

use insight::diff::{Location, Report, diff};
use insight::{Configuration, Objects};

use super::cluster::{self, Cluster};
use super::merge::StoredObjects;
use super::source::warn_of_skipped;
use super::{Error, objects, vendor};
use crate::subcommands::Findings;
use crate::subcommands::formats::{self, Annotation, Case, Format, Severity};
use crate::subcommands::inputs::Inputs;

#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(crate) struct Arguments {
    /// The manifests before the change: a file or a directory; - is standard input
    #[arg(value_name = "OLD")]
    old: PathBuf,
    /// The manifests after the change
    #[arg(value_name = "NEW")]
    new: PathBuf,
    /// Exit with 1 if requests enter or leave one of these priority levels, or if it loses over a
    /// tenth of its seats or of its queues' capacity
    #[arg(long, value_name = "LEVEL,...", value_delimiter = ',')]
    fail_on: Vec<String>,
    #[command(flatten)]
    cluster: cluster::Flags,
    /// The output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Error> {
    let Arguments { old, new, fail_on, cluster: flags, output } = arguments;
    let Cluster { base, new: with_shared, server, mut source, .. } =
        flags.read([old, new], stdin)?;
    let base = with_shared.as_ref().unwrap_or(&base).objects();
    let release = flags.emulated_version;

    // NEW is applied after OLD, so a field that only OLD sets is removed.
    let mut stored = StoredObjects::of(base, release);
    let allows_vendor_subjects = !source.unknown_subjects.is_empty();
    let mut load = |path: &Path| {
        let inputs = Inputs { paths: vec![path.to_owned()], recursive: flags.recursive };
        warn_of_skipped(&inputs.skipped_directories());
        objects::load(&inputs, &mut stored, allows_vendor_subjects, stdin)
    };
    // A change may add the first object or remove the last. Two empty sides mean a wrong path.
    let (old, new) = match (load(old), load(new)) {
        (Err(Error::NoObjects { .. }), new) => (Objects::default(), new?),
        (old, Err(Error::NoObjects { .. })) => (old?, Objects::default()),
        (old, new) => (old?, new?),
    };

    let before = Configuration::new(base.with(&old), server);
    let after = Configuration::new(base.without_dropped(&old, &new, release).with(&new), server);
    let report = diff(&before, &after, fail_on)?;

    source.has_manifests = true;
    source.unknown_subjects.extend([&old, &new].into_iter().flat_map(vendor::warnings));
    source.print(*output == Format::Text);

    let text = match output {
        Format::Text => report.to_string(),
        Format::Json => formats::json(&report),
        Format::Junit => formats::junit("apiserver apf diff", &cases(&report)),
        // GitHub shows only a step's first ten annotations, so its log gets the whole report.
        Format::Github => formats::github(&cases(&report)) + &report.to_string(),
    };
    Ok(Findings { text, ok: report.passes() })
}

/// A case for each move and each changed level, or one that passes if there is neither.
fn cases(report: &Report) -> Vec<Case> {
    let mut cases = Vec::new();
    for found in &report.moves {
        let lines = found.failure.iter().cloned().chain(found.details()).collect();
        cases.push(case(found.headline(), found.location.as_ref(), found.failure.is_some(), lines));
    }
    for level in &report.levels {
        let subject = format!("level {}", level.name);
        let lines = level.failure.iter().cloned().chain([level.describe()]).collect();
        cases.push(case(subject, level.location.as_ref(), level.failure.is_some(), lines));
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
        is_skipped: false,
        annotations: vec![Annotation { severity, line, message, details: lines }],
    }
}
