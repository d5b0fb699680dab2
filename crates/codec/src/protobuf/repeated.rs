//! Repeated fields: lists and maps.

use std::borrow::Cow;
use std::fmt::Display;

use api::decode::Tree;
use api::schema::Shape;

use super::DecodeError;
use super::read::{Reader, wire_type};
use super::wire::{BYTES, Cursor, Payload, Tag};

impl Reader<'_> {
    /// Decodes one item, or a packed run of numbers.
    pub(super) fn items(
        &mut self,
        shape: &Shape,
        name: impl Display + Copy,
        tag: Tag,
        cursor: &mut Cursor<'_>,
        items: &mut Vec<Tree>,
    ) -> Result<(), DecodeError> {
        let wanted = wire_type(shape);
        if wanted == BYTES || tag.wire_type != BYTES {
            self.charge(1)?;
            let payload = cursor.payload(tag, wanted, name)?;
            items.push(self.value(shape, payload)?);
            return Ok(());
        }

        let mut packed = Cursor::new(cursor.bytes()?);
        while !packed.is_empty() {
            self.charge(1)?;
            let payload = packed.value(wanted)?;
            items.push(self.value(shape, payload)?);
        }
        Ok(())
    }

    /// Decodes a list that is wrapped in its own message, with the items in field 1.
    pub(super) fn list_message(
        &mut self,
        shape: &Shape,
        bytes: &[u8],
    ) -> Result<Tree, DecodeError> {
        let mut items = Vec::new();
        let Shape::List(list) = shape else { return Ok(Tree::Null) };
        let mut cursor = Cursor::new(bytes);
        while let Some(tag) = cursor.tag("Items")? {
            if tag.number == 1 {
                self.items(&list.item, "Items", tag, &mut cursor, &mut items)?;
            } else {
                cursor.skip(tag)?;
            }
        }
        Ok(Tree::List(items))
    }

    /// Decodes a map entry; a missing key or value is the zero value. A key or value of the wrong
    /// wire type is an error here, whereas kube-apiserver does not check these wire types.
    pub(super) fn entry(
        &mut self,
        shape: &Shape,
        name: impl Display + Copy,
        bytes: &[u8],
    ) -> Result<(String, Tree), DecodeError> {
        self.charge(1)?;

        let mut key = Cow::Borrowed("");
        let mut value = None;
        let mut cursor = Cursor::new(bytes);
        while let Some(tag) = cursor.tag(name)? {
            match tag.number {
                1 => {
                    tag.expect(BYTES, name)?;
                    key = String::from_utf8_lossy(cursor.bytes()?);
                }
                2 => value = Some(cursor.payload(tag, wire_type(shape), name)?),
                _ => cursor.skip(tag)?,
            }
        }

        let value = match (shape, value) {
            (Shape::List(_), Some(Payload::Bytes(bytes))) => self.list_message(shape, bytes)?,
            (Shape::List(_), _) => self.list_message(shape, &[])?,
            (shape, Some(payload)) => self.value(shape, payload)?,
            (shape, None) if wire_type(shape) == BYTES => {
                self.length_delimited_value(shape, &[])?
            }
            (shape, None) => shape.zero().into(),
        };
        Ok((key.into_owned(), value))
    }
}
