//! Defines and reads the flags of the audit log and the audit webhook.

use features::{Change, Release};

use super::flag::{AUDIT, Flag, Kind, flag};
use super::reader::Reader;
use crate::config::{
    AuditFlags, AuditFormat, AuditLogFlags, AuditMode, AuditWebhookFlags, BatchFlags, LogPath,
    Rotation, Truncation,
};

const MEGABYTE: u64 = 1024 * 1024;
const VERSION: &str = "audit.k8s.io/v1";

pub(super) static AUDIT_FLAGS: &[Flag] = &[
    flag(
        AUDIT,
        "audit-policy-file",
        Kind::Text,
        "",
        "A file with a Policy of audit.k8s.io/v1; without it no request is audited",
    ),
    flag(AUDIT, "audit-log-path", Kind::Text, "", "The audit log file, or - for standard output"),
    flag(
        AUDIT,
        "audit-log-format",
        Kind::Text,
        "json",
        "The format of the audit log: json or legacy",
    ),
    flag(AUDIT, "audit-log-version", Kind::Text, VERSION, "The API version of logged events"),
    flag(
        AUDIT,
        "audit-log-mode",
        Kind::Text,
        "blocking",
        "Whether requests wait for their events to be written: batch (no), blocking, or blocking-strict, which also rejects a request whose RequestReceived event cannot be written",
    ),
    flag(
        AUDIT,
        "audit-log-maxage",
        Kind::Integer,
        "366",
        "The number of days that rotated files are kept; 0 means no limit, and is the default for Kubernetes 1.35 or older",
    ),
    flag(
        AUDIT,
        "audit-log-maxbackup",
        Kind::Integer,
        "100",
        "The number of rotated files that are kept; 0 means no limit, and is the default for Kubernetes 1.35 or older",
    ),
    flag(
        AUDIT,
        "audit-log-maxsize",
        Kind::Integer,
        "100",
        "The size in megabytes at which the file is rotated; 0 means never",
    ),
    flag(AUDIT, "audit-log-compress", Kind::Bool, "false", "Compress rotated files"),
    flag(
        AUDIT,
        "audit-log-batch-buffer-size",
        Kind::Integer,
        "10000",
        "With batch: the number of events that are buffered; further ones are dropped",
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
        "With batch: how long to wait for a batch to fill",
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
        "With throttling: batches per second",
    ),
    flag(
        AUDIT,
        "audit-log-batch-throttle-burst",
        Kind::Integer,
        "0",
        "With throttling: the maximum burst of batches",
    ),
    flag(
        AUDIT,
        "audit-log-truncate-enabled",
        Kind::Bool,
        "false",
        "Omit the request and response objects of events that are too large",
    ),
    flag(
        AUDIT,
        "audit-log-truncate-max-event-size",
        Kind::Integer,
        "102400",
        "The maximum size of an event in bytes",
    ),
    flag(
        AUDIT,
        "audit-log-truncate-max-batch-size",
        Kind::Integer,
        "10485760",
        "The maximum size of a batch in bytes; it has no effect on a file",
    ),
    flag(
        AUDIT,
        "audit-webhook-config-file",
        Kind::Text,
        "",
        "The kubeconfig of a webhook that is sent the audit events",
    ),
    flag(AUDIT, "audit-webhook-version", Kind::Text, VERSION, "The API version of sent events"),
    flag(
        AUDIT,
        "audit-webhook-mode",
        Kind::Text,
        "batch",
        "Like --audit-log-mode, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-initial-backoff",
        Kind::Duration,
        "10s",
        "The pause after a failed call; it grows by 50% each time, for up to five calls",
    ),
    flag(
        AUDIT,
        "audit-webhook-batch-buffer-size",
        Kind::Integer,
        "10000",
        "Like --audit-log-batch-buffer-size, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-batch-max-size",
        Kind::Integer,
        "400",
        "Like --audit-log-batch-max-size, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-batch-max-wait",
        Kind::Duration,
        "30s",
        "Like --audit-log-batch-max-wait, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-batch-throttle-enable",
        Kind::Bool,
        "true",
        "Like --audit-log-batch-throttle-enable, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-batch-throttle-qps",
        Kind::Float,
        "10",
        "Like --audit-log-batch-throttle-qps, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-batch-throttle-burst",
        Kind::Integer,
        "15",
        "Like --audit-log-batch-throttle-burst, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-truncate-enabled",
        Kind::Bool,
        "false",
        "Like --audit-log-truncate-enabled, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-truncate-max-event-size",
        Kind::Integer,
        "102400",
        "Like --audit-log-truncate-max-event-size, for the webhook",
    ),
    flag(
        AUDIT,
        "audit-webhook-truncate-max-batch-size",
        Kind::Integer,
        "10485760",
        "The maximum size of one call in bytes",
    ),
];

/// Reads the audit flags. As in kube-apiserver, the other `--audit-log-*`
/// flags are not validated unless `--audit-log-path` is set.
pub(super) fn read(reader: &mut Reader<'_>, release: Release) -> AuditFlags {
    let policy_file = reader.path("audit-policy-file");
    let log = reader.path("audit-log-path").map(|path| {
        let path = match path.to_str() {
            Some("-") => LogPath::StandardOutput,
            _ => LogPath::File(path),
        };
        AuditLogFlags {
            path,
            mode: mode(reader, "log"),
            event_bytes_max: truncation(reader, "log").map(|limits| limits.event_bytes_max),
            format: format(reader),
            rotation: rotation(reader, release),
        }
    });
    AuditFlags { policy_file, log, webhook: webhook(reader) }
}

fn webhook(reader: &mut Reader<'_>) -> Option<AuditWebhookFlags> {
    let file = reader.path("audit-webhook-config-file")?;
    check_version(reader, "webhook");
    Some(AuditWebhookFlags {
        file,
        mode: mode(reader, "webhook"),
        initial_backoff: reader.duration("audit-webhook-initial-backoff"),
        truncation: truncation(reader, "webhook"),
    })
}

/// The `--audit-webhook-*` flags that were given without `--audit-webhook-config-file`.
pub(super) fn without_effect(reader: &Reader<'_>) -> impl Iterator<Item = &'static str> {
    let is_off = reader.path("audit-webhook-config-file").is_none();
    let names = AUDIT_FLAGS.iter().map(|flag| flag.name);
    names.filter(move |name| {
        is_off && name.starts_with("audit-webhook-") && reader.has_meaningful_value(name)
    })
}

/// Reads `--audit-<backend>-mode`. In this module, `backend` is `log` or `webhook`.
fn mode(reader: &mut Reader<'_>, backend: &str) -> AuditMode {
    match reader.text(&format!("audit-{backend}-mode")) {
        "batch" => AuditMode::Batch(batch(reader, backend)),
        "blocking" => AuditMode::Blocking,
        "blocking-strict" => AuditMode::BlockingStrict,
        other => {
            reader.add_error(format!(
                "invalid audit {backend} mode {other}, allowed modes are \"batch,blocking,blocking-strict\""
            ));
            AuditMode::Blocking
        }
    }
}

fn batch(reader: &mut Reader<'_>, backend: &str) -> BatchFlags {
    let flag = |name: &str| format!("audit-{backend}-batch-{name}");
    let not_positive = |what: &str, number: &dyn std::fmt::Display| {
        format!("invalid audit batch {backend} {what} {number}, must be a positive number")
    };
    let positive = |reader: &mut Reader<'_>, what: &str, name: &str| {
        let number = reader.integer(&flag(name));
        if number <= 0 {
            reader.add_error(not_positive(what, &number));
        }
        u32::try_from(number.max(1)).unwrap_or(u32::MAX)
    };

    let buffer_size = positive(reader, "buffer size", "buffer-size") as usize;
    let max_size = positive(reader, "max batch size", "max-size") as usize;
    let max_wait = reader.duration(&flag("max-wait"));
    let throttle = reader.boolean(&flag("throttle-enable")).then(|| {
        let per_second = reader.float(&flag("throttle-qps"));
        if per_second <= 0.0 || !per_second.is_finite() {
            reader.add_error(not_positive("throttle QPS", &per_second));
        }
        (per_second, positive(reader, "throttle burst", "throttle-burst"))
    });
    BatchFlags { buffer_size, max_size, max_wait, throttle }
}

fn truncation(reader: &mut Reader<'_>, backend: &str) -> Option<Truncation> {
    let flag = |name: &str| format!("audit-{backend}-truncate-{name}");
    let enabled = reader.boolean(&flag("enabled"));
    let event = reader.integer(&flag("max-event-size"));
    let batch = reader.integer(&flag("max-batch-size"));

    if event <= 0 {
        reader.add_error(format!(
            "invalid audit truncate {backend} max event size {event}, must be a positive number"
        ));
    } else if batch < event {
        reader.add_error(format!(
            "invalid audit truncate {backend} max batch size {batch}, must be greater than max event \
             size ({event})"
        ));
    }

    enabled.then_some(Truncation {
        event_bytes_max: event.try_into().ok()?,
        batch_bytes_max: batch.try_into().ok()?,
    })
}

fn check_version(reader: &mut Reader<'_>, backend: &str) {
    if reader.text(&format!("audit-{backend}-version")) != VERSION {
        reader.add_error("invalid group version, allowed versions are [\"audit.k8s.io/v1\"]");
    }
}

fn format(reader: &mut Reader<'_>) -> AuditFormat {
    check_version(reader, "log");
    match reader.text("audit-log-format") {
        "json" => AuditFormat::Json,
        "legacy" => AuditFormat::Legacy,
        other => {
            reader.add_error(format!(
                "invalid audit log format {other}, allowed formats are \"legacy,json\""
            ));
            AuditFormat::Json
        }
    }
}

fn rotation(reader: &mut Reader<'_>, release: Release) -> Option<Rotation> {
    let natural = |reader: &mut Reader<'_>, flag: &str| {
        let number = reader.integer(flag);
        if number < 0 {
            reader.add_error(format!("--{flag} {number} can't be a negative number"));
        }
        number.max(0)
    };

    let mut limit = |flag: &str| {
        if release.has(Change::AuditLogRetention) || reader.is_set(flag) {
            natural(reader, flag)
        } else {
            0
        }
    };
    let age_days_max = limit("audit-log-maxage").min(36_500);
    let backups_max = usize::try_from(limit("audit-log-maxbackup")).unwrap_or(usize::MAX);

    let megabytes = natural(reader, "audit-log-maxsize").unsigned_abs();
    let compress = reader.boolean("audit-log-compress");
    let bytes_max = megabytes.saturating_mul(MEGABYTE);
    (megabytes > 0).then_some(Rotation { bytes_max, backups_max, age_days_max, compress })
}
