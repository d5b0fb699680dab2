//! Rewrites an OpenAPI document for an earlier Kubernetes version. The type tables already cover
//! differences in fields and enum values. This module covers differences that exist only in the
//! published documents.

use std::collections::BTreeSet;

use api::json::Fields as _;
use features::{Change, Release};
use serde_json::{Value, json};

const KINDS: &str = "io.k8s.api.";
const META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.";
/// The name prefixes of built-in types.
const BUILT_IN: [&str; 4] =
    [KINDS, META, "io.k8s.apiextensions-apiserver.", "io.k8s.kube-aggregator."];

/// Changes to `required`. Each row has the Kubernetes version of the change, the type, and the
/// fields that were required before.
#[rustfmt::skip]
const REQUIRED_BEFORE: &[(Release, &str, &[&str])] = &[
    (Release::v1(34), "networking.v1.NetworkPolicySpec", &["podSelector"]),
    (Release::v1(35), "batch.v1.PodFailurePolicyOnPodConditionsPattern", &["type", "status"]),
    (Release::v1(36), "admissionregistration.v1.ValidatingAdmissionPolicyBinding", &[]),
    (Release::v1(36), "admissionregistration.v1.ValidatingAdmissionPolicyBindingSpec", &[]),
    (Release::v1(36), "authentication.v1.TokenRequest", &["spec"]),
    (Release::v1(36), "authentication.v1.TokenRequestSpec", &["audiences"]),
    (Release::v1(36), "authentication.v1.TokenRequestStatus", &["token", "expirationTimestamp"]),
    (Release::v1(36), "authentication.v1.TokenReviewSpec", &[]),
    (Release::v1(36), "autoscaling.v1.HorizontalPodAutoscaler", &[]),
    (Release::v1(36), "autoscaling.v2.HorizontalPodAutoscaler", &[]),
    (Release::v1(36), "batch.v1.CronJob", &[]),
    (Release::v1(36), "discovery.v1.EndpointSlice", &["addressType", "endpoints"]),
    (Release::v1(36), "networking.v1.IPAddress", &[]),
    (Release::v1(36), "policy.v1.PodDisruptionBudgetStatus", &["disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"]),
    (Release::v1(36), "rbac.v1.RoleRef", &["apiGroup", "kind", "name"]),
    (Release::v1(36), "scheduling.v1.PriorityClass", &["value"]),
    (Release::v1(37), "apps.v1.ControllerRevision", &["revision"]),
    (Release::v1(37), "apps.v1.DaemonSet", &[]),
    (Release::v1(37), "apps.v1.DaemonSetCondition", &["type", "status"]),
    (Release::v1(37), "apps.v1.Deployment", &[]),
    (Release::v1(37), "apps.v1.DeploymentCondition", &["type", "status"]),
    (Release::v1(37), "apps.v1.ReplicaSet", &[]),
    (Release::v1(37), "apps.v1.ReplicaSetCondition", &["type", "status"]),
    (Release::v1(37), "apps.v1.StatefulSet", &[]),
    (Release::v1(37), "apps.v1.StatefulSetCondition", &["type", "status"]),
    (Release::v1(37), "flowcontrol.v1.FlowSchema", &[]),
    (Release::v1(37), "flowcontrol.v1.FlowSchemaCondition", &[]),
    (Release::v1(37), "flowcontrol.v1.LimitedPriorityLevelConfiguration", &[]),
    (Release::v1(37), "flowcontrol.v1.PriorityLevelConfiguration", &[]),
    (Release::v1(37), "flowcontrol.v1.PriorityLevelConfigurationCondition", &[]),
    (Release::v1(37), "resource.v1.DeviceClass", &["spec"]),
    (Release::v1(37), "resource.v1.ResourceClaim", &["spec"]),
    (Release::v1(37), "resource.v1.ResourceClaimTemplate", &["spec"]),
    (Release::v1(37), "resource.v1.ResourceClaimTemplateSpec", &["spec"]),
];

/// The fields whose `enum` was added with [`Change::RevisedOpenApiSchemas`].
const ADDED_ENUMS: [(&str, &str); 5] = [
    ("admissionregistration.v1.NamedRuleWithOperations", "scope"),
    ("admissionregistration.v1.RuleWithOperations", "scope"),
    ("resource.v1.DeviceAllocationConfiguration", "source"),
    ("resource.v1.DeviceSubRequest", "allocationMode"),
    ("resource.v1.ExactDeviceRequest", "allocationMode"),
];

/// Fields that are not lists, but were marked `x-kubernetes-list-type: atomic` before
/// [`Change::RevisedOpenApiSchemas`].
const FORMERLY_ATOMIC: [(&str, &str, &str); 3] = [
    (KINDS, "certificates.v1.CertificateSigningRequestSpec", "request"),
    (KINDS, "certificates.v1.CertificateSigningRequestStatus", "certificate"),
    (META, "Status", "details"),
];

pub(super) fn adapt_to_kubernetes_version(mut document: Value, release: Release) -> Value {
    if let Some(types) = document.get_mut("definitions") {
        undo_newer_schema_changes(types, release);
    }
    if let Some(types) = document.pointer_mut("/components/schemas") {
        undo_newer_schema_changes(types, release);
        if !release.has(Change::RevisedOpenApiSchemas) {
            undo_newer_v3_schema_changes(types);
        }
    }
    if !release.has(Change::ListShards) {
        drop_shard_selector(&mut document);
    }
    document
}

fn property<'a>(
    types: &'a mut Value,
    package: &str,
    name: &str,
    field: &str,
) -> Option<&'a mut Value> {
    types.get_mut(format!("{package}{name}"))?.get_mut("properties")?.get_mut(field)
}

fn undo_newer_schema_changes(types: &mut Value, release: Release) {
    for (_, name, required) in REQUIRED_BEFORE.iter().filter(|row| !release.is_at_least(row.0)) {
        let Some(schema) = types.get_mut(format!("{KINDS}{name}")) else { continue };
        if required.is_empty() {
            schema.take_member("required");
        } else {
            schema.set("required", *required);
        }
    }

    if !release.has(Change::PublishedScaleDefault)
        && let Some(schema) = property(types, KINDS, "autoscaling.v1.ScaleSpec", "replicas")
    {
        schema.take_member("default");
    }

    if !release.has(Change::RevisedOpenApiSchemas) {
        for (name, field) in ADDED_ENUMS {
            if let Some(schema) = property(types, KINDS, name, field) {
                schema.take_member("enum");
            }
        }
        for (package, name, field) in FORMERLY_ATOMIC {
            if let Some(schema) = property(types, package, name, field) {
                schema.set("x-kubernetes-list-type", "atomic");
            }
        }
        let name = "admissionregistration.v1.MutatingWebhook";
        if release.has(Change::UnlistedReinvocationPolicies)
            && let Some(schema) = property(types, KINDS, name, "reinvocationPolicy")
        {
            schema.take_member("enum");
        }
    }

    // ListMeta is defined in Rust and not in the per-version type tables, so its newer field is
    // removed here.
    if !release.has(Change::ListShards) && types.take_member(&format!("{META}ShardInfo")).is_some()
    {
        types[format!("{META}ListMeta")]["properties"].take_member("shardInfo");
    }
}

/// Before [`Change::RevisedOpenApiSchemas`], the elements of lists and maps have Go's zero value as
/// their default.
fn undo_newer_v3_schema_changes(types: &mut Value) {
    if let Some(http) = property(types, KINDS, "networking.v1.IngressRule", "http")
        && let Some(reference) = http.items("allOf").first().cloned()
    {
        // In these versions the field has no description, so its `$ref` is not wrapped in `allOf`.
        *http = reference;
    }
    let Value::Object(types) = types else { return };
    let is_built_in = |name: &str| BUILT_IN.iter().any(|prefix| name.starts_with(prefix));
    let structs =
        types.iter().filter(|(name, schema)| is_built_in(name) && schema.has("properties"));
    let structs: BTreeSet<_> =
        structs.map(|(name, _)| format!("#/components/schemas/{name}")).collect();
    for (_, schema) in types.iter_mut().filter(|(name, _)| is_built_in(name)) {
        let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
        for (_, property) in properties.into_iter().flatten() {
            add_zero_defaults_to_elements(property, &structs);
        }
    }
}

fn add_zero_defaults_to_elements(schema: &mut Value, structs: &BTreeSet<String>) {
    for keyword in ["items", "additionalProperties"] {
        let Some(element) = schema.get_mut(keyword) else { continue };
        match element.text("type") {
            "string" if !element.has("format") => element.set("default", ""),
            "integer" => element.set("default", 0),
            _ if structs.contains(element.text("$ref")) => {
                *element = json!({ "allOf": [element.take()], "default": {} });
            }
            _ => add_zero_defaults_to_elements(element, structs),
        }
    }
}

fn drop_shard_selector(document: &mut Value) {
    const SHARED: &str = "shardSelector-query";
    let is_other = |parameter: &Value| {
        parameter.text("name") != "shardSelector" && !parameter.text("$ref").ends_with(SHARED)
    };
    if let Some(shared) = document.get_mut("parameters") {
        shared.take_member(SHARED);
    }
    let paths = document.get_mut("paths").and_then(Value::as_object_mut).into_iter().flatten();
    for (_, member) in paths.filter_map(|(_, path)| path.as_object_mut()).flatten() {
        // Each entry of a path item is either the path's own parameter list, or an operation that
        // has a parameter list.
        let parameters =
            if member.is_array() { Some(member) } else { member.get_mut("parameters") };
        if let Some(Value::Array(parameters)) = parameters {
            parameters.retain(is_other);
        }
    }
}

#[cfg(test)]
mod tests {
    use openapi::{recorded, v2};

    use super::*;

    #[test]
    fn required_fields_match_the_openapi_of_each_kubernetes_version() {
        let latest = v2::document(
            &recorded::groups(&features::Features::of(Release::RECORDED)),
            Release::RECORDED,
        );
        let required = |name: &str| {
            let of = |release| {
                let document = adapt_to_kubernetes_version(latest.clone(), release);
                document["definitions"][format!("{KINDS}{name}")].texts("required").join(" ")
            };
            [35, 36, 37].map(Release::v1).map(of)
        };
        assert_eq!(required("apps.v1.ControllerRevision"), ["revision", "revision", "data"]);
        assert_eq!(required("batch.v1.CronJob"), ["", "spec", "spec"]);
    }
}
