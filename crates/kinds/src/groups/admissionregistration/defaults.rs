//! Defaults of API group `admissionregistration.k8s.io`.

use api::json::Fields;
use serde_json::{Value, json};

/// Upstream: `SetDefaults_ValidatingWebhook`, `SetDefaults_MutatingWebhook`.
pub(super) fn default_webhooks(configuration: &mut Value) {
    let mutating = configuration.text("kind") == "MutatingWebhookConfiguration";
    for webhook in configuration.items_mut("webhooks") {
        webhook.set_absent("failurePolicy", "Fail");
        webhook.set_absent("matchPolicy", "Equivalent");
        webhook.set_default("namespaceSelector", json!({}));
        webhook.set_default("objectSelector", json!({}));
        webhook.set_default("timeoutSeconds", 10);
        if mutating {
            webhook.set_absent("reinvocationPolicy", "Never");
        }
        if let Some(client) = webhook.present_mut("clientConfig") {
            default_service_reference(client);
        }
        for rule in webhook.items_mut("rules") {
            rule.set_absent("scope", "*");
        }
    }
}

pub(crate) fn default_service_reference(parent: &mut Value) {
    if let Some(service) = parent.present_mut("service") {
        service.set_default("port", 443);
    }
}

/// Sets the defaults of a ValidatingAdmissionPolicy or MutatingAdmissionPolicy.
pub(super) fn default_admission_policy(policy: &mut Value) {
    let Some(spec) = policy.present_mut("spec") else { return };
    spec.set_absent("failurePolicy", "Fail");
    if let Some(matched) = spec.present_mut("matchConstraints") {
        default_match_resources(matched);
    }
}

pub(super) fn default_admission_binding(binding: &mut Value) {
    if let Some(spec) = binding.present_mut("spec")
        && let Some(matched) = spec.present_mut("matchResources")
    {
        default_match_resources(matched);
    }
}

fn default_match_resources(matched: &mut Value) {
    matched.set_absent("matchPolicy", "Equivalent");
    matched.set_default("namespaceSelector", json!({}));
    matched.set_default("objectSelector", json!({}));
    for list in ["resourceRules", "excludeResourceRules"] {
        for rule in matched.items_mut(list) {
            rule.set_absent("scope", "*");
        }
    }
}
