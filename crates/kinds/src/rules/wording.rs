//! The errors that earlier releases word differently, for the same verdict.

use api::json::Fields as _;
use api::quote::go_quote;
use custom::internal::EMBEDDED_METADATA;
use features::{Change, Release};
use patch::go_text;
use serde_json::Value;
use validation::field::{Error, ErrorList, ErrorType, Shown};
use validation::internal::shown_text;

/// A change, the start of a detail with it, and that start without it.
#[rustfmt::skip]
const DETAILS: &[(Change, &str, &str)] = &[
    (Change::LabelKeyWording, "a valid label key must", "a qualified name must"),
    (Change::LabelKeyWording, "must be no more than 63 bytes", "must be no more than 63 characters"),
    (Change::LabelKeyWording, "name part must be no more than 63 bytes", "name part must be no more than 63 characters"),
    (Change::LabelKeyWording, "prefix part must be no more than 253 bytes", "prefix part must be no more than 253 characters"),
    (Change::ResizePolicyRules, "must be 'NotRequired' when pod ", "must be 'NotRequired' when "),
];

/// The fields that 1.33 names again at the start of these details: the end of a path, and of a detail.
const NAMED_AGAIN: &[(&str, &str)] = &[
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

/// The ends of the paths whose values are `[]string` in Go.
const STRING_LISTS: [&str; 4] = [
    "metadata.finalizers",
    ".x-kubernetes-list-map-keys",
    ".conversionReviewVersions",
    "status.storedVersions",
];

/// Rewrites the latest release's errors in the words of an earlier one.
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

/// Like [`reword`], for an error that the schema of a custom resource gave. A detail may be the message
/// of the CRD's author, and stays as it is.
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
    if NAMED_AGAIN.iter().any(is_named) {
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

/// 1.33 says `1 bytes` and `1 items`.
fn add_plural(error: &mut Error) {
    let is_of_size = matches!(error.error_type, ErrorType::TooLong | ErrorType::TooMany);
    if is_of_size && [" 1 byte", " 1 item"].iter().any(|one| error.detail.ends_with(one)) {
        error.detail.push('s');
    }
}

/// The bad value, unless it is a scalar or no JSON.
fn composite_value(error: &Error) -> Option<Value> {
    let text = shown_text(&error.value);
    text.starts_with(['{', '[', 'n']).then(|| api::json::parse(text.as_bytes()))?
}

/// A value of a custom resource in Go's syntax.
fn untyped_value_of_1_33(error: &Error) -> Option<String> {
    let value = composite_value(error)?;
    Some(if value.is_null() { go_quote("null") } else { go_text::syntax(&value) })
}

/// A value of metadata or of a CRD in Go's syntax. Other structs stay JSON, and so do those that Go would
/// show with memory addresses.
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
