//! Shared test helpers. `$KUBECONFIG` selects the server.

mod control_plane;

use std::time::Duration;

use k8s_openapi::api::flowcontrol::v1::{
    FlowSchema, FlowSchemaSpec, PriorityLevelConfigurationReference,
};
use kube::api::{DeleteParams, ObjectMeta};
use kube::{Api, Client};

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
