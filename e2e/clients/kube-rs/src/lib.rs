//! Shared test helpers. `$KUBECONFIG` selects the server.

mod control_plane;

use std::time::Duration;

use k8s_openapi::api::flowcontrol::v1::{
    FlowSchema, FlowSchemaSpec, PriorityLevelConfigurationReference,
};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, ObjectMeta, PostParams};
use kube::runtime::wait::{await_condition, conditions};
use kube::{Api, Client, CustomResourceExt};
use tokio::time::timeout;

pub use control_plane::ControlPlane;

/// The usual timeout for a wait, long enough for a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A client of the server that `$KUBECONFIG` names.
///
/// # Panics
///
/// If the kubeconfig cannot be loaded.
pub async fn client() -> Client {
    Client::try_default().await.expect("KUBECONFIG does not name a server: use e2e/clients/run")
}

/// Creates the CRD of `K`, and waits until it is established.
///
/// # Panics
///
/// If the server refuses the CRD, or does not establish it in time.
pub async fn define<K: CustomResourceExt>(client: &Client) {
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    definitions.create(&PostParams::default(), &K::crd()).await.expect("the CRD is refused");
    let established = await_condition(definitions, K::crd_name(), conditions::is_crd_established());
    timeout(PATIENCE, established).await.expect("not established").expect("the watch has failed");
}

/// The FlowSchemas of the server.
pub async fn flow_schemas() -> Api<FlowSchema> {
    Api::all(client().await)
}

/// A FlowSchema that matches no request, labelled with the name of its test.
#[must_use]
pub fn flow_schema(name: &str, test: &str) -> FlowSchema {
    let metadata = ObjectMeta {
        name: Some(name.to_owned()),
        labels: Some([("test".to_owned(), test.to_owned())].into()),
        ..ObjectMeta::default()
    };
    let level = PriorityLevelConfigurationReference { name: "global-default".to_owned() };
    let spec = FlowSchemaSpec {
        matching_precedence: Some(9000),
        priority_level_configuration: level,
        ..FlowSchemaSpec::default()
    };
    FlowSchema { metadata, spec, status: None }
}

/// A FlowSchema's matching precedence.
#[must_use]
pub fn precedence(schema: &FlowSchema) -> Option<i32> {
    schema.spec.matching_precedence
}

/// Deletes a FlowSchema.
///
/// # Panics
///
/// If the request fails.
pub async fn delete(api: &Api<FlowSchema>, name: &str) {
    let deleted = api.delete(name, &DeleteParams::default()).await;
    assert!(deleted.is_ok(), "{deleted:?}");
}
