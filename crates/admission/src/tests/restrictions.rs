//! Tests the optional restrictions on updates, pod templates and quotas. The expected messages are
//! kube-apiserver's.

use super::*;

fn restrict(cluster: &mut TestCluster, plugins: &[&str], restrictions: &Restrictions) {
    let config = Config { plugins: AdmissionPlugins::only(plugins).unwrap(), ..Config::default() };
    cluster.registry.admission = restricted_chain(
        &config,
        restrictions,
        &DynamicAdmission::default(),
        &QuotaLocks::default(),
    );
}

#[tokio::test]
async fn privileged_containers_are_invalid_in_pods_and_templates() {
    const DISALLOWED: &str =
        "containers[0].securityContext.privileged: Forbidden: disallowed by cluster policy";
    let mut cluster = TestCluster::start().await;
    let privileged = pod_with("securityContext", json!({ "privileged": true }));
    let before = with(privileged.clone(), "metadata", "finalizers", json!(["example.com/a"]));
    let before = cluster.create(&before).await.unwrap();
    restrict(
        &mut cluster,
        &[],
        &Restrictions { denies_privileged: true, ..Restrictions::default() },
    );

    let labels = json!({ "a": "a" });
    let template = json!({ "metadata": { "labels": labels }, "spec": privileged["spec"] });
    let workload =
        json!({ "spec": { "selector": { "matchLabels": labels }, "template": template } });
    let job =
        json!({ "spec": { "template": with(template.clone(), "spec", "restartPolicy", "Never") } });
    let cron = json!({ "spec": { "schedule": "* * * * *", "jobTemplate": job } });
    for (object, path) in [
        (privileged, "spec"),
        (namespaced("v1", "PodTemplate", json!({ "template": template })), "template.spec"),
        (namespaced("apps/v1", "StatefulSet", workload), "spec.template.spec"),
        (namespaced("batch/v1", "CronJob", cron), "spec.jobTemplate.spec.template.spec"),
    ] {
        let error = cluster.create(&object).await.unwrap_err();
        assert!(error.message.ends_with(&format!("is invalid: {path}.{DISALLOWED}")), "{error:?}");
    }
    let on_host = pod_with("securityContext", json!({ "windowsOptions": { "hostProcess": true } }));
    assert_eq!(
        cluster.create(&with(on_host, "spec", "hostNetwork", true)).await.unwrap_err().message,
        "Pod \"a\" is invalid: spec: Forbidden: hostProcess containers are disallowed by cluster policy"
    );
    let labelled = with(before.clone(), "metadata", "labels", labels);
    assert_eq!(cluster.update(&labelled, Subresource::NONE).await.unwrap_err().code, 422);
    let released = with(before, "metadata", "finalizers", json!([]));
    assert_eq!(cluster.update(&released, Subresource::NONE).await.unwrap_err().code, 422);
}

#[tokio::test]
async fn objects_from_before_a_plugin_can_be_updated_but_gain_nothing() {
    let mut cluster = TestCluster::start().await;
    cluster.create(&service(&["192.0.2.1", "192.0.2.2"])).await.unwrap();
    let pod = cluster.create(&pod_with("imagePullPolicy", json!("Never"))).await.unwrap();
    restrict(
        &mut cluster,
        &["DenyServiceExternalIPs", "AlwaysPullImages"],
        &Restrictions::default(),
    );
    cluster.update(&service(&["192.0.2.2"]), Subresource::NONE).await.unwrap();
    let gained = cluster.update(&service(&["192.0.2.1"]), Subresource::NONE).await;
    assert_eq!(gained.unwrap_err().code, 403);
    let labelled = with(pod, "metadata", "labels", json!({ "a": "a" }));
    let updated = cluster.update(&labelled, Subresource::NONE).await.unwrap();
    assert_eq!(updated["spec"]["containers"][0]["imagePullPolicy"], "Never");
}

#[tokio::test]
async fn limited_resources_need_a_quota_that_covers_them() {
    let mut cluster = TestCluster::start().await;
    let high = json!({ "scopeName": "PriorityClass", "operator": "In", "values": ["high"] });
    let limited_resources = vec![
        LimitedResource {
            resource: "pods".into(),
            match_scopes: vec![high.clone()],
            ..Default::default()
        },
        LimitedResource {
            resource: "persistentvolumeclaims".into(),
            match_contains: vec!["k8s.io/requests".into()],
            ..Default::default()
        },
    ];
    restrict(&mut cluster, &[], &Restrictions { limited_resources, ..Restrictions::default() });

    for unlimited in [pod(), claim()] {
        cluster.create(&with(unlimited, "metadata", "name", "unlimited")).await.unwrap();
    }

    let gold = "gold.storageclass.storage.k8s.io/requests.storage";
    for (object, message, spec) in [
        (
            with(pod(), "spec", "priorityClassName", "high"),
            "insufficient quota to match these scopes: [{PriorityClass In [high]}]".to_owned(),
            json!({ "hard": { "pods": "1" }, "scopeSelector": { "matchExpressions": [high] } }),
        ),
        (
            with(claim(), "spec", "storageClassName", "gold"),
            format!(
                "persistentvolumeclaims \"a\" is forbidden: insufficient quota to consume: {gold}"
            ),
            json!({ "hard": { gold: "1Gi" } }),
        ),
    ] {
        assert_eq!(cluster.create(&object).await.unwrap_err().message, message);
        let quota = namespaced(
            "v1",
            "ResourceQuota",
            json!({ "spec": spec, "status": { "hard": spec["hard"] } }),
        );
        let quota =
            with(quota, "metadata", "name", object["kind"].as_str().unwrap().to_lowercase());
        cluster.create(&quota).await.unwrap();
        cluster.update(&quota, Subresource::STATUS).await.unwrap();
        cluster.create(&object).await.unwrap();
    }
}
