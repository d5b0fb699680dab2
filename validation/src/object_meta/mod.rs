//! Validation of `ObjectMeta`. Upstream: `ValidateObjectMetaAccessor`.

mod view;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use crate::field::{Detail, Error, ErrorList, PathRef, Shown};
use crate::format::{self, Unit};
use crate::view::StringList;
use api::quote::{go_quote, is_printable};

pub use view::Metadata;
use view::{ManagedFieldsEntry, OwnerReference};

/// The limit on the total size of an object's annotation keys and values.
pub const ANNOTATIONS_BYTES_MAX: usize = 256 * 1024;

const MANAGER_BYTES_MAX: usize = 128;
const SUBRESOURCE_BYTES_MAX: usize = 256;

/// The format that a kind requires of its names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NameRule {
    /// A DNS-1123 subdomain.
    DnsSubdomain,
    /// A DNS-1123 label.
    DnsLabel,
    /// A valid URL path segment. This is the weakest rule, and names of every kind must satisfy it.
    PathSegment,
}

impl NameRule {
    fn check(self, name: &str) -> Vec<String> {
        match self {
            Self::DnsSubdomain => format::dns_subdomain(name, Unit::Characters),
            Self::DnsLabel => format::dns_label(name, Unit::Characters),
            Self::PathSegment => format::path_segment(name),
        }
    }

    fn check_prefix(self, prefix: &str) -> Vec<String> {
        match self {
            Self::PathSegment => format::path_segment_prefix(prefix),
            Self::DnsSubdomain | Self::DnsLabel => self.check(&masked(prefix)),
        }
    }
}

/// Prepares a `generateName` prefix for name validation. A prefix may end with a dash but a name
/// may not, so a trailing dash and the character before it are replaced with `a`: `web-` becomes
/// `wea` (Kubernetes' `maskTrailingDash`).
#[must_use]
pub fn masked(prefix: &str) -> String {
    if prefix.len() > 1 && prefix.ends_with('-') {
        let mut kept = prefix.len() - 2;
        while !prefix.is_char_boundary(kept) {
            kept -= 1;
        }
        return format!("{}a", &prefix[..kept]);
    }
    prefix.to_owned()
}

/// Validates an object's metadata, as Kubernetes' `ValidateObjectMetaAccessor` does.
#[must_use]
pub fn validate(metadata: &Metadata<'_>, name_rule: NameRule) -> ErrorList {
    let path = PathRef::new("metadata");
    let mut errors = validate_names(metadata, name_rule);
    if metadata.generation < 0 {
        let detail = "must be greater than or equal to 0";
        let error = Error::invalid(&path.child("generation"), metadata.generation, detail);
        errors.push(error.with_origin("minimum").covered());
    }
    validate_labels(&mut errors, metadata, &path.child("labels"));
    validate_annotations(&mut errors, metadata, &path.child("annotations"));
    validate_owners(&mut errors, metadata.owner_references, &path.child("ownerReferences"));
    validate_finalizers(&mut errors, metadata.finalizers, &path.child("finalizers"));
    validate_managed_fields(&mut errors, metadata.managed_fields, &path.child("managedFields"));
    errors
}

/// Checks that each finalizer has a domain prefix or is a standard name. Many kinds require this in
/// addition to the common metadata rules.
#[must_use]
pub fn validate_finalizer_names(metadata: &Metadata<'_>) -> ErrorList {
    let path = PathRef::new("metadata");
    let path = path.child("finalizers");
    let standard = ["kubernetes", "orphan", "foregroundDeletion"];
    let finalizers = metadata.finalizers.iter().enumerate();
    finalizers
        .filter(|(_, name)| !name.contains('/') && !standard.contains(name))
        .map(|(index, name)| {
            let detail = "name is neither a standard finalizer name nor is it fully qualified";
            Error::invalid(&path.index(index), name, detail)
        })
        .collect()
}

/// Validates a metadata update, as Kubernetes' `ValidateObjectMetaAccessorUpdate` does.
#[must_use]
pub fn validate_update(metadata: &Metadata<'_>, old: &Metadata<'_>) -> ErrorList {
    let path = PathRef::new("metadata");
    let mut errors = ErrorList::default();
    validate_new_finalizers(&mut errors, metadata, old, &path.child("finalizers"));

    let mut immutable = |field: &str, same: bool, shown: &dyn Fn() -> Shown| {
        if !same {
            let error = Error::invalid(&path.child(field), shown(), "field is immutable");
            let mut error = error.with_origin("immutable");
            error.covered = !matches!(field, "name" | "namespace");
            errors.push(error);
        }
    };

    let Metadata { name, namespace, uid, .. } = *metadata;
    immutable("name", name == old.name, &|| name.into());
    immutable("namespace", namespace == old.namespace, &|| namespace.into());
    immutable("uid", uid == old.uid, &|| Shown::json(&uid));
    let created = metadata.creation_timestamp;
    immutable("creationTimestamp", created == old.creation_timestamp, &|| Shown::json(created));
    let deleted = metadata.deletion_timestamp;
    immutable("deletionTimestamp", deleted == old.deletion_timestamp, &|| Shown::json(deleted));
    let grace = metadata.deletion_grace_period_seconds;
    let same = grace == old.deletion_grace_period_seconds;
    immutable("deletionGracePeriodSeconds", same, &|| Shown::json(grace));

    validate_labels(&mut errors, metadata, &path.child("labels"));
    validate_annotations(&mut errors, metadata, &path.child("annotations"));
    validate_owners(&mut errors, metadata.owner_references, &path.child("ownerReferences"));
    validate_managed_fields(&mut errors, metadata.managed_fields, &path.child("managedFields"));
    errors
}

/// Validates `name` and `generateName`, the only part of [`validate`] that depends on the kind.
pub(crate) fn validate_names(metadata: &Metadata<'_>, rule: NameRule) -> ErrorList {
    let path = PathRef::new("metadata");
    let mut errors = ErrorList::default();
    let prefix = metadata.generate_name;
    if !prefix.is_empty() {
        errors.push_invalid(&path.child("generateName"), prefix, rule.check_prefix(prefix));
    }
    let path = path.child("name");
    if metadata.name.is_empty() {
        errors.push(Error::required(&path, "name or generateName is required"));
        return errors;
    }
    errors.push_invalid(&path, metadata.name, rule.check(metadata.name));
    errors
}

fn validate_labels(errors: &mut ErrorList, metadata: &Metadata<'_>, path: &PathRef<'_>) {
    for (key, value) in metadata.labels.iter() {
        errors.push_invalid_key(path, (key, value), format::qualified_name(key));
        errors.push_invalid(path, value, format::label_value(value));
    }
}

fn validate_annotations(errors: &mut ErrorList, metadata: &Metadata<'_>, path: &PathRef<'_>) {
    let mut bytes = 0;
    for (key, value) in metadata.annotations.iter() {
        errors.push_invalid_key(path, (key, value), format::qualified_name(&lowercase(key)));
        bytes += key.len() + value.len();
    }
    if bytes > ANNOTATIONS_BYTES_MAX {
        errors.push(Error::too_long(path, ANNOTATIONS_BYTES_MAX));
    }
}

/// Lowercases a key, without allocating in the usual case that it is lowercase already.
fn lowercase(text: &str) -> Cow<'_, str> {
    let is_lower = text.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase());
    if is_lower { text.into() } else { text.to_lowercase().into() }
}

fn validate_owners(errors: &mut ErrorList, owners: &[Value], path: &PathRef<'_>) {
    let mut controller: Option<OwnerReference<'_>> = None;
    for (index, value) in owners.iter().enumerate() {
        // Stop once the error list is full. The error for each further controller is expensive to
        // build, because it prints the whole list of owner references.
        if errors.is_truncated() {
            break;
        }

        let owner = OwnerReference::from(value);
        validate_owner(errors, &owner, value, &path.index(index));

        if !owner.is_controller {
            continue;
        }
        match controller {
            None => controller = Some(owner),
            Some(first) => errors.push(Error::invalid(
                path,
                Shown::json(&owners),
                Detail::with_rule(
                    format!(
                        "Only one reference can have Controller set to true. Found \"true\" in \
                     references for {}/{} and {}/{}",
                        first.kind, first.name, owner.kind, owner.name
                    ),
                    "only one reference can have Controller set to true",
                ),
            )),
        }
    }
}

fn validate_owner(
    errors: &mut ErrorList,
    owner: &OwnerReference<'_>,
    value: &Value,
    path: &PathRef<'_>,
) {
    let version = owner.api_version.rsplit_once('/').map_or(owner.api_version, |(_, v)| v);
    if owner.api_version.is_empty() {
        errors.push(Error::required(&path.child("apiVersion"), "must not be empty").covered());
    } else if version.is_empty() || owner.api_version.matches('/').count() > 1 {
        errors.push(Error::invalid(
            &path.child("apiVersion"),
            owner.api_version,
            "must be <group>/<version> or <version>",
        ));
    }

    for (field, value) in [("kind", owner.kind), ("name", owner.name), ("uid", owner.uid)] {
        if value.is_empty() {
            errors.push(Error::required(&path.child(field), "must not be empty").covered());
        }
    }

    if owner.api_version == "v1" && owner.kind == "Event" {
        errors.push(Error::invalid(
            path,
            Shown::json(value),
            "/v1, Kind=Event is disallowed from being an owner",
        ));
    }
}

fn validate_finalizers(errors: &mut ErrorList, finalizers: StringList<'_>, path: &PathRef<'_>) {
    for finalizer in finalizers.iter() {
        errors.push_invalid(path, finalizer, format::qualified_name(finalizer));
    }
    if finalizers.contains("orphan") && finalizers.contains("foregroundDeletion") {
        errors.push(Error::invalid(
            path,
            Shown::json(&finalizers),
            "finalizer orphan and foregroundDeletion cannot be both set",
        ));
    }
}

fn validate_new_finalizers(
    errors: &mut ErrorList,
    metadata: &Metadata<'_>,
    old: &Metadata<'_>,
    path: &PathRef<'_>,
) {
    if old.deletion_timestamp.is_null() {
        return;
    }
    let before: BTreeSet<&str> = old.finalizers.iter().collect();
    let after: BTreeSet<&str> = metadata.finalizers.iter().collect();
    let added: Vec<String> = after.difference(&before).map(|name| go_quote(name)).collect();
    if !added.is_empty() {
        errors.push(Error::forbidden(
            path,
            format!(
                "no new finalizers can be added if the object is being deleted, found new \
                 finalizers []string{{{}}}",
                added.join(", ")
            ),
        ));
    }
}

fn validate_managed_fields(errors: &mut ErrorList, entries: &[Value], path: &PathRef<'_>) {
    for (index, entry) in entries.iter().enumerate() {
        let path = path.index(index);
        let entry = ManagedFieldsEntry::from(entry);

        match entry.operation {
            "Apply" | "Update" => {}
            "" => errors
                .push(Error::required(&path.child("operation"), "must not be empty").covered()),
            operation => errors.push(
                Error::not_supported(
                    &path.child("operation"),
                    Shown::json(&operation),
                    &["Apply", "Update"],
                )
                .covered(),
            ),
        }

        if !entry.fields_type.is_empty() && entry.fields_type != "FieldsV1" {
            errors.push(Error::invalid(
                &path.child("fieldsType"),
                entry.fields_type,
                "must be `FieldsV1`",
            ));
        }

        errors.extend(validate_field_manager(entry.name, &path.child("manager")));
        if entry.subresource.len() > SUBRESOURCE_BYTES_MAX {
            errors.push(Error::too_long(&path.child("subresource"), SUBRESOURCE_BYTES_MAX));
        }
    }
}

/// Checks a field manager name's length and characters (Kubernetes' `ValidateFieldManager`).
#[must_use]
pub fn validate_field_manager(manager: &str, path: &impl fmt::Display) -> ErrorList {
    let mut errors = ErrorList::default();
    if manager.len() > MANAGER_BYTES_MAX {
        errors.push(Error::too_long(path, MANAGER_BYTES_MAX));
    }
    for (at, character) in manager.char_indices().filter(|(_, c)| !is_printable(*c)) {
        let code = u32::from(character);
        errors.push(Error::invalid(
            path,
            manager,
            format!("invalid character U+{code:04X} (at position {at})"),
        ));
    }
    errors
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn error_messages(errors: &ErrorList) -> Vec<String> {
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn generate_name_may_end_with_a_dash() {
        let object = json!({"metadata": {"generateName": "a-", "name": "a-x"}});
        let errors = validate(&Metadata::of(&object), NameRule::DnsSubdomain);
        assert_eq!(error_messages(&errors), Vec::<String>::new());
    }

    #[test]
    fn an_object_needs_a_name() {
        let errors = validate(&Metadata::of(&json!({})), NameRule::DnsSubdomain);
        assert_eq!(
            error_messages(&errors),
            ["metadata.name: Required value: name or generateName is required"]
        );
    }

    #[test]
    fn a_second_controller_owner_reference_is_rejected() {
        let owner = |kind: &str, name: &str| json!({"apiVersion": "v1", "kind": kind, "name": name, "uid": "u", "controller": true});
        let owners = [owner("ConfigMap", "x"), owner("Deployment", "d")];
        let object = json!({"metadata": {"name": "a", "ownerReferences": owners}});
        let errors = error_messages(&validate(&Metadata::of(&object), NameRule::DnsSubdomain));
        assert_eq!(errors.len(), 1);
        assert!(
            errors[0].ends_with("in references for ConfigMap/x and Deployment/d"),
            "{errors:?}"
        );
    }

    #[test]
    fn adding_a_finalizer_during_deletion_is_rejected() {
        let deleted = "1970-01-01T00:00:00Z";
        let old = json!({"metadata": {"deletionTimestamp": deleted, "finalizers": ["a/b"]}});
        let mut new = old.clone();
        new["metadata"]["finalizers"] = json!(["a/b", "a/c"]);
        assert_eq!(
            error_messages(&validate_update(&Metadata::of(&new), &Metadata::of(&old))),
            ["metadata.finalizers: Forbidden: no new finalizers can be added if the object is \
              being deleted, found new finalizers []string{\"a/c\"}"]
        );
    }

    #[test]
    fn annotation_keys_are_lowercased() {
        assert_eq!(lowercase("example.com/a-1"), "example.com/a-1");
        assert_eq!(lowercase("EXAMPLE.com/É"), "example.com/é");
    }

    #[test]
    fn unprintable_characters_of_a_manager_are_reported_with_their_position() {
        let errors = validate_field_manager("a\u{7}b", &PathRef::new("fieldManager"));
        assert_eq!(
            error_messages(&errors),
            ["fieldManager: Invalid value: \"a\\ab\": invalid character U+0007 (at position 1)"]
        );
    }

    #[test]
    fn masking_replaces_a_trailing_dash_and_the_whole_character_before_it() {
        assert_eq!(["xy-", "xé-", "x€-", "xy", "-"].map(masked), ["xa", "xa", "xa", "xy", "-"]);
    }
}
