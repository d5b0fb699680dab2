//! Reads multi-line JSON, as cloud CLIs and `jq` print it. A list of records is streamed or
//! searched in parts, so it need not fit in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufReader, Read};

use serde::Deserialize as _;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

use super::bounds::{self, ReadBudget};
use super::envelope::{self, RECORD_LIST_FIELDS};
use super::parts::JsonBuilder;
use super::{Position, Sink};

/// Values nested deeper than this in a member, such as a Loki row or a Log Analytics cell, are
/// copied without being parsed.
const PARSED_DEPTH_MAX: usize = 4;

type Fields = BTreeMap<String, Box<RawValue>>;

struct DocumentReader<'s> {
    sink: &'s mut dyn Sink,
    budget: &'s ReadBudget,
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
    let mut reader = DocumentReader { sink, budget, held: (0, 0), records: 0, server: None };

    let mut json =
        serde_json::Deserializer::from_reader(BufReader::new(budget.reader(input, None)));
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
        self.record(&serde_json::to_string(fields).map_err(E::custom)?)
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
        while let Some(record) = list.next_element::<Box<RawValue>>()? {
            self.record(record.get())?;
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
                self.server = stream.and_then(|name| serde_json::from_str(name.get()).ok());
                object.next_value_seed(&mut *self)?;
                has_list = true;
                self.server = None;
            } else {
                let json = JsonBuilder::default();
                let mut member =
                    MemberCopier { reader: self, fields: &mut fields, name: &name, json };
                object.next_value_seed(&mut member)?;
                let text = member.json.take().unwrap_or_default();
                let value = RawValue::from_string(text).map_err(de::Error::custom)?;
                self.held = (self.held.0 + name.len() + value.get().len(), self.held.1 + 1);
                bounds::check_count(self.held.1)?;
                fields.insert(name, value);
            }
        }

        self.held = outer;
        if !has_list {
            return self.object(&fields);
        }
        envelope::report_partial(
            |name| Some(fields.get(name)?.get()),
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
            let part = RawValue::from_string(part).map_err(E::custom)?;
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
            self.json.value(Box::<RawValue>::deserialize(deserializer)?.get());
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
