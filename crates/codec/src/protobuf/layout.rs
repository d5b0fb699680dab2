//! Maps the fields of a type to the field numbers of its message.

use api::schema::{Field, Presence, Shape, TypeDef};

const META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.";

/// The only type whose encoding is selected by name.
pub(super) const RAW_EXTENSION: &str = "io.k8s.apimachinery.pkg.runtime.RawExtension";

/// A numbered slot in a message.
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
        let mut layout = Self::default();
        for (index, field) in type_def.fields.iter().enumerate() {
            if field.number != 0 {
                layout.slots.push((field.number, Slot::Field(index, field)));
            } else if let Some(path) =
                openapi::recorded::wire_path(&type_def.openapi_name, &field.name)
            {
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

    /// Whether a field is not part of the message.
    pub(super) fn is_outside(type_def: &TypeDef, field: &Field) -> bool {
        field.number == 0
            && openapi::recorded::wire_path(&type_def.openapi_name, &field.name).is_none()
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

/// Whether a field is written even when absent, as Go's non-pointer values are. Pointers, lists,
/// maps and bytes are written only when present.
pub(super) fn is_plain(type_def: &TypeDef, field: &Field) -> bool {
    match (&field.shape, field.presence) {
        (Shape::List(_) | Shape::Map(_) | Shape::Bytes, _) => false,
        (_, Presence::Always | Presence::OmitZero) => true,
        // Plain structs that JSON shows as null when they are zero.
        (Shape::Time | Shape::MicroTime, Presence::Nullable) => true,
        (Shape::Json(name), Presence::Nullable) => *name == RAW_EXTENSION,
        // The only non-pointer time that JSON omits when it is zero.
        (Shape::Time, Presence::Optional) => {
            field.name == "creationTimestamp" && is_meta(type_def, "ObjectMeta")
        }
        (_, Presence::Optional | Presence::Nullable) => false,
    }
}

/// Whether a list is wrapped in its own message, with the items in field 1. All other wrapped lists
/// are map values.
pub(super) fn is_wrapped_list(type_def: &TypeDef, field: &Field) -> bool {
    field.name == "verbs" && is_meta(type_def, "APIResource")
}

fn is_meta(type_def: &TypeDef, name: &str) -> bool {
    type_def.openapi_name.strip_prefix(META) == Some(name)
}

/// A field's Go name, for error messages.
pub(super) fn go_name(field: &Field) -> String {
    const ABBREVIATIONS: [&str; 8] = ["api", "ca", "cidr", "csi", "fs", "ip", "uid", "url"];
    if field.name == "metadata"
        && let Shape::Struct(type_def) = &field.shape
    {
        return type_def.name.clone();
    }
    let end = field.name.find(|letter: char| !letter.is_ascii_lowercase());
    let (word, rest) = field.name.split_at(end.unwrap_or(field.name.len()));
    if ABBREVIATIONS.contains(&word) {
        return word.to_ascii_uppercase() + rest;
    }
    let mut letters = word.chars();
    let first = letters.next().map(|letter| letter.to_ascii_uppercase());
    first.into_iter().chain(letters).collect::<String>() + rest
}
