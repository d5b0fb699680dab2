//! The controllers' writes are authorized.

use super::*;
use crate::delegation::{kubeconfig_of, reviews};

const ROLE_BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

fn binding(account: &str) -> Value {
    json!({"roleRef": {"kind": "ClusterRole", "name": format!("system:controller:{account}")},
        "subjects": [{"kind": "ServiceAccount", "namespace": "kube-system", "name": account}]})
}

#[tokio::test]
async fn controllers_work_only_where_and_while_their_roles_are_bound() {
    let (_server, mut admin) = start(TestServer::builder().flag("--simulate-nodes=1")).await;
    wait_for_code(&mut admin, &format!("{NAMESPACES}/default/serviceaccounts/default"), 200).await;
    let accounts =
        ["service-account-controller", "generic-garbage-collector", "deployment-controller"];
    for account in accounts {
        delete(&mut admin, &format!("{ROLE_BINDINGS}/system:controller:{account}")).await;
    }
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"});
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    let spec =
        json!({"replicas": 0, "selector": {"matchLabels": {"a": "b"}}, "template": template});
    for name in ["unbound", "bound"] {
        create(&mut admin, NAMESPACES, name, json!({})).await;
        let orphan = json!({"metadata": {"ownerReferences": [owner]}});
        create(&mut admin, &format!("{NAMESPACES}/{name}/secrets"), "a", orphan).await;
        let deployments = format!("/apis/apps/v1/namespaces/{name}/deployments");
        create(&mut admin, &deployments, "a", json!({"spec": spec})).await;
    }
    for name in ["bound", "unbound"] {
        let account = format!("{NAMESPACES}/{name}/serviceaccounts/default");
        let secret = format!("{NAMESPACES}/{name}/secrets/a");
        let apps = format!("/apis/apps/v1/namespaces/{name}");
        let sets = format!("{apps}/replicasets");
        assert_eq!(admin.get(&account).await.0, 404, "{name}");
        assert_eq!(admin.get(&secret).await.0, 200, "{name}");
        assert_eq!(admin.get(&sets).await.1["items"], json!([]), "{name}");

        let bindings = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{name}/rolebindings");
        for account in accounts {
            create(&mut admin, &bindings, account, binding(account)).await;
        }
        wait_for_code(&mut admin, &account, 200).await;
        wait_until_gone(&mut admin, &secret).await;
        wait_for_field(&mut admin, &sets, "/items/0/spec/replicas", &json!(0)).await;
    }
}

#[tokio::test]
async fn an_authorization_webhook_can_deny_the_removal_of_a_finalizer() {
    let mock = Mock::start(|seen| {
        let status = json!({"allowed": false, "denied": seen.body.contains("doomed")});
        response("200 OK", &json!({"status": status}).to_string())
    });
    let mock = mock.await;
    let kubeconfig = kubeconfig_of(&mock);
    let flags = ["--authorization-mode=Webhook", "--authorization-webhook-config-file"];
    let (_server, mut admin) =
        start(TestServer::builder().flags(flags).flag(kubeconfig.path())).await;
    wait_for_code(&mut admin, &format!("{NAMESPACES}/default/serviceaccounts/default"), 200).await;
    wait_for_code(&mut admin, &format!("{CONFIG_MAPS}/kube-root-ca.crt"), 200).await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    delete(&mut admin, DOOMED).await;
    let finalizes = |it: &Value| it["spec"]["resourceAttributes"]["subresource"] == "finalize";
    wait_for("the review of the last step")
        .until_async(async || reviews(&mock), |all| all.iter().any(finalizes))
        .await;
    let_controllers_work(&mut admin).await;
    assert_eq!(admin.get(DOOMED).await.0, 200);
}

#[tokio::test]
async fn a_fault_goes_with_its_owner_although_a_webhook_authorizes() {
    let mock = Mock::start(|_| response("200 OK", r#"{"status": {"allowed": true}}"#)).await;
    let kubeconfig = kubeconfig_of(&mock);
    let flags = [
        "--enable-rehearsal",
        "--authorization-mode=Webhook",
        "--authorization-webhook-config-file",
    ];
    let (_server, mut admin) =
        start(TestServer::builder().flags(flags).flag(kubeconfig.path())).await;
    let faults = "/apis/rehearsal.apiserver.test/v1alpha1/faults";
    let owner = json!({"apiVersion": "v1", "kind": "Node", "name": "gone", "uid": "1"});
    let fault = json!({"metadata": {"ownerReferences": [owner]}, "spec": {"occupy": {"priorityLevel": "workload-low"}}});
    create(&mut admin, faults, "a", fault).await;
    wait_until_gone(&mut admin, &format!("{faults}/a")).await;
}
