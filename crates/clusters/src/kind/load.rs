//! `kind load`. No image is loaded, but the arguments are checked and read as kind does.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::FileTypeExt as _;

use super::parser::{Images, Load};
use crate::notes::Note;

#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("stat {0}: {why}", why = reason(.1))]
    Stat(String, io::Error),
    #[error("no nodes found for cluster {0:?}")]
    NoNodes(String),
    #[error("unknown node: {0}")]
    UnknownNode(String),
    #[error("failed to open image: open {0}: {why}", why = reason(.1))]
    Open(String, io::Error),
    #[error("failed to load image: read {0}: {why}", why = reason(.1))]
    Read(String, io::Error),
}

/// Formats an OS error as Go does: in lower case, without the error number.
fn reason(error: &io::Error) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_lowercase()
}

/// `known` are the nodes of `cluster`.
pub(super) fn run(
    command: &Load,
    cluster: &str,
    known: &[String],
    note: Note<'_>,
) -> Result<(), LoadError> {
    let Images { images, nodes, .. } = command.images();
    let is_archive = matches!(command, Load::ImageArchive(_));
    for path in images.iter().filter(|_| is_archive) {
        fs::metadata(path).map_err(|error| LoadError::Stat(path.clone(), error))?;
    }

    if known.is_empty() {
        return Err(LoadError::NoNodes(cluster.to_owned()));
    }
    if let Some(node) = nodes.iter().find(|node| !node.is_empty() && !known.contains(node)) {
        // kind quotes the name in only one of the two commands.
        let node = if is_archive { node.clone() } else { format!("{node:?}") };
        return Err(LoadError::UnknownNode(node));
    }

    for image in images {
        if is_archive {
            let file = File::open(image).map_err(|error| LoadError::Open(image.clone(), error))?;
            read(&file).map_err(|error| LoadError::Read(image.clone(), error))?;
        }
        note(&format!("Image {image:?} is not loaded: a simulated cluster runs no containers."));
    }
    Ok(())
}

/// Reads a pipe or socket to its end, so that the program that writes it does not fail. From any
/// other file it reads one byte, which shows that the file is readable.
fn read(archive: &File) -> io::Result<()> {
    let kind = archive.metadata()?.file_type();
    let limit = if kind.is_fifo() || kind.is_socket() { u64::MAX } else { 1 };
    io::copy(&mut archive.take(limit), &mut io::sink()).map(drop)
}
