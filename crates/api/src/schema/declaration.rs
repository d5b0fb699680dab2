//! What `#[derive(Schema)]` tells validation about a Rust field.

use super::Shape;
use super::tag::Tag;

/// The facts about a Rust field that the rest of its [`Field`](super::Field) does not show.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Declaration {
    /// How serde writes the field.
    pub serialization: Serialization,
    /// Whether the field is an `Option`, although its presence does not say so.
    pub is_pointer: bool,
    /// Whether the items of the list are `Option`s.
    pub has_pointer_items: bool,
    /// The discriminator value that a union member's Rust name suggests, if its JSON name gives
    /// another.
    pub suggested_member_name: Option<&'static str>,
    /// The shape of the Rust type, if `openapi = …` replaces it with that of any JSON value.
    pub replaced_shape: Option<Shape>,
    /// The tags for which the table has no place.
    pub ignored_tags: Vec<IgnoredTag>,
}

/// How serde writes a field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Serialization {
    /// Under its name, and in the shape that the table gives.
    #[default]
    Plain,
    /// The field of this name has `#[serde(flatten)]`.
    Flattened(&'static str),
    /// The field is declared by a flattened struct, which also has its tags.
    Promoted,
    /// This attribute leaves the field out of the JSON.
    Skipped(&'static str),
    /// With this attribute, the field's JSON may not have the shape that the table gives.
    Converted(&'static str),
}

/// A tag that was written, but cannot have an effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredTag {
    /// The tag.
    pub tag: Tag,
    /// Why it has no effect.
    pub reason: &'static str,
}
