//! The interface of admission plugins. The plugins themselves are in crate `admission`.

mod attributes;
pub(crate) mod chain;
pub(crate) mod timing;
pub(crate) mod unstored;

use std::any::Any;

use api::status::Status;
use auth::authorize::Authorizer;
use futures_util::future::BoxFuture;
use serde_json::Value;

pub use self::attributes::{Attributes, Operation, Recorder};
pub use self::chain::Chain;
use crate::Registry;

/// The future that a plugin or hook returns. An error rejects the request.
pub type Admitting<'a, T = ()> = BoxFuture<'a, Result<T, Status>>;

/// The points at which a write calls plugins, in order. The order decides which error clients get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// [`Plugin::mutate`]
    Mutate,
    /// [`Plugin::restrict`]
    Restrict,
    /// [`Plugin::validate`]
    Validate,
    /// [`Plugin::reserve`]
    Reserve,
}

/// An admission plugin. `object` is `null` when the request has none, as in a deletion.
pub trait Plugin: Send + Sync {
    /// Whether the method of that phase is to be called for this request.
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool;

    /// Whether a webhook or policy matches the request. Only then does the write do the extra work
    /// to pass it exactly the object that kube-apiserver would.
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

    /// Can reject a request even if its object is invalid or, in a deletion, does not exist.
    ///
    /// # Errors
    ///
    /// The rejection.
    fn restrict(&self, _request: &Attributes<'_>, _object: &Value) -> Result<(), Status> {
        Ok(())
    }

    /// [`Self::restrict`] for a plugin that asks for permissions. It may run several times.
    ///
    /// # Errors
    ///
    /// The rejection.
    fn restrict_with(
        &self,
        request: &Attributes<'_>,
        object: &Value,
        _authorizer: &dyn Authorizer,
    ) -> Result<(), Status> {
        self.restrict(request, object)
    }

    /// Checks an object that has passed validation.
    fn validate<'a>(&'a self, _request: &'a Attributes<'a>, _object: &'a Value) -> Admitting<'a> {
        Box::pin(async { Ok(()) })
    }

    /// Runs last before the commit, and may hold a reservation until the write ends.
    fn reserve<'a>(
        &'a self,
        _request: &'a Attributes<'a>,
        _object: &'a Value,
    ) -> Admitting<'a, Option<Box<dyn Reservation>>> {
        Box::pin(async { Ok(None) })
    }
}

/// Whether code outside the server changed the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutated {
    /// No, or only a built-in plugin did.
    Unchanged,
    /// A webhook or policy did. The plugins run a second time, and server-owned fields are reset.
    Changed,
}

/// One plugin's view of the mutating passes of a request.
#[derive(Default)]
pub struct Pass {
    /// Whether this is the reinvocation.
    pub is_second: bool,
    /// State that the plugin saved in the first pass.
    pub state: Option<Box<dyn Any + Send>>,
}

/// Something scarce that is held until a write is over, such as quota or a ClusterIP.
pub trait Reservation: Send {
    /// A fence that keeps other replicas from making the same reservation concurrently.
    fn fence(&self) -> Option<storage::Fence> {
        None
    }

    /// A guard through which another replica can revoke the reservation. The write is then retried.
    fn guard(&self) -> Option<storage::Guard> {
        None
    }

    /// Whether it is committed even if the create fails because the name is taken.
    fn outlives_taken_name(&self) -> bool {
        false
    }

    /// Called after the object is stored.
    fn commit(self: Box<Self>, _registry: &Registry) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Called if the object is not stored.
    fn cancel(self: Box<Self>, registry: &Registry) -> BoxFuture<'_, ()>;
}
