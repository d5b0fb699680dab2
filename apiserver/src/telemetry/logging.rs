//! Sets up logging to standard error. Lines that cannot be written are dropped, and the server goes
//! on.

use std::io::{self, Write};

use api::text::{printable, without_log_commands};
use settings::config::LoggingFormat;
use system::lossy::Lossy;
use tracing::Subscriber;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;

/// The `tracing` target of the server's startup message, which is logged at every verbosity.
pub(crate) const START: &str = "apiserver::started";

/// Libraries that log every frame and connection at debug level, which would drown out the server's
/// own logs.
const LIBRARIES: [&str; 4] = ["h2", "hyper_util", "tonic", "tower"];

static STANDARD_ERROR: Lossy = Lossy::new();

/// Starts logging. `verbosity` is the value of `-v`: 0 logs warnings, 1 adds information, 2 adds
/// debug output with a line per request, and 6 adds trace output.
pub(crate) fn start(verbosity: u8, format: LoggingFormat) {
    let level = match verbosity {
        0 => LevelFilter::WARN,
        1 => LevelFilter::INFO,
        2..=5 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };
    let targets = targets(level);
    // Disable `log_internal_errors`, which panics if standard error cannot be written.
    let lines = tracing_subscriber::fmt()
        .with_max_level(level.max(LevelFilter::INFO))
        .log_internal_errors(false)
        .with_writer(move || LineWriter(format));
    let subscriber: Box<dyn Subscriber + Send + Sync> = match format {
        LoggingFormat::Text => Box::new(lines.finish().with(targets)),
        LoggingFormat::Json => {
            Box::new(lines.json().flatten_event(true).with_span_list(false).finish().with(targets))
        }
    };
    // This fails only if the process already has a global subscriber, which then stays in use.
    drop(tracing::subscriber::set_global_default(subscriber));
}

fn targets(level: LevelFilter) -> Targets {
    Targets::new()
        .with_default(level)
        .with_target(START, LevelFilter::INFO)
        .with_targets(LIBRARIES.map(|library| (library, level.min(LevelFilter::INFO))))
}

/// Writes log lines to standard error. The subscriber passes one whole line to each `write`.
struct LineWriter(LoggingFormat);

impl Write for LineWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        let text = text.strip_suffix('\n').unwrap_or(&text);
        let write_line = |text: &str| STANDARD_ERROR.write_line(io::stderr().lock(), text);
        match self.0 {
            // Escape control characters, so that text from a request cannot forge a log line or
            // control a terminal.
            LoggingFormat::Text => write_line(&without_log_commands(&printable(text)))?,
            // A CI runner finds its commands in JSON too, where they can only be inside a string.
            LoggingFormat::Json => write_line(&text.replace("##[", r"##\u005b"))?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn http2_frames_are_not_logged_at_any_verbosity() {
        for targets in [LevelFilter::DEBUG, LevelFilter::TRACE].map(targets) {
            assert!(!targets.would_enable("h2::codec::framed_write", &Level::DEBUG));
            assert!(targets.would_enable("h2::proto", &Level::WARN));
            assert!(targets.would_enable("apiserver::serving", &Level::DEBUG));
        }
    }
}
