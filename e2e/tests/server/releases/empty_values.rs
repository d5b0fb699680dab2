//! Empty lists and maps that kube-apiserver 1.34 does not take for absent ones.

use e2e::case::{Body, Call};
use serde_json::json;

use super::{get, send, start};

#[test]
fn an_update_is_validated_with_its_empty_values() {
    let (server, _folder) = start("1.34", &[]);
    for (collection, mut object, patch, cause) in [
        (
            "/api/v1/namespaces/default/configmaps",
            json!({"immutable": true}),
            json!({"binaryData": {}}),
            "binaryData: Forbidden: field is immutable",
        ),
        (
            "/apis/resource.k8s.io/v1/namespaces/default/resourceclaimtemplates",
            json!({}),
            json!({"spec": {"metadata": {"finalizers": []}}}),
            "spec.metadata.finalizers: Forbidden: cannot be set",
        ),
    ] {
        object["metadata"] = json!({"name": "a"});
        assert_eq!(send(server.target(), "POST", collection, &object).0, 201);
        let patched = |patch| send(server.target(), "PATCH", &format!("{collection}/a"), &patch);
        assert_eq!(patched(json!({"metadata": {"finalizers": []}})).0, 200);
        let (_, response) = patched(patch.clone());
        assert!(response.to_string().contains(cause), "{response}");

        let (stored, mut applied) = (get(server.target(), &format!("{collection}/a")), patch);
        for field in ["apiVersion", "kind"] {
            applied[field] = stored[field].clone();
        }
        let apply = Call::of("PATCH", format!("{collection}/a?fieldManager=a&force=true"))
            .with_header("Content-Type", "application/apply-patch+yaml")
            .with_body(Body::Json(applied));
        assert_eq!(server.target().call(&apply).unwrap().head.status, 422);
    }
}
