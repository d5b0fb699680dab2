//! Refuses kustomizations and Helm charts, because a cluster never gets their files in that form.

use std::io;
use std::path::{Path, PathBuf};

use system::manifests::documents::Text;
use system::manifests::files;
use system::manifests::unrendered::Unrendered;

use super::error::{Error, InputFileError};
use super::objects::{LEVEL, SCHEMA};
use super::source::warn;
use crate::subcommands::inputs::Inputs;

/// Fails for every kustomization and chart, because even one that never mentions flow control can
/// get such objects from a base or a dependency.
pub(super) fn refuse_all(inputs: &Inputs) -> Result<(), Error> {
    refuse(find(inputs), " (or name a narrower folder that leaves it out)")
}

/// Fails for a kustomization or chart whose own files mention flow control, and warns of the rest.
pub(super) fn refuse_if_relevant(inputs: &Inputs) -> Result<(), Error> {
    let (relevant, rest): (Vec<_>, Vec<_>) =
        find(inputs).into_iter().partition(|found| is_about_flow_control(&found.marker));
    warn_of(rest);
    refuse(relevant, "")
}

/// Warns that each kustomization and chart is read as plain files.
pub(super) fn tolerate(inputs: &Inputs) {
    warn_of(find(inputs));
}

fn refuse(found: Vec<Unrendered>, alternative: &str) -> Result<(), Error> {
    let faults = found.into_iter().map(|Unrendered { marker, advice }| InputFileError {
        file: marker.display().to_string(),
        line: None,
        message: format!("{advice} >rendered.yaml{alternative}"),
    });
    let faults = Vec::from_iter(faults);
    if faults.is_empty() { Ok(()) } else { Err(Error::Files(faults)) }
}

fn warn_of(found: Vec<Unrendered>) {
    for Unrendered { marker, advice } in found {
        warn(&format!("{}: read as plain files, although {advice}", marker.display()));
    }
}

/// The outermost kustomizations and charts among the files and directories that would be read.
fn find(inputs: &Inputs) -> Vec<Unrendered> {
    inputs.paths.iter().flat_map(|path| find_at(path, inputs.recursive)).collect()
}

fn find_at(path: &Path, recursive: bool) -> Vec<Unrendered> {
    match Unrendered::at(path) {
        None if recursive => {
            files::subdirectories(path).iter().flat_map(|below| find_at(below, true)).collect()
        }
        found => Vec::from_iter(found),
    }
}

/// The tools read subdirectories without `-R`, and a chart's templates may have any extension.
fn is_about_flow_control(marker: &Path) -> bool {
    let directory = &Path::new(".").join(marker).with_file_name("");
    let manifests = files::list_all(directory, true, &|_| false).unwrap_or_default();
    let templates = directory.join("templates").read_dir().into_iter().flatten().flatten();
    let others = templates.map(|entry| entry.path()).chain([PathBuf::from(marker)]);

    manifests.into_iter().chain(others).filter(|file| file.is_file()).any(|file| {
        let bytes = files::read(&file, &mut io::empty()).unwrap_or_default();
        let text = Text::new(&bytes);
        text.contains(SCHEMA) || text.contains(LEVEL)
    })
}
