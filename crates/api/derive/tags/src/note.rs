//! What `#[derive(Schema)]` tells the validation engine about a Rust declaration.
//!
//! `TypeDef` and `Field` are released and can gain no field, so a note is stored among their tags.

use crate::syntax::{Argument, Literal, Payload, Tag};

/// No attribute can spell this prefix, because it is not a Rust identifier.
const PREFIX: &str = "derive-note:";

/// A fact about a field or struct that the rest of its `TypeDef` does not show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// The field of this name has `#[serde(flatten)]`.
    Flattened(String),
    /// The field is declared by a flattened struct, which also has its tags.
    Promoted,
    /// This attribute leaves the field out of the JSON.
    Skipped(String),
    /// With this attribute, the field's JSON may not have the shape that the table gives.
    Converted(String),
    /// The field is an `Option`, although its presence does not say so.
    Pointer,
    /// The items of the list are `Option`s.
    PointerItems,
    /// Versions up to 0.1.10 gave the field this name, which is not serde's.
    FormerName(String),
    /// The Rust name of this union member suggests this discriminator value. Its JSON name does not.
    SuggestedMemberName(String),
    /// The table has no place for this tag, for this reason.
    Ignored(String, Tag),
}

impl Note {
    /// Reads a note; `None` for any other tag.
    #[must_use]
    pub fn of(tag: &Tag) -> Option<Self> {
        let kind = tag.name.strip_prefix(PREFIX)?;
        let Literal::Text(text) = tag.arguments.first()?.value.clone() else { return None };
        Some(match (kind, &tag.payload) {
            ("flattened", _) => Self::Flattened(text),
            ("promoted", _) => Self::Promoted,
            ("skipped", _) => Self::Skipped(text),
            ("converted", _) => Self::Converted(text),
            ("pointer", _) => Self::Pointer,
            ("pointerItems", _) => Self::PointerItems,
            ("formerName", _) => Self::FormerName(text),
            ("suggestedMemberName", _) => Self::SuggestedMemberName(text),
            ("ignored", Payload::Tag(ignored)) => Self::Ignored(text, Tag::clone(ignored)),
            _ => return None,
        })
    }

    /// The note in the form in which it is stored.
    #[must_use]
    pub fn into_tag(self) -> Tag {
        let (kind, text, payload) = match self {
            Self::Flattened(name) => ("flattened", name, Payload::None),
            Self::Promoted => ("promoted", String::new(), Payload::None),
            Self::Skipped(attribute) => ("skipped", attribute, Payload::None),
            Self::Converted(attribute) => ("converted", attribute, Payload::None),
            Self::Pointer => ("pointer", String::new(), Payload::None),
            Self::PointerItems => ("pointerItems", String::new(), Payload::None),
            Self::FormerName(name) => ("formerName", name, Payload::None),
            Self::SuggestedMemberName(name) => ("suggestedMemberName", name, Payload::None),
            Self::Ignored(reason, tag) => ("ignored", reason, Payload::Tag(Box::new(tag))),
        };
        let argument = Argument { name: None, value: Literal::Text(text) };
        Tag { name: format!("{PREFIX}{kind}"), arguments: vec![argument], payload }
    }
}
