//! `apiserver apf diff`

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};

use api::quote::go_quote;
use features::Release;
use insight::diff::{Location, Report, diff};
use insight::{Configuration, Entry, ObjectNames, Objects};
use settings::flags::help::CommandHelp as _;
use system::manifests::files::STDIN;

use super::cluster::{self, Cluster};
use super::error::InputFileError;
use super::merge::StoredObjects;
use super::objects::{self, LEVEL, Loaded, SCHEMA};
use super::source::{warn, warn_of_skipped};
use super::{Error, unrendered, vendor};
use crate::subcommands::Findings;
use crate::subcommands::formats::{self, Annotation, Case, Format, Severity};
use crate::subcommands::inputs::Inputs;

const COMMAND: &str = "apiserver apf diff";

/// Show whose requests a change of manifests moves, and which levels get other seats or queues
#[derive(Debug, Clone, PartialEq, clap::Args)]
#[command(example = "apiserver apf diff -R main/apf apf --fail-on exempt,leader-election")]
#[command(common_flags = &["fail-on", "recursive", "context", "base", "output"])]
#[group(skip)]
pub(crate) struct Arguments {
    /// The manifests before the change: a file or a directory; - is standard input
    #[arg(value_name = "OLD")]
    old: PathBuf,
    /// The manifests after the change
    #[arg(value_name = "NEW")]
    new: PathBuf,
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
    let Arguments { old, new, fail_on, cluster: flags, output } = arguments;
    let Cluster { base: dump, new: with_shared, server, mut source, .. } =
        flags.read([old, new], stdin)?;
    let base = with_shared.as_ref().unwrap_or(&dump).objects();
    let release = flags.emulated_version;

    // NEW is applied after OLD, so a field that only OLD sets is removed.
    let mut stored = StoredObjects::of(base, release);
    let allows_vendor_subjects = !source.unknown_subjects.is_empty();
    let mut load = |path: &PathBuf| {
        let inputs = Inputs::as_applied(std::slice::from_ref(path), flags.recursive);
        unrendered::refuse(&inputs)?;
        warn_of_skipped(&inputs.skipped_directories());
        objects::load_valid(&inputs, &mut stored, allows_vendor_subjects, stdin)
    };
    // A change may add the first object or remove the last. Two empty sides mean a wrong path.
    let (old, new) = match (load(old), load(new)) {
        (Err(Error::NoObjects { .. }), new) => (Loaded::default(), new?),
        (old, Err(Error::NoObjects { .. })) => (old?, Loaded::default()),
        (old, new) => (old?, new?),
    };
    let new = new.without_faults()?;

    // Nobody can correct OLD any more, and this change may be its repair.
    let Loaded { objects: old, names, faults } = old;
    for fault in &faults {
        warn(&format!("skipped in OLD: {}", fault.text()));
    }

    let dropped = names.missing_in(&new);
    if !fail_on.is_empty() {
        refuse_stale_dump(dump.objects(), &dropped, release)?;
    }
    let before = Configuration::new(base.with(&old), server);
    let after = Configuration::new(base.without_dropped(&dropped, release).with(&new), server);
    let report = diff(&before, &after, fail_on)?;

    source.has_manifests = true;
    source.unknown_subjects.extend([&old, &new].into_iter().flat_map(vendor::warnings));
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

/// A saved dump would bring a removed object back in each later comparison, and hide other changes
/// behind it. A dump from a pipe is fresh, and the server itself brings default objects back.
fn refuse_stale_dump(dump: &Objects, dropped: &ObjectNames, release: Release) -> Result<(), Error> {
    let remaining = dump.without_dropped(dropped, release);
    let mut faults = stale_entries(SCHEMA, &dropped.schemas, &dump.schemas, &remaining.schemas);
    faults.extend(stale_entries(LEVEL, &dropped.levels, &dump.levels, &remaining.levels));
    if faults.is_empty() { Ok(()) } else { Err(Error::Files(faults)) }
}

fn stale_entries<T>(
    kind: &str,
    dropped: &BTreeSet<String>,
    dump: &BTreeMap<String, Entry<T>>,
    remaining: &BTreeMap<String, Entry<T>>,
) -> Vec<InputFileError> {
    let removed = dropped.iter().filter(|name| !remaining.contains_key(*name));
    let stale = removed.filter_map(|name| {
        let origin = dump.get(name)?.origin.as_ref()?;
        let is_saved = origin.file != STDIN && Path::new(&origin.file).is_file();
        is_saved.then(|| InputFileError {
            file: origin.file.clone(),
            line: Some((origin.line_of)("metadata.name")),
            message: format!(
                "the change removes {kind} {}, but this dump keeps it, and would hide later \
                 changes: remove the object here too, or give a fresh dump with --context or --base -",
                go_quote(name)
            ),
        })
    });
    stale.collect()
}

/// A case for each move and each changed level, or one that passes if there is neither. Levels that
/// hardly change share a case without an annotation.
fn cases(report: &Report) -> Vec<Case> {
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
