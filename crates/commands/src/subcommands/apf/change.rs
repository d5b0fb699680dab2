//! Reads the manifests before and after a change, for `diff` and `check`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use api::quote::go_quote;
use features::Release;
use insight::check::Side;
use insight::lint::ServiceAccounts;
use insight::{Configuration, Entry, ObjectNames, Objects};
use system::manifests::documents::Text;
use system::manifests::files::STDIN;

use super::cluster::{self, Cluster};
use super::error::InputFileError;
use super::merge::StoredObjects;
use super::objects::{self, LEVEL, Loaded, SCHEMA};
use super::source::{Source, warn, warn_of_skipped};
use super::{Error, unrendered, vendor};
use crate::subcommands::inputs::{Input, InputError, Inputs};

const SERVICE_ACCOUNT: &str = "ServiceAccount";

#[derive(Debug, Clone, PartialEq, clap::Args)]
#[group(skip)]
pub(super) struct Paths {
    /// The manifests before the change: a file or a directory; - is standard input
    #[arg(value_name = "OLD")]
    old: PathBuf,
    /// The manifests after the change
    #[arg(value_name = "NEW")]
    new: PathBuf,
}

/// The command that reads a change. The last two are gates, which refuse input that could hide a
/// part of the change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Diff,
    DiffWithFailOn,
    Check,
}

pub(super) struct Change {
    /// The cluster without any manifests.
    pub(super) base: Configuration,
    pub(super) old: Side,
    pub(super) new: Side,
    pub(super) source: Source,
}

/// Reads both sides. `others` are the command's other input files.
pub(super) fn read(
    paths: &Paths,
    others: &[PathBuf],
    flags: &cluster::Flags,
    purpose: Purpose,
    stdin: &mut dyn Read,
) -> Result<Change, Error> {
    let paths = [&paths.old, &paths.new];
    let [old, new] =
        paths.map(|path| Inputs::as_applied(std::slice::from_ref(path), flags.recursive));
    if purpose != Purpose::Diff {
        unrendered::refuse_all(&Inputs::as_applied(&flags.filename, flags.recursive))?;
    }
    let Cluster { base: dump, new: with_shared, server, mut source, .. } =
        flags.read(paths.into_iter().chain(others), stdin)?;
    purpose.refuse_unrendered(&old, &new)?;
    let base = with_shared.as_ref().unwrap_or(&dump).objects();
    let release = flags.emulated_version;

    // NEW is applied after OLD, so a field that only OLD sets is removed.
    let mut stored = StoredObjects::of(base, release);
    let allows_vendor_subjects = !source.unknown_subjects.is_empty();
    let [(old, old_accounts), (new, new_accounts)] = [old, new].map(|inputs| {
        warn_of_skipped(&inputs.skipped_directories());
        let files = inputs.read(stdin);
        let loaded = objects::load_valid(&inputs, &files, &mut stored, allows_vendor_subjects);
        match purpose {
            Purpose::Check => (missing_as_empty(&files).and(loaded), service_accounts(&files)),
            Purpose::Diff | Purpose::DiffWithFailOn => (loaded, ServiceAccounts::default()),
        }
    });

    // A change may add the first object or remove the last. Two empty sides mean a wrong path.
    let (old, new) = match (old, new) {
        (Err(Error::NoObjects { .. }), Err(Error::NoObjects { path, why })) => {
            let why = format!("{why}, and OLD has no flow control object either");
            return Err(Error::NoObjects { path, why });
        }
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
    if purpose != Purpose::Diff {
        refuse_stale_dump(dump.objects(), &dropped, release)?;
    }
    let before = Configuration::new(base.with(&old), server);
    let after = Configuration::new(base.without_dropped(&dropped, release).with(&new), server);

    source.has_manifests = true;
    source.unknown_subjects.extend([&old, &new].into_iter().flat_map(vendor::warnings));
    Ok(Change {
        base: dump,
        old: Side { manifests: old, accounts: old_accounts, configuration: before },
        new: Side { manifests: new, accounts: new_accounts, configuration: after },
        source,
    })
}

impl Purpose {
    fn refuse_unrendered(self, old: &Inputs, new: &Inputs) -> Result<(), Error> {
        match self {
            Self::Diff => [old, new].into_iter().try_for_each(unrendered::refuse_if_relevant),
            Self::DiffWithFailOn => [old, new].into_iter().try_for_each(unrendered::refuse_all),
            Self::Check => {
                // The change may be the repair of a target branch that does not render.
                unrendered::tolerate(old);
                unrendered::refuse_all(new)
            }
        }
    }
}

/// Git keeps no empty directory, so one that has lost its last file is missing.
fn missing_as_empty(files: &[Input]) -> Result<(), Error> {
    match files {
        [Input { name, directory: None, bytes: Err(InputError::Unreadable(why)) }]
            if why.kind() == ErrorKind::NotFound =>
        {
            warn(&format!("{name} does not exist, so it has no objects"));
            Err(Error::NoObjects { path: name.clone(), why: why.to_string() })
        }
        _ => Ok(()),
    }
}

/// Only the names matter, so nothing is validated.
fn service_accounts(files: &[Input]) -> ServiceAccounts {
    let mut accounts = ServiceAccounts::default();
    for bytes in files.iter().flat_map(|file| &file.bytes) {
        let text = Text::new(bytes);
        let documents = text.documents_where(|source| source.contains(SERVICE_ACCOUNT));
        let trees = documents.filter_map(|document| document.content.ok());
        for object in trees.flat_map(system::manifests::objects::of) {
            if (object.api_version(), object.kind()) == ("v1", SERVICE_ACCOUNT)
                && let Some(metadata) = object.tree.member("metadata")
                && let Some(name) = metadata.text_member("name")
            {
                accounts.add(metadata.text_member("namespace").unwrap_or_default(), name);
            }
        }
    }
    accounts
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
