//! Preserves the raw JSON fields of a message byte for byte.
//!
//! Encoding and decoding go through JSON values, which lose the original text. For the few kinds
//! that have raw JSON fields (`kinds::raw`), a second pass walks only the paths to these fields.

use api::raw::{EACH, RawMember};
use api::schema::{Shape, TypeDef};

use super::layout::Layout;
use super::scalar;
use super::wire::{BYTES, Cursor, Tag, WireError, put_bytes};
use crate::raw::{RawTexts, Step};

/// Extracts the raw JSON from an object's message.
pub(super) fn read(type_def: &TypeDef, members: &[RawMember], message: &[u8]) -> RawTexts {
    let mut texts = RawTexts::default();
    for member in members {
        // Malformed messages have already been rejected.
        let _read = collect_texts(type_def, member.path, message, &mut Vec::new(), &mut texts);
    }
    texts
}

fn collect_texts(
    type_def: &TypeDef,
    names: &'static [&'static str],
    message: &[u8],
    path: &mut Vec<Step>,
    texts: &mut RawTexts,
) -> Result<(), WireError> {
    let Some((name, rest)) = names.split_first() else { return Ok(()) };
    let Some(field) = type_def.field(name).filter(|field| field.number != 0) else { return Ok(()) };

    let mut index = 0;
    let mut cursor = Cursor::new(message);
    while let Some(tag) = cursor.tag(&type_def.name)? {
        if tag != (Tag { number: field.number, wire_type: BYTES }) {
            cursor.skip(tag)?;
            continue;
        }

        let bytes = cursor.bytes()?;
        let depth = path.len();
        path.push(Step::Member(name));
        match (&field.shape, rest) {
            (Shape::Struct(inner), rest) => collect_texts(inner, rest, bytes, path, texts)?,
            (Shape::List(list), [each, rest @ ..]) if *each == EACH => {
                path.push(Step::Item(index));
                index += 1;
                if let Shape::Struct(inner) = &list.item {
                    collect_texts(inner, rest, bytes, path, texts)?;
                }
            }
            (Shape::Json(_), []) => {
                let raw = scalar::last_bytes(bytes, "RawExtension", "Raw");
                if let Some(text) = raw.ok().flatten().and_then(|raw| str::from_utf8(raw).ok()) {
                    texts.note(path.clone(), text.trim());
                }
            }
            _ => {}
        }

        path.truncate(depth);
    }
    Ok(())
}

/// Copies a message, and replaces its raw JSON fields with `texts`.
pub(super) fn write(type_def: &TypeDef, message: &[u8], texts: &RawTexts) -> Vec<u8> {
    let paths: Vec<_> = texts.iter().map(|text| (text.path(), text.text())).collect();
    let mut out = Vec::with_capacity(message.len());
    match copy_with_texts(&mut out, type_def, message, &paths) {
        Ok(()) => out,
        // Unreachable: the message was just encoded.
        Err(_) => message.to_vec(),
    }
}

/// The path from a message to a raw JSON field, and that field's text.
type TextAt<'t> = (&'t [Step], &'t str);

fn copy_with_texts(
    out: &mut Vec<u8>,
    type_def: &TypeDef,
    message: &[u8],
    paths: &[TextAt<'_>],
) -> Result<(), WireError> {
    let layout = Layout::of(type_def);
    let mut seen = vec![0; type_def.fields.len()];
    let mut cursor = Cursor::new(message);
    loop {
        let before = cursor.rest();
        let Some(tag) = cursor.tag(&type_def.name)? else { return Ok(()) };

        let found = layout.field(tag.number).filter(|_| tag.wire_type == BYTES);
        let below = found.map(|(index, field)| {
            let at = seen.get_mut(index).map(|seen| std::mem::replace(seen, *seen + 1));
            (&field.shape, paths_below(paths, &field.name, &field.shape, at.unwrap_or_default()))
        });

        match below {
            Some((shape, paths)) if !paths.is_empty() => {
                let bytes = cursor.bytes()?;
                let mut inner = Vec::with_capacity(bytes.len());
                match (shape, paths.iter().find(|(path, _)| path.is_empty())) {
                    (_, Some((_, text))) => put_bytes(&mut inner, 1, text.as_bytes()),
                    (Shape::Struct(type_def), None) => {
                        copy_with_texts(&mut inner, type_def, bytes, &paths)?;
                    }
                    (Shape::List(list), None) => match &list.item {
                        Shape::Struct(type_def) => {
                            copy_with_texts(&mut inner, type_def, bytes, &paths)?;
                        }
                        _ => inner.extend_from_slice(bytes),
                    },
                    _ => inner.extend_from_slice(bytes),
                }
                put_bytes(out, tag.number, &inner);
            }
            _ => {
                cursor.skip(tag)?;
                let length = before.len() - cursor.rest().len();
                out.extend_from_slice(before.get(..length).unwrap_or_default());
            }
        }
    }
}

/// Selects the paths that go through the field `name`, and makes them relative to that field. If
/// the field is a list, they are relative to its item `index`.
fn paths_below<'t>(
    paths: &[TextAt<'t>],
    name: &str,
    shape: &Shape,
    index: usize,
) -> Vec<TextAt<'t>> {
    let through = paths.iter().filter_map(|(path, text)| {
        let rest = match path {
            [Step::Member(member), rest @ ..] if *member == name => rest,
            _ => return None,
        };
        match (shape, rest) {
            (Shape::List(_), [Step::Item(item), rest @ ..]) if *item == index => {
                Some((rest, *text))
            }
            (Shape::List(_), _) => None,
            (_, rest) => Some((rest, *text)),
        }
    });
    through.collect()
}
