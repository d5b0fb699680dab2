//! What a reader asks of objects, in a form that indexes can answer. Pure.

use super::Entry;

/// Something that objects are selected by.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attribute {
    /// One of the few fields that the objects of a cache are selectable by.
    Field(String),
    /// A label, which may have any key.
    Label(String),
}

/// An object that can be filtered.
pub trait Attributes {
    /// The value of an attribute, if the object has one. It must be cheap to read.
    fn attribute(&self, attribute: &Attribute) -> Option<&str>;
}

/// Selects the objects below a key prefix that have certain values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The start of their keys.
    pub prefix: String,
    /// The values that they must all have. A watcher is found by the first, which should be the
    /// rarest.
    pub values: Vec<(Attribute, String)>,
}

/// [`Attributes::attribute`] as a value, so that caches of other objects need no such bound.
pub(super) type Read<T> = for<'a> fn(&'a T, &Attribute) -> Option<&'a str>;

impl Filter {
    pub(super) fn matches<T>(&self, entry: &Entry<T>, read: Read<T>) -> bool {
        entry.key.as_str().starts_with(&self.prefix)
            && self.values.iter().all(|(name, value)| read(&entry.object, name) == Some(value))
    }
}
