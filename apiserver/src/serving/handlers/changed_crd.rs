//! Makes a request for a custom resource wait until a change to its CRD has taken effect.
//!
//! If the request already holds flow control seats, it keeps them for up to one second. After that
//! it releases them, and queues for seats again when the wait is over.

use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use auth::request_info::RequestInfo;
use registry::crd_changes::{CrdRequirement, wait_for_crd, was_overtaken};
use registry::resources::custom::check_servable;
use registry::work;
use tokio::time::Instant;

use super::ResourceRequest;
use crate::serving::flow_control::SeatRequest;
use crate::serving::request::{AuthorizedRequest, RequestContext};
use crate::serving::response::RequestFailure;
use crate::serving::rules::rule_wait_deadline;
use crate::serving::server::Server;
use crate::serving::target::Target;

/// How long a request may wait for its CRD while it holds seats, which other requests need.
const WAIT_WITH_SEATS_MAX: Duration = Duration::from_secs(1);

/// Whether the request may be for a custom resource. This includes unknown resource paths, because
/// they may belong to a CRD version that is about to be served.
pub(crate) fn may_be_custom_resource(info: &RequestInfo, target: &Target) -> bool {
    match target {
        Target::Stored(stored) => !stored.resource.is_typed(),
        Target::Review(_) | Target::Components { .. } => false,
        _ => info.is_resource_request && !info.api_group.is_empty(),
    }
}

/// Whether the request writes exactly one object, which excludes `deletecollection`.
pub(crate) fn is_single_write(info: &RequestInfo) -> bool {
    matches!(&*info.verb, "create" | "update" | "patch" | "delete")
}

/// Waits until the CRD's latest change has taken effect. A single-object write waits only for the
/// parts of the CRD that writes depend on, unless it asks for a Table response.
pub(crate) async fn wait(
    server: &Server,
    info: &RequestInfo,
    record: &RequestContext,
    give_up: Instant,
) -> Result<(), Status> {
    let needs = if is_single_write(info) && !record.accept.contains("Table") {
        CrdRequirement::WriteRules { version: &info.api_version }
    } else {
        CrdRequirement::All
    };
    wait_for_crd(&server.registry.catalog, &info.api_group, &info.resource, needs, give_up).await
}

/// Waits for a CRD change that came while the request was queued or running. During a long wait,
/// the request gives up its seats.
pub(crate) async fn wait_with_seats(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<(), RequestFailure> {
    let give_up = rule_wait_deadline(request.deadline);
    let briefly = give_up.min(Instant::now() + WAIT_WITH_SEATS_MAX);
    if wait(server, &request.info, &request.record, briefly).await.is_ok() {
        return Ok(());
    }
    Box::pin(work::without_turns(wait_and_queue_again(server, request, give_up))).await
}

/// Releases the request's seats, waits for the CRD, and then queues for seats again.
async fn wait_and_queue_again(
    server: &Server,
    request: &AuthorizedRequest,
    give_up: Instant,
) -> Result<(), RequestFailure> {
    let AuthorizedRequest { info, record, user, .. } = request;
    drop(record.take_seats());
    wait(server, info, record, give_up).await?;
    let now = Instant::now().into_std();
    let seat_request = SeatRequest {
        info,
        query: request.parts.uri.query().unwrap_or_default(),
        user,
        record,
        received: now,
        now,
        deadline: request.deadline.map(Instant::into_std),
    };
    let seats = server.flow_control.acquire_seats(seat_request).await?;
    *record.seats.lock() = seats;
    Ok(())
}

/// Whether to retry a write: it failed because its CRD changed meanwhile, and enough time remains
/// for another attempt. Otherwise the client gets the 429. That is better than a timeout, because
/// it tells the client that nothing was written.
pub(crate) fn should_retry_write(
    request: &AuthorizedRequest,
    failure: &Status,
    began: Instant,
) -> bool {
    was_overtaken(failure, &request.info.api_group, &request.info.resource)
        && request.remaining().is_some_and(|remaining| remaining > 2 * began.elapsed())
}

impl ResourceRequest {
    /// Switches the request to the resource and store of the CRD's new definition.
    pub(super) async fn switch_to_latest_crd(&mut self) -> Result<(), RequestFailure> {
        wait_with_seats(&self.server, &self.request).await?;
        let info = &self.request.info;
        let served = self.server.registry.catalog.now();
        let resource = served.resources.find(&info.api_group, &info.api_version, &info.resource);
        let resource = resource.ok_or_else(Status::unknown_resource)?;
        check_servable(resource)?;
        self.store = Arc::clone(served.stores.of(resource).ok_or_else(Status::unknown_resource)?);
        self.resource = Arc::clone(resource);
        Ok(())
    }
}
