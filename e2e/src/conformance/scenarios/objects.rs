//! Rules of single kinds that the generic operations do not reach.

use serde_json::{Value, json};

use super::super::subject::Version;
use super::session::{Outcome, Session};
use super::{Needs, Scenario};
use crate::case::Call;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new("reviews-agree-with-impersonated-requests", reviews_agree),
        Scenario::new("schedulable-nodes-are-listed", schedulable_nodes_are_listed),
        Scenario::new("a-pod-certificate-has-a-bounded-lifetime", pod_certificate_lifetime)
            .needing(Needs::Since(Version(37))),
    ]
}

pub(super) fn pod(name: &str) -> Value {
    let containers = json!([{ "name": "main", "image": "app" }]);
    json!({ "metadata": { "name": name }, "spec": { "containers": containers } })
}

pub(super) fn deployment(name: &str, replicas: u32) -> Value {
    let labels = json!({ "app": name });
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": name },
        "spec": {
            "replicas": replicas,
            "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": pod(name)["spec"] },
        },
    })
}

fn reviews_agree(session: &Session<'_>) -> Outcome {
    let namespace = session.namespace()?;
    let user = format!("system:serviceaccount:{namespace}:reader");
    let core = format!("/api/v1/namespaces/{namespace}");
    let rbac = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}");
    let metadata = json!({ "name": "reader" });
    session.create(&format!("{core}/serviceaccounts"), &json!({ "metadata": metadata }))?;
    let rules = json!([{ "apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"] }]);
    session.create(&format!("{rbac}/roles"), &json!({ "metadata": metadata, "rules": rules }))?;
    let binding = json!({
        "metadata": metadata,
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "reader" },
        "subjects": [{ "kind": "ServiceAccount", "name": "reader", "namespace": namespace }],
    });
    session.create(&format!("{rbac}/rolebindings"), &binding)?;

    let reviews = [
        "/apis/authorization.k8s.io/v1/subjectaccessreviews".to_owned(),
        format!("/apis/authorization.k8s.io/v1/namespaces/{namespace}/localsubjectaccessreviews"),
    ];
    for (resource, code) in [("configmaps", 200), ("secrets", 403)] {
        let list = Call::of("GET", format!("{core}/{resource}"));
        let list = list.with_header("Impersonate-User", &user);
        session.eventually(|| session.send(&list)?.code(code))?;
        let attributes = json!({ "namespace": namespace, "verb": "list", "resource": resource });
        let review = json!({ "spec": { "user": user, "resourceAttributes": attributes } });
        for path in &reviews {
            session.create(path, &review)?.has(&json!({ "status": { "allowed": code == 200 } }))?;
        }
    }
    Ok(())
}

/// The scenario does the node controller's part, which is to remove the taint of a new node.
fn schedulable_nodes_are_listed(session: &Session<'_>) -> Outcome {
    let not_ready = json!({ "spec": { "taints": [{ "key": "node.kubernetes.io/not-ready" }] } });
    let untainted = json!({ "spec": { "taints": null } });
    for (name, is_cordoned) in [("a", false), ("b", false), ("cordoned", true)] {
        let node =
            json!({ "metadata": { "name": name }, "spec": { "unschedulable": is_cordoned } });
        session.create("/api/v1/nodes", &node)?.has(&not_ready)?;
        session.patch(&format!("/api/v1/nodes/{name}"), &untainted)?.has(&untainted)?;
    }
    session.get("/api/v1/nodes?fieldSelector=spec.unschedulable%3Dfalse")?.lists(&["a", "b"])
}

fn pod_certificate_lifetime(session: &Session<'_>) -> Outcome {
    const HOUR: u32 = 3600;
    const LONGEST: u32 = 91 * 24 * HOUR;
    let pods = format!("/api/v1/namespaces/{}/pods?dryRun=All", session.namespace()?);
    for (seconds, code) in [(HOUR - 1, 422), (HOUR, 201), (LONGEST, 201), (LONGEST + 1, 422)] {
        let certificate = json!({
            "signerName": "example.com/signer",
            "keyType": "ED25519",
            "credentialBundlePath": "bundle.pem",
            "maxExpirationSeconds": seconds,
        });
        let projected = json!({ "sources": [{ "podCertificate": certificate }] });
        let mut pod = pod("certified");
        pod["spec"]["volumes"] = json!([{ "name": "identity", "projected": projected }]);
        let reply = session.post(&pods, &pod)?.code(code)?;
        if code == 422 {
            reply.says("maxExpirationSeconds")?;
        }
    }
    Ok(())
}
