//! The flags about the audit log, and what they mean.

use super::flags::{AUDIT, Flag, Kind, flag};
use super::reader::Reader;
use crate::config::{
    AuditFlags, AuditFormat, AuditLogFlags, AuditMode, BatchFlags, LogPath, Rotation,
};

const MEGABYTE: u64 = 1024 * 1024;
const VERSION: &str = "audit.k8s.io/v1";

/// See the table in `flags`.
pub(super) static AUDIT_FLAGS: &[Flag] = &[
    flag(
        AUDIT,
        "audit-policy-file",
        Kind::Text,
        "",
        "A file with a Policy of audit.k8s.io/v1: which requests are told of, and how much; without it none is",
    ),
    flag(
        AUDIT,
        "audit-log-path",
        Kind::Text,
        "",
        "The file that audit events are written to, or - for standard output; nowhere when left out",
    ),
    flag(AUDIT, "audit-log-format", Kind::Text, "json", "How they are written: json or legacy"),
    flag(AUDIT, "audit-log-version", Kind::Text, VERSION, "The version that they are written in"),
    flag(
        AUDIT,
        "audit-log-mode",
        Kind::Text,
        "blocking",
        "Whether requests wait until their events are written: batch (no), blocking, or blocking-strict, which refuses requests that cannot be told of",
    ),
    flag(
        AUDIT,
        "audit-log-maxage",
        Kind::Integer,
        "366",
        "How many days older files are kept; for ever if 0",
    ),
    flag(
        AUDIT,
        "audit-log-maxbackup",
        Kind::Integer,
        "100",
        "How many older files are kept; any number if 0",
    ),
    flag(
        AUDIT,
        "audit-log-maxsize",
        Kind::Integer,
        "100",
        "How large a file gets until it is put aside, in megabytes; of any size if 0",
    ),
    flag(AUDIT, "audit-log-compress", Kind::Bool, "false", "Compress older files"),
    flag(
        AUDIT,
        "audit-log-batch-buffer-size",
        Kind::Integer,
        "10000",
        "With batch: how many events wait before more are lost",
    ),
    flag(
        AUDIT,
        "audit-log-batch-max-size",
        Kind::Integer,
        "1",
        "With batch: how many events are written together",
    ),
    flag(
        AUDIT,
        "audit-log-batch-max-wait",
        Kind::Duration,
        "0s",
        "With batch: how long a batch may wait until it is full",
    ),
    flag(
        AUDIT,
        "audit-log-batch-throttle-enable",
        Kind::Bool,
        "false",
        "With batch: limit how often batches are written",
    ),
    flag(
        AUDIT,
        "audit-log-batch-throttle-qps",
        Kind::Float,
        "0",
        "With throttling: batches a second",
    ),
    flag(
        AUDIT,
        "audit-log-batch-throttle-burst",
        Kind::Integer,
        "0",
        "With throttling: batches at once after a pause",
    ),
    flag(
        AUDIT,
        "audit-log-truncate-enabled",
        Kind::Bool,
        "false",
        "Leave objects out of large events",
    ),
    flag(
        AUDIT,
        "audit-log-truncate-max-event-size",
        Kind::Integer,
        "102400",
        "How many bytes an event may have",
    ),
    flag(
        AUDIT,
        "audit-log-truncate-max-batch-size",
        Kind::Integer,
        "10485760",
        "How many bytes a batch may have; a file takes them in any number",
    ),
];

/// The audit log that the flags ask for. What they say of a log that nobody asks for is not looked
/// at, as in kube-apiserver.
pub(super) fn audit(reader: &mut Reader<'_>) -> AuditFlags {
    let policy_file = reader.path("audit-policy-file");
    let log = reader.path("audit-log-path").map(|path| {
        let path = match path.to_str() {
            Some("-") => LogPath::StandardOutput,
            _ => LogPath::File(path),
        };
        AuditLogFlags {
            path,
            mode: mode(reader),
            event_bytes_max: event_bytes_max(reader),
            format: format(reader),
            rotation: rotation(reader),
        }
    });
    AuditFlags { policy_file, log }
}

fn mode(reader: &mut Reader<'_>) -> AuditMode {
    match reader.text("audit-log-mode") {
        "batch" => AuditMode::Batch(batch(reader)),
        "blocking" => AuditMode::Blocking,
        "blocking-strict" => AuditMode::BlockingStrict,
        other => {
            reader.refuse(format!(
                "invalid audit log mode {other}, allowed modes are \"batch,blocking,blocking-strict\""
            ));
            AuditMode::Blocking
        }
    }
}

fn batch(reader: &mut Reader<'_>) -> BatchFlags {
    let buffer_size = positive(reader, "buffer size", "audit-log-batch-buffer-size");
    let max_size = positive(reader, "max batch size", "audit-log-batch-max-size");
    let max_wait = reader.duration("audit-log-batch-max-wait");
    let throttle = reader.boolean("audit-log-batch-throttle-enable").then(|| {
        let per_second = reader.float("audit-log-batch-throttle-qps");
        if per_second <= 0.0 || !per_second.is_finite() {
            reader.refuse(format!(
                "invalid audit batch log throttle QPS {per_second}, must be a positive number"
            ));
        }
        let burst = positive(reader, "throttle burst", "audit-log-batch-throttle-burst");
        (per_second, u32::try_from(burst).unwrap_or(u32::MAX))
    });
    BatchFlags { buffer_size, max_size, max_wait, throttle }
}

/// A number from 1 on; `what` is kube-apiserver's word for it.
fn positive(reader: &mut Reader<'_>, what: &str, flag: &str) -> usize {
    let number = reader.integer(flag);
    if number <= 0 {
        reader
            .refuse(format!("invalid audit batch log {what} {number}, must be a positive number"));
    }
    usize::try_from(number).unwrap_or(1).max(1)
}

fn event_bytes_max(reader: &mut Reader<'_>) -> Option<usize> {
    let enabled = reader.boolean("audit-log-truncate-enabled");
    let event = reader.integer("audit-log-truncate-max-event-size");
    let batch = reader.integer("audit-log-truncate-max-batch-size");
    if event <= 0 {
        reader.refuse(format!(
            "invalid audit truncate log max event size {event}, must be a positive number"
        ));
    } else if batch < event {
        reader.refuse(format!(
            "invalid audit truncate log max batch size {batch}, must be greater than max event \
             size ({event})"
        ));
    }
    usize::try_from(event).ok().filter(|_| enabled)
}

fn format(reader: &mut Reader<'_>) -> AuditFormat {
    if reader.text("audit-log-version") != VERSION {
        reader.refuse("invalid group version, allowed versions are [\"audit.k8s.io/v1\"]");
    }
    match reader.text("audit-log-format") {
        "json" => AuditFormat::Json,
        "legacy" => AuditFormat::Legacy,
        other => {
            reader.refuse(format!(
                "invalid audit log format {other}, allowed formats are \"legacy,json\""
            ));
            AuditFormat::Json
        }
    }
}

fn rotation(reader: &mut Reader<'_>) -> Option<Rotation> {
    let mut natural = |flag: &str| {
        let number = reader.integer(flag);
        if number < 0 {
            reader.refuse(format!("--{flag} {number} can't be a negative number"));
        }
        number.max(0)
    };
    let age_days_max = natural("audit-log-maxage").min(36_500);
    let backups_max = usize::try_from(natural("audit-log-maxbackup")).unwrap_or(usize::MAX);
    let megabytes = natural("audit-log-maxsize").unsigned_abs();
    let compress = reader.boolean("audit-log-compress");
    let bytes_max = megabytes.saturating_mul(MEGABYTE);
    (megabytes > 0).then_some(Rotation { bytes_max, backups_max, age_days_max, compress })
}
