//! The quota usage of ResourceClaims.

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;

use super::usage::Amounts;

/// The suffix that turns a DeviceClass name into a quota resource name.
const SUFFIX: &str = ".deviceclass.resource.k8s.io/devices";
/// The maximum number of devices in one claim. Allocation mode `All` is counted as this many.
const DEVICES_MAX: i64 = 32;

/// Whether a quota resource name refers to the devices of a class.
pub(super) fn matches_quota_resource(name: &str) -> bool {
    name.ends_with(SUFFIX)
}

/// The number of devices that a claim requests, by class. For a request with `firstAvailable`
/// alternatives, the largest alternative of each class is counted.
pub(super) fn usage(spec: &Value) -> Amounts {
    let mut usage = Amounts::new();
    for request in spec.member("devices").items("requests") {
        let exact = std::slice::from_ref(request.member("exactly"));
        let alternatives = request.items("firstAvailable");
        let mut largest = Amounts::new();
        for wanted in if alternatives.is_empty() { exact } else { alternatives } {
            if wanted.is_object() {
                let name = format!("{}{SUFFIX}", wanted.text("deviceClassName"));
                let most = largest.entry(name).or_insert(Quantity::ZERO);
                let wanted = devices(wanted);
                if wanted > *most {
                    *most = wanted;
                }
            }
        }
        for (name, quantity) in largest {
            let sum = usage.entry(name).or_insert(Quantity::ZERO);
            *sum = sum.plus(quantity);
        }
    }
    usage
}

fn devices(wanted: &Value) -> Quantity {
    let number = match wanted.text("allocationMode") {
        "ExactCount" => wanted.int("count").unwrap_or(0),
        "All" => DEVICES_MAX,
        _ => 0,
    };
    Quantity::of(&number.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn devices_are_summed_by_class_with_the_largest_alternative() {
        let exactly = |class: &str, mode: &str, count: i64| json!({"deviceClassName": class, "allocationMode": mode, "count": count});
        let spec = json!({"devices": {"requests": [
            {"exactly": exactly("gold", "ExactCount", 2)},
            {"exactly": exactly("gold", "All", 0)},
            {"firstAvailable": [exactly("tin", "ExactCount", 3), exactly("tin", "ExactCount", 1),
                exactly("gold", "ExactCount", 1)]},
            {"exactly": exactly("tin", "Unheard", 5)},
            {},
        ]}});
        let usage: Vec<_> =
            usage(&spec).into_iter().map(|(name, quantity)| (name, quantity.to_string())).collect();
        let expected = [("gold", "35"), ("tin", "3")]
            .map(|(class, count)| (format!("{class}{SUFFIX}"), count.to_owned()));
        assert_eq!(usage, expected);
    }
}
