//! Rounds quantities in resource lists up to thousandths. Upstream: `SetDefaults_ResourceList`.

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;

/// Rounds the resource lists in the named fields of `parent`.
pub(crate) fn round(parent: &mut Value, lists: &[&str]) {
    for list in lists {
        let Some(Value::Object(quantities)) = parent.present_mut(list) else { continue };
        // Only a quantity with a decimal point, an `n` or `u` suffix or a negative exponent can be
        // finer than a thousandth, so the others are not parsed.
        let may_be_finer = |quantity: &&mut Value| {
            quantity.as_str().is_some_and(|text| text.contains(['.', 'n', 'u', '-']))
        };
        for quantity in quantities.values_mut().filter(may_be_finer) {
            let exact = Quantity::of(quantity);
            if !exact.rounded_to_millis().equals(exact) {
                *quantity = exact.rounded_to_millis().to_string().into();
            }
        }
    }
}

/// Rounds the `resources` of a container, pod or claim.
pub(crate) fn round_resources(parent: &mut Value) {
    if let Some(resources) = parent.present_mut("resources") {
        round(resources, &["limits", "requests"]);
    }
}
