//! Validation of API group `admissionregistration.k8s.io`.

use std::collections::BTreeSet;

use api::json::Fields;
use crds::definition::validate_client_config;
use expressions::admission::Conditions;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};
use validation::format;
use validation::format::Unit;

use super::match_conditions;
use crate::common::Errors;
use crate::common::{checks, selector};

const OPERATIONS: [&str; 5] = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"];

/// Upstream: `ValidateValidatingWebhookConfiguration`, `ValidateMutatingWebhookConfiguration`.
pub(super) fn validate_webhooks(errors: &mut Errors, configuration: &Value) {
    let mut seen = BTreeSet::new();
    for (index, webhook) in configuration.items("webhooks").iter().enumerate() {
        let path = Path::new("webhooks").index(index);
        validate_webhook(errors, webhook, &path);
        let name = webhook.text("name");
        if !seen.insert(name) && !name.is_empty() {
            errors.push(Error::duplicate(&path.child("name"), name));
        }
    }
}

fn validate_webhook(errors: &mut Errors, webhook: &Value, path: &Path) {
    validate_webhook_name(errors, webhook, path);
    for (index, rule) in webhook.items("rules").iter().enumerate() {
        validate_rule(errors, rule, &path.child("rules").index(index));
    }

    checks::one_of_if_any(errors, webhook, path, "failurePolicy", &["Fail", "Ignore"]);
    checks::one_of_if_any(errors, webhook, path, "matchPolicy", &["Equivalent", "Exact"]);
    if !webhook.has("sideEffects") {
        let detail = "must specify one of None, NoneOnDryRun";
        errors.push(Error::required(&path.child("sideEffects"), detail));
    } else {
        checks::one_of_if_any(errors, webhook, path, "sideEffects", &["None", "NoneOnDryRun"]);
    }
    checks::one_of_if_any(errors, webhook, path, "reinvocationPolicy", &["IfNeeded", "Never"]);

    if let Some(seconds) =
        webhook.int("timeoutSeconds").filter(|seconds| !(1..=30).contains(seconds))
    {
        let detail = "the timeout value must be between 1 and 30 seconds";
        errors.push(Error::invalid(&path.child("timeoutSeconds"), seconds, detail));
    }
    for field in ["namespaceSelector", "objectSelector"] {
        selector::validate(errors, webhook.member(field), &path.child(field));
    }

    let release = errors.release();
    let client_path = path.child("clientConfig");
    validate_client_config(errors, webhook.member("clientConfig"), &client_path, release);
    validate_versions(errors, webhook, &path.child("admissionReviewVersions"));

    let conditions = Conditions::compile(webhook.member("matchConditions"), false, release);
    let problems: Vec<_> = conditions.problems().collect();
    match_conditions::check_conditions(errors, webhook, path, &problems);
}

/// Upstream: `validateAdmissionReviewVersions`.
fn validate_versions(errors: &mut Errors, webhook: &Value, path: &Path) {
    let versions = webhook.items("admissionReviewVersions");
    if versions.is_empty() {
        errors.push(Error::required(path, "must specify one of v1, v1beta1"));
        return;
    }
    let mut seen = BTreeSet::new();
    for (index, version) in versions.iter().filter_map(Value::as_str).enumerate() {
        let path = path.index(index);
        if !seen.insert(version) {
            errors.push(Error::invalid(&path, version, "duplicate version"));
            continue;
        }
        errors.push_invalid(&path, version, checks::dns_1035_label(version));
    }
    if !seen.contains("v1") && !seen.contains("v1beta1") {
        let detail = "must include at least one of v1, v1beta1";
        errors.push(Error::invalid(path, Shown::json(&versions), detail));
    }
}

fn validate_webhook_name(errors: &mut Errors, webhook: &Value, path: &Path) {
    if !checks::required(errors, webhook, path, "name") {
        return;
    }
    let name = webhook.text("name");
    let path = path.child("name");
    let violations = format::dns_subdomain(name, Unit::Characters);
    if !violations.is_empty() {
        errors.push_invalid(&path, name, violations);
    } else if name.split('.').count() < 3 {
        let detail = "should be a domain with at least three segments separated by dots";
        errors.push(Error::invalid(&path, name, detail));
    }
}

/// Upstream: `validateRuleWithOperations`.
pub(super) fn validate_rule(errors: &mut Errors, rule: &Value, path: &Path) {
    checks::required(errors, rule, path, "operations");
    validate_wildcard_is_alone(errors, rule, path, "operations", "operations");
    for (index, operation) in rule.items("operations").iter().enumerate() {
        if !OPERATIONS.iter().any(|known| operation == known) {
            let path = path.child("operations").index(index);
            errors.push(Error::not_supported(&path, Shown::json(operation), &OPERATIONS));
        }
    }
    for (list, what) in [("apiGroups", "API groups"), ("apiVersions", "API versions")] {
        checks::required(errors, rule, path, list);
        validate_wildcard_is_alone(errors, rule, path, list, what);
    }
    for (index, version) in rule.items("apiVersions").iter().enumerate() {
        if version == "" {
            errors.push(Error::required(&path.child("apiVersions").index(index), ""));
        }
    }
    validate_resources(errors, rule, path);
    checks::one_of_if_any(errors, rule, path, "scope", &["*", "Cluster", "Namespaced"]);
}

fn validate_wildcard_is_alone(
    errors: &mut Errors,
    rule: &Value,
    path: &Path,
    list: &str,
    what: &str,
) {
    let items = rule.items(list);
    if items.len() > 1 && items.iter().any(|item| item == "*") {
        let detail = Detail::rule(format!("if '*' is present, must not specify other {what}"));
        errors.push(Error::invalid(&path.child(list), Shown::json(&items), detail));
    }
}

/// Rejects resources that a wildcard in the list covers. `pods/*` and `*/status` count only against
/// later entries, and `*` only if the last entry without a subresource is another one. Upstream:
/// `validateResources`.
fn validate_resources(errors: &mut Errors, rule: &Value, path: &Path) {
    checks::required(errors, rule, path, "resources");
    let items = rule.items("resources");
    let path = path.child("resources");

    let mut wildcard_resources = BTreeSet::new();
    let mut wildcard_subresources = BTreeSet::new();
    let mut has_plain = false;
    for (index, item) in items.iter().enumerate() {
        let text = item.as_text();
        let path = path.index(index);
        if text.is_empty() {
            errors.push(Error::required(&path, ""));
            continue;
        }
        let Some((resource, subresource)) = text.split_once('/') else {
            // As in kube-apiserver, each entry without a subresource overwrites this flag, so only
            // the last such entry can conflict with `*`.
            has_plain = text != "*";
            continue;
        };

        if wildcard_resources.contains(resource) {
            let detail = format!("if '{resource}/*' is present, must not specify {text}");
            errors.push(Error::invalid(&path, text, detail));
        }
        if wildcard_subresources.contains(subresource) {
            let detail = format!("if '*/{subresource}' is present, must not specify {text}");
            errors.push(Error::invalid(&path, text, detail));
        }

        if subresource == "*" {
            wildcard_resources.insert(resource);
        }
        if resource == "*" {
            wildcard_subresources.insert(subresource);
        }
    }

    let has = |wanted: &str| items.iter().any(|item| item == wanted);
    if items.len() > 1 && has("*/*") {
        let detail = "if '*/*' is present, must not specify other resources";
        errors.push(Error::invalid(&path, Shown::json(&items), detail));
    }
    if has("*") && has_plain {
        let detail = "if '*' is present, must not specify other resources without subresources";
        errors.push(Error::invalid(&path, Shown::json(&items), detail));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages_of;

    #[test]
    fn each_invalid_webhook_field_is_reported() {
        let object = json!({"webhooks": [{"name": "a.b", "clientConfig": {}, "timeoutSeconds": 31,
            "rules": [{"operations": ["GET"], "apiGroups": ["*", "x"], "apiVersions": ["v1"],
                "resources": ["*"]}]}]});
        let texts = messages_of(validate_webhooks, &object);
        let fields: Vec<&str> = texts.iter().map(|text| text.split(": ").next().unwrap()).collect();
        assert_eq!(
            fields,
            [
                "webhooks[0].name",
                "webhooks[0].rules[0].operations[0]",
                "webhooks[0].rules[0].apiGroups",
                "webhooks[0].sideEffects",
                "webhooks[0].timeoutSeconds",
                "webhooks[0].clientConfig",
                "webhooks[0].admissionReviewVersions",
            ]
        );
    }
}
