//! Validation of `metadata`.

use api::json::Fields;
use features::Gate;
use serde_json::Value;
use validation::field::ErrorList;
use validation::object_meta;
use validation::object_meta::{Metadata, NameRule};

use super::Errors;
use super::checks;
use crate::kind::{Kind, Names};

/// The metadata fields that clients can change. Some kinds also accept them in a status update.
pub(crate) const STATUS_METADATA: &[&str] =
    &["annotations", "finalizers", "generateName", "labels", "ownerReferences"];

/// The API groups whose finalizer names need no domain.
const ANY_FINALIZERS: [&str; 5] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "coordination.k8s.io",
    "node.k8s.io",
];

/// Upstream: `ValidateObjectMeta`.
pub(crate) fn validate_create(errors: &mut Errors, object: &Value, names: Names) {
    let mut found = object_meta::validate(&Metadata::of(object), names.into());
    if names == Names::Service && !errors.features.on(Gate::RelaxedServiceNameValidation) {
        for field in ["generateName", "name"] {
            let name = object.member("metadata").text(field);
            let path = format!("metadata.{field}");
            if !name.is_empty() {
                // `generateName` is a prefix, so it may end with a hyphen.
                let masked = name
                    .strip_suffix('-')
                    .filter(|rest| field != "name" && !rest.is_empty())
                    .map(|rest| format!("{rest}a"));
                errors.push_invalid(
                    &path,
                    name,
                    checks::dns_1035_label(masked.as_deref().unwrap_or(name)),
                );
                found = found.into_iter().filter(|error| error.field != path).collect();
            }
        }
    }

    errors.extend(found);
    errors.extend(finalizer_names(object));
}

/// Rejects finalizer names without a domain, in the groups that require one.
pub(crate) fn finalizer_names(object: &Value) -> ErrorList {
    let (group, _) = object.text("apiVersion").split_once('/').unwrap_or_default();
    if object.member("metadata").is_blank("finalizers") || ANY_FINALIZERS.contains(&group) {
        return ErrorList::default();
    }
    object_meta::validate_finalizer_names(&Metadata::of(object))
}

/// Validates a new object's metadata with the rules that apply to every kind. The name only has to
/// be a valid path segment.
pub(crate) fn validate_generic(object: &Value) -> ErrorList {
    object_meta::validate(&Metadata::of(object), NameRule::PathSegment)
}

/// Validates `generateName` if an update changes it, unless the kind has `lenient_generate_name`.
pub(crate) fn validate_generate_name(object: &Value, old: &Value, kind: &Kind) -> ErrorList {
    let [now, before] = [object, old].map(|each| each.member("metadata").text("generateName"));
    if now == before || kind.lenient_generate_name {
        return ErrorList::default();
    }
    let errors = object_meta::validate(&Metadata::of(object), kind.names.into());
    errors.into_iter().filter(|error| error.field == "metadata.generateName").collect()
}

/// Validates the metadata of an update: first the rules that apply to every kind, then the changes
/// from `old`. Upstream: `ValidateObjectMetaUpdate`.
pub(crate) fn validate_update(object: &Value, old: &Value) -> ErrorList {
    let metadata = Metadata::of(object);
    // Ignore an invalid generation. Earlier versions of this server stored negative ones, and a
    // client cannot correct them.
    let found = object_meta::validate(&metadata, NameRule::PathSegment).into_iter();
    let mut errors: ErrorList =
        found.filter(|error| error.field != "metadata.generation").collect();
    errors.extend(object_meta::validate_update(&metadata, &Metadata::of(old)));
    errors
}
