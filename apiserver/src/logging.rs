//! Logs, to standard error. A log that cannot be written costs its lines and nothing else.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tracing::Subscriber;
use tracing::level_filters::LevelFilter;

use crate::config::LoggingFormat;
use crate::os;

/// How long a line waits for a reader that is behind.
const PATIENCE: Duration = Duration::from_millis(100);

/// The reader of standard error has stopped reading, so lines do not wait for it.
static IS_STALLED: AtomicBool = AtomicBool::new(false);

/// Starts logging. `verbosity` is that of `-v`: 0 for what people should know, 2 for one line a
/// request, more for more.
pub fn start(verbosity: u8, format: LoggingFormat) {
    let level = match verbosity {
        0 => LevelFilter::WARN,
        1 => LevelFilter::INFO,
        2..=5 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };
    // The subscriber reports its own errors with a macro that panics if standard error fails.
    let lines = tracing_subscriber::fmt()
        .with_max_level(level)
        .log_internal_errors(false)
        .with_writer(move || LineWriter(format));
    let subscriber: Box<dyn Subscriber + Send + Sync> = match format {
        LoggingFormat::Text => Box::new(lines.finish()),
        LoggingFormat::Json => {
            Box::new(lines.json().flatten_event(true).with_span_list(false).finish())
        }
    };
    // Only a test that starts two servers in one process sets it twice.
    drop(tracing::subscriber::set_global_default(subscriber));
}

/// Takes one whole line with each write, as the subscriber hands them over.
struct LineWriter(LoggingFormat);

impl Write for LineWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        let text = text.strip_suffix('\n').unwrap_or(&text);
        match self.0 {
            // Names from requests must neither forge a line nor reach a terminal.
            LoggingFormat::Text => write_line(&api::text::printable(text))?,
            LoggingFormat::Json => write_line(text)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes no more than a pipe has room for, so that no thread of the server blocks on it.
fn write_line(text: &str) -> io::Result<()> {
    let mut stderr = io::stderr().lock();
    for piece in format!("{text}\n").as_bytes().chunks(os::PIPE_BYTES) {
        let patience = if IS_STALLED.load(Ordering::Relaxed) { Duration::ZERO } else { PATIENCE };
        let is_writable = os::becomes_writable(&stderr, patience);
        IS_STALLED.store(!is_writable, Ordering::Relaxed);
        if !is_writable {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        stderr.write_all(piece)?;
    }
    Ok(())
}
