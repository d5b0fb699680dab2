//! The interface of admission plugins. The plugins themselves are in crate `admission`.

mod attributes;
pub(crate) mod chain;
pub(crate) mod timing;
pub mod unstored;

use std::any::Any;

use api::status::Status;
use auth::authorize::Authorizer;
use futures_util::future::BoxFuture;
use serde_json::Value;

pub use self::attributes::{Attributes, Operation, Recorder};
pub use self::chain::Chain;
pub use self::chain::{TimedPlugin, timed_chain};
pub use self::timing::{AdmissionStep, AdmissionTimer};
use crate::Registry;

/// The future that a plugin or hook returns. An error rejects the request.
pub type Admitting<'a, T = ()> = BoxFuture<'a, Result<T, Status>>;

/// The points at which a write calls plugins, in the order of a create or an update. The order
/// decides which error clients get. Some writes run `Restrict` before `Mutate`, such as a deletion,
/// a Binding or an update of a subresource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Plugins may change the object, in [`Plugin::mutate`].
    Mutate,
    /// Plugins may reject the request before validation, in [`Plugin::restrict`].
    Restrict,
    /// Plugins may reject an object that has passed validation, in [`Plugin::validate`].
    Validate,
    /// Plugins reserve quota and the like just before the commit, in [`Plugin::reserve`].
    Reserve,
}

/// An admission plugin. `object` is `null` when the request has none, as in a deletion.
pub trait Plugin: Send + Sync {
    /// Whether this plugin should be called for this request in `phase`.
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool;

    /// Whether this plugin may pass the object to a webhook or policy whose rules match the
    /// request. If not, the write skips the extra work of building the object exactly as
    /// kube-apiserver would pass it. A plugin that blocks a write for now may also return `true`,
    /// so that the server expects a rejection of its own write.
    fn shows_object(&self, _phase: Phase, _request: &Attributes<'_>) -> bool {
        false
    }

    /// Changes the object before it is validated.
    fn mutate<'a>(
        &'a self,
        _request: &'a Attributes<'a>,
        _object: &'a mut Value,
        _pass: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        Box::pin(async { Ok(Mutated::Unchanged) })
    }

    /// Checks the request before validation. It therefore also runs if the object is invalid, or if
    /// the object to delete does not exist. It may be called several times for one request, while
    /// `authorizer` waits for a webhook.
    ///
    /// # Errors
    ///
    /// The rejection.
    fn restrict(
        &self,
        _request: &Attributes<'_>,
        _object: &Value,
        _authorizer: &dyn Authorizer,
    ) -> Result<(), Status> {
        Ok(())
    }

    /// Checks an object that has passed validation.
    fn validate<'a>(&'a self, _request: &'a Attributes<'a>, _object: &'a Value) -> Admitting<'a> {
        Box::pin(async { Ok(()) })
    }

    /// The last admission phase before the commit. It may hold a reservation until the write ends.
    fn reserve<'a>(
        &'a self,
        _request: &'a Attributes<'a>,
        _object: &'a Value,
    ) -> Admitting<'a, Option<Box<dyn Reservation>>> {
        Box::pin(async { Ok(None) })
    }
}

/// Whether a mutating webhook or policy changed the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutated {
    /// The object is unchanged, or only a built-in plugin changed it.
    Unchanged,
    /// A webhook or policy changed the object. The plugins run a second time, and server-owned
    /// fields are reset.
    Changed,
}

/// The state that one mutating plugin keeps between its first call for a request and its
/// reinvocation.
#[derive(Default)]
pub struct Pass {
    /// Whether this is the reinvocation.
    pub is_second: bool,
    /// State that the plugin saved in the first pass.
    pub state: Option<Box<dyn Any + Send>>,
}

/// A limited resource, such as quota or a ClusterIP, that is reserved until the write succeeds or
/// fails.
pub trait Reservation: Send {
    /// A commit precondition that makes the write conflict if another replica has made the same
    /// kind of reservation meanwhile.
    fn fence(&self) -> Option<storage::Fence> {
        None
    }

    /// A commit precondition through which another replica can revoke the reservation. The write
    /// then conflicts and is retried.
    fn guard(&self) -> Option<storage::Guard> {
        None
    }

    /// Whether the reservation is committed even if the create fails with AlreadyExists.
    fn outlives_taken_name(&self) -> bool {
        false
    }

    /// Called after the object is stored, or after AlreadyExists if `outlives_taken_name` is true.
    fn commit(self: Box<Self>, _registry: &Registry) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Called instead of `commit` if the write fails. Neither is called if it is unknown whether
    /// the object was stored.
    fn cancel(self: Box<Self>, registry: &Registry) -> BoxFuture<'_, ()>;
}
