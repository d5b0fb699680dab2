//! Maps storage, validation and patch errors to Statuses.

use api::json::Fields as _;
use api::loggable;
use api::schema::TypeDef;
use api::status::{Cause, Details, GroupResource, Reason, Status};
use https::log_limit::LogLimit;
use patch::PatchError;
use patch::managed::ApplyError;
use patch::typed::{self, Duplicates};
use serde_json::Value;
use storage::cache::ReadError;
use tasks::shortage::Shortage;
use validation::field::ErrorList;

use crate::objects::ObjectEntry;
use crate::resources::Resource;

/// Builds a 503 with a `Retry-After` of three seconds, which clients retry automatically. Go
/// clients retry ten times, which covers the 30 seconds that an etcd restart can take.
/// `message` may be logged.
pub fn outage(message: String) -> Status {
    let again = Details { retry_after_seconds: 3, ..Details::default() };
    Status::service_unavailable(message).with_details(again).with_loggable_message()
}

/// Converts a failed read of the watch cache to a Status.
pub fn read(error: &ReadError) -> Status {
    match error {
        ReadError::TooLarge { requested, current } => {
            Status::too_large_resource_version(requested.0, current.0)
        }
        ReadError::TooOld { .. } => {
            Status::expired("The resourceVersion for the provided list is too old.")
        }
        ReadError::Store(error @ storage::Error::ReadOnly(_)) => outage(error.to_string()),
        ReadError::Store(error) => storage(error),
    }
    .with_loggable_message()
}

/// Fails for the placeholder of a stored value that cannot be read, which alone has no name.
pub fn unless_unreadable(entry: ObjectEntry) -> Result<ObjectEntry, Status> {
    if entry.object.metadata.name.is_empty() {
        let why = format!("the stored value of {} is damaged", entry.key.as_str());
        return Err(storage(&storage::Error::Corrupt(why)));
    }
    Ok(entry)
}

/// Converts a storage error to a Status. The store quotes no values, so its message may be logged.
pub fn storage(error: &storage::Error) -> Status {
    match error {
        storage::Error::TooLarge { limit_bytes } => {
            Status::request_entity_too_large(&format!("limit is {limit_bytes}"))
        }
        // Use kube-apiserver's exact message for a full etcd, because tools may match on the text.
        // There is no `Retry-After`, so clients use their normal backoff.
        storage::Error::NoSpace => Status::other("etcdserver: mvcc: database space exceeded"),
        storage::Error::NotMade(_) => outage(error.to_string()),
        // No `Retry-After` here: the change may have been stored, so an automatic retry is not
        // safe.
        storage::Error::ReadOnly(_) | storage::Error::Closed => {
            Status::service_unavailable(error.to_string())
        }
        other => Status::internal_error(&other.to_string()),
    }
    .with_loggable_message()
}

/// Fails with a 422 Invalid if `errors` is not empty.
pub fn invalid(resource: &Resource, name: &str, errors: &ErrorList) -> Result<(), Status> {
    let mut kind = resource.group_kind();
    // kube-apiserver reports Events under the core group, whichever group was requested.
    if (kind.group, kind.resource) == ("events.k8s.io", "Event") {
        kind.group = "";
    }
    invalid_as(kind, name, errors)
}

/// Like [`invalid`], but for a custom resource the Status names the group and kind given in the
/// object itself.
pub(crate) fn invalid_object(
    resource: &Resource,
    object: &Value,
    name: &str,
    errors: &ErrorList,
) -> Result<(), Status> {
    let checked = if resource.is_typed() {
        invalid(resource, name, errors)
    } else {
        let (group, _) = object.text("apiVersion").split_once('/').unwrap_or_default();
        invalid_as(GroupResource { group, resource: object.text("kind") }, name, errors)
    };
    checked.map_err(|status| status.with_keys_judged_in(object))
}

/// Like [`invalid`], for a body whose kind differs from the resource's kind, such as a Scale.
pub fn invalid_as(kind: GroupResource<'_>, name: &str, errors: &ErrorList) -> Result<(), Status> {
    // An expression that could not be compiled for lack of a thread is not the object's fault.
    if let Some(cause) = errors.iter().find_map(|error| Shortage::reported_in(&error.detail)) {
        return Err(shortage(cause));
    }
    match errors.aggregate() {
        None => Ok(()),
        Some(aggregate) => Err(Status::invalid(kind, name, &aggregate, errors.causes())),
    }
}

/// Logs a shortage, and builds the 500 for the request that has met it.
#[must_use]
pub fn shortage(cause: Shortage) -> Status {
    static SHORTAGES: LogLimit = LogLimit::new();
    let why = cause.to_string();
    if let Some(skipped) = SHORTAGES.admit("shortage") {
        tracing::error!(why, skipped, "a request cannot be checked");
    }
    Status::internal_error(&why).with_loggable_cause(why)
}

/// Builds a 429 that clients retry after a second, for example for a request that has waited too
/// long for a configuration change to take effect. `cause` may be logged.
#[must_use]
pub fn try_again_later(cause: &str) -> Status {
    let message = format!("{cause}, please try again later");
    let again = Details { retry_after_seconds: 1, ..Details::default() };
    Status::failure(429, Some(Reason::TooManyRequests), message)
        .with_details(again)
        .with_loggable_message()
}

/// Converts the error of a patch that cannot be applied to a Status.
pub fn patch(error: PatchError) -> Status {
    match error {
        PatchError::BadRequest(text) => Status::bad_request(text),
        PatchError::Unprocessable(_) | PatchError::TestFailed(_) => Status::unprocessable(),
        PatchError::Internal(text) => Status::other(text),
        PatchError::TooLarge(text) => {
            Status::failure(413, Some(Reason::RequestEntityTooLarge), text)
        }
    }
    .with_loggable_cause("the patch cannot be applied")
}

/// Converts the error of a server-side apply to a Status.
pub fn apply(error: ApplyError) -> Status {
    match error {
        ApplyError::BadRequest(text) => Status::bad_request(text),
        ApplyError::Internal(text) => Status::other(text).with_private_message(),
        ApplyError::Conflict(conflicts) => {
            let causes = conflicts.causes().into_iter().map(|cause| Cause {
                reason: "FieldManagerConflict".to_owned(),
                message: cause.message,
                field: cause.field,
                ..Cause::default()
            });
            let details = Details { causes: causes.collect(), ..Details::default() };
            Status::failure(409, Some(Reason::Conflict), conflicts.to_string())
                .with_details(details)
        }
    }
}

/// Names for the log the field of `applied` that has made an apply fail. kube-apiserver reports an
/// unknown field, a wrong type or a repeated item as a 500, which looks like the server's fault.
#[must_use]
pub fn with_apply_cause(
    status: Status,
    type_def: &TypeDef,
    body_bytes: usize,
    applied: &Value,
) -> Status {
    if status.code != 500 || status.loggable_cause().is_some() {
        return status;
    }
    let cause = loggable::apply_failure(type_def, body_bytes, applied).or_else(|| {
        let invalid = typed::validate(type_def, applied, Duplicates::Refused).err()?;
        let fault = invalid.first_list_fault()?;
        Some(format!("{}: {}", loggable::shown_path(fault.path(), applied), fault.why))
    });
    status.with_loggable_cause(cause.as_deref().unwrap_or(NOT_MERGED))
}

const NOT_MERGED: &str = "the applied fields cannot be merged with the stored object";

/// The message of a resourceVersion conflict.
pub const MODIFIED: &str =
    "the object has been modified; please apply your changes to the latest version and try again";
