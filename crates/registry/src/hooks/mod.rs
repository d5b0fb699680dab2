//! Resource-specific steps of a write that need other objects or the requesting user, which a
//! [`Strategy`](crate::resources::Strategy) cannot see. Unlike admission plugins, hooks cannot be
//! disabled.

mod admin_access;
mod api_services;
mod claim_status;
mod deletion_pause;
mod policy_parameters;
pub(crate) mod rbac;
pub mod services;
mod signers;
mod signing_requests;

use api::status::Status;
use auth::User;
use auth::authorize::Authorizer;
use futures_util::future::BoxFuture;
use serde_json::Value;
use validation::field::{Error, ErrorList};

use self::admin_access::AdminAccess;
use self::api_services::IgnoredServiceWarning;
use self::policy_parameters::PolicyParameters;
use self::rbac::EscalationCheck;
use self::services::ServiceNetwork;
use self::signers::PodCertificateSigner;
use self::signing_requests::CsrRequesterHook;
use crate::Registry;
use crate::admission::{Admitting, Reservation};
use crate::resources::Resource;
use crate::write::WriteContext;

pub use rbac::is_binding_adopted;
pub use signers::allows_signer;

/// Extra steps that run when an object of a specific resource is created, updated through its main
/// resource, or deleted. In each method, `old` is the stored object.
pub(crate) trait ResourceHook: Send + Sync {
    /// Whether the steps also run for updates of `status`.
    fn covers_status(&self) -> bool {
        false
    }

    /// Checks the user's permissions before validation. It may run several times.
    fn authorize(
        &self,
        _write: &WriteContext<'_>,
        _authorizer: &dyn Authorizer,
        _object: &Value,
        _old: Option<&Value>,
    ) -> Result<(), Status> {
        Ok(())
    }

    /// Sets fields of the object before validation.
    fn prepare(
        &self,
        _write: &WriteContext<'_>,
        _object: &mut Value,
        _old: Option<&Value>,
    ) -> Result<(), Status> {
        Ok(())
    }

    /// Returns an additional field error, which is reported together with the validation errors.
    fn error(
        &self,
        _write: &WriteContext<'_>,
        _object: &Value,
        _old: Option<&Value>,
    ) -> Option<Error> {
        None
    }

    /// Runs after validation. It may run several times.
    fn validate(
        &self,
        _write: &WriteContext<'_>,
        _authorizer: &dyn Authorizer,
        _object: &Value,
        _old: Option<&Value>,
    ) -> Result<(), Status> {
        Ok(())
    }

    /// Allocates scarce values, such as a ClusterIP, shortly before the commit. It may also run
    /// earlier as a dry run, to preview those values.
    fn allocate<'a>(
        &'a self,
        _write: &'a WriteContext<'a>,
        _object: &'a mut Value,
        _old: Option<&'a Value>,
    ) -> Admitting<'a, Option<Box<dyn Reservation>>> {
        Box::pin(async { Ok(None) })
    }

    /// Runs when a client deletes a single object of a kind that has grace periods, and the period
    /// is 0: after the deletionTimestamp is stored, and before the object is removed. It does not
    /// run if the object was already in a grace period. It also runs in the cleanup of a CRD.
    fn before_removal(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Runs after the object is removed from the store.
    fn after_delete<'a>(&'a self, _: &'a Registry, _object: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

/// A group, some of its resources, and their hook.
type HookEntry = (&'static str, &'static [&'static str], Box<dyn ResourceHook>);

/// The hook of each resource that has one.
#[derive(Default)]
pub struct Hooks(pub(crate) Vec<HookEntry>);

impl Hooks {
    /// Builds the hooks of the built-in resources. Privilege escalation is checked only if the RBAC
    /// authorizer is enabled.
    #[must_use]
    pub fn built_in(services: ServiceNetwork, has_rbac: bool) -> Self {
        let mut rows: Vec<HookEntry> = vec![
            ("", &["services"], Box::new(services)),
            ("apiregistration.k8s.io", &["apiservices"], Box::new(IgnoredServiceWarning)),
            ("certificates.k8s.io", &["certificatesigningrequests"], Box::new(CsrRequesterHook)),
            ("certificates.k8s.io", &["podcertificaterequests"], Box::new(PodCertificateSigner)),
            (policy_parameters::GROUP, &policy_parameters::PLURALS, Box::new(PolicyParameters)),
            ("resource.k8s.io", &admin_access::PLURALS, Box::new(AdminAccess)),
        ];
        if has_rbac {
            rows.push((rbac::GROUP, &rbac::PLURALS, Box::new(EscalationCheck)));
        }
        Self(rows)
    }

    fn of(&self, resource: &Resource) -> Option<&dyn ResourceHook> {
        let found = self.0.iter().find(|(group, plurals, _)| {
            *group == resource.kind.group && plurals.contains(&&*resource.described.plural)
        });
        found.map(|(_, _, hook)| &**hook)
    }

    fn hook_for_write(
        &self,
        write: &WriteContext<'_>,
        is_create: bool,
    ) -> Option<&dyn ResourceHook> {
        let subresource = write.subresource;
        self.of(write.resource).filter(|hook| {
            subresource.is_none()
                || (subresource.is_status() && (is_create || hook.covers_status()))
        })
    }

    pub(crate) fn has_hook(&self, write: &WriteContext<'_>) -> bool {
        self.hook_for_write(write, false).is_some()
    }

    pub(crate) async fn authorize(
        &self,
        write: &WriteContext<'_>,
        object: &Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        let Some(hook) = self.hook_for_write(write, old.is_none()) else { return Ok(()) };
        let authorizer = write.registry.deferred_authorizer();
        authorizer.settle(|authorizer| hook.authorize(write, authorizer, object, old)).await
    }

    pub(crate) async fn prepare(
        &self,
        write: &WriteContext<'_>,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        let Some(hook) = self.hook_for_write(write, old.is_none()) else { return Ok(()) };
        self.authorize(write, object, old).await?;
        hook.prepare(write, object, old)
    }

    /// Prepends the hook's error, if it has one, to the validation errors.
    pub(crate) fn prepend_hook_error(
        &self,
        write: &WriteContext<'_>,
        object: &Value,
        old: Option<&Value>,
        errors: ErrorList,
    ) -> ErrorList {
        match self
            .hook_for_write(write, old.is_none())
            .and_then(|hook| hook.error(write, object, old))
        {
            Some(error) => [error].into_iter().chain(errors).collect(),
            None => errors,
        }
    }

    pub(crate) async fn validate(
        &self,
        write: &WriteContext<'_>,
        object: &Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        let Some(hook) = self.hook_for_write(write, old.is_none()) else { return Ok(()) };
        let authorizer = write.registry.deferred_authorizer();
        authorizer.settle(|authorizer| hook.validate(write, authorizer, object, old)).await
    }

    pub(crate) async fn allocate(
        &self,
        write: &WriteContext<'_>,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<Option<Box<dyn Reservation>>, Status> {
        let Some(hook) = self.hook_for_write(write, old.is_none()) else { return Ok(None) };
        hook.allocate(write, object, old).await
    }

    /// Runs the resource's hook between marking an object as deleted and removing it.
    pub async fn before_removal(&self, resource: &Resource) {
        if let Some(hook) = self.of(resource) {
            hook.before_removal().await;
        }
    }

    pub(crate) async fn after_delete(&self, registry: &Registry, resource: &Resource, old: &Value) {
        if let Some(hook) = self.of(resource) {
            hook.after_delete(registry, old).await;
        }
    }
}

/// The requesting user, unless that is the server itself or a member of `system:masters`.
fn unprivileged_user<'a>(write: &'a WriteContext<'_>) -> Option<&'a User> {
    write.options.user.as_deref().filter(|user| !user.is_in("system:masters"))
}
