//! Makes two manifests of one object that differ in a few fields.

use std::rc::Rc;

use serde_json::{Value, json};

use crate::diff::examples::Examples;
use crate::diff::mutate;
use crate::diff::pair::{Pair, Side};
use crate::diff::seeds::Subject;
use crate::diff::trial::{Operation, Trial};
use crate::error::Error;
use crate::rng::SeededRng;

/// The maximum number of fields that are picked for mutation. Both manifests use the same pick.
const FIELDS_MAX: usize = 3;

/// How often a field is mutated in search of a valid object.
const TRIES: usize = 4;

/// The percentage of invalid mutations that the second manifest keeps.
const INVALID_PERCENT: u64 = 4;

/// The percentage of second manifests that start from another seed.
const OTHER_SEED_PERCENT: u64 = 20;

/// The percentage of objects that another client changes between the applies.
const DRIFT_PERCENT: u64 = 30;

/// Kinds whose names are determined by their content, so that a seed cannot be renamed.
const FIXED_NAMES: [&str; 3] = ["APIService", "CustomResourceDefinition", "IPAddress"];

/// How far node ports are shifted from one slot to the next. The built-in seeds use at most this
/// many consecutive ones.
const NODE_PORTS: usize = 3;

/// The writes to one object: two manifests that are applied, and perhaps a patch in between.
pub(super) struct History {
    pub(super) first: Rc<Value>,
    /// What another client merges into the object after the first apply.
    pub(super) drift: Option<Rc<Value>>,
    pub(super) second: Value,
}

pub(super) fn has_fixed_name(subject: &Subject) -> bool {
    FIXED_NAMES.contains(&subject.resource.kind.as_str())
}

pub(super) struct ManifestAuthor<'a> {
    pub(super) pair: &'a mut Pair,
    pub(super) examples: &'a Examples,
    pub(super) rng: &'a mut SeededRng,
    pub(super) subject: &'a mut Subject,
}

impl ManifestAuthor<'_> {
    /// Generates the history of the object at index `slot` of a batch.
    pub(super) fn history(&mut self, slot: usize) -> Result<History, Error> {
        let mut first = self.seed(slot);
        let mut second =
            if self.rng.percent(OTHER_SEED_PERCENT) { self.seed(slot) } else { first.clone() };
        second["metadata"]["name"] = first["metadata"]["name"].clone();

        let stores_mutants = !self.subject.resource.configures_server();
        let mut drawn = Vec::new();
        for _ in 0..=self.rng.index(FIELDS_MAX) {
            let field = self.draw();
            if stores_mutants {
                first = self.mutated(first, &field, 0)?;
            }
            second = self.mutated(second, &field, INVALID_PERCENT)?;
            drawn.push(field);
        }

        let mut drift = None;
        if stores_mutants && self.rng.percent(DRIFT_PERCENT) {
            let mutate = |object, field: &Vec<usize>| self.mutated(object, field, 0);
            drift = Some(Rc::new(drawn.iter().try_fold(first.clone(), mutate)?));
        }
        Ok(History { first: Rc::new(first), drift, second })
    }

    /// A random seed, with its name and node ports adapted to `slot` to avoid collisions in a
    /// batch.
    fn seed(&mut self, slot: usize) -> Value {
        let mut seed = (*self.rng.pick(&self.subject.seeds).object).clone();
        if !has_fixed_name(self.subject) {
            let name = seed["metadata"]["name"].as_str().unwrap_or_default();
            seed["metadata"]["name"] = format!("{name}-{slot}").into();
        }
        if let Some(namespace) = self.subject.resource.namespace() {
            seed["metadata"]["namespace"] = namespace.into();
        }
        shift_node_ports(&mut seed, slot * NODE_PORTS);
        seed
    }

    /// Picks the next field to mutate, and returns the schema indexes at which it occurs.
    fn draw(&mut self) -> Vec<usize> {
        let decks = &mut self.subject.decks;
        let weighted = decks.iter().enumerate().flat_map(|(at, deck)| vec![at; deck.weight]);
        let at = *self.rng.pick(&weighted.collect::<Vec<_>>());
        decks[at].draw(self.rng)
    }

    /// Mutates a field so that kube-apiserver would still create the object. With a chance of
    /// `invalid_percent`, a mutant is kept unchecked. If no try succeeds, the object is unchanged.
    fn mutated(
        &mut self,
        object: Value,
        field: &[usize],
        invalid_percent: u64,
    ) -> Result<Value, Error> {
        for _ in 0..TRIES {
            let schema = &self.subject.schema;
            let mut mutant = object.clone();
            let edits = mutate::edits(schema, self.examples, object.clone(), field, self.rng);
            for edit in &edits {
                edit.apply(&mut mutant);
            }

            // These fields must not change, or kubectl would address another object, or retry a
            // conflict for seconds.
            let identity = |object: &Value| {
                let fields = ["name", "namespace", "uid", "resourceVersion"];
                let metadata = fields.map(|name| &object["metadata"][name]);
                json!([object["apiVersion"], object["kind"], metadata])
            };
            if identity(&mutant) == identity(&object)
                && (self.rng.percent(invalid_percent) || self.is_valid(&mutant)?)
            {
                return Ok(mutant);
            }
        }
        Ok(object)
    }

    fn is_valid(&mut self, object: &Value) -> Result<bool, Error> {
        let trial = Trial::new(
            Rc::clone(&self.subject.resource),
            Rc::new(object.clone()),
            Operation::Create,
        );
        let mut create = trial.request(&Value::Null);
        create.path += "&fieldValidation=Strict";
        Ok(self.pair.send(Side::Reference, &create)?.is_accepted())
    }
}

fn shift_node_ports(value: &mut Value, by: usize) {
    match value {
        Value::Array(items) => {
            for item in items {
                shift_node_ports(item, by);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                match field.as_u64().filter(|_| name.ends_with("odePort")) {
                    Some(port) => *field = (port + by as u64).into(),
                    None => shift_node_ports(field, by),
                }
            }
        }
        _ => {}
    }
}
