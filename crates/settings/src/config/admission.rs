//! The settings of admission.

use std::path::PathBuf;

/// Which admission plugins run, and how.
#[derive(Debug, Clone, PartialEq)]
pub struct AdmissionSettings {
    /// The plugins and their options from flags. `config_file` adds to them.
    pub options: admission::Config,
    /// A file with an `AdmissionConfiguration`.
    pub config_file: Option<PathBuf>,
    /// Whether privileged containers and Windows host processes are allowed.
    pub allows_privileged: bool,
    /// Whether an admission webhook whose pods are simulated is skipped instead of called.
    pub simulates_webhooks: bool,
}
