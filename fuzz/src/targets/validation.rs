//! Strict decoding, defaults and validation of the stored built-in kinds that are served by
//! default: `KIND OBJECT \0 OLD`. The first byte chooses the kind.
//!
//! What must hold: strict and lenient decoding agree; defaulting is idempotent; a valid object
//! stays valid when written unchanged.

use std::sync::{Arc, LazyLock};

use codec::MediaType;
use codec::body::{Body, FieldValidation, read};
use registry::RuntimeConfig;
use registry::resources::{Resource, Resources};
use serde_json::{Value, json};
use validation::flowcontrol::{Context, Gates};
use validation::lifecycle::Silent;

use crate::kinds;
use crate::{assert_is_json, bounded, choice_and_texts};

static RESOURCES: LazyLock<Resources> =
    LazyLock::new(|| Resources::built_in(features::Features::default(), &RuntimeConfig::default()));

fn context() -> Context<'static> {
    Context { gates: Gates::default(), observer: &Silent }
}

pub(super) fn run(data: &[u8]) {
    let Some((choice, [text, old])) = choice_and_texts(data) else { return };
    let kind = kinds::chosen(choice);
    let resource = RESOURCES.find(&kind.group, &kind.version, &kind.plural);
    let Some(resource): Option<&Arc<Resource>> = resource else { return };
    bounded(|| {
        let Some(object) = body(resource, text) else { return };
        let created = create(resource, object);
        let old = kind.object(old).unwrap_or_else(|| created.clone());
        changed(resource, created, &old);
    });
}

/// Decodes in each `fieldValidation` mode. If `Strict` accepts, all must agree, without warnings.
fn body(resource: &Resource, text: &str) -> Option<Value> {
    let read = |how| read(text.as_bytes(), MediaType::Json, resource, &*RESOURCES, how);
    let ignored = read(FieldValidation::Ignore).ok()?;
    let warned = read(FieldValidation::Warn).expect("it was read");
    assert_eq!(warned.object, ignored.object);
    match read(FieldValidation::Strict) {
        Ok(Body { object, warnings, .. }) => {
            assert_eq!(object, ignored.object);
            assert!(warnings.is_empty() && warned.warnings.is_empty());
        }
        Err(status) => assert!(!warned.warnings.is_empty() && status.code == 400),
    }
    assert_is_json(&ignored.object);
    Some(ignored.object)
}

fn create(resource: &Resource, mut object: Value) -> Value {
    resource.apply_defaults(&mut object);
    let once = object.clone();
    resource.apply_defaults(&mut object);
    assert_eq!(object, once, "defaults are filled in once");
    resource.strategy.prepare_create(&mut object);
    resource.drop_empty(&mut object);
    let errors = resource.strategy.validate_create(&object, context());
    assert!(errors.iter().all(|error| !error.to_string().is_empty()));
    assert!(!resource.printer.cells(&object, kinds::now()).is_empty());
    assert_is_json(&resource.to_served(resource.to_stored(object.clone())));
    if errors.is_empty() {
        unchanged(resource, &object);
    }
    object
}

/// Asserts that a no-op update of a valid object is valid.
fn unchanged(resource: &Resource, object: &Value) {
    let mut object = object.clone();
    object["metadata"]["resourceVersion"] = json!("1");
    let mut new = object.clone();
    resource.strategy.prepare_update(&mut new, &object);
    let errors = resource.strategy.validate_update("", &new, &object, context());
    let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
    assert!(errors.is_empty(), "{errors:?}");
}

fn changed(resource: &Resource, mut object: Value, old: &Value) {
    resource.strategy.prepare_update(&mut object, old);
    for errors in [
        resource.strategy.validate_update("", &object, old, context()),
        resource.strategy.validate_update("status", &object, old, context()),
    ] {
        assert!(errors.iter().all(|error| !error.to_string().is_empty()));
    }
    drop(resource.strategy.warnings(&object, Some(old)));
    assert_is_json(&object);
}
