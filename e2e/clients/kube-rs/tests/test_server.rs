//! `apiserver::TestServer` as a dependency of an outside crate.

use apiserver::TestServer;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{ListParams, PostParams};
use tokio::net::TcpListener;

// The example from the top-level documentation of the `apiserver` crate.
include!("../../../../apiserver/src/start/test_server/example.rs");

/// A priority level that serves one request at a time, for the group `jailed`.
const JAIL: &str = "
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: jail}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 0
    borrowingLimitPercent: 0
    limitResponse: {type: Reject}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: jailed}
spec:
  matchingPrecedence: 100
  priorityLevelConfiguration: {name: jail}
  rules:
  - subjects: [{kind: Group, group: {name: jailed}}]
    resourceRules: [{apiGroups: ['*'], resources: ['*'], verbs: ['*'], namespaces: ['*']}]
";

/// A webhook that blocks every create of a ConfigMap, because the test's socket never responds.
const WEBHOOK: &str = "
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: silent}
webhooks:
- name: silent.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 30
  clientConfig: {url: 'https://ADDRESS'}
  rules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
";

#[tokio::test]
async fn flow_control_limits_a_client_by_its_groups() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let webhook = WEBHOOK.replace("ADDRESS", &silent.local_addr().unwrap().to_string());
    let server = TestServer::builder().manifest_text(JAIL).manifest_text(webhook);
    let server = server.start().await.unwrap();
    let [free, jailed] = ["free", "jailed"].map(|group| {
        let client = server.client_as("operator", &["apiserver:administrators", group]);
        Api::<ConfigMap>::default_namespaced(client.unwrap())
    });

    let holder = jailed.clone();
    let mut held = ConfigMap::default();
    held.metadata.name = Some("held".to_owned());
    let create = tokio::spawn(async move { holder.create(&PostParams::default(), &held).await });
    let _holding_the_seat = tokio::select! {
        accepted = silent.accept() => accepted.unwrap(),
        ended = create => panic!("the create did not reach the webhook: {ended:?}"),
    };

    let rejected = jailed.list(&ListParams::default()).await;
    assert!(matches!(&rejected, Err(kube::Error::Api(it)) if it.code == 429), "{rejected:?}");
    free.list(&ListParams::default()).await.unwrap();
}
