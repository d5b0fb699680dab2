//! The admission plugin OwnerReferencesPermissionEnforcement.

use api::json::Fields as _;
use apiserver::{TestServer, TestServerBuilder};
use https::testing::{Mock, response};
use serde_json::{Value, json};

use crate::support::{
    CONFIG_MAPS, Client, ROOT, aggregating, cluster_role, cluster_role_binding, connect_as,
    start_from, wait_for_code,
};

const CANNOT_DELETE: &str = "cannot set an ownerRef on a resource you can't delete: , <nil>";
const CANNOT_BLOCK: &str = "cannot set blockOwnerDeletion if an ownerReference refers to a \
                            resource you can't set finalizers on: , <nil>";

/// A server on which each group in `rules` is bound to a ClusterRole with that one rule.
fn builder() -> TestServerBuilder {
    let builder = TestServer::builder()
        .controllers([""; 0])
        .flag("--enable-admission-plugins=OwnerReferencesPermissionEnforcement");
    let rules = [
        ("write", "", "configmaps", &["create", "update"][..], &[][..]),
        ("delete", "", "configmaps", &["delete"], &[]),
        ("secret", "", "secrets/finalizers", &["update"], &["owner"]),
        ("remote", "a.example.com", "things/finalizers", &["update"], &[]),
        ("any", "*", "*/finalizers", &["update"], &[]),
    ];
    rules.into_iter().fold(builder, |builder, (name, group, resource, verbs, names)| {
        let rule = json!({"apiGroups": [group], "resources": [resource], "verbs": verbs, "resourceNames": names});
        let role = cluster_role(name, &json!([rule]));
        let binding = cluster_role_binding(name, "Group", name);
        builder.manifest_text(role.to_string()).manifest_text(binding.to_string())
    })
}

fn owner(api_version: &str, kind: &str, blocks: bool) -> Value {
    json!([{"apiVersion": api_version, "kind": kind, "name": "owner", "uid": "1", "blockOwnerDeletion": blocks}])
}

/// Why the write of the ConfigMap `a` with these owners is forbidden; empty if it is not.
async fn denial(server: &TestServer, groups: &[&str], method: &str, owners: &Value) -> String {
    let path = if method == "PUT" { format!("{CONFIG_MAPS}/a") } else { CONFIG_MAPS.to_owned() };
    let object = json!({"metadata": {"name": "a", "ownerReferences": owners}});
    let mut user = connect_as(server, "a", groups).await;
    let (code, body) = user.call(method, &format!("{path}?dryRun=All"), &object).await;
    assert!(matches!(code, 200 | 201 | 403), "{body}");
    body.text("message").replace("configmaps \"a\" is forbidden: ", "")
}

#[tokio::test]
async fn blocking_a_deletion_needs_the_finalizers_of_the_owner() {
    let server = builder().start().await.unwrap();
    let unknown = "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for \
                   APIVersion b/v1 Kind B: no matches for kind \"B\" in version \"b/v1\"";
    for (groups, owners, expected) in [
        (&["write"][..], owner("v1", "Secret", false), ""),
        (&["write"], owner("b/v1", "B", false), ""),
        (&["write", "delete"], owner("v1", "Secret", true), CANNOT_BLOCK),
        (&["write", "secret"], owner("v1", "Secret", true), ""),
        (&["write", "secret"], owner("/v1", "secret", true), ""),
        (&["write", "secret"], owner("v1", "Node", true), CANNOT_BLOCK),
        (&["write", "secret"], owner("b/v1", "B", true), unknown),
        (&["write", "any"], owner("b/v1", "B", true), ""),
    ] {
        assert_eq!(denial(&server, groups, "POST", &owners).await, expected, "{groups:?} {owners}");
    }
}

#[tokio::test]
async fn changing_the_owners_needs_the_permission_to_delete() {
    let (server, mut admin) = start_from(builder()).await;
    let loose = owner("v1", "Secret", false);
    let blocking = owner("v1", "Secret", true);
    let stored = |owners| json!({"metadata": {"name": "a", "ownerReferences": owners}});
    assert_eq!(admin.call("POST", CONFIG_MAPS, &stored(&loose)).await.0, 201);
    for (groups, owners, expected) in [
        (&["write"][..], &loose, ""),
        (&["write"], &json!([]), CANNOT_DELETE),
        (&["write", "secret"], &blocking, CANNOT_DELETE),
        (&["write", "delete"], &json!([]), ""),
        (&["write", "delete"], &blocking, CANNOT_BLOCK),
        (&["write", "delete", "secret"], &blocking, ""),
    ] {
        assert_eq!(denial(&server, groups, "PUT", owners).await, expected, "{groups:?} {owners}");
    }
    assert_eq!(admin.call("PUT", &format!("{CONFIG_MAPS}/a"), &stored(&blocking)).await.0, 200);
    let mut still_blocking = blocking.clone();
    still_blocking[0]["controller"] = json!(true);
    assert_eq!(denial(&server, &["write", "delete"], "PUT", &still_blocking).await, "");
}

#[tokio::test]
async fn the_resource_of_an_aggregated_owner_comes_from_its_discovery() {
    let list = r#"{"resources": [{"name": "things", "kind": "A", "namespaced": true}]}"#;
    let mock = Mock::start(|_| response("200 OK", list)).await;
    let server = aggregating(builder(), &mock).start().await.unwrap();
    wait_for_code(&mut Client::connect(server.kubeconfig()).await, ROOT, 200).await;
    let owners = owner("a.example.com/v1", "A", true);
    assert_eq!(denial(&server, &["write"], "POST", &owners).await, CANNOT_BLOCK);
    assert_eq!(denial(&server, &["write", "remote"], "POST", &owners).await, "");
}
