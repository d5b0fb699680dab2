//! Label selectors, and matching labels against them.
//!
//! The meaning of an absent selector depends on the field: a webhook's absent `objectSelector`
//! matches everything, but a `PodDisruptionBudget`'s absent `selector` matches nothing. Here `null`
//! matches everything, so callers that need the other meaning must check for `null` themselves.

use std::collections::{BTreeMap, BTreeSet};

use crate::json::Fields as _;

use serde_json::Value;

/// The labels of an object.
pub trait Labels {
    /// The value of the label `key`.
    fn label(&self, key: &str) -> Option<&str>;
}

impl Labels for BTreeMap<String, String> {
    fn label(&self, key: &str) -> Option<&str> {
        self.get(key).map(String::as_str)
    }
}

/// The value of `metadata.labels`; `null` has no labels.
impl Labels for Value {
    fn label(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_str()
    }
}

/// Requirements that must all hold. An empty selector matches everything.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selector(Vec<Requirement>);

/// A condition on one label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requirement {
    /// The key of the label.
    pub key: String,
    /// The condition on its value.
    pub condition: Condition,
}

/// An operator with its values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    /// The label is present.
    Exists,
    /// The label is absent.
    DoesNotExist,
    /// The label has one of these values.
    In(BTreeSet<String>),
    /// The label is absent or has none of these values.
    NotIn(BTreeSet<String>),
    /// The label is an integer above this bound. Selector strings and node selectors have this
    /// operator, but a `LabelSelector` does not.
    GreaterThan(i64),
    /// The label is an integer below this bound. Selector strings and node selectors have this
    /// operator, but a `LabelSelector` does not.
    LessThan(i64),
    /// An unknown operator. It matches nothing, since Kubernetes fails to convert such a selector.
    Unknown,
}

impl Selector {
    /// Reads a `LabelSelector` without validating it. `null` reads as the empty selector.
    #[must_use]
    pub fn from_json(selector: &Value) -> Self {
        let labels = selector["matchLabels"].as_object().into_iter().flatten();
        let labels = labels.map(|(key, value)| Requirement::new(key, "In", [value.as_text()]));

        let expressions = selector["matchExpressions"].as_array().into_iter().flatten();
        let expressions = expressions.map(|expression| {
            let values = expression.items("values").iter().map(Value::as_text);
            Requirement::new(expression.text("key"), expression.text("operator"), values)
        });

        labels.chain(expressions).collect()
    }

    /// Whether there are no requirements.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The requirements.
    #[must_use]
    pub fn requirements(&self) -> &[Requirement] {
        &self.0
    }

    /// The key and value of each requirement that allows exactly one value.
    pub fn required_values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter_map(|Requirement { key, condition }| match condition {
            Condition::In(values) if values.len() == 1 => Some((&**key, &**values.first()?)),
            _ => None,
        })
    }

    /// Whether an object with these labels matches.
    #[must_use]
    pub fn matches(&self, labels: &impl Labels) -> bool {
        self.0.iter().all(|Requirement { key, condition }| condition.holds(labels.label(key)))
    }
}

impl FromIterator<Requirement> for Selector {
    fn from_iter<I: IntoIterator<Item = Requirement>>(requirements: I) -> Self {
        Self(requirements.into_iter().collect())
    }
}

impl Requirement {
    /// Converts the fields of a `LabelSelectorRequirement`.
    pub fn new(key: &str, operator: &str, values: impl IntoIterator<Item: Into<String>>) -> Self {
        let values = values.into_iter().map(Into::into);
        let condition = match operator {
            "In" => Condition::In(values.collect()),
            "NotIn" => Condition::NotIn(values.collect()),
            "Exists" => Condition::Exists,
            "DoesNotExist" => Condition::DoesNotExist,
            _ => Condition::Unknown,
        };
        Self { key: key.to_owned(), condition }
    }
}

impl Condition {
    /// Whether a label with this value meets the condition; `None` stands for an absent label.
    #[must_use]
    pub fn holds(&self, value: Option<&str>) -> bool {
        let number = || value.and_then(|value| value.parse::<i64>().ok());
        match self {
            Self::Exists => value.is_some(),
            Self::DoesNotExist => value.is_none(),
            Self::In(values) => value.is_some_and(|value| values.contains(value)),
            Self::NotIn(values) => value.is_none_or(|value| !values.contains(value)),
            Self::GreaterThan(bound) => number().is_some_and(|number| number > *bound),
            Self::LessThan(bound) => number().is_some_and(|number| number < *bound),
            Self::Unknown => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn expression(key: &str, operator: &str, values: &[&str]) -> Value {
        json!({ "matchExpressions": [{ "key": key, "operator": operator, "values": values }] })
    }

    #[test]
    fn all_requirements_must_hold() {
        let labels = json!({ "a": "1", "b": "2" });
        for (selector, expected) in [
            (json!({ "matchLabels": { "a": "1", "b": "2" } }), true),
            (json!({ "matchLabels": { "a": "1", "b": "3" } }), false),
            (json!({ "matchLabels": { "c": "" } }), false),
            (expression("a", "In", &["0", "1"]), true),
            (expression("c", "In", &["1"]), false),
            (expression("a", "NotIn", &["1"]), false),
            (expression("c", "NotIn", &["1"]), true),
            (expression("a", "Exists", &[]), true),
            (expression("c", "Exists", &[]), false),
            (expression("c", "DoesNotExist", &[]), true),
            (expression("a", "DoesNotExist", &[]), false),
        ] {
            assert_eq!(Selector::from_json(&selector).matches(&labels), expected, "{selector}");
        }
        assert!(!Selector::from_json(&expression("a", "Exists", &[])).matches(&Value::Null));
    }

    #[test]
    fn null_and_empty_selectors_match_everything() {
        for json in [Value::Null, json!({}), json!({ "matchLabels": {}, "matchExpressions": [] })] {
            let selector = Selector::from_json(&json);
            assert!(selector.is_empty(), "{json}");
            assert!(selector.matches(&Value::Null) && selector.matches(&json!({ "a": "1" })));
        }
    }

    #[test]
    fn an_unknown_operator_matches_nothing() {
        for operator in ["", "in", "Gt"] {
            let selector = Selector::from_json(&expression("a", operator, &["1"]));
            assert!(!selector.is_empty(), "{operator}");
            for labels in [Value::Null, json!({ "a": "1" }), json!({ "a": "2" })] {
                assert!(!selector.matches(&labels), "{operator} {labels}");
            }
        }
    }
}
