//! Walks an object along its `TypeDef` to apply defaults, prune empty values and order its fields.

use serde_json::{Map, Value};

use crate::decode::is_empty;
use crate::json::find;

use super::{Field, Presence, Shape, TypeDef};

impl TypeDef {
    /// The canonical form of an empty object.
    #[must_use]
    pub fn zero(&self) -> Value {
        let mut value = Map::new();
        for field in &self.fields {
            match field.presence {
                Presence::Optional | Presence::OmitZero => {}
                Presence::Always => {
                    value.insert(field.name.clone(), field.shape.zero());
                }
                Presence::Nullable => {
                    value.insert(field.name.clone(), Value::Null);
                }
            }
        }
        Value::Object(value)
    }

    /// Fills in the defaults of absent fields, depth first. `value` must be in canonical form. An
    /// absent struct is not created in order to default its fields.
    pub fn apply_defaults(&self, value: &mut Value) {
        let Value::Object(object) = value else { return };
        let mut fields = self.cursor();
        for (name, present) in object.iter_mut().filter(|(_, present)| !is_set_scalar(present)) {
            if let Some((_, field)) = fields.find(name) {
                field.apply_default(present);
            }
        }

        let present = object.len();
        for field in &self.fields {
            if let Some(default) = &field.default
                && find(object, &field.name).is_none()
            {
                object.insert(field.name.clone(), default.clone());
            }
        }

        if object.len() > present {
            self.order(object);
        }
    }

    /// Recursively drops the empty values that the schema omits. An empty list or map in a nullable
    /// field becomes `null`.
    pub fn prune(&self, value: &mut Value) {
        let Value::Object(object) = value else { return };
        let mut fields = self.cursor();
        object.retain(|name, present| {
            if is_set_scalar(present) {
                return true;
            }
            let Some((_, field)) = fields.find(name) else { return true };
            field.shape.prune(present);
            if !field.is_pruned(present) {
                return true;
            }
            *present = Value::Null;
            field.presence == Presence::Nullable
        });
    }

    /// Whether [`Self::prune`] would change the value.
    #[must_use]
    pub fn needs_pruning(&self, value: &Value) -> bool {
        let mut fields = self.cursor();
        let Value::Object(object) = value else { return false };
        object.iter().filter(|(_, present)| !is_set_scalar(present)).any(|(name, present)| {
            let field = fields.find(name);
            field.is_some_and(|(_, field)| {
                field.is_pruned(present) || field.shape.needs_pruning(present)
            })
        })
    }

    /// Sorts the fields of an object into schema order, recursively.
    pub fn put_in_order(&self, value: &mut Value) {
        let Value::Object(object) = value else { return };
        let mut fields = self.cursor();
        let mut last = 0;
        let mut in_order = true;
        for (name, member) in object.iter_mut() {
            let found = fields.find(name);
            if let (Some((_, field)), Value::Object(_) | Value::Array(_)) = (found, &*member) {
                field.shape.put_in_order(member);
            }
            let position = found.map_or(usize::MAX, |(position, _)| position);
            in_order &= last <= position;
            last = position;
        }

        if !in_order {
            self.order(object);
        }
    }

    /// Sorts the fields of one object into schema order, undeclared ones last.
    fn order(&self, object: &mut Map<String, Value>) {
        let mut fields = self.cursor();
        let mut positions: Vec<_> = object
            .keys()
            .map(|name| fields.find(name).map_or(usize::MAX, |found| found.0))
            .collect();
        // Use an insertion sort, because few fields are out of place and building a new map would
        // hash every name.
        for from in 1..positions.len() {
            let to = positions[..from].partition_point(|before| *before <= positions[from]);
            if to < from
                && let Some((name, value)) = object.iter_mut().nth(from)
            {
                let name = name.clone();
                let value = value.take();
                object.shift_insert(to, name, value);
                positions[to..=from].rotate_right(1);
            }
        }
    }
}

/// Whether a value is a scalar that is not the zero value of any type. Defaulting and pruning never
/// change such a value, so they skip the lookup of its field.
fn is_set_scalar(value: &Value) -> bool {
    match value {
        Value::String(text) => !matches!(text.as_str(), "" | "0"),
        Value::Number(number) => number.as_u64() != Some(0),
        Value::Bool(flag) => *flag,
        Value::Null | Value::Array(_) | Value::Object(_) => false,
    }
}

impl Field {
    /// Whether pruning removes this empty value, or replaces it with `null`.
    fn is_pruned(&self, value: &Value) -> bool {
        match self.presence {
            Presence::OmitZero => is_empty(&self.shape, value),
            // Storage does not distinguish an empty list from an absent one.
            Presence::Nullable => {
                let is_collection = matches!(self.shape, Shape::List(_) | Shape::Map(_));
                is_collection && !value.is_null() && is_empty(&self.shape, value)
            }
            Presence::Optional => value.is_null() && self.name == "deletionTimestamp",
            Presence::Always => false,
        }
    }

    fn apply_default(&self, value: &mut Value) {
        if let Some(default) = &self.default {
            let counts_as_absent = value.is_null()
                || (matches!(self.presence, Presence::Always | Presence::OmitZero)
                    && *value == self.shape.zero());
            if counts_as_absent {
                *value = default.clone();
                return;
            }
        }
        self.shape.apply_defaults(value);
    }
}

impl Shape {
    fn needs_pruning(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Struct(type_def), value) => type_def.needs_pruning(value),
            (Self::List(list), Value::Array(items)) => {
                items.iter().any(|item| list.item.needs_pruning(item))
            }
            (Self::Map(shape), Value::Object(members)) => {
                members.values().any(|member| shape.needs_pruning(member))
            }
            _ => false,
        }
    }

    fn prune(&self, value: &mut Value) {
        match (self, value) {
            (Self::Struct(type_def), value) => type_def.prune(value),
            (Self::List(list), Value::Array(items)) => {
                for item in items {
                    list.item.prune(item);
                }
            }
            (Self::Map(shape), Value::Object(members)) => {
                for member in members.values_mut() {
                    shape.prune(member);
                }
            }
            _ => {}
        }
    }

    fn put_in_order(&self, value: &mut Value) {
        match (self, value) {
            (Self::Struct(type_def), value) => type_def.put_in_order(value),
            (Self::List(list), Value::Array(items)) => {
                for item in items {
                    list.item.put_in_order(item);
                }
            }
            (Self::Map(shape), Value::Object(members)) => {
                for member in members.values_mut() {
                    shape.put_in_order(member);
                }
            }
            _ => {}
        }
    }

    fn apply_defaults(&self, value: &mut Value) {
        match (self, value) {
            (Self::Struct(type_def), value) => type_def.apply_defaults(value),
            (Self::List(list), Value::Array(items)) => {
                for item in items {
                    list.item.apply_defaults(item);
                }
            }
            (Self::Map(shape), Value::Object(members)) => {
                for member in members.values_mut() {
                    shape.apply_defaults(member);
                }
            }
            _ => {}
        }
    }
}
