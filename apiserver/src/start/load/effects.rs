//! Finds the requests whose result a pending manifest could change, other than through RBAC. These
//! requests are "held": the server rejects them until the manifest is applied.
//!
//! As few requests as possible must be held, or a webhook that needs such a write in order to start
//! would deadlock. Manifests of webhook configurations, policies and bindings need no handling
//! here, because no webhook can delay them.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::json::Fields as _;
use api::selector::Selector;
use kinds::admission::pod_security::Policy;
use kinds::admission::quota::Counted;
use registry::catalog::Served;
use registry::objects::metadata;
use serde_json::{Value, json};

use super::Manifest;
use super::apply::ObjectChange;
use super::limits::{tightened_quota_limits, tightens_limit_range, tightens_pod_security};
use super::order::{CRD, LIMIT_RANGE, NAMESPACE, RESOURCE_QUOTA};
use crate::serving::holds::{HeldRequests, NAMESPACE_NAME_LABEL};
use crate::serving::server::Server;

/// A snapshot of the resources, and of the webhook configurations, policies and bindings.
pub(super) struct AdmissionSnapshot {
    served: Arc<Served>,
    rules: Vec<Value>,
    pod_security_defaults: Policy,
}

impl AdmissionSnapshot {
    pub(super) fn read(server: &Server) -> Self {
        let served = server.registry.catalog.now();
        let plurals = admission::dynamic::PLURALS.iter();
        let rules = plurals
            .flat_map(|plural| served.objects(admission::dynamic::GROUP, plural, ""))
            .collect();
        Self { served, rules, pod_security_defaults: server.admission.pod_security.defaults }
    }

    /// Returns the requests whose result could be different after this change is applied.
    pub(super) fn affected_by(
        &self,
        manifest: &Manifest,
        change: &ObjectChange,
    ) -> Vec<HeldRequests> {
        let ObjectChange { stored, planned } = change;
        let has_new_spec = stored["spec"] != planned["spec"];
        let mut affected = match manifest.group_kind() {
            NAMESPACE if !stored.is_null() => self.affected_by_namespace(manifest.name(), change),
            CRD if has_new_spec && !stored.is_null() => {
                let (plural, group) = manifest.name().split_once('.').unwrap_or_default();
                vec![held_writes("", group, &[&format!("{plural}/*")])]
            }
            RESOURCE_QUOTA if has_new_spec => self.affected_by_quota(manifest.namespace(), change),
            LIMIT_RANGE => affected_by_limit_range(manifest.namespace(), change),
            ("", "Secret") => {
                Vec::from_iter(user_of_changed_token(change).map(HeldRequests::OfUser))
            }
            _ => Vec::new(),
        };
        affected.extend(self.affected_by_policy_param(manifest, change));
        affected
    }

    fn affected_by_namespace(&self, namespace: &str, change: &ObjectChange) -> Vec<HeldRequests> {
        let old = labels(&change.stored);
        let new = labels(&change.planned);
        let mut affected = Vec::new();
        if tightens_pod_security(change, self.pod_security_defaults) {
            affected.push(held_writes(namespace, "", &["pods", "pods/ephemeralcontainers"]));
        }

        let is_affected = |parts: &[&Value], is_mutating: bool, reads_namespace: bool| {
            let [was_selected, is_selected] = [&old, &new].map(|labels| {
                parts
                    .iter()
                    .all(|part| Selector::from_json(&part["namespaceSelector"]).matches(labels))
            });
            if is_selected {
                !was_selected || reads_namespace
            } else {
                // After the change, the webhook or policy does not select this namespace. If it
                // does until then, hold writes only if it is mutating, because its mutations would
                // be persisted. A validating rule can at worst reject a request.
                was_selected && is_mutating
            }
        };

        for configuration in &self.rules {
            let is_mutating = configuration.text("kind") == "MutatingWebhookConfiguration";
            for webhook in configuration.items("webhooks") {
                if is_affected(&[webhook], is_mutating, false) {
                    affected.extend(held_writes_matching(webhook.items("rules"), namespace));
                }
            }
        }

        for (policy, binding) in self.bound_policies() {
            let constraints = &policy["matchConstraints"];
            let parts = [constraints, &binding["matchResources"]];
            let reads_namespace = policy.to_string().contains("namespaceObject");
            if is_affected(&parts, policy.has("mutations"), reads_namespace) {
                affected
                    .extend(held_writes_matching(constraints.items("resourceRules"), namespace));
            }
        }
        affected
    }

    fn affected_by_quota(&self, namespace: &str, change: &ObjectChange) -> Vec<HeldRequests> {
        let quota = json!({ "spec": { "hard": tightened_quota_limits(change) } });
        let mut affected = Vec::new();
        for store in self.served.stores.iter() {
            let group = store.resource.kind.group.as_str();
            let plural = store.resource.described.plural.as_str();
            let counted = Counted { group, plural };
            if counted.is_in(&quota) {
                let operations: &[&str] =
                    if counted.is_measured() { &["CREATE", "UPDATE"] } else { &["CREATE"] };
                let resources = [plural, &format!("{plural}/resize")];
                let rule = json!({ "operations": operations, "apiGroups": [group], "resources": resources });
                affected.push(held_by_rule(namespace, rule));
            }
        }
        affected
    }

    /// Returns the writes that are checked by an admission policy with this object as its
    /// parameter.
    fn affected_by_policy_param(
        &self,
        manifest: &Manifest,
        change: &ObjectChange,
    ) -> Vec<HeldRequests> {
        let own_namespace = metadata::text(&change.planned, "namespace");
        let mut affected = Vec::new();
        for (policy, binding) in self.bound_policies() {
            if policy["paramKind"].text("kind") != manifest.kind() {
                continue;
            }

            let reference = &binding["paramRef"];
            let is_selected = if reference["selector"].is_object() {
                let selector = Selector::from_json(&reference["selector"]);
                selector.matches(&labels(&change.stored))
                    || selector.matches(&labels(&change.planned))
            } else {
                reference["name"] == manifest.name()
            };

            let rules = policy["matchConstraints"].items("resourceRules");
            let namespace = match reference.text("namespace") {
                // If `paramRef` has no namespace, parameters are looked up in the request's
                // namespace.
                "" if is_selected => own_namespace,
                named if is_selected && named == own_namespace => "",
                _ => continue,
            };
            affected.extend(rules.iter().map(|rule| HeldRequests::Writes {
                namespace: namespace.to_owned(),
                rule: rule.clone(),
                name_selector: namespace_name_selector(policy, binding),
            }));
        }
        affected
    }

    /// Returns `(policy spec, binding spec)` for each binding whose admission policy exists.
    fn bound_policies(&self) -> impl Iterator<Item = (&Value, &Value)> {
        self.rules.iter().filter_map(|binding| {
            let kind = binding.text("kind").strip_suffix("Binding")?;
            let name = binding["spec"].text("policyName");
            let mut rules = self.rules.iter();
            let policy = rules
                .find(|rule| rule.text("kind") == kind && metadata::text(rule, "name") == name)?;
            Some((&policy["spec"], &binding["spec"]))
        })
    }
}

fn affected_by_limit_range(namespace: &str, change: &ObjectChange) -> Vec<HeldRequests> {
    let mut affected = Vec::new();
    if tightens_limit_range(change, "Pod") || tightens_limit_range(change, "Container") {
        affected.push(held_writes(namespace, "", &["pods", "pods/resize"]));
    }
    if tightens_limit_range(change, "PersistentVolumeClaim") {
        affected.push(held_writes(namespace, "", &["persistentvolumeclaims"]));
    }
    affected
}

fn labels(object: &Value) -> BTreeMap<String, String> {
    let labels = object["metadata"].entries("labels");
    labels.map(|(key, value)| (key.clone(), value.as_text().to_owned())).collect()
}

/// Returns what a policy and its binding require of a namespace's name, which is the usual way to
/// exempt an operator. Other labels are left out, because they can change while a manifest waits.
fn namespace_name_selector(policy: &Value, binding: &Value) -> Selector {
    let mut expressions = Vec::new();
    for part in [&policy["matchConstraints"], &binding["matchResources"]] {
        let selector = &part["namespaceSelector"];
        expressions.extend_from_slice(selector.items("matchExpressions"));
        for (key, value) in selector.entries("matchLabels") {
            expressions.push(json!({ "key": key, "operator": "In", "values": [value] }));
        }
    }
    expressions.retain(|expression| expression.text("key") == NAMESPACE_NAME_LABEL);
    Selector::from_json(&json!({ "matchExpressions": expressions }))
}

fn held_by_rule(namespace: &str, rule: Value) -> HeldRequests {
    HeldRequests::Writes {
        namespace: namespace.to_owned(),
        rule,
        name_selector: Selector::default(),
    }
}

fn held_writes(namespace: &str, group: &str, resources: &[&str]) -> HeldRequests {
    let rule =
        json!({ "operations": ["CREATE", "UPDATE"], "apiGroups": [group], "resources": resources });
    held_by_rule(namespace, rule)
}

fn held_writes_matching(rules: &[Value], namespace: &str) -> impl Iterator<Item = HeldRequests> {
    rules.iter().cloned().map(|rule| held_by_rule(namespace, rule))
}

/// If the change could revoke the token in a Secret, returns the user that the token authenticates.
fn user_of_changed_token(ObjectChange { stored, planned }: &ObjectChange) -> Option<String> {
    let is_marked = planned["metadata"]["labels"].has("kubernetes.io/legacy-token-invalid-since");
    match stored.text("type") {
        "bootstrap.kubernetes.io/token" if stored["data"] != planned["data"] => {
            let id = metadata::text(stored, "name").strip_prefix("bootstrap-token-")?;
            Some(format!("system:bootstrap:{id}"))
        }
        "kubernetes.io/service-account-token"
            if is_marked || stored["data"]["token"] != planned["data"]["token"] =>
        {
            let namespace = metadata::text(stored, "namespace");
            let name = stored["metadata"]["annotations"].text("kubernetes.io/service-account.name");
            Some(format!("system:serviceaccount:{namespace}:{name}"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_account_is_held_only_if_a_manifest_revokes_its_token() {
        let secret = |token: &str, label: &str| {
            json!({"type": "kubernetes.io/service-account-token", "data": {"token": token},
                "metadata": {"namespace": "team", "labels": {label: "2020-01-01"},
                    "annotations": {"kubernetes.io/service-account.name": "robot"}}})
        };
        let robot = Some("system:serviceaccount:team:robot");

        for (token, label, expected) in [
            ("bmV3", "first", robot),
            ("b2xk", "kubernetes.io/legacy-token-invalid-since", robot),
            ("b2xk", "second", None),
        ] {
            let change =
                ObjectChange { stored: secret("b2xk", "first"), planned: secret(token, label) };
            assert_eq!(user_of_changed_token(&change).as_deref(), expected, "{token} {label}");
        }
    }
}
