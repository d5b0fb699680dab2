//! PodSecurity counts evaluations and exemptions with kube-apiserver's labels.

use serde_json::json;

use crate::support::{Client, NAMESPACES, file, flag, start};

async fn series(admin: &mut Client) -> Vec<String> {
    let text = admin.metrics().await;
    text.lines().filter_map(|line| line.strip_prefix("pod_security_")).map(str::to_owned).collect()
}

#[tokio::test]
async fn each_mode_and_each_exemption_is_counted() {
    let configuration = json!({"apiVersion": "pod-security.admission.config.k8s.io/v1",
        "kind": "PodSecurityConfiguration", "exemptions": {"namespaces": ["exempt"]}});
    let config =
        file(&json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
        "plugins": [{"name": "PodSecurity", "configuration": configuration}]}));
    let disabled = "--disable-admission-plugins=ServiceAccount,NamespaceLifecycle";
    let (_server, mut admin) =
        start(&[disabled, &flag("admission-control-config-file", &config)]).await;

    let labels = json!({
        "pod-security.kubernetes.io/enforce": "baseline",
        "pod-security.kubernetes.io/enforce-version": "v1.30",
        "pod-security.kubernetes.io/audit": "restricted",
        "pod-security.kubernetes.io/audit-version": "v1.999",
        "pod-security.kubernetes.io/warn": "restricted",
    });
    for metadata in [json!({"name": "strict", "labels": labels}), json!({"name": "exempt"})] {
        assert_eq!(admin.call("POST", NAMESPACES, &json!({"metadata": metadata})).await.0, 201);
    }

    let pod = |has_host_network: bool| json!({"metadata": {"name": "a"}, "spec": {"hostNetwork": has_host_network, "containers": [{"name": "c", "image": "i"}]}});
    let template = json!({"metadata": {"name": "a"}, "template": pod(true)});
    for (path, object, code) in [
        ("strict/pods", pod(true), 403),
        ("strict/pods", pod(false), 201),
        ("strict/podtemplates", template, 201),
        ("default/pods", pod(true), 201),
        ("exempt/pods", pod(true), 201),
        ("missing/pods", pod(true), 500),
    ] {
        assert_eq!(admin.call("POST", &format!("{NAMESPACES}/{path}"), &object).await.0, code);
    }

    let request = |operation, resource| {
        format!(r#"request_operation="{operation}",resource="{resource}",subresource="""#)
    };
    let evaluations = [
        ("allow", "enforce", "baseline", "v1.30", "create", "pod", 1),
        ("allow", "enforce", "privileged", "latest", "create", "pod", 1),
        ("allow", "enforce", "privileged", "latest", "update", "pod", 0),
        ("deny", "audit", "restricted", "future", "create", "controller", 1),
        ("deny", "audit", "restricted", "future", "create", "pod", 2),
        ("deny", "enforce", "baseline", "v1.30", "create", "pod", 1),
        ("deny", "warn", "restricted", "latest", "create", "controller", 1),
        ("deny", "warn", "restricted", "latest", "create", "pod", 1),
    ];
    let exemptions = [
        ("create", "controller", 0),
        ("create", "pod", 1),
        ("update", "controller", 0),
        ("update", "pod", 0),
    ];

    let mut expected =
        vec![format!(r#"errors_total{{fatal="true",{}}} 1"#, request("create", "pod"))];
    expected.extend(evaluations.map(|(decision, mode, level, version, operation, resource, count)| {
        let request = request(operation, resource);
        format!(
            r#"evaluations_total{{decision="{decision}",mode="{mode}",policy_level="{level}",policy_version="{version}",{request}}} {count}"#
        )
    }));
    expected.extend(exemptions.map(|(operation, resource, count)| {
        format!("exemptions_total{{{}}} {count}", request(operation, resource))
    }));
    assert_eq!(series(&mut admin).await, expected);
}

#[tokio::test]
async fn a_disabled_plugin_has_no_series() {
    let (_server, mut admin) = start(&["--disable-admission-plugins=PodSecurity"]).await;
    assert_eq!(series(&mut admin).await, [""; 0]);
}
