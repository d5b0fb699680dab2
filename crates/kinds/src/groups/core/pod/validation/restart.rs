//! Validation of a container's restart policy, restart rules and resize policy.

use std::collections::BTreeSet;

use api::json::Fields;
use features::{Change, Gate};
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use crate::common::Errors;
use crate::common::checks;

const POLICIES: [&str; 3] = ["Always", "Never", "OnFailure"];
const ACTIONS: [&str; 2] = ["Restart", "RestartAllContainers"];
const OPERATORS: [&str; 2] = ["In", "NotIn"];
const RULES_MAX: usize = 20;
const CODES_MAX: usize = 255;

/// Validates a container's `resizePolicy`. `pod_policy` is the pod's `restartPolicy`.
/// Upstream: `validateResizePolicy`.
pub(super) fn validate_resizing(
    errors: &mut Errors,
    container: &Value,
    path: &Path,
    pod_policy: &str,
) {
    let mut seen = BTreeSet::new();
    for (index, policy) in container.items("resizePolicy").iter().enumerate() {
        let resource = policy.text("resourceName");
        let restart = policy.text("restartPolicy");
        if !seen.insert(resource) {
            errors.push(Error::duplicate(&path.index(index), resource));
        }
        one_of(errors, path, resource, &["cpu", "memory"]);
        one_of(errors, path, restart, &["NotRequired", "RestartContainer"]);
        if pod_policy == "Never" && restart != "NotRequired" {
            let detail = "must be 'NotRequired' when pod `restartPolicy` is 'Never'";
            errors.push(Error::invalid(path, restart, detail));
        }
    }
}

/// Requires `text` to be one of `supported`. Errors are reported at `path` itself, because
/// kube-apiserver omits the resize policy's index and field name.
fn one_of(errors: &mut Errors, path: &Path, text: &str, supported: &[&str]) {
    if text.is_empty() {
        errors.push(Error::required(path, ""));
    } else if !supported.contains(&text) {
        errors.push(Error::not_supported(path, Shown::json(&text), supported));
    }
}

/// Validates `restartPolicy` and `restartPolicyRules` of a regular or init container.
pub(super) fn validate(errors: &mut Errors, container: &Value, path: &Path, regular: bool) {
    let rules = container.items("restartPolicyRules");
    let features = errors.features;
    if !features.on(Gate::ContainerRestartRules) {
        if !regular {
            checks::one_of_if_any(errors, container, path, "restartPolicy", &["Always"]);
        } else if container.has("restartPolicy") {
            errors.push(Error::forbidden(
                &path.child("restartPolicy"),
                "may not be set for non-init containers",
            ));
        }
        return;
    }

    let restarts_all = features.on(Gate::RestartAllContainersOnContainerExits);
    let actions = if restarts_all { &ACTIONS } else { &ACTIONS[..1] };
    if !regular && !restarts_all && !rules.is_empty() && container.text("restartPolicy") == "Always"
    {
        let detail =
            "restartPolicyRules are not allowed for init containers with restart policy Always";
        return errors.push(Error::forbidden(&path.child("restartPolicyRules"), detail));
    }

    if container.has("restartPolicy") {
        checks::one_of_if_any(errors, container, path, "restartPolicy", &POLICIES);
    } else if rules.is_empty() || !(regular || features.has(Change::InitRestartRules)) {
        return;
    } else {
        let detail = "must specify restartPolicy when restart rules are used";
        errors.push(Error::required(&path.child("restartPolicy"), detail));
        // For an init container, kube-apiserver stops at this error.
        if !regular {
            return;
        }
    }

    let path = path.child("restartPolicyRules");
    if rules.len() > RULES_MAX {
        errors.push(Error::too_many(&path, rules.len(), RULES_MAX));
    }
    for (index, rule) in rules.iter().enumerate() {
        let path = path.index(index);
        let action = rule.text("action");
        if !actions.contains(&action) {
            let shown = Shown::json(&action);
            errors.push(Error::not_supported(&path.child("action"), shown, actions));
        }
        validate_codes(errors, rule.member("exitCodes"), &path.child("exitCodes"));
    }
}

fn validate_codes(errors: &mut Errors, codes: &Value, path: &Path) {
    if codes.is_null() {
        errors.push(Error::required(path, "must be specified"));
        return;
    }
    let operator = codes.text("operator");
    if !OPERATORS.contains(&operator) {
        let shown = Shown::json(&operator);
        errors.push(Error::not_supported(&path.child("operator"), shown, &OPERATORS));
    }
    let count = codes.items("values").len();
    if count > CODES_MAX {
        errors.push(Error::too_many(&path.child("values"), count, CODES_MAX));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn restart_rules_need_a_policy_an_action_and_exit_codes() {
        let container = json!({"restartPolicyRules": [{"exitCodes": {}}, {"action": "Restart"}],
            "resizePolicy": [{"resourceName": "x", "restartPolicy": "NotRequired"}]});
        let mut errors = Errors::default();
        validate(&mut errors, &container, &Path::new("c"), true);
        validate_resizing(&mut errors, &container, &Path::new("r"), "Always");
        let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(
            texts,
            [
                "c.restartPolicy: Required value: must specify restartPolicy when restart rules are \
                 used",
                "c.restartPolicyRules[0].action: Unsupported value: \"\": supported values: \
                 \"Restart\", \"RestartAllContainers\"",
                "c.restartPolicyRules[0].exitCodes.operator: Unsupported value: \"\": supported \
                 values: \"In\", \"NotIn\"",
                "c.restartPolicyRules[1].exitCodes: Required value: must be specified",
                "r: Unsupported value: \"x\": supported values: \"cpu\", \"memory\"",
            ]
        );
    }
}
