//! The fields of a JSON object as slices of its text, for reading a few without building a tree.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde::{Deserialize, de};
use serde_json::value::RawValue;

/// The names of an object's fields and the texts of their values, in order.
#[derive(Debug, Default)]
pub struct Members<'a>(Vec<(Name<'a>, &'a RawValue)>);

/// A field's name, which is copied only if it has escapes.
#[derive(Debug, Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a> Members<'a> {
    /// Splits an object; `None` if the text is not one.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    /// Iterates over the name and the JSON text of each field.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &'a str)> {
        self.0.iter().map(|(name, value)| (&*name.0, value.get()))
    }

    /// The JSON text of a field's value.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&'a str> {
        self.iter().find(|(found, _)| *found == name).map(|(_, text)| text)
    }

    /// A field, decoded; the default if it is absent or of another type.
    #[must_use]
    pub fn read<T: de::DeserializeOwned + Default>(&self, name: &str) -> T {
        self.get(name).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }
}

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::with_capacity(16)))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self, A::Error> {
        while let Some(field) = fields.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_text_and_names_are_unescaped() {
        let members = Members::parse(r#"{"a\u003c":{"b":[1,2]},"c":"d"}"#).unwrap();
        assert_eq!(members.iter().collect::<Vec<_>>(), [("a<", r#"{"b":[1,2]}"#), ("c", "\"d\"")]);
        assert_eq!(members.read::<String>("c"), "d");
        assert_eq!(members.read::<String>("a<"), "");
    }

    #[test]
    fn only_whole_objects_parse() {
        for text in ["[]", "null", r#"{"a":{"b":}}"#, r#"{"a":1"#, "{}x"] {
            assert!(Members::parse(text).is_none(), "{text}");
        }
    }
}
