//! One change to an object.

use std::fmt;

use serde_json::Value;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Segment {
    Key(String),
    Index(usize),
}

pub(super) type Path = Vec<Segment>;

/// Sets the value at a path, or removes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Edit {
    pub(super) path: Path,
    pub(super) value: Option<Value>,
}

impl Segment {
    pub(super) fn of<'a>(&self, value: &'a Value) -> Option<&'a Value> {
        match self {
            Self::Key(key) => value.get(key),
            Self::Index(index) => value.get(index),
        }
    }
}

pub(super) fn get<'a>(value: &'a Value, path: &[Segment]) -> Option<&'a Value> {
    path.iter().try_fold(value, |value, segment| segment.of(value))
}

impl Edit {
    /// Does nothing if the parent is absent. An index beyond a list's end appends.
    pub(super) fn apply(&self, object: &mut Value) {
        let Some((last, parents)) = self.path.split_last() else { return };
        let parent = parents.iter().try_fold(object, |value, segment| match segment {
            Segment::Key(key) => value.get_mut(key),
            Segment::Index(index) => value.get_mut(index),
        });

        match (parent, last, self.value.clone()) {
            (Some(Value::Object(fields)), Segment::Key(key), Some(value)) => {
                fields.insert(key.clone(), value);
            }
            (Some(Value::Object(fields)), Segment::Key(key), None) => {
                fields.shift_remove(key);
            }
            (Some(Value::Array(items)), Segment::Index(index), Some(value)) => {
                match items.get_mut(*index) {
                    Some(item) => *item = value,
                    None => items.push(value),
                }
            }
            (Some(Value::Array(items)), Segment::Index(index), None) if *index < items.len() => {
                items.remove(*index);
            }
            _ => {}
        }
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for segment in &self.path {
            match segment {
                Segment::Key(key) => write!(f, ".{key}")?,
                Segment::Index(index) => write!(f, "[{index}]")?,
            }
        }
        match &self.value {
            Some(value) => write!(f, " = {value}"),
            None => write!(f, " removed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn edits_set_append_and_remove_but_make_no_parents() {
        let edited = |key: &str, index, value| {
            let mut object = json!({"a": [1, 2]});
            Edit { path: vec![Segment::Key(key.into()), Segment::Index(index)], value }
                .apply(&mut object);
            object
        };
        assert_eq!(edited("a", 0, Some(json!(3))), json!({"a": [3, 2]}));
        assert_eq!(edited("a", 5, Some(json!(3))), json!({"a": [1, 2, 3]}));
        assert_eq!(edited("a", 0, None), json!({"a": [2]}));
        assert_eq!(edited("b", 0, Some(json!(3))), json!({"a": [1, 2]}));
    }
}
