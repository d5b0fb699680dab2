//! Manifests as kubectl reads them, for `--load`, `validate` and `convert`: paths become files,
//! files become documents, and documents become objects.

pub(crate) mod documents;
pub(crate) mod files;
pub(crate) mod objects;
