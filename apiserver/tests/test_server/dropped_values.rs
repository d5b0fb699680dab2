//! Values that are never stored can still make a request fail.

use apiserver::TestServer;
use serde_json::json;

use crate::support::{Client, PODS, start, start_from};

#[tokio::test]
async fn a_kubelet_cannot_set_a_config_source() {
    let flags = ["--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction"];
    let (server, mut admin) = start_from(TestServer::builder().flags(flags)).await;
    let mut kubelet = Client::connect(server.kubeconfig()).await;
    kubelet
        .headers
        .extend([("impersonate-user", "system:node:a"), ("impersonate-group", "system:nodes")]);
    let source = json!({"configMap": {"namespace": "a", "name": "a", "kubeletConfigKey": "a"}});
    let node = json!({"metadata": {"name": "a"}, "spec": {"configSource": source}});
    assert_eq!(admin.call("POST", "/api/v1/nodes", &node).await.0, 201);
    for (method, rest) in [("POST", ""), ("PUT", "/a"), ("PUT", "/a/status")] {
        let (code, status) = kubelet.call(method, &format!("/api/v1/nodes{rest}"), &node).await;
        assert_eq!(code, 403, "{status}");
        assert!(status["message"].as_str().unwrap().ends_with("non-nil configSource"), "{status}");
    }
}

#[tokio::test]
async fn the_status_of_an_api_service_takes_no_deletion_time() {
    const PATH: &str = "/apis/apiregistration.k8s.io/v1/apiservices";
    let (_server, mut admin) = start(&[]).await;
    let spec =
        json!({"group": "a.io", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1});
    let sent = json!({"metadata": {"name": "v1.a.io"}, "spec": spec});
    let (_, mut object) = admin.call("POST", PATH, &sent).await;
    for time in ["2020-01-01T00:00:00Z", "0001-01-01T00:00:00Z"] {
        object["metadata"]["deletionTimestamp"] = json!(time);
        let (code, status) = admin.call("PUT", &format!("{PATH}/v1.a.io/status"), &object).await;
        assert_eq!(code, 422, "{status}");
        assert_eq!(status["details"]["causes"][0]["field"], "metadata.deletionTimestamp");
    }
}

#[tokio::test]
async fn a_resize_of_a_volume_is_refused_while_its_gate_is_on() {
    let builder = TestServer::builder().flag("--disable-admission-plugins=ServiceAccount");
    let builder = builder.feature_gate("InPlacePodVerticalScalingMemoryBackedVolumes", true);
    let (_server, mut admin) = start_from(builder).await;
    let volume = json!({"name": "a", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}});
    let spec = json!({"containers": [{"name": "a", "image": "a"}], "volumes": [volume]});
    let (_, mut pod) =
        admin.call("POST", PODS, &json!({"metadata": {"name": "a"}, "spec": spec})).await;
    for (limit, expected) in [("2Mi", 422), ("1Mi", 200)] {
        pod["spec"]["volumes"][0]["emptyDir"]["sizeLimit"] = json!(limit);
        let (code, body) = admin.call("PUT", &format!("{PODS}/a/resize"), &pod).await;
        assert_eq!(code, expected, "{body}");
    }
}
