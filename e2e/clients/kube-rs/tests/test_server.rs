//! `apiserver::TestServer` as a dependency of an outside crate.

use apiserver::TestServer;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;

// The example of the crate's front page.
include!("../../../../apiserver/src/test_server/example.rs");

/// A priority level that has no seat and borrows none, for the group `jailed`.
const NO_SEATS: &str = "
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: no-seats}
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
  priorityLevelConfiguration: {name: no-seats}
  rules:
  - subjects: [{kind: Group, group: {name: jailed}}]
    resourceRules: [{apiGroups: ['*'], resources: ['*'], verbs: ['*'], namespaces: ['*']}]
";

#[tokio::test]
async fn flow_control_limits_a_client_by_its_groups() {
    let server = TestServer::builder().manifest_text(NO_SEATS).start().await.unwrap();
    let list = async |groups: &[&str]| {
        let client = server.client_as("operator", groups).unwrap();
        Api::<ConfigMap>::default_namespaced(client).list(&ListParams::default()).await
    };
    list(&["apiserver:administrators"]).await.unwrap();
    let rejected = list(&["apiserver:administrators", "jailed"]).await;
    assert!(matches!(&rejected, Err(kube::Error::Api(it)) if it.code == 429), "{rejected:?}");
}
