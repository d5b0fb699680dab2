//! Names and the rest of metadata.

use api::json::Fields;
use serde_json::Value;
use validation::field::{ErrorList, Path};
use validation::object_meta::{self, Metadata, NameRule};

use super::checks;

/// What a kind asks of its names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Names {
    /// A DNS-1123 subdomain.
    Subdomain,
    /// A DNS-1123 label.
    Label,
    /// Whatever can stand in a path.
    PathSegment,
    /// Whatever can stand in a path, which is found out where nothing else is wrong.
    Anything,
}

impl From<Names> for NameRule {
    fn from(names: Names) -> Self {
        match names {
            Names::Subdomain => Self::DnsSubdomain,
            Names::Label => Self::DnsLabel,
            Names::PathSegment | Names::Anything => Self::PathSegment,
        }
    }
}

/// The groups in which finalizers may have any name.
const ANY_FINALIZERS: [&str; 5] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "coordination.k8s.io",
    "node.k8s.io",
];

/// The errors of a new object's metadata.
pub(super) fn of_new(object: &Value, names: Names) -> ErrorList {
    let metadata = Metadata::of(object);
    let mut errors = object_meta::validate(&metadata, names.into());
    checks::not_negative(
        &mut errors,
        object.member("metadata"),
        &Path::new("metadata"),
        &["generation"],
    );
    errors.extend(finalizer_names(object));
    errors
}

/// The errors of finalizers that have no domain, where the kind asks for one.
pub(super) fn finalizer_names(object: &Value) -> ErrorList {
    let (group, _) = object.text("apiVersion").split_once('/').unwrap_or_default();
    if object.member("metadata").is_blank("finalizers") || ANY_FINALIZERS.contains(&group) {
        return ErrorList::default();
    }
    object_meta::validate_finalizer_names(&Metadata::of(object))
}

/// The errors of a new object's metadata where the kind has no rules for it.
pub(super) fn of_any(object: &Value) -> ErrorList {
    object_meta::validate(&Metadata::of(object), NameRule::PathSegment)
}

/// The kinds in whose updates `generateName` only has to fit in a path.
const ANY_GENERATE_NAME: &str = "CSIDriver CertificateSigningRequest ClusterRole ClusterRoleBinding \
    CronJob CustomResourceDefinition DaemonSet Deployment Event HorizontalPodAutoscaler Lease \
    PodDisruptionBudget PodTemplate PriorityClass ReplicaSet ResourceQuota ResourceSlice Role \
    RoleBinding Service ServiceCIDR StatefulSet";

/// The errors of a `generateName` that an update changes.
pub(super) fn of_generate_name(object: &Value, old: &Value, kind: &str, names: Names) -> ErrorList {
    let [now, before] = [object, old].map(|each| each.member("metadata").text("generateName"));
    if now == before || ANY_GENERATE_NAME.split(' ').any(|lenient| lenient == kind) {
        return ErrorList::default();
    }
    let errors = object_meta::validate(&Metadata::of(object), names.into());
    errors.into_iter().filter(|error| error.field == "metadata.generateName").collect()
}

/// The errors of a changed object's metadata.
pub(super) fn of_changed(object: &Value, old: &Value) -> ErrorList {
    let metadata = Metadata::of(object);
    let mut errors = object_meta::validate(&metadata, NameRule::PathSegment);
    errors.extend(object_meta::validate_update(&metadata, &Metadata::of(old)));
    errors
}
