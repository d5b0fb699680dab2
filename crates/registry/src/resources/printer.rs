//! How the Tables of a kind look.

use std::borrow::Cow;

use api::time::Timestamp;
use kinds::convert::Conversion;
use kinds::table::Table;
use serde_json::Value;

/// Shows objects of a kind in Tables.
pub trait Printer: Send + Sync {
    /// The `columnDefinitions`.
    fn column_definitions(&self) -> Value;

    /// The cells of an object as it is served, at a moment.
    fn cells(&self, object: &Value, now: Timestamp) -> Vec<Value>;

    /// The metadata, where nothing else is shown of an object.
    fn metadata(&self, object: &Value) -> Value {
        object["metadata"].clone()
    }

    /// Whether a Table without rows says `null` of them.
    fn says_null_of_none(&self) -> bool {
        false
    }

    /// By what the rows of a list are ordered; `None` keeps the order of storage.
    fn sort_key(&self) -> Option<fn(&Value) -> i64> {
        None
    }
}

/// The Table of a built-in kind. What it shows is the same in every version.
pub(super) struct BuiltIn {
    pub(super) table: &'static Table,
    pub(super) conversion: Option<Conversion>,
    pub(super) derived_annotation: Option<&'static str>,
}

impl BuiltIn {
    /// The object as it is stored: of that Tables and metadata are made.
    fn stored<'o>(&self, object: &'o Value) -> Cow<'o, Value> {
        let Some(conversion) = self.conversion else { return Cow::Borrowed(object) };
        let mut object = object.clone();
        (conversion.to_hub)(&mut object);
        Cow::Owned(object)
    }
}

impl Printer for BuiltIn {
    fn column_definitions(&self) -> Value {
        self.table.column_definitions()
    }

    fn cells(&self, object: &Value, now: Timestamp) -> Vec<Value> {
        (self.table.cells)(&self.stored(object), now)
    }

    fn metadata(&self, object: &Value) -> Value {
        let mut metadata = self.stored(object)["metadata"].clone();
        if let Some(derived) = self.derived_annotation
            && let Some(annotations) =
                metadata.get_mut("annotations").and_then(Value::as_object_mut)
        {
            annotations.shift_remove(derived);
            let is_last = annotations.is_empty();
            if let Some(members) = metadata.as_object_mut().filter(|_| is_last) {
                members.shift_remove("annotations");
            }
        }
        metadata
    }

    fn says_null_of_none(&self) -> bool {
        std::ptr::eq(self.table, &kinds::table::GENERIC)
    }

    fn sort_key(&self) -> Option<fn(&Value) -> i64> {
        self.table.sort_key
    }
}
