//! Reads a JSON object field by field. A leftover field is an error, so that no part of a recorded
//! case is silently ignored.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// A parse error message.
pub(super) type ParseError = String;

/// The fields that have not been read yet.
pub(super) struct Fields(Map<String, Value>);

impl Fields {
    /// Fails unless `value` is an object.
    pub(super) fn of(value: Value) -> Result<Self, ParseError> {
        match value {
            Value::Object(fields) => Ok(Self(fields)),
            other => Err(format!("{other} is not an object")),
        }
    }

    /// Takes a field as raw JSON.
    pub(super) fn raw(&mut self, name: &str) -> Option<Value> {
        self.0.shift_remove(name)
    }

    /// Takes a field that may be missing or null.
    pub(super) fn optional<T: DeserializeOwned>(
        &mut self,
        name: &str,
    ) -> Result<Option<T>, ParseError> {
        match self.raw(name) {
            None => Ok(None),
            Some(value) => serde_json::from_value(value).map_err(|why| format!("{name}: {why}")),
        }
    }

    /// Takes a field, or returns `default` if it is missing or null.
    pub(super) fn or<T: DeserializeOwned>(
        &mut self,
        name: &str,
        default: T,
    ) -> Result<T, ParseError> {
        Ok(self.optional(name)?.unwrap_or(default))
    }

    pub(super) fn required<T: DeserializeOwned>(&mut self, name: &str) -> Result<T, ParseError> {
        self.optional(name)?.ok_or_else(|| format!("{name} is missing"))
    }

    /// Takes an object-valued field as ordered key-value pairs. Empty if the field is missing.
    pub(super) fn pairs<T: DeserializeOwned>(
        &mut self,
        name: &str,
    ) -> Result<Vec<(String, T)>, ParseError> {
        let fields: Map<String, Value> = self.or(name, Map::new())?;
        let read = |(key, value)| match serde_json::from_value(value) {
            Ok(value) => Ok((key, value)),
            Err(why) => Err(format!("{name}.{key}: {why}")),
        };
        fields.into_iter().map(read).collect()
    }

    /// Fails if a field was not read.
    pub(super) fn done(self) -> Result<(), ParseError> {
        match self.0.keys().next() {
            None => Ok(()),
            Some(name) => Err(format!("unknown field {name}")),
        }
    }
}
