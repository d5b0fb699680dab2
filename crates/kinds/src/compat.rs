//! Deprecated items, kept so that programs written against an earlier release still compile.

#![expect(deprecated, reason = "they call each other")]

use std::collections::BTreeMap;
use std::sync::LazyLock;

use api::json::Fields;
use features::{Features, Release};
use openapi::recorded;
use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::{Context, Gates};
use validation::lifecycle::Silent;

use crate::BuiltInKind;
use crate::admission::pod_security::{
    Finding, Place, Pod, PodSecurity, Standard, Verdict, check_in,
};
use crate::groups;
use crate::table::{self, Table};
use crate::table_choice::TableChoice;
use crate::traits::Traits;

/// The reason why an object must not be deleted, with the default admission plugins.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "use `registry::resources::Strategy::deletion_refusal`; it does not cover the system namespaces, which the admission plugin NamespaceLifecycle protects"
)]
pub fn refusal(group: &str, kind: &str, name: &str) -> Option<&'static str> {
    match (group, kind) {
        ("", "Namespace") => crate::internal::namespace_refusal(name),
        _ => crate::internal::deletion_refusal(group, kind, name),
    }
}

impl BuiltInKind {
    /// Looks up a kind with the default release and feature gates. Uses the object's API version if
    /// the kind has it, and otherwise the preferred version.
    fn by_name(group: &str, kind: &str, object: &Value) -> &'static Self {
        type Versions = Vec<(&'static str, &'static str, BuiltInKind)>;
        static KINDS: LazyLock<BTreeMap<String, Versions>> = LazyLock::new(|| {
            let mut kinds = BTreeMap::<_, Versions>::new();
            for recorded in recorded::group_versions() {
                let key = recorded.group_version();
                for resource in recorded.resources_in(Release::default()) {
                    let kind = BuiltInKind::new(&key.group, resource.type_def, Features::default());
                    kinds.entry(resource.kind).or_default().push((&key.group, &key.version, kind));
                }
            }
            kinds
        });
        static UNKNOWN: LazyLock<BuiltInKind> =
            LazyLock::new(|| BuiltInKind::of_row(None, None, Features::default()));

        let wanted = object.text("apiVersion").rsplit('/').next();
        let mut versions = KINDS.get(kind).into_iter().flatten().filter(|(own, ..)| *own == group);
        let own = versions.clone().find(|(_, version, _)| Some(*version) == wanted);
        own.or_else(|| versions.next()).map_or(&UNKNOWN, |(.., kind)| kind)
    }

    fn apply_on_read(&self, object: &mut Value) {
        if let Some(on_read) = self.on_read() {
            on_read(object);
        }
    }

    /// Whether a write to the main resource also writes the status.
    #[must_use]
    #[deprecated(since = "0.1.5", note = "use `registry::resources::Strategy::main_writes_status`")]
    pub fn main_writes_status(&self) -> bool {
        Traits::of(self).main_writes_status
    }

    /// Whether converting an object to another API version and back may change it.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "use `registry::resources::Strategy::has_lossy_conversion`"
    )]
    pub fn has_lossy_conversion(&self) -> bool {
        self.row.traits.has_lossy_conversion
    }

    /// Whether an empty list or map in place of an absent one counts as a change.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "use `registry::resources::Strategy::tells_empty_from_absent`"
    )]
    pub fn tells_empty_from_absent(&self) -> bool {
        self.row.traits.tells_empty_from_absent
    }

    /// Whether an apply to the status creates a missing object.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "use `registry::resources::Strategy::is_created_by_status_apply`"
    )]
    pub fn is_created_by_status_apply(&self) -> bool {
        Traits::of(self).is_created_by_status_apply
    }

    /// Whether the first delete only sets the deletionTimestamp.
    #[must_use]
    #[deprecated(since = "0.1.5", note = "use `registry::resources::Strategy::marks_first`")]
    pub fn marks_first(&self) -> bool {
        self.row.traits.marks_first
    }
}

/// A write to validate.
#[derive(Debug, Clone, Copy)]
pub struct Write<'a> {
    /// The API group.
    pub group: &'a str,
    /// The kind.
    pub kind: &'a str,
    /// Empty for the main resource.
    pub subresource: &'a str,
    /// The new object, already defaulted and prepared.
    pub object: &'a Value,
    /// The stored object, in an update.
    pub old: Option<&'a Value>,
}

/// [`BuiltInKind::validate`] for the default release.
#[must_use]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::validate`")]
pub fn validate(write: Write<'_>, context: Context<'_>) -> ErrorList {
    let Write { group, kind, subresource, object, old } = write;
    BuiltInKind::by_name(group, kind, object).validate(subresource, object, old, context)
}

fn with_default_gates(write: Write<'_>) -> ErrorList {
    validate(write, Context { gates: Gates::default(), observer: &Silent })
}

/// [`validate`] for a new object, with the default feature gates.
#[must_use]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::validate`")]
pub fn validate_create(group: &str, kind: &str, object: &Value) -> ErrorList {
    with_default_gates(Write { group, kind, subresource: "", object, old: None })
}

/// [`validate`] for an update, with the default feature gates.
#[must_use]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::validate`")]
pub fn validate_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    validate_part_update((group, kind, ""), object, old)
}

/// [`validate`] for a status update, with the default feature gates.
#[must_use]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::validate`")]
pub fn validate_status_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    validate_part_update((group, kind, "status"), object, old)
}

/// [`validate`] for a subresource update, with the default feature gates.
#[must_use]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::validate`")]
pub fn validate_part_update(
    (group, kind, subresource): (&str, &str, &str),
    object: &Value,
    old: &Value,
) -> ErrorList {
    with_default_gates(Write { group, kind, subresource, object, old: Some(old) })
}

/// [`BuiltInKind::warnings`] for the default release.
#[must_use]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::warnings`")]
pub fn warnings_of(group: &str, kind: &str, object: &Value, old: Option<&Value>) -> Vec<String> {
    BuiltInKind::by_name(group, kind, object).warnings(object, old)
}

/// [`BuiltInKind::early_warnings`] for the default release.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::early_warnings`"
)]
pub fn before_creation(group: &str, kind: &str, object: &Value) -> Vec<String> {
    BuiltInKind::by_name(group, kind, object).early_warnings(object)
}

/// All of a pod's violations of a standard in the default release.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `kinds::admission::pod_security::check_in`"
)]
pub fn check(standard: Standard, pod: Pod<'_>) -> Vec<Finding> {
    check_in(Release::default(), standard, pod)
}

impl PodSecurity {
    /// [`Self::pod_in`] for the default release.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `kinds::admission::pod_security::PodSecurity::pod_in`"
    )]
    pub fn pod(&self, place: Place<'_>, pod: &Value, old: Option<&Value>) -> Verdict {
        self.pod_in(Release::default(), place, pod, old)
    }

    /// [`Self::template_in`] for the default release.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `kinds::admission::pod_security::PodSecurity::template_in`"
    )]
    pub fn template(&self, place: Place<'_>, kind: &str, object: &Value) -> Verdict {
        self.template_in(Release::default(), place, kind, object)
    }

    /// [`Self::existing_in`] for the default release.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `kinds::admission::pod_security::PodSecurity::existing_in`"
    )]
    pub fn existing(
        &self,
        namespace: &str,
        standard: Standard,
        pods: impl ExactSizeIterator<Item = Value>,
        is_late: impl FnMut() -> bool,
    ) -> Vec<String> {
        self.existing_in(Release::default(), namespace, standard, pods, is_late)
    }
}

/// [`BuiltInKind::fill`] for the default release.
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::fill`")]
pub fn fill(group: &str, kind: &str, object: &mut Value) {
    BuiltInKind::by_name(group, kind, object).fill(object);
}

/// [`BuiltInKind::prepare_create`] for the default release.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::prepare_create`, then apply `on_read`"
)]
pub fn prepare_create(group: &str, kind: &str, object: &mut Value) {
    let kind = BuiltInKind::by_name(group, kind, object);
    kind.prepare_create(object);
    kind.apply_on_read(object);
}

/// [`BuiltInKind::prepare_update`] for the default release.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::prepare_update`, then apply `on_read`"
)]
pub fn prepare_update(group: &str, kind: &str, object: &mut Value, old: &Value) {
    let kind = BuiltInKind::by_name(group, kind, object);
    kind.prepare_update(object, old);
    kind.apply_on_read(object);
}

/// Prepares a subresource update for validation, and returns whether it may have changed the
/// object. `now` is an RFC 3339 timestamp.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `kinds::BuiltInKind::prepare_subresource`, then apply `on_read`, and call `drop_disabled` first"
)]
pub fn prepare_part_update(
    (group, kind, subresource): (&str, &str, &str),
    object: &mut Value,
    old: &Value,
    now: &str,
) -> bool {
    let kind = BuiltInKind::by_name(group, kind, object);
    let has_changed =
        kind.drop_disabled(object, old) | kind.prepare_subresource(subresource, object, old, now);
    kind.apply_on_read(object);
    has_changed || kind.on_read().is_some()
}

/// The metadata fields that a status update also changes. Unless the kind lists its own, these are
/// all client-set fields in the core, `apps`, `autoscaling`, `batch` and `policy` groups, and none
/// in other groups.
#[must_use]
#[deprecated(since = "0.1.5", note = "use `registry::resources::Strategy::metadata_with_status`")]
pub fn metadata_with_status(group: &str, kind: &str) -> &'static [&'static str] {
    groups::find(group, kind)
        .map_or(Traits::PLAIN, |kind| kind.traits)
        .metadata_with_status_in(group)
}

/// Whether an update may leave out `metadata.resourceVersion`.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "use `registry::resources::Strategy::allows_unconditional_update`"
)]
pub fn allows_unconditional_update(group: &str, kind: &str) -> bool {
    groups::find(group, kind).is_none_or(|kind| kind.traits.allows_unconditional_update)
}

/// Whether an update of an object that does not exist creates it.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "use `registry::resources::Strategy::allows_create_on_update`"
)]
pub fn allows_create_on_update(group: &str, kind: &str) -> bool {
    groups::find(group, kind).is_some_and(|kind| kind.traits.allows_create_on_update)
}

/// Whether deleting without a propagation policy adds the `orphan` finalizer, so that the object's
/// dependents outlive it.
#[must_use]
#[deprecated(since = "0.1.5", note = "use `registry::resources::Strategy::orphans_by_default`")]
pub fn orphans_dependents(group: &str, kind: &str) -> bool {
    groups::find(group, kind).is_some_and(|kind| kind.traits.orphans_by_default)
}

/// Whether the status that a client sends on create is passed to [`prepare_create`].
#[must_use]
#[deprecated(since = "0.1.5", note = "use `registry::resources::Strategy::keeps_status_on_create`")]
pub fn keeps_status_on_create(group: &str, kind: &str) -> bool {
    groups::find(group, kind).is_some_and(|kind| kind.traits.keeps_status_on_create)
}

/// Whether the server names an object that has neither `name` nor `generateName`.
#[must_use]
#[deprecated(since = "0.1.5", note = "use `registry::resources::Strategy::names_the_nameless`")]
pub fn generates_name(group: &str, kind: &str) -> bool {
    groups::find(group, kind).is_some_and(|kind| kind.traits.generates_name)
}

/// [`table::in_release`] for the default release.
#[must_use]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `kinds::table::in_release`")]
pub fn table_of(group: &str, plural: &str) -> &'static Table {
    table::in_release(group, plural, Release::default())
}

/// The `conditions` of an object's Table row. Only the row of a finished pod has any.
#[must_use]
#[deprecated(since = "0.1.7", note = "use `registry::resources::Printer::row_conditions`")]
pub fn row_conditions(table: &Table, object: &Value) -> Option<Value> {
    TableChoice::from_released(table)?.row_conditions(object)
}
