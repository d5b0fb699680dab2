//! The flags of the log and of the files that the server writes for its user.

use std::path::Path;

use super::flag::{Flag, Kind, OUTPUT, flag};
use super::reader::Reader;
use super::storage_flags::cert_dir_as_data_dir;
use crate::config::{LoggingFormat, OutputSettings};

pub(super) static OUTPUT_FLAGS: &[Flag] = &[
    flag(
        OUTPUT,
        "kubeconfig-out",
        Kind::Text,
        "",
        "Where to write the kubeconfig; <data-dir>/kubeconfig by default",
    ),
    flag(
        OUTPUT,
        "log-creates",
        Kind::Text,
        "",
        "Append a line to this file for each object that a client creates, with the name of its resource",
    ),
    flag(
        OUTPUT,
        "log-failures",
        Kind::Bool,
        "false",
        "Log refused requests, warnings and Warning Events, with names but no values",
    ),
    flag(
        OUTPUT,
        "record-writes",
        Kind::Text,
        "",
        "Record clients' writes, and the events that --watch-lag delays, in this directory; stale-check sets this flag",
    ),
    flag(OUTPUT, "v", Kind::Integer, "0", "The log verbosity, from 0 to 10"),
    flag(OUTPUT, "logging-format", Kind::Text, "text", "The log format: text or json"),
];

pub(super) fn read(reader: &mut Reader<'_>, data_dir: &Path) -> OutputSettings {
    let kubeconfig = reader.path("kubeconfig-out");
    OutputSettings {
        names_kubeconfig: kubeconfig.is_some(),
        kubeconfig_out: kubeconfig.unwrap_or_else(|| data_dir.join("kubeconfig")),
        writes_kubeconfig: writes_kubeconfig(reader),
        create_log: reader.path("log-creates"),
        logs_failures: reader.boolean("log-failures"),
        write_record: reader.path("record-writes"),
        logging_format: logging_format(reader),
        verbosity: reader.count("v"),
    }
}

/// Whether the server writes a kubeconfig. It does not write one into a read-only `--cert-dir`,
/// because kube-apiserver, which writes no kubeconfig, starts with such a directory.
fn writes_kubeconfig(reader: &Reader<'_>) -> bool {
    let is_read_only = cert_dir_as_data_dir(reader).is_some_and(|it| system::os::is_read_only(&it));
    reader.path("kubeconfig-out").is_some() || reader.writes_to("kubeconfig-out") && !is_read_only
}

fn logging_format(reader: &mut Reader<'_>) -> LoggingFormat {
    match reader.text("logging-format") {
        "text" => LoggingFormat::Text,
        "json" => LoggingFormat::Json,
        other => {
            let quoted = api::quote::go_quote(other);
            reader.add_error(format!("format: Invalid value: {quoted}: Unsupported log format"));
            LoggingFormat::Text
        }
    }
}
