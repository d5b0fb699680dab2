//! The settings of the log, and of the files that the server writes for its user.

use std::path::PathBuf;

/// What the server writes besides objects and audit events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputSettings {
    /// Where to write the kubeconfig.
    pub kubeconfig_out: PathBuf,
    /// Whether the kubeconfig is written.
    pub writes_kubeconfig: bool,
    /// Whether the user has chosen the kubeconfig's path.
    pub names_kubeconfig: bool,
    /// `--log-creates`
    pub create_log: Option<PathBuf>,
    /// `--log-failures`
    pub logs_failures: bool,
    /// `--record-writes`
    pub write_record: Option<PathBuf>,
    /// How much to log.
    pub verbosity: u8,
    /// How logs are written.
    pub logging_format: LoggingFormat,
}

/// How logs are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LoggingFormat {
    /// As text.
    #[default]
    Text,
    /// As JSON, one object per line.
    Json,
}
