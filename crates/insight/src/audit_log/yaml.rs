//! Reads YAML, as `gcloud` and the other cloud CLIs print it. Each document, or each element of a
//! document that is a list, is searched like JSON. All scalars but `null` become strings.

use std::io::{self, BufReader, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};

use libyaml_safer::{Encoding, EventData, Parser, ScalarStyle};

use super::bounds::ReadBudget;
use super::parts::JsonBuilder;
use super::{Position, RecordError, Sink, envelope};

/// The maximum nesting, the same as `serde_json`'s limit.
const DEPTH_MAX: usize = 128;

/// Whether a file that starts with this line is YAML.
pub(super) fn starts_yaml(line: &[u8]) -> bool {
    let element = line.strip_prefix(b"- ");
    let mut parts = element.unwrap_or(line).splitn(2, |byte| *byte == b':');
    match (parts.next(), parts.next()) {
        (Some(b"---"), None) | (Some(b"insertId" | b"apiVersion" | b"kind"), Some(_)) => true,
        (Some(key), Some(value)) => {
            let is_list = value.is_empty()
                && envelope::RECORD_LIST_FIELDS.iter().any(|it| it.as_bytes() == key);
            is_list || (element.is_some() && key.iter().all(u8::is_ascii_alphabetic))
        }
        _ => false,
    }
}

/// Reads YAML documents until the end of the input or the first syntax error.
pub(super) fn read(
    input: impl Read,
    budget: &ReadBudget,
    first_line: u64,
    sink: &mut dyn Sink,
) -> io::Result<()> {
    let mut parser = Parser::new();
    parser.set_encoding(Encoding::Utf8);
    // The parser needs a newline after the last line.
    parser.set_input(BufReader::new(budget.reader(input, None).chain(&b"\n"[..])));

    // The record so far, and its first line.
    let mut json = JsonBuilder::default();
    let mut line = 0;

    let problem = loop {
        // The parser panics on a YAML tag that is followed by a comma.
        let Ok(parsed) = catch_unwind(AssertUnwindSafe(|| parser.parse())) else {
            break "tags are not read; export as JSON";
        };
        let event = match parsed {
            Ok(event) => event,
            Err(error) => {
                line = error.problem_mark().map_or(line, |mark| mark.line);
                match io::Error::try_from(error) {
                    Ok(error) => return Err(error),
                    Err(error) => break error.problem(),
                }
            }
        };

        if json.depth() == 0 {
            line = event.start_mark.line;
        }
        match event.data {
            _ if sink.is_full() => return Ok(()),
            _ if json.depth() > DEPTH_MAX => break "nested too deeply",
            EventData::StreamEnd => return Ok(()),
            // A top-level list, which starts in the first column, is streamed: each element is a
            // record.
            EventData::SequenceStart { .. }
                if json.depth() == 0 && event.start_mark.column == 0 =>
            {
                continue;
            }
            EventData::SequenceStart { .. } | EventData::MappingStart { .. }
                if json.is_at_key() =>
            {
                break "a key is no string";
            }
            EventData::SequenceStart { .. } => json.start('[', ']'),
            EventData::MappingStart { .. } => json.start('{', '}'),
            EventData::SequenceEnd | EventData::MappingEnd => json.end(),
            EventData::Scalar { value, style: ScalarStyle::Plain, .. }
                if matches!(&*value, "" | "null") && !json.is_at_key() =>
            {
                json.value("null");
            }
            EventData::Scalar { value, .. } => json.scalar(value),
            EventData::Alias { .. } => break "aliases are not read; export as JSON",
            _ => continue,
        }

        let record = json.take().or_else(|| json.take_part(budget.limit()));
        if let Some(record) = record.filter(|record| !matches!(&**record, "" | "null")) {
            envelope::read(&record, None, Position::Line(first_line + line), sink);
        }
        budget.renew(json.bytes());
    };

    let error = RecordError::Invalid("YAML", problem.to_owned());
    sink.unreadable(Position::Line(first_line + line), error, b"");
    Ok(())
}
