//! Drops the fields whose feature gate is off. Upstream: each strategy's `dropDisabledFields`.

use std::collections::BTreeSet;

use api::json::Fields;
use api::schema::{Presence, Shape, TypeDef};
use features::{Features, FieldHistory, Gate};
use serde_json::Value;
use validation::field::PathRef;

use crate::groups::core::gated::{Exception, exceptions, implied_gate, ungated_value};
use crate::groups::scheduling::workload;

/// The fields of a type whose feature gate is off, as a tree. Branches without such fields are left
/// out, so that a write does not visit them.
#[derive(Default)]
pub(crate) struct GatedFields {
    fields: Vec<GatedField>,
    children: Vec<GatedChild>,
    exceptions: &'static [Exception],
}

struct GatedField {
    name: String,
    gate: Gate,
    /// A value that the field may have even while its gate is off.
    ungated: Option<&'static str>,
    /// Whether JSON shows the unset field as `null`.
    is_nullable: bool,
}

/// A field that holds a struct, or a list or map of structs.
struct GatedChild {
    name: String,
    is_map: bool,
    gated: GatedFields,
}

impl GatedField {
    fn is_used(&self, parent: &Value) -> bool {
        match parent.member(&self.name) {
            Value::Null => false,
            Value::String(text) => Some(&**text) != self.ungated,
            _ => true,
        }
    }
}

/// How many nested levels of a recursive type are searched for gated fields.
/// `CompositePodGroupTemplate` is the only recursive type that has any.
fn recursion_depth(type_def: &TypeDef) -> usize {
    if type_def.name == "CompositePodGroupTemplate" { workload::LEVELS_MAX } else { 1 }
}

impl GatedFields {
    pub(crate) fn new(kind: &TypeDef, features: &Features) -> Self {
        Self::of_struct(kind, "", &mut vec![&kind.name], features)
    }

    /// `parents` holds the type names from the kind down to `type_def`, and `within` is the name of
    /// the field that contains `type_def`.
    fn of_struct<'t>(
        type_def: &'t TypeDef,
        within: &str,
        parents: &mut Vec<&'t str>,
        features: &Features,
    ) -> Self {
        let mut found = Self { exceptions: exceptions(&type_def.name), ..Self::default() };
        for field in &type_def.fields {
            let history = FieldHistory::of(&type_def.openapi_name, &field.name);
            if let Some(gate) = history.and_then(|row| row.dropped_by(features, parents[0])) {
                found.fields.push(GatedField {
                    name: field.name.clone(),
                    gate,
                    ungated: ungated_value(within, &field.name),
                    is_nullable: field.presence == Presence::Nullable,
                });
            }

            let (shape, is_map) = match &field.shape {
                Shape::List(list) => (&list.item, false),
                Shape::Map(value) => (&**value, true),
                shape => (shape, false),
            };
            if let Shape::Struct(inner) = shape
                && parents.iter().filter(|name| **name == inner.name).count()
                    < recursion_depth(inner)
            {
                parents.push(&inner.name);
                let gated = Self::of_struct(inner, &field.name, parents, features);
                parents.pop();
                if !gated.fields.is_empty() || !gated.children.is_empty() {
                    found.children.push(GatedChild { name: field.name.clone(), is_map, gated });
                }
            }
        }
        found
    }

    /// Drops the fields of each disabled gate, unless `old` already uses a field of that gate or
    /// counts as using it (see `implied_gate`). Returns whether any field was dropped.
    pub(crate) fn drop_new(&self, object: &mut Value, old: &Value) -> bool {
        let mut gates = self.used(object);
        if !gates.is_empty() {
            gates = &gates - &self.used(old);
            gates.retain(|gate| implied_gate(old) != Some(*gate));
            self.remove(object, &gates);
        }
        !gates.is_empty()
    }

    fn used(&self, object: &Value) -> BTreeSet<Gate> {
        let mut gates = BTreeSet::new();
        self.visit(object, &PathRef::nil(), &mut |gate, _| gates.extend([gate]));
        gates
    }

    pub(crate) fn paths(&self, object: &Value) -> Vec<(String, Gate)> {
        let mut paths = Vec::new();
        self.visit(object, &PathRef::nil(), &mut |gate, path| paths.push((path.to_string(), gate)));
        paths
    }

    fn visit(&self, value: &Value, path: &PathRef<'_>, found: &mut dyn FnMut(Gate, &PathRef<'_>)) {
        for field in self.fields.iter().filter(|field| field.is_used(value)) {
            found(field.gate, &path.child(&field.name));
        }
        for GatedChild { name, is_map, gated } in &self.children {
            let path = path.child(name);
            match value.member(name) {
                Value::Null => {}
                Value::Array(items) => {
                    for (index, item) in items.iter().enumerate() {
                        gated.visit(item, &path.index(index), found);
                    }
                }
                Value::Object(entries) if *is_map => {
                    for (key, entry) in entries {
                        gated.visit(entry, &path.key(key), found);
                    }
                }
                child => gated.visit(child, &path, found),
            }
        }
    }

    fn remove(&self, value: &mut Value, gates: &BTreeSet<Gate>) {
        for (_, exception) in self.exceptions.iter().filter(|(gate, _)| gates.contains(gate)) {
            exception(value);
        }

        for field in &self.fields {
            if gates.contains(&field.gate) && field.is_used(value) {
                if field.is_nullable {
                    value.set(&field.name, Value::Null);
                } else {
                    value.take_member(&field.name);
                }
            }
        }

        for GatedChild { name, is_map, gated } in &self.children {
            let remove = |child| gated.remove(child, gates);
            match value.present_mut(name) {
                None => {}
                Some(Value::Array(items)) => items.iter_mut().for_each(remove),
                Some(child) if *is_map => child
                    .as_object_mut()
                    .into_iter()
                    .flat_map(|map| map.values_mut())
                    .for_each(remove),
                Some(child) => remove(child),
            }
        }
    }
}
