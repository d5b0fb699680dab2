//! ResourceQuota: what claims of devices count.

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;

use super::usage::Amounts;

/// The end of a quota's name for the devices of a class.
const SUFFIX: &str = ".deviceclass.resource.k8s.io/devices";
/// How many devices can be allocated for one claim: as many count where all that match are wanted.
const DEVICES_MAX: i64 = 32;

/// Whether a quota's name is about the devices of a class.
pub(super) fn is_named(name: &str) -> bool {
    name.ends_with(SUFFIX)
}

/// How many devices of each class a claim asks for; of alternatives as many as the largest.
pub(super) fn usage(spec: &Value) -> Amounts {
    let mut usage = Amounts::new();
    for request in spec.member("devices").items("requests") {
        let exact = std::slice::from_ref(request.member("exactly"));
        let alternatives = request.items("firstAvailable");
        let mut largest = Amounts::new();
        for asked in if alternatives.is_empty() { exact } else { alternatives } {
            if asked.is_object() {
                let name = format!("{}{SUFFIX}", asked.text("deviceClassName"));
                let most = largest.entry(name).or_insert(Quantity::ZERO);
                let asked = devices(asked);
                if asked > *most {
                    *most = asked;
                }
            }
        }
        for (name, amount) in largest {
            let sum = usage.entry(name).or_insert(Quantity::ZERO);
            *sum = sum.plus(amount);
        }
    }
    usage
}

fn devices(asked: &Value) -> Quantity {
    let number = match asked.text("allocationMode") {
        "ExactCount" => asked.int("count").unwrap_or(0),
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
    fn devices_count_by_their_class_and_alternatives_once() {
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
            usage(&spec).into_iter().map(|(name, amount)| (name, amount.to_string())).collect();
        let expected = [("gold", "35"), ("tin", "3")]
            .map(|(class, count)| (format!("{class}{SUFFIX}"), count.to_owned()));
        assert_eq!(usage, expected);
    }
}
