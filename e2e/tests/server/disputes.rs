//! When another client keeps undoing a built-in controller's writes, the controller backs off,
//! logs one warning, and still restores its value.

use e2e::case::{Body, Call};
use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{Requests as _, launch};

#[test]
fn repeatedly_undone_writes_are_logged_once_with_a_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let server = launch.start().unwrap();
    let send =
        |call: Call| -> Value { serde_json::from_slice(&server.response(&call).body).unwrap() };
    let log = || std::fs::read_to_string(folder.path().join("stderr.log")).unwrap();

    for (path, field, other, remedy) in [
        (
            "/api/v1/namespaces/default/configmaps/kube-root-ca.crt",
            "data",
            json!({ "ca.crt": "another CA" }),
            "--controllers=*,-root-ca-certificate-publisher",
        ),
        (
            "/apis/rbac.authorization.k8s.io/v1/clusterroles/view",
            "rules",
            Value::Null,
            "--controllers=*,-clusterrole-aggregation",
        ),
        (
            "/apis/apiregistration.k8s.io/v1/apiservices/v1.apps/status",
            "status",
            json!({ "conditions": [{ "type": "Available", "status": "False" }] }),
            "stop the other writer",
        ),
    ] {
        let read = || send(Call::of("GET", path))[field].take();
        wait_for("the first write").until(read, |value| !value.is_null());
        let undo = Call::of("PATCH", path)
            .with_header("Content-Type", "application/merge-patch+json")
            .with_body(Body::Json(json!({ field: other })));

        let fight = || {
            let undone = send(undo.clone());
            assert_ne!(undone["kind"], "Status", "{undone}");
            wait_for("the correction").until(read, |value| *value != undone[field]);
            log()
        };

        for round in 0..7 {
            assert!(round > 3 || !log().contains(remedy), "{}", log());
            fight();
        }
        // On a busy machine, the rounds above may have been too far apart to trigger the warning.
        wait_for("the warning").until(fight, |log| log.contains(remedy));
        assert_eq!(log().matches(remedy).count(), 1, "{}", log());
    }
}
