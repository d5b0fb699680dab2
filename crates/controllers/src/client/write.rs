//! Describes a controller's write as an enum, so that the registry's generic write path is compiled
//! once for all controllers.

use std::sync::Arc;

use api::status::Status;
use futures_util::future::BoxFuture;
use registry::objects::metadata;
use registry::options::DeleteOptions;
use registry::own_writes::{deletion_needs_admission, write_needs_admission};
use registry::resources::Resource;
use registry::write::{Deletion, LabelSource, UpdatedObject, WriteContext};
use serde_json::{Value, json};

use crate::Client;

type Change<'a> = &'a (dyn Fn(&mut Value) + Sync);
type Correction<'a> = &'a (dyn Fn(&Value) -> Option<Value> + Sync);
type Propose<'a> = &'a (dyn Fn(&Value) -> Result<UpdatedObject, Status> + Sync);

/// What to do with the object that a [`WriteContext`] names.
#[derive(Clone, Copy)]
pub(crate) enum Write<'a> {
    Create(&'a Value),
    /// Changes the stored object. If `uid` is set and the object has another uid, the write fails
    /// with a conflict.
    Edit {
        uid: Option<&'a str>,
        change: Change<'a>,
    },
    /// Like `Edit`, for a function that returns the corrected object, or `None` if it is right.
    Correct(Correction<'a>),
    /// Like `Edit`, for a change that can fail.
    Update(Propose<'a>),
    /// A forced server-side apply to an object that exists.
    Apply(&'a Value),
    /// Deletes the object. If `resource_version` is set and the object has changed, the write fails
    /// with a conflict.
    Delete {
        resource_version: Option<&'a str>,
    },
}

impl<'a> Write<'a> {
    /// An `Edit` without a uid precondition.
    pub(crate) fn edit(change: Change<'a>) -> Self {
        Self::Edit { uid: None, change }
    }

    /// The verb that the authorizers see.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Create(_) => "create",
            Self::Edit { .. } | Self::Correct(_) | Self::Update(_) => "update",
            Self::Apply(_) => "patch",
            Self::Delete { .. } => "delete",
        }
    }

    /// Whether a webhook or policy may delay or deny this write.
    pub(crate) fn needs_admission(self, context: &WriteContext<'_>) -> bool {
        let WriteContext { registry, resource, namespace, name, .. } = *context;
        match self {
            Self::Delete { .. } => deletion_needs_admission(registry, resource, (namespace, name)),
            _ => write_needs_admission(context),
        }
    }

    /// Sends the write to the registry. Call [`crate::Client::permit`] first, unless the write is
    /// made as the server itself.
    pub(crate) fn send(self, context: &'a WriteContext<'a>) -> BoxFuture<'a, Result<(), Status>> {
        Box::pin(async move {
            match self {
                Self::Create(object) => {
                    let (object, _) = context.decode(object.clone()).map_err(Status::other)?;
                    context.create(object, LabelSource::Defaulted).await.map(drop)
                }
                Self::Edit { uid, change } => {
                    let propose = |live: &Value| {
                        let mut object = live.clone();
                        change(&mut object);
                        Ok(UpdatedObject { object, applied: false, uid: uid.map(str::to_owned) })
                    };
                    update(context, &propose).await
                }
                Self::Correct(corrected) => {
                    let propose = |live: &Value| {
                        let object = corrected(live).unwrap_or_else(|| live.clone());
                        Ok(UpdatedObject { object, applied: false, uid: None })
                    };
                    update(context, &propose).await
                }
                Self::Update(propose) => update(context, propose).await,
                Self::Apply(applied) => {
                    let propose = |live: &Value| context.applied(Some(live), applied, true);
                    update(context, &propose).await
                }
                Self::Delete { resource_version } => delete(context, resource_version).await,
            }
        })
    }
}

async fn update(context: &WriteContext<'_>, propose: Propose<'_>) -> Result<(), Status> {
    context.update(propose).await.map(drop)
}

async fn delete(context: &WriteContext<'_>, resource_version: Option<&str>) -> Result<(), Status> {
    let WriteContext { registry, resource, store, namespace, name, .. } = *context;
    let resource_version = resource_version.map(str::to_owned);
    let options = DeleteOptions { resource_version, ..DeleteOptions::default() };
    let deletion = Deletion { registry, resource, store };
    deletion.delete(&resource.key(namespace, name), name, &options, None).await.map(drop)
}

/// Treats a 404 as success, because the object was deleted meanwhile.
pub(crate) fn unless_gone(written: Result<(), Status>) -> Result<(), Status> {
    written.or_else(|status| if status.code == 404 { Ok(()) } else { Err(status) })
}

/// Treats a 404 or 409 as success, because another writer has created, changed or deleted the
/// object first.
pub(crate) fn unless_outdated(written: Result<(), Status>) -> Result<(), Status> {
    written.or_else(|status| if matches!(status.code, 404 | 409) { Ok(()) } else { Err(status) })
}

pub(crate) fn remove_finalizer(object: &mut Value, name: &str) {
    let mut finalizers = metadata::finalizers(object);
    finalizers.retain(|finalizer| finalizer != name);
    let left = if finalizers.is_empty() { Value::Null } else { json!(finalizers) };
    metadata::set(object, "finalizers", left);
}

/// Whether admission, a conversion webhook or an authorization webhook may delay or deny a
/// deletion.
pub(crate) fn may_deletion_wait(
    client: &Client,
    resource: &Arc<Resource>,
    object: (&str, &str),
) -> bool {
    let has_conversion_webhook = resource.reviewed.is_some();
    has_conversion_webhook
        || client.authorizer.remote().is_some()
        || deletion_needs_admission(client, resource, object)
}
