//! Makes a request wait while its resource's CRD has changed and is not in force yet.

use std::time::Duration;

use api::status::Status;
use auth::request_info::RequestInfo;
use registry::catalog::Catalog;
use registry::internal::crd_changes::wait_for_crd;
use tokio::time::Instant;

use crate::serving::handlers::{Place, Route};
use crate::serving::rules::patience;

/// As long as a request with the default timeout may wait in a queue.
const WAIT_MAX: Duration = Duration::from_secs(15);
/// Requests for other resources need those seats.
const WAIT_WITH_SEATS_MAX: Duration = Duration::from_secs(1);

/// Whether a CRD may decide how the request is served. A path that is unknown now may name a CRD's new version.
pub(super) fn may_have_crd(info: &RequestInfo, route: &Route) -> bool {
    match route {
        Route::Objects(Place::Stored { resource, .. }) => !resource.is_typed(),
        Route::Objects(Place::Review(_) | Place::Components { .. }) => false,
        _ => info.is_resource_request && !info.api_group.is_empty(),
    }
}

/// Waits before flow control, so that requests for other resources can use the seats meanwhile.
pub(super) async fn wait_without_seats(
    catalog: &Catalog,
    info: &RequestInfo,
    deadline: Option<Instant>,
) -> Result<(), Status> {
    wait_for_crd(catalog, &info.api_group, &info.resource, patience(WAIT_MAX, deadline)).await
}

/// Waits briefly for a change that came while the request was queued.
pub(super) async fn wait_with_seats(catalog: &Catalog, info: &RequestInfo) -> Result<(), Status> {
    wait_for_crd(catalog, &info.api_group, &info.resource, WAIT_WITH_SEATS_MAX).await
}
