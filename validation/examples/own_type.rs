//! Validation tags on a type of your own: `cargo run -p validation --example own_type`.

use std::collections::BTreeMap;
use std::error::Error;

use api::schema::Described;
use serde_json::to_value;
use validation::rules::{CustomRules, Request, Validator};

/// A database that an operator runs.
#[derive(serde::Serialize, api::Schema)]
#[k8s(package = "example.v1")]
struct Database {
    /// The database engine, which cannot change after creation.
    #[k8s(validate(required, immutable))]
    engine: String,
    /// The number of instances.
    #[k8s(validate(required, minimum = 1, maximum = 5))]
    replicas: i32,
}

fn main() -> Result<(), Box<dyn Error>> {
    let type_def = Database::type_def().ok_or("only a struct has a type definition")?;
    let validator = Validator::new(type_def, CustomRules::default())?;

    let stored = to_value(Database { engine: "postgres".into(), replicas: 3 })?;
    let create = Request { object: &stored, old: None, subresource: "", options: &BTreeMap::new() };
    assert!(validator.validate(create).is_empty());

    let changed = to_value(Database { engine: "mysql".into(), replicas: 9 })?;
    let update = Request { object: &changed, old: Some(&stored), ..create };
    let errors: Vec<_> = validator.validate(update).iter().map(ToString::to_string).collect();
    assert_eq!(
        errors,
        [
            "engine: Invalid value: null: field is immutable",
            "replicas: Invalid value: 9: must be less than or equal to 5",
        ]
    );
    Ok(())
}
