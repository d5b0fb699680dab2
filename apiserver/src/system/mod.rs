//! Files, processes and the terminal.

pub(crate) mod exit;
pub(crate) mod lossy;
pub(crate) mod manifests;
pub(crate) mod os;
pub(crate) mod output_file;
pub(crate) mod shell;
