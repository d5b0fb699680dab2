//! A kubeconfig with its path.

use std::path::{Path, PathBuf};

use super::error::Error;
use super::text::KubeconfigText;
use crate::disk::{FileError, if_found};

#[derive(Clone)]
pub(super) struct KubeconfigFile {
    pub(super) path: PathBuf,
    pub(super) document: KubeconfigText,
}

impl KubeconfigFile {
    /// Anything but a regular file reads as empty, because opening a pipe would block.
    pub(super) fn read(path: &Path) -> Result<Self, Error> {
        let file = if_found(path.metadata(), path)?.filter(|found| found.is_file());
        let bytes = file.map(|_| api::text::read_bytes(path)).transpose();
        let document =
            KubeconfigText::parse(&bytes.map_err(FileError::at(path))?.unwrap_or_default());
        let document = document.map_err(|source| Error::Text { path: path.to_owned(), source })?;
        Ok(Self { path: path.to_owned(), document })
    }

    pub(super) fn into_text(self) -> Result<String, Error> {
        self.document.into_text().map_err(|source| Error::Text { path: self.path, source })
    }
}
