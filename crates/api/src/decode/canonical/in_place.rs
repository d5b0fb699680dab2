//! Decodes a value that is mostly in canonical form already, such as a patched object. A struct
//! that is already canonical is usually not built again.

use serde_json::{Map, Value};

use super::{
    DELETION_TIME, Decoded, Decoder, Mismatch, PathStep, STRUCTS_MAX, canonical_members,
    counts_as_absent, is_always_written,
};
use crate::json::find;
use crate::schema::{Shape, TypeDef};

/// Gives the same result as [`super::decode`] for the tree of `value`.
///
/// # Errors
///
/// [`Mismatch`] if a value does not fit its type, or the document has too many structs.
pub fn decode_in_place(type_def: &TypeDef, mut value: Value) -> Result<Decoded, Mismatch> {
    let mut reader = Decoder::default();
    reader.structure_in_place(type_def, &mut value)?;
    reader.finish(value)
}

impl<'s> Decoder<'s> {
    fn value_in_place(&mut self, shape: &'s Shape, value: &mut Value) -> Result<(), Mismatch> {
        match (shape, &mut *value) {
            (Shape::Json(_), _) | (Shape::String(_), Value::String(_)) => {}
            (Shape::Struct(type_def), Value::Object(_)) => {
                self.structure_in_place(type_def, value)?;
            }
            (Shape::List(list), Value::Array(items)) => {
                for (index, item) in items.iter_mut().enumerate() {
                    self.path.push(PathStep::Item(index));
                    self.element_in_place(&list.item, item)?;
                    self.path.pop();
                }
            }
            (Shape::Map(shape), Value::Object(members)) => {
                for (name, member) in members.iter_mut() {
                    self.path.push(PathStep::Key(name.clone()));
                    self.element_in_place(shape, member)?;
                    self.path.pop();
                }
                if !members.keys().is_sorted() {
                    members.sort_keys();
                }
            }
            _ => *value = self.value(shape, value.take().into())?,
        }
        Ok(())
    }

    /// Decodes a list item or map value.
    fn element_in_place(&mut self, shape: &'s Shape, value: &mut Value) -> Result<(), Mismatch> {
        match shape {
            Shape::Struct(type_def) => self.structure_in_place(type_def, value)?,
            shape => *value = self.element(shape, value.take().into())?,
        }
        Ok(())
    }

    /// Decodes a struct in place. Falls back to [`Self::structure`] for a non-object, an open type,
    /// metadata with a `deletionTimestamp`, or too many structs.
    fn structure_in_place(
        &mut self,
        type_def: &'s TypeDef,
        value: &mut Value,
    ) -> Result<(), Mismatch> {
        match value {
            Value::Object(members)
                if !type_def.open
                    && self.structs < STRUCTS_MAX
                    && find(members, DELETION_TIME)
                        .and_then(|_| type_def.field(DELETION_TIME))
                        .is_none() =>
            {
                self.structs += 1;
                if !self.fields_in_place(type_def, members)? {
                    *members = rebuild_in_schema_order(type_def, std::mem::take(members));
                }
            }
            _ => *value = self.structure(type_def, value.take().into())?,
        }
        Ok(())
    }

    /// Decodes each field in place. Returns whether the set and order of the fields are canonical.
    fn fields_in_place(
        &mut self,
        type_def: &'s TypeDef,
        members: &mut Map<String, Value>,
    ) -> Result<bool, Mismatch> {
        let may_skip = |from: usize, to: usize| {
            from <= to && !type_def.fields[from..to].iter().any(is_always_written)
        };

        let mut fields = type_def.cursor();
        let mut next = 0;
        let mut is_canonical = true;
        for (name, member) in members {
            let Some((index, field)) = fields.find(name) else {
                self.note("unknown", name);
                is_canonical = false;
                continue;
            };
            self.path.push(PathStep::Field(type_def, &field.name));
            self.value_in_place(&field.shape, member)?;
            self.path.pop();
            is_canonical &= may_skip(next, index) && !counts_as_absent(field, member);
            next = index + 1;
        }

        Ok(is_canonical && may_skip(next, type_def.fields.len()))
    }
}

fn rebuild_in_schema_order(type_def: &TypeDef, decoded: Map<String, Value>) -> Map<String, Value> {
    let mut fields = type_def.cursor();
    let known =
        decoded.into_iter().filter_map(|(name, value)| Some((fields.find(&name)?.0, name, value)));
    let mut known: Vec<_> = known.collect();
    known.sort_unstable_by_key(|(index, ..)| *index);
    canonical_members(type_def, known)
}
