//! Tests policies in a namespace that does not exist. A pod's create gets that far only if the
//! plugin NamespaceLifecycle is disabled.

use super::*;

#[tokio::test]
async fn a_policy_that_needs_a_missing_namespace_rejects_the_request_even_if_it_fails_open() {
    let labelled = json!({ "matchLabels": { "a": "b" } });
    for (plugin, selector, value, refusal) in [
        ("MutatingAdmissionPolicy", "objectSelector", json!({}), Some(404)),
        ("MutatingAdmissionPolicy", "objectSelector", labelled.clone(), None),
        ("MutatingAdmissionPolicy", "namespaceSelector", labelled.clone(), Some(404)),
        ("ValidatingAdmissionPolicy", "objectSelector", labelled.clone(), None),
        ("ValidatingAdmissionPolicy", "namespaceSelector", labelled, Some(404)),
    ] {
        let (existing, pod, _) = scenario(plugin);
        let [_namespace, mut policy, binding] = <[Value; 3]>::try_from(existing).unwrap();
        policy["spec"]["failurePolicy"] = json!("Ignore");
        policy["spec"]["matchConstraints"][selector] = value;
        let mut cluster = TestCluster::start().await;
        cluster.create(&policy).await.unwrap();
        cluster.create(&binding).await.unwrap();

        let plugins = AdmissionPlugins::only(&[plugin]).unwrap();
        let config = Config { plugins, ..Config::default() };
        let dynamic = DynamicAdmission::default();
        dynamic.reload(&cluster.registry.served());
        cluster.registry.admission = chain(&config, &dynamic, &QuotaLocks::default());

        let code = cluster.create(&pod).await.err().map(|status| status.code);
        assert_eq!(code, refusal, "{policy}");
    }
}
