//! CRD schemas and custom resources: `SCHEMA \0 OBJECT \0 OLD`.
//!
//! What must hold: a CRD that passes validation can be served; pruning and defaulting are
//! idempotent.

use crds::definition::{Definition, validate_create, validate_update};
use crds::schema::{KindName, Schema};
use features::Release;
use serde_json::Value;
use validation::field::ErrorList;

use crate::seeds::definition;
use crate::{assert_is_json, bounded, json, texts};

const KIND: KindName<'static> = KindName { group: "example.com", version: "v1", kind: "Widget" };

pub(super) fn run(data: &[u8]) {
    let Some([schema, object, old]) = texts(data) else { return };
    let Some(schema) = json(schema) else { return };
    bounded(|| {
        define(&schema);
        let Ok(compiled) = Schema::compile(KIND, &schema, Release::default()) else { return };
        assert_is_json(compiled.openapi_v2());
        assert_is_json(compiled.openapi_v3());
        if let Some(object) = json(object) {
            check(&compiled, object, json(old).as_ref());
        }
    });
}

/// Asserts that a CRD that passes validation can be served.
fn define(schema: &Value) {
    let definition = definition(schema);
    let mut created = ErrorList::default();
    let mut updated = ErrorList::default();
    validate_create(&mut created, &definition, Release::default());
    validate_update(&mut updated, &definition, &definition, Release::default());
    if created.is_empty() {
        let updated: Vec<String> = updated.iter().map(ToString::to_string).collect();
        assert!(updated.is_empty(), "{updated:?}");
        let parsed = Definition::parse(&definition, Release::default()).expect("it is valid");
        assert!(parsed.versions.iter().all(|version| version.schema.compile_rules().is_ok()));
    }
}

fn check(schema: &Schema, mut object: Value, old: Option<&Value>) {
    schema.prune(&mut object);
    let pruned = object.clone();
    assert!(schema.prune(&mut object).is_empty());
    assert_eq!(object, pruned);

    schema.apply_defaults(&mut object);
    let filled = object.clone();
    schema.apply_defaults(&mut object);
    assert_eq!(object, filled);

    let texts = |errors: ErrorList| errors.iter().map(ToString::to_string).collect::<Vec<_>>();
    let errors = texts(schema.validate(&object, None));
    assert_eq!(texts(schema.validate(&object, None)), errors);
    assert!(errors.iter().all(|error| !error.is_empty()));
    drop(schema.validate(&object, old));
}
