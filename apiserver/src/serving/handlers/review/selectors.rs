//! The selectors of an access review. Invalid parts are ignored, and reported in its status.

use std::collections::BTreeSet;

use api::field_selector::FieldSelector;
use api::json::Fields as _;
use kinds::common::format_requirement;
use serde_json::Value;
use validation::label_selector::LabelSelector;

use super::check::object_field;

/// A review's selectors in query string syntax, such as `a=b,c!=d`, which authorizers expect.
pub(super) struct SelectorStrings {
    pub(super) fields: String,
    pub(super) labels: String,
}

/// The selectors of a valid review's `resourceAttributes`.
pub(super) fn to_selector_strings(resource: &Value) -> SelectorStrings {
    let write = |name: &str, term: fn(&Value) -> Option<String>| {
        let selector = &resource[name];
        match selector.text("rawSelector") {
            "" => Vec::from_iter(selector.items("requirements").iter().filter_map(term)).join(","),
            raw => raw.to_owned(),
        }
    };
    SelectorStrings {
        fields: write("fieldSelector", field_term),
        labels: write("labelSelector", label_term),
    }
}

fn field_term(requirement: &Value) -> Option<String> {
    let key = requirement.text("key");
    // Selector syntax has no escaping for keys. So skip a key that would be parsed as an operator
    // or as several terms.
    if !is_valid_field_requirement(requirement) || key.contains([',', '=', '!', '\\']) {
        return None;
    }
    let operator = if requirement.text("operator") == "In" { "==" } else { "!=" };
    let value = requirement["values"][0].as_str()?;
    let value = value.replace('\\', r"\\").replace(',', r"\,").replace('=', r"\=");
    Some(format!("{key}{operator}{value}"))
}

/// Formats one label requirement in selector syntax. Validation has ensured that its key and values
/// need no escaping.
fn label_term(requirement: &Value) -> Option<String> {
    let key = requirement.text("key");
    let values = BTreeSet::from_iter(requirement.items("values").iter().filter_map(Value::as_str));
    format_requirement(key, requirement.text("operator"), Vec::from_iter(values)).ok()
}

/// The evaluation errors for invalid selectors.
pub(super) fn evaluation_errors(resource: &Value) -> Vec<String> {
    let fields = object_field(resource, "fieldSelector").and_then(|selector| {
        ignored_selector_wording(
            selector,
            |raw| FieldSelector::parse(raw).is_ok(),
            is_valid_field_requirement,
        )
    });
    let labels = object_field(resource, "labelSelector").and_then(|selector| {
        ignored_selector_wording(
            selector,
            |raw| LabelSelector::parse(raw).is_ok(),
            is_valid_label_requirement,
        )
    });
    [("fieldSelector", fields), ("labelSelector", labels)]
        .into_iter()
        .filter_map(|(name, how)| {
            Some(format!("spec.resourceAttributes.{name} {} due to parse error", how?))
        })
        .collect()
}

/// Returns `ignored` or `partially ignored` for an invalid selector, and `None` for a valid one.
fn ignored_selector_wording(
    selector: &Value,
    is_selector: impl Fn(&str) -> bool,
    is_requirement: impl Fn(&Value) -> bool,
) -> Option<&'static str> {
    let raw = selector.text("rawSelector");
    if !raw.is_empty() {
        return (!is_selector(raw)).then_some("ignored");
    }
    let requirements = selector["requirements"].as_array().map_or(&[][..], Vec::as_slice);
    let read = requirements.iter().filter(|requirement| is_requirement(requirement)).count();
    match read {
        read if read == requirements.len() => None,
        0 => Some("ignored"),
        _ => Some("partially ignored"),
    }
}

/// Whether a requirement is valid for a field selector, which supports only (in)equality.
fn is_valid_field_requirement(requirement: &Value) -> bool {
    let values = requirement["values"].as_array().map_or(0, Vec::len);
    matches!(requirement.text("operator"), "In" | "NotIn") && values == 1
}

fn is_valid_label_requirement(requirement: &Value) -> bool {
    matches!(requirement.text("operator"), "In" | "NotIn" | "Exists" | "DoesNotExist")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn invalid_selectors_are_reported() {
        let ignored = "spec.resourceAttributes.fieldSelector ignored due to parse error";
        let partially = ignored.replace("ignored", "partially ignored");
        let equal = json!({"key": "a", "operator": "In", "values": ["x"]});
        let either = json!({"key": "a", "operator": "In", "values": ["x", "y"]});
        for (selector, expected) in [
            (json!({"rawSelector": "a=b,c!=d"}), None),
            (json!({"rawSelector": "a=b,c"}), Some(ignored)),
            (json!({"requirements": [equal]}), None),
            (json!({"requirements": [either]}), Some(ignored)),
            (json!({"requirements": [equal, either]}), Some(partially.as_str())),
        ] {
            let told = evaluation_errors(&json!({"fieldSelector": selector}));
            assert_eq!(told, expected.into_iter().collect::<Vec<_>>(), "{selector}");
        }
        let labels = json!({"rawSelector": "a b"});
        let both = json!({"fieldSelector": {"rawSelector": "a"}, "labelSelector": labels});
        assert_eq!(evaluation_errors(&both).len(), 2);
    }
}
