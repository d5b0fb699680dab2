//! Tests the plugin chain: the order of plugins, and that a plugin acts only when it is enabled.

mod missing_namespace;
mod quota_waits;
mod refusals;
mod restrictions;

use std::sync::Arc;

use auth::User;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
use registry::Subresource;
use registry::admission::{Attributes, Operation};
use registry::testing::TestCluster;
use serde_json::{Value, json};

use super::*;

const ADMISSION: &str = "admissionregistration.k8s.io/v1";

/// An object called `a` with these top-level fields.
fn object(api_version: &str, kind: &str, fields: Value) -> Value {
    let mut object =
        json!({ "apiVersion": api_version, "kind": kind, "metadata": { "name": "a" } });
    let Value::Object(fields) = fields else { panic!("{fields}") };
    object.as_object_mut().unwrap().extend(fields);
    object
}

fn with(mut object: Value, section: &str, field: &str, value: impl Into<Value>) -> Value {
    object[section][field] = value.into();
    object
}

fn namespaced(api_version: &str, kind: &str, fields: Value) -> Value {
    with(object(api_version, kind, fields), "metadata", "namespace", "a")
}

fn pod() -> Value {
    namespaced("v1", "Pod", json!({ "spec": { "containers": [{ "name": "c", "image": "i" }] } }))
}

fn pod_with(field: &str, value: Value) -> Value {
    let mut pod = pod();
    pod["spec"]["containers"][0][field] = value;
    pod
}

fn service(external: &[&str]) -> Value {
    namespaced(
        "v1",
        "Service",
        json!({ "spec": { "ports": [{ "port": 1 }], "externalIPs": external } }),
    )
}

fn claim() -> Value {
    let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } });
    namespaced("v1", "PersistentVolumeClaim", json!({ "spec": spec }))
}

fn default_class(group: &str, kind: &str, fields: Value) -> Value {
    let key = format!("{}.kubernetes.io/is-default-class", kind.to_lowercase());
    with(
        object(&format!("{group}/v1"), kind, fields),
        "metadata",
        "annotations",
        json!({ key: "true" }),
    )
}

fn signing_request(organization: &str) -> Value {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::OrganizationName, organization);
    let request = params.serialize_request(&KeyPair::generate().unwrap()).unwrap();
    let spec = json!({ "request": STANDARD.encode(request.pem().unwrap()), "usages": ["client auth"],
        "signerName": "kubernetes.io/kube-apiserver-client" });
    object("certificates.k8s.io/v1", "CertificateSigningRequest", json!({ "spec": spec }))
}

fn decided(condition: &str) -> Value {
    let conditions = json!([{ "type": condition, "status": "True" }]);
    with(signing_request("dev"), "status", "conditions", conditions)
}

fn trust_bundle() -> Value {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let pem = params.self_signed(&KeyPair::generate().unwrap()).unwrap().pem();
    let spec = json!({ "signerName": "example.com/s", "trustBundle": pem });
    let bundle = object("certificates.k8s.io/v1", "ClusterTrustBundle", json!({ "spec": spec }));
    with(bundle, "metadata", "name", "example.com:s:a")
}

fn pod_rules() -> Value {
    json!([{ "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"] }])
}

/// A webhook behind a Service that does not exist, so that calling it fails without a socket.
fn webhook(kind: &str) -> Value {
    let webhook = json!({ "name": "a.example.com", "rules": pod_rules(), "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "clientConfig": { "service": { "namespace": "a", "name": "missing" } } });
    object(ADMISSION, kind, json!({ "webhooks": [webhook] }))
}

fn policy(kind: &str, mut spec: Value, mut binding: Value) -> Vec<Value> {
    spec["matchConstraints"] = json!({ "resourceRules": pod_rules() });
    binding["policyName"] = json!("a");
    vec![
        object("v1", "Namespace", json!({})),
        object(ADMISSION, kind, json!({ "spec": spec })),
        object(ADMISSION, &format!("{kind}Binding"), json!({ "spec": binding })),
    ]
}

/// Returns a plugin's test scenario: the objects that must exist, the object to write, and a text
/// that the plugin puts into the result or the error.
fn scenario(plugin: &str) -> (Vec<Value>, Value, &'static str) {
    match plugin {
        "NamespaceLifecycle" => (vec![], pod(), "namespaces \"a\" not found"),
        "NamespaceExists" => (vec![], pod(), "namespaces \"a\" not found"),
        "LimitPodHardAntiAffinityTopology" => {
            let terms = json!({ "requiredDuringSchedulingIgnoredDuringExecution": [{ "topologyKey": "zone" }] });
            let pod = with(pod(), "spec", "affinity", json!({ "podAntiAffinity": terms }));
            (vec![], pod, "has TopologyKey zone but only key kubernetes.io/hostname is allowed")
        }
        "AlwaysPullImages" => {
            (vec![], pod_with("imagePullPolicy", json!("Never")), r#""imagePullPolicy":"Always""#)
        }
        "ExtendedResourceToleration" => {
            let pod = pod_with("resources", json!({ "limits": { "example.com/gpu": "1" } }));
            (vec![], pod, r#"{"key":"example.com/gpu","operator":"Exists","effect":"NoSchedule"}"#)
        }
        "DenyServiceExternalIPs" => {
            (vec![], service(&["192.0.2.1"]), "Use of external IPs is denied")
        }
        "LimitRanger" => {
            let limits = json!([{ "type": "Container", "default": { "cpu": "123m" } }]);
            (
                vec![namespaced("v1", "LimitRange", json!({ "spec": { "limits": limits } }))],
                pod(),
                "123m",
            )
        }
        "ServiceAccount" => (
            vec![],
            with(pod(), "spec", "serviceAccountName", "missing"),
            "looking up service account",
        ),
        "NodeRestriction" => (vec![], pod(), "can only create mirror pods"),
        "TaintNodesByCondition" => (vec![], object("v1", "Node", json!({})), "not-ready"),
        "PodSecurity" => {
            let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
            let namespace =
                with(object("v1", "Namespace", json!({})), "metadata", "labels", labels);
            (vec![namespace], pod(), "violates PodSecurity")
        }
        "Priority" => {
            (vec![], with(pod(), "spec", "priorityClassName", "missing"), "no PriorityClass")
        }
        "DefaultTolerationSeconds" => (vec![], pod(), "tolerationSeconds"),
        "DefaultStorageClass" => {
            let class =
                default_class("storage.k8s.io", "StorageClass", json!({ "provisioner": "p" }));
            (vec![class], claim(), "storageClassName")
        }
        "StorageObjectInUseProtection" => (vec![], claim(), "kubernetes.io/pvc-protection"),
        "OwnerReferencesPermissionEnforcement" => {
            let owners = json!([{ "apiVersion": "v1", "kind": "Node", "name": "n", "uid": "1", "blockOwnerDeletion": true }]);
            (vec![], with(pod(), "metadata", "ownerReferences", owners), "can't set finalizers on")
        }
        "PersistentVolumeClaimResize" => {
            let bound = with(claim(), "status", "phase", "Bound");
            let more = json!({ "requests": { "storage": "2Gi" } });
            (vec![bound], with(claim(), "spec", "resources", more), "must support resize")
        }
        "PodResizeValidator" | "NodeDeclaredFeatureValidator" => {
            let node = object("v1", "Node", json!({ "status": { "allocatable": { "cpu": "2" } } }));
            let pod = |cpu: &str| {
                with(
                    with(pod(), "spec", "nodeName", "a"),
                    "spec",
                    "resources",
                    json!({ "requests": { "cpu": cpu } }),
                )
            };
            let effect = match plugin {
                "PodResizeValidator" => {
                    "enough allocatable resources: cpu, requested: 2500, allocatable: 2000"
                }
                _ => {
                    "requires features InPlacePodLevelResourcesVerticalScaling which are not available"
                }
            };
            (vec![node, pod("1")], pod("2500m"), effect)
        }
        "PodTopologyLabels" => {
            let labels = json!({ "topology.kubernetes.io/zone": "north" });
            let node = with(object("v1", "Node", json!({})), "metadata", "labels", labels);
            (vec![node], with(pod(), "spec", "nodeName", "a"), "north")
        }
        "RuntimeClass" => (
            vec![],
            with(pod(), "spec", "runtimeClassName", "missing"),
            "RuntimeClass \"missing\" not found",
        ),
        "CertificateApproval" => {
            (vec![signing_request("dev")], decided("Approved"), "not permitted to approve")
        }
        "CertificateSigning" => {
            (vec![signing_request("dev")], decided("Failed"), "not permitted to sign")
        }
        "ClusterTrustBundleAttest" => (vec![], trust_bundle(), "not permitted to attest"),
        "CertificateSubjectRestriction" => {
            (vec![], signing_request("system:masters"), "group is not allowed")
        }
        "DefaultIngressClass" => {
            let class = json!({ "spec": { "controller": "example.com/c" } });
            let backend = json!({ "service": { "name": "s", "port": { "number": 80 } } });
            let ingress = json!({ "spec": { "defaultBackend": backend } });
            let class = default_class("networking.k8s.io", "IngressClass", class);
            (
                vec![class],
                namespaced("networking.k8s.io/v1", "Ingress", ingress),
                "ingressClassName",
            )
        }
        "MutatingAdmissionPolicy" => {
            let patch = "[JSONPatch{op: 'add', path: '/spec/hostname', value: 'mutated'}]";
            let spec = json!({ "reinvocationPolicy": "Never",
                "mutations": [{ "patchType": "JSONPatch", "jsonPatch": { "expression": patch } }] });
            (policy(plugin, spec, json!({})), pod(), "mutated")
        }
        "MutatingAdmissionWebhook" => {
            (vec![webhook("MutatingWebhookConfiguration")], pod(), "failed calling webhook")
        }
        "ValidatingAdmissionPolicy" => {
            let spec = json!({ "validations": [{ "expression": "false" }] });
            (
                policy(plugin, spec, json!({ "validationActions": ["Deny"] })),
                pod(),
                "denied request",
            )
        }
        "ValidatingAdmissionWebhook" => {
            (vec![webhook("ValidatingWebhookConfiguration")], pod(), "failed calling webhook")
        }
        "ResourceQuota" => {
            let none = json!({ "pods": "0" });
            let quota =
                json!({ "spec": { "hard": none }, "status": { "hard": none, "used": none } });
            (vec![namespaced("v1", "ResourceQuota", quota)], pod(), "exceeded quota")
        }
        other => panic!("{other} has no scenario"),
    }
}

/// Does the write of a plugin's scenario as a kubelet, with only these plugins enabled.
async fn outcome(plugin: &str, enabled: &[&str]) -> Result<String, String> {
    let (existing, written, _) = scenario(plugin);
    let mut cluster = TestCluster::start().await;
    for object in &existing {
        cluster.create(object).await.unwrap_or_else(|error| panic!("{}", error.message));
        if object.get("status").is_some() {
            cluster.update(object, Subresource::STATUS).await.unwrap();
        }
    }

    let names = PLUGINS.iter().map(|(name, _)| *name);
    let disabled: Vec<_> = names.filter(|name| !enabled.contains(name)).collect();
    let plugins = AdmissionPlugins::parse(enabled, &disabled).unwrap();
    let config = Config { plugins, ..Config::default() };
    let dynamic = DynamicAdmission::default();
    dynamic.reload(&cluster.registry.served());
    cluster.registry.admission = chain(&config, &dynamic, &QuotaLocks::default());
    cluster.user = Some(Arc::new(User::new("system:node:n").with_groups(["system:nodes"])));

    let result = match plugin {
        "CertificateApproval" => cluster.update(&written, Subresource::APPROVAL).await,
        "CertificateSigning" => cluster.update(&written, Subresource::STATUS).await,
        "PersistentVolumeClaimResize" => cluster.update(&written, Subresource::NONE).await,
        "PodResizeValidator" | "NodeDeclaredFeatureValidator" => {
            cluster.update(&written, Subresource::find("resize").unwrap()).await
        }
        _ => cluster.create(&written).await,
    };
    result.map(|object| object.to_string()).map_err(|error| error.message)
}

#[tokio::test]
async fn every_plugin_can_be_enabled_and_disabled() {
    for (plugin, _) in PLUGINS {
        // The test registry serves no beta kinds, so this plugin is tested in
        // `e2e/tests/server/releases/pod_groups.rs`.
        if plugin == "PodGroupProtection" {
            continue;
        }
        // This plugin creates another object, so it is tested in
        // `apiserver/tests/test_server/own_writes.rs`.
        if plugin == "NamespaceAutoProvision" {
            continue;
        }
        let (_, _, effect) = scenario(plugin);
        let (Ok(enabled) | Err(enabled)) = outcome(plugin, &[plugin]).await;
        assert!(enabled.contains(effect), "{plugin}: {enabled}");
        let disabled = outcome(plugin, &[]).await;
        assert!(
            disabled.as_ref().is_ok_and(|object| !object.contains(effect)),
            "{plugin}: {disabled:?}"
        );
    }
}

#[tokio::test]
async fn the_error_of_the_earlier_plugin_wins() {
    for (scenario_of, earlier, error) in [
        ("ServiceAccount", "NamespaceLifecycle", "namespaces \"a\" not found"),
        ("NodeRestriction", "NamespaceLifecycle", "namespaces \"a\" not found"),
        ("PodSecurity", "NodeRestriction", "can only create mirror pods"),
        ("ValidatingAdmissionWebhook", "PodSecurity", "failed to lookup namespace"),
        ("ResourceQuota", "PodSecurity", "failed to lookup namespace"),
    ] {
        let found = outcome(scenario_of, &[scenario_of, earlier]).await.unwrap_err();
        assert!(found.contains(error), "{scenario_of}: {found}");
    }
}

#[test]
fn only_unimplemented_plugins_that_a_flag_enabled_are_named() {
    let plugins = AdmissionPlugins::parse(&["EventRateLimit", "NodeRestriction"], &[]).unwrap();
    let config = Config { plugins, ..Config::default() };
    assert_eq!(without_effect(&config).collect::<Vec<_>>(), ["EventRateLimit"]);
}

#[tokio::test]
async fn a_binding_takes_the_topology_of_its_node() {
    let cluster = TestCluster::start().await;
    let labels = json!({ "topology.kubernetes.io/zone": "north", "other": "x" });
    let node = with(object("v1", "Node", json!({})), "metadata", "labels", labels);
    cluster.create(&node).await.unwrap();
    cluster.create(&object("v1", "Namespace", json!({}))).await.unwrap();
    let served = cluster.registry.served();
    let pods = &served.stores.find("", "pods").unwrap().resource;
    let kind = api::meta::GroupVersionKind::new("", "v1", "Binding");
    let request = Attributes::new(&cluster.registry, pods, Operation::Create, "a", "a");
    let request = Attributes { subresource: "binding", kind: &kind, ..request };
    let binding = object("v1", "Binding", json!({ "target": { "kind": "Node", "name": "a" } }));
    let own = json!({ "a": "b", "topology.kubernetes.io/zone": "own" });

    let chain = chain(&Config::default(), &DynamicAdmission::default(), &QuotaLocks::default());
    let binding = with(binding, "metadata", "labels", own);
    let admitted = chain.admit_unstored(&request, &binding).await.unwrap().unwrap();
    assert_eq!(
        admitted["metadata"]["labels"],
        json!({ "a": "b", "topology.kubernetes.io/zone": "north" })
    );
}

#[tokio::test]
async fn a_class_is_the_default_only_by_an_annotation_of_its_own_kind() {
    for (plugin, prefix, is_default) in [
        ("DefaultStorageClass", "storageclass", true),
        ("DefaultStorageClass", "storageclass.beta", true),
        ("DefaultStorageClass", "ingressclass", false),
        ("DefaultIngressClass", "storageclass", false),
        ("DefaultIngressClass", "storageclass.beta", false),
        ("DefaultIngressClass", "ingressclass", true),
    ] {
        let (existing, written, effect) = scenario(plugin);
        let annotations = json!({ format!("{prefix}.kubernetes.io/is-default-class"): "true" });
        let mut cluster = TestCluster::start().await;
        for class in existing {
            let class = with(class, "metadata", "annotations", annotations.clone());
            cluster.create(&class).await.unwrap();
        }

        let plugins = AdmissionPlugins::parse(&[], &["NamespaceLifecycle"]).unwrap();
        let config = Config { plugins, ..Config::default() };
        let dynamic = DynamicAdmission::default();
        dynamic.reload(&cluster.registry.served());
        cluster.registry.admission = chain(&config, &dynamic, &QuotaLocks::default());
        let created = cluster.create(&written).await.unwrap().to_string();
        assert_eq!(created.contains(effect), is_default, "{plugin}, {prefix}: {created}");
    }
}
