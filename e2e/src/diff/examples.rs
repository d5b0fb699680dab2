//! Values that are likely to be valid: taken from the seeds, or else generated from the schema.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::schema::{FieldAccess, Schema, Shape};
use crate::harness::items;
use crate::rng::SeededRng;

/// How many different values are kept for each field.
const MAX_EXAMPLES: usize = 48;

/// From this depth on, a generated object has only its required fields and `name`.
const OPTIONAL_DEPTH: usize = 3;

/// The values found in the seeds, by field label. A label is the same in all kinds, so a Pod's
/// volumes are also examples for a Deployment.
#[derive(Debug, Default)]
pub(super) struct Examples(BTreeMap<String, Vec<Value>>);

impl Examples {
    pub(super) fn learn(&mut self, schema: &Schema, field: usize, value: &Value) {
        for &id in &schema.0[field].children {
            let child = &schema.0[id];
            let values: Vec<_> = match &child.step {
                FieldAccess::Property(name) => value.get(name).into_iter().collect(),
                FieldAccess::ListItem => items(value).iter().collect(),
                FieldAccess::MapValue => {
                    value.as_object().into_iter().flat_map(Map::values).collect()
                }
            };
            for value in values.into_iter().filter(|value| !value.is_null()) {
                let known = self.0.entry(child.label.clone()).or_default();
                if known.len() < MAX_EXAMPLES && !known.contains(value) {
                    known.push(value.clone());
                }
                self.learn(schema, id, value);
            }
        }
    }

    pub(super) fn of(&self, label: &str) -> &[Value] {
        self.0.get(label).map_or(&[], Vec::as_slice)
    }

    pub(super) fn plausible(&self, schema: &Schema, field: usize, rng: &mut SeededRng) -> Value {
        self.make(schema, field, 0, rng)
    }

    fn make(&self, schema: &Schema, id: usize, depth: usize, rng: &mut SeededRng) -> Value {
        let field = &schema.0[id];
        let known = self.of(&field.label);
        if !field.choices.is_empty() && (known.is_empty() || rng.percent(60)) {
            return rng.pick(&field.choices).clone();
        }
        if !known.is_empty() && field.shape != Shape::Boolean && rng.percent(85) {
            return rng.pick(known).clone();
        }

        let children = field.children.iter();
        match field.shape {
            Shape::List => children.map(|id| self.make(schema, *id, depth, rng)).collect(),
            Shape::Map => children.map(|id| ("a", self.make(schema, *id, depth, rng))).collect(),
            Shape::Object => {
                let mut object = Map::new();
                for &id in children {
                    let FieldAccess::Property(name) = &schema.0[id].step else { continue };
                    let optional = depth < OPTIONAL_DEPTH && rng.index(field.children.len()) == 0;
                    if schema.0[id].required || name == "name" || optional {
                        object.insert(name.clone(), self.make(schema, id, depth + 1, rng));
                    }
                }
                object.into()
            }
            Shape::Text => json!(rng.pick(&["a", "a", "b", "example.com/a"])),
            Shape::Bytes => json!("YQ=="),
            Shape::Time => json!(rng.pick(&["2020-01-02T03:04:05Z", "2021-01-02T03:04:05Z"])),
            Shape::MicroTime => json!("2020-01-02T03:04:05.000000Z"),
            Shape::Quantity => json!(rng.pick(&["1", "2", "100m", "1Gi"])),
            Shape::IntOrString => rng.pick(&[json!(1), json!("http"), json!("10%")]).clone(),
            Shape::Number => json!(rng.pick(&[1, 2, 5, 80, 3600])),
            Shape::Boolean => json!(rng.percent(50)),
            Shape::Any => json!({}),
        }
    }
}
