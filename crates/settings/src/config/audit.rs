//! The settings of the audit log and the audit webhook.

use std::path::PathBuf;
use std::time::Duration;

/// The audit flags.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AuditFlags {
    /// The audit policy file.
    pub policy_file: Option<PathBuf>,
    /// The log backend, if enabled.
    pub log: Option<AuditLogFlags>,
    /// The webhook backend, if enabled.
    pub webhook: Option<AuditWebhookFlags>,
}

/// The settings of the audit log (`--audit-log-*`).
#[derive(Debug, Clone, PartialEq)]
pub struct AuditLogFlags {
    /// The destination.
    pub path: LogPath,
    /// The event format.
    pub format: AuditFormat,
    /// Whether requests wait for the write.
    pub mode: AuditMode,
    /// File rotation; `None` disables it.
    pub rotation: Option<Rotation>,
    /// The maximum size of an event; `None` is unlimited.
    pub event_bytes_max: Option<usize>,
}

/// The settings of the audit webhook (`--audit-webhook-*`).
#[derive(Debug, Clone, PartialEq)]
pub struct AuditWebhookFlags {
    /// The webhook's kubeconfig.
    pub file: PathBuf,
    /// `--audit-webhook-mode`
    pub mode: AuditMode,
    /// The pause after the first failed call.
    pub initial_backoff: Duration,
    /// The size limits; `None` without `--audit-webhook-truncate-enabled`.
    pub truncation: Option<Truncation>,
}

/// The limits of `--audit-*-truncate-*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Truncation {
    /// The maximum size of an event.
    pub event_bytes_max: usize,
    /// The maximum size of a batch.
    pub batch_bytes_max: usize,
}

/// The destination of the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogPath {
    /// To standard output.
    StandardOutput,
    /// To a file.
    File(PathBuf),
}

/// The format of the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditFormat {
    /// As JSON.
    Json,
    /// In kube-apiserver's legacy text format.
    Legacy,
}

/// Whether requests wait for their events to be written.
#[derive(Debug, Clone, PartialEq)]
pub enum AuditMode {
    /// Events are buffered and written in the background.
    Batch(BatchFlags),
    /// The request waits until its event is written.
    Blocking,
    /// The request waits, and is rejected if its `RequestReceived` event cannot be written.
    BlockingStrict,
}

/// The settings of batch mode.
#[derive(Debug, Clone, PartialEq)]
pub struct BatchFlags {
    /// The number of buffered events, beyond which new ones are dropped.
    pub buffer_size: usize,
    /// The maximum number of events in a batch.
    pub max_size: usize,
    /// How long to wait for a batch to fill before it is written.
    pub max_wait: Duration,
    /// The rate limit: batches per second, and burst.
    pub throttle: Option<(f64, u32)>,
}

/// The rotation and retention of log files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rotation {
    /// The size at which a file is rotated.
    pub bytes_max: u64,
    /// The number of rotated files to keep; 0 is unlimited.
    pub backups_max: usize,
    /// The number of days to keep rotated files; 0 is unlimited.
    pub age_days_max: i64,
    /// Whether rotated files are compressed.
    pub compress: bool,
}
