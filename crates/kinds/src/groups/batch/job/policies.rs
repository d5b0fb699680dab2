//! Validation of a Job's `podFailurePolicy` and `successPolicy`.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Error, Path, Shown};
use validation::format;

use super::indexes;
use crate::common::Errors;
use crate::common::checks;

const ACTIONS: [&str; 4] = ["Count", "FailIndex", "FailJob", "Ignore"];
const OPERATORS: [&str; 2] = ["In", "NotIn"];
const STATUSES: [&str; 3] = ["False", "True", "Unknown"];
const RULES_MAX: usize = 20;
const CODES_MAX: usize = 255;
const PATTERNS_MAX: usize = 20;

pub(super) fn validate(errors: &mut Errors, spec: &Value, path: &Path) {
    if spec.has("podFailurePolicy") {
        validate_failure(errors, spec, &path.child("podFailurePolicy").child("rules"));
    }
    let success = spec.member("successPolicy");
    let path = path.child("successPolicy");
    if success.is_null() {
        return;
    }
    if spec.text("completionMode") == "Indexed" {
        validate_success(errors, spec, &path.child("rules"));
    } else {
        // kube-apiserver prints the bad value with Go field names.
        let rules = success.items("rules").iter().map(|rule| {
            json!({"SucceededIndexes": rule.member("succeededIndexes"),
                "SucceededCount": rule.member("succeededCount")})
        });
        let rules = success.has("rules").then(|| rules.collect::<Vec<Value>>());
        let shown = Shown::json(&json!({ "Rules": rules }));
        errors.push(Error::invalid(&path, shown, "requires indexed completion mode"));
    }
}

fn validate_failure(errors: &mut Errors, spec: &Value, path: &Path) {
    let rules = spec.member("podFailurePolicy").items("rules");
    if rules.len() > RULES_MAX {
        errors.push(Error::too_many(path, rules.len(), RULES_MAX));
    }
    for (index, rule) in rules.iter().enumerate() {
        validate_failure_rule(errors, rule, spec, &path.index(index));
    }
}

fn validate_failure_rule(errors: &mut Errors, rule: &Value, spec: &Value, path: &Path) {
    required_one_of(errors, rule, path, "action", &ACTIONS);
    if rule.text("action") == "FailIndex" && !spec.has("backoffLimitPerIndex") {
        let detail = "requires the backoffLimitPerIndex to be set";
        errors.push(Error::invalid(&path.child("action"), "FailIndex", detail));
    }

    let codes = rule.member("onExitCodes");
    let conditions = rule.items("onPodConditions");
    if !codes.is_null() {
        validate_codes(errors, codes, spec, &path.child("onExitCodes"));
    }

    let conditions_path = path.child("onPodConditions");
    if conditions.len() > PATTERNS_MAX {
        errors.push(Error::too_many(&conditions_path, conditions.len(), PATTERNS_MAX));
    }
    for (index, pattern) in conditions.iter().enumerate() {
        let path = conditions_path.index(index);
        let kind = pattern.text("type");
        errors.push_invalid(&path.child("type"), kind, format::qualified_name(kind));
        required_one_of(errors, pattern, &path, "status", &STATUSES);
    }

    let detail = match (codes.is_null(), conditions.is_empty()) {
        (false, false) => "specifying both OnExitCodes and OnPodConditions is not supported",
        (true, true) => "specifying one of OnExitCodes and OnPodConditions is required",
        _ => return,
    };
    errors.push(Error::invalid(path, Shown::omitted(), detail));
}

/// Requires `field` to be one of `known`. The error for a missing value also lists them.
fn required_one_of(errors: &mut Errors, parent: &Value, path: &Path, field: &str, known: &[&str]) {
    if parent.is_blank(field) {
        let listed: Vec<String> = known.iter().map(|each| format!("{each:?}")).collect();
        let detail = format!("valid values: [{}]", listed.join(" "));
        errors.push(Error::required(&path.child(field), detail));
    } else {
        checks::one_of_if_any(errors, parent, path, field, known);
    }
}

fn validate_codes(errors: &mut Errors, codes: &Value, spec: &Value, path: &Path) {
    required_one_of(errors, codes, path, "operator", &OPERATORS);

    let template = spec.member("template").member("spec");
    let lists = ["containers", "initContainers"];
    let mut containers = lists.into_iter().flat_map(|list| template.items(list));
    let name = codes.text("containerName");
    if codes.has("containerName") && !containers.any(|container| container.text("name") == name) {
        let detail = "must be one of the container or initContainer names in the pod template";
        errors.push(Error::invalid(&path.child("containerName"), name, detail));
    }

    let values = codes.items("values");
    let path = path.child("values");
    if values.is_empty() {
        let shown = Shown::json(codes.member("values"));
        errors.push(Error::invalid(&path, shown, "at least one value is required"));
    } else if values.len() > CODES_MAX {
        errors.push(Error::too_many(&path, values.len(), CODES_MAX));
    }

    let numbers: Vec<i64> = values.iter().filter_map(Value::as_i64).collect();
    let mut seen = BTreeSet::new();
    for (index, number) in numbers.iter().enumerate() {
        let path = path.index(index);
        if codes.text("operator") == "In" && *number == 0 {
            errors.push(Error::invalid(&path, *number, "must not be 0 for the In operator"));
        }
        if !seen.insert(number) {
            errors.push(Error::duplicate(&path, *number));
        }
    }
    if !numbers.is_sorted() {
        errors.push(Error::invalid(&path, Shown::json(&values), "must be ordered"));
    }
}

fn validate_success(errors: &mut Errors, spec: &Value, path: &Path) {
    let rules = spec.member("successPolicy").items("rules");
    if rules.is_empty() {
        let detail = "at least one rules must be specified when the successPolicy is specified";
        errors.push(Error::required(path, detail));
    }
    if rules.len() > RULES_MAX {
        errors.push(Error::too_many(path, rules.len(), RULES_MAX));
    }

    for (index, rule) in rules.iter().enumerate() {
        let path = path.index(index);
        if !rule.has("succeededCount") && !rule.has("succeededIndexes") {
            let detail = "at least one of succeededCount or succeededIndexes must be specified";
            errors.push(Error::required(&path, detail));
        }

        let completions = spec.int("completions").unwrap_or(0);
        let mut limits = vec![(completions, "specified completions")];
        if let Some(text) = rule.member("succeededIndexes").as_str() {
            let intervals = indexes::intervals(text, completions).unwrap_or_else(|why| {
                let detail = format!("error parsing succeededIndexes: {why}");
                errors.push(Error::invalid(&path.child("succeededIndexes"), text, detail));
                Vec::new()
            });
            let count = intervals.iter().map(|(first, last)| last - first + 1).sum();
            limits.push((count, "indexes in the specified succeededIndexes field"));
        }

        checks::not_negative(errors, rule, &path, &["succeededCount"]);
        for (max, of) in limits {
            if let Some(count) = rule.int("succeededCount").filter(|count| *count > max) {
                let detail = format!("must be less than or equal to {max} (the number of {of})");
                errors.push(Error::invalid(&path.child("succeededCount"), count, detail));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::messages;

    #[test]
    fn invalid_failure_and_success_policies_are_rejected() {
        let spec = json!({"podFailurePolicy": {"rules": [{}, {"action": "Ignore",
            "onExitCodes": {"operator": "In", "values": [2, 0]}}]}, "successPolicy": {}});
        let texts = messages(|errors| validate(errors, &spec, &Path::new("s")));
        assert_eq!(
            texts,
            [
                "s.podFailurePolicy.rules[0].action: Required value: valid values: [\"Count\" \
                 \"FailIndex\" \"FailJob\" \"Ignore\"]",
                "s.podFailurePolicy.rules[0]: Invalid value: specifying one of OnExitCodes and \
                 OnPodConditions is required",
                "s.podFailurePolicy.rules[1].onExitCodes.values[1]: Invalid value: 0: must not be 0 \
                 for the In operator",
                "s.podFailurePolicy.rules[1].onExitCodes.values: Invalid value: [2,0]: must be \
                 ordered",
                "s.successPolicy: Invalid value: {\"Rules\":null}: requires indexed completion mode",
            ]
        );
    }
}
