//! The built-in kinds other than flow control. Their types are recorded from kube-apiserver;
//! kind-specific code is in crate [`kinds`].

use std::sync::Arc;

use api::decode::{Decoded, Tree, decode};
use api::schema::TypeDef;
use features::{Features, Gate, ResourceHistory};
use kinds::{BuiltInKind, convert, defaults, deletion, deprecation, table};
use openapi::resource::{GroupVersion, Resource as Described};
use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::Context;

use super::{Resource, Strategy};

/// The resource of a built-in kind.
pub(super) fn resource(
    group_version: &GroupVersion,
    described: Described,
    features: Features,
) -> Resource {
    let group = group_version.group.as_str();
    let conversion = convert::of(group, &group_version.version, &described.kind);
    let table = table::in_release(
        conversion.map_or(group, |stored| stored.group),
        &described.plural,
        features.release(),
    );
    let strategy = BuiltIn {
        group: group.to_owned(),
        kind: described.kind.clone(),
        type_def: Arc::clone(&described.type_def),
        rules: BuiltInKind::new(group, Arc::clone(&described.type_def), features),
    };
    let alias = ResourceHistory::of(group, &group_version.version, &described.plural);
    let deprecated =
        alias.and_then(|row| deprecation::of_alias(row, &described.kind, features.release()));
    let mut resource = Resource::built_in(group_version, described, table, Box::new(strategy));
    resource.deprecation = resource.deprecation.or(deprecated);
    resource
}

/// Delegates to crate [`kinds`].
struct BuiltIn {
    group: String,
    kind: String,
    type_def: Arc<TypeDef>,
    rules: BuiltInKind,
}

impl BuiltIn {
    fn validate(
        &self,
        subresource: &str,
        object: &Value,
        old: Option<&Value>,
        context: Context<'_>,
    ) -> ErrorList {
        self.rules.validate(subresource, object, old, context).without_repetitions()
    }

    /// Moves new fields, which are appended, to their position in the type.
    fn put_in_order(&self, object: &mut Value) {
        self.type_def.put_in_order(object);
    }
}

impl Strategy for BuiltIn {
    fn decode(&self, type_def: &TypeDef, tree: Tree) -> Result<Decoded, String> {
        let mut decoded = decode(type_def, tree).map_err(|mismatch| mismatch.to_string())?;
        defaults::finish_decoding(&self.group, &self.kind, &mut decoded.value)?;
        Ok(decoded)
    }

    fn has_generation(&self) -> bool {
        // `prepare_create` and `prepare_update` set it: kinds differ in which changes count.
        false
    }

    fn has_empty(&self, type_def: &TypeDef, object: &Value) -> bool {
        type_def.needs_pruning(object) || self.rules.untyped_needs_pruning(object)
    }

    fn drop_empty(&self, type_def: &TypeDef, object: &mut Value) {
        type_def.prune(object);
        self.rules.prune_untyped(object);
    }

    fn has_lossy_conversion(&self) -> bool {
        self.rules.has_lossy_conversion()
    }

    fn normalize(&self, object: &mut Value) {
        self.rules.fill_late(object);
    }

    fn main_writes_status(&self) -> bool {
        self.rules.main_writes_status()
    }

    fn allows_unconditional_update(&self) -> bool {
        defaults::allows_unconditional_update(&self.group, &self.kind)
    }

    fn finalizer(&self) -> Option<&'static str> {
        deletion::finalizer(&self.group, &self.kind)
    }

    fn keeps_status_on_create(&self) -> bool {
        defaults::keeps_status_on_create(&self.group, &self.kind)
    }

    fn names_the_nameless(&self) -> bool {
        defaults::generates_name(&self.group, &self.kind)
    }

    fn metadata_with_status(&self) -> &'static [&'static str] {
        defaults::metadata_with_status(&self.group, &self.kind)
    }

    fn unnoted_members(&self, subresource: &str) -> Option<&'static [&'static str]> {
        defaults::unnoted_members((&self.group, &self.kind, subresource))
    }

    fn allows_create_on_update(&self) -> bool {
        defaults::allows_create_on_update(&self.group, &self.kind)
    }

    fn is_created_by_status_apply(&self) -> bool {
        self.rules.is_created_by_status_apply()
    }

    fn validate_create_by_status(&self, object: &Value) -> ErrorList {
        self.rules.validate_create_by_status(object)
    }

    fn dropped_fields(&self, object: &Value) -> Vec<(String, Gate)> {
        self.rules.dropped_fields(object)
    }

    fn prepare_create(&self, object: &mut Value) {
        self.rules.prepare_create(object);
        self.put_in_order(object);
    }

    fn prepare_update(&self, object: &mut Value, old: &Value) {
        self.rules.prepare_update(object, old);
        self.put_in_order(object);
    }

    fn prepare_part_update(&self, subresource: &str, object: &mut Value, old: &Value, now: &str) {
        if self.rules.prepare_subresource(subresource, object, old, now) {
            self.put_in_order(object);
        }
    }

    fn drop_disabled(&self, object: &mut Value, old: &Value) {
        self.rules.drop_disabled(object, old);
    }

    fn deletion_grace_seconds(&self, object: &Value, asked: Option<i64>) -> Option<i64> {
        defaults::deletion_grace_seconds(&self.kind, object, asked)
    }

    fn fill_defaults(&self, object: &mut Value) {
        self.rules.fill(object);
        self.put_in_order(object);
    }

    fn deletion_refusal(&self, name: &str) -> Option<&'static str> {
        deletion::refusal(&self.group, &self.kind, name)
    }

    fn tells_empty_from_absent(&self) -> bool {
        self.rules.tells_empty_from_absent()
    }

    fn changes_on_read(&self) -> bool {
        self.rules.on_read().is_some()
    }

    fn read_stored(&self, mut object: Value) -> Value {
        if let Some(on_read) = self.rules.on_read() {
            on_read(&mut object);
            self.put_in_order(&mut object);
        }
        object
    }

    fn subresources_read_metadata(&self) -> bool {
        true
    }

    fn marks_first(&self) -> bool {
        self.rules.marks_first()
    }

    fn ignores_propagation(&self) -> bool {
        deletion::ignores_propagation(&self.group, &self.kind)
    }

    fn orphans_by_default(&self) -> bool {
        defaults::orphans_dependents(&self.group, &self.kind)
    }

    fn deletion_warning(&self) -> Option<&'static str> {
        deletion::warning(&self.group, &self.kind)
    }

    fn holds(&self, object: &Value) -> bool {
        deletion::holds(&self.group, &self.kind, object)
    }

    fn begin_deletion(&self, object: &mut Value) {
        deletion::begin(&self.group, &self.kind, object);
    }

    fn warnings(&self, object: &Value, old: Option<&Value>) -> Vec<String> {
        self.rules.warnings(object, old)
    }

    fn early_warnings(&self, object: &Value) -> Vec<String> {
        self.rules.early_warnings(object)
    }

    fn validate_create(&self, object: &Value, context: Context<'_>) -> ErrorList {
        self.validate("", object, None, context)
    }

    fn validate_update(&self, object: &Value, old: &Value, context: Context<'_>) -> ErrorList {
        self.validate("", object, Some(old), context)
    }

    fn validate_status_update(
        &self,
        object: &Value,
        old: &Value,
        context: Context<'_>,
    ) -> ErrorList {
        self.validate("status", object, Some(old), context)
    }

    fn validate_part_update(
        &self,
        subresource: &str,
        object: &Value,
        old: &Value,
        context: Context<'_>,
    ) -> ErrorList {
        self.validate(subresource, object, Some(old), context)
    }
}
