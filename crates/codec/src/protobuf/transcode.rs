//! Encodes JSON text as a message in one pass, without building its value.
//!
//! It writes the same bytes as [`super::write`], but copies `fieldsV1` as it is stored. It fails if
//! the text is not compact, if a string, bytes, struct, list or map field has a value of another
//! type, if a map is not sorted, or if the fields of an embedded struct do not stand together. The
//! caller must then use `write`.

use std::borrow::Cow;
use std::ops::Range;

use api::schema::{Json, Shape, TypeDef};
use bytes::Bytes;
use serde_json::Value;
use tuning::Tunable;

use super::layout::FIELDS_V1;
use super::metadata::put_metadata;
use super::plan::{FieldPlan, StructPlan};
use super::sparse::{Message, MessageBuilder};
use super::wire::{put_bytes, put_integer, put_message};
use super::write::{put_base64, put_decoded, put_value};
use super::{LEVELS_MAX, scalar};
use crate::json::{JsonReader, Text};

/// A string or a base64 text of this length stays in the JSON.
const GAP_BYTES_MIN: Tunable = Tunable::new(512);

/// Encodes an object's JSON. On `None`, the caller must parse the JSON and use [`super::message`].
#[must_use]
pub fn message_of_text(type_def: &'static TypeDef, json: &[u8]) -> Option<Message<'static>> {
    let mut transcoder = Transcoder::new(json.len(), None);
    transcoder.put_struct(&mut JsonReader::new(json), StructPlan::of(type_def))?;
    Some(transcoder.finish())
}

/// Like [`message_of_text`], but faster, for a stored object that begins with ordinary metadata.
/// `metadata` is where that field's value lies, and `resource_version` is added to it. The first
/// byte of `json` is ignored. The message leaves its long texts in `json`, and so keeps it alive.
#[must_use]
pub fn message_of_stored(
    type_def: &'static TypeDef,
    json: &Bytes,
    metadata: Range<usize>,
    resource_version: &str,
) -> Option<Message<'static>> {
    let plan = StructPlan::of(type_def);
    let key = json.get(1..metadata.start).filter(|key| *key == br#""metadata":"#)?;
    let field = Some(&plan.fields[plan.find(key, 0)?]).filter(|field| field.number == 1)?;

    let mut transcoder = Transcoder::new(json.len(), Some(json));
    put_metadata(&mut transcoder.out, json, metadata.clone(), resource_version)?;
    let mut rest = JsonReader::new(&json[metadata.end..]);
    rest.skip(b',');
    transcoder.put_fields(&mut rest, plan, Some(field), false)?;
    Some(transcoder.finish())
}

struct Transcoder<'a> {
    /// The JSON, if long texts may stay in it.
    stored: Option<&'a Bytes>,
    out: MessageBuilder,
    /// For each open struct, its start and then its written fields, in the order of their numbers.
    written: Vec<Position>,
    /// The number of open structs.
    depth: usize,
}

/// The end of a field that has been written, or the start of a struct.
#[derive(Clone, Copy)]
struct Position {
    /// 0 for the start.
    number: u32,
    /// The offset in the message of an empty object.
    in_empty: usize,
    /// The offset in the output.
    in_out: usize,
}

impl<'a> Transcoder<'a> {
    fn new(json_len: usize, stored: Option<&'a Bytes>) -> Self {
        let out = MessageBuilder { encoded: Vec::with_capacity(json_len), gaps: Vec::new() };
        Self { stored, out, written: Vec::with_capacity(64), depth: 0 }
    }

    fn finish(self) -> Message<'static> {
        let MessageBuilder { encoded, mut gaps } = self.out;
        gaps.shrink_to_fit();
        // Copied, so that a cached message has no spare capacity.
        MessageBuilder { encoded: encoded.as_slice().into(), gaps }.finish()
    }

    #[inline(always)]
    fn put_struct(&mut self, json: &mut JsonReader<'_>, plan: &'static StructPlan) -> Option<()> {
        if self.depth == LEVELS_MAX {
            return None;
        }
        self.depth += 1;
        json.skip(b'{')?;
        self.put_fields(json, plan, None, false)?;
        self.depth -= 1;
        json.skip(b'}')
    }

    /// Writes a struct's fields, and between them those that Go writes even if they are absent.
    /// `done` is the first field if it has been written already. The fields end at the closing
    /// brace, or if the struct `is_embedded`, at the first that is not its own.
    fn put_fields(
        &mut self,
        json: &mut JsonReader<'_>,
        plan: &'static StructPlan,
        done: Option<&FieldPlan>,
        is_embedded: bool,
    ) -> Option<()> {
        let first = self.written.len();
        let mut last = Position {
            number: done.map_or(0, |field| field.number),
            in_empty: done.map_or(0, |field| field.absent.end),
            in_out: self.out.encoded.len(),
        };
        self.written.push(last);

        let mut next_index = 0;
        while !json.rest().starts_with(b"}") {
            let Some(index) = plan.find(json.rest(), next_index) else {
                if is_embedded {
                    break;
                }
                json.skip_member()?;
                continue;
            };
            next_index = index + 1;
            let field = &plan.fields[index];
            let is_in_order = field.number > last.number;
            if is_in_order && last.in_empty < field.absent.start {
                self.out.encoded.extend_from_slice(&plan.empty[last.in_empty..field.absent.start]);
            }
            self.put_field(json, plan, field)?;
            if is_in_order {
                let in_out = self.out.encoded.len();
                last = Position { number: field.number, in_empty: field.absent.end, in_out };
                self.written.push(last);
            } else {
                self.move_to_its_place(field, last.in_out, first)?;
                last.in_out = self.out.encoded.len();
            }
        }

        if last.in_empty < plan.empty.len() {
            self.out.encoded.extend_from_slice(&plan.empty[last.in_empty..]);
        }
        self.written.truncate(first);
        Some(())
    }

    /// Moves a field that JSON has later than protobuf. It was written at `from`, and its struct
    /// begins at `first` in `self.written`. Fails if the struct has that field already.
    #[inline(never)]
    fn move_to_its_place(&mut self, field: &FieldPlan, from: usize, first: usize) -> Option<()> {
        let FieldPlan { number, ref absent, .. } = *field;
        let index = first + self.written[first..].iter().rposition(|it| it.number <= number)?;
        let before = Some(self.written[index]).filter(|before| before.number < number)?;

        let start = before.in_out + absent.start - before.in_empty;
        let length = self.out.encoded.len() - from;
        self.out.move_fields(from, start..start + absent.len());
        for later in &mut self.written[index + 1..] {
            later.in_out = later.in_out + length - absent.len();
        }
        let end = Position { number, in_empty: absent.end, in_out: start + length };
        self.written.insert(index + 1, end);
        Some(())
    }

    /// Reads a field from its key to the comma after it, or all fields of its embedded struct.
    #[inline(always)]
    fn put_field(
        &mut self,
        json: &mut JsonReader<'_>,
        parent: &StructPlan,
        field: &'static FieldPlan,
    ) -> Option<()> {
        if let Some(embedded) = field.embedded {
            let start = self.out.begin(field.number);
            self.put_fields(json, embedded, None, true)?;
            self.out.end(start);
            return Some(());
        }

        json.advance(field.key.text.len());
        if json.skip_null() {
            self.out.encoded.extend_from_slice(&parent.empty[field.absent.clone()]);
        } else if field.is_wrapped_list {
            // Only discovery documents have a wrapped list, and they are never stored.
            return None;
        } else {
            self.put_value(json, field.number, field.shape, field)?;
        }
        json.skip(b',');
        Some(())
    }

    /// Writes a value that is not `null` as the field `number`. It belongs to `field`, directly or
    /// as an item or entry.
    #[inline(always)]
    fn put_value(
        &mut self,
        json: &mut JsonReader<'_>,
        number: u32,
        shape: &'static Shape,
        field: &'static FieldPlan,
    ) -> Option<()> {
        // The most common values are written without a call.
        match shape {
            Shape::String(_) => match json.string()? {
                Cow::Borrowed(text) if let Some(stored) = self.long_stored_text(text) => {
                    self.out.put_gap(number, stored, false);
                }
                text => put_bytes(&mut self.out.encoded, number, &text),
            },
            Shape::Struct(type_ref) => {
                let start = self.out.begin(number);
                self.put_struct(json, field.inner(type_ref))?;
                self.out.end(start);
            }
            Shape::Int32 | Shape::Int64 if let Some(integer) = json.attempt(JsonReader::digits) => {
                put_integer(&mut self.out.encoded, number, integer);
            }
            _ => self.put_other(json, number, shape, field)?,
        }
        Some(())
    }

    #[inline(never)]
    fn put_other(
        &mut self,
        json: &mut JsonReader<'_>,
        number: u32,
        shape: &'static Shape,
        field: &'static FieldPlan,
    ) -> Option<()> {
        let out = &mut self.out.encoded;
        match shape {
            Shape::List(list) => {
                json.sequence(b'[', b']', |json| self.put_item(json, number, &list.item, field))?;
            }
            Shape::Map(shape) => self.put_entries(json, number, shape, field)?,
            Shape::Bytes => self.put_bytes(number, &json.string()?),
            Shape::Time if let Some(seconds) = json.attempt(JsonReader::unix_seconds) => {
                scalar::put_timestamp(out, number, seconds);
            }
            Shape::Json(name) if *name == FIELDS_V1 => {
                let text = str::from_utf8(json.value_text()?).ok()?;
                // The stored text escapes `<`, `>` and `&`, and the message does not.
                if text.contains("\\u") {
                    put_value(out, number, shape, &api::json::parse(text.as_bytes())?);
                } else {
                    put_message(out, number, |out| put_bytes(out, 1, text.as_bytes()));
                }
            }
            _ => put_value(out, number, shape, &json.value::<Json>()?.0),
        }
        Some(())
    }

    /// The part of the stored JSON that `text` is, if it should stay there.
    #[inline(always)]
    fn long_stored_text(&self, text: &[u8]) -> Option<Bytes> {
        self.stored.filter(|_| text.len() >= GAP_BYTES_MIN.get()).map(|json| json.slice_ref(text))
    }

    /// Writes the bytes that a base64 text stands for.
    fn put_bytes(&mut self, number: u32, text: &Text<'_>) {
        if let Cow::Borrowed(text) = text
            && let Some(stored) = self.long_stored_text(text)
        {
            // The text is decoded once on trial, because an invalid text has another length.
            let start = self.out.encoded.len();
            let is_valid = put_decoded(&mut self.out.encoded, text);
            self.out.encoded.truncate(start);
            if is_valid {
                return self.out.put_gap(number, stored, true);
            }
        }
        put_base64(&mut self.out.encoded, number, text);
    }

    /// Like [`Self::put_value`], but writes the zero value for `null`.
    #[inline(always)]
    fn put_item(
        &mut self,
        json: &mut JsonReader<'_>,
        number: u32,
        shape: &'static Shape,
        field: &'static FieldPlan,
    ) -> Option<()> {
        if json.skip_null() {
            put_value(&mut self.out.encoded, number, shape, &Value::Null);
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
            let entry = self.out.begin(number);
            put_bytes(&mut self.out.encoded, 1, &key);
            previous = Some(key);

            if let Shape::List(_) = shape {
                // An entry has a single value, so a list is wrapped in a message.
                let list = self.out.begin(2);
                self.put_item(json, 1, shape, field)?;
                self.out.end(list);
            } else {
                self.put_item(json, 2, shape, field)?;
            }
            self.out.end(entry);
            Some(())
        })
    }
}
