//! Formats label selectors for Table cells, Scales and access reviews.

use api::json::Fields as _;
use serde_json::Value;

use super::cells::NONE;
use super::fields::{list, map, string, strings};

/// The selector is invalid, for example because of an unknown operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidSelector;

/// Formats a selector in query syntax, like `a=b,c in (d,e),!f`, sorted by key.
///
/// # Errors
///
/// An operator is unknown, or does not fit the number of values.
pub fn format_selector(selector: &Value) -> Result<String, InvalidSelector> {
    let labels = map(selector, "/matchLabels").into_iter().flatten();
    let mut requirements: Vec<(&str, String)> =
        labels.map(|(key, value)| (key.as_str(), format!("{key}={}", value.as_text()))).collect();
    for expression in list(selector, "/matchExpressions") {
        let key = string(expression, "/key");
        let operator = string(expression, "/operator");
        requirements
            .push((key, format_requirement(key, operator, strings(expression, "/values"))?));
    }
    requirements.sort_by_key(|(key, _)| *key);
    let terms: Vec<_> = requirements.into_iter().map(|(_, text)| text).collect();
    Ok(terms.join(","))
}

/// Formats one of `matchExpressions` in query syntax. Upstream: `Requirement.String`.
///
/// # Errors
///
/// An operator is unknown, or does not fit the number of values.
pub fn format_requirement(
    key: &str,
    operator: &str,
    mut values: Vec<&str>,
) -> Result<String, InvalidSelector> {
    values.sort_unstable();
    match (operator, values.as_slice()) {
        ("Exists", []) => Ok(key.to_owned()),
        ("DoesNotExist", []) => Ok(format!("!{key}")),
        ("In", [_, ..]) => Ok(format!("{key} in ({})", values.join(","))),
        ("NotIn", [_, ..]) => Ok(format!("{key} notin ({})", values.join(","))),
        _ => Err(InvalidSelector),
    }
}

/// The Selector cell of most kinds. Upstream: `FormatLabelSelector`.
pub(crate) fn cell(selector: Option<&Value>) -> Value {
    match selector.map_or_else(|| Ok(String::new()), format_selector) {
        Ok(text) if text.is_empty() => NONE.into(),
        Ok(text) => text.into(),
        Err(InvalidSelector) => "<error>".into(),
    }
}

/// Formats a selector as the `String` method of Go's `LabelSelector` does.
pub(crate) fn dump(selector: &Value) -> String {
    let mut labels: Vec<_> = map(selector, "/matchLabels")
        .into_iter()
        .flatten()
        .map(|(key, value)| format!("{key}: {},", value.as_text()))
        .collect();
    labels.sort();
    let expression = |expression: &Value| {
        format!(
            "LabelSelectorRequirement{{Key:{},Operator:{},Values:[{}],}},",
            string(expression, "/key"),
            string(expression, "/operator"),
            strings(expression, "/values").join(" "),
        )
    };
    let expressions: String = list(selector, "/matchExpressions").iter().map(expression).collect();
    format!(
        "&LabelSelector{{MatchLabels:map[string]string{{{}}},\
         MatchExpressions:[]LabelSelectorRequirement{{{expressions}}},}}",
        labels.concat()
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn requirements_are_sorted_by_key_and_values_too() {
        let selector = json!({
            "matchLabels": {"z": "1", "b": "2"},
            "matchExpressions": [
                {"key": "c", "operator": "In", "values": ["y", "x"]},
                {"key": "a", "operator": "DoesNotExist"},
                {"key": "d", "operator": "NotIn", "values": ["w", "v"]},
                {"key": "e", "operator": "Exists"},
            ],
        });
        assert_eq!(format_selector(&selector).unwrap(), "!a,b=2,c in (x,y),d notin (v,w),e,z=1");
    }

    #[test]
    fn an_empty_selector_shows_as_none() {
        for selector in [None, Some(json!(null)), Some(json!({})), Some(json!({"matchLabels": {}}))]
        {
            assert_eq!(cell(selector.as_ref()), "<none>", "{selector:?}");
        }
    }

    #[test]
    fn a_selector_with_an_operator_that_does_not_exist_is_an_error() {
        for expression in [
            json!({"key": "a", "operator": "Like", "values": ["b"]}),
            json!({"key": "a", "operator": "In"}),
            json!({"key": "a", "operator": "Exists", "values": ["b"]}),
        ] {
            let selector = json!({"matchExpressions": [expression]});
            assert_eq!(cell(Some(&selector)), "<error>", "{selector}");
        }
    }

    #[test]
    fn selectors_are_formatted_like_gos_string_method() {
        let selector = json!({
            "matchLabels": {"b": "2", "a": "1"},
            "matchExpressions": [{"key": "c", "operator": "In", "values": ["y", "x"]}],
        });
        assert_eq!(
            dump(&selector),
            "&LabelSelector{MatchLabels:map[string]string{a: 1,b: 2,},MatchExpressions:\
             []LabelSelectorRequirement{LabelSelectorRequirement{Key:c,Operator:In,\
             Values:[y x],},},}"
        );
    }
}
