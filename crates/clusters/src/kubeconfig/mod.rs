//! Adds a cluster to the user's kubeconfig and removes it. `view` computes which cluster kubectl
//! would use after a change. `entries` says which entries are ours, `text` changes only their
//! lines, and `file` locks and replaces the file.

mod entries;
mod error;
mod file;
mod paths;
mod signals;
mod source;
mod text;
mod view;

use std::path::{Path, PathBuf};

pub(super) use self::entries::Entries;
use self::entries::EntryOwner;
pub use self::entries::Unique;
pub(super) use self::error::Error;
use self::file::Locked;
pub(super) use self::paths::Files;
use self::source::KubeconfigFile;
use self::text::CURRENT;
pub use self::text::{KubeconfigText, KubeconfigTextError};
use self::view::{Destination, MergedKubeconfigs};
use super::notes::{self, Note};

/// Fails if the target, or a file that kubectl merges with it, has an entry with this name or
/// cannot be read.
pub(super) fn check_name(files: &Files, name: &str) -> Result<(), Error> {
    MergedKubeconfigs::read(&files.merged_with(&files.target))?.check_name(&Entries::planned(name))
}

/// Fails if [`add`] would fail for a new cluster of this name. Changes nothing.
pub(super) fn check_add(files: &Files, name: &str) -> Result<(), Error> {
    let (_, changed) = plan_add(files, &Entries::planned(name))?;
    file::check_replace(&files.target, &changed.into_text()?)
}

/// Adds or restores the entries in the target, and makes their context current.
pub(super) fn add(files: &Files, entries: &Entries) -> Result<(), Error> {
    let locked = Locked::new(&files.target)?;
    let (after, changed) = plan_add(files, entries)?;
    locked.replace(&changed.into_text()?)?;
    // Printed even with `--quiet`, because the next kubectl command would not reach this cluster.
    if files.is_target_unread {
        notes::print("WARNING: kubectl reads no kubeconfig, because KUBECONFIG names no file");
    } else if after.destination(entries) != Destination::Ours
        && let Some((other, _)) = after.current()
    {
        notes::print(&format!(
            "WARNING: kubectl still uses the current context of {}, which comes first in KUBECONFIG",
            other.display()
        ));
    }
    Ok(())
}

/// Returns what kubectl will see, and the changed target.
fn plan_add(
    files: &Files,
    entries: &Entries,
) -> Result<(MergedKubeconfigs, KubeconfigFile), Error> {
    let mut target = KubeconfigFile::read(&files.target)?;
    let before = MergedKubeconfigs::read(&files.merged_with(&files.target))?.with(&target);
    before.check_name(entries)?;
    entries.put_into(&mut target);
    Ok((before.with(&target), target))
}

pub(super) fn has(path: &Path, entries: &Entries) -> bool {
    KubeconfigFile::read(path).is_ok_and(|source| entries.owners(&source).contains(&EntryOwner::We))
}

/// Removes the entries that are still ours. Each item of `lists` is a list of kubeconfigs that
/// kubectl may merge, and includes `path`.
pub(super) fn remove(
    path: &Path,
    entries: &Entries,
    lists: &[Vec<PathBuf>],
    note: Note<'_>,
) -> Result<(), Error> {
    if !path.parent().is_some_and(Path::exists) {
        return Ok(());
    }
    for list in lists {
        avoid_switch_to_hidden_cluster(path, entries, list, note)?;
    }

    // Lock even if the file is missing, because locking removes a killed command's leftovers.
    let locked = match Locked::new(path) {
        Err(_) if path.try_exists().is_ok() && !path.is_file() => return Ok(()),
        locked => locked?,
    };
    let mut source = KubeconfigFile::read(path)?;

    let name = &entries.name;
    if entries.owners(&source).contains(&EntryOwner::Other) {
        note(&format!("Entries {name:?} in {} were changed, and stay.", path.display()));
    }
    if !entries.take_from(&mut source) {
        return Ok(());
    }

    if source.document.current() == name {
        let mut cleared = source.clone();
        cleared.document.set(CURRENT, "");
        // If `current-context` is empty in this file, kubectl uses that of the next file.
        let is_harmless = |before: MergedKubeconfigs| {
            let after = before.with(&cleared);
            after.has_no_current_but(name)
                && before.destination(entries).may_become(&after.destination(entries))
        };
        if lists.iter().all(|list| MergedKubeconfigs::read(list).is_ok_and(is_harmless)) {
            source = cleared;
        } else {
            note(&format!(
                "The current context of {} still names {name:?}, or kubectl might switch clusters.",
                path.display()
            ));
        }
    }

    locked.replace(&source.into_text()?)
}

/// Our entries in `path` may hide another cluster's entries of the same name in a later file. If
/// removing ours would send kubectl to that cluster, sets `current-context` to an undefined name.
fn avoid_switch_to_hidden_cluster(
    path: &Path,
    entries: &Entries,
    list: &[PathBuf],
    note: Note<'_>,
) -> Result<(), Error> {
    let (before, Ok(mut source)) =
        (MergedKubeconfigs::of_readable(list), KubeconfigFile::read(path))
    else {
        return Ok(());
    };

    entries.take_from(&mut source);
    let from = before.destination(entries);
    let to = before.with(&source).destination(entries);
    let is_switch = to != Destination::Nowhere && !from.may_become(&to);
    let Some((deciding, current)) = before.current().filter(|_| is_switch) else { return Ok(()) };

    let locked = Locked::new(deciding)?;
    let mut source = KubeconfigFile::read(deciding)?;
    if source.document.current() != current {
        return Ok(());
    }
    source.document.set(CURRENT, &format!("{current} (deleted)"));
    locked.replace(&source.into_text()?)?;

    note(&format!(
        "The context {current:?} now leads to another cluster, and is no longer current."
    ));
    Ok(())
}
