use serde_json::{Value, json};

use super::*;

fn kubelet(node: &str) -> User {
    User::new(format!("{NODE_PREFIX}{node}")).with_groups([NODES_GROUP])
}

/// Authorizes a kubelet's request, which is written as
/// `verb group/resource[/subresource] [namespace/]name [selector]`.
fn ask(authorizer: &NodeAuthorizer, node: &str, question: &str) -> Result<(), String> {
    let mut words = question.split(' ');
    let mut word = || words.next().unwrap_or_default();
    let verb = word();
    let path = word();
    let object = word();
    let field_selector = word();

    let mut path = path.split('/');
    let mut part = || path.next().unwrap_or_default();
    let group = part();
    let resource = part();
    let subresource = part();

    let (namespace, name) = object.split_once('/').unwrap_or(("", object));
    let target = ResourceTarget {
        group,
        resource,
        subresource,
        namespace,
        name,
        field_selector,
        ..ResourceTarget::default()
    };

    let user = kubelet(node);
    let attributes = Attributes { user: &user, verb, target: Target::Resource(target) };
    let answer = authorizer.authorize(&attributes);
    if answer.is_allowed() { Ok(()) } else { Err(answer.reason.into_owned()) }
}

fn pod(node: &str) -> Value {
    json!({
        "metadata": {},
        "spec": {
            "nodeName": node,
            "serviceAccountName": "sa",
            "imagePullSecrets": [{ "name": "pull" }],
            "initContainers": [{ "envFrom": [{ "configMapRef": { "name": "init" } }] }],
            "containers": [{ "env": [{ "valueFrom": { "secretKeyRef": { "name": "key" } } }] }],
            "volumes": [
                { "secret": { "secretName": "mounted" } },
                { "configMap": { "name": "files" } },
                { "projected": { "sources": [{ "secret": { "name": "projected" } }] } },
                { "persistentVolumeClaim": { "claimName": "claim" } },
                { "name": "scratch", "ephemeral": {} },
                { "csi": { "nodePublishSecretRef": { "name": "csi" } } },
            ],
            "resourceClaims": [{ "name": "gpu", "resourceClaimName": "gpu" }],
        },
    })
}

fn authorizer() -> NodeAuthorizer {
    let authorizer = NodeAuthorizer::new(&Features::default()).unwrap();
    authorizer.put(NodeObject::Pod, "ns", "p", &pod("n1"));
    authorizer
}

const NEEDED: [&str; 13] = [
    "get /secrets ns/pull",
    "watch /secrets ns/key",
    "list /secrets ns/mounted",
    "get /secrets ns/projected",
    "get /secrets ns/csi",
    "get /configmaps ns/init",
    "get /configmaps ns/files",
    "get /persistentvolumeclaims ns/claim",
    "patch /persistentvolumeclaims/status ns/p-scratch",
    "create /serviceaccounts/token ns/sa",
    "get resource.k8s.io/resourceclaims ns/gpu",
    "get /pods ns/p",
    "watch /pods ns/p",
];

#[test]
fn a_kubelet_reads_what_its_pods_need_and_nothing_else() {
    let authorizer = authorizer();
    let unrelated =
        |node: &str| format!("no relationship found between node '{node}' and this object");
    for question in NEEDED {
        assert_eq!(ask(&authorizer, "n1", question), Ok(()), "{question}");
        assert_eq!(ask(&authorizer, "n2", question), Err(unrelated("n2")), "{question}");
    }
    for question in ["get /secrets ns/other", "get /secrets other/pull", "get /configmaps ns/pull"]
    {
        assert_eq!(ask(&authorizer, "n1", question), Err(unrelated("n1")), "{question}");
    }
}

#[test]
fn removing_a_pod_removes_access_to_its_references() {
    let authorizer = authorizer();
    authorizer.put(NodeObject::Pod, "ns", "p", &pod("n2"));
    for question in NEEDED {
        assert!(ask(&authorizer, "n1", question).is_err(), "{question}");
        assert_eq!(ask(&authorizer, "n2", question), Ok(()), "{question}");
    }
    authorizer.remove(NodeObject::Pod, "ns", "p");
    for question in NEEDED {
        assert!(ask(&authorizer, "n2", question).is_err(), "{question}");
    }
}

#[test]
fn all_pods_can_be_removed_at_once() {
    let authorizer = authorizer();
    authorizer.forget(NodeObject::PersistentVolume);
    assert_eq!(ask(&authorizer, "n1", "get /pods ns/p"), Ok(()));
    authorizer.forget(NodeObject::Pod);
    assert!(ask(&authorizer, "n1", "get /pods ns/p").is_err());
}

#[test]
fn pods_share_what_they_need() {
    let authorizer = authorizer();
    authorizer.put(NodeObject::Pod, "ns", "q", &pod("n2"));
    assert_eq!(ask(&authorizer, "n2", "get /secrets ns/pull"), Ok(()));
    authorizer.remove(NodeObject::Pod, "ns", "q");
    assert_eq!(ask(&authorizer, "n1", "get /secrets ns/pull"), Ok(()));
    assert!(ask(&authorizer, "n2", "get /secrets ns/pull").is_err());
}

#[test]
fn mirror_pods_and_unscheduled_pods_grant_nothing() {
    let authorizer = NodeAuthorizer::new(&Features::default()).unwrap();
    let mut mirror = pod("n1");
    mirror["metadata"] = json!({ "annotations": { "kubernetes.io/config.mirror": "x" } });
    authorizer.put(NodeObject::Pod, "ns", "p", &mirror);
    authorizer.put(NodeObject::Pod, "ns", "q", &pod(""));
    assert_eq!(ask(&authorizer, "n1", "get /pods ns/p"), Ok(()));
    assert!(ask(&authorizer, "n1", "get /secrets ns/pull").is_err());
}

#[test]
fn volumes_are_reached_through_their_claims() {
    let authorizer = authorizer();
    let volume = json!({ "spec": {
        "claimRef": { "namespace": "ns", "name": "claim" },
        "csi": {
            "nodeStageSecretRef": { "namespace": "kube-system", "name": "stage" },
            "controllerPublishSecretRef": { "namespace": "kube-system", "name": "controller" },
        },
    }});
    authorizer.put(NodeObject::PersistentVolume, "", "v", &volume);
    assert_eq!(ask(&authorizer, "n1", "get /persistentvolumes v"), Ok(()));
    assert_eq!(ask(&authorizer, "n1", "get /secrets kube-system/stage"), Ok(()));
    assert!(ask(&authorizer, "n1", "get /secrets kube-system/controller").is_err());
    assert!(ask(&authorizer, "n2", "get /persistentvolumes v").is_err());
    let attachment = json!({ "spec": { "nodeName": "n2" } });
    authorizer.put(NodeObject::VolumeAttachment, "", "a", &attachment);
    assert_eq!(ask(&authorizer, "n2", "get storage.k8s.io/volumeattachments a"), Ok(()));
}

#[test]
fn a_volume_without_a_claim_grants_nothing() {
    let authorizer = authorizer();
    let secret = json!({ "namespace": "kube-system", "name": "stage" });
    let volume = json!({ "spec": { "csi": { "nodeStageSecretRef": secret } } });
    authorizer.put(NodeObject::PersistentVolume, "", "v", &volume);
    for question in ["get /persistentvolumes v", "get /secrets kube-system/stage"] {
        assert!(ask(&authorizer, "n1", question).is_err(), "{question}");
    }
}

#[test]
fn a_resource_slice_is_open_only_to_the_kubelet_of_its_node() {
    let authorizer = authorizer();
    authorizer.put(NodeObject::ResourceSlice, "", "s", &json!({ "spec": { "nodeName": "n1" } }));
    for verb in ["get", "update", "patch", "delete"] {
        let question = format!("{verb} resource.k8s.io/resourceslices s");
        let may = |node| ask(&authorizer, node, &question).is_ok();
        assert_eq!(["n1", "n2"].map(may), [true, false], "{verb}");
    }
}

#[test]
fn a_kubelet_gets_no_access_to_non_resource_paths() {
    let user = kubelet("n1");
    let target = Target::NonResource { path: "/metrics" };
    let answer = authorizer().authorize(&Attributes { user: &user, verb: "get", target });
    assert_eq!(answer.decision, Decision::NoOpinion);
}

#[test]
fn denials_have_kube_apiservers_reasons() {
    let authorizer = authorizer();
    for (question, why) in [
        ("list /secrets ns/", "No Object name found"),
        ("list /secrets ", "can only read namespaced object of this type"),
        ("update /secrets ns/pull", "can only read resources of this type"),
        ("list /persistentvolumes ", "can only get individual resources of this type"),
        ("get /nodes n2", "node 'n1' cannot read 'n2', only its own Node object"),
        ("list /nodes ", "node 'n1' cannot read all nodes, only its own Node object"),
        ("list /pods ns/", "can only list/watch pods with spec.nodeName field selector"),
        (
            "get coordination.k8s.io/leases default/n1",
            "can only access leases in the \"kube-node-lease\" system namespace",
        ),
        (
            "get coordination.k8s.io/leases kube-node-lease/n2",
            "can only access node lease with the same name as the requesting node",
        ),
        (
            "get storage.k8s.io/csinodes n2",
            "can only access CSINode with the same name as the requesting node",
        ),
        ("delete /nodes n1", ""),
        ("get /configmaps/x ns/files", "cannot read subresource"),
        ("delete /persistentvolumeclaims/status ns/claim", "can only get/update/patch this type"),
        ("get /persistentvolumeclaims/x ns/claim", "cannot get subresource"),
        (
            "update /serviceaccounts/token ns/sa",
            "can only create tokens for individual service accounts",
        ),
        ("create /serviceaccounts ns/sa", "can only create token subresource of serviceaccount"),
        (
            "get resource.k8s.io/resourceslices/status s",
            "cannot authorize ResourceSlice subresources",
        ),
        (
            "deletecollection resource.k8s.io/resourceslices  spec.nodeName=n2",
            "can only list/watch/deletecollection resourceslices with nodeName field selector",
        ),
        (
            "approve resource.k8s.io/resourceslices s",
            "only the following verbs are allowed for a ResourceSlice: get, watch, list, create, \
             update, patch, delete, deletecollection",
        ),
        (
            "delete certificates.k8s.io/podcertificaterequests ns/r",
            "nodes may not delete podcertificaterequests",
        ),
        (
            "update certificates.k8s.io/podcertificaterequests/status ns/r",
            "nodes may not access the status subresource of PodCertificateRequests",
        ),
        ("update /pods ns/p", ""),
        ("create /pods/exec ns/p", ""),
        (
            "watch coordination.k8s.io/leases kube-node-lease/n1",
            "can only get, create, update, patch, or delete a node lease",
        ),
        (
            "watch storage.k8s.io/csinodes n1",
            "can only get, create, update, patch, or delete a CSINode",
        ),
        ("update storage.k8s.io/csinodes/status n1", "cannot authorize CSINode subresources"),
    ] {
        assert_eq!(ask(&authorizer, "n1", question), Err(why.to_owned()), "{question}");
    }
}

#[test]
fn a_kubelet_may_write_its_node_and_its_pods() {
    let authorizer = authorizer();
    for question in [
        "get /nodes n1",
        "create /nodes ",
        "patch /nodes/status n1",
        "list /pods ns/ spec.nodeName=n1",
        "watch /pods  spec.nodeName==n1",
        "create /pods/eviction ns/p",
        "update coordination.k8s.io/leases kube-node-lease/n1",
        "list resource.k8s.io/resourceslices  spec.nodeName=n1",
        "create resource.k8s.io/resourceslices ",
        "update storage.k8s.io/csinodes n1",
        "list /services ",
        "create /events ns/",
    ] {
        assert_eq!(ask(&authorizer, "n1", question), Ok(()), "{question}");
    }

    for question in [
        "list /pods ns/ spec.nodeName=n12",
        "list /pods ns/ spec.nodeName!=n1",
        "list /pods ns/ spec.nodeName=n1,broken",
        r"list /pods ns/ x=y\,spec.nodeName=n1",
        "list /endpoints ns/",
        "create /secrets ns/",
    ] {
        assert!(ask(&authorizer, "n1", question).is_err(), "{question}");
    }
}

#[test]
fn other_users_get_no_opinion() {
    let authorizer = authorizer();
    let target = ResourceTarget { resource: "services", ..ResourceTarget::default() };
    for (user, reason) in [
        (User::new("system:node:n1"), ""),
        (User::new("alice").with_groups([NODES_GROUP]), ""),
        (kubelet(""), "unknown node for user \"system:node:\""),
    ] {
        let attributes = Attributes { user: &user, verb: "list", target: Target::Resource(target) };
        let answer = authorizer.authorize(&attributes);
        assert_eq!((answer.decision, &*answer.reason), (Decision::NoOpinion, reason));
    }
}
