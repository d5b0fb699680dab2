//! Conversion of metrics between v2 and the flat form used in `autoscaling/v1` annotations. The
//! `part` parameter is `target` for a spec metric and `current` for a status metric.

use api::json::Fields;
use serde_json::{Value, json};

/// A v1 field name and the field's path in v2. `*` stands for `target` or `current`. A v1 name
/// ending in `!` is a quantity that v1 always serializes, as `"0"` if unset. One ending in `?` is
/// serialized like that only in a status.
type FieldMapping = (&'static str, &'static str);

const NAME: FieldMapping = ("metricName", "metric.name");
const SELECTOR: FieldMapping = ("selector", "metric.selector");
const UTILIZATION: FieldMapping = ("*AverageUtilization", "*.averageUtilization");

const SOURCES: [(&str, &[FieldMapping]); 5] = [
    (
        "object",
        &[
            ("target", "describedObject"),
            NAME,
            ("*Value!", "*.value"),
            SELECTOR,
            ("averageValue", "*.averageValue"),
        ],
    ),
    ("pods", &[NAME, ("*AverageValue!", "*.averageValue"), SELECTOR]),
    ("resource", &[("name", "name"), UTILIZATION, ("*AverageValue?", "*.averageValue")]),
    (
        "containerResource",
        &[
            ("name", "name"),
            UTILIZATION,
            ("*AverageValue?", "*.averageValue"),
            ("container", "container"),
        ],
    ),
    (
        "external",
        &[
            NAME,
            ("metricSelector", "metric.selector"),
            ("*Value?", "*.value"),
            ("*AverageValue", "*.averageValue"),
        ],
    ),
];

fn flat_name(pattern: &str, part: &str) -> String {
    pattern.trim_end_matches(['!', '?']).replace('*', part)
}

pub(super) fn to_v1(metric: &Value, part: &str) -> Value {
    let mut flat = json!({"type": metric.text("type")});
    for (source, pairs) in SOURCES.into_iter().filter(|(source, _)| metric.has(source)) {
        let fields = flat.ensure(source);
        for (pattern, path) in pairs {
            let path = path.replace('*', part);
            let value =
                path.split('.').fold(metric.member(source), |value, name| value.member(name));
            if !value.is_null() {
                fields.set(&flat_name(pattern, part), value.clone());
            } else if pattern.ends_with('!') || (pattern.ends_with('?') && part == "current") {
                fields.set(&flat_name(pattern, part), "0");
            }
        }
    }
    flat
}

pub(super) fn from_v1(flat: &Value, part: &str) -> Value {
    let mut metric = json!({"type": flat.text("type")});
    for (source, pairs) in SOURCES.into_iter().filter(|(source, _)| flat.has(source)) {
        let fields = metric.ensure(source);
        if part == "target" {
            fields.set(part, json!({"type": ""}));
        }

        for (pattern, path) in pairs {
            let value = flat.member(source).member(&flat_name(pattern, part));
            if !value.is_null() {
                let path = path.replace('*', part);
                *path.split('.').fold(&mut *fields, |value, name| value.ensure(name)) =
                    value.clone();
            }
        }

        if let Some(target) = fields.present_mut("target") {
            let kind = match source {
                "object" if !target.has("averageValue") => "Value",
                "external" if target.has("value") => "Value",
                _ if target.has("averageUtilization") => "Utilization",
                _ => "AverageValue",
            };
            // An Object metric in v1 requires `targetValue`, so "0" beside an average means unset.
            if kind == "AverageValue" && target.text("value") == "0" {
                target.take_member("value");
            }
            target.set("type", kind);
        }
    }
    metric
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_round_trip() {
        let flat =
            json!({"type": "External", "external": {"metricName": "q", "targetAverageValue": "3"}});
        let nested = json!({"type": "External", "external": {"metric": {"name": "q"}, "target": {"type": "AverageValue", "averageValue": "3"}}});
        assert_eq!(to_v1(&nested, "target"), flat);
        assert_eq!(from_v1(&flat, "target"), nested);
    }

    #[test]
    fn a_status_always_has_its_average_value() {
        let nested = json!({"type": "Resource", "resource": {"name": "cpu", "current": {"averageUtilization": 5}}});
        assert_eq!(
            to_v1(&nested, "current").to_string(),
            r#"{"type":"Resource","resource":{"name":"cpu","currentAverageUtilization":5,"currentAverageValue":"0"}}"#
        );
    }
}
