//! Reads multi-line JSON, as cloud CLIs and `jq` print it. A list of records is streamed or
//! searched in parts, so it need not fit in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read};

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::bounds::{self, ReadBudget};
use super::envelope::{self, RECORD_LIST_FIELDS};
use super::parts::JsonBuilder;
use super::recording::Recording;
use super::{Position, Sink};

/// Values nested deeper than this in a member, such as a Loki row or a Log Analytics cell, are
/// copied without being parsed.
const PARSED_DEPTH_MAX: usize = 4;

/// The names of an object's members, and the JSON texts of their values.
type Fields = BTreeMap<String, String>;

struct DocumentReader<'s> {
    sink: &'s mut dyn Sink,
    budget: &'s ReadBudget,
    recording: &'s Recording,
    /// The total size in bytes, and the number, of the buffered members of the unfinished objects.
    held: (usize, usize),
    records: u64,
    server: Option<String>,
}

/// Reads JSON documents until the end of the input or the first syntax error. `first_line` is the
/// line number at which `input` starts.
pub(super) fn read(
    input: impl Read,
    budget: &ReadBudget,
    first_line: u64,
    sink: &mut dyn Sink,
) -> io::Result<()> {
    let recording = &Recording::default();
    let mut reader =
        DocumentReader { sink, budget, recording, held: (0, 0), records: 0, server: None };

    let mut json =
        serde_json::Deserializer::from_reader(recording.reader(budget.reader(input, None)));
    while json.end().is_err() {
        match (&mut reader).deserialize(&mut json) {
            Ok(()) => budget.renew(0),
            Err(_) if reader.sink.is_full() => break,
            Err(error) if error.is_io() => return Err(error.into()),
            Err(error) => {
                let line = first_line + error.line().saturating_sub(1) as u64;
                reader.sink.unreadable(Position::Line(line), error.into(), b"");
                break;
            }
        }
    }
    Ok(())
}

impl DocumentReader<'_> {
    fn record<E: de::Error>(&mut self, text: &str) -> Result<(), E> {
        self.records += 1;
        envelope::read(text, self.server.as_deref(), Position::Record(self.records), self.sink);
        if self.sink.is_full() { Err(E::custom("full")) } else { Ok(()) }
    }

    fn object<E: de::Error>(&mut self, fields: &Fields) -> Result<(), E> {
        let mut json = JsonBuilder::default();
        json.start('{', '}');
        for (name, value) in fields {
            json.scalar(name.as_str());
            json.value(value);
        }
        json.end();
        self.record(&json.take().unwrap_or_default())
    }
}

impl<'de> DeserializeSeed<'de> for &mut DocumentReader<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut DocumentReader<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("audit events")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(record) = list.next_element_seed(self.recording)? {
            self.record(&record)?;
            self.budget.renew(self.held.0);
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        let mut fields = Fields::new();
        let mut has_list = false;
        let outer = self.held;

        while let Some(name) = object.next_key::<String>()? {
            if RECORD_LIST_FIELDS.contains(&name.as_str()) {
                let stream = fields.get("logStream");
                self.server = stream.and_then(|name| serde_json::from_str(name).ok());
                object.next_value_seed(&mut *self)?;
                has_list = true;
                self.server = None;
            } else {
                let json = JsonBuilder::default();
                let mut member =
                    MemberCopier { reader: self, fields: &mut fields, name: &name, json };
                object.next_value_seed(&mut member)?;
                let value = member.json.take().unwrap_or_default();
                self.held = (self.held.0 + name.len() + value.len(), self.held.1 + 1);
                bounds::check_count(self.held.1)?;
                fields.insert(name, value);
            }
        }

        self.held = outer;
        if !has_list {
            return self.object(&fields);
        }
        envelope::report_partial(
            |name| fields.get(name).map(String::as_str),
            Position::Record(self.records),
            self.sink,
        );
        Ok(())
    }
}

/// Copies an object member whose name is not in `RECORD_LIST_FIELDS`. The member may still contain
/// a very long list of records, which is then searched in parts.
struct MemberCopier<'m, 's> {
    reader: &'m mut DocumentReader<'s>,
    /// The earlier members of the same object.
    fields: &'m mut Fields,
    name: &'m str,
    json: JsonBuilder,
}

impl MemberCopier<'_, '_> {
    fn search_part<E: de::Error>(&mut self) -> Result<(), E> {
        if let Some(part) = self.json.take_part(self.reader.budget.limit()) {
            self.fields.insert(self.name.to_owned(), part);
            self.reader.object(self.fields)?;
            self.fields.remove(self.name);
        }
        self.reader.budget.renew(self.reader.held.0 + self.name.len() + self.json.bytes());
        Ok(())
    }

    fn scalar<E>(&mut self, value: impl Into<Value>) -> Result<(), E> {
        self.json.scalar(value);
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for &mut MemberCopier<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if self.json.depth() < PARSED_DEPTH_MAX {
            deserializer.deserialize_any(&mut *self)?;
        } else {
            self.json.value(&self.reader.recording.deserialize(deserializer)?);
        }
        self.search_part()
    }
}

impl<'de> Visitor<'de> for &mut MemberCopier<'_, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.scalar(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_f64<E>(self, value: f64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.json.start('[', ']');
        while list.next_element_seed(&mut *self)?.is_some() {}
        self.json.end();
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        self.json.start('{', '}');
        while let Some(name) = object.next_key::<String>()? {
            self.json.scalar(name);
            object.next_value_seed(&mut *self)?;
        }
        self.json.end();
        Ok(())
    }
}
