//! Operating system helpers: files, manifests, processes, signals and the terminal.

pub mod exit;
pub mod lossy;
pub mod manifests;
pub mod os;
pub mod output_file;
pub mod shell;
pub mod shutdown;
