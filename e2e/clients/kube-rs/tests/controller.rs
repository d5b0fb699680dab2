//! Runs a controller against a server of its own. It uses a derived custom resource, a finalizer,
//! server-side apply of owned objects, and the status subresource.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ObjectMeta, Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{Error as Finalizing, Event, finalizer};
use kube::runtime::wait::{await_condition, conditions};
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, CustomResource, Resource as _, ResourceExt as _};
use kube_rs_client::{ControlPlane, PATIENCE, define};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

const FINALIZER: &str = "example.com/last-words";
const NAMESPACE: &str = "default";

fn three() -> i32 {
    3
}

/// The desired state of a Gadget.
#[derive(CustomResource, Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[kube(group = "example.com", version = "v1", kind = "Gadget", namespaced, status = "GadgetStatus")]
struct GadgetSpec {
    #[serde(default = "three")]
    #[schemars(range(min = 1))]
    size: i32,
}

/// The observed state of a Gadget.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
struct GadgetStatus {
    ready: i32,
}

/// Applies a Gadget's ConfigMap and updates its status.
async fn apply(client: &Client, gadget: &Gadget) -> Result<Action, kube::Error> {
    let owner = gadget.controller_owner_ref(&()).unwrap();
    let owned = ConfigMap {
        metadata: ObjectMeta {
            name: Some(gadget.name_any()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        },
        data: Some([("size".to_owned(), gadget.spec.size.to_string())].into()),
        ..ConfigMap::default()
    };
    let params = PatchParams::apply("gadgets").force();
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), NAMESPACE);
    maps.patch(&gadget.name_any(), &params, &Patch::Apply(owned)).await?;
    let status = json!({
        "apiVersion": Gadget::api_version(&()), "kind": Gadget::kind(&()),
        "status": GadgetStatus { ready: gadget.spec.size },
    });
    let gadgets: Api<Gadget> = Api::namespaced(client.clone(), NAMESPACE);
    gadgets.patch_status(&gadget.name_any(), &params, &Patch::Apply(status)).await?;
    Ok(Action::await_change())
}

/// The finalizer: leaves a ConfigMap as proof that it ran.
async fn clean_up(client: &Client, gadget: &Gadget) -> Result<Action, kube::Error> {
    let note = ConfigMap {
        metadata: ObjectMeta {
            name: Some(format!("{}-was-here", gadget.name_any())),
            ..ObjectMeta::default()
        },
        ..ConfigMap::default()
    };
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), NAMESPACE);
    let params = PatchParams::apply("gadgets").force();
    maps.patch(&note.name_any(), &params, &Patch::Apply(&note)).await?;
    Ok(Action::await_change())
}

async fn reconcile(
    gadget: Arc<Gadget>,
    client: Arc<Client>,
) -> Result<Action, Finalizing<kube::Error>> {
    let gadgets: Api<Gadget> = Api::namespaced((*client).clone(), NAMESPACE);
    let client = &*client;
    let work = |event| async move {
        match event {
            Event::Apply(gadget) => apply(client, &gadget).await,
            Event::Cleanup(gadget) => clean_up(client, &gadget).await,
        }
    };
    finalizer(&gadgets, FINALIZER, gadget, work).await
}

/// Requeues after an error, such as a conflict with the finalizer helper's patch.
fn again<E>(_: Arc<Gadget>, _: &E, _: Arc<Client>) -> Action {
    Action::requeue(Duration::from_millis(50))
}

/// Waits until the object exists and meets `condition`.
async fn until<K>(api: &Api<K>, name: &str, condition: impl Fn(&K) -> bool)
where
    K: kube::Resource + Clone + std::fmt::Debug + Send + serde::de::DeserializeOwned + 'static,
{
    let reached = |object: Option<&K>| object.is_some_and(&condition);
    let waiting = await_condition(api.clone(), name, reached);
    timeout(PATIENCE, waiting).await.expect("it never becomes so").unwrap();
}

#[tokio::test]
async fn a_controller_keeps_what_custom_resources_own() {
    let plane = ControlPlane::start().await;
    let client = plane.client().await;
    define::<Gadget>(&client).await;
    let gadgets: Api<Gadget> = Api::namespaced(client.clone(), NAMESPACE);
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), NAMESPACE);
    let controller = Controller::new(gadgets.clone(), watcher::Config::default())
        .owns(maps.clone(), watcher::Config::default())
        .run(reconcile, again, Arc::new(client.clone()));
    let task = tokio::spawn(controller.for_each(|_| async {}));

    let gadget = json!({
        "apiVersion": "example.com/v1", "kind": "Gadget", "metadata": { "name": "one" }, "spec": {},
    });
    let params = PatchParams::apply("user");
    let made = gadgets.patch("one", &params, &Patch::Apply(gadget)).await.unwrap();
    assert_eq!(made.spec.size, 3);
    let ready = |wanted| move |g: &Gadget| g.status.as_ref().is_some_and(|s| s.ready == wanted);
    until(&gadgets, "one", ready(3)).await;

    let size = Patch::Merge(json!({ "spec": { "size": 5 } }));
    gadgets.patch("one", &PatchParams::default(), &size).await.unwrap();
    until(&gadgets, "one", ready(5)).await;
    let wrong = Patch::Merge(json!({ "spec": { "size": 0 } }));
    let refused = gadgets.patch("one", &PatchParams::default(), &wrong).await;
    assert!(matches!(refused, Err(kube::Error::Api(status)) if status.code == 422));

    // The controller recreates a deleted ConfigMap, with a new UID.
    let before = maps.get("one").await.unwrap();
    maps.delete("one", &DeleteParams::default()).await.unwrap();
    until(&maps, "one", |map: &ConfigMap| map.metadata.uid != before.metadata.uid).await;

    let uid = gadgets.get("one").await.unwrap().uid().unwrap();
    gadgets.delete("one", &DeleteParams::default()).await.unwrap();
    let gone = await_condition(gadgets, "one", conditions::is_deleted(&uid));
    timeout(PATIENCE, gone).await.expect("the gadget stays").unwrap();
    assert!(maps.get_opt("one-was-here").await.unwrap().is_some());
    task.abort();
    plane.stop().await;
}
