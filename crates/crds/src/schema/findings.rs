//! Runs the stages of a custom resource's validation in kube-apiserver's order.

use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, ErrorType, Path, Shown};

use super::{RULES_SKIPPED, Schema, embedded, lists, validate, validate_subschema};

/// The result of validating an object.
#[derive(Debug, Default)]
pub struct Findings {
    /// Why the object is rejected.
    pub errors: ErrorList,
    /// The CEL rule failures in unchanged values, which become warnings.
    pub tolerated: ErrorList,
}

/// Returns the results of both [`Schema::validate_after`] and [`Schema::tolerated`], running the
/// CEL rules only once.
#[must_use]
pub fn check_object(
    schema: &Schema,
    mut errors: ErrorList,
    object: &Value,
    old: Option<&Value>,
) -> Findings {
    errors.extend(validate::validate(schema.root(), object, old));
    errors.extend(embedded::validate(schema.root(), object, &Path::nil(), false));
    finish(schema, errors, object, old)
}

/// Returns the results of both [`Schema::validate_status`] and [`Schema::tolerated`], running the
/// CEL rules only once.
#[must_use]
pub fn check_status(schema: &Schema, object: &Value, old: &Value) -> Findings {
    let status = schema.root().property("status").zip(object.get("status"));
    let errors = status.map(|(node, status)| {
        // A missing status counts as `null`, so ratcheting lets an apply of `null` pass.
        validate_subschema(node, status, Some(&old["status"]), &Path::new("status"))
    });
    finish(schema, errors.unwrap_or_default(), object, Some(old))
}

/// Appends the errors from list uniqueness and CEL rules.
fn finish(schema: &Schema, mut errors: ErrorList, object: &Value, old: Option<&Value>) -> Findings {
    let in_lists = lists::validate(schema.root(), object);
    let was_invalid = || old.is_some_and(|old| !lists::validate(schema.root(), old).is_empty());
    if !in_lists.is_empty() && !was_invalid() {
        errors.extend(in_lists);
    }

    let mut tolerated = ErrorList::default();
    match schema.source.rules() {
        Ok(None) => {}
        Ok(Some(_)) if errors.iter().any(blocks_rules) => {
            errors.push(Error::invalid(&Path::nil(), Shown::null(), RULES_SKIPPED));
        }
        Ok(Some(rules)) => {
            let found = rules.validate(schema.root(), object, old);
            errors.extend(found.errors);
            tolerated = found.tolerated;
        }
        Err(error) => {
            // The rule's source is not at hand, so judge what the error quotes of it.
            let text = format!("rule compile error: {error}");
            let detail = Detail::of_compile_error(&text, text.clone());
            errors.push(Error::invalid(&Path::nil(), Shown::omitted(), detail));
        }
    }
    Findings { errors, tolerated }
}

/// Whether an error causes the CEL rules to be skipped, as in Kubernetes' `hasBlockingErr`. Rules
/// assume the declared types and sizes, so they would only repeat the error less clearly.
fn blocks_rules(error: &Error) -> bool {
    matches!(
        error.error_type,
        ErrorType::NotSupported
            | ErrorType::Required
            | ErrorType::TooLong
            | ErrorType::TooMany
            | ErrorType::TypeInvalid
    )
}
