//! Respells an object: makes a change that often keeps its meaning. It writes a quantity in other
//! units, sets an absent field to null or empty, or omits a field that a default may restore.

use serde_json::Value;

use crate::diff::edit::{Edit, Path, Segment};
use crate::diff::schema::{FieldAccess, Schema, Shape};
use crate::diff::values;
use crate::harness::items;
use crate::rng::SeededRng;

#[derive(Default)]
struct CandidateEdits {
    quantities: Vec<Edit>,
    added: Vec<Edit>,
    omitted: Vec<Edit>,
}

pub(super) fn respelt(mut object: Value, schema: &Schema, rng: &mut SeededRng) -> Value {
    let mut edits = CandidateEdits::default();
    edits.collect(schema, 0, &object, &Path::new());
    let mut sorts = vec![edits.quantities, edits.added, edits.omitted];
    sorts.retain(|edits| !edits.is_empty());
    if !sorts.is_empty() {
        let edits = rng.pick(&sorts);
        rng.pick(edits).apply(&mut object);
    }
    object
}

impl CandidateEdits {
    fn collect(&mut self, schema: &Schema, id: usize, value: &Value, path: &Path) {
        let below = |segment| [path.clone(), vec![segment]].concat();
        if let (Shape::Quantity, Some(text)) = (schema.0[id].shape, value.as_str()) {
            let edit = |other: String| Edit { path: path.clone(), value: Some(other.into()) };
            self.quantities.extend(in_other_units(text).map(edit));
        }

        for &child in &schema.0[id].children {
            match &schema.0[child].step {
                FieldAccess::Property(name) if id == 0 && name == "metadata" => {}
                FieldAccess::Property(name) => {
                    let path = below(Segment::Key(name.clone()));
                    let shape = schema.0[child].shape;
                    match value.get(name) {
                        Some(inner) => {
                            self.collect(schema, child, inner, &path);
                            self.omitted.push(Edit { path, value: None });
                        }
                        None if matches!(shape, Shape::List | Shape::Map) => {
                            self.added.push(Edit { path, value: Some(values::empty(shape)) });
                        }
                        None => self.added.push(Edit { path, value: Some(Value::Null) }),
                    }
                }
                FieldAccess::ListItem => {
                    for (index, item) in items(value).iter().enumerate() {
                        self.collect(schema, child, item, &below(Segment::Index(index)));
                    }
                }
                FieldAccess::MapValue => {
                    for (key, entry) in value.as_object().into_iter().flatten() {
                        self.collect(schema, child, entry, &below(Segment::Key(key.clone())));
                    }
                }
            }
        }
    }
}

fn in_other_units(quantity: &str) -> Option<String> {
    let digits = quantity.trim_end_matches(char::is_alphabetic);
    let number: u64 = digits.parse().ok()?;
    Some(match &quantity[digits.len()..] {
        "" => format!("{number}000m"),
        "m" => format!("{number}e-3"),
        "Mi" => number.checked_mul(1 << 20)?.to_string(),
        "Gi" => number.checked_mul(1 << 30)?.to_string(),
        _ => return None,
    })
}
