use serde_json::json;

use super::super::NODES_GROUP;
use super::super::edges::MIRROR_ANNOTATION;
use super::*;

/// The stored objects: Node `n1` with UID `u1`, its pod `p` with UID `up`, and the pod's volumes.
/// The node also has the mirror pod `m`, and the pod `e` with an ephemeral volume.
struct Stored;

impl Lookup for Stored {
    fn may(&self, _: &str, target: ResourceTarget<'_>) -> bool {
        target.resource == "granted"
    }

    fn find(&self, _: &str, plural: &str, _: &str, name: &str) -> Option<Value> {
        match (plural, name) {
            ("nodes", "n1") => Some(json!({ "metadata": { "uid": "u1" } })),
            ("pods", "p") => {
                let token = json!({ "serviceAccountToken": { "audience": "projected" } });
                let volumes = json!([
                    { "projected": { "sources": [token, { "serviceAccountToken": {} }] } },
                    { "persistentVolumeClaim": { "claimName": "c" } },
                    { "azureFile": {} },
                ]);
                let spec = json!({ "nodeName": "n1", "volumes": volumes });
                Some(json!({ "metadata": { "uid": "up" }, "spec": spec }))
            }
            ("pods", "m") => Some(mirror()),
            ("pods", "e") => Some(json!({
                "metadata": { "name": "e", "uid": "ue" },
                "spec": { "nodeName": "n1", "volumes": [{ "name": "data", "ephemeral": {} }] },
            })),
            ("persistentvolumeclaims", "c" | "e-data") => {
                Some(json!({ "spec": { "volumeName": "v" } }))
            }
            ("persistentvolumes", "v") => Some(json!({ "spec": { "csi": { "driver": "d" } } })),
            ("csidrivers", "file.csi.azure.com") => {
                Some(json!({ "spec": { "tokenRequests": [{ "audience": "migrated" }] } }))
            }
            ("csidrivers", "d") => {
                Some(json!({ "spec": { "tokenRequests": [{ "audience": "of-driver" }] } }))
            }
            _ => None,
        }
    }
}

fn ask(
    node: &str,
    resource: &str,
    name: &str,
    operation: Operation,
    old: &Value,
    object: &Value,
) -> Result<(), String> {
    let mut parts = resource.split('/');
    let mut part = || parts.next().unwrap_or_default();
    let group = part();
    let plural = part();
    let subresource = part();

    let user = User::new(format!("{NODE_PREFIX}{node}")).with_groups([NODES_GROUP]);
    let write = Write {
        resource: (group, plural),
        subresource,
        namespace: if plural == "leases" { LEASE_NAMESPACE } else { "ns" },
        name,
        operation,
        object,
        old,
    };

    restrict(&user, &write, &Stored).map_err(|refusal| match refusal {
        Refusal::Forbidden(why) => why,
        Refusal::NotFound(plural, name) => format!("{plural} {name} not found"),
    })
}

fn mirror() -> Value {
    json!({
        "metadata": {
            "annotations": { MIRROR_ANNOTATION: "x" },
            "ownerReferences": [{
                "apiVersion": "v1", "kind": "Node", "name": "n1", "uid": "u1",
                "controller": true, "blockOwnerDeletion": false,
            }],
        },
        "spec": { "nodeName": "n1" },
    })
}

#[test]
fn kubelets_create_only_mirror_pods() {
    let create = |pod: &Value| ask("n1", "/pods", "m", Operation::Create, &Value::Null, pod);
    assert_eq!(create(&mirror()), Ok(()));

    let changed = |pointer: &str, value: Value| {
        let mut pod = mirror();
        *pod.pointer_mut(pointer).unwrap() = value;
        create(&pod).unwrap_err()
    };

    for (pointer, value, why) in [
        (
            "/metadata/annotations",
            json!({}),
            "pod does not have \"kubernetes.io/config.mirror\" annotation, node \"n1\" can only \
             create mirror pods",
        ),
        (
            "/spec/nodeName",
            json!("n2"),
            "node \"n1\" can only create pods with spec.nodeName set to itself",
        ),
        (
            "/metadata/ownerReferences",
            json!([]),
            "node \"n1\" can only create pods with an owner reference set to itself",
        ),
        (
            "/metadata/ownerReferences",
            json!([mirror()["metadata"]["ownerReferences"][0], { "kind": "ReplicaSet" }]),
            "node \"n1\" can only create pods with a single owner reference set to itself",
        ),
        (
            "/metadata/ownerReferences/0/apiVersion",
            json!("example.com/v1"),
            "node \"n1\" can only create pods with an owner reference set to itself",
        ),
        (
            "/metadata/ownerReferences/0/kind",
            json!("Service"),
            "node \"n1\" can only create pods with an owner reference set to itself",
        ),
        (
            "/metadata/ownerReferences/0/name",
            json!("n2"),
            "node \"n1\" can only create pods with an owner reference set to itself",
        ),
        (
            "/metadata/ownerReferences/0/blockOwnerDeletion",
            json!(true),
            "node \"n1\" must not set blockOwnerDeletion on an owner reference",
        ),
        (
            "/metadata/ownerReferences/0/controller",
            Value::Null,
            "node \"n1\" can only create pods with a controller owner reference set to itself",
        ),
        (
            "/metadata/ownerReferences/0/uid",
            json!("other"),
            "node n1 UID mismatch: expected other got u1",
        ),
        (
            "/spec",
            json!({ "nodeName": "n1", "serviceAccountName": "sa" }),
            "node \"n1\" can not create pods that reference a service account",
        ),
        (
            "/spec",
            json!({ "nodeName": "n1", "imagePullSecrets": [{ "name": "s" }] }),
            "node \"n1\" can not create pods that reference secrets",
        ),
        (
            "/spec",
            json!({ "nodeName": "n1", "resourceClaims": [{ "name": "gpu" }] }),
            "node \"n1\" can not create pods that reference resourceclaims",
        ),
    ] {
        assert_eq!(changed(pointer, value), why);
    }
}

#[test]
fn kubelets_write_only_their_own_pods() {
    let here = json!({ "spec": { "nodeName": "n1" } });
    let there = json!({ "spec": {} });
    for (resource, operation) in [
        ("/pods", Operation::Delete),
        ("/pods/status", Operation::Update),
        ("/pods/eviction", Operation::Create),
    ] {
        assert_eq!(ask("n1", resource, "p", operation, &here, &here), Ok(()), "{resource}");
        assert!(ask("n1", resource, "p", operation, &there, &there).is_err(), "{resource}");
    }
    let labelled = json!({ "metadata": { "labels": { "a": "b" } }, "spec": { "nodeName": "n1" } });
    assert_eq!(
        ask("n1", "/pods/status", "p", Operation::Update, &here, &labelled).unwrap_err(),
        "node \"n1\" cannot update labels through pod status"
    );
    assert!(ask("n1", "/pods/exec", "p", Operation::Create, &here, &here).is_err());
}

#[test]
fn kubelets_cannot_change_node_fields_that_affect_scheduling() {
    let node = |labels: Value| json!({ "metadata": { "labels": labels } });
    let create = |name: &str, labels: Value| {
        ask("n1", "/nodes", name, Operation::Create, &Value::Null, &node(labels))
    };

    let own = json!({ "kubernetes.io/hostname": "n1", "x.node.kubernetes.io/y": "", "own": "" });
    assert_eq!(create("n1", own), Ok(()));
    assert_eq!(
        create("n2", json!({})).unwrap_err(),
        "node \"n1\" is not allowed to modify node \"n2\""
    );

    let steering =
        json!({ "node-restriction.kubernetes.io/a": "", "node-role.kubernetes.io/b": "" });
    assert_eq!(
        create("n1", steering.clone()).unwrap_err(),
        "node \"n1\" is not allowed to set the following labels: \
         node-restriction.kubernetes.io/a, node-role.kubernetes.io/b"
    );

    let update = |old: &Value, new: &Value| ask("n1", "/nodes", "n1", Operation::Update, old, new);
    let steered = node(steering);
    assert_eq!(update(&steered, &steered), Ok(()));
    assert!(update(&steered, &node(json!({}))).unwrap_err().starts_with("is not allowed to"));

    let tainted = json!({ "spec": { "taints": [{ "key": "a" }] } });
    assert_eq!(
        update(&tainted, &json!({ "spec": {} })).unwrap_err(),
        "node \"n1\" is not allowed to modify taints"
    );
}

#[test]
fn tokens_are_for_pods_of_the_node() {
    let ask = |node: &str, bound: Value| {
        let request = json!({ "spec": { "boundObjectRef": bound } });
        let resource = "/serviceaccounts/token";
        ask(node, resource, "sa", Operation::Create, &Value::Null, &request)
    };
    let pod = |name: &str, uid: &str| json!({ "apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid });
    assert_eq!(ask("n1", pod("p", "up")), Ok(()));
    for (node, bound, why) in [
        ("n1", Value::Null, "node requested token not bound to a pod"),
        ("n1", pod("p", ""), "node requested token with a pod binding without a uid"),
        ("n1", pod("q", "up"), "pod q not found"),
        ("n2", pod("p", "up"), "node requested token bound to a pod scheduled on a different node"),
    ] {
        assert_eq!(ask(node, bound), Err(why.to_owned()));
    }
    assert!(ask("n1", pod("p", "other")).unwrap_err().contains("(other) does not match"));
}

#[test]
fn leases_and_csi_nodes_must_have_the_nodes_name() {
    for resource in ["coordination.k8s.io/leases", "storage.k8s.io/csinodes"] {
        let ask =
            |name: &str| ask("n1", resource, name, Operation::Create, &Value::Null, &json!({}));
        assert_eq!(ask("n1"), Ok(()), "{resource}");
        assert!(ask("n2").is_err(), "{resource}");
    }
}

#[test]
fn kubelets_change_only_some_status_fields_of_claims() {
    let claim = |capacity: &str, phase: &str| json!({ "status": { "capacity": { "storage": capacity }, "phase": phase } });
    let ask = |new: &Value| {
        let resource = "/persistentvolumeclaims/status";
        ask("n1", resource, "c", Operation::Update, &claim("1Gi", "Bound"), new)
    };
    assert_eq!(ask(&claim("2Gi", "Bound")), Ok(()));
    assert!(ask(&claim("1Gi", "Lost")).is_err());
}

#[test]
fn other_users_are_not_restricted() {
    let write = Write {
        resource: ("", "nodes"),
        subresource: "",
        namespace: "",
        name: "n1",
        operation: Operation::Update,
        object: &Value::Null,
        old: &Value::Null,
    };
    for user in [User::new("alice"), User::new("system:node:n2")] {
        assert_eq!(restrict(&user, &write, &Stored), Ok(()));
    }
}

#[test]
fn kubelets_cannot_change_the_owners_of_their_node() {
    let owned = json!({ "metadata": { "ownerReferences": [{ "uid": "1" }] } });
    assert_eq!(
        ask("n1", "/nodes", "n1", Operation::Update, &json!({}), &owned).unwrap_err(),
        "node \"n1\" is not allowed to modify ownerReferences"
    );
}

#[test]
fn kubelets_write_only_their_own_resource_slices() {
    let slice = json!({ "spec": { "nodeName": "n1" } });
    for operation in [Operation::Create, Operation::Delete] {
        let may = |node| {
            ask(node, "resource.k8s.io/resourceslices", "s", operation, &slice, &slice).is_ok()
        };
        assert_eq!(["n1", "n2"].map(may), [true, false], "{operation:?}");
    }
}

#[test]
fn kubelets_ask_for_certificates_in_their_own_name() {
    use base64::Engine as _;
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "system:node:n1");
    let request = params.serialize_request(&rcgen::KeyPair::generate().unwrap()).unwrap();
    let request = base64::engine::general_purpose::STANDARD.encode(request.pem().unwrap());
    let object = json!({ "spec": { "request": request, "signerName": KUBELET_SIGNERS[0] } });
    let resource = "certificates.k8s.io/certificatesigningrequests";
    let may = |node| ask(node, resource, "r", Operation::Create, &Value::Null, &object).is_ok();
    assert_eq!(["n1", "n2"].map(may), [true, false]);
}

#[test]
fn tokens_are_for_audiences_that_the_pod_names_or_the_node_was_granted() {
    let may = |audiences: &[&str]| {
        let pod = json!({ "apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "up" });
        let request = json!({ "spec": { "boundObjectRef": pod, "audiences": audiences } });
        ask("n1", "/serviceaccounts/token", "sa", Operation::Create, &Value::Null, &request).is_ok()
    };
    assert!(may(&["projected"]) && may(&["of-driver"]) && may(&["granted"]));
    assert!(!may(&["other"]) && !may(&["projected", "other"]));
}

#[test]
fn a_mirror_pod_has_no_volume_that_needs_the_api() {
    for (volume, what) in [
        (json!({ "csi": { "driver": "a" } }), "csidrivers (via CSI volumes)"),
        (json!({ "glusterfs": {} }), "endpoints (via glusterFS volumes)"),
        (
            json!({ "projected": { "sources": [{ "clusterTrustBundle": {} }] } }),
            "clustertrustbundles",
        ),
    ] {
        let mut pod = mirror();
        pod["spec"]["volumes"] = json!([{ "emptyDir": {} }, volume]);
        let created = ask("n1", "/pods", "m", Operation::Create, &Value::Null, &pod);
        assert_eq!(created, Err(format!("node \"n1\" can not create pods that reference {what}")));
    }
}

#[test]
fn a_mirror_pod_projects_only_the_downward_api() {
    for (source, is_allowed) in [(json!({ "downwardAPI": {} }), true), (json!({}), false)] {
        let mut pod = mirror();
        pod["spec"]["volumes"] = json!([{ "name": "v", "projected": { "sources": [source] } }]);
        assert_eq!(
            ask("n1", "/pods", "m", Operation::Create, &Value::Null, &pod).is_ok(),
            is_allowed
        );
    }
}

#[test]
fn a_kubelet_cannot_give_its_pod_a_claim() {
    let old = json!({ "spec": { "nodeName": "n1" } });
    let mut pod = old.clone();
    pod["status"]["extendedResourceClaimStatus"]["resourceClaimName"] = json!("other");
    let updated = ask("n1", "/pods/status", "p", Operation::Update, &old, &pod);
    assert_eq!(updated.unwrap_err(), "node \"n1\" cannot update extended resource claim status");
    pod["status"] = json!({ "extraNodeAllocatableResources": [{ "containerName": "c" }] });
    let updated = ask("n1", "/pods/status", "p", Operation::Update, &old, &pod);
    assert_eq!(updated.unwrap_err(), "node \"n1\" cannot update extra node allocatable resources");
}

#[test]
fn an_in_tree_volume_has_the_audiences_of_its_csi_driver() {
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "up" });
    let request = json!({ "spec": { "audiences": ["migrated"], "boundObjectRef": pod } });
    assert_eq!(
        ask("n1", "/serviceaccounts/token", "a", Operation::Create, &Value::Null, &request),
        Ok(())
    );
}

#[test]
fn an_ephemeral_volume_has_the_audiences_of_its_claims_driver() {
    let may = |audience: &str| {
        let pod = json!({ "apiVersion": "v1", "kind": "Pod", "name": "e", "uid": "ue" });
        let request = json!({ "spec": { "audiences": [audience], "boundObjectRef": pod } });
        ask("n1", "/serviceaccounts/token", "a", Operation::Create, &Value::Null, &request).is_ok()
    };
    assert_eq!(["of-driver", "migrated"].map(may), [true, false]);
}

const POD_CERTIFICATES: &str = "certificates.k8s.io/podcertificaterequests";

/// The node authorizer refuses these writes too, but RBAC may allow them.
#[test]
fn some_writes_are_forbidden_even_for_the_kubelets_own_objects() {
    let own = json!({ "spec": { "nodeName": "n1" } });
    for (resource, operation, why) in [
        (
            "/pods",
            Operation::Update,
            "unexpected operation \"UPDATE\", node \"n1\" can only create and delete mirror pods",
        ),
        ("/persistentvolumeclaims", Operation::Update, "may only update PVC status"),
        (POD_CERTIFICATES, Operation::Update, "unexpected operation UPDATE"),
        (POD_CERTIFICATES, Operation::Delete, "unexpected operation DELETE"),
    ] {
        assert_eq!(ask("n1", resource, "p", operation, &own, &own), Err(why.to_owned()));
    }
}

#[test]
fn a_mirror_pod_gets_no_certificate() {
    let request = json!({ "spec": { "nodeName": "n1", "nodeUID": "u1", "podName": "m" } });
    assert_eq!(
        ask("n1", POD_CERTIFICATES, "r", Operation::Create, &Value::Null, &request).unwrap_err(),
        "pod \"ns/m\" is a mirror pod"
    );
}

#[test]
fn a_kubelet_without_a_node_name_writes_nothing() {
    let unscheduled = json!({ "spec": { "nodeName": "" } });
    assert_eq!(
        ask("", "/pods", "p", Operation::Delete, &unscheduled, &Value::Null).unwrap_err(),
        "could not determine node from user \"system:node:\""
    );
}

#[test]
fn kubelets_write_leases_only_in_the_namespace_of_node_leases() {
    let user = User::new("system:node:n1").with_groups([NODES_GROUP]);
    let write = Write {
        resource: ("coordination.k8s.io", "leases"),
        subresource: "",
        namespace: "kube-system",
        name: "n1",
        operation: Operation::Create,
        object: &json!({}),
        old: &Value::Null,
    };
    let why = "can only access leases in the \"kube-node-lease\" system namespace";
    assert_eq!(restrict(&user, &write, &Stored), Err(Refusal::Forbidden(why.to_owned())));
}
