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
    let name = parent.text(field);
    let path = path.child(field);
    if name.len() > POOL_BYTES_MAX {
        errors.push(Error::too_long(&path, POOL_BYTES_MAX));
    }
    for part in name.split('/') {
        checks::subdomain(errors, &path, part);
    }
}

/// Validates an attribute or capacity name: a C identifier with an optional `domain/` prefix.
pub(super) fn qualified(errors: &mut Errors, name: &str, path: &Path) {
    let has_tags = errors.features.has(Change::DeviceValidationTags);
    let empty = |detail: &'static str| {
        if has_tags { Error::invalid(path, "", detail) } else { Error::required(path, detail) }
    };

    let identifier = match name.split_once('/') {
        None if name.is_empty() && !has_tags => return errors.push(empty("name required")),
        None => name,
        Some((_, rest)) if rest.contains('/') => {
            if errors.features.has(Change::OneSlashInDeviceNames) {
                errors.push(Error::invalid(path, name, "must not contain more than one slash"));
            }
            return;
        }
        Some((domain, identifier)) => {
            if domain.is_empty() {
                errors.push(empty("the domain must not be empty"));
            } else {
                if domain.len() > DOMAIN_BYTES_MAX {
                    errors.push(Error::too_long(path, DOMAIN_BYTES_MAX));
                }
                let violations =
                    format::dns_subdomain(&domain.to_lowercase(), format::Unit::Characters);
                errors.push_invalid(path, domain, violations);
            }
            if identifier.is_empty() {
                return errors.push(empty("the name must not be empty"));
            }
            identifier
        }
    };

    if identifier.len() > IDENTIFIER_BYTES_MAX {
        errors.push(Error::too_long(path, IDENTIFIER_BYTES_MAX));
    }
    errors.push_invalid(path, identifier, format::c_identifier(identifier));
}

/// Like [`each`], but rejects duplicates. Items are compared by their `key` field, or as strings if
/// `key` is `None`. Upstream: `validateSet`.
pub(super) fn set<'a>(
    errors: &mut Errors,
    parent: &'a Value,
    path: &Path,
    (list, key, max): (&str, Option<&str>, usize),
    check: impl FnMut(&mut Errors, &'a Value, &Path),
) {
    each(errors, parent, path, (list, max), check);
    let mut seen = BTreeSet::new();
    let reported = key.filter(|_| !errors.features.has(Change::DeviceValidationTags));
    for (index, item) in checked_items(errors, parent.items(list), max).iter().enumerate() {
        let name = key.map_or(item, |key| item.member(key)).as_text();
        if !seen.insert(name) {
            let path = path.child(list).index(index);
            errors
                .push(Error::duplicate(&reported.map(|key| path.child(key)).unwrap_or(path), name));
        }
    }
}

/// Returns the items of a list that should be validated. With `DeviceValidationTags`, a list of
/// more than `max` items is skipped. Without that change, kube-apiserver validates all items, but
/// this function returns at most twice `max`: items may hold CEL expressions, so rejecting a huge
/// list would take seconds.
pub(super) fn checked_items<'a>(errors: &Errors, items: &'a [Value], max: usize) -> &'a [Value] {
    let skips = items.len() > max && errors.features.has(Change::DeviceValidationTags);
    if skips { &[] } else { &items[..items.len().min(max.saturating_mul(2))] }
}

/// The field path of an attribute or capacity. The middle of an overlong name is replaced by `...`.
pub(super) fn entry_path(map: &Path, name: &str) -> Path {
    const MAX: usize = DOMAIN_BYTES_MAX + 1 + IDENTIFIER_BYTES_MAX;
    const KEPT: usize = MAX - "...".len();
    let bytes = name.as_bytes();
    if bytes.len() <= MAX {
        return map.key(name);
    }
    let ends = [&bytes[..KEPT.div_ceil(2)], &bytes[bytes.len() - KEPT / 2..]];
    map.key(&ends.map(String::from_utf8_lossy).join("..."))
}

/// Runs `check` on the items of `list` that `checked_items` selects, and rejects a list of more
/// than `max` items.
pub(super) fn each<'a>(
    errors: &mut Errors,
    parent: &'a Value,
    path: &Path,
    (list, max): (&str, usize),
    mut check: impl FnMut(&mut Errors, &'a Value, &Path),
) {
    for (index, item) in checked_items(errors, parent.items(list), max).iter().enumerate() {
        check(errors, item, &path.child(list).index(index));
    }
    checks::at_most(errors, parent, path, list, max);
}

/// Validates `bindingConditions` and `bindingFailureConditions`: both or neither, and disjoint.
pub(super) fn binding_conditions(errors: &mut Errors, device: &Value, path: &Path) {
    const LISTS: [&str; 2] = ["bindingConditions", "bindingFailureConditions"];
    for list in LISTS {
        set(errors, device, path, (list, None, BINDING_CONDITIONS_MAX), |errors, name, path| {
            checks::qualified_name(errors, path, name.as_text());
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

#[cfg(test)]
mod tests {
    use features::{Features, Release};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_huge_list_is_rejected_without_checking_all_its_items() {
        for (release, length, expected) in [("1.34", 33, 33), ("1.34", 4000, 64), ("1.37", 33, 0)] {
            let release = Release::all().find(|each| each.to_string() == release).unwrap();
            let mut errors = Errors::new(Features::from_flag(release, []).unwrap());
            let parent = json!({"selectors": vec![0; length]});
            let mut checked = 0;
            each(&mut errors, &parent, &Path::new("spec"), ("selectors", 32), |_, _, _| {
                checked += 1;
            });
            assert_eq!((checked, errors.iter().count()), (expected, 1), "{release}");
        }
    }
}
