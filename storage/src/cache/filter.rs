//! Equality filters on fields and labels, which the cache can answer from its indexes.

use super::Entry;
use super::versions::ObjectVersion;

/// A field or label that objects are selected by.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attribute {
    /// A field that the resource supports in field selectors.
    Field(String),
    /// A label, which may have any key.
    Label(String),
}

/// An object that can be filtered.
pub trait Attributes {
    /// The value of an attribute, if the object has one. It must be cheap to read.
    fn attribute(&self, attribute: &Attribute) -> Option<&str>;
}

/// Selects objects by key prefix and by the values of fields or labels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The key prefix.
    pub prefix: String,
    /// The conditions, as (field or label, required value). All must match. Put the most selective
    /// condition first, because watchers are indexed by it.
    pub values: Vec<(Attribute, String)>,
}

/// [`Attributes::attribute`] as a function pointer, so that the cache needs no `Attributes` bound.
pub(super) type AttributeReader<T> = for<'a> fn(&'a T, &Attribute) -> Option<&'a str>;

impl Filter {
    pub(super) fn matches<T>(&self, entry: &Entry<T>, read: AttributeReader<T>) -> bool {
        entry.key.as_str().starts_with(&self.prefix)
            && self.values.iter().all(|(name, value)| read(&entry.object, name) == Some(value))
    }

    pub(super) fn matches_version<T>(
        &self,
        version: &ObjectVersion<T>,
        read: AttributeReader<T>,
    ) -> bool {
        version.key().as_str().starts_with(&self.prefix)
            && self.values.iter().all(|(name, value)| version.attribute(name, read) == Some(value))
    }
}
