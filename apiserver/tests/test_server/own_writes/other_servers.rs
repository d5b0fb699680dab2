//! The server's own writes that depend on another server.

use super::permissions::authorizer_denying;
use super::*;
use crate::support::{SERVICES, kubeconfig_of, reviews};

#[tokio::test]
async fn an_authorization_webhook_can_deny_a_controllers_deletion() {
    let mock = authorizer_denying("secrets").await;
    let kubeconfig = kubeconfig_of(&mock);
    let flags = ["--authorization-mode=Webhook", "--authorization-webhook-config-file"];
    let (_server, mut admin) =
        start_from(TestServer::builder().flags(flags).flag(kubeconfig.path())).await;
    let owned = dependent(&mut admin, "owner").await;
    create(&mut admin, SECRETS, "a", owned).await;
    admin.delete(&format!("{CONFIG_MAPS}/owner")).await;
    wait_for("the collector's review")
        .until_async(async || reviews(&mock), |reviews| !reviews.is_empty())
        .await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    create(&mut admin, &format!("{DOOMED}/secrets"), "a", json!({})).await;
    admin.delete(DOOMED).await;
    let message = "Failed to delete all resource types, 1 remaining: secrets is forbidden: User \
        \"system:serviceaccount:kube-system:namespace-controller\" cannot deletecollection resource \
        \"secrets\" in API group \"\" in the namespace \"doomed\"";
    wait_for_condition(&mut admin, 2, message).await;
    let_controllers_work(&mut admin).await;
    assert_eq!(admin.get("/api/v1/secrets").await.1["items"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn dependents_are_deleted_only_once_the_aggregated_server_says_their_owner_is_gone() {
    let mock = Mock::start(|seen| {
        let deleting = |finalizer| json!({"metadata": {"uid": "1", "deletionTimestamp": "2020-01-01T00:00:00Z", "finalizers": [finalizer]}});
        let body = match seen
            .target()
            .trim_start_matches(ROOT)
            .trim_start_matches("/namespaces/default/as/")
        {
            "" => {
                json!({"resources": [{"name": "as", "kind": "A", "namespaced": true, "verbs": ["get"]}]})
            }
            "/namespaces/default/as" => {
                json!({"items": [named("unserved"), named("unrouted")]})
            }
            "gone" => return response("404 Not Found", r#"{"details": {"name": "gone"}}"#),
            "unserved" | "unlisted" => return response("404 Not Found", r#"{"kind": "Status"}"#),
            "unrouted" => return response("404 Not Found", "404 page not found"),
            "failing" => return response("500 Internal Server Error", r#"{"kind": "Status"}"#),
            "live" => json!({"metadata": {"uid": "1"}}),
            "replaced" => json!({"metadata": {"uid": "2"}}),
            "waiting" => deleting("foregroundDeletion"),
            "orphaning" => deleting("orphan"),
            _ => json!({}),
        };
        response("200 OK", &body.to_string())
    });
    let mock = mock.await;
    let (_server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;

    let kept = ["live", "unserved", "unrouted", "failing", "garbled", "orphaning"];
    let collected = ["gone", "unlisted", "replaced", "waiting"];
    for name in kept.into_iter().chain(collected) {
        let owner =
            json!({"apiVersion": "a.example.com/v1", "kind": "A", "name": name, "uid": "1"});
        create(&mut admin, SECRETS, name, json!({"metadata": {"ownerReferences": [owner]}})).await;
    }

    for name in collected {
        wait_until_gone(&mut admin, &format!("{SECRETS}/{name}")).await;
    }
    let orphan = async || admin.get(&format!("{SECRETS}/orphaning")).await.1;
    wait_for("the orphaning")
        .until_async(orphan, |object| object["metadata"]["ownerReferences"].is_null())
        .await;
    let_controllers_work(&mut admin).await;

    for name in kept {
        assert_eq!(admin.get(&format!("{SECRETS}/{name}")).await.0, 200, "{name}");
    }
}

/// The garbage collector postpones its recheck after an APIService is deleted. An early recheck
/// would look up the owner among the CRD's objects, and conclude that it is gone.
#[tokio::test]
async fn another_owners_deletion_does_not_end_the_wait_for_a_replaced_api_service() {
    let mock = Mock::start(|seen| match seen.target().rsplit('/').next() {
        Some("gone") => response("404 Not Found", r#"{"details": {"name": "gone"}}"#),
        Some("v1") => {
            let resource =
                json!({"name": "bs", "kind": "B", "namespaced": false, "verbs": ["get"]});
            response("200 OK", &json!({"resources": [resource]}).to_string())
        }
        _ => response("200 OK", "{}"),
    });
    let mock = mock.await;
    let definition = manifest(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        "bs.b.example.com",
        crd("bs"),
    );
    let spec = json!({"group": "b.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
        "service": {"namespace": "default", "name": "missing"}});
    let replaced = manifest(
        "apiregistration.k8s.io/v1",
        "APIService",
        "v1.b.example.com",
        json!({"spec": spec}),
    );
    let builder = TestServer::builder().manifest_text(definition).manifest_text(replaced);
    let (_server, mut admin) = start_from(aggregating(builder, &mock)).await;
    let owned = |version: &str, kind: &str, name: &str| json!({"metadata": {"ownerReferences": [{"apiVersion": version, "kind": kind, "name": name, "uid": name}]}});
    create(&mut admin, SECRETS, "kept", owned("b.example.com/v1", "B", "live")).await;
    create(&mut admin, SECRETS, "first", owned("v1", "Secret", "none")).await;
    wait_until_gone(&mut admin, &format!("{SECRETS}/first")).await;

    admin.delete(&format!("{API_SERVICES}/v1.b.example.com")).await;
    create(&mut admin, SECRETS, "collected", owned("a.example.com/v1", "B", "gone")).await;
    wait_until_gone(&mut admin, &format!("{SECRETS}/collected")).await;
    assert_eq!(admin.get(&format!("{SECRETS}/kept")).await.0, 200);
}

#[tokio::test]
async fn a_webhook_that_hangs_on_one_address_holds_up_no_other_service() {
    const ADDRESSES: &str = "/apis/networking.k8s.io/v1/ipaddresses";
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = json!({"url": format!("https://{}", silent.local_addr().unwrap())});
    let mut hanging = webhook(&client, &rules("CREATE", &["ipaddresses"]));
    hanging["webhooks"][0]["failurePolicy"] = json!("Ignore");
    hanging["webhooks"][0]["matchConditions"] =
        json!([{"name": "a", "expression": "object.spec.parentRef.name == 'slow'"}]);
    let (server, mut admin) = start(&[]).await;
    create(&mut admin, WEBHOOKS, "a", hanging).await;

    let service = json!({"metadata": {"name": "slow"}, "spec": {"type": "NodePort", "ports": [{"port": 1, "nodePort": 30001}]}});
    let mut other = Client::connect(server.kubeconfig()).await;
    let overtaking = async {
        let _call = silent.accept().await.unwrap();
        create(&mut admin, SERVICES, "fast", service.clone()).await;
        drop(silent);
    };
    let ((code, status), ()) = tokio::join!(other.call("POST", SERVICES, &service), overtaking);
    assert_eq!(code, 422, "its port is taken by now: {status}");
    assert!(!admin.get(ADDRESSES).await.1.to_string().contains("slow"));
}

#[tokio::test]
async fn a_webhook_behind_simulated_pods_can_be_made_to_fail() {
    for (flag, code) in [("--simulate-webhooks=true", 201), ("--simulate-webhooks=false", 500)] {
        let builder = TestServer::builder().simulate_nodes(1).flag(flag)
            .manifest_text("{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}")
            .manifest_text("{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {selector: {a: b}, ports: [{port: 443}]}}");
        let (_server, mut admin) = start_from(builder).await;
        let client = json!({"service": {"namespace": "default", "name": "a"}});
        create(&mut admin, WEBHOOKS, "a", webhook(&client, &rules("CREATE", &["secrets"]))).await;
        let slices =
            "/apis/discovery.k8s.io/v1/endpointslices?labelSelector=kubernetes.io/service-name=a";
        wait_for_field(&mut admin, slices, "/items/0/endpoints/0/conditions/ready", &json!(true))
            .await;
        let (found, body) = admin.call("POST", SECRETS, &named("a")).await;
        assert_eq!(found, code, "{body}");
    }
}
