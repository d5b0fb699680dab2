//! Kind-specific behavior. Most methods have a default.

use api::decode::{Decoded, Tree, decode};
use api::schema::TypeDef;
use custom::definition::Scale;
use features::Gate;
use kinds::internal::Traits;
use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::Context;

/// The behavior of a kind. Objects are in canonical form with defaults filled in.
pub trait Strategy: Send + Sync {
    /// Returns the kind's constant properties. The server reads them only through this method. The
    /// default implementation collects them from the individual methods below, which are the
    /// methods that code outside this workspace should override.
    #[doc(hidden)]
    #[allow(clippy::needless_update, reason = "a later fact gets no method")]
    fn traits(&self) -> Traits {
        Traits {
            allows_unconditional_update: self.allows_unconditional_update(),
            allows_create_on_update: self.allows_create_on_update(),
            is_created_by_status_apply: self.is_created_by_status_apply(),
            keeps_status_on_create: self.keeps_status_on_create(),
            main_writes_status: self.main_writes_status(),
            tells_empty_from_absent: self.tells_empty_from_absent(),
            has_lossy_conversion: self.has_lossy_conversion(),
            changes_on_read: self.changes_on_read(),
            metadata_with_status: self.metadata_with_status(),
            subresources_read_metadata: self.subresources_read_metadata(),
            marks_first: self.marks_first(),
            finalizer: self.finalizer(),
            ignores_propagation: self.ignores_propagation(),
            orphans_by_default: self.orphans_by_default(),
            deletion_warning: self.deletion_warning(),
            generates_name: self.names_the_nameless(),
            counts_every_change: self.has_generation(),
            ..Traits::PLAIN
        }
    }

    /// Decodes an object of this kind, without defaulting.
    ///
    /// # Errors
    ///
    /// If the object cannot be decoded, for example because a field has the wrong type.
    fn decode(&self, type_def: &TypeDef, tree: Tree) -> Result<Decoded, String> {
        decode(type_def, tree).map_err(|mismatch| mismatch.to_string())
    }

    /// After a server-side apply to a custom resource, drops the fields that the merge accepted but
    /// that are not in the schema.
    fn prune_applied(&self, _object: &mut Value) {}

    /// Normalizes a validated object, so that it equals what a later read from storage would
    /// return.
    fn normalize(&self, _object: &mut Value) {}

    /// The warnings of an update that is rejected with `errors`.
    fn rejection_warnings(
        &self,
        _object: &Value,
        _old: &Value,
        _errors: &ErrorList,
    ) -> Vec<String> {
        Vec::new()
    }

    /// Applies the type's defaults, then [`Self::fill_defaults`].
    fn apply_defaults(&self, type_def: &TypeDef, object: &mut Value) {
        type_def.apply_defaults(object);
        self.fill_defaults(object);
    }

    /// Whether [`Self::read_stored`] may change an object of a built-in kind.
    fn changes_on_read(&self) -> bool {
        false
    }

    /// Adjusts an object that is read from storage. A custom resource is pruned and defaulted here.
    fn read_stored(&self, object: Value) -> Value {
        object
    }

    /// Drops empty fields that are not serialized, such as empty lists.
    fn drop_empty(&self, type_def: &TypeDef, object: &mut Value) {
        type_def.prune(object);
    }

    /// Whether [`Self::drop_empty`] may change the object. Returning `false` lets callers avoid
    /// cloning the object.
    fn has_empty(&self, _type_def: &TypeDef, _object: &Value) -> bool {
        true
    }

    /// Whether an update may omit the resourceVersion and overwrite the stored object.
    fn allows_unconditional_update(&self) -> bool {
        true
    }

    /// Whether validation evaluates CEL, which may be slow.
    fn has_expressions(&self) -> bool {
        false
    }

    /// Returns the reason if creates are currently rejected, for example while the CRD is
    /// terminating.
    fn creation_refusal(&self) -> Option<&'static str> {
        None
    }

    /// The finalizer that the first delete adds to an object. A `deletecollection` does not add it.
    fn finalizer(&self) -> Option<&'static str> {
        None
    }

    /// Whether every change outside the metadata and the `/status` subresource increments
    /// `metadata.generation`. A kind that counts only some fields returns `false`, and increments
    /// the generation in its strategy.
    fn has_generation(&self) -> bool {
        true
    }

    /// API versions, served or not, in which the kind counts as known besides the resource's own.
    fn known_versions(&self) -> &'static [&'static str] {
        &[]
    }

    /// Whether a write to the main resource can change `status`, even though the kind has a
    /// `/status` subresource.
    fn main_writes_status(&self) -> bool {
        false
    }

    /// Whether converting from the storage version to another version can lose information.
    fn has_lossy_conversion(&self) -> bool {
        false
    }

    /// Whether the status that a client sends on create reaches `prepare_create`, which may
    /// still replace it.
    fn keeps_status_on_create(&self) -> bool {
        false
    }

    /// Whether an object created with neither `name` nor `generateName` gets a UUID as its name.
    fn names_the_nameless(&self) -> bool {
        false
    }

    /// The metadata fields that an update of `/status` may also change. Many kinds allow none, but
    /// older kinds allow some.
    fn metadata_with_status(&self) -> &'static [&'static str] {
        &[]
    }

    /// The fields that managedFields ignore in a write to this subresource; `None` for the default
    /// set.
    fn unnoted_members(&self, _subresource: &str) -> Option<&'static [&'static str]> {
        None
    }

    /// Whether subresource writes use more of the request's metadata: a uid, if sent, must match
    /// the stored one, and a status update also writes `generateName`.
    fn subresources_read_metadata(&self) -> bool {
        false
    }

    /// Whether an update of a missing object creates it.
    fn allows_create_on_update(&self) -> bool {
        false
    }

    /// Whether an apply to the status creates a missing object.
    fn is_created_by_status_apply(&self) -> bool {
        self.allows_create_on_update()
    }

    /// Runs additional validation on an object that is created by a write to `/status`.
    fn validate_create_by_status(&self, _object: &Value) -> ErrorList {
        ErrorList::default()
    }

    /// Fills in defaults that the type does not declare.
    fn fill_defaults(&self, _object: &mut Value) {}

    /// The paths of the fields that a create would drop, each with the feature gate that is off.
    fn dropped_fields(&self, _object: &Value) -> Vec<(String, Gate)> {
        Vec::new()
    }

    /// Sets the server-controlled fields of a new object.
    fn prepare_create(&self, _object: &mut Value) {}

    /// Sets the fields of an updated object that default to the current time.
    #[doc(hidden)]
    fn stamp_update(&self, _object: &mut Value, _old: &Value, _now: api::time::Timestamp) {}

    /// Sets the server-controlled fields of an updated object.
    fn prepare_update(&self, _object: &mut Value, _old: &Value) {}

    /// Sets the server-controlled fields in a subresource update. `now` is an RFC 3339 timestamp.
    fn prepare_part_update(
        &self,
        _subresource: &str,
        _object: &mut Value,
        _old: &Value,
        _now: &str,
    ) {
    }

    /// Drops the fields of disabled features from a subresource update.
    fn drop_disabled(&self, _object: &mut Value, _old: &Value) {}

    /// Whether replacing an absent list or map with an empty list or map counts as a change.
    fn tells_empty_from_absent(&self) -> bool {
        false
    }

    /// Whether the first delete only sets the deletionTimestamp, with no grace period or new
    /// generation. A `deletecollection` skips that step.
    fn marks_first(&self) -> bool {
        self.finalizer().is_some()
    }

    /// Whether propagation policies have no effect.
    fn ignores_propagation(&self) -> bool {
        false
    }

    /// Returns the reason if the named object must never be deleted. This applies regardless of
    /// which admission plugins are enabled.
    fn deletion_refusal(&self, _name: &str) -> Option<&'static str> {
        None
    }

    /// Whether the default propagation policy is `Orphan`.
    fn orphans_by_default(&self) -> bool {
        false
    }

    /// The warning for a deletion without a propagation policy.
    fn deletion_warning(&self) -> Option<&'static str> {
        None
    }

    /// The grace period, for kinds with graceful deletion. `asked` is the client's
    /// `gracePeriodSeconds`.
    fn deletion_grace_seconds(&self, _object: &Value, _asked: Option<i64>) -> Option<i64> {
        None
    }

    /// Whether something other than `metadata.finalizers` blocks the object's removal.
    fn holds(&self, _object: &Value) -> bool {
        false
    }

    /// Makes kind-specific changes when deletion begins, if the object must wait for cleanup (see
    /// `marks_first` and `holds`).
    fn begin_deletion(&self, _object: &mut Value) {}

    /// The field paths of a custom resource's scale subresource; `None` for built-in kinds.
    fn scale(&self) -> Option<&Scale> {
        None
    }

    /// Returns the warnings for a valid object. In an update, `old` is the stored object.
    fn warnings(&self, _object: &Value, _old: Option<&Value>) -> Vec<String> {
        Vec::new()
    }

    /// Warnings about a new object, computed before [`Self::prepare_create`].
    fn early_warnings(&self, _object: &Value) -> Vec<String> {
        Vec::new()
    }

    /// Validates a new object.
    fn validate_create(&self, object: &Value, context: Context<'_>) -> ErrorList;

    /// Validates a changed object.
    fn validate_update(&self, object: &Value, old: &Value, context: Context<'_>) -> ErrorList;

    /// Validates an object whose status was changed.
    fn validate_status_update(
        &self,
        object: &Value,
        old: &Value,
        context: Context<'_>,
    ) -> ErrorList {
        self.validate_update(object, old, context)
    }

    /// Validates an update through a subresource other than `status`.
    fn validate_part_update(
        &self,
        _subresource: &str,
        object: &Value,
        old: &Value,
        context: Context<'_>,
    ) -> ErrorList {
        self.validate_update(object, old, context)
    }
}
