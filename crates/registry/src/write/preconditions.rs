//! Checks that run before a write: uid and resourceVersion preconditions, the object's name, and
//! the permission to create.

use api::status::Status;
use auth::authorize::{Attributes, Authorizer, ResourceTarget, Target};
use serde_json::Value;
use storage::Revision;
use validation::field::{Error, ErrorList, Path, Shown};

use super::{StoreError, WriteContext};
use crate::errors;
use crate::objects::metadata;
use crate::resources::Resource;
use api::strconv::parse_uint;

impl WriteContext<'_> {
    /// Checks the request's uid precondition. A missing object has an empty uid.
    pub fn check_uid(&self, live: &Value, wanted: Option<&str>) -> Result<(), Status> {
        self.check_precondition("UID", wanted, metadata::text(live, "uid"))
    }

    /// Checks a resourceVersion precondition that comes from outside the updated object, for
    /// example from a Binding.
    pub(crate) fn check_resource_version(
        &self,
        live: &Value,
        wanted: Option<&str>,
    ) -> Result<(), Status> {
        self.check_precondition("ResourceVersion", wanted, metadata::text(live, "resourceVersion"))
    }

    /// Fails with a 409 if the object's `field` does not have the value that the request expects.
    fn check_precondition(
        &self,
        field: &str,
        wanted: Option<&str>,
        actual: &str,
    ) -> Result<(), Status> {
        precondition_failure(field, wanted, actual).map_or(Ok(()), |failure| {
            Err(precondition_failed_error(
                self.resource,
                (self.namespace, self.name),
                self.options.dry_run,
                &failure,
            ))
        })
    }

    /// Checks the `create` permission for an update that creates the object. The user needs it on
    /// the main resource, and also on the subresource if the request is for a subresource.
    pub(crate) async fn authorize_create(&self) -> Result<(), Status> {
        let authorizer = self.registry.deferred_authorizer();
        authorizer.settle(|authorizer| self.check_create_permission(authorizer)).await
    }

    /// Like `authorize_create`. If the create is denied and `object` would also escalate
    /// RBAC privileges, the escalation error is returned instead.
    pub async fn authorize_create_of(&self, object: &Value) -> Result<(), Status> {
        let Err(denied) = self.authorize_create().await else { return Ok(()) };
        self.registry.hooks.authorize(self, object, None).await.and(Err(denied))
    }

    /// Fails with a 403 unless the user may create this object. The server itself always may.
    fn check_create_permission(&self, authorizer: &dyn Authorizer) -> Result<(), Status> {
        let Some(user) = self.options.user.as_deref() else { return Ok(()) };
        let target = ResourceTarget {
            group: &self.resource.kind.group,
            version: &self.resource.kind.version,
            resource: &self.resource.described.plural,
            namespace: self.namespace,
            name: self.name,
            ..ResourceTarget::default()
        };
        let written = (!self.subresource.is_none()).then_some(self.subresource.name);
        for subresource in written.into_iter().chain([""]) {
            let target = Target::Resource(ResourceTarget { subresource, ..target });
            let attributes = Attributes { user, verb: "create", target };
            authorizer.check(&attributes).map_err(|denied| {
                Status::denied_by_server(
                    self.resource.group_resource(),
                    &denied.name,
                    &denied.cause,
                )
            })?;
        }
        Ok(())
    }

    /// Checks the object's resourceVersion against the stored one.
    pub(super) fn check_sent_resource_version(
        &self,
        object: &Value,
        stored: Revision,
    ) -> Result<(), StoreError> {
        let text = metadata::text(object, "resourceVersion");
        let version = if text.is_empty() { 0 } else { parse_uint(text).map_err(Status::other)? };
        match version {
            0 if self.resource.traits.allows_unconditional_update => Ok(()),
            0 => Err(self.missing_resource_version_error().into()),
            version if version == stored.0 => Ok(()),
            _ => {
                let resource = self.resource.group_resource();
                Err(Status::conflict(resource, self.name, errors::MODIFIED).into())
            }
        }
    }

    /// The 422 for an update without a resourceVersion, where the kind requires one.
    pub(super) fn missing_resource_version_error(&self) -> Status {
        let path = Path::new("metadata").child("resourceVersion");
        let error = Error::invalid(&path, Shown::json(&0), "must be specified for an update");
        let errors: ErrorList = std::iter::once(error).collect();
        let aggregate = errors.aggregate().unwrap_or_default();
        Status::invalid(self.resource.group_resource(), self.name, &aggregate, errors.causes())
    }

    /// Fails with a 400 unless the object's name equals the name in the URL.
    pub fn check_name(&self, object: &Value) -> Result<(), Status> {
        match metadata::text(object, "name") {
            name if name == self.name => Ok(()),
            "" => Err(Status::bad_request(format!(
                "the name of the object ({} based on URL) was undeterminable: name must be provided",
                self.name
            ))),
            other => Err(Status::bad_request(format!(
                "the name of the object ({other}) does not match the name on the URL ({})",
                self.name
            ))),
        }
    }
}

/// Returns the error message if the precondition on `field` fails, or `None` if it is met.
#[must_use]
pub fn precondition_failure(field: &str, wanted: Option<&str>, actual: &str) -> Option<String> {
    let wanted = wanted.filter(|wanted| *wanted != actual)?;
    Some(format!(
        "Precondition failed: {field} in precondition: {wanted}, {field} in object meta: {actual}"
    ))
}

/// Builds the 409 Conflict that kube-apiserver's storage layer returns when a precondition fails.
/// The message contains `StorageError: invalid object` and the etcd key.
pub(super) fn precondition_failed_error(
    resource: &Resource,
    (namespace, name): (&str, &str),
    is_dry_run: bool,
    failure: &str,
) -> Status {
    // In a dry run, the key in kube-apiserver's message lacks the `/registry` prefix.
    let parts = [if is_dry_run { "" } else { "registry" }, &etcd_folder(resource), namespace, name];
    let key = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/");
    let why = format!(
        "StorageError: invalid object, Code: 4, Key: /{key}, ResourceVersion: 0, AdditionalErrorMsg: {failure}"
    );
    Status::conflict(resource.group_resource(), name, &why)
}

/// Returns the resource's part of kube-apiserver's etcd keys, which appears in its error messages.
fn etcd_folder(resource: &Resource) -> String {
    let group = &resource.kind.group;
    let plural = &resource.described.plural;
    if !resource.is_typed() {
        return format!("{group}/{plural}");
    }
    kinds::defaults::etcd_folder(group, &resource.kind.kind).unwrap_or(plural).to_owned()
}
