//! The controllers write in the version that discovery prefers.

use super::*;

const DEFINITION: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/bs.b.example.com";
const OWNED: &str = "/apis/b.example.com/v1/namespaces/default/bs/a";
const CONTAINED: &str = "/apis/b.example.com/v1/namespaces/doomed/bs/a";

/// Stores `v1`, prefers `v2` and does not serve `v3`. Only `v1` has the field `old`.
fn three_versions() -> Value {
    let version = |name: &str, properties: Value| {
        let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
        json!({"name": name, "served": name != "v3", "storage": name == "v1", "schema": schema})
    };
    let mut definition = crd("bs");
    definition["spec"]["scope"] = json!("Namespaced");
    let stored = version("v1", json!({"old": {"type": "string"}}));
    definition["spec"]["versions"] =
        json!([stored, version("v2", json!({})), version("v3", json!({}))]);
    definition
}

/// Starts a server with the objects [`OWNED`] and [`CONTAINED`].
async fn start_with(definition: Value) -> (TestServer, Client) {
    start_with_objects(TestServer::builder(), definition).await
}

async fn start_with_objects(builder: TestServerBuilder, definition: Value) -> (TestServer, Client) {
    let (server, mut admin) = start_from(builder).await;
    create(&mut admin, CRDS, "bs.b.example.com", definition).await;
    wait_for_field(&mut admin, DEFINITION, "/status/conditions/1/status", &json!("True")).await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    let mut object = json!({"apiVersion": "b.example.com/v1", "kind": "B", "old": "a"});
    create(&mut admin, CONTAINED.trim_end_matches("/a"), "a", object.clone()).await;
    object["metadata"] = dependent(&mut admin, "owner").await["metadata"].take();
    create(&mut admin, OWNED.trim_end_matches("/a"), "a", object).await;
    (server, admin)
}

async fn assert_both_outlast_their_deletion(admin: &mut Client) {
    admin.delete(&format!("{CONFIG_MAPS}/owner")).await;
    admin.delete(DOOMED).await;
    let reason = json!("ContentDeletionFailed");
    wait_for_field(admin, DOOMED, "/status/conditions/2/reason", &reason).await;
    let_controllers_work(admin).await;
    for path in [OWNED, CONTAINED] {
        assert_eq!(admin.get(path).await.0, 200, "{path}");
    }
}

async fn protect_exactly_v2(admin: &mut Client) {
    let mut rules = rules("DELETE", &["bs"]);
    rules[0]["apiVersions"] = json!(["v2"]);
    let constraints = json!({"matchPolicy": "Exact", "resourceRules": rules});
    let spec = json!({"matchConstraints": constraints, "validations": [{"expression": "false"}]});
    create(admin, POLICIES, "a", json!({"spec": spec})).await;
    let spec = json!({"policyName": "a", "validationActions": ["Deny"]});
    create(admin, BINDINGS, "a", json!({"spec": spec})).await;
}

#[tokio::test]
async fn an_exact_rule_for_the_preferred_version_protects_objects() {
    let (_server, mut admin) = start_with(three_versions()).await;
    protect_exactly_v2(&mut admin).await;
    assert_both_outlast_their_deletion(&mut admin).await;
    admin.delete(BINDINGS).await;
    wait_until_gone(&mut admin, OWNED).await;
    wait_until_gone(&mut admin, DOOMED).await;
}

fn with_dead_converter() -> Value {
    let mut definition = three_versions();
    let client = json!({"service": {"namespace": "default", "name": "missing"}});
    let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": client});
    definition["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": webhook});
    definition
}

#[tokio::test]
async fn the_dependents_of_a_terminating_owner_wait_for_its_conversion() {
    let (_server, mut admin) = start_with(with_dead_converter()).await;
    let owners = OWNED.trim_end_matches("/a");
    for (name, policy) in [("deleted", "Foreground"), ("orphaned", "Orphan")] {
        let mut owner = json!({"apiVersion": "b.example.com/v1", "kind": "B"});
        let created = create(&mut admin, owners, name, owner.clone()).await;
        owner["name"] = json!(name);
        owner["uid"] = created["metadata"]["uid"].clone();
        let owned = json!({"metadata": {"ownerReferences": [owner]}});
        let owned = create(&mut admin, SECRETS, name, owned).await;
        admin.delete(&format!("{owners}/{name}?propagationPolicy={policy}")).await;
        let_controllers_work(&mut admin).await;
        assert_eq!(admin.get(&format!("{SECRETS}/{name}")).await.1, owned);
    }
    let mut definition = admin.get(DEFINITION).await.1;
    definition["spec"]["conversion"] = json!({"strategy": "None"});
    assert_eq!(admin.call("PUT", DEFINITION, &definition).await.0, 200);
    wait_until_gone(&mut admin, &format!("{SECRETS}/deleted")).await;
    wait_until_gone(&mut admin, &format!("{owners}/orphaned")).await;
    assert_eq!(admin.get(&format!("{SECRETS}/orphaned")).await.0, 200);
}

#[tokio::test]
async fn objects_that_cannot_be_converted_stay_until_their_crd_is_deleted() {
    let (_server, mut admin) = start_with(with_dead_converter()).await;
    assert_both_outlast_their_deletion(&mut admin).await;
    admin.delete(DEFINITION).await;
    wait_until_gone(&mut admin, DOOMED).await;
}

#[tokio::test]
async fn a_simulated_converter_holds_up_only_writes_that_a_rule_must_see_converted() {
    let builder = TestServer::builder().flag("--simulate-nodes=1");
    let (_server, mut admin) = start_with_objects(builder, with_dead_converter()).await;
    let path = |plural: &str| format!("{NAMESPACES}/default/{plural}");
    wait_for_code(&mut admin, &path("serviceaccounts/default"), 200).await;
    let pod = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    create(&mut admin, &path("pods"), "a", pod).await;
    let service = json!({"spec": {"selector": {"a": "b"}, "ports": [{"port": 443}]}});
    create(&mut admin, &path("services"), "missing", service).await;
    let ready = "/subsets/0/addresses/0/targetRef/name";
    wait_for_field(&mut admin, &path("endpoints/missing"), ready, &json!("a")).await;

    let operator = json!({"service": {"namespace": "default", "name": "missing"}});
    for version in ["v1", "v2"] {
        let mut rules = rules("*", &["bs"]);
        rules[0]["apiVersions"] = json!([version]);
        create(&mut admin, WEBHOOKS, version, webhook(&operator, &rules)).await;
    }
    protect_exactly_v2(&mut admin).await;
    assert_both_outlast_their_deletion(&mut admin).await;
    require(&mut admin, "b", rules("*", &["bs"]), "true").await;
    admin.delete(&format!("{POLICIES}/a")).await;
    wait_until_gone(&mut admin, OWNED).await;
    wait_until_gone(&mut admin, DOOMED).await;

    let owners = OWNED.trim_end_matches("/a");
    for (name, policy, code) in [("deleted", "Foreground", 404), ("orphaned", "Orphan", 200)] {
        let mut owner = json!({"apiVersion": "b.example.com/v1", "kind": "B"});
        let created = create(&mut admin, owners, name, owner.clone()).await;
        owner["name"] = json!(name);
        owner["uid"] = created["metadata"]["uid"].clone();
        create(&mut admin, SECRETS, name, json!({"metadata": {"ownerReferences": [owner]}})).await;
        let_controllers_work(&mut admin).await;
        admin.delete(&format!("{owners}/{name}?propagationPolicy={policy}")).await;
        wait_until_gone(&mut admin, &format!("{owners}/{name}")).await;
        wait_for_code(&mut admin, &format!("{SECRETS}/{name}"), code).await;
    }
}

#[tokio::test]
async fn orphaning_is_admitted_and_pruned_in_the_preferred_version() {
    let (_server, mut admin) = start_with(three_versions()).await;
    require(&mut admin, "a", rules("UPDATE", &["bs"]), "request.requestKind.version == 'v2'").await;
    let owner = format!("{CONFIG_MAPS}/owner");
    admin.delete(&format!("{owner}?propagationPolicy=Orphan")).await;
    wait_until_gone(&mut admin, &owner).await;
    let (code, orphan) = admin.get(OWNED).await;
    assert_eq!((code, &orphan["old"]), (200, &Value::Null));
    assert_eq!(orphan["metadata"]["ownerReferences"], Value::Null);
}

#[tokio::test]
async fn objects_without_a_served_version_are_neither_counted_nor_collected() {
    let (_server, mut admin) = start_with(three_versions()).await;
    let serve = async |admin: &mut Client, is_served: bool| {
        let mut definition = admin.get(DEFINITION).await.1;
        definition["spec"]["versions"][0]["served"] = json!(is_served);
        definition["spec"]["versions"][1]["served"] = json!(is_served);
        assert_eq!(admin.call("PUT", DEFINITION, &definition).await.0, 200);
        wait_for_code(admin, CONTAINED, if is_served { 200 } else { 404 }).await;
    };
    serve(&mut admin, false).await;
    let quotas = format!("{NAMESPACES}/default/resourcequotas");
    let limits = json!({"hard": {"count/bs.b.example.com": "5"}});
    create(&mut admin, &quotas, "a", json!({"spec": limits})).await;
    let used = json!({"count/bs.b.example.com": "0"});
    wait_for_field(&mut admin, &format!("{quotas}/a"), "/status/used", &used).await;
    admin.delete(&format!("{CONFIG_MAPS}/owner")).await;
    let_controllers_work(&mut admin).await;

    require(&mut admin, "a", rules("DELETE", &["bs"]), "false").await;
    serve(&mut admin, true).await;
    assert_eq!(admin.get(OWNED).await.0, 200);
    admin.delete(BINDINGS).await;
    wait_until_gone(&mut admin, OWNED).await;
}
