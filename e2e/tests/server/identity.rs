//! Black-box tests of authentication and authorization, and of update and connect semantics.
//!
//! The issuer of `data/issuer-token.txt` is fictional, and its private key was discarded.

use std::path::{Path, PathBuf};

use e2e::case::{Call, Sender};
use e2e::server::{Backend, Server};
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{
    PODS, RBAC, Requests as _, Running, SECRETS, cluster_role, cluster_role_binding, crd_version,
    json_call, launch, start,
};

/// How long a change may take to apply.
const PROMPTLY: std::time::Duration = std::time::Duration::from_secs(20);
const ISSUER: &str = "https://issuer.example.com";
const REVIEWS: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases";

fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data").join(name)
}

fn send(server: &Server, sender: &str, method: &str, path: &str, body: Value) -> (u16, Value) {
    let sender = Sender::Named(sender.to_owned());
    server.call(&json_call(method, path, body).sent_by(sender))
}

fn get(server: &Server, sender: &str, path: &str) -> (u16, Value) {
    server.call(&Call::of("GET", path).sent_by(Sender::Named(sender.to_owned())))
}

/// Creates the ClusterRole `name` with `rules`, and binds `user` to it.
fn allow(server: &Server, user: &str, name: &str, rules: &Value) {
    let role = cluster_role(name, rules);
    assert_eq!(send(server, "admin", "POST", &format!("{RBAC}/clusterroles"), role).0, 201);
    let binding = cluster_role_binding(name, "User", user);
    let path = format!("{RBAC}/clusterrolebindings");
    assert_eq!(send(server, "admin", "POST", &path, binding).0, 201);
}

/// Repeats a request until the response has the status `code`, and returns its body.
#[track_caller]
fn wait_for_status(server: &Server, code: u16, request: impl Fn(&Server) -> (u16, Value)) -> Value {
    wait_for(&format!("the status {code}"))
        .within(PROMPTLY)
        .until(|| request(server), |(found, _)| *found == code)
        .1
}

#[test]
fn oidc_tokens_authenticate_users() {
    let folder = tempfile::tempdir().unwrap();
    let keys = format!("--oidc-jwks-file={ISSUER}={}", data("issuer-keys.json").display());
    let launch = launch(folder.path(), Backend::Memory)
        .flag(format!("--oidc-issuer-url={ISSUER}"))
        .flag("--oidc-client-id=cluster")
        .flag("--oidc-groups-claim=groups")
        .flag("--oidc-signing-algs=ES256")
        .flag(keys);
    let server = start(&launch);

    let review = |file: &str| {
        let token = std::fs::read_to_string(data(file)).unwrap();
        let review = json_call("POST", REVIEWS, json!({}))
            .with_header("Authorization", &format!("Bearer {}", token.trim()))
            .sent_by(Sender::Anonymous);
        server.call(&review)
    };

    let (code, response) = review("issuer-token.txt");
    assert_eq!(code, 201, "{response}");
    let user = &response["status"]["userInfo"];
    assert_eq!(user["username"], format!("{ISSUER}#carol"));
    assert_eq!(user["groups"], json!(["dev", "system:authenticated"]));
    assert_eq!(review("issuer-token-for-others.txt").0, 401);
}

#[test]
fn an_invalid_configuration_file_gives_a_one_line_error() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("configuration.yaml");

    for (flag, kind, rest, named) in [
        (
            "--authentication-config",
            "AuthenticationConfiguration",
            "jwt: [{ issuer: { url: 'http://x', audiences: [a] }, claimMappings: { username: { \
             claim: sub, prefix: '' } } }]",
            "jwt[0].issuer.url: Invalid value: \"http://x\": URL scheme must be https",
        ),
        (
            "--authentication-config",
            "AuthenticationConfiguration",
            "jwd: []",
            "strict decoding error: unknown field \"jwd\"",
        ),
        (
            "--authorization-config",
            "AuthorizationConfiguration",
            "authorizers: [{ type: Webhook, name: w, webhook: {} }]",
            "authorizers[0].timeout: Required value",
        ),
    ] {
        let text = format!("apiVersion: apiserver.config.k8s.io/v1\nkind: {kind}\n{rest}\n");
        std::fs::write(&path, text).unwrap();
        let flag = format!("{flag}={}", path.display());
        let ended = launch(folder.path(), Backend::Memory)
            .run_to_end(&["--storage-backend=memory", &flag])
            .unwrap();

        assert_eq!(ended.status.code(), Some(1), "{ended:?}");
        assert_eq!(ended.stderr.lines().count(), 1, "{ended:?}");
        assert!(ended.stderr.contains(named), "{named}: {ended:?}");
    }
}

#[test]
fn kubelets_can_read_only_the_secrets_of_their_pods() {
    let server = Running::with(&["--authorization-mode=Node"]);
    for name in ["needed", "other"] {
        let secret = json!({ "metadata": { "name": name } });
        assert_eq!(send(&server, "admin", "POST", SECRETS, secret).0, 201);
    }

    let path = |name: &str| format!("{SECRETS}/{name}");
    assert_eq!(get(&server, "node", &path("needed")).0, 403);

    let pod = json!({
        "metadata": { "name": "p" },
        "spec": {
            "nodeName": "n1",
            "containers": [{
                "name": "c",
                "image": "i",
                "envFrom": [{ "secretRef": { "name": "needed" } }],
            }],
        },
    });
    let (code, response) = send(&server, "admin", "POST", PODS, pod);
    assert_eq!(code, 201, "{response}");
    wait_for_status(&server, 200, |server| get(server, "node", &path("needed")));

    let (code, response) = get(&server, "node", &path("other"));
    assert_eq!(code, 403);
    let message = response["message"].as_str().unwrap();
    assert!(message.ends_with(": no relationship found between node 'n1' and this object"));
}

#[test]
fn a_kubelet_gains_and_loses_access_as_its_pod_changes() {
    const CLAIM: &str = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims/made";
    let server = Running::with(&["--authorization-mode=Node"]);

    let container = |name| json!({ "name": name, "image": "i", "envFrom": [{ "secretRef": { "name": name } }] });
    let mut with_device = container("first");
    with_device["resources"] = json!({ "limits": { "example.com/a": "1" } });
    let spec = json!({
        "containers": [with_device],
        "resourceClaims": [{ "name": "c", "resourceClaimTemplateName": "t" }],
    });
    for name in ["p", "q"] {
        let pod = json!({ "metadata": { "name": name }, "spec": spec });
        assert_eq!(send(&server, "admin", "POST", PODS, pod).0, 201);
    }

    let update = |name: &str, subresource: &str, pointer: (&str, &str), value| {
        let mut pod = get(&server, "admin", &format!("{PODS}/{name}")).1;
        pod[pointer.0][pointer.1] = value;
        let (code, response) =
            send(&server, "admin", "PUT", &format!("{PODS}/{name}/{subresource}"), pod);
        assert_eq!(code, 200, "{response}");
    };

    // The Secrets and the ResourceClaim do not exist, so the kubelet gets a 404 if it has access,
    // and a 403 otherwise.
    let wait_for =
        |code, path: &str| wait_for_status(&server, code, |server| get(server, "node", path));
    let [first, added] = ["first", "added"].map(|name| format!("{SECRETS}/{name}"));
    for name in ["p", "q"] {
        wait_for(403, &format!("{PODS}/{name}"));
        let binding = json!({ "metadata": { "name": name }, "target": { "name": "n1" } });
        assert_eq!(
            send(&server, "admin", "POST", &format!("{PODS}/{name}/binding"), binding).0,
            201
        );
        wait_for(200, &format!("{PODS}/{name}"));
        update(name, "status", ("status", "message"), json!("changed"));
    }

    wait_for(403, &added);
    update(
        "p",
        "ephemeralcontainers",
        ("spec", "ephemeralContainers"),
        json!([container("added")]),
    );
    wait_for(404, &added);
    wait_for(404, &first);

    let claims = ("status", "resourceClaimStatuses");
    update("q", "status", claims, json!([{ "name": "c", "resourceClaimName": "made" }]));
    wait_for(404, CLAIM);
    update("q", "status", claims, json!([]));
    wait_for(403, CLAIM);

    let mapping =
        json!({ "containerName": "first", "resourceName": "example.com/a", "requestName": "r" });
    let extended = json!({ "resourceClaimName": "made", "requestMappings": [mapping] });
    update("q", "status", ("status", "extendedResourceClaimStatus"), extended);
    wait_for(404, CLAIM);
}

#[test]
fn node_restriction_limits_kubelets_to_their_own_node() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory)
        .flag("--authorization-mode=Node")
        .flag("--enable-admission-plugins=NodeRestriction");
    let server = start(&launch);

    let node = |name: &str| json!({ "metadata": { "name": name } });
    assert_eq!(send(&server, "node", "POST", "/api/v1/nodes", node("n1")).0, 201);
    let (code, response) = send(&server, "node", "POST", "/api/v1/nodes", node("n2"));
    assert_eq!(code, 403);
    assert_eq!(
        response["message"],
        "nodes \"n2\" is forbidden: node \"n1\" is not allowed to modify node \"n2\""
    );

    let pod = json!({
        "metadata": { "name": "p" },
        "spec": { "nodeName": "n2", "containers": [{ "name": "c", "image": "i" }] },
    });
    assert_eq!(send(&server, "node", "POST", PODS, pod.clone()).0, 403);
    assert_eq!(send(&server, "admin", "POST", PODS, pod).0, 201);

    let (code, response) = send(&server, "node", "DELETE", &format!("{PODS}/p"), json!({}));
    assert_eq!(code, 403);
    assert_eq!(
        response["message"],
        "pods \"p\" is forbidden: node \"n1\" can only delete pods with spec.nodeName set to \
         itself"
    );
}

#[test]
fn some_kinds_allow_create_on_update_and_require_a_resource_version() {
    let server = Running::new();
    let lease = json!({ "metadata": { "name": "l" }, "spec": { "holderIdentity": "a" } });
    let path = format!("{LEASES}/l");
    assert_eq!(send(&server, "admin", "PUT", &path, lease.clone()).0, 201);
    let (code, response) = send(&server, "admin", "PUT", &path, lease.clone());
    assert_eq!(code, 422);
    assert_eq!(
        response["message"],
        "leases.coordination.k8s.io \"l\" is invalid: metadata.resourceVersion: Invalid value: 0: \
         must be specified for an update"
    );
    let mut current = get(&server, "admin", &path).1;
    current["spec"]["holderIdentity"] = json!("b");
    assert_eq!(send(&server, "admin", "PUT", &path, current).0, 200);

    let config_map = json!({ "metadata": { "name": "c" } });
    let missing = "/api/v1/namespaces/default/configmaps/c";
    assert_eq!(send(&server, "admin", "PUT", missing, config_map).0, 404);

    let rules = json!([{
        "apiGroups": ["coordination.k8s.io"],
        "resources": ["leases"],
        "verbs": ["update", "get"],
    }]);
    allow(&server, "alice", "leases", &rules);
    wait_for_status(&server, 200, |server| get(server, "alice", &path));
    let (code, response) = send(
        &server,
        "alice",
        "PUT",
        &format!("{LEASES}/m"),
        json!({ "metadata": { "name": "m" } }),
    );
    assert_eq!(code, 403);
    assert_eq!(
        response["message"],
        "leases.coordination.k8s.io \"m\" is forbidden: User \"alice\" cannot create resource \
         \"leases\" in API group \"coordination.k8s.io\" in the namespace \"default\""
    );
}

#[test]
fn constrained_impersonation_allows_only_the_listed_actions() {
    let server = Running::new();
    let read = json!([{
        "apiGroups": [""],
        "resources": ["pods", "services"],
        "verbs": ["list"],
    }]);
    allow(&server, "carol", "readers", &read);

    let act = json!([
        {
            "apiGroups": ["authentication.k8s.io"],
            "resources": ["users"],
            "resourceNames": ["carol"],
            "verbs": ["impersonate:user-info"],
        },
        { "apiGroups": [""], "resources": ["pods"], "verbs": ["impersonate-on:user-info:list"] },
    ]);
    allow(&server, "bob", "actors", &act);

    let list = |server: &Server, path: &str, user: &str| {
        let list = Call::of("GET", path).with_header("Impersonate-User", user);
        server.call(&list.sent_by(Sender::Named("bob".to_owned())))
    };
    wait_for_status(&server, 200, |server| list(server, PODS, "carol"));

    let rejection = |path: &str, user: &str| {
        let (code, response) = list(&server, path, user);
        assert_eq!(code, 403);
        response["message"].as_str().unwrap().to_owned()
    };
    assert_eq!(
        rejection("/api/v1/services", "carol"),
        "services is forbidden: User \"bob\" cannot impersonate-on:user-info:list resource \
         \"services\" in API group \"\" at the cluster scope"
    );
    assert_eq!(
        rejection(PODS, "dave"),
        "users.authentication.k8s.io \"dave\" is forbidden: User \"bob\" cannot \
         impersonate:user-info resource \"users\" in API group \"authentication.k8s.io\" at the \
         cluster scope"
    );
}

#[test]
fn aggregated_cluster_roles_get_the_rules_of_their_parts() {
    let server = Running::new();
    let rules = |server: &Server| {
        let role = get(server, "admin", &format!("{RBAC}/clusterroles/view")).1;
        role["rules"].as_array().cloned().unwrap_or_default()
    };
    assert!(!rules(&server).is_empty());

    let added = json!({ "apiGroups": ["example.com"], "resources": ["things"], "verbs": ["get"] });
    let part = json!({
        "metadata": {
            "name": "things",
            "labels": { "rbac.authorization.k8s.io/aggregate-to-view": "true" },
        },
        "rules": [added],
    });
    let path = format!("{RBAC}/clusterroles");
    assert_eq!(send(&server, "admin", "POST", &path, part).0, 201);
    wait_for("the aggregated rule")
        .within(PROMPTLY)
        .until(|| rules(&server), |rules| rules.contains(&added));
}

#[test]
fn pods_without_a_node_cannot_be_connected_to() {
    let server = Running::new();
    let pod = json!({
        "metadata": { "name": "p" },
        "spec": { "containers": [{ "name": "c", "image": "i" }] },
    });
    assert_eq!(send(&server, "admin", "POST", PODS, pod).0, 201);

    for (path, code, message) in [
        ("p/exec?command=ls", 400, "pod p does not have a host assigned"),
        ("p/attach", 400, "pod p does not have a host assigned"),
        ("p/portforward", 400, "pod p does not have a host assigned"),
        ("p/exec?container=x", 400, "container x is not valid for pod p"),
        ("p/proxy/a/b", 400, "address not allowed"),
        ("q/exec", 404, "pods \"q\" not found"),
    ] {
        let (found, response) = get(&server, "admin", &format!("{PODS}/{path}"));
        assert_eq!((found, &response["message"]), (code, &json!(message)), "{path}");
    }
    assert_eq!(get(&server, "admin", &format!("{PODS}/p/log")), (204, Value::Null));
    let components = get(&server, "admin", "/api/v1/componentstatuses").1;
    assert_eq!(components["items"][0]["conditions"][0]["status"], "True");
}

#[test]
fn binding_an_aggregated_role_without_rules_is_still_an_escalation() {
    let server = Running::with(&["--disable-admission-plugins=ServiceAccount"]);
    let rules = json!([{ "verbs": ["*"], "apiGroups": ["*"], "resources": ["rolebindings"] }]);
    allow(&server, "bob", "binder", &rules);
    let bindings = format!("{RBAC}/namespaces/default/rolebindings");
    wait_for_status(&server, 200, |server| get(server, "bob", &bindings));

    let binding = json!({
        "metadata": { "name": "mine" },
        "roleRef": { "kind": "ClusterRole", "name": "admin" },
        "subjects": [{ "kind": "User", "name": "bob" }],
    });
    assert_eq!(send(&server, "bob", "POST", &bindings, binding).0, 403);
}

#[test]
fn becoming_the_manager_of_a_generated_binding_is_an_escalation() {
    let server = Running::new();
    let rule = json!({ "verbs": ["*"], "apiGroups": ["*"], "resources": ["clusterrolebindings"] });
    allow(&server, "bob", "binder", &json!([rule]));

    for (name, expected) in [("apiserver:administrators", 403), ("cluster-admin", 200)] {
        let path = format!("{RBAC}/clusterrolebindings/{name}");
        let mut binding = wait_for_status(&server, 200, |server| get(server, "bob", &path));
        binding["metadata"]["finalizers"] = json!(["a.test/b"]);
        let (code, mut binding) = send(&server, "bob", "PUT", &path, binding);
        assert_eq!(code, 200, "{binding}");
        let entries = binding["metadata"]["managedFields"].as_array_mut().unwrap();
        let of_server = entries.iter_mut().find(|it| it["manager"] == "kube-apiserver").unwrap();
        of_server["manager"] = json!("other");
        assert_eq!(send(&server, "bob", "PUT", &path, binding).0, expected, "{name}");
    }
}

#[test]
fn a_crd_cannot_replace_the_built_in_reviews() {
    let server = Running::new();
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    for group in ["authentication.k8s.io", "later.k8s.io"] {
        let crd = json!({
            "metadata": {
                "name": format!("selfsubjectreviews.{group}"),
                "annotations": { "api-approved.kubernetes.io": "unapproved" },
            },
            "spec": {
                "group": group,
                "scope": "Cluster",
                "names": { "plural": "selfsubjectreviews", "kind": "SelfSubjectReview" },
                "versions": [crd_version("v1", &json!({ "type": "object" }))],
            },
        });
        assert_eq!(send(&server, "admin", "POST", crds, crd).0, 201);
    }

    wait_for_status(&server, 200, |server| get(server, "admin", "/apis/later.k8s.io/v1"));
    let (_, review) = send(&server, "bob", "POST", REVIEWS, json!({}));
    assert_eq!(review["status"]["userInfo"]["username"], "bob", "{review}");
}

#[test]
fn token_lifetime_is_capped_by_the_flag() {
    let server = Running::with(&["--service-account-max-token-expiration=2h"]);
    let path = "/api/v1/namespaces/default/serviceaccounts/default/token";
    let granted = [600, 1_000_000].map(|seconds| {
        let request = json!({ "spec": { "expirationSeconds": seconds } });
        send(&server, "admin", "POST", path, request).1["spec"]["expirationSeconds"].take()
    });
    assert_eq!(granted, [600, 7200]);
}
