//! Manifests as kubectl reads them, for `--load` and for commands such as `validate` and `convert`:
//! paths become files, files become documents, and documents become objects.

pub mod documents;
pub mod files;
pub mod objects;
pub mod unrendered;
