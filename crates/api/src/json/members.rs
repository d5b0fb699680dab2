//! The fields of a JSON object as slices of its text, for reading a few without building a tree.

use std::borrow::Cow;

use serde::de::DeserializeOwned;
use serde_json::Result;

use super::Splitter;

/// The names of an object's fields and the texts of their values, in order.
#[derive(Debug, Default)]
pub struct Members<'a>(Vec<(Cow<'a, str>, &'a str)>);

impl<'a> Members<'a> {
    /// Splits an object; `None` if the text is not one.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        Splitter::read_all(text, Self::split).ok()
    }

    /// Splits an object and, in the same pass, the object in its field `inner`; `None` unless both
    /// are objects.
    #[must_use]
    pub fn parse_with_inner(text: &'a str, inner: &str) -> Option<(Self, Self)> {
        let mut outer = Vec::with_capacity(16);
        let mut found = None;
        let read_value = |splitter: &mut Splitter<'a>, name: Cow<'a, str>| {
            let start = splitter.rest();
            let value = if name == inner {
                found = Some(Self::split(splitter)?);
                splitter.read_since(start)
            } else {
                splitter.value()?
            };
            outer.push((name, value));
            Ok(())
        };
        Splitter::read_all(text, |splitter| splitter.object(read_value)).ok()?;
        Some((Self(outer), found?))
    }

    /// Splits the next value.
    ///
    /// # Errors
    ///
    /// It is not a valid object.
    pub fn split(splitter: &mut Splitter<'a>) -> Result<Self> {
        let mut members = Vec::with_capacity(16);
        splitter
            .object(|splitter, name| splitter.value().map(|text| members.push((name, text))))?;
        Ok(Self(members))
    }

    /// Iterates over the name and the JSON text of each field.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &'a str)> {
        self.0.iter().map(|(name, text)| (&**name, *text))
    }

    /// The JSON text of a field's value. If the name is repeated, the last one counts, as in Go.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().rfind(|(found, _)| found == name).map(|(_, text)| *text)
    }

    /// A field, decoded; the default if it is absent or of another type.
    #[must_use]
    pub fn read<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        self.get(name).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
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

    #[test]
    fn the_last_field_of_a_name_counts_also_as_the_inner_object() {
        let text = r#"{"a":{"b":1}, "a": { "b":2 } ,"c":3}"#;
        let (outer, inner) = Members::parse_with_inner(text, "a").unwrap();
        assert_eq!((outer.get("a"), inner.get("b")), (Some(r#"{ "b":2 }"#), Some("2")));
        assert!(["c", "d"].iter().all(|name| Members::parse_with_inner(text, name).is_none()));
    }
}
