//! The settings of the audit log.

use std::path::PathBuf;
use std::time::Duration;

/// The audit log that is asked for.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AuditFlags {
    /// The file with the policy.
    pub policy_file: Option<PathBuf>,
    /// The log, if there is to be one.
    pub log: Option<AuditLogFlags>,
}

/// How the log is written.
#[derive(Debug, Clone, PartialEq)]
pub struct AuditLogFlags {
    /// Where to.
    pub path: LogPath,
    /// In which form.
    pub format: AuditFormat,
    /// Who waits for it.
    pub mode: AuditMode,
    /// When files are put aside; never, if it is absent.
    pub rotation: Option<Rotation>,
    /// How many bytes an event may have; any number, if it is absent.
    pub event_bytes_max: Option<usize>,
}

impl AuditLogFlags {
    /// A log on standard output.
    #[cfg(test)]
    pub(crate) fn to_stdout() -> Self {
        Self {
            path: LogPath::StandardOutput,
            format: AuditFormat::Json,
            mode: AuditMode::Blocking,
            rotation: None,
            event_bytes_max: None,
        }
    }
}

/// Where a log is written to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogPath {
    /// To standard output.
    StandardOutput,
    /// To a file.
    File(PathBuf),
}

/// How events are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditFormat {
    /// As JSON.
    Json,
    /// As text.
    Legacy,
}

/// Who waits for events to be written.
#[derive(Debug, Clone, PartialEq)]
pub enum AuditMode {
    /// Nobody.
    Batch(BatchFlags),
    /// The request.
    Blocking,
    /// The request, which is refused if it cannot be told of.
    BlockingStrict,
}

/// How events are gathered.
#[derive(Debug, Clone, PartialEq)]
pub struct BatchFlags {
    /// How many wait before more are lost.
    pub buffer_size: usize,
    /// How many are written together.
    pub max_size: usize,
    /// How long a batch may wait until it is full.
    pub max_wait: Duration,
    /// So many batches a second, and so many at once after a pause.
    pub throttle: Option<(f64, u32)>,
}

#[cfg(test)]
impl Default for BatchFlags {
    fn default() -> Self {
        Self { buffer_size: 10_000, max_size: 1, max_wait: Duration::ZERO, throttle: None }
    }
}

/// When files are put aside, and for how long they are kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rotation {
    /// How large a file gets.
    pub bytes_max: u64,
    /// How many older files are kept; any number, if 0.
    pub backups_max: usize,
    /// How many days older files are kept; for ever, if 0.
    pub age_days_max: i64,
    /// Whether older files are compressed.
    pub compress: bool,
}
