//! Rewords validation errors for earlier Kubernetes releases that reject the same input with a
//! different message.

use api::json::Fields as _;
use api::quote::go_quote;
use crds::schema::EMBEDDED_METADATA;
use features::{Change, Release};
use patch::go_text;
use serde_json::Value;
use validation::field::{Error, ErrorList, ErrorType, Shown};

/// Reworded error details, as (change, prefix with the change, prefix in earlier releases).
#[rustfmt::skip]
const DETAILS: &[(Change, &str, &str)] = &[
    (Change::LabelKeyWording, "a valid label key must", "a qualified name must"),
    (Change::LabelKeyWording, "must be no more than 63 bytes", "must be no more than 63 characters"),
    (Change::LabelKeyWording, "name part must be no more than 63 bytes", "name part must be no more than 63 characters"),
    (Change::LabelKeyWording, "prefix part must be no more than 253 bytes", "prefix part must be no more than 253 characters"),
    (Change::ResizePolicyRules, "must be 'NotRequired' when pod ", "must be 'NotRequired' when "),
];

/// Errors whose detail starts with the field's name in Kubernetes 1.33, as (end of the field path,
/// detail without the name).
const DETAILS_WITH_FIELD_NAME: &[(&str, &str)] = &[
    ("ownerReferences.kind", "must not be empty"),
    ("ownerReferences.name", "must not be empty"),
    ("ownerReferences.uid", "must not be empty"),
    ("].message", "must be non-empty if specified"),
    ("].message", "must not contain line breaks"),
    ("].fieldPath", "must be non-empty if specified"),
    ("].fieldPath", "must not contain line breaks"),
    ("].fieldPath", "must be a valid path"),
    (".selectableFields", "may only be set when validations.schema is included"),
    (".selectableFields", "may only be set when `version.schema.openAPIV3Schema` is not included"),
];

/// Path suffixes of the metadata and CRD fields that Kubernetes 1.33 prints as a Go `[]string`.
const STRING_LISTS: [&str; 4] = [
    "metadata.finalizers",
    ".x-kubernetes-list-map-keys",
    ".conversionReviewVersions",
    "status.storedVersions",
];

/// Rewrites errors from the wording of the latest Kubernetes release to the wording of `release`.
#[must_use]
pub fn reword(errors: ErrorList, release: Release) -> ErrorList {
    errors.into_iter().map(|error| reworded(error, release)).collect()
}

fn reworded(mut error: Error, release: Release) -> Error {
    for (_, now, before) in DETAILS.iter().filter(|(change, ..)| !release.has(*change)) {
        if error.detail.starts_with(now) {
            error.detail.replace_range(..now.len(), before);
        }
    }

    if !release.has(Change::OwnerReferenceIndex)
        && let Some((parent, rest)) = error.field.split_once("metadata.ownerReferences[")
        && let Some((_, field)) = rest.split_once(']')
    {
        error.field = format!("{parent}metadata.ownerReferences{field}");
        if error.field.ends_with(".apiVersion") {
            "version must not be empty".clone_into(&mut error.detail);
        }
        if error.error_type == ErrorType::Required {
            error = Error::invalid(&error.field, "", error.detail);
        }
    }

    if !release.has(Change::JsonErrorValues) {
        detail_of_1_33(&mut error);
        if let Some(value) = typed_value_of_1_33(&error) {
            error.value = Shown::plain(value);
        }
    }
    error
}

/// Like [`reword`], for an error from a custom resource's schema. The detail may be a message that
/// the CRD's author wrote, so the general rewording applies only to errors in embedded metadata.
#[must_use]
pub fn reword_custom(error: Error, release: Release) -> Error {
    let is_of_metadata = error.origin == EMBEDDED_METADATA;
    let mut error = if is_of_metadata { reworded(error, release) } else { error };
    if !release.has(Change::JsonErrorValues) {
        add_plural(&mut error);
        if !error.field.ends_with("metadata.ownerReferences")
            && let Some(value) = untyped_value_of_1_33(&error)
        {
            error.value = Shown::plain(value);
        }
    }
    error
}

fn detail_of_1_33(error: &mut Error) {
    add_plural(error);
    let is_named =
        |(path, detail): &(&str, &str)| error.field.ends_with(path) && error.detail == *detail;
    if DETAILS_WITH_FIELD_NAME.iter().any(is_named) {
        let name = error.field.rsplit('.').next().unwrap_or_default();
        error.detail = format!("{name} {}", error.detail.replace('`', ""));
    } else if error.field.ends_with("].schema.openAPIV3Schema") && error.detail.is_empty() {
        "schemas are required".clone_into(&mut error.detail);
    } else if is_missing_in_condition(error) {
        "must be set".clone_into(&mut error.detail);
    }
}

fn is_missing_in_condition(error: &Error) -> bool {
    error.error_type == ErrorType::Required
        && error.field.contains(".conditions[")
        && ["].lastTransitionTime", "].reason"].iter().any(|end| error.field.ends_with(end))
}

/// Kubernetes 1.33 writes `1 bytes` and `1 items` in size errors.
fn add_plural(error: &mut Error) {
    let is_of_size = matches!(error.error_type, ErrorType::TooLong | ErrorType::TooMany);
    if is_of_size && [" 1 byte", " 1 item"].iter().any(|one| error.detail.ends_with(one)) {
        error.detail.push('s');
    }
}

/// The error's invalid value, if it is a JSON object, an array or `null`.
fn composite_value(error: &Error) -> Option<Value> {
    let text = error.value.text();
    text.starts_with(['{', '[', 'n']).then(|| api::json::parse(text.as_bytes()))?
}

/// Formats an invalid value from a custom resource in Go syntax, as Kubernetes 1.33 does.
fn untyped_value_of_1_33(error: &Error) -> Option<String> {
    let value = composite_value(error)?;
    Some(if value.is_null() { go_quote("null") } else { go_text::syntax(&value) })
}

/// Formats an invalid value from metadata or a CRD in Go syntax, as Kubernetes 1.33 does. Returns
/// `None`, which keeps the JSON, for other structs and for values that Go would print with memory
/// addresses.
fn typed_value_of_1_33(error: &Error) -> Option<String> {
    let is_in_schema = error.field.contains(".openAPIV3Schema.");
    if is_in_schema && error.field.contains("].default") {
        return untyped_value_of_1_33(error);
    }

    match composite_value(error)? {
        Value::Array(items) if STRING_LISTS.iter().any(|path| error.field.ends_with(path)) => {
            let items: Vec<String> = items.iter().map(go_text::syntax).collect();
            Some(format!("[]string{{{}}}", items.join(", ")))
        }
        rule if is_in_schema
            && rule.has("Rule")
            && !rule.has("Reason")
            && !rule.has("OptionalOldSelf") =>
        {
            let [text, message, expression, path] =
                ["Rule", "Message", "MessageExpression", "FieldPath"]
                    .map(|name| go_quote(rule.text(name)));
            Some(format!(
                "apiextensions.ValidationRule{{Rule:{text}, Message:{message}, \
                 MessageExpression:{expression}, Reason:(*apiextensions.FieldValueErrorReason)(nil), \
                 FieldPath:{path}, OptionalOldSelf:(*bool)(nil)}}"
            ))
        }
        _ => None,
    }
}
