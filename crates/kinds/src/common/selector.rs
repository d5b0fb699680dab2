//! Validation and matching of label selectors.

use api::json::Fields;
use api::selector::Selector;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format;

use super::checks;

/// Validates a label selector, which may be absent. Upstream: `ValidateLabelSelector`.
pub(crate) fn validate(errors: &mut ErrorList, selector: &Value, path: &Path) {
    checks::labels(errors, selector, path, "matchLabels");
    for (index, requirement) in selector.items("matchExpressions").iter().enumerate() {
        validate_requirement(errors, requirement, &path.child("matchExpressions").index(index));
    }
}

/// Requires a known operator. `In` and `NotIn` need `values`; the other operators forbid them.
pub(crate) fn validate_operator(errors: &mut ErrorList, requirement: &Value, path: &Path) {
    let operator = requirement.text("operator");
    let none = requirement.is_blank("values");
    match operator {
        "In" | "NotIn" if none => errors.push(Error::required(
            &path.child("values"),
            "must be specified when `operator` is 'In' or 'NotIn'",
        )),
        "Exists" | "DoesNotExist" if !none => errors.push(Error::forbidden(
            &path.child("values"),
            "may not be specified when `operator` is 'Exists' or 'DoesNotExist'",
        )),
        "In" | "NotIn" | "Exists" | "DoesNotExist" => {}
        _ => errors.push(Error::invalid(
            &path.child("operator"),
            Shown::json(&operator),
            "not a valid selector operator",
        )),
    }
}

fn validate_requirement(errors: &mut ErrorList, requirement: &Value, path: &Path) {
    validate_operator(errors, requirement, path);
    let key = requirement.text("key");
    errors.push_invalid(&path.child("key"), key, format::qualified_name(key));
    for (index, value) in requirement.items("values").iter().enumerate() {
        let value = value.as_text();
        let path = path.child("values").index(index);
        errors.push_invalid(&path, value, format::label_value(value));
    }
}

/// Whether a selector has no requirements at all.
pub(crate) fn is_empty(selector: &Value) -> bool {
    selector.is_blank("matchLabels") && selector.is_blank("matchExpressions")
}

/// Whether a selector matches `labels`; `None` if it is invalid. An absent one matches nothing.
pub(crate) fn matches(selector: &Value, labels: &Value) -> Option<bool> {
    if selector.is_null() {
        return Some(false);
    }
    let mut errors = ErrorList::default();
    validate(&mut errors, selector, &Path::nil());
    errors.is_empty().then(|| Selector::from_json(selector).matches(labels))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn all_requirements_must_match() {
        let labels = json!({"a": "1", "b": "2"});
        let expression = |operator: &str, key: &str, values: &[&str]| {
            let requirement = json!({"key": key, "operator": operator, "values": values});
            matches(&json!({"matchLabels": {"a": "1"}, "matchExpressions": [requirement]}), &labels)
        };
        assert_eq!(expression("In", "b", &["2", "3"]), Some(true));
        assert_eq!(expression("NotIn", "b", &["2"]), Some(false));
        assert_eq!(expression("NotIn", "c", &["2"]), Some(true));
        assert_eq!(expression("Exists", "c", &[]), Some(false));
        assert_eq!(expression("DoesNotExist", "c", &[]), Some(true));
        assert_eq!(expression("Is", "c", &[]), None);
    }

    #[test]
    fn a_null_selector_matches_nothing_and_an_empty_one_everything() {
        for labels in [Value::Null, json!({"a": "1"})] {
            assert_eq!(matches(&Value::Null, &labels), Some(false));
            assert_eq!(matches(&json!({}), &labels), Some(true));
        }
    }

    #[test]
    fn values_are_required_or_forbidden_by_operator() {
        let mut errors = ErrorList::default();
        let selector = json!({"matchExpressions": [{"key": "a", "operator": "In"},
            {"key": "", "operator": "Exists", "values": ["x"]}]});
        validate(&mut errors, &selector, &Path::new("s"));
        let fields: Vec<&str> = errors.iter().map(|error| error.field.as_str()).collect();
        let expressions = ["s.matchExpressions[0].values", "s.matchExpressions[1].values"];
        assert_eq!(fields[..2], expressions);
        assert!(fields[2..].iter().all(|field| *field == "s.matchExpressions[1].key"));
    }
}
