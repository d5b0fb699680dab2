//! `FieldsV1`, the notation of sets in `managedFields`: `f:<field>`, `k:<key fields>`,
//! `v:<value>`, `i:<index>`, and `.` for the node itself.
//!
//! Upstream: `Set.ToJSON` and `Set.FromJSON`.

use api::json::{Order, push_object, push_string, push_value};
use serde_json::{Map, Value};

use super::{FieldSet, FieldSetBuilder, Literal, PathElement};

/// Invalid `FieldsV1`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FieldsError {
    /// A node is not a JSON object.
    #[error("a node is not an object: {0}")]
    Node(String),
    /// A key is not a valid path element.
    #[error("not a path element: {0:?}")]
    Key(String),
}

impl FieldSet {
    /// The set in `FieldsV1`.
    #[must_use]
    pub fn to_fields_v1(&self) -> Value {
        Value::Object(self.encoded(false))
    }

    fn encoded(&self, is_member: bool) -> Map<String, Value> {
        let has_dot = is_member && !self.is_empty();
        let mut members = Map::with_capacity(self.children().len() + usize::from(has_dot));
        if has_dot {
            members.insert(".".to_owned(), Value::Object(Map::new()));
        }

        for (element, member, below) in self.children() {
            let below = if below.is_empty() { Map::new() } else { below.encoded(member) };
            members.insert(element.encoded(), Value::Object(below));
        }
        members
    }

    fn push_encoded(&self, out: &mut String, is_member: bool) {
        out.push_str(if is_member && !self.is_empty() { r#"{".":{},"# } else { "{" });
        for (index, (element, member, below)) in self.children().enumerate() {
            if index > 0 {
                out.push(',');
            }
            push_string(out, &element.encoded());
            out.push(':');
            below.push_encoded(out, member);
        }
        out.push('}');
    }

    /// Parses `FieldsV1`, skipping keys with an unknown prefix.
    ///
    /// # Errors
    ///
    /// [`FieldsError`] if a node is not an object or a key is malformed.
    pub fn from_fields_v1(value: &Value) -> Result<Self, FieldsError> {
        decoded(value).map(|(set, _)| set)
    }
}

/// The JSON of [`FieldSet::to_fields_v1`], without building that value.
#[must_use]
pub fn fields_v1_text(set: &FieldSet) -> String {
    let mut text = String::new();
    set.push_encoded(&mut text, false);
    text
}

/// The set below a node, and whether the node itself is a member.
fn decoded(value: &Value) -> Result<(FieldSet, bool), FieldsError> {
    let mut steps = FieldSetBuilder::default();
    let members = match value {
        Value::Object(members) if !members.is_empty() => members,
        Value::Object(_) | Value::Null => return Ok((FieldSet::new(), true)),
        other => return Err(FieldsError::Node(other.to_string())),
    };

    let mut is_member = false;
    for (key, value) in members {
        if key == "." {
            is_member = true;
            continue;
        }
        let Some(element) = PathElement::decoded(key)? else { continue };
        let (below, member) = decoded(value)?;
        steps.add(|| element, member, below);
    }

    let set = steps.finish();
    let is_member = is_member || set.is_empty();
    Ok((set, is_member))
}

impl PathElement {
    fn encoded(&self) -> String {
        let mut key = String::with_capacity(32);
        match self {
            Self::Field(name) => {
                key.push_str("f:");
                key.push_str(name);
            }
            Self::Key(fields) => {
                key.push_str("k:");
                let fields = fields.iter().map(|(name, value)| (name, &value.0));
                push_object(&mut key, fields, Order::Kept, |key, _, value| {
                    push_value(key, value, Order::Kept);
                });
            }
            Self::Value(value) => {
                key.push_str("v:");
                push_value(&mut key, &value.0, Order::Kept);
            }
            Self::Index(index) => key = format!("i:{index}"),
        }
        key
    }

    /// Parses a key; `None` if its prefix is unknown.
    fn decoded(text: &str) -> Result<Option<Self>, FieldsError> {
        let refused = || FieldsError::Key(text.to_owned());
        let json = |text: &str| api::json::parse(text.as_bytes()).ok_or_else(refused);

        let mut characters = text.chars();
        let kind = characters.next();
        let colon = characters.next();
        if colon != Some(':') {
            return Err(refused());
        }
        let rest = characters.as_str();

        Ok(match kind {
            Some('f') => Some(Self::Field(rest.to_owned())),
            Some('v') => Some(Self::Value(Literal(json(rest)?))),
            Some('i') => Some(Self::Index(rest.parse().map_err(|_| refused())?)),
            Some('k') => match json(rest)? {
                Value::Object(fields) => {
                    let mut fields: Vec<_> =
                        fields.into_iter().map(|(name, value)| (name, Literal(value))).collect();
                    fields.sort();
                    Some(Self::Key(fields))
                }
                _ => return Err(refused()),
            },
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_set_reads_and_writes_the_notation() {
        let fields = json!({
            "f:metadata": {"f:finalizers": {".": {}, "v:\"x/a\"": {}}, "f:labels": {}},
            "f:status": {"f:conditions": {"k:{\"type\":\"X\"}": {".": {}, "f:type": {}}}},
            "f:list": {"i:3": {}},
        });
        let set = FieldSet::from_fields_v1(&fields).unwrap();
        assert_eq!(set.to_fields_v1(), fields);
        assert_eq!(fields_v1_text(&set), api::json::to_string(&set.to_fields_v1()));
        let paths: Vec<String> = set.paths().iter().map(ToString::to_string).collect();
        assert_eq!(
            paths,
            [
                ".list[3]",
                ".metadata.finalizers",
                ".metadata.labels",
                ".metadata.finalizers[=\"x/a\"]",
                ".status.conditions[type=\"X\"]",
                ".status.conditions[type=\"X\"].type",
            ]
        );
    }

    #[test]
    fn key_fields_are_written_sorted_and_compact() {
        let fields = json!({"k:{ \"b\": 1, \"a\": \"x\" }": {}});
        let set = FieldSet::from_fields_v1(&fields).unwrap();
        assert_eq!(set.to_fields_v1().to_string(), r#"{"k:{\"a\":\"x\",\"b\":1}":{}}"#);
    }

    #[test]
    fn unknown_kinds_of_steps_are_left_out() {
        let set = FieldSet::from_fields_v1(&json!({"z:later": {"f:a": {}}, "f:b": {}})).unwrap();
        assert_eq!(set.to_fields_v1(), json!({"f:b": {}}));
    }

    #[test]
    fn invalid_fields_v1_is_rejected() {
        for fields in [
            json!(5),
            json!({"f:a": 5}),
            json!({"f": {}}),
            json!({"fa": {}}),
            json!({"k:[]": {}}),
            json!({"v:x": {}}),
            json!({"i:x": {}}),
        ] {
            assert!(FieldSet::from_fields_v1(&fields).is_err(), "{fields}");
        }
    }
}
