//! Raw JSON inside objects, of which every byte counts ([`kinds::raw`]).
//!
//! An object is a value all the way, and a value knows neither spaces nor how a number was spelled.
//! Where its raw JSON was written in another way than we would write the value, [`RawTexts`] goes
//! beside the object: from the body to what is stored, which has the text in the member's own place,
//! and from there to whoever compares it. Answers in JSON have it without spaces, those in protobuf
//! byte for byte. A text that no longer says what the value says is dropped; what has none is what
//! we would write.

mod text;

use std::collections::BTreeMap;

use kinds::raw::{EACH, RawMember};
use serde::ser::{Serialize, SerializeMap as _, SerializeSeq as _, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

use super::json;

/// A step from an object to a value inside it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// To a member.
    Member(&'static str),
    /// To an item of a list.
    Item(usize),
}

/// Raw JSON that is written in another way than its value would be, and where it stands.
#[derive(Debug, Clone)]
pub struct RawText {
    path: Vec<Step>,
    text: Box<RawValue>,
}

impl RawText {
    /// The text, without spaces around it.
    #[must_use]
    pub fn text(&self) -> &str {
        self.text.get()
    }

    /// Where it stands.
    #[must_use]
    pub fn path(&self) -> &[Step] {
        &self.path
    }
}

impl PartialEq for RawText {
    fn eq(&self, other: &Self) -> bool {
        self.path == other.path && self.text() == other.text()
    }
}

/// The raw JSON of an object that its value does not tell.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RawTexts(Vec<RawText>);

impl RawTexts {
    /// Those of an object in JSON.
    #[must_use]
    pub fn of_json(members: &[RawMember], object: &[u8]) -> Self {
        let mut texts = Self::default();
        if members.is_empty() {
            return texts;
        }
        if let Ok(object) = serde_json::from_slice::<&RawValue>(object) {
            for member in members {
                texts.collect(member.path, object, &mut Vec::new());
            }
        }
        texts
    }

    /// Brings the raw JSON of an object into the form that it has when kube-apiserver writes what
    /// it read into maps: keys in order, numbers spelled in one way.
    #[must_use]
    pub fn canonical(members: &[RawMember], object: &mut Value) -> Self {
        let mut texts = Self::default();
        let places: Vec<_> = members.iter().flat_map(|member| places(member, object)).collect();
        for path in places {
            if let Some(value) = at_mut(object, &path) {
                let text = text::of_maps(value);
                // The value becomes what the text says, which then is noted only if it is spelled
                // in another way than we would.
                if let Ok(said) = serde_json::from_str(&text) {
                    *value = said;
                }
                texts.note(path, text);
            }
        }
        texts
    }

    /// Takes down a text, unless the value tells it.
    pub fn note(&mut self, path: Vec<Step>, text: String) {
        let Ok(value) = serde_json::from_str::<Value>(&text) else { return };
        if json::to_vec(&value) == text.as_bytes() {
            return;
        }
        if let Ok(text) = RawValue::from_string(text) {
            self.0.push(RawText { path, text });
        }
    }

    /// The same as it stands in an answer in JSON.
    #[must_use]
    pub fn compacted(&self) -> Self {
        let mut texts = Self::default();
        for RawText { path, text } in &self.0 {
            texts.note(path.clone(), text::compact(text.get()));
        }
        texts
    }

    /// Those that stand below a path of names from here, those that do not from `others`.
    #[must_use]
    pub fn below(mut self, names: &[&str], others: &Self) -> Self {
        self.0.retain(|text| leads_below(&text.path, names));
        self.0.extend(others.0.iter().filter(|text| !leads_below(&text.path, names)).cloned());
        self
    }

    /// Drops those that no longer say what the object says.
    pub fn keep_to(&mut self, object: &Value) {
        self.0.retain(|RawText { path, text }| {
            let says = serde_json::from_str::<Value>(text.get());
            // Values are equal in any order of their keys; their texts are not.
            says.is_ok_and(|says| {
                at(object, path).is_some_and(|value| json::to_vec(value) == json::to_vec(&says))
            })
        });
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = &RawText> {
        self.0.iter()
    }

    /// The raw JSON of a member, place by place, as it is kept.
    #[must_use]
    pub fn of_member(&self, member: &RawMember, object: &Value) -> Vec<(Vec<Step>, String)> {
        let written = |path: &[Step]| match self.0.iter().find(|text| text.path == path) {
            Some(text) => text.text().to_owned(),
            None => at(object, path).map(plain).unwrap_or_default(),
        };
        let places = places(member, object).into_iter();
        places.map(|path| (path.clone(), written(&path))).collect()
    }

    /// An object in JSON, with these texts in their places.
    #[must_use]
    pub fn write(&self, object: &Value) -> Vec<u8> {
        let texts: Vec<_> = self.0.iter().map(|text| (&*text.path, &*text.text)).collect();
        json::to_vec(&WithTexts { value: object, texts: &texts })
    }

    fn collect(&mut self, names: &'static [&'static str], value: &RawValue, path: &mut Vec<Step>) {
        let Some((name, rest)) = names.split_first() else {
            if value.get() != "null" {
                self.note(path.clone(), value.get().to_owned());
            }
            return;
        };
        if *name == EACH {
            let items: Vec<&RawValue> = serde_json::from_str(value.get()).unwrap_or_default();
            for (index, item) in items.into_iter().enumerate() {
                path.push(Step::Item(index));
                self.collect(rest, item, path);
                path.pop();
            }
            return;
        }
        let members: BTreeMap<String, &RawValue> =
            serde_json::from_str(value.get()).unwrap_or_default();
        if let Some(member) = members.get(*name) {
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

/// Puts raw JSON that a merge patch went into in the order in which kube-apiserver writes it: it
/// sorts the objects that a patch meets, and leaves those in them as they are.
pub fn sort_merged(members: &[RawMember], object: &mut Value, patch: &Value) {
    for member in members.iter().filter(|member| !member.path.contains(&EACH)) {
        let path: Vec<Step> = member.path.iter().map(|name| Step::Member(name)).collect();
        if let (Some(patch), Some(value)) = (at(patch, &path), at_mut(object, &path)) {
            sort_met(value, patch);
        }
    }
}

fn sort_met(value: &mut Value, patch: &Value) {
    let (Value::Object(members), Value::Object(met)) = (value, patch) else { return };
    members.sort_keys();
    for (name, patch) in met {
        if let Some(member) = members.get_mut(name) {
            sort_met(member, patch);
        }
    }
}

fn plain(value: &Value) -> String {
    String::from_utf8(json::to_vec(value)).unwrap_or_default()
}

fn leads_below(path: &[Step], names: &[&str]) -> bool {
    let mut steps = path.iter();
    names.iter().all(|name| matches!(steps.next(), Some(Step::Member(step)) if step == name))
}

/// Where raw JSON of a member stands in an object.
fn places(member: &RawMember, object: &Value) -> Vec<Vec<Step>> {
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
                    items.iter().enumerate().for_each(|(index, item)| go(Step::Item(index), item));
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

fn at<'v>(object: &'v Value, path: &[Step]) -> Option<&'v Value> {
    path.iter().try_fold(object, |value, step| match step {
        Step::Member(name) => value.get(*name),
        Step::Item(index) => value.get(*index),
    })
}

fn at_mut<'v>(object: &'v mut Value, path: &[Step]) -> Option<&'v mut Value> {
    path.iter().try_fold(object, |value, step| match step {
        Step::Member(name) => value.get_mut(*name),
        Step::Item(index) => value.get_mut(*index),
    })
}

/// A value in which texts stand in the place of some of its parts.
struct WithTexts<'t> {
    value: &'t Value,
    /// The way from here, and the text at its end.
    texts: &'t [(&'t [Step], &'t RawValue)],
}

impl Serialize for WithTexts<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some((_, text)) = self.texts.iter().find(|(path, _)| path.is_empty()) {
            return text.serialize(serializer);
        }
        let below = |step: Step| -> Vec<(&[Step], &RawValue)> {
            let ways = self.texts.iter().filter_map(|(path, text)| {
                let (first, rest) = path.split_first()?;
                (*first == step).then_some((rest, *text))
            });
            ways.collect()
        };
        match self.value {
            Value::Object(members) if !self.texts.is_empty() => {
                let mut map = serializer.serialize_map(Some(members.len()))?;
                for (name, value) in members {
                    let first = self.texts.iter().find_map(|(path, _)| match path.first() {
                        Some(Step::Member(step)) if step == name => Some(*step),
                        _ => None,
                    });
                    let texts = first.map(|step| below(Step::Member(step))).unwrap_or_default();
                    map.serialize_entry(name, &WithTexts { value, texts: &texts })?;
                }
                map.end()
            }
            Value::Array(items) if !self.texts.is_empty() => {
                let mut list = serializer.serialize_seq(Some(items.len()))?;
                for (index, value) in items.iter().enumerate() {
                    let texts = below(Step::Item(index));
                    list.serialize_element(&WithTexts { value, texts: &texts })?;
                }
                list.end()
            }
            value => value.serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests;
