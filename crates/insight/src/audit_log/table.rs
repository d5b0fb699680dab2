//! Reads the CSV that the consoles of log stores export. Each row is searched like a JSON object.

use std::io::{self, Read};

use csv::{ByteRecord, ReaderBuilder, Trim};
use serde_json::Value;

use super::bounds::ReadBudget;
use super::envelope::{self, LOG_LINE_FIELDS};
use super::{Position, Sink, columns, gke};

/// A longer line is not treated as a header. The column names are copied for each row, so this
/// limits the cost of a row.
const HEADER_BYTES_MAX: usize = 64 << 10;

pub(super) struct CsvHeader {
    delimiter: u8,
    names: Vec<String>,
}

fn reader<R: Read>(delimiter: u8, input: R) -> csv::Reader<R> {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(delimiter).has_headers(false).flexible(true).trim(Trim::All);
    builder.from_reader(input)
}

fn cells(row: &ByteRecord) -> impl Iterator<Item = String> {
    row.iter().map(|cell| String::from_utf8_lossy(cell).into_owned())
}

impl CsvHeader {
    /// Parses a header line, and detects its delimiter. `None` unless the line names a column that
    /// events are read from.
    pub(super) fn parse(line: &[u8]) -> Option<Self> {
        if line.len() > HEADER_BYTES_MAX {
            return None;
        }

        let has_events = |name: &String| {
            LOG_LINE_FIELDS.iter().any(|known| known.eq_ignore_ascii_case(name))
                || columns::prefix(name).is_some()
                || name.starts_with(gke::PAYLOAD)
        };
        let headers = b"|\t;,".iter().filter_map(|&delimiter| {
            let row = reader(delimiter, line).into_byte_records().next()?.ok()?;
            let names: Vec<_> = cells(&row).collect();
            names.iter().any(has_events).then_some(Self { delimiter, names })
        });
        headers.max_by_key(|header| header.names.len())
    }

    /// Reads all rows. `input` starts with the header, whose line number is `first_line`.
    pub(super) fn read(
        &self,
        input: impl Read,
        budget: &ReadBudget,
        first_line: u64,
        sink: &mut dyn Sink,
    ) -> io::Result<()> {
        let input = budget.reader(input, Some(self.delimiter));
        let mut reader = reader(self.delimiter, input);
        let mut row = ByteRecord::new();

        while !sink.is_full() && reader.read_byte_record(&mut row).map_err(io_error)? {
            budget.renew(0);
            // Skip the header, which concatenated exports repeat, and the `---` row of a Markdown
            // table.
            if row == self.names || row.as_slice().iter().all(|byte| *byte == b'-') {
                continue;
            }
            let line = first_line + row.position().map_or(0, |position| position.line() - 1);
            let object = Value::from_iter(self.names.iter().zip(cells(&row)));
            envelope::read(&object.to_string(), None, Position::Line(line), sink);
        }
        Ok(())
    }
}

/// Converts a CSV error, and keeps its `io::ErrorKind` so that a truncated file is still
/// recognised.
fn io_error(error: csv::Error) -> io::Error {
    match error.kind() {
        csv::ErrorKind::Io(cause) => io::Error::new(cause.kind(), error),
        _ => error.into(),
    }
}
