//! A RoleBinding gives access only to what is in its namespace, and to that Namespace.

use e2e::case::Sender;
use serde_json::json;

use crate::support::{
    CRDS, NAMESPACES, RBAC, Requests as _, Running, crd_in, crd_version, named, usual_call,
};

#[test]
fn a_role_binding_does_not_reach_a_cluster_scoped_custom_resource_with_the_plural_namespaces() {
    let server = Running::new();
    server.create(NAMESPACES, named("team"));
    let mut binding = named("bob");
    binding["roleRef"] = json!({"kind": "ClusterRole", "name": "cluster-admin"});
    binding["subjects"] = json!([{"kind": "User", "name": "bob"}]);
    server.create(&format!("{RBAC}/namespaces/team/rolebindings"), binding);

    let mut version = crd_version("v1", &json!({"type": "object"}));
    version["subresources"] = json!({"status": {}});
    for (group, scope, below) in
        [("a.test", "Cluster", ""), ("b.test", "Namespaced", "/namespaces/team")]
    {
        server.create(CRDS, crd_in(group, scope, "namespaces", "Space", &[version.clone()]));
        let collection = format!("/apis/{group}/v1{below}/namespaces");
        server.wait_for_status(&collection, 200);
        let object = json!({"apiVersion": format!("{group}/v1"), "kind": "Space", "metadata": {"name": "team"}});
        server.create(&collection, object);
    }

    // The method and path, and the status that bob gets. An administrator always gets 200.
    let rows = [
        ("GET", "/api/v1/namespaces/team", 200),
        ("GET", "/apis/b.test/v1/namespaces/team/namespaces/team", 200),
        ("GET", "/apis/a.test/v1/namespaces/team", 403),
        ("GET", "/apis/a.test/v1/namespaces/team/status", 403),
        ("GET", "/apis/a.test/v1/watch/namespaces/team?timeoutSeconds=1", 403),
        ("PATCH", "/apis/a.test/v1/namespaces/team", 403),
        ("PATCH", "/apis/a.test/v1/namespaces/team/status", 403),
        ("DELETE", "/apis/a.test/v1/namespaces/team", 403),
    ];
    for (method, path, expected) in rows {
        let status_of = |user: &str| {
            server.status(&usual_call(method, path, json!({})).sent_by(Sender::Named(user.into())))
        };
        assert_eq!((status_of("bob"), status_of("admin")), (expected, 200), "{method} {path}");
    }
}
