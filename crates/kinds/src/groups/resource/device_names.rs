//! Checks of names, lists and binding conditions, shared by ResourceClaims and ResourceSlices.

use std::collections::BTreeSet;

use api::json::Fields;
use features::Change;
use serde_json::Value;
use validation::field::{Error, Path, Shown};
use validation::format;

use crate::common::Errors;
use crate::common::checks;

const POOL_BYTES_MAX: usize = 253;
const DOMAIN_BYTES_MAX: usize = 63;
const IDENTIFIER_BYTES_MAX: usize = 32;
const BINDING_CONDITIONS_MAX: usize = 4;

/// Requires DNS subdomains separated by slashes. Upstream: `validatePoolName`.
pub(super) fn pool(errors: &mut Errors, parent: &Value, path: &Path, field: &str) {
    if !checks::required(errors, parent, path, field) {
        return;
    }
    let (name, path) = (parent.text(field), path.child(field));
    if name.len() > POOL_BYTES_MAX {
        errors.push(Error::too_long(&path, POOL_BYTES_MAX));
    }
    name.split('/').for_each(|part| checks::subdomain(errors, &path, part));
}

/// Validates an attribute or capacity name: a C identifier with an optional `domain/` prefix.
pub(super) fn qualified(errors: &mut Errors, name: &str, path: &Path) {
    let identifier = match name.split_once('/') {
        None => name,
        Some((_, rest)) if rest.contains('/') => {
            if errors.features.has(Change::OneSlashInDeviceNames) {
                errors.push(Error::invalid(path, name, "must not contain more than one slash"));
            }
            return;
        }
        Some((domain, identifier)) => {
            if domain.is_empty() {
                errors.push(Error::invalid(path, "", "the domain must not be empty"));
            } else {
                if domain.len() > DOMAIN_BYTES_MAX {
                    errors.push(Error::too_long(path, DOMAIN_BYTES_MAX));
                }
                let violations =
                    format::dns_subdomain(&domain.to_lowercase(), format::Unit::Characters);
                checks::each_message(errors, path, domain, violations);
            }
            if identifier.is_empty() {
                return errors.push(Error::invalid(path, "", "the name must not be empty"));
            }
            identifier
        }
    };
    if identifier.len() > IDENTIFIER_BYTES_MAX {
        errors.push(Error::too_long(path, IDENTIFIER_BYTES_MAX));
    }
    checks::each_message(errors, path, identifier, format::c_identifier(identifier));
}

/// Like [`each`], but rejects duplicates. Items are compared by their `key` field, or as strings if
/// `key` is `None`. Upstream: `validateSet`.
pub(super) fn set<'a>(
    errors: &mut Errors,
    parent: &'a Value,
    path: &Path,
    (list, key, max): (&str, Option<&str>, usize),
    mut check: impl FnMut(&mut Errors, &'a Value, &Path),
) {
    let mut seen = BTreeSet::new();
    each(errors, parent, path, (list, max), |errors, item, path| {
        let name = key.map_or(item, |key| item.member(key)).as_str().unwrap_or_default();
        if seen.insert(name) {
            check(errors, item, path);
        } else {
            let key = key.filter(|_| !errors.features.has(Change::DeviceValidationTags));
            errors.push(Error::duplicate(
                &key.map_or_else(|| path.clone(), |key| path.child(key)),
                name,
            ));
        }
    });
}

/// Runs `check` on each item of `list`, or reports only that it has more than `max` items.
pub(super) fn each<'a>(
    errors: &mut Errors,
    parent: &'a Value,
    path: &Path,
    (list, max): (&str, usize),
    mut check: impl FnMut(&mut Errors, &'a Value, &Path),
) {
    if checks::at_most(errors, parent, path, list, max) {
        for (index, item) in parent.items(list).iter().enumerate() {
            check(errors, item, &path.child(list).index(index));
        }
    }
}

/// Validates `bindingConditions` and `bindingFailureConditions`: both or neither, and disjoint.
pub(super) fn binding_conditions(errors: &mut Errors, device: &Value, path: &Path) {
    const LISTS: [&str; 2] = ["bindingConditions", "bindingFailureConditions"];
    for list in LISTS {
        set(errors, device, path, (list, None, BINDING_CONDITIONS_MAX), |errors, name, path| {
            checks::qualified_name(errors, path, name.as_str().unwrap_or_default());
        });
    }
    let binding: BTreeSet<_> = checks::strings(device, LISTS[0]).map(|(_, name)| name).collect();
    for (index, name) in
        checks::strings(device, LISTS[1]).filter(|(_, name)| binding.contains(name))
    {
        let detail = "bindingFailureConditions must not overlap with bindingConditions";
        errors.push(Error::invalid(&path.child(LISTS[1]).index(index), name, detail));
    }
    for [list, other] in [LISTS, [LISTS[1], LISTS[0]]] {
        if device.is_blank(list) && !device.is_blank(other) {
            let detail = format!("{list} are required to use {other}");
            errors.push(Error::invalid(&path.child(list), Shown::null(), detail));
        }
    }
}
