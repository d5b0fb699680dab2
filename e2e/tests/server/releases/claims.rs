//! Who may write which part of a ResourceClaim's status.

use e2e::case::{Body, Call, Sender};
use eventually::wait_for;
use serde_json::json;

use super::start;
use crate::support::{RBAC, Requests as _, send};

const CLAIMS: &str = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims";

#[test]
fn allocations_and_devices_need_permissions_of_their_own_from_1_36() {
    for (release, granted, expected) in [
        ("1.35", "status", [200, 200]),
        ("1.36", "status", [422, 422]),
        ("1.37", "binding", [200, 422]),
        ("1.37", "driver", [422, 200]),
    ] {
        let server = start(release, &[]);
        let post = |path: &str, mut object: serde_json::Value| {
            object["metadata"] = json!({"name": "a"});
            assert_eq!(send(server.target(), "POST", path, &object).0, 201);
        };

        let resources = ["status", granted].map(|name| format!("resourceclaims/{name}"));
        let rule = json!({"apiGroups": ["*"], "resources": resources, "verbs": ["patch", "arbitrary-node:patch"]});
        post(&format!("{RBAC}/clusterroles"), json!({"rules": [rule]}));
        let role = json!({"kind": "ClusterRole", "name": "a"});
        let user = json!({"kind": "User", "name": "alice"});
        post(&format!("{RBAC}/clusterrolebindings"), json!({"roleRef": role, "subjects": [user]}));
        post(
            CLAIMS,
            json!({"spec": {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "a"}}]}}}),
        );

        let device = json!([{"request": "r", "driver": "example.com", "pool": "p", "device": "d"}]);
        let codes =
            [json!({"allocation": {"devices": {"results": device}}}), json!({"devices": device})]
                .map(|status| {
                    let path = format!("{CLAIMS}/a/status");
                    let patch = json!({"status": status});
                    let call = Call::of("PATCH", &path)
                        .with_header("Content-Type", "application/merge-patch+json")
                        .with_body(Body::Json(patch.clone()))
                        .sent_by(Sender::Named("alice".to_owned()));
                    let status = || server.status(&call);
                    let code =
                        wait_for("the role to take effect").until(status, |code| *code != 403);
                    assert_eq!(send(server.target(), "PATCH", &path, &patch).0, 200);
                    code
                });
        assert_eq!(codes, expected, "{release} {granted}");
    }
}
