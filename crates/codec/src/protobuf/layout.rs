//! Maps the fields of a type to the field numbers of its message.

use std::cell::LazyCell;
use std::fmt;

use api::schema::{Field, Presence, Shape, TypeDef};
use openapi::recorded::wire_paths;

const META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.";

/// The OpenAPI names of two free-form types that the encoders treat specially.
pub(super) const FIELDS_V1: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1";
pub(super) const RAW_EXTENSION: &str = "io.k8s.apimachinery.pkg.runtime.RawExtension";

/// What a field number of a message stands for.
#[derive(Debug)]
pub(super) enum Slot<'t> {
    /// A field, and its index in the type.
    Field(usize, &'t Field),
    /// An embedded struct, whose fields JSON inlines.
    Message(Layout<'t>),
}

/// The slots of a message, sorted by number, which is the order they are written in.
#[derive(Debug, Default)]
pub(super) struct Layout<'t> {
    slots: Vec<(u32, Slot<'t>)>,
}

impl<'t> Layout<'t> {
    pub(super) fn of(type_def: &'t TypeDef) -> Self {
        let mut layout = Self { slots: Vec::with_capacity(type_def.fields.len()) };
        let paths = LazyCell::new(|| wire_paths(&type_def.openapi_name));
        for (index, field) in type_def.fields.iter().enumerate() {
            if field.number != 0 {
                layout.slots.push((field.number, Slot::Field(index, field)));
            } else if let Some(path) = paths.and_then(|paths| paths.get(field.name.as_str())) {
                layout.insert(path, Slot::Field(index, field));
            }
        }

        layout.sort();
        layout
    }

    pub(super) fn slots(&self) -> &[(u32, Slot<'t>)] {
        &self.slots
    }

    pub(super) fn find(&self, number: u32) -> Option<&Slot<'t>> {
        let index = self.slots.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        self.slots.get(index).map(|(_, slot)| slot)
    }

    /// The field of that number, and its index in the type.
    pub(super) fn field(&self, number: u32) -> Option<(usize, &'t Field)> {
        match self.find(number)? {
            Slot::Field(index, field) => Some((*index, field)),
            Slot::Message(_) => None,
        }
    }

    /// The number of the field with that index, within its message; `None` if the field has none.
    pub(super) fn number_of(&self, index: usize) -> Option<u32> {
        self.slots.iter().find_map(|(number, slot)| match slot {
            Slot::Field(own, _) => (*own == index).then_some(*number),
            Slot::Message(inner) => inner.number_of(index),
        })
    }

    fn insert(&mut self, path: &[u32], slot: Slot<'t>) {
        match path {
            [] => {}
            [number] => self.slots.push((*number, slot)),
            [number, rest @ ..] => {
                let known = self.slots.iter_mut().find_map(|(known, slot)| match slot {
                    Slot::Message(layout) if known == number => Some(layout),
                    _ => None,
                });

                if let Some(layout) = known {
                    return layout.insert(rest, slot);
                }
                let mut layout = Self::default();
                layout.insert(rest, slot);
                self.slots.push((*number, Slot::Message(layout)));
            }
        }
    }

    fn sort(&mut self) {
        self.slots.sort_unstable_by_key(|(number, _)| *number);
        for (_, slot) in &mut self.slots {
            if let Slot::Message(layout) = slot {
                layout.sort();
            }
        }
    }
}

/// Whether a field is written even when it is absent from the JSON, as Go's non-pointer values are.
/// Pointers, lists, maps and bytes are written only when present.
pub(super) fn is_written_when_absent(type_def: &TypeDef, field: &Field) -> bool {
    match (&field.shape, field.presence) {
        (Shape::List(_) | Shape::Map(_) | Shape::Bytes, _) => false,
        (_, Presence::Always | Presence::OmitZero) => true,
        // Non-pointer structs that JSON shows as null when they are zero.
        (Shape::Time | Shape::MicroTime, Presence::Nullable) => true,
        (Shape::Json(name), Presence::Nullable) => *name == RAW_EXTENSION,
        // The only non-pointer time that JSON omits when it is zero.
        (Shape::Time, Presence::Optional) => {
            field.name == "creationTimestamp" && is_meta(type_def, "ObjectMeta")
        }
        (_, Presence::Optional | Presence::Nullable) => false,
    }
}

/// Whether a list field is wrapped in its own message, with the items in field 1. Lists that are
/// map values are wrapped too, but the code for maps handles them.
pub(super) fn is_wrapped_list(type_def: &TypeDef, field: &Field) -> bool {
    field.name == "verbs" && is_meta(type_def, "APIResource")
}

fn is_meta(type_def: &TypeDef, name: &str) -> bool {
    type_def.openapi_name.strip_prefix(META) == Some(name)
}

/// Formats a field's Go name, which is guessed from its JSON name, for error messages.
#[derive(Clone, Copy)]
pub(super) struct GoName<'f>(pub(super) &'f Field);

impl fmt::Display for GoName<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const ABBREVIATIONS: [&str; 8] = ["api", "ca", "cidr", "csi", "fs", "ip", "uid", "url"];
        let Field { name, shape, .. } = self.0;
        if name == "metadata"
            && let Shape::Struct(type_def) = shape
        {
            return out.write_str(&type_def.name);
        }

        let word = name.split(|letter: char| !letter.is_ascii_lowercase()).next().unwrap_or("");
        let capitals = if ABBREVIATIONS.contains(&word) { word.len() } else { word.len().min(1) };
        let (start, rest) = name.split_at(capitals);
        write!(out, "{}{rest}", start.to_ascii_uppercase())
    }
}
