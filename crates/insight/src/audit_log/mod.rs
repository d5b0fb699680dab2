//! Reads audit logs as a stream, as kube-apiserver writes them or as a log store exports them.
//!
//! A file is decompressed and converted to UTF-8, then split into records as lines, JSON, YAML or
//! CSV. The module `envelope` finds the events in a record, whatever its format.

mod archive;
mod bounds;
mod columns;
mod document;
mod envelope;
mod event;
mod gke;
mod parts;
mod recording;
mod server;
mod table;
#[cfg(test)]
mod tests;
mod time;
mod yaml;

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Read};

use self::bounds::ReadBudget;
pub(crate) use archive::files;
use audit::Stage;

/// The size limit for a line or other record. A longer first line of JSON is streamed as a
/// document.
pub(crate) const LINE_BYTES_MAX: u64 = 64 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// The number of lines that are searched for the start of a JSON, YAML or CSV document, because a
/// title may precede it.
const TITLE_LINES_MAX: u64 = 20;
/// The prefixes of the non-record lines that `aws --output text` and spreadsheets add.
const NON_RECORD_PREFIXES: [&[u8]; 5] =
    [b"SEARCHEDLOGSTREAMS\t", b"NEXTTOKEN\t", b"RESULTS\t", b"STATISTICS\t", b"sep="];
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The fields of an audit event that a flow control simulation needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record<'a> {
    /// The kube-apiserver that wrote the event, if the envelope names one.
    pub(crate) server: Option<&'a str>,
    /// The event's `auditID`.
    pub(crate) id: &'a str,
    /// The event's `stage`.
    pub(crate) stage: Stage,
    /// The event's `verb`.
    pub(crate) verb: &'a str,
    /// The event's `requestURI`.
    pub(crate) uri: &'a str,
    /// The name of `impersonatedUser` if there is one, otherwise that of `user`.
    pub(crate) user: &'a str,
    /// The groups of that user; `None` if the export does not include them.
    pub(crate) groups: Option<&'a [Text<'a>]>,
    /// The event's `userAgent`.
    pub(crate) agent: &'a str,
    /// The first of `sourceIPs`.
    pub(crate) source: &'a str,
    /// The status code; 0 if there is none.
    pub(crate) code: u16,
    /// Whether the status gives a reason or a cause, or an injected fault produced it. None of
    /// these holds for a 429 from flow control.
    pub(crate) has_reason: bool,
    /// Whether the request reached authorization, which comes after flow control.
    pub(crate) reached_authorization: bool,
    /// The time spent in an APF queue, in microseconds, from the `apf-queue-wait` annotation.
    pub(crate) queue_wait: Option<u64>,
    /// `requestReceivedTimestamp`, in microseconds since 1970.
    pub(crate) received: i64,
    /// `stageTimestamp`, in microseconds since 1970; `None` if the export does not include it.
    pub(crate) stage_time: Option<i64>,
}

/// A JSON string, borrowed unless it has escapes.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Deserialize)]
pub(crate) struct Text<'a>(#[serde(borrow)] pub(crate) Cow<'a, str>);

/// Why a record is not a valid audit event.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecordError {
    /// The record is invalid JSON, a field has the wrong type, or the fields exceed a size limit.
    #[error("{}", without_position(.0))]
    Json(#[from] serde_json::Error),
    /// The line contains no non-empty JSON object.
    #[error("not JSON")]
    NotJson,
    /// The record is JSON, but lacks the named field of an event.
    #[error("not an audit event: {0} is missing")]
    Missing(&'static str),
    /// A field has an invalid value.
    #[error("invalid {0}: {1:?}")]
    Invalid(&'static str, String),
    /// The line is longer than [`LINE_BYTES_MAX`].
    #[error("the line is longer than the limit of {} MiB", LINE_BYTES_MAX >> 20)]
    TooLong,
    /// Compressed data ends early, or a query result says that it is incomplete.
    #[error("the file is cut off")]
    Cut,
}

fn without_position(error: &serde_json::Error) -> String {
    error.to_string().split(" at line ").next().unwrap_or_default().to_owned()
}

/// The position of a record in its file, counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Position {
    /// A line number.
    Line(u64),
    /// The index of a record in a multi-line document.
    Record(u64),
}

/// Receives the records of a log.
pub(crate) trait Sink {
    /// Receives an event.
    ///
    /// # Errors
    ///
    /// [`RecordError`] if the event is unusable; it is then passed to [`Self::unreadable`].
    fn record(&mut self, record: &Record<'_>) -> Result<(), RecordError>;

    /// Called for a log entry about a service other than Kubernetes.
    fn foreign(&mut self) {}

    /// Receives a record that is not a valid event.
    fn unreadable(&mut self, position: Position, error: RecordError, text: &[u8]);

    /// Whether reading should stop.
    fn is_full(&self) -> bool;
}

/// Reads a whole log.
///
/// # Errors
///
/// Errors from reading or decompressing `input`, and [`io::ErrorKind::FileTooLarge`] for a record
/// above [`LINE_BYTES_MAX`] in a JSON, YAML or CSV document. An overlong line outside a document,
/// or a truncated file, is reported to the sink instead.
pub(crate) fn read(input: impl Read, sink: &mut dyn Sink) -> io::Result<()> {
    let mut number = 0;
    match plain_text(input)
        .and_then(|mut input| read_lines(&mut input, LINE_BYTES_MAX, &mut number, sink))
    {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            sink.unreadable(Position::Line(number.max(1)), RecordError::Cut, b"");
            Ok(())
        }
        other => other,
    }
}

/// Decompresses a file if needed, and converts it to UTF-8.
///
/// # Errors
///
/// `input` cannot be read, or has an unsupported compression or encoding.
pub(crate) fn plain_text<'r>(input: impl Read + 'r) -> io::Result<Box<dyn BufRead + 'r>> {
    let (_, input) = archive::decompressed(input)?;
    Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, api::text::decode_stream(input)?)))
}

fn read_lines(
    input: &mut dyn BufRead,
    limit: u64,
    number: &mut u64,
    sink: &mut dyn Sink,
) -> io::Result<()> {
    let budget = ReadBudget::new("a record", limit);
    let mut line = Vec::new();
    let mut is_first = true;

    while !sink.is_full() {
        line.clear();
        *number += 1;
        let length = input.take(limit).read_until(b'\n', &mut line)? as u64;
        if length == 0 {
            break;
        }

        let unmarked = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&line);
        let text = unmarked.trim_ascii();
        let is_cut = length == limit;
        if text.is_empty() {
            continue;
        }

        // Any of the first lines may start a JSON, YAML or CSV document, unless an earlier line had
        // a JSON object.
        if is_first && *number <= TITLE_LINES_MAX {
            if starts_json_document(text, is_cut) {
                return document::read(unmarked.chain(input), &budget, *number, sink);
            }
            if yaml::starts_yaml(text) {
                return yaml::read(unmarked.chain(input), &budget, *number, sink);
            }
            let first = unmarked.split(|byte| *byte == b'\r').next().unwrap_or_default();
            is_first = !first.windows(2).any(|pair| pair == b"{\"");
            if is_first && let Some(header) = table::CsvHeader::parse(first) {
                return header.read(unmarked.chain(input), &budget, *number, sink);
            }
        }

        if NON_RECORD_PREFIXES.iter().any(|row| text.starts_with(row)) && !text.contains(&b'{') {
            continue;
        }

        let position = Position::Line(*number);
        if is_cut {
            sink.unreadable(position, RecordError::TooLong, text);
            input.skip_until(b'\n')?;
        } else if text.ends_with(b"}") {
            envelope::read_line(text, position, sink);
        } else {
            // This may be several lines that each end in a lone CR.
            for part in text.split(|byte| *byte == b'\r') {
                envelope::read_line(part, position, sink);
            }
        }
    }
    Ok(())
}

fn starts_json_document(line: &[u8], is_cut: bool) -> bool {
    match line {
        [b'[', rest @ ..] => {
            matches!(rest.trim_ascii().first(), None | Some(b'{' | b'[' | b']' | b'"'))
        }
        [b'{'] | [b'{', .., b'[' | b'{' | b','] => true,
        [b'{', ..] => is_cut,
        _ => false,
    }
}
