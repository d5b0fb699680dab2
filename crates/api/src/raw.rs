//! Describes the fields that hold raw JSON, which is stored and compared as text, byte for byte.

/// A field of a kind that holds raw JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RawMember {
    /// The field names from the object's root to this field; [`EACH`] matches every item of a list.
    pub path: &'static [&'static str],
    /// If this field is immutable or lies inside an immutable field, the path of that field, such
    /// as `status.allocation`.
    pub immutable: Option<&'static str>,
}

/// The path segment that matches every item of a list.
pub const EACH: &str = "*";
