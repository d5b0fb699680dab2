//! Released functions that the product does not call; `clippy.toml` bans them.

#![expect(clippy::disallowed_methods, reason = "they call each other")]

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

impl BuiltInKind {
    /// A kind with the default features, in the object's version or else the preferred one.
    pub(crate) fn latest(group: &str, kind: &str, object: &Value) -> &'static Self {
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
pub fn validate(write: Write<'_>, context: Context<'_>) -> ErrorList {
    let Write { group, kind, subresource, object, old } = write;
    BuiltInKind::latest(group, kind, object).validate(subresource, object, old, context)
}

fn with_default_gates(write: Write<'_>) -> ErrorList {
    validate(write, Context { gates: Gates::default(), observer: &Silent })
}

/// [`validate`] for a new object, with the default feature gates.
#[must_use]
pub fn validate_create(group: &str, kind: &str, object: &Value) -> ErrorList {
    with_default_gates(Write { group, kind, subresource: "", object, old: None })
}

/// [`validate`] for an update, with the default feature gates.
#[must_use]
pub fn validate_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    validate_part_update((group, kind, ""), object, old)
}

/// [`validate`] for a status update, with the default feature gates.
#[must_use]
pub fn validate_status_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    validate_part_update((group, kind, "status"), object, old)
}

/// [`validate`] for a subresource update, with the default feature gates.
#[must_use]
pub fn validate_part_update(
    (group, kind, subresource): (&str, &str, &str),
    object: &Value,
    old: &Value,
) -> ErrorList {
    with_default_gates(Write { group, kind, subresource, object, old: Some(old) })
}

/// [`BuiltInKind::warnings`] for the default release.
#[must_use]
pub fn warnings_of(group: &str, kind: &str, object: &Value, old: Option<&Value>) -> Vec<String> {
    BuiltInKind::latest(group, kind, object).warnings(object, old)
}

/// [`BuiltInKind::early_warnings`] for the default release.
#[must_use]
pub fn before_creation(group: &str, kind: &str, object: &Value) -> Vec<String> {
    BuiltInKind::latest(group, kind, object).early_warnings(object)
}

/// All of a pod's violations of a standard in the default release.
#[must_use]
pub fn check(standard: Standard, pod: Pod<'_>) -> Vec<Finding> {
    check_in(Release::default(), standard, pod)
}

impl PodSecurity {
    /// [`Self::pod_in`] for the default release.
    #[must_use]
    pub fn pod(&self, place: Place<'_>, pod: &Value, old: Option<&Value>) -> Verdict {
        self.pod_in(Release::default(), place, pod, old)
    }

    /// [`Self::template_in`] for the default release.
    #[must_use]
    pub fn template(&self, place: Place<'_>, kind: &str, object: &Value) -> Verdict {
        self.template_in(Release::default(), place, kind, object)
    }

    /// [`Self::existing_in`] for the default release.
    #[must_use]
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
