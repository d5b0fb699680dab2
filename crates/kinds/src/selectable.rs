//! The fields of built-in resources that field selectors support.

use crate::groups::find_resource;
use crate::kind::unsupported_field;

/// The fields of a resource that field selectors support, besides name and namespace.
#[must_use]
pub fn selectable_fields(group: &str, plural: &str) -> Option<&'static [&'static str]> {
    find_resource(group, plural)?.selectable
}

/// The function that formats a resource's error for a field that is not selectable.
#[must_use]
pub fn selector_error(group: &str, plural: &str) -> fn(&str) -> String {
    find_resource(group, plural).map_or(unsupported_field, |kind| kind.selector_error)
}

/// The field selector keys that differ from the name of the stored field, as (key, stored name).
#[must_use]
pub fn renamed_fields(group: &str, plural: &str) -> &'static [(&'static str, &'static str)] {
    find_resource(group, plural).map_or(&[], |kind| kind.renamed_fields)
}

/// Whether a field selector may name `metadata.namespace`.
#[must_use]
pub fn selects_namespace(group: &str, plural: &str) -> bool {
    find_resource(group, plural).is_none_or(|kind| kind.selects_namespace)
}
