//! What the simulated controllers write, and with which verbs.

use super::*;
use crate::delegation::{kubeconfig_of, reviews};

#[tokio::test]
async fn a_simulated_update_is_authorized_with_the_verb_of_the_real_controller() {
    let mock = Mock::start(|_| response("200 OK", r#"{"status": {"allowed": true}}"#)).await;
    let kubeconfig = kubeconfig_of(&mock);
    let flags = ["--authorization-mode=Webhook", "--authorization-webhook-config-file"];
    let (_server, mut admin) =
        start(TestServer::builder().simulate_nodes(1).flags(flags).flag(kubeconfig.path())).await;
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": template});
    for plural in ["replicasets", "deployments"] {
        let object = json!({"metadata": template["metadata"], "spec": spec});
        create(&mut admin, &format!("/apis/apps/v1/namespaces/default/{plural}"), "a", object)
            .await;
    }
    let balancer = json!({"spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}});
    create(&mut admin, "/api/v1/namespaces/default/services", "a", balancer).await;
    // The Deployment adopts the ReplicaSet with a patch, and gives it a revision with an update.
    for expected in [
        ["patch", "replicasets", ""],
        ["update", "replicasets", ""],
        ["update", "replicasets", "status"],
        ["patch", "pods", "status"],
        ["patch", "services", "status"],
    ] {
        let is_expected = |review: &Value| {
            let asked = &review["spec"]["resourceAttributes"];
            ["verb", "resource", "subresource"].map(|it| asked[it].as_str().unwrap_or(""))
                == expected
        };
        wait_for(&expected.join(" "))
            .until_async(async || reviews(&mock), |all| all.iter().any(is_expected))
            .await;
    }
}
