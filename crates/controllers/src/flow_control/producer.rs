//! Maintains the mandatory and suggested FlowSchemas and priority levels.

use std::sync::Arc;
use std::time::Duration;

use apf::bootstrap::{
    self, AUTOUPDATE_ANNOTATION, BootstrapObject, BootstrapSpec, Decision, FIELD_MANAGER,
};
use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::meta::ObjectMeta;
use api::status::Status;
use features::Release;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::Client;
use crate::Starting;
use crate::client::ResourceClient;
use crate::client::write::{Write, unless_outdated};
use crate::dynamic_admission::postponed::Postponed;
use crate::error::Error;
use crate::runtime::isolation::unless_rejected;
use registry::Subresource;
use registry::objects::metadata;
use registry::write::UpdatedObject;

const PERIOD: Duration = Duration::from_secs(60);
const RETRY: Duration = Duration::from_secs(1);
const FIRST_PASS_MAX: Duration = Duration::from_secs(300);

/// A FlowSchema or PriorityLevelConfiguration.
trait Bootstrapped: DeserializeOwned + Serialize + Send + Sync + 'static {
    type Spec: BootstrapSpec + Serialize + Send + Sync;
    fn metadata(&self) -> &ObjectMeta;
    fn spec(&self) -> &Self::Spec;
    fn build(object: &BootstrapObject<Self::Spec>) -> Self;
    fn is_obsolete(metadata: &ObjectMeta, release: Release) -> bool;
}

impl Bootstrapped for FlowSchema {
    type Spec = api::flowcontrol::v1::FlowSchemaSpec;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn spec(&self) -> &Self::Spec {
        &self.spec
    }

    fn build(object: &BootstrapObject<Self::Spec>) -> Self {
        object.build()
    }

    fn is_obsolete(metadata: &ObjectMeta, release: Release) -> bool {
        bootstrap::is_obsolete_flow_schema(release, metadata)
    }
}

impl Bootstrapped for PriorityLevelConfiguration {
    type Spec = api::flowcontrol::v1::PriorityLevelConfigurationSpec;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn spec(&self) -> &Self::Spec {
        &self.spec
    }

    fn build(object: &BootstrapObject<Self::Spec>) -> Self {
        object.build()
    }

    fn is_obsolete(metadata: &ObjectMeta, _: Release) -> bool {
        bootstrap::is_obsolete_priority_level(metadata)
    }
}

/// Syncs now, and then once a minute.
pub fn start(client: &Client) -> Starting<'_> {
    // The server spawns this future, and does not join the task if another step of the start fails.
    // So the future must end on the signal to stop, and the shutdown must wait for it.
    let starting = client.until_stopped(Box::pin(sync_and_spawn(client)));
    Box::pin(async move { starting.await.unwrap_or(Ok(())) })
}

async fn sync_and_spawn(client: &Client) -> Result<(), Error> {
    let first = async {
        while let Err(error) = pass(client).await {
            tracing::warn!(%error, "the flow control objects are not all there yet");
            tokio::time::sleep(RETRY).await;
        }
    };
    tokio::time::timeout(FIRST_PASS_MAX, first).await.map_err(|_| Error::FlowControlTimeout)?;

    let kept = client.clone();
    client.spawn(async move {
        loop {
            tokio::time::sleep(PERIOD).await;
            if let Err(error) = pass(&kept).await {
                tracing::error!(%error, "the flow control objects could not be kept");
            }
        }
    });
    Ok(())
}

/// Creates or restores the suggested objects, then the mandatory ones, and then deletes obsolete
/// default objects.
async fn pass(client: &Client) -> Result<(), Error> {
    let levels = ResourceClient::of(client, "prioritylevelconfigurations")?;
    let schemas = ResourceClient::of(client, "flowschemas")?;
    for mandatory in [false, true] {
        let wanted_levels = bootstrap::priority_levels().filter(|o| o.mandatory == mandatory);
        let wanted_schemas = bootstrap::flow_schemas(client.features().release())
            .filter(|o| o.mandatory == mandatory);
        tokio::try_join!(
            ensure::<PriorityLevelConfiguration>(&levels, wanted_levels.collect()),
            ensure::<FlowSchema>(&schemas, wanted_schemas.collect()),
        )?;
    }

    remove_obsolete::<FlowSchema>(&schemas).await?;
    remove_obsolete::<PriorityLevelConfiguration>(&levels).await
}

async fn ensure<T: Bootstrapped>(
    resource_client: &ResourceClient,
    objects: Vec<BootstrapObject<T::Spec>>,
) -> Result<(), Error> {
    let plural = &resource_client.store.resource.described.plural;
    if let Some(batch) = Postponed::batch(&resource_client.client, "") {
        for object in objects {
            let kept = resource_client.clone();
            let label = format!("{plural} {}", object.name);
            batch.add(&resource_client.client, label, move || async move {
                let stored = kept.list::<T>().await?;
                ensure_one::<T>(&kept, &object, &stored).await
            });
        }
        return Ok(());
    }

    let stored = resource_client.list::<T>().await?;
    let ensured = objects.iter().map(|object| async {
        unless_rejected(
            plural,
            object.name,
            ensure_one::<T>(resource_client, object, &stored).await,
        )
    });
    futures_util::future::try_join_all(ensured).await.map(drop)
}

async fn ensure_one<T: Bootstrapped>(
    resource_client: &ResourceClient,
    object: &BootstrapObject<T::Spec>,
    stored: &[Arc<T>],
) -> Result<(), Status> {
    let context = resource_client.context(FIELD_MANAGER, "", object.name, Subresource::NONE);
    let Some(found) = stored.iter().find(|stored| stored.metadata().name == object.name) else {
        // If another writer creates it first, the next pass checks it.
        return resource_client.create_missing(&context, &T::build(object)).await;
    };

    let Decision::Update { spec, autoupdate } = object.decide(found.metadata(), found.spec())
    else {
        return Ok(());
    };

    let spec = spec.map(serde_json::to_value).transpose();
    let spec = spec.map_err(|error| Status::other(error.to_string()))?;

    // This edits the stored JSON instead of `found`, because a Rust struct may lack newer fields.
    let propose = |live: &Value| {
        let mut object = live.clone();
        // The decision was made on `found`, so the update must conflict if that has changed.
        let version = &found.metadata().resource_version;
        metadata::set(&mut object, "resourceVersion", json!(version));
        if let Some(spec) = &spec {
            object["spec"] = spec.clone();
        }
        if let Some(autoupdate) = autoupdate {
            object["metadata"]["annotations"][AUTOUPDATE_ANNOTATION] =
                json!(autoupdate.to_string());
        }
        Ok(UpdatedObject { object: resource_client.canonical(&object)?, applied: false, uid: None })
    };

    // After a conflict, the next pass checks it again.
    unless_outdated(Write::Update(&propose).send(&context).await)
}

async fn remove_obsolete<T: Bootstrapped>(resource_client: &ResourceClient) -> Result<(), Error> {
    for object in resource_client.list::<T>().await? {
        if !T::is_obsolete(object.metadata(), resource_client.client.features().release()) {
            continue;
        }
        let plural = &resource_client.store.resource.described.plural;
        let name = &object.metadata().name;
        let kept = resource_client.clone();
        let obsolete = Arc::clone(&object);
        let removal = move || async move { remove(&kept, obsolete.metadata()).await };
        match Postponed::batch(&resource_client.client, "") {
            Some(batch) => batch.add(&resource_client.client, format!("{plural} {name}"), removal),
            None => unless_rejected(plural, name, removal().await)?,
        }
    }
    Ok(())
}

async fn remove(objects: &ResourceClient, metadata: &ObjectMeta) -> Result<(), Status> {
    let context = objects.context(FIELD_MANAGER, "", &metadata.name, Subresource::NONE);
    let write = Write::Delete { resource_version: Some(&metadata.resource_version) };
    unless_outdated(write.send(&context).await)
}
