//! Defines and reads the flags of graceful shutdown and the log format.

use super::flag::{Flag, GENERIC, Kind, OUTPUT, flag};
use super::reader::Reader;
use crate::config::{LoggingFormat, ShutdownFlags};

pub(super) static SHUTDOWN_FLAGS: &[Flag] = &[
    flag(
        GENERIC,
        "shutdown-delay-duration",
        Kind::Duration,
        "0s",
        "How long the server keeps serving after SIGTERM, while /readyz fails",
    ),
    flag(
        GENERIC,
        "shutdown-send-retry-after",
        Kind::Bool,
        "false",
        "During shutdown, keep listening until running requests end, and reject new ones with 429",
    ),
    flag(
        GENERIC,
        "shutdown-watch-termination-grace-period",
        Kind::Duration,
        "0s",
        "The period over which watches are closed during shutdown, at least 200 in a second; \
         0 closes all at once",
    ),
    flag(OUTPUT, "logging-format", Kind::Text, "text", "The log format: text or json"),
];

pub(super) fn shutdown(reader: &mut Reader<'_>) -> ShutdownFlags {
    ShutdownFlags {
        delay: reader.duration("shutdown-delay-duration"),
        send_retry_after: reader.boolean("shutdown-send-retry-after"),
        watch_grace: reader.duration("shutdown-watch-termination-grace-period"),
    }
}

pub(super) fn logging_format(reader: &mut Reader<'_>) -> LoggingFormat {
    match reader.text("logging-format") {
        "text" => LoggingFormat::Text,
        "json" => LoggingFormat::Json,
        other => {
            let quoted = validation::text::go_quote(other);
            reader.add_error(format!("format: Invalid value: {quoted}: Unsupported log format"));
            LoggingFormat::Text
        }
    }
}
