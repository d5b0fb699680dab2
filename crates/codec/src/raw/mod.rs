//! Raw JSON fields, which are preserved byte for byte (`kinds::raw`).
//!
//! Objects are handled as values, which lose whitespace and number formatting. If the text of a raw
//! JSON field differs from its value's serialization, [`RawTexts`] accompanies the object from the
//! request body to storage and to comparisons. Storage holds the text in the field itself.
//!
//! JSON responses contain the text compacted, and protobuf responses contain it byte for byte. A
//! text that no longer matches its value is dropped. A field without a text is serialized normally.

use api::json::{Members, Order, Splitter, compact, items, push_array, push_object, push_value};
use api::raw::{EACH, RawMember};
use patch::go_text;
use serde_json::Value;

use super::json;

/// One element of the path to a raw JSON field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// A field of an object, by name.
    Member(&'static str),
    /// An item of a list, by index.
    Item(usize),
}

/// Raw JSON that differs from its value's serialization, and its path.
#[derive(Debug, Clone, PartialEq)]
pub struct RawText {
    path: Vec<Step>,
    text: Box<str>,
}

impl RawText {
    /// The text, without spaces around it.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The path to the field.
    #[must_use]
    pub fn path(&self) -> &[Step] {
        &self.path
    }
}

/// The raw JSON of an object that cannot be recovered from its value.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RawTexts(Vec<RawText>);

impl RawTexts {
    /// Extracts the raw JSON from an object's JSON text.
    #[must_use]
    pub fn of_json(members: &[RawMember], object: &[u8]) -> Self {
        let mut texts = Self::default();
        if members.is_empty() {
            return texts;
        }
        if let Ok(object) = str::from_utf8(object) {
            for member in members {
                texts.collect(member.path, object, &mut Vec::new());
            }
        }
        texts
    }

    /// Normalizes an object's raw JSON as kube-apiserver does by decoding into maps and encoding
    /// again: sorted keys, one number format.
    #[must_use]
    pub fn canonical(members: &[RawMember], object: &mut Value) -> Self {
        let mut texts = Self::default();
        let paths: Vec<_> = members.iter().flat_map(|member| paths(member, object)).collect();
        for path in paths {
            if let Some(value) = value_at_mut(object, &path) {
                let mut text = String::new();
                push_canonical(&mut text, value);
                // The object must hold the normalized value too: if `note` does not keep the text,
                // the field is serialized from its value.
                if let Some(said) = api::json::parse(text.as_bytes()) {
                    *value = said;
                }
                texts.note(path, &text);
            }
        }
        texts
    }

    /// Records a text that has no spaces around it, unless it equals its value's serialization.
    pub fn note(&mut self, path: Vec<Step>, text: &str) {
        let Some(value) = api::json::parse(text.as_bytes()) else { return };
        if json::to_vec(&value) != text.as_bytes() {
            self.0.push(RawText { path, text: text.into() });
        }
    }

    /// The texts compacted, as in a JSON response.
    #[must_use]
    pub fn compacted(&self) -> Self {
        let mut texts = Self::default();
        for RawText { path, text } in &self.0 {
            texts.note(path.clone(), &compact(text));
        }
        texts
    }

    /// Keeps only the texts under the path `names`, and takes the texts outside it from `others`.
    #[must_use]
    pub fn below(mut self, names: &[&str], others: &Self) -> Self {
        self.0.retain(|text| path_starts_with(&text.path, names));
        self.0.extend(others.0.iter().filter(|text| !path_starts_with(&text.path, names)).cloned());
        self
    }

    /// Drops the texts that no longer match the object.
    pub fn keep_to(&mut self, object: &Value) {
        self.0.retain(|RawText { path, text }| {
            let says = api::json::parse(text.as_bytes());
            // Compare serializations, because value equality ignores key order.
            says.is_some_and(|says| {
                value_at(object, path)
                    .is_some_and(|value| json::to_vec(value) == json::to_vec(&says))
            })
        });
    }

    /// Whether there are no texts.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the texts.
    pub fn iter(&self) -> impl Iterator<Item = &RawText> {
        self.0.iter()
    }

    /// Each path at which `member` occurs in the object, with the text that would be stored there.
    #[must_use]
    pub fn of_member(&self, member: &RawMember, object: &Value) -> Vec<(Vec<Step>, String)> {
        let written = |path: &[Step]| match self.0.iter().find(|text| text.path == path) {
            Some(text) => text.text().to_owned(),
            None => value_at(object, path).map(api::json::to_string).unwrap_or_default(),
        };
        let paths = paths(member, object).into_iter();
        paths.map(|path| (path.clone(), written(&path))).collect()
    }

    /// Serializes an object as JSON, with these texts substituted.
    #[must_use]
    pub fn write(&self, object: &Value) -> Vec<u8> {
        let texts: Vec<_> = self.0.iter().map(|text| (&*text.path, &*text.text)).collect();
        let mut out = String::new();
        push_with_texts(&mut out, object, &texts);
        out.into_bytes()
    }

    fn collect(&mut self, names: &'static [&'static str], value: &str, path: &mut Vec<Step>) {
        let Some((name, rest)) = names.split_first() else {
            if value != "null" {
                self.note(path.clone(), value);
            }
            return;
        };

        if *name == EACH {
            for (index, item) in items(value, Splitter::value).into_iter().flatten().enumerate() {
                path.push(Step::Item(index));
                self.collect(rest, item, path);
                path.pop();
            }
            return;
        }

        if let Some(member) = Members::parse(value).and_then(|members| members.get(name)) {
            path.push(Step::Member(name));
            self.collect(rest, member, path);
            path.pop();
        }
    }
}

impl<'t> IntoIterator for &'t RawTexts {
    type Item = &'t RawText;
    type IntoIter = std::slice::Iter<'t, RawText>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

/// Sorts merge-patched raw JSON as kube-apiserver does: objects that the patch touches are sorted,
/// and untouched ones inside them are not.
pub fn sort_merged(members: &[RawMember], object: &mut Value, patch: &Value) {
    for member in members.iter().filter(|member| !member.path.contains(&EACH)) {
        let path: Vec<Step> = member.path.iter().map(|name| Step::Member(name)).collect();
        if let (Some(patch), Some(value)) = (value_at(patch, &path), value_at_mut(object, &path)) {
            sort_patched_objects(value, patch);
        }
    }
}

fn sort_patched_objects(value: &mut Value, patch: &Value) {
    let (Value::Object(members), Value::Object(met)) = (value, patch) else { return };
    members.sort_keys();
    for (name, patch) in met {
        if let Some(member) = members.get_mut(name) {
            sort_patched_objects(member, patch);
        }
    }
}

/// Appends a value as Go serializes untyped maps: with sorted keys and normalized numbers.
fn push_canonical(out: &mut String, value: &Value) {
    match value {
        Value::Number(number) => out.push_str(&go_text::json_number(number)),
        Value::Array(items) => push_array(out, items, |out, _, item| push_canonical(out, item)),
        Value::Object(members) => {
            push_object(out, members.iter(), Order::Sorted, |out, _, it| push_canonical(out, it));
        }
        _ => push_value(out, value, Order::Sorted),
    }
}

fn path_starts_with(path: &[Step], names: &[&str]) -> bool {
    let mut steps = path.iter();
    names.iter().all(|name| matches!(steps.next(), Some(Step::Member(step)) if step == name))
}

/// The paths at which a raw JSON field occurs in an object.
fn paths(member: &RawMember, object: &Value) -> Vec<Vec<Step>> {
    let mut found = vec![(Vec::new(), object)];
    for name in member.path {
        let mut next = Vec::new();
        for (path, value) in found {
            let mut go = |step: Step, value| {
                let mut path: Vec<Step> = path.clone();
                path.push(step);
                next.push((path, value));
            };

            match value {
                Value::Array(items) if *name == EACH => {
                    for (index, item) in items.iter().enumerate() {
                        go(Step::Item(index), item);
                    }
                }
                Value::Object(members) => {
                    if let Some(value) = members.get(*name) {
                        go(Step::Member(name), value);
                    }
                }
                _ => {}
            }
        }

        found = next;
    }
    found.into_iter().map(|(path, _)| path).collect()
}

fn value_at<'v>(object: &'v Value, path: &[Step]) -> Option<&'v Value> {
    path.iter().try_fold(object, |value, step| match step {
        Step::Member(name) => value.get(*name),
        Step::Item(index) => value.get(*index),
    })
}

fn value_at_mut<'v>(object: &'v mut Value, path: &[Step]) -> Option<&'v mut Value> {
    path.iter().try_fold(object, |value, step| match step {
        Step::Member(name) => value.get_mut(*name),
        Step::Item(index) => value.get_mut(*index),
    })
}

/// A text, and its path relative to the value that is being written.
type PlacedText<'t> = (&'t [Step], &'t str);

/// Appends a value as JSON, with raw texts substituted for some of its parts.
fn push_with_texts(out: &mut String, value: &Value, texts: &[PlacedText<'_>]) {
    if let Some((_, text)) = texts.iter().find(|(path, _)| path.is_empty()) {
        return out.push_str(text);
    }
    match value {
        Value::Object(members) if !texts.is_empty() => {
            push_object(out, members.iter(), Order::Kept, |out, name, member| {
                let is_member = |step| matches!(step, Step::Member(own) if own == name);
                push_with_texts(out, member, &texts_below(texts, is_member));
            });
        }
        Value::Array(items) if !texts.is_empty() => push_array(out, items, |out, index, item| {
            push_with_texts(out, item, &texts_below(texts, |step| step == Step::Item(index)));
        }),
        _ => push_value(out, value, Order::Kept),
    }
}

/// The texts whose paths start with a certain step, without that step.
fn texts_below<'t>(
    texts: &[PlacedText<'t>],
    is_step: impl Fn(Step) -> bool,
) -> Vec<PlacedText<'t>> {
    let below = texts.iter().filter_map(|&(path, text)| {
        let (first, rest) = path.split_first()?;
        is_step(*first).then_some((rest, text))
    });
    below.collect()
}

#[cfg(test)]
mod tests;
