//! Decodes messages into the [`Tree`] that a JSON request body is also parsed into.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use api::decode::Tree;
use api::schema::{Field, Presence, Shape, TypeDef};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::envelope::Envelope;
use super::layout::{GoName, Layout, Slot, is_wrapped_list};
use super::wire::{BYTES, Cursor, DOUBLE, Payload, Tag, VARINT};
use super::{DecodeError, any, scalar};
use api::meta::GroupVersionKind;

/// The maximum nesting of messages, which bounds stack use.
const DEPTH_MAX: usize = 64;
/// Bounds the size of a decoded object, because two bytes can expand to a struct of many fields.
/// Each struct field that is not omitted costs 1, and so does each item of a list or map field.
const COST_MAX: usize = 1 << 20;
/// The cost of a struct, excluding its fields.
const STRUCT_COST: usize = 4;

/// Finds the type of a kind.
pub type Lookup<'l> = dyn Fn(&GroupVersionKind) -> Option<Arc<TypeDef>> + 'l;

/// Decodes objects within the depth and cost limits.
pub(super) struct Reader<'l> {
    lookup: &'l Lookup<'l>,
    depth: usize,
    cost: usize,
}

/// The data read so far for a field.
enum FieldData<'b> {
    Value(Tree),
    /// A message. Later occurrences merge into earlier ones, which is the same as concatenating
    /// their bytes.
    Message(Cow<'b, [u8]>),
    Items(Vec<Tree>),
    Members(BTreeMap<String, Tree>),
}

/// The data read so far for each field of a type.
type StructData<'b> = Vec<Option<FieldData<'b>>>;

impl<'l> Reader<'l> {
    pub(super) fn new(lookup: &'l Lookup<'l>) -> Self {
        Self { lookup, depth: 0, cost: 0 }
    }

    /// Decodes an object from its envelope, with `kind` and `apiVersion` as its first fields.
    /// Missing parts of the kind come from `default`.
    pub(super) fn object(
        &mut self,
        envelope: &Envelope,
        default: Option<&GroupVersionKind>,
    ) -> Result<(GroupVersionKind, Tree), DecodeError> {
        let kind = envelope.kind(default)?;
        let type_def = (self.lookup)(&kind).ok_or_else(|| DecodeError::NoKind(kind.clone()))?;
        let mut object = self.message(&type_def, &envelope.raw)?;
        if let Tree::Object(members) = &mut object {
            let type_meta = [("kind", kind.kind.clone()), ("apiVersion", kind.group_version())];
            members.retain(|(name, _)| name != "kind" && name != "apiVersion");
            members
                .splice(..0, type_meta.map(|(name, text)| (name.to_owned(), Tree::String(text))));
        }
        Ok((kind, object))
    }

    /// Decodes a message into an object, with its fields in the order of the type.
    pub(super) fn message(
        &mut self,
        type_def: &TypeDef,
        bytes: &[u8],
    ) -> Result<Tree, DecodeError> {
        if self.depth == DEPTH_MAX {
            return Err(DecodeError::TooDeep);
        }
        self.depth += 1;
        self.charge(STRUCT_COST)?;

        let mut found: StructData<'_> = Vec::new();
        found.resize_with(type_def.fields.len(), || None);
        let layout = Layout::of(type_def);
        self.read_fields(type_def, &layout, bytes, &mut found)?;

        let mut members = Vec::with_capacity(found.iter().flatten().count());
        for (index, (field, found)) in type_def.fields.iter().zip(found).enumerate() {
            // Skip fields that have no field number, such as `apiVersion` and `kind`, which are in
            // the envelope. `field.number` is tested first, because `number_of` is a linear search.
            if field.number == 0 && found.is_none() && layout.number_of(index).is_none() {
                continue;
            }
            if let Some(value) = self.canonical_value(field, found)? {
                self.charge(1)?;
                members.push((field.name.clone(), value));
            }
        }

        self.depth -= 1;
        Ok(Tree::Object(members))
    }

    /// Decodes one length-delimited value.
    pub(super) fn length_delimited_value(
        &mut self,
        shape: &Shape,
        bytes: &[u8],
    ) -> Result<Tree, DecodeError> {
        Ok(match shape {
            Shape::Bytes => Tree::String(STANDARD.encode(bytes)),
            Shape::Time => scalar::time(bytes, false)?.into(),
            Shape::MicroTime => scalar::time(bytes, true)?.into(),
            Shape::Quantity => scalar::quantity(bytes)?.into(),
            Shape::IntOrString => scalar::int_or_string(bytes)?.into(),
            Shape::Json(name) => any::read(self, name, bytes)?,
            Shape::Struct(type_def) => self.message(type_def, bytes)?,
            _ => scalar::text(bytes).into(),
        })
    }

    /// Adds to the object's cost; fails above [`COST_MAX`].
    pub(super) fn charge(&mut self, cost: usize) -> Result<(), DecodeError> {
        self.cost += cost;
        if self.cost > COST_MAX { Err(DecodeError::TooLarge) } else { Ok(()) }
    }

    fn read_fields<'b>(
        &mut self,
        type_def: &TypeDef,
        layout: &Layout<'_>,
        bytes: &'b [u8],
        found: &mut StructData<'b>,
    ) -> Result<(), DecodeError> {
        let mut cursor = Cursor::new(bytes);
        while let Some(tag) = cursor.tag(&type_def.name)? {
            match layout.find(tag.number) {
                None => cursor.skip(tag)?,
                Some(Slot::Message(inner)) => {
                    tag.expect(BYTES, &type_def.name)?;
                    self.read_fields(type_def, inner, cursor.bytes()?, found)?;
                }
                Some(Slot::Field(index, field)) => {
                    let Some(found) = found.get_mut(*index) else { continue };
                    if is_wrapped_list(type_def, field) {
                        tag.expect(BYTES, GoName(field))?;
                        let items = self.list_message(&field.shape, cursor.bytes()?)?;
                        *found = Some(FieldData::Value(items));
                    } else {
                        self.field(field, tag, &mut cursor, found)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn field<'b>(
        &mut self,
        field: &Field,
        tag: Tag,
        cursor: &mut Cursor<'b>,
        found: &mut Option<FieldData<'b>>,
    ) -> Result<(), DecodeError> {
        match &field.shape {
            Shape::List(list) => {
                let found = found.get_or_insert_with(|| FieldData::Items(Vec::new()));
                if let FieldData::Items(items) = found {
                    self.items(&list.item, GoName(field), tag, cursor, items)?;
                }
            }
            Shape::Map(shape) => {
                tag.expect(BYTES, GoName(field))?;
                let (key, value) = self.entry(shape, GoName(field), cursor.bytes()?)?;
                let found = found.get_or_insert_with(|| FieldData::Members(BTreeMap::new()));
                if let FieldData::Members(members) = found {
                    members.insert(key, value);
                }
            }
            Shape::Struct(_) | Shape::IntOrString | Shape::Json(_) => {
                tag.expect(BYTES, GoName(field))?;
                let bytes = cursor.bytes()?;
                match found {
                    Some(FieldData::Message(before)) => before.to_mut().extend_from_slice(bytes),
                    _ => *found = Some(FieldData::Message(Cow::Borrowed(bytes))),
                }
            }
            shape => {
                let payload = cursor.payload(tag, wire_type(shape), GoName(field))?;
                *found = Some(FieldData::Value(self.value(shape, payload)?));
            }
        }
        Ok(())
    }

    /// Decodes a payload of any wire type.
    pub(super) fn value(
        &mut self,
        shape: &Shape,
        payload: Payload<'_>,
    ) -> Result<Tree, DecodeError> {
        Ok(match (shape, payload) {
            (Shape::Bool, Payload::Varint(number)) => Tree::Bool(number != 0),
            // kube-apiserver keeps the low bits of numbers that are too large.
            (Shape::Int32, Payload::Varint(number)) => Tree::Number((number as i32).into()),
            (_, Payload::Varint(number)) => Tree::Number(number.cast_signed().into()),
            (_, Payload::Double(number)) => scalar::double(number).into(),
            (shape, Payload::Bytes(bytes)) => self.length_delimited_value(shape, bytes)?,
        })
    }

    /// The value of a field according to its `Presence`; `None` if the field is omitted.
    fn canonical_value(
        &mut self,
        field: &Field,
        found: Option<FieldData<'_>>,
    ) -> Result<Option<Tree>, DecodeError> {
        let value = match found {
            None => None,
            // Validation distinguishes a pointer to Go's zero time from a nil pointer.
            Some(FieldData::Value(Tree::Null))
                if matches!(&*field.name, "completionTime" | "deletionTimestamp") =>
            {
                Some(Tree::String(api::decode::ZERO_TIME.to_owned()))
            }
            Some(FieldData::Value(value)) => Some(value),
            Some(FieldData::Items(items)) => Some(Tree::List(items)),
            Some(FieldData::Members(members)) => Some(Tree::Object(members.into_iter().collect())),
            Some(FieldData::Message(bytes)) => {
                Some(self.length_delimited_value(&field.shape, &bytes)?)
            }
        };
        let value = value.filter(|value| *value != Tree::Null);

        Ok(match field.presence {
            Presence::Optional => value,
            Presence::OmitZero => value.filter(|value| !is_zero(&field.shape, value)),
            Presence::Nullable => Some(value.unwrap_or(Tree::Null)),
            Presence::Always => match value {
                None if wire_type(&field.shape) == BYTES => Some(self.absent_value(&field.shape)?),
                None => Some(field.shape.zero().into()),
                value => value,
            },
        })
    }

    fn absent_value(&mut self, shape: &Shape) -> Result<Tree, DecodeError> {
        match shape {
            Shape::List(_) | Shape::Map(_) => Ok(Tree::Null),
            shape => self.length_delimited_value(shape, &[]),
        }
    }
}

fn is_zero(shape: &Shape, value: &Tree) -> bool {
    match (shape, value) {
        (_, Tree::List(items)) => items.is_empty(),
        (Shape::Struct(type_def), value) => *value == type_def.zero().into(),
        (_, Tree::Object(members)) => members.is_empty(),
        (shape, scalar) => *scalar == shape.zero().into(),
    }
}

/// The wire type of an unpacked value.
pub(super) fn wire_type(shape: &Shape) -> u8 {
    match shape {
        Shape::Bool | Shape::Int32 | Shape::Int64 => VARINT,
        Shape::Double => DOUBLE,
        _ => BYTES,
    }
}
