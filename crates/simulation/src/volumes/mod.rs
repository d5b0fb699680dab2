//! The controllers that provision, bind and reclaim volumes.

pub(crate) mod ephemeral;
mod local_path;
pub(crate) mod reclaim;
pub(crate) mod volume;

pub use volume::new_local_path_class;
