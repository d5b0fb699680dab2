//! Refuses kustomizations and Helm charts, because a cluster never gets their files in that form.

use std::io;
use std::path::{Path, PathBuf};

use system::manifests::documents::Text;
use system::manifests::files;
use system::manifests::unrendered::Unrendered;

use super::error::{Error, InputFileError};
use super::objects::{LEVEL, SCHEMA};
use crate::subcommands::inputs::Inputs;

/// Fails if a directory that would be read needs rendering, and is about flow control.
pub(super) fn refuse(inputs: &Inputs) -> Result<(), Error> {
    let mut faults = Vec::new();
    for directory in inputs.paths.iter().filter(|path| *path != files::STDIN && path.is_dir()) {
        check(directory, inputs.recursive, &mut faults);
    }
    if faults.is_empty() { Ok(()) } else { Err(Error::Files(faults)) }
}

fn check(directory: &Path, recursive: bool, faults: &mut Vec<InputFileError>) {
    match Unrendered::at(directory) {
        Some(Unrendered { marker, advice }) if is_about_flow_control(directory, &marker) => {
            let message = format!("{advice} >rendered.yaml");
            faults.push(InputFileError { file: marker.display().to_string(), line: None, message });
        }
        None if recursive => {
            for below in files::subdirectories(directory) {
                check(&below, recursive, faults);
            }
        }
        _ => {}
    }
}

/// The tools read subdirectories without `-R`, and a chart's templates may have any extension.
fn is_about_flow_control(directory: &Path, marker: &Path) -> bool {
    let manifests = files::list_all(directory, true, &|_| false).unwrap_or_default();
    let templates = directory.join("templates").read_dir().into_iter().flatten().flatten();
    let others = templates.map(|entry| entry.path()).chain([PathBuf::from(marker)]);

    manifests.into_iter().chain(others).filter(|file| file.is_file()).any(|file| {
        let bytes = files::read(&file, &mut io::empty()).unwrap_or_default();
        let text = Text::new(&bytes);
        text.contains(SCHEMA) || text.contains(LEVEL)
    })
}
