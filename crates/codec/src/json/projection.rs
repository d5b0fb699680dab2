//! Copies a few fields out of JSON text in one pass, without building a value of the rest.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::Name;

/// Longer paths are cut to this depth, and the value there is kept whole or counted. This bounds
/// stack use.
const DEPTH_MAX: usize = 8;

/// The parts of a JSON value to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Projection {
    /// The whole value.
    Whole,
    /// Only the number of fields or items. The value is replaced by a list of that many zeros.
    Count,
    /// These fields of an object, or of each object in a list.
    Fields(BTreeMap<String, Self>),
}

impl Default for Projection {
    fn default() -> Self {
        Self::Fields(BTreeMap::new())
    }
}

impl Projection {
    /// Also keeps the value at a path of field names.
    pub fn keep<'p>(&mut self, path: impl IntoIterator<Item = &'p str>) {
        if let Some(place) = self.node_at(path) {
            *place = Self::Whole;
        }
    }

    /// Also keeps the size of the map or list at a path. Nothing inside that value can be kept.
    pub fn count<'p>(&mut self, path: impl IntoIterator<Item = &'p str>) {
        if let Some(place) = self.node_at(path) {
            *place = Self::Count;
        }
    }

    /// Whether anything at or below a path of field names is kept or counted.
    #[must_use]
    pub fn reads(&self, path: &[&str]) -> bool {
        match (self, path) {
            (Self::Fields(fields), [name, rest @ ..]) => {
                fields.get(*name).is_some_and(|field| field.reads(rest))
            }
            _ => true,
        }
    }

    /// Finds or adds the node for a path; `None` if an ancestor is kept whole or counted.
    fn node_at<'p>(&mut self, path: impl IntoIterator<Item = &'p str>) -> Option<&mut Self> {
        path.into_iter().take(DEPTH_MAX).try_fold(self, |parent, name| match parent {
            Self::Fields(fields) => Some(fields.entry(name.to_owned()).or_default()),
            Self::Whole | Self::Count => None,
        })
    }

    /// The text with only the kept parts; `None` if it does not start with a JSON value. A scalar
    /// in the place of an object becomes `null`.
    #[must_use]
    pub fn apply(&self, json: &[u8]) -> Option<String> {
        let mut out = String::new();
        let mut parser = serde_json::Deserializer::from_str(str::from_utf8(json).ok()?);
        ProjectionWriter { projection: self, out: &mut out }.deserialize(&mut parser).ok()?;
        Some(out)
    }
}

struct ProjectionWriter<'a> {
    projection: &'a Projection,
    out: &'a mut String,
}

impl ProjectionWriter<'_> {
    fn write_null<E>(self) -> Result<(), E> {
        self.out.push_str("null");
        Ok(())
    }
}

/// Closes a list or an object, after removing the comma that follows its last element.
fn close_container(out: &mut String, bracket: char) {
    if out.ends_with(',') {
        out.pop();
    }
    out.push(bracket);
}

impl<'de> DeserializeSeed<'de> for ProjectionWriter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        if *self.projection != Projection::Whole {
            return json.deserialize_any(self);
        }
        self.out.push_str(<&RawValue>::deserialize(json)?.get());
        Ok(())
    }
}

impl<'de> Visitor<'de> for ProjectionWriter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let Self { projection, out } = self;
        let Projection::Fields(kept) = projection else {
            out.push('[');
            while fields.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {
                out.push_str("0,");
            }
            close_container(out, ']');
            return Ok(());
        };

        out.push('{');
        while let Some(Name(name)) = fields.next_key()? {
            let Some(projection) = kept.get(&*name) else {
                fields.next_value::<IgnoredAny>()?;
                continue;
            };
            api::json::push_string(out, &name);
            out.push(':');
            fields.next_value_seed(ProjectionWriter { projection, out })?;
            out.push(',');
        }

        close_container(out, '}');
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let Self { projection, out } = self;
        out.push('[');
        if *projection == Projection::Count {
            while items.next_element::<IgnoredAny>()?.is_some() {
                out.push_str("0,");
            }
        } else {
            while items.next_element_seed(ProjectionWriter { projection, out })?.is_some() {
                out.push(',');
            }
        }
        close_container(out, ']');
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.write_null()
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        self.write_null()
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        self.write_null()
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        self.write_null()
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        self.write_null()
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        self.write_null()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn project(kept: &[&str], counted: &[&str], json: &str) -> Option<String> {
        let mut projection = Projection::default();
        for path in kept {
            projection.keep(path.split('.'));
        }
        for path in counted {
            projection.count(path.split('.'));
        }
        projection.apply(json.as_bytes())
    }

    #[test]
    fn only_the_named_fields_are_kept_also_in_lists() {
        let json = r#"{"a\u003c":{"b":[1, 2],"c":3},"l":[{"n":"x","e":{}},{},7],"z":1}"#;
        assert_eq!(
            project(&["a<.b", "l.n", "missing.x"], &[], json).unwrap(),
            r#"{"a\u003c":{"b":[1, 2]},"l":[{"n":"x"},{},null]}"#
        );
    }

    #[test]
    fn a_field_that_is_kept_whole_stays_whole_in_either_order() {
        let json = r#"{"a":{"b":1,"c":2}}"#;
        assert_eq!(project(&["a", "a.b"], &[], json).unwrap(), json);
        assert_eq!(project(&["a.b", "a"], &[], json).unwrap(), json);
    }

    #[test]
    fn counted_maps_and_lists_keep_only_their_size() {
        let json = r#"{"a":{"x":"long","y":{}},"b":["c"],"c":{},"d":null}"#;
        let counted = project(&[], &["a", "b", "c", "d"], json);
        assert_eq!(counted.unwrap(), r#"{"a":[0,0],"b":[0],"c":[],"d":null}"#);
    }

    #[test]
    fn a_path_is_read_if_it_leads_to_or_through_a_kept_field() {
        let mut projection = Projection::default();
        projection.keep(["a", "b"]);
        let paths: [&[_]; 5] = [&["a"], &["a", "b"], &["a", "b", "c"], &["a", "c"], &["b"]];
        assert_eq!(paths.map(|path| projection.reads(path)), [true, true, true, false, false]);
    }

    #[test]
    fn a_very_long_path_is_cut_and_broken_json_is_refused() {
        assert_eq!(project(&[&"a.".repeat(1_000_000)], &[], r#"{"b":1}"#).unwrap(), "{}");
        assert_eq!(project(&["a"], &[], r#"{"b":"#), None);
    }
}
