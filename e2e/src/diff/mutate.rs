//! Makes the edits of a mutant.

use serde_json::Value;

use super::edit::{Edit, Path, Segment, get};
use super::examples::Examples;
use super::schema::{FieldAccess, Schema, Shape};
use super::values;
use crate::harness::items;
use crate::rng::SeededRng;

/// The percentage of mutants that also try to change a neighbouring field.
const PAIR_PERCENT: u64 = 30;

struct Mutant<'a> {
    schema: &'a Schema,
    examples: &'a Examples,
    rng: &'a mut SeededRng,
    object: Value,
    edits: Vec<Edit>,
}

/// Generates edits that change a field. `occurrences` has the schema indexes at which the field
/// occurs, and one of them is picked. Missing parents of the field are added.
pub(super) fn edits(
    schema: &Schema,
    examples: &Examples,
    object: Value,
    occurrences: &[usize],
    rng: &mut SeededRng,
) -> Vec<Edit> {
    let has_parent =
        |id: &usize| contains_chain(schema, &object, &schema.chain(schema.0[*id].parent));
    let present: Vec<_> = occurrences.iter().copied().filter(has_parent).collect();
    let occurrences = if present.is_empty() || rng.percent(25) { occurrences } else { &present };
    let field = *rng.pick(occurrences);

    let mut mutant = Mutant { schema, examples, rng, object, edits: Vec::new() };
    let chain = schema.chain(field);
    let path = mutant.reach(Path::new(), &chain);
    mutant.change(field, path.clone());

    // Fields that constrain each other are mostly siblings, sometimes a level or two apart.
    let up = *mutant.rng.pick(&[1, 1, 1, 2, 3]);
    if chain.len() > up && mutant.rng.percent(PAIR_PERCENT) {
        let shared = chain.len() - up;
        let other = *mutant.rng.pick(&schema.0[chain[shared - 1]].children);
        if other != chain[shared] {
            let path = mutant.reach(path[..shared].to_vec(), &[other]);
            mutant.change(other, path);
        }
    }
    mutant.edits
}

/// Whether `value` contains the nested fields of `chain`.
fn contains_chain(schema: &Schema, value: &Value, chain: &[usize]) -> bool {
    let Some((first, rest)) = chain.split_first() else { return !value.is_null() };
    let leads = |value| contains_chain(schema, value, rest);
    match &schema.0[*first].step {
        FieldAccess::Property(name) => value.get(name).is_some_and(leads),
        FieldAccess::ListItem => items(value).iter().any(leads),
        FieldAccess::MapValue => {
            value.as_object().is_some_and(|entries| entries.values().any(leads))
        }
    }
}

impl Mutant<'_> {
    fn edit(&mut self, path: Path, value: Option<Value>) {
        let edit = Edit { path, value };
        edit.apply(&mut self.object);
        self.edits.push(edit);
    }

    /// Extends `path` along `chain`, and creates all missing fields except the last.
    fn reach(&mut self, mut path: Path, chain: &[usize]) -> Path {
        for (at, &id) in chain.iter().enumerate() {
            let schema = self.schema;
            let examples = self.examples;
            let parents = chain.get(at + 1..chain.len() - 1).unwrap_or_default();
            let next = &parents[..parents.len().min(1)];
            let segment = self.segment(&path, id, next);
            path.push(segment);
            if at + 1 == chain.len() {
                break;
            }

            let current = get(&self.object, &path).filter(|value| !value.is_null());
            if current.is_some_and(|value| contains_chain(schema, value, next)) {
                continue;
            }

            // A second member of a union would be rejected before its own rules run, so sometimes
            // replace the whole union with an example that has the wanted member.
            let fitting = examples.of(&schema.0[id].label).iter();
            let fitting: Vec<_> =
                fitting.filter(|value| contains_chain(schema, value, next)).collect();
            let is_absent = current.is_none();
            if !fitting.is_empty() && (is_absent || self.rng.percent(50)) {
                let example = (*self.rng.pick(&fitting)).clone();
                self.edit(path.clone(), Some(example));
            } else if is_absent {
                let value = examples.plausible(schema, id, self.rng);
                self.edit(path.clone(), Some(value));
            }
        }
        path
    }

    /// The key or index for a field. In a list or map, prefers an item that contains `next`, and
    /// otherwise may add a new item.
    fn segment(&mut self, parent: &[Segment], id: usize, next: &[usize]) -> Segment {
        let field = &self.schema.0[id];
        let parent = get(&self.object, parent).unwrap_or(&Value::Null);
        let (mut segments, new): (Vec<_>, _) = match &field.step {
            FieldAccess::Property(name) => return Segment::Key(name.clone()),
            FieldAccess::ListItem => {
                let length = items(parent).len();
                ((0..length).map(Segment::Index).collect(), Segment::Index(length))
            }
            FieldAccess::MapValue => {
                let keys = parent.as_object().into_iter().flat_map(|entries| entries.keys());
                let new = values::map_key(&self.schema.0[field.parent], self.rng);
                (keys.cloned().map(Segment::Key).collect(), Segment::Key(new))
            }
        };

        let leads = |segment: &Segment| {
            segment.of(parent).is_some_and(|value| contains_chain(self.schema, value, next))
        };
        if segments.iter().any(leads) || self.rng.percent(50) {
            segments.retain(leads);
        }
        if segments.is_empty() || self.rng.percent(8) {
            return new;
        }
        self.rng.pick(&segments).clone()
    }

    fn change(&mut self, id: usize, path: Path) {
        let field = &self.schema.0[id];
        let current = get(&self.object, &path).cloned();
        let plausible = self.examples.plausible(self.schema, id, self.rng);
        let is_composite = matches!(field.shape, Shape::Object | Shape::List | Shape::Map);
        let value = match self.rng.below(100) {
            0..15 if current.is_some() => None,
            15..30 => Some(values::empty(field.shape)),
            30 => Some(Value::Null),
            31..33 => Some(values::of_any_type(self.rng)),
            0..15 | 33..52 if current.as_ref() != Some(&plausible) => Some(plausible),
            52..65 if is_composite && current.is_none() => Some(plausible),
            _ => Some(values::edge_case(field, current.unwrap_or(plausible), self.rng)),
        };
        self.edit(path, value);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::diff::schema::widget;

    fn mutants(seed: u64, object: &Value, field: usize) -> Vec<Value> {
        let schema = widget();
        let mut rng = SeededRng::new(seed);
        let mutant = |_| {
            let mut mutant = object.clone();
            for edit in edits(&schema, &Examples::default(), object.clone(), &[field], &mut rng) {
                edit.apply(&mut mutant);
            }
            mutant
        };
        (0..300).map(mutant).collect()
    }

    #[test]
    fn a_field_is_reached_though_all_its_parents_are_absent() {
        let mutants = mutants(1, &json!({}), 6);
        let sizes: Vec<_> =
            mutants.iter().map(|m| &m["spec"]["parts"][0]["inner"]["size"]).collect();
        for wanted in [0, -1, 8] {
            assert!(sizes.contains(&&json!(wanted)), "{wanted}");
        }
    }

    #[test]
    fn lists_are_removed_emptied_and_get_duplicates() {
        let part = json!({"size": 4});
        let mutants = mutants(1, &json!({"spec": {"parts": [part]}}), 2);
        for spec in [json!({}), json!({"parts": []}), json!({"parts": [part, part]})] {
            assert!(mutants.contains(&json!({ "spec": spec })), "{spec}");
        }
    }

    #[test]
    fn siblings_change_together() {
        let mutants = mutants(1, &json!({"spec": {"parts": [{"size": 4}]}}), 4);
        let mut parts = mutants.iter().map(|mutant| &mutant["spec"]["parts"][0]);
        assert!(parts.any(|part| part["size"] != 4 && part["inner"].is_object()));
    }

    #[test]
    fn the_seed_decides_the_mutants() {
        assert_eq!(mutants(1, &json!({}), 4), mutants(1, &json!({}), 4));
        assert_ne!(mutants(1, &json!({}), 4), mutants(2, &json!({}), 4));
    }
}
