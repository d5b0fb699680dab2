//! The built-in controllers and the server itself obey webhooks and policies.

mod aggregated_dependents;
mod other_servers;
mod ownership_cycles;
mod permissions;
mod program;
mod restarts;
mod simulated;
mod users;
mod versions;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use apiserver::{TestServer, TestServerBuilder};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eventually::wait_for;
use https::testing::{Mock, response};
use serde_json::{Value, json};

use self::program::ServerProcess;
use crate::support::{
    API_SERVICES, CONFIG_MAPS, CRDS, Client, NAMESPACES, POLICIES, ROLES, ROOT, SECRETS, WEBHOOKS,
    admission_review, aggregating, client_config, connect_as, crd_version, manifest, named,
    on_disk, request_of, start, start_from, wait_for_code, wait_for_field, wait_until_gone,
    webhook_entry,
};

const BINDINGS: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
const DOOMED: &str = "/api/v1/namespaces/doomed";

async fn create(admin: &mut Client, path: &str, name: &str, mut object: Value) -> Value {
    object["metadata"]["name"] = json!(name);
    admin.create(path, &object).await
}

fn rules(operation: &str, resources: &[&str]) -> Value {
    json!([{"operations": [operation], "apiGroups": ["*"], "apiVersions": ["*"], "resources": resources}])
}

/// Creates the policy `name`, which denies with the message `no`.
async fn require(admin: &mut Client, name: &str, rules: Value, expression: &str) {
    let spec = json!({"matchConstraints": {"resourceRules": rules}, "validations": [{"expression": expression, "message": "no"}]});
    create(admin, POLICIES, name, json!({"spec": spec})).await;
    let spec = json!({"policyName": name, "validationActions": ["Deny"]});
    create(admin, BINDINGS, name, json!({"spec": spec})).await;
}

fn webhook(client: &Value, rules: &Value) -> Value {
    json!({"webhooks": [webhook_entry(json!({"timeoutSeconds": 30, "clientConfig": client, "rules": rules}))]})
}

/// Creates an owner, and returns an object that depends on it.
async fn dependent(admin: &mut Client, owner: &str) -> Value {
    let uid = &create(admin, CONFIG_MAPS, owner, json!({})).await["metadata"]["uid"];
    json!({"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": owner, "uid": uid}]}})
}

/// Returns once the garbage collector and the namespace controller have done some new work.
async fn let_controllers_work(admin: &mut Client) {
    let marker = dependent(admin, "marker-owner").await;
    create(admin, CONFIG_MAPS, "marker", marker).await;
    admin.delete(&format!("{CONFIG_MAPS}/marker-owner")).await;
    wait_until_gone(admin, &format!("{CONFIG_MAPS}/marker")).await;
    create(admin, NAMESPACES, "marker", json!({})).await;
    admin.delete(&format!("{NAMESPACES}/marker")).await;
    wait_until_gone(admin, &format!("{NAMESPACES}/marker")).await;
}

async fn wait_for_condition(admin: &mut Client, index: usize, message: &str) {
    let pointer = format!("/status/conditions/{index}/message");
    wait_for_field(admin, DOOMED, &pointer, &json!(message)).await;
}

fn crd(plural: &str) -> Value {
    let version = crd_version("v1", &json!({"type": "object"}));
    json!({"spec": {"group": "b.example.com", "scope": "Cluster", "names": {"plural": plural, "kind": "B"}, "versions": [version]}})
}

#[tokio::test]
async fn what_a_policy_protects_outlasts_its_namespace_its_owner_and_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    let expression = "oldObject.metadata.name != 'kept'";
    require(&mut admin, "a", rules("DELETE", &["secrets"]), expression).await;
    require(&mut admin, "b", rules("CREATE", &["serviceaccounts"]), "false").await;
    create(&mut admin, NAMESPACES, "bare", json!({})).await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    let owned = dependent(&mut admin, "owner").await;
    let secrets = format!("{DOOMED}/secrets");
    for name in ["other", "kept", "earlier"] {
        create(&mut admin, &secrets, name, json!({})).await;
        create(&mut admin, SECRETS, name, owned.clone()).await;
    }
    admin.delete(DOOMED).await;
    admin.delete(&format!("{CONFIG_MAPS}/owner")).await;
    let message = "Failed to delete all resource types, 1 remaining: secrets \"Unknown\" is forbidden: \
        ValidatingAdmissionPolicy 'a' with binding 'a' denied request: no";
    wait_for_condition(&mut admin, 2, message).await;
    wait_until_gone(&mut admin, &format!("{secrets}/earlier")).await;
    wait_until_gone(&mut admin, &format!("{SECRETS}/other")).await;
    assert_eq!(admin.get(&format!("{secrets}/other")).await.0, 200);
    drop(server);

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    let_controllers_work(&mut admin).await;
    for path in [&secrets, SECRETS] {
        assert_eq!(admin.get(&format!("{path}/kept")).await.0, 200, "{path}");
    }
    let account = format!("{NAMESPACES}/bare/serviceaccounts/default");
    assert_eq!(admin.get(&account).await.0, 404);
    admin.delete(BINDINGS).await;
    wait_until_gone(&mut admin, DOOMED).await;
    wait_until_gone(&mut admin, &format!("{SECRETS}/kept")).await;
    wait_for_code(&mut admin, &account, 200).await;
}

#[tokio::test]
async fn a_restart_does_not_establish_a_crd_whose_status_is_denied() {
    const OBJECTS: &str = "/apis/b.example.com/v1/bs";
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    require(&mut admin, "a", rules("UPDATE", &["customresourcedefinitions/status"]), "false").await;
    let created = create(&mut admin, CRDS, "bs.b.example.com", crd("bs")).await;
    drop(server);

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    let path = format!("{CRDS}/bs.b.example.com");
    assert_eq!(admin.get(&path).await.1["status"], created["status"]);
    admin.delete(BINDINGS).await;
    wait_for_code(&mut admin, &format!("{API_SERVICES}/v1.b.example.com"), 200).await;
    assert_eq!(admin.get(OBJECTS).await.0, 200);
}

#[tokio::test]
async fn a_crd_whose_status_is_denied_leaves_its_names_to_another() {
    let (_server, mut admin) = start(&[]).await;
    let status = rules("UPDATE", &["customresourcedefinitions/status"]);
    require(&mut admin, "a", status, "request.name != 'as.b.example.com'").await;
    create(&mut admin, CRDS, "as.b.example.com", crd("as")).await;
    create(&mut admin, CRDS, "bs.b.example.com", crd("bs")).await;
    wait_for_code(&mut admin, "/apis/b.example.com/v1/bs", 200).await;
}

#[tokio::test]
async fn a_loaded_policy_protects_loaded_objects_whose_owner_is_gone() {
    let version = "admissionregistration.k8s.io/v1";
    let policy = json!({"apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "a"},
        "spec": {"matchConstraints": {"resourceRules": rules("DELETE", &["secrets"])}, "validations": [{"expression": "false"}]}});
    let binding = json!({"apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "a"},
        "spec": {"policyName": "a", "validationActions": ["Deny"]}});
    let mut builder =
        TestServer::builder().manifest_text(policy.to_string()).manifest_text(binding.to_string());
    let owners = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}]);
    for index in 0..30 {
        let metadata =
            json!({"namespace": "default", "name": format!("s{index}"), "ownerReferences": owners});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
        builder = builder.manifest_text(secret.to_string());
    }
    let (_server, mut admin) = start_from(builder).await;
    let_controllers_work(&mut admin).await;
    assert_eq!(admin.get(SECRETS).await.1["items"].as_array().unwrap().len(), 30);
    admin.delete(BINDINGS).await;
    wait_for_field(&mut admin, SECRETS, "/items", &json!([])).await;
}

/// A review as a line: the end of the user's name, the operation and the resource.
fn summary(request: &Value) -> String {
    let text = |pointer| request.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let user = text("/userInfo/username").trim_start_matches("system:serviceaccount:kube-system:");
    let line = [user, text("/operation"), text("/resource/resource"), text("/subResource")];
    line.join(" ").trim_end().to_owned()
}

/// A webhook's response. A denial has the code 409, which the server must not mistake for a write
/// conflict.
fn verdict(request: &Value, allowed: bool) -> String {
    let verdict = json!({"uid": request["uid"], "allowed": allowed, "status": {"code": 409}});
    let review = admission_review(&verdict);
    response("200 OK", &review.to_string())
}

/// The expected lines summarize the reviews that a webhook gets in a cluster with kube-apiserver
/// and kube-controller-manager.
#[tokio::test]
async fn each_write_has_the_user_of_kubernetes_and_is_repeated_after_a_denial() {
    const RETRIED: [&str; 13] = [
        "service-account-controller CREATE serviceaccounts",
        "root-ca-cert-publisher CREATE configmaps",
        "resourcequota-controller UPDATE resourcequotas status",
        "clusterrole-aggregation-controller UPDATE clusterroles",
        "generic-garbage-collector DELETE secrets",
        "generic-garbage-collector UPDATE configmaps",
        "pvc-protection-controller UPDATE persistentvolumeclaims",
        "namespace-controller DELETE services",
        "namespace-controller UPDATE namespaces finalize",
        "system:apiserver UPDATE customresourcedefinitions status",
        "system:apiserver UPDATE flowschemas status",
        "system:apiserver CREATE apiservices",
        "system:apiserver DELETE apiservices",
    ];
    const ALLOWED: [&str; 3] = [
        "system:apiserver UPDATE resourcequotas status",
        "system:apiserver CREATE ipaddresses",
        "system:apiserver DELETE ipaddresses",
    ];
    let to_deny = parking_lot::Mutex::new(BTreeSet::from(RETRIED));
    let mock = Mock::start(move |seen| {
        let request = request_of(&seen.body);
        let allowed = !to_deny.lock().remove(summary(&request).as_str());
        verdict(&request, allowed)
    });
    let mock = mock.await;
    let (_server, mut admin) = start(&[]).await;
    let admin = &mut admin;
    create(admin, WEBHOOKS, "a", webhook(&client_config(&mock), &rules("*", &["*/*"]))).await;

    create(admin, NAMESPACES, "doomed", json!({})).await;
    let quotas = format!("{DOOMED}/resourcequotas");
    create(admin, &quotas, "a", json!({"spec": {"hard": {"services": "1"}}})).await;
    wait_for_field(admin, &format!("{quotas}/a"), "/status/used/services", &json!("0")).await;
    for default in ["serviceaccounts/default", "configmaps/kube-root-ca.crt"] {
        wait_for_code(admin, &format!("{DOOMED}/{default}"), 200).await;
    }
    let service = json!({"spec": {"ports": [{"port": 1}]}});
    create(admin, &format!("{DOOMED}/services"), "a", service).await;
    let claim = json!({"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}});
    create(admin, &format!("{DOOMED}/persistentvolumeclaims"), "a", claim).await;
    admin.delete(DOOMED).await;
    let owned = dependent(admin, "owner").await;
    create(admin, SECRETS, "a", owned).await;
    admin.delete(&format!("{CONFIG_MAPS}/owner?propagationPolicy=Foreground")).await;
    create(admin, ROLES, "part", part()).await;
    create(admin, ROLES, "whole", whole()).await;
    let schema = json!({"spec": {"priorityLevelConfiguration": {"name": "a"}}});
    create(admin, "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas", "a", schema).await;
    create(admin, CRDS, "bs.b.example.com", crd("bs")).await;
    wait_for_code(admin, "/apis/b.example.com/v1/bs", 200).await;
    create(admin, CRDS, "rivals.b.example.com", crd("rivals")).await;
    let rival = format!("{CRDS}/rivals.b.example.com");
    wait_for_field(admin, &rival, "/status/conditions/0/status", &json!("False")).await;
    wait_for_code(admin, &format!("{API_SERVICES}/v1.b.example.com"), 200).await;
    let custom = json!({"apiVersion": "b.example.com/v1", "kind": "B"});
    create(admin, "/apis/b.example.com/v1/bs", "a", custom).await;
    for path in [rival, format!("{CRDS}/bs.b.example.com")] {
        admin.delete(&path).await;
        wait_until_gone(admin, &path).await;
    }
    wait_until_gone(admin, DOOMED).await;

    let requests = || Vec::from_iter(mock.seen.lock().iter().map(|seen| request_of(&seen.body)));
    let count = |line: &str| requests().iter().filter(|request| summary(request) == line).count();
    for line in RETRIED {
        wait_for(line).until_async(async || count(line), |count| *count > 1).await;
    }
    assert_eq!(ALLOWED.map(count), [1; 3]);
    assert_ne!(count("namespace-controller UPDATE namespaces status"), 0);
    let unseen =
        ["system:apiserver DELETE bs", "system:apiserver UPDATE customresourcedefinitions"];
    assert_eq!(unseen.map(count), [0; 2]);
    let deletion = requests().into_iter().find(|request| summary(request) == RETRIED[7]).unwrap();
    let options = json!({"kind": "DeleteOptions", "apiVersion": "meta.k8s.io/v1", "propagationPolicy": "Background"});
    assert_eq!((&deletion["name"], &deletion["options"]), (&Value::Null, &options));
    let groups =
        ["system:serviceaccounts", "system:serviceaccounts:kube-system", "system:authenticated"];
    assert_eq!(deletion["userInfo"]["groups"], json!(groups));
}

#[tokio::test]
#[ignore = "slow: waits for a webhook that hangs"]
async fn a_webhook_that_hangs_holds_up_no_other_deletion_and_no_start() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let client = json!({"url": format!("https://{}", silent.local_addr().unwrap())});
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    create(&mut admin, WEBHOOKS, "a", webhook(&client, &rules("DELETE", &["secrets"]))).await;
    let owned = dependent(&mut admin, "owner").await;
    for index in 0..150 {
        create(&mut admin, SECRETS, &format!("s{index}"), owned.clone()).await;
    }
    admin.delete(&format!("{CONFIG_MAPS}/owner")).await;
    for index in 0..12 {
        let path = format!("{NAMESPACES}/n{index}");
        create(&mut admin, NAMESPACES, &format!("n{index}"), json!({})).await;
        for plural in ["secrets", "serviceaccounts"] {
            create(&mut admin, &format!("{path}/{plural}"), "a", json!({})).await;
        }
        admin.delete(&path).await;
        wait_until_gone(&mut admin, &format!("{path}/serviceaccounts/a")).await;
    }
    let_controllers_work(&mut admin).await;
    admin.delete(&format!("{ROLES}/view")).await;
    create(&mut admin, WEBHOOKS, "b", webhook(&client, &rules("*", &["*/*"]))).await;
    drop(server);

    let namespace = manifest("v1", "Namespace", "loaded", json!({}));
    let flags = ["--simulate-nodes=1"];
    let (_server, mut admin) = ServerProcess::start(&directory, &[namespace], &flags).await;
    assert_eq!(admin.get(SECRETS).await.1["items"].as_array().unwrap().len(), 150);
    admin.delete(WEBHOOKS).await;
    drop(silent);
    wait_for_field(&mut admin, "/api/v1/secrets", "/items", &json!([])).await;
    wait_for_code(&mut admin, &format!("{NAMESPACES}/loaded"), 200).await;
}

#[tokio::test]
async fn a_namespace_waits_for_its_objects_on_an_aggregated_server() {
    let is_held = Arc::new(AtomicBool::new(true));
    let holds = Arc::clone(&is_held);
    let mock = Mock::start(move |seen| {
        let resource = |name, verb| json!({"name": name, "kind": "A", "namespaced": true, "verbs": ["list", verb]});
        let held = json!({"metadata": {"name": "a", "finalizers": ["a.io/b"]}});
        let body = match seen.target().trim_start_matches(ROOT) {
            "" => json!({"resources": [resource("as", "delete"), resource("metrics", "get")]}),
            "/namespaces/doomed/as" if seen.head.starts_with("DELETE") => {
                return response("405 Method Not Allowed", "");
            }
            _ if holds.load(Ordering::Relaxed) => json!({"items": [held]}),
            _ => json!({"items": []}),
        };
        response("200 OK", &body.to_string())
    });
    let mock = mock.await;
    let (_server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    admin.delete(DOOMED).await;
    let message = "Some resources are remaining: as.a.example.com has 1 resource instances";
    wait_for_condition(&mut admin, 3, message).await;
    let single = format!("DELETE {ROOT}/namespaces/doomed/as/a ");
    let deletion =
        mock.seen.lock().iter().find(|request| request.head.starts_with(&single)).cloned();
    let user = "system:serviceaccount:kube-system:namespace-controller";
    assert_eq!(deletion.unwrap().header("X-Remote-User"), Some(user));

    let spec = json!({"group": "c.io", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1, "service": {"namespace": "a", "name": "a"}});
    create(&mut admin, API_SERVICES, "v1.c.io", json!({"spec": spec})).await;
    let message = "Discovery failed for some groups, 1 failing: unable to retrieve the complete list \
        of server APIs: c.io/v1: stale GroupVersion discovery: c.io/v1";
    wait_for_condition(&mut admin, 0, message).await;
    is_held.store(false, Ordering::Relaxed);
    wait_for_condition(&mut admin, 3, "All content successfully removed").await;
    admin.delete(&format!("{API_SERVICES}/v1.c.io")).await;
    wait_until_gone(&mut admin, DOOMED).await;
}

fn listing(plural: &str) -> Value {
    json!([{"verbs": ["list"], "apiGroups": [""], "resources": [plural]}])
}

fn whole() -> Value {
    json!({"rules": listing("configmaps"), "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"of": "whole"}}]}})
}

fn part() -> Value {
    json!({"metadata": {"labels": {"of": "whole"}}, "rules": listing("secrets")})
}

#[tokio::test]
async fn an_aggregated_role_has_its_own_rules_until_the_controller_may_replace_them() {
    let (server, mut admin) = start(&[]).await;
    let mut alice = connect_as(&server, "alice", &[]).await;
    let mut codes = async || [alice.get(CONFIG_MAPS).await.0, alice.get(SECRETS).await.0];
    create(&mut admin, ROLES, "whole", whole()).await;
    let binding = json!({"roleRef": {"kind": "ClusterRole", "name": "whole"}, "subjects": [{"kind": "User", "name": "alice"}]});
    create(&mut admin, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", "a", binding)
        .await;
    assert_eq!(codes().await, [200, 403]);

    require(&mut admin, "a", rules("UPDATE", &["clusterroles"]), "request.name != 'whole'").await;
    create(&mut admin, ROLES, "part", part()).await;
    create(&mut admin, ROLES, "marker", whole()).await;
    wait_for_field(&mut admin, &format!("{ROLES}/marker"), "/rules", &listing("secrets")).await;
    assert_eq!(codes().await, [200, 403]);

    admin.delete(POLICIES).await;
    let path = format!("{ROLES}/whole");
    wait_for_field(&mut admin, &path, "/rules", &listing("secrets")).await;
    assert_eq!(codes().await, [403, 200]);
    admin.delete(&format!("{ROLES}/part")).await;
    assert_eq!(codes().await, [403, 403]);
    wait_for_field(&mut admin, &path, "/rules", &Value::Null).await;
}

#[tokio::test]
async fn without_an_aggregation_controller_a_webhook_takes_no_access_away() {
    let (server, mut admin) =
        start_from(TestServer::builder().flag("--controllers=namespace")).await;
    let mut alice = connect_as(&server, "alice", &[]).await;
    let binding = json!({"roleRef": {"kind": "ClusterRole", "name": "view"}, "subjects": [{"kind": "User", "name": "alice"}]});
    create(&mut admin, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", "a", binding)
        .await;
    let client = json!({"service": {"namespace": "default", "name": "missing"}});
    let mut configuration = webhook(&client, &rules("*", &["*"]));
    configuration["webhooks"][0]["objectSelector"] = json!({"matchLabels": {"never": "set"}});
    create(&mut admin, WEBHOOKS, "a", configuration).await;
    assert_eq!([alice.get(CONFIG_MAPS).await.0, alice.get(SECRETS).await.0], [200, 403]);

    // Once an external controller writes the role, only what it has stored counts.
    let path = format!("{ROLES}/view?fieldManager=clusterrole-aggregation-controller");
    let mut view = admin.get(&path).await.1;
    view["rules"] = listing("secrets");
    assert_eq!(admin.call("PUT", &path, &view).await.0, 200);
    assert_eq!([alice.get(CONFIG_MAPS).await.0, alice.get(SECRETS).await.0], [403, 200]);
}

#[tokio::test]
async fn without_garbage_collection_a_delete_leaves_the_finalizers_alone() {
    let builder = TestServer::builder().flag("--enable-garbage-collector=false");
    let (_server, mut admin) = start_from(builder).await;
    for (policy, finalizers, code) in [
        ("Orphan", Value::Null, 404),
        ("Foreground", Value::Null, 404),
        ("Background", json!(["orphan"]), 200),
    ] {
        create(&mut admin, SECRETS, "a", json!({"metadata": {"finalizers": finalizers}})).await;
        let deleted = admin.delete(&format!("{SECRETS}/a?propagationPolicy={policy}")).await;
        assert_eq!(deleted["metadata"]["finalizers"], finalizers, "{policy}");
        assert_eq!(admin.get(&format!("{SECRETS}/a")).await.0, code, "{policy}");
    }
}

#[tokio::test]
async fn a_missing_namespace_is_provisioned_unless_a_policy_denies_it_or_in_a_dry_run() {
    let builder = TestServer::builder().flag("--enable-admission-plugins=NamespaceAutoProvision");
    let (_server, mut admin) = start_from(builder).await;
    let allowed = "request.userInfo.username == 'system:apiserver' && request.name != 'denied'";
    require(&mut admin, "a", rules("CREATE", &["namespaces"]), allowed).await;
    let object = json!({"metadata": {"generateName": "a"}});
    for (name, query, expected) in [
        ("new", "?dryRun=All", (404, 404)),
        ("new", "", (201, 200)),
        ("default", "", (201, 200)),
        ("denied", "", (403, 404)),
        ("in.valid", "", (403, 404)),
    ] {
        let namespace = format!("/api/v1/namespaces/{name}");
        let path = format!("{namespace}/configmaps{query}");
        let (code, body) = admin.call("POST", &path, &object).await;
        assert_eq!((code, admin.get(&namespace).await.0), expected, "{path}: {body}");
    }
}

#[tokio::test]
async fn a_policy_sees_webhook_configurations_but_not_its_own_binding() {
    let (_server, mut admin) = start(&[]).await;
    let collections = [WEBHOOKS.to_owned(), WEBHOOKS.replace("validating", "mutating")];
    for collection in &collections {
        create(&mut admin, collection, "kept", json!({})).await;
    }
    require(&mut admin, "a", rules("*", &["*"]), "false").await;
    for collection in &collections {
        let object = named("new");
        assert_eq!(admin.call("POST", collection, &object).await.0, 422, "{collection}");
        let kept = format!("{collection}/kept");
        assert_eq!(admin.call("DELETE", &kept, &json!({})).await.0, 422, "{collection}");
    }
    admin.delete(BINDINGS).await;
    admin.delete(&format!("{WEBHOOKS}/kept")).await;
}

#[tokio::test]
async fn the_objects_of_a_crd_without_a_served_version_outlast_their_namespace() {
    let (_server, mut admin) = start(&[]).await;
    let mut definition = crd("bs");
    definition["spec"]["scope"] = json!("Namespaced");
    create(&mut admin, CRDS, "bs.b.example.com", definition).await;
    let path = format!("{CRDS}/bs.b.example.com");
    wait_for_field(&mut admin, &path, "/status/conditions/1/status", &json!("True")).await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    let collection = "/apis/b.example.com/v1/namespaces/doomed/bs";
    let object = json!({"apiVersion": "b.example.com/v1", "kind": "B"});
    create(&mut admin, collection, "a", object).await;
    let serve = async |admin: &mut Client, is_served: bool| {
        let mut definition = admin.get(&path).await.1;
        definition["spec"]["versions"][0]["served"] = json!(is_served);
        assert_eq!(admin.call("PUT", &path, &definition).await.0, 200);
        wait_for_code(admin, collection, if is_served { 200 } else { 404 }).await;
    };
    serve(&mut admin, false).await;
    admin.delete(DOOMED).await;
    wait_until_gone(&mut admin, DOOMED).await;
    serve(&mut admin, true).await;
    assert_eq!(admin.get(&format!("{collection}/a")).await.0, 200);
}
