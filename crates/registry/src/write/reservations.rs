//! Manages the quota, addresses and ports that plugins and hooks reserve until a write is
//! committed.
//!
//! Validating webhooks and policies see a Service's new addresses and ports before they are
//! reserved. If another write takes one of them first, new values are picked and validating
//! admission runs again.

use std::sync::Arc;

use api::status::Status;
use serde_json::Value;

use super::committing::UncancellableWrite;
use super::running::{ObjectParent, RunningWriteGuard};
use super::size_limit::PutError;
use super::{WriteContext, WriteOptions};
use crate::admission::{Attributes, Phase, Recorder, Reservation};
use crate::crd_changes::check_crd_not_terminating;
use crate::write::CONFLICT_TRIES;
use crate::{Registry, errors};

/// The reservations of one write.
pub(super) struct WriteReservations<'a> {
    registry: &'a Registry,
    held: Vec<Box<dyn Reservation>>,
    _committing: Option<UncancellableWrite<Arc<dyn Recorder>>>,
    _running: [Option<RunningWriteGuard<'a>>; 2],
}

impl<'c> WriteContext<'c> {
    /// Fills in a Service's new ClusterIP and ports, so that validating webhooks and policies see
    /// them. They are not reserved yet, because a slow webhook would then block every other
    /// allocation. Returns the spec as it was before, if anything was filled in.
    pub(super) async fn allocate_tentatively(
        &self,
        request: &Attributes<'_>,
        object: &mut Value,
    ) -> Result<Option<Value>, Status> {
        let Registry { admission, hooks, .. } = self.registry;
        if !hooks.has_hook(self) || !admission.shows_object(Phase::Validate, request) {
            return Ok(None);
        }
        let before = object.get("spec").cloned();
        self.preview_allocation(object, request.old).await?;
        Ok(before.filter(|before| *before != object["spec"]))
    }

    /// Fills in the addresses and ports that a Service would get, without reserving them.
    pub(super) async fn preview_allocation(
        &self,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        // The hook takes a lock. This guard keeps the request from queuing for a CPU time slice
        // while it holds the lock.
        let _committing = self.options.recorder.clone().map(UncancellableWrite::begin);
        // Pass the user only if the client asked for a dry run. The Service hook uses that to
        // recognize a client's dry run, in which it skips some checks.
        let user = if self.options.dry_run { self.options.user.clone() } else { None };
        let options = WriteOptions { dry_run: true, user, ..WriteOptions::internal("") };
        self.registry.hooks.allocate(&Self { options, ..*self }, object, old).await.map(drop)
    }

    /// Like [`Self::reserve`]. If another write has taken an address or port that validating
    /// admission saw, this picks new ones from the `unallocated` spec and runs validating admission
    /// again.
    pub(super) async fn reserve_or_reallocate(
        &self,
        request: &Attributes<'_>,
        object: &mut Value,
        unallocated: Option<&Value>,
    ) -> Result<WriteReservations<'c>, Status> {
        for _ in 0..CONFLICT_TRIES {
            match (self.reserve(request, object).await, unallocated) {
                (Err(failure), Some(spec)) => {
                    Box::pin(self.reallocate(request, object, spec, failure)).await?;
                }
                (reserved, _) => return reserved,
            }
        }
        Err(Status::conflict(self.resource.group_resource(), request.name, errors::MODIFIED))
    }

    /// Picks new addresses and ports, and runs validating admission again. Returns `failure`
    /// instead if the previous addresses and ports did not cause it.
    async fn reallocate(
        &self,
        request: &Attributes<'_>,
        object: &mut Value,
        unallocated: &Value,
        failure: Status,
    ) -> Result<(), Status> {
        // Find out whether an address or port that is already in use caused the failure. That
        // normally gives an Invalid error for the Service. A health check port gives a plain 500
        // instead, so detect that case by trying the allocation again.
        let is_invalid =
            failure.details.as_ref().is_some_and(|details| details.kind == request.kind.kind);
        if !is_invalid && self.preview_allocation(object, request.old).await.is_ok() {
            return Err(failure);
        }
        object["spec"] = unallocated.clone();
        self.resource.drop_empty(object);
        self.preview_allocation(object, request.old).await?;
        self.registry.admission.validate(request, object).await
    }

    /// Takes the plugins' reservations and then the hook's. If one fails, the earlier ones are
    /// cancelled.
    async fn reserve(
        &self,
        request: &Attributes<'_>,
        object: &mut Value,
    ) -> Result<WriteReservations<'c>, Status> {
        let registry = self.registry;
        let mut held = Vec::new();

        // Reservations hold locks. This guard lets the write go on for a limited time if the client
        // disconnects, and keeps it from queuing for a CPU time slice while it holds them. That
        // applies to a dry run too.
        let committing = self.options.recorder.clone().map(UncancellableWrite::begin);
        let running = &registry.catalog.running_writes;
        let in_namespace = request
            .old
            .is_none()
            .then(|| running.begin(ObjectParent::Namespace(self.namespace.to_owned())));

        let mut of_crd = None;
        let taken = async {
            registry.admission.reserve(request, object, &mut held).await?;
            held.extend(registry.hooks.allocate(self, object, request.old).await?);
            // The CRD is checked last, because taking the reservations can mean a long wait for a
            // lock, or for a webhook on a quota's status.
            of_crd = running.begin_if_custom(self.resource);
            self.check_crd_unchanged()?;
            if request.old.is_none() {
                check_crd_not_terminating(&registry.catalog, self.resource)?;
            }
            Ok(())
        };
        let taken = taken.await;

        let reserved = WriteReservations {
            registry,
            held,
            _committing: committing,
            _running: [in_namespace, of_crd],
        };

        match taken {
            Ok(()) => Ok(reserved),
            Err(status) => {
                reserved.cancel().await;
                Err(status)
            }
        }
    }
}

impl WriteReservations<'_> {
    /// Cancels all reservations.
    pub(super) async fn cancel(self) {
        self.finish(|_| false).await;
    }

    /// Returns the preconditions for the commit. They make it conflict if another replica has
    /// allocated a port or recounted quota since the reservations were made.
    pub(super) fn conditions(&self) -> (Option<storage::Fence>, Option<storage::Guard>) {
        let held = || self.held.iter();
        (held().find_map(|held| held.fence()), held().find_map(|held| held.guard()))
    }

    /// Commits the reservations if the write succeeded. After a failure they are cancelled, unless
    /// the outcome is unknown. After AlreadyExists, those with `outlives_taken_name` are committed.
    pub(super) async fn commit_or_cancel(self, failure: Option<&PutError>) {
        match failure {
            // It is unknown whether the write was stored, so do not cancel the reservations. A
            // controller can repair a leaked address later, but not an address that was allocated
            // twice.
            Some(PutError::Storage(storage::Error::ReadOnly(_))) => {}
            Some(PutError::Storage(storage::Error::KeyExists(_))) => {
                self.finish(|held| held.outlives_taken_name()).await;
            }
            Some(_) => self.cancel().await,
            None => self.finish(|_| true).await,
        }
    }

    /// Commits each reservation for which `is_kept` is true and cancels the others, in reverse
    /// order.
    async fn finish(self, is_kept: fn(&dyn Reservation) -> bool) {
        for held in self.held.into_iter().rev() {
            if is_kept(&*held) {
                held.commit(self.registry).await;
            } else {
                held.cancel(self.registry).await;
            }
        }
    }
}
