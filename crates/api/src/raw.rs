//! Where an object has raw JSON, whose bytes are kept as they were sent.

/// A field of a kind that holds raw JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RawMember {
    /// The field names that lead to it; [`EACH`] matches every item of a list.
    pub path: &'static [&'static str],
    /// The path of the immutable field that is or contains it, such as `status.allocation`.
    pub immutable: Option<&'static str>,
}

/// The path segment that matches every item of a list.
pub const EACH: &str = "*";
