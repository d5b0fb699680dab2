//! Tests the rarer reasons for which a plugin rejects a write or leaves it unchanged.

use super::*;

const VALIDATING: &str = "ValidatingAdmissionPolicy";
const MUTATING: &str = "MutatingAdmissionPolicy";

/// A cluster in which these objects exist, and only these plugins are enabled.
async fn cluster_with(plugins: &[&str], existing: &[Value]) -> TestCluster {
    let mut cluster = TestCluster::start().await;
    for object in existing {
        cluster.create(object).await.unwrap();
        if object.get("status").is_some() {
            cluster.update(object, Subresource::STATUS).await.unwrap();
        }
    }

    let config = Config { plugins: AdmissionPlugins::only(plugins).unwrap(), ..Config::default() };
    let dynamic = DynamicAdmission::default();
    dynamic.reload(&cluster.registry.served());
    cluster.registry.admission = chain(&config, &dynamic, &QuotaLocks::default());
    cluster
}

/// Creates a pod under a policy, and returns the pod or the error's message.
async fn pod_under(kind: &str, spec: Value, binding: Value) -> Result<Value, String> {
    let cluster = cluster_with(&[kind], &policy(kind, spec, binding)).await;
    cluster.create(&pod()).await.map_err(|error| error.message)
}

/// A policy and its binding, which deny an operation on a core resource unless `condition` holds.
fn requirement(operation: &str, resource: &str, condition: &str) -> Vec<Value> {
    let rule = json!({ "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource],
        "operations": [operation] });
    let spec = json!({ "matchConstraints": { "resourceRules": [rule] },
        "validations": [{ "expression": condition }] });
    let binding = json!({ "policyName": "a", "validationActions": ["Deny"] });
    vec![
        object(ADMISSION, VALIDATING, json!({ "spec": spec })),
        object(ADMISSION, "ValidatingAdmissionPolicyBinding", json!({ "spec": binding })),
    ]
}

#[tokio::test]
async fn a_failed_audit_annotation_denies_even_if_the_binding_only_warns() {
    let create = |expression: &str| {
        let spec = json!({ "auditAnnotations": [{ "key": "k", "valueExpression": expression }] });
        pod_under(VALIDATING, spec, json!({ "validationActions": ["Warn"] }))
    };
    create("string(object.kind)").await.unwrap();

    let error = create("string(object.missing)").await.unwrap_err();
    assert!(error.contains("denied request") && error.contains("no such key"), "{error}");
}

#[tokio::test]
async fn a_binding_cannot_name_a_namespace_for_a_cluster_scoped_parameter() {
    let create = |namespace: &str| {
        let spec = json!({ "paramKind": { "apiVersion": "v1", "kind": "Namespace" },
            "validations": [{ "expression": "params.metadata.name == 'a'" }] });
        let param =
            json!({ "name": "a", "namespace": namespace, "parameterNotFoundAction": "Deny" });
        pod_under(VALIDATING, spec, json!({ "paramRef": param, "validationActions": ["Deny"] }))
    };
    create("").await.unwrap();

    let error = create("a").await.unwrap_err();
    assert!(error.contains("paramRef.namespace must not be provided"), "{error}");
}

/// The spec of a mutating policy that applies these fields of a pod's spec if `condition` holds.
fn applying(fields: &str, condition: &str) -> Value {
    let expression = format!("Object{{spec: Object.spec{{{fields}}}}}");
    let mutation = json!({ "patchType": "ApplyConfiguration",
        "applyConfiguration": { "expression": expression } });
    json!({ "reinvocationPolicy": "Never", "mutations": [mutation],
        "matchConditions": [{ "name": "c", "expression": condition }] })
}

#[tokio::test]
async fn a_policy_mutates_only_if_its_match_conditions_hold() {
    for (condition, hostname) in [("true", json!("mutated")), ("false", Value::Null)] {
        let spec = applying("hostname: 'mutated'", condition);
        let created = pod_under(MUTATING, spec, json!({})).await.unwrap();
        assert_eq!(created["spec"]["hostname"], hostname);
    }
}

/// Applying an atomic field would drop the entries that the client sent.
#[tokio::test]
async fn a_policy_cannot_apply_an_atomic_field() {
    let spec = applying("nodeSelector: {'a': 'b'}", "true");
    let error = pod_under(MUTATING, spec, json!({})).await.unwrap_err();
    assert!(error.ends_with("atomic arrays, maps or structs: .spec.nodeSelector"), "{error}");
}

#[tokio::test]
async fn an_ephemeral_container_reads_only_the_secrets_that_its_account_lists() {
    let enforced = json!({ "kubernetes.io/enforce-mountable-secrets": "true" });
    let account = namespaced("v1", "ServiceAccount", json!({ "secrets": [{ "name": "listed" }] }));
    let account = with(account, "metadata", "annotations", enforced);
    let cluster = cluster_with(&["ServiceAccount"], &[account]).await;
    let running = cluster.create(&with(pod(), "spec", "serviceAccountName", "a")).await.unwrap();

    let reading = |secret: &str| {
        let from = json!([{ "secretRef": { "name": secret } }]);
        let containers = json!([{ "name": "debug", "image": "i", "envFrom": from }]);
        with(running.clone(), "spec", "ephemeralContainers", containers)
    };
    let subresource = Subresource::find("ephemeralcontainers").unwrap();
    let error = cluster.update(&reading("other"), subresource).await.unwrap_err();
    assert!(error.message.contains("secretName=\"other\" is not allowed"), "{error:?}");
    cluster.update(&reading("listed"), subresource).await.unwrap();
}

#[tokio::test]
async fn nothing_is_created_in_a_namespace_that_cannot_be_provisioned() {
    let existing = requirement("CREATE", "namespaces", "false");
    let cluster = cluster_with(&["NamespaceAutoProvision", VALIDATING], &existing).await;

    let error = cluster.create(&claim()).await.unwrap_err();
    assert_eq!(error.code, 403);
    assert!(error.message.contains("denied request"), "{error:?}");
    assert_eq!(cluster.get(&claim()).await, None);
}

#[tokio::test]
async fn if_one_quota_cannot_be_charged_the_write_fails_and_the_others_are_refunded() {
    let quota = |name: &str| {
        let hard = json!({ "persistentvolumeclaims": "5" });
        let status = json!({ "hard": hard, "used": { "persistentvolumeclaims": "0" } });
        let fields = json!({ "spec": { "hard": hard }, "status": status });
        with(namespaced("v1", "ResourceQuota", fields), "metadata", "name", name)
    };
    let mut existing = requirement("UPDATE", "resourcequotas/status", "request.name != 'b'");
    existing.extend([object("v1", "Namespace", json!({})), quota("a"), quota("b")]);
    let cluster = cluster_with(&["ResourceQuota", VALIDATING], &existing).await;

    let error = cluster.create(&claim()).await.unwrap_err();
    assert!(error.message.contains("denied request"), "{error:?}");
    assert_eq!(cluster.get(&claim()).await, None);
    let refunded = cluster.get(&quota("a")).await.unwrap();
    assert_eq!(refunded["status"]["used"]["persistentvolumeclaims"], "0");
}
