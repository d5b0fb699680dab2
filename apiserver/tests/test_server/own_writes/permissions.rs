//! The controllers' writes are authorized.

use super::*;
use crate::support::{kubeconfig_of, reviews};

const ROLE_BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

fn binding(account: &str) -> Value {
    json!({"roleRef": {"kind": "ClusterRole", "name": format!("system:controller:{account}")},
        "subjects": [{"kind": "ServiceAccount", "namespace": "kube-system", "name": account}]})
}

/// An authorization webhook that denies the reviews that contain `text`, and has no opinion on
/// others.
pub(super) async fn authorizer_denying(text: &'static str) -> Mock {
    let mock = Mock::start(move |seen| {
        let status = json!({"allowed": false, "denied": seen.body.contains(text)});
        response("200 OK", &json!({"status": status}).to_string())
    });
    mock.await
}

#[tokio::test]
async fn controllers_work_only_where_and_while_their_roles_are_bound() {
    let (_server, mut admin) = start_from(TestServer::builder().flag("--simulate-nodes=1")).await;
    wait_for_code(&mut admin, &format!("{NAMESPACES}/default/serviceaccounts/default"), 200).await;
    let accounts =
        ["service-account-controller", "generic-garbage-collector", "deployment-controller"];
    for account in accounts {
        admin.delete(&format!("{ROLE_BINDINGS}/system:controller:{account}")).await;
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
    let mock = authorizer_denying("doomed").await;
    let kubeconfig = kubeconfig_of(&mock);
    let flags = ["--authorization-mode=Webhook", "--authorization-webhook-config-file"];
    let (_server, mut admin) =
        start_from(TestServer::builder().flags(flags).flag(kubeconfig.path())).await;
    wait_for_code(&mut admin, &format!("{NAMESPACES}/default/serviceaccounts/default"), 200).await;
    wait_for_code(&mut admin, &format!("{CONFIG_MAPS}/kube-root-ca.crt"), 200).await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    admin.delete(DOOMED).await;
    let finalizes =
        |review: &Value| review["spec"]["resourceAttributes"]["subresource"] == "finalize";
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
        start_from(TestServer::builder().flags(flags).flag(kubeconfig.path())).await;
    let faults = "/apis/rehearsal.apiserver.test/v1alpha1/faults";
    let owner = json!({"apiVersion": "v1", "kind": "Node", "name": "gone", "uid": "1"});
    let fault = json!({"metadata": {"ownerReferences": [owner]}, "spec": {"occupy": {"priorityLevel": "workload-low"}}});
    create(&mut admin, faults, "a", fault).await;
    wait_until_gone(&mut admin, &format!("{faults}/a")).await;
}

#[tokio::test]
#[ignore = "slow: waits for a controller's retries"]
async fn a_restart_does_not_get_a_controller_past_its_missing_role() {
    let account = "service-account-controller";
    let name = format!("system:controller:{account}");
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    let mut unbound = binding(account);
    unbound["subjects"] = json!([]);
    unbound["metadata"] =
        json!({"annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"}});
    admin.delete(&format!("{ROLE_BINDINGS}/{name}")).await;
    create(&mut admin, ROLE_BINDINGS, &name, unbound).await;
    create(&mut admin, NAMESPACES, "stored", json!({})).await;
    drop(server);

    let pod = json!({"metadata": {"namespace": "loaded"}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    let manifests =
        [manifest("v1", "Namespace", "loaded", json!({})), manifest("v1", "Pod", "a", pod)];
    let (server, mut admin) = ServerProcess::start(&directory, &manifests, &[]).await;
    let held_up =
        ["stored/serviceaccounts/default", "loaded/serviceaccounts/default", "loaded/pods/a"];
    for path in held_up {
        assert_eq!(admin.get(&format!("{NAMESPACES}/{path}")).await.0, 404, "{path}");
    }
    assert_eq!(admin.get("/readyz").await.0, 500);

    create(&mut admin, ROLE_BINDINGS, "again", binding(account)).await;
    server.wait_until_ready().await;
    for path in held_up {
        wait_for_code(&mut admin, &format!("{NAMESPACES}/{path}"), 200).await;
    }
}

#[tokio::test]
#[ignore = "slow: waits for a controller's retries"]
async fn an_authorization_webhook_denies_the_controllers_during_a_start() {
    let mock =
        Mock::start(|_| response("200 OK", r#"{"status": {"allowed": false, "denied": true}}"#))
            .await;
    let kubeconfig = kubeconfig_of(&mock);
    let quota = json!({"spec": {"hard": {"pods": "1"}}});
    let builder = TestServer::builder()
        .flags(["--authorization-mode=Webhook,RBAC", "--authorization-webhook-config-file"])
        .flag(kubeconfig.path())
        .manifest_text(manifest("v1", "Namespace", "loaded", json!({})))
        .manifest_text(manifest("v1", "ResourceQuota", "a", quota));
    let (_server, mut admin) = start_from(builder).await;
    for path in ["serviceaccounts/default", "configmaps/kube-root-ca.crt"] {
        assert_eq!(admin.get(&format!("{NAMESPACES}/loaded/{path}")).await.0, 404, "{path}");
    }
    let quota = admin.get(&format!("{NAMESPACES}/default/resourcequotas/a")).await.1;
    assert_eq!(quota["status"], json!({}));
}

#[tokio::test]
async fn a_custom_resource_that_is_named_like_a_fault_is_authorized() {
    let mock = authorizer_denying("faults").await;
    let kubeconfig = kubeconfig_of(&mock);
    let mut definition = crd("faults");
    definition["spec"]["group"] = json!("rehearsal.apiserver.test");
    let name = "faults.rehearsal.apiserver.test";
    let owner = json!({"apiVersion": "v1", "kind": "Node", "name": "gone", "uid": "1"});
    let orphan = json!({"metadata": {"ownerReferences": [owner]}});

    let builder = TestServer::builder()
        .flags(["--authorization-mode=Webhook", "--authorization-webhook-config-file"])
        .flag(kubeconfig.path())
        .manifest_text(manifest(
            "apiextensions.k8s.io/v1",
            "CustomResourceDefinition",
            name,
            definition,
        ))
        .manifest_text(manifest("rehearsal.apiserver.test/v1", "B", "a", orphan));
    let (_server, mut admin) = start_from(builder).await;

    let is_of_faults =
        |review: &Value| review["spec"]["resourceAttributes"]["resource"] == "faults";
    wait_for("the review of the deletion")
        .until_async(async || reviews(&mock), |all| all.iter().any(is_of_faults))
        .await;
    assert_eq!(admin.get("/apis/rehearsal.apiserver.test/v1/faults/a").await.0, 200);
}

/// Creates the aggregated role `whole`, and returns a user who has it.
async fn holder_of_whole(server: &TestServer, admin: &mut Client) -> Client {
    create(admin, ROLES, "whole", whole()).await;
    let binding = json!({"roleRef": {"kind": "ClusterRole", "name": "whole"}, "subjects": [{"kind": "User", "name": "alice"}]});
    create(admin, ROLE_BINDINGS, "whole", binding).await;
    connect_as(server, "alice", &[]).await
}

#[tokio::test]
async fn an_aggregated_role_has_only_its_stored_rules_while_its_controller_lacks_a_permission() {
    let (server, mut admin) = start(&[]).await;
    let mut alice = holder_of_whole(&server, &mut admin).await;
    let mut codes = async || [alice.get(CONFIG_MAPS).await.0, alice.get(SECRETS).await.0];
    let account = "clusterrole-aggregation-controller";
    admin.delete(&format!("{ROLE_BINDINGS}/system:controller:{account}")).await;
    create(&mut admin, ROLES, "part", part()).await;
    for verb in ["patch", "escalate"] {
        assert_eq!(codes().await, [200, 403], "without {verb}");
        let rule = json!({"verbs": [verb], "apiGroups": ["*"], "resources": ["clusterroles"]});
        create(&mut admin, ROLES, verb, json!({"rules": [rule]})).await;
        let mut binding = binding(account);
        binding["roleRef"]["name"] = json!(verb);
        create(&mut admin, ROLE_BINDINGS, verb, binding).await;
    }
    assert_eq!(codes().await[1], 200);

    wait_for_field(&mut admin, &format!("{ROLES}/whole"), "/rules", &listing("secrets")).await;
    admin.delete(&format!("{ROLE_BINDINGS}/patch")).await;
    admin.delete(&format!("{ROLES}/part")).await;
    assert_eq!(codes().await, [403, 200]);
    create(&mut admin, ROLE_BINDINGS, "again", binding(account)).await;
    assert_eq!(codes().await, [403, 403]);
}

#[tokio::test]
async fn an_authorization_webhook_stops_aggregation_only_where_it_can_deny_the_controller() {
    let mock = authorizer_denying("clusterroles").await;
    let kubeconfig = kubeconfig_of(&mock);
    for (modes, controllers, code) in [
        ("Webhook,RBAC", "*", 403),
        ("RBAC,Webhook", "*", 200),
        ("Webhook,RBAC", "*,-clusterrole-aggregation", 200),
    ] {
        let builder = TestServer::builder()
            .flags(["--authorization-mode", modes, "--controllers", controllers])
            .flag("--authorization-webhook-config-file")
            .flag(kubeconfig.path());
        let (server, mut admin) = start_from(builder).await;
        let mut alice = holder_of_whole(&server, &mut admin).await;
        create(&mut admin, ROLES, "part", part()).await;
        assert_eq!(alice.get(SECRETS).await.0, code, "{modes} {controllers}");
    }
}

#[tokio::test]
async fn the_default_roles_are_filled_when_a_server_behind_a_webhook_is_ready() {
    let mock = Mock::start(|_| response("200 OK", r#"{"status": {"allowed": false}}"#)).await;
    let kubeconfig = kubeconfig_of(&mock);
    let flags = ["--authorization-mode=Webhook,RBAC", "--authorization-webhook-config-file"];
    let (server, mut admin) =
        start_from(TestServer::builder().flags(flags).flag(kubeconfig.path())).await;
    for name in ["view", "edit", "admin"] {
        let (_, role) = admin.get(&format!("{ROLES}/{name}")).await;
        assert!(role["rules"][0].is_object(), "{role}");
    }
    let mut reader = connect_as(&server, "alice", &["apiserver:readers"]).await;
    assert_eq!(reader.get(CONFIG_MAPS).await.0, 200);
}

#[tokio::test]
async fn a_webhook_from_a_reload_stops_aggregation_when_a_policy_no_longer_does() {
    let mock = Mock::start(|seen| {
        let status = json!({"allowed": seen.body.contains("nodes"), "denied": seen.body.contains("clusterroles")});
        response("200 OK", &json!({"status": status}).to_string())
    });
    let mock = mock.await;

    let kubeconfig = kubeconfig_of(&mock);
    let webhook = json!({"type": "Webhook", "name": "a", "webhook": {"timeout": "20s",
        "subjectAccessReviewVersion": "v1", "failurePolicy": "Deny",
        "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": kubeconfig.path()}}});
    let rbac = json!({"type": "RBAC", "name": "b"});
    let file = tempfile::NamedTempFile::new().unwrap();
    let configure = |authorizers: &[&Value]| {
        let config = json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration", "authorizers": authorizers});
        std::fs::write(&file, config.to_string()).unwrap();
    };

    configure(&[&rbac]);
    let (server, mut admin) =
        start_from(TestServer::builder().flag("--authorization-config").flag(file.path())).await;

    let mut alice = holder_of_whole(&server, &mut admin).await;
    require(&mut admin, "a", rules("UPDATE", &["clusterroles"]), "false").await;
    create(&mut admin, ROLES, "part", part()).await;

    configure(&[&webhook, &rbac]);
    wait_for_code(&mut alice, "/api/v1/nodes", 200).await;
    admin.delete(BINDINGS).await;
    admin.delete(POLICIES).await;
    // A write waits until the policy is out of force.
    create(&mut admin, SECRETS, "a", json!({})).await;
    assert_eq!(alice.get(SECRETS).await.0, 403);
}
