//! Empty lists and maps in an update. They count as no change, but a few rules reject them.

use std::collections::BTreeSet;

use api::meta::ObjectMeta;
use api::schema::Described as _;
use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::Context;
use validation::lifecycle::Silent;

use super::WriteContext;

impl WriteContext<'_> {
    /// Drops empty lists and maps. Returns the object with them, if a rule may reject one.
    pub(super) fn drop_empty(&self, object: &mut Value) -> Option<Value> {
        let strategy = &self.resource.strategy;
        let has_empty = |object: &Value| strategy.has_empty(self.resource.type_def(), object);
        if !self.subresource.is_none()
            || strategy.traits().tells_empty_from_absent
            || !has_empty(object)
        {
            return None;
        }
        // Most are in the metadata, as when the last finalizer goes, and no rule rejects those.
        if let Some((type_def, metadata)) = ObjectMeta::type_def().zip(object.get_mut("metadata")) {
            type_def.prune(metadata);
        }
        let with_empty = (self.resource.is_typed() && has_empty(object)).then(|| object.clone());
        self.resource.drop_empty(object);
        with_empty
    }

    /// The errors that only the empty lists and maps of an object cause.
    pub(super) fn errors_of_empty(&self, mut object: Value, live: &Value) -> ErrorList {
        let strategy = &self.resource.strategy;
        let context = Context { observer: &Silent, ..self.registry.validation() };
        strategy.drop_disabled(&mut object, live);
        let with = strategy.validate_create(&object, context);
        if with.is_empty() {
            return with;
        }
        self.resource.drop_empty(&mut object);
        let without = strategy.validate_create(&object, context);
        let without: BTreeSet<_> = without.into_iter().map(|error| error.field).collect();
        with.into_iter().filter(|error| !without.contains(&error.field)).collect()
    }
}
