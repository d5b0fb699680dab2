//! Which field manager owns an atomic list after a write that repeats its quantities with the same
//! values. The expected results are those of kube-apiserver 1.34.

use serde_json::{Value, json};

use super::start;
use crate::support::send;

fn limit_range(quantity: &str) -> (&'static str, Value) {
    let spec = json!({"limits": [{"type": "Container", "max": {"memory": quantity}}]});
    ("/api/v1/namespaces/default/limitranges", json!({"spec": spec}))
}

fn autoscaler(quantity: &str) -> (&'static str, Value) {
    let resource =
        json!({"name": "memory", "target": {"type": "AverageValue", "averageValue": quantity}});
    let spec = json!({"maxReplicas": 2, "metrics": [{"type": "Resource", "resource": resource}],
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}});
    ("/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers", json!({"spec": spec}))
}

fn template(divisor: Option<&str>) -> (&'static str, Value) {
    let mut field = json!({"containerName": "a", "resource": "limits.memory"});
    if let Some(divisor) = divisor {
        field["divisor"] = json!(divisor);
    }
    let volume =
        json!({"name": "a", "downwardAPI": {"items": [{"path": "a", "resourceFieldRef": field}]}});
    let spec = json!({"containers": [{"name": "a", "image": "a"}], "volumes": [volume]});
    ("/api/v1/namespaces/default/podtemplates", json!({"template": {"spec": spec}}))
}

#[test]
fn a_write_takes_over_a_list_whose_quantity_is_stored_in_another_form() {
    let server = start("1.34", &[]);
    for ((path, mut object), is_taken) in [
        (limit_range("1"), false),
        (limit_range("1000m"), true),
        (limit_range("512Mi"), false),
        (autoscaler("1Gi"), false),
        (autoscaler("512Mi"), true),
        (template(Some("0")), false),
        (template(None), true),
    ] {
        object["metadata"] = json!({"name": "a"});
        for method in ["PUT", "PATCH"] {
            assert_eq!(send(server.target(), "POST", path, &object).0, 201);

            let (code, written) =
                send(server.target(), method, &format!("{path}/a?fieldManager=b"), &object);
            assert_eq!(code, 200, "{written}");
            let entries = written["metadata"]["managedFields"].as_array().unwrap();
            assert_eq!(
                entries.iter().any(|it| it["manager"] == "b"),
                is_taken,
                "{method} {object}"
            );
            send(server.target(), "DELETE", &format!("{path}/a"), &json!({}));
        }
    }
}
