//! Caches the values of an object's selectable fields, so that they are extracted only once.

use std::sync::Arc;

use api::json::{Members, find, parse};
use serde_json::Value;

use crate::resources::{Layout, selectable_text};

/// The values of an object's selectable fields. They share one string to save memory, since most
/// are never read.
#[derive(Debug, Clone)]
pub(super) struct FieldValues {
    /// Shared by all objects of the resource.
    names: Arc<[String]>,
    text: Box<str>,
    /// The end offset of each value in `text`.
    ends: Box<[usize]>,
}

impl FieldValues {
    /// Extracts the fields `names` from an object; `None` if `names` is empty.
    pub(super) fn read(
        names: &Arc<[String]>,
        layout: Layout,
        object: &Members<'_>,
    ) -> Option<Self> {
        let mut reader = FieldReader { object, section: (String::new(), Members::default()) };
        Self::collect(names, layout, |path| reader.at(path))
    }

    /// Like [`Self::read`], but extracts the fields from a parsed JSON value.
    pub(super) fn of(names: &Arc<[String]>, layout: Layout, object: &Value) -> Option<Self> {
        Self::collect(names, layout, |path| {
            let mut steps = path.split('.');
            let field = steps
                .by_ref()
                .take(2)
                .try_fold(object, |parent, name| find(parent.as_object()?, name))?;
            steps.try_fold(field, child).cloned()
        })
    }

    fn collect(
        names: &Arc<[String]>,
        layout: Layout,
        mut at: impl FnMut(&str) -> Option<Value>,
    ) -> Option<Self> {
        if names.is_empty() {
            return None;
        }
        let mut text = String::new();
        let ends = names.iter().map(|name| {
            text.push_str(&selectable_text(name, layout, &mut at));
            text.len()
        });
        let ends = ends.collect();
        Some(Self { names: Arc::clone(names), text: text.into(), ends })
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let index = self.names.iter().position(|known| known == name)?;
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        Some(&self.text[start..self.ends[index]])
    }
}

struct FieldReader<'r, 'a> {
    object: &'r Members<'a>,
    /// The name and fields of the top-level section, such as `spec`, that was parsed last. Paths
    /// are read in sorted order, so each section is parsed once.
    section: (String, Members<'a>),
}

impl FieldReader<'_, '_> {
    fn at(&mut self, path: &str) -> Option<Value> {
        let mut steps = path.split('.');
        let first = steps.next()?;
        let mut text = self.object.get(first)?;
        if let Some(second) = steps.next() {
            if self.section.0 != first {
                self.section = (first.to_owned(), Members::parse(text)?);
            }
            text = self.section.1.get(second)?;
        }
        let field = parse(text.as_bytes())?;
        steps.try_fold(&field, child).cloned()
    }
}

fn child<'v>(parent: &'v Value, step: &str) -> Option<&'v Value> {
    match parent {
        Value::Array(items) => items.get(step.parse::<usize>().ok()?),
        _ => parent.get(step),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sibling_key_reserved_by_serde_json_does_not_affect_a_selectable_field() {
        let names: Arc<[String]> = ["spec.a.c".to_owned()].into();
        for neighbour in [json!(1), json!(r#"{"c":"other"}"#)] {
            let object =
                json!({"spec": {"a": {"$serde_json::private::RawValue": neighbour, "c": "own"}}});
            let text = object.to_string();
            let read = FieldValues::read(&names, Layout::Sorted, &Members::parse(&text).unwrap());
            for values in [read, FieldValues::of(&names, Layout::Sorted, &object)] {
                assert_eq!(values.unwrap().get("spec.a.c"), Some("own"));
            }
        }
    }
}
