//! Encodes JSON text as a message in one pass, without building its value.
//!
//! It writes the same bytes as [`super::write`], but copies `fieldsV1` as it is stored. It fails if
//! the text is not compact, if a string, bytes, struct, list or map field has a value of another
//! type, or if a map is not sorted; the caller must then use `write`.

use std::ops::Range;

use api::schema::{Json, Shape, TypeDef};
use serde_json::Value;

use super::LEVELS_MAX;
use super::json_reader::JsonReader;
use super::layout::FIELDS_V1;
use super::plan::{FieldPlan, StructPlan};
use super::wire::{begin_message, end_message, put_bytes, put_message};
use super::write::{put_base64, put_slots, put_value};

/// Encodes an object's stored JSON as a message. On `None`, the caller must parse the JSON and use
/// [`super::message`].
#[must_use]
pub fn message_of_text(type_def: &'static TypeDef, json: &[u8]) -> Option<Vec<u8>> {
    // Copied, so that a cached message has no spare capacity.
    Some(transcode(StructPlan::of(type_def), json)?.as_slice().into())
}

/// Like [`message_of_text`], for an object whose metadata is `null` in `content`. `metadata` is
/// that field in protobuf, as [`super::MetadataMessage`] writes it.
#[must_use]
pub fn message_of_parts(
    type_def: &'static TypeDef,
    metadata: &[u8],
    content: &[u8],
) -> Option<Vec<u8>> {
    let plan = StructPlan::of(type_def);
    let (index, _) = plan.layout.field(1).filter(|(_, field)| field.name == "metadata")?;
    let message = transcode(plan, content)?;
    Some([metadata, message.strip_prefix(&*plan.fields[index].absent)?].concat())
}

fn transcode(plan: &'static StructPlan, json: &[u8]) -> Option<Vec<u8>> {
    let mut transcoder = Transcoder {
        out: Vec::with_capacity(json.len() + json.len() / 4),
        ordered: Vec::with_capacity(json.len()),
        written: Vec::with_capacity(128),
        depth: 0,
    };
    transcoder.put_fields(&mut JsonReader::new(json), plan)?;
    Some(transcoder.out)
}

struct Transcoder {
    out: Vec<u8>,
    /// Room in which the fields of a struct are put in order.
    ordered: Vec<u8>,
    /// Where each field of each open struct lies in `out`. The range of an absent field is empty.
    written: Vec<Range<usize>>,
    /// The number of open structs.
    depth: usize,
}

impl Transcoder {
    /// Writes the fields of a struct in the order of the JSON, and then rearranges the bytes.
    fn put_fields(&mut self, json: &mut JsonReader<'_>, plan: &'static StructPlan) -> Option<()> {
        if self.depth == LEVELS_MAX {
            return None;
        }
        self.depth += 1;
        let start = self.out.len();
        let first = self.written.len();
        self.written.resize(first + plan.fields.len(), 0..0);

        let mut next_index = 0;
        json.object(|json, name| {
            let Some(index) = plan.find(&name, next_index) else {
                return json.value_text().map(drop);
            };
            next_index = index + 1;
            let field = &plan.fields[index];
            let from = self.out.len();
            if !json.skip_null() {
                // Only discovery documents have a wrapped list, and they are never stored.
                if field.is_wrapped_list {
                    return None;
                }
                self.put_value(json, field.number, field.shape, field)?;
            }
            self.written[first + index] = from..self.out.len();
            Some(())
        })?;

        self.arrange(plan, start, first);
        self.written.truncate(first);
        self.depth -= 1;
        Some(())
    }

    /// Sorts a struct's fields by number, and adds those that Go writes even if they are absent.
    /// The fields begin at `start` in `out`, and at `first` in `written`.
    fn arrange(&mut self, plan: &StructPlan, start: usize, first: usize) {
        let Self { out, ordered, written, .. } = self;
        let written = &written[first..];
        if plan.is_arranged(written, start..out.len()) {
            return;
        }

        ordered.clear();
        put_slots(ordered, &plan.layout, &|ordered, _, index, _| {
            let range = written[index].clone();
            let bytes = if range.is_empty() { &plan.fields[index].absent } else { &out[range] };
            if !bytes.is_empty() {
                ordered.extend_from_slice(bytes);
            }
        });
        out.truncate(start);
        out.extend_from_slice(ordered);
    }

    /// Writes a value that is not `null` as the field `number`. It belongs to `field`, directly or
    /// as an item or entry.
    fn put_value(
        &mut self,
        json: &mut JsonReader<'_>,
        number: u32,
        shape: &'static Shape,
        field: &'static FieldPlan,
    ) -> Option<()> {
        match shape {
            Shape::String(_) => put_bytes(&mut self.out, number, &json.string()?),
            Shape::Bytes => put_base64(&mut self.out, number, &json.string()?),
            Shape::Struct(type_ref) => {
                let start = begin_message(&mut self.out, number);
                self.put_fields(json, field.inner(type_ref))?;
                end_message(&mut self.out, start);
            }
            Shape::List(list) => {
                json.sequence(b'[', b']', |json| self.put_item(json, number, &list.item, field))?;
            }
            Shape::Map(shape) => self.put_entries(json, number, shape, field)?,
            Shape::Json(name) if *name == FIELDS_V1 => {
                let text = str::from_utf8(json.value_text()?).ok()?;
                // The stored text escapes `<`, `>` and `&`, and the message does not.
                if text.contains("\\u") {
                    put_value(&mut self.out, number, shape, &api::json::parse(text.as_bytes())?);
                } else {
                    put_message(&mut self.out, number, |out| put_bytes(out, 1, text.as_bytes()));
                }
            }
            _ => put_value(&mut self.out, number, shape, &json.value::<Json>()?.0),
        }
        Some(())
    }

    /// Like [`Self::put_value`], but writes the zero value for `null`.
    fn put_item(
        &mut self,
        json: &mut JsonReader<'_>,
        number: u32,
        shape: &'static Shape,
        field: &'static FieldPlan,
    ) -> Option<()> {
        if json.skip_null() {
            put_value(&mut self.out, number, shape, &Value::Null);
            return Some(());
        }
        self.put_value(json, number, shape, field)
    }

    /// Writes a map, whose keys must be in order. `shape` is that of its values.
    fn put_entries(
        &mut self,
        json: &mut JsonReader<'_>,
        number: u32,
        shape: &'static Shape,
        field: &'static FieldPlan,
    ) -> Option<()> {
        let mut previous = None;
        json.object(|json, key| {
            if previous.as_ref().is_some_and(|previous| *previous >= key) {
                return None;
            }
            let entry = begin_message(&mut self.out, number);
            put_bytes(&mut self.out, 1, &key);
            previous = Some(key);

            if let Shape::List(_) = shape {
                // An entry has a single value, so a list is wrapped in a message.
                let list = begin_message(&mut self.out, 2);
                self.put_item(json, 1, shape, field)?;
                end_message(&mut self.out, list);
            } else {
                self.put_item(json, 2, shape, field)?;
            }
            end_message(&mut self.out, entry);
            Some(())
        })
    }
}
