//! Converts a request's field and label selectors into the requirements of a SubjectAccessReview.
//!
//! An invalid selector is left out, and so is a requirement that a review cannot express. The
//! webhook is then asked about more objects than the request selects, never about fewer.

use api::json::Fields as _;
use api::selector::{Condition, Requirement};
use auth::authorize::ResourceTarget;
use serde_json::{Value, json};
use validation::label_selector;

const FIELDS: &str = "fieldSelector";
const LABELS: &str = "labelSelector";

/// Adds the selectors that have requirements to a review's `resourceAttributes`.
pub(crate) fn add(attributes: &mut Value, target: &ResourceTarget<'_>) {
    let both =
        [(FIELDS, of_fields(target.field_selector)), (LABELS, of_labels(target.label_selector))];
    for (name, requirements) in both {
        if !requirements.is_empty() {
            attributes.set(name, json!({ "requirements": requirements }));
        }
    }
}

/// Removes the empty `values` of label requirements. Match conditions can read them, but they are
/// not sent to the webhook.
pub(crate) fn drop_empty_values(attributes: &mut Value) {
    let Some(selector) = attributes.get_mut(LABELS) else { return };
    for requirement in selector.items_mut("requirements") {
        if requirement.items("values").is_empty() {
            requirement.take_member("values");
        }
    }
}

fn of_fields(selector: &str) -> Vec<Value> {
    let terms = api::field_selector::parse(selector).unwrap_or_default().into_iter();
    // A term with neither a field nor a value, such as `=`, selects everything.
    let terms = terms.filter(|term| !term.field.is_empty() || !term.value.is_empty());
    terms
        .map(|term| {
            let operator = if term.equal { "In" } else { "NotIn" };
            json!({ "key": term.field, "operator": operator, "values": [term.value] })
        })
        .collect()
}

fn of_labels(selector: &str) -> Vec<Value> {
    let mut requirements = label_selector::requirements(selector).unwrap_or_default();
    requirements.sort_by(|one, other| one.key.cmp(&other.key));
    let reviewed = |Requirement { key, condition }| {
        let (operator, values) = match condition {
            Condition::In(values) => ("In", Vec::from_iter(values)),
            Condition::NotIn(values) => ("NotIn", Vec::from_iter(values)),
            Condition::Exists => ("Exists", Vec::new()),
            Condition::DoesNotExist => ("DoesNotExist", Vec::new()),
            Condition::GreaterThan(_) | Condition::LessThan(_) | Condition::Unknown => return None,
        };
        Some(json!({ "key": key, "operator": operator, "values": values }))
    };
    requirements.into_iter().filter_map(reviewed).collect()
}
