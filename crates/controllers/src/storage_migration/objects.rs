//! Finds, rewrites and checks the objects of the resource that is migrated.

use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use api::status::Status;
use openapi::recorded::group_versions;
use registry::crd_changes::{CrdRequirement, wait_for_crd};
use registry::errors;
use registry::objects::{Object, ObjectEntry};
use registry::write::WriteContext;
use storage::cache::{Freshness, List};
use tokio::time::Instant;

use super::{KeyReloader, KeyState, MigratedResource};
use crate::Client;
use crate::client::preferred::{PreferredClient, aggregated_versions, written_version};
use crate::client::write::{Write, unless_outdated};

const FIELD_MANAGER: &str = "storage-version-migrator-controller";
/// How long one attempt waits for a changed CRD to be served.
const CRD_WAIT_MAX: Duration = Duration::from_secs(10);

/// Why a migration cannot go on. The text can quote an object, so it goes only into the migration's
/// status, and never into the log.
#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("the encryption configuration is not reloaded, and the server's log says why")]
    KeysNotReloaded,
    #[error(
        "the encryption configuration now names another key or provider for this resource; \
         restart the server to load it"
    )]
    KeysNeedRestart,
    #[error("resource does not exist in discovery")]
    UnknownResource,
    #[error("the objects of an aggregated API server are not migrated")]
    Aggregated,
    #[error("resource {0:?} does not support discovery operations: [update patch list]")]
    Unsupported(String),
    #[error("{0} cannot be read")]
    Damaged(String),
    #[error("{0} is still stored with a former key or in a former version")]
    StillStale(String),
    #[error("{}", .0.message)]
    Read(Box<Status>),
    #[error("{} ({key})", .status.message)]
    Patch { key: String, status: Box<Status> },
}

impl Obstacle {
    /// Whether another attempt may succeed.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::KeysNotReloaded
            | Self::KeysNeedRestart
            | Self::UnknownResource
            | Self::StillStale(_)
            | Self::Read(_) => true,
            Self::Aggregated | Self::Unsupported(_) | Self::Damaged(_) => false,
            Self::Patch { status, .. } => matches!(status.code, 409 | 429 | 500..),
        }
    }

    pub(super) fn of_patch(context: &WriteContext<'_>, status: Status) -> Self {
        let key = context.resource.key(context.namespace, context.name);
        Self::Patch { key, status: Box::new(status) }
    }
}

/// The objects of a resource, listed after the latest keys and the latest CRD took effect.
pub(super) struct ListedObjects<'a> {
    pub(super) writer: PreferredClient<'a>,
    pub(super) list: List<Object>,
}

impl<'a> ListedObjects<'a> {
    pub(super) async fn read(
        client: &'a Client,
        keys: &KeyReloader,
        resource: MigratedResource<'_>,
    ) -> Result<Self, Obstacle> {
        let MigratedResource { group, plural } = resource;
        let give_up = Instant::now() + CRD_WAIT_MAX;
        let in_force = wait_for_crd(&client.catalog, group, plural, CrdRequirement::All, give_up);
        in_force.await.map_err(|status| Obstacle::Read(Box::new(status)))?;

        let writer = writer_of(client, resource)?;
        match keys.reload(writer.store.resource.key("default", "any")).await {
            KeyState::Current => {}
            KeyState::NotReloaded => return Err(Obstacle::KeysNotReloaded),
            KeyState::NeedsRestart => return Err(Obstacle::KeysNeedRestart),
        }

        // A write that was encrypted with the former key can still be in the store's queue.
        let drained = writer.store.backend().catch_up().await;
        drained.map_err(|error| Obstacle::Read(Box::new(errors::storage(&error))))?;
        let list = writer.store.cache.list(Freshness::Consistent).await;
        let list = list.map_err(|error| Obstacle::Read(Box::new(errors::read(&error))))?;
        Ok(Self { writer, list })
    }

    /// Whether an object is stored with a former key, or in a former version of its CRD.
    pub(super) async fn is_stale(&self, entry: &ObjectEntry) -> bool {
        // Neither this check nor a patch without effect has to wait for anything.
        tokio::task::yield_now().await;
        entry.object.is_of_former_version || self.writer.store.backend().is_stale(&entry.key).await
    }

    /// Sends an empty patch, which rewrites the object if it is stale. A 404 or 409 is no error:
    /// [`Self::check_current`] finds out whether the object is really gone or rewritten.
    pub(super) async fn patch(&self, entry: &ObjectEntry) -> Result<(), Obstacle> {
        if entry.object.is_damaged() {
            return Err(Obstacle::Damaged(entry.key.as_str().to_owned()));
        }
        let found = &entry.object.metadata;
        let context = self.writer.context(FIELD_MANAGER, (&found.namespace, &found.name));
        let patched = send_as_patch(self.writer.client, &context, Write::edit(&|_| {})).await;
        unless_outdated(patched).map_err(|status| Obstacle::of_patch(&context, status))
    }

    /// Fails if any object is stale.
    pub(super) async fn check_current(&self) -> Result<(), Obstacle> {
        for entry in self.list.entries.iter() {
            if self.is_stale(entry).await {
                return Err(Obstacle::StillStale(entry.key.as_str().to_owned()));
            }
        }
        Ok(())
    }
}

/// Sends a write with the verb `patch`. The controller's default role does not allow `update`.
pub(super) async fn send_as_patch(
    client: &Client,
    context: &WriteContext<'_>,
    write: Write<'_>,
) -> Result<(), Status> {
    client.permit("patch", context).await?;
    write.send(context).await
}

fn writer_of<'a>(
    client: &'a Client,
    resource: MigratedResource<'_>,
) -> Result<PreferredClient<'a>, Obstacle> {
    let served = client.served();
    let mut all = served.resources.iter();
    let found =
        all.find(|it| it.kind.group == resource.group && it.described.plural == resource.plural);
    let store = found.and_then(|found| served.stores.of(found));
    let writer = store.and_then(|store| PreferredClient::of(client, store));

    let mut writer = writer.ok_or_else(|| why_not_stored(client, resource))?;
    writer.resource = Arc::clone(written_version(client, &writer.resource, &writer.store));
    Ok(writer)
}

fn why_not_stored(client: &Client, resource: MigratedResource<'_>) -> Obstacle {
    let MigratedResource { group, plural } = resource;
    let aggregated = aggregated_versions(&client.served());
    if aggregated.iter().any(|(_, api_service)| api_service["spec"].text("group") == group) {
        return Obstacle::Aggregated;
    }

    // Some built-in resources, such as reviews, never have objects.
    for recorded in group_versions().iter().filter(|it| it.group_version().group == group) {
        let resources = recorded.resources(client.features().release());
        if resources.iter().any(|it| it.plural == plural && it.storage.is_none()) {
            let version = &recorded.group_version().version;
            return Obstacle::Unsupported(format!("{group}/{version}, Resource={plural}"));
        }
    }
    Obstacle::UnknownResource
}
