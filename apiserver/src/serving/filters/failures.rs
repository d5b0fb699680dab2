//! Chooses the refusals and warnings that `--log-failures` logs.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use api::status::{GroupResource, Reason, Status};
use auth::request_info::RequestInfo;
use axum::response::Response;
use registry::failure_log::{FailureLog, LoggedRequest};

use crate::connections::ConnectionInfo;
use crate::serving::request::{ReceivedRequest, RequestContext};
use crate::serving::response::{RequestFailure, failure_of};
use crate::serving::server::Server;
use crate::serving::target::Target;

/// Logs what goes wrong in one request.
pub(super) struct FailureReporter<'a> {
    server: &'a Server,
    log: &'a FailureLog,
    connection: Arc<ConnectionInfo>,
}

impl<'a> FailureReporter<'a> {
    /// Returns `None` if the request's failures are not logged.
    pub(super) fn of(server: &'a Server, received: &ReceivedRequest) -> Option<Self> {
        let log = server.failure_log_for(&received.parts, &received.connection)?;
        Some(Self { server, log, connection: Arc::clone(&received.connection) })
    }

    /// Logs the warnings of a response that is not yet encoded, and its refusal.
    pub(super) fn report(&self, record: &RequestContext, response: &Response) {
        let Some(info) = record.info.get() else { return };
        let warnings = record.whole_warnings().into_iter();
        let warnings = Vec::from_iter(warnings.filter_map(|warning| warning.loggable));
        let refusal = self.refusal(record, info, response);
        let is_status_ignored =
            response.status().is_success() && record.is_status_ignored.load(Ordering::Relaxed);
        if warnings.is_empty() && refusal.is_none() && !is_status_ignored {
            return;
        }

        let request = LoggedRequest {
            verb: &info.verb,
            resource: &resource_or_path(info),
            namespace: if info.resource == "namespaces" { "" } else { &info.namespace },
            name: record.name_in_body.get().unwrap_or(&info.name),
            user: record.user.get().map_or("", |user| &user.name),
        };
        for warning in &warnings {
            self.log.warning(&request, warning);
        }
        if is_status_ignored {
            self.log.ignored_status(&request);
        }
        if let Some(status) = refusal {
            self.log.refusal(&request, &status);
        }
    }

    /// The refusal to log, unless the response is a success or a failure that passing tests get too.
    fn refusal(
        &self,
        record: &RequestContext,
        info: &RequestInfo,
        response: &Response,
    ) -> Option<Status> {
        let code = response.status().as_u16();
        let is_routine = matches!(code, ..400 | 409 | 410 | 429)
            // Clients try discovery paths that do not exist, and poll health checks until they pass.
            || (!info.is_resource_request && !matches!(code, 401 | 403))
            || record.is_body_cut_off.load(Ordering::Relaxed)
            || record.is_hit_by_fault.load(Ordering::Relaxed);
        if is_routine {
            return None;
        }
        if code == 404
            && let Some(cause) = self.unserved_cause(info)
        {
            return Some(Status::unknown_resource().with_loggable_cause(cause));
        }

        match failure_of(response) {
            Some(RequestFailure::Status(status) | RequestFailure::Forbidden(status)) => {
                (!is_missing_object(status, info)).then(|| without_message(status))
            }
            Some(RequestFailure::TimedOut) => {
                Some(Status::failure(code, Some(Reason::Timeout), ""))
            }
            // The server is shutting down.
            Some(RequestFailure::Again { .. }) => None,
            // An aggregated server lacks an object, or a pod has answered.
            None if code == 404 || info.subresource == "proxy" => None,
            _ => Some(Status::failure(code, None, "")),
        }
    }

    /// Says which part of the request's path is not served, which the 404 itself does not.
    fn unserved_cause(&self, info: &RequestInfo) -> Option<String> {
        let RequestInfo { api_group, api_version, resource, subresource, .. } = info;
        match Target::find(self.server, &self.connection, info) {
            Target::Stored(stored) if stored.is_unknown_subresource => {
                return Some(format!("the CRD has no {subresource} subresource in {api_version}"));
            }
            target if target.is_resource() || target.api_service(self.server, info).is_some() => {
                return None;
            }
            _ => {}
        }

        let served = self.server.registry.catalog.peek();
        Some(match served.resources.find(api_group, api_version, resource) {
            None => format!("this kind is not served in {api_version}; is its CRD installed?"),
            Some(found) if found.described.namespaced && info.namespace.is_empty() => {
                "this kind is namespaced, but the request has no namespace".to_owned()
            }
            Some(_) if !subresource.is_empty() => {
                format!("this kind has no {subresource} subresource at this path")
            }
            Some(found) if !found.described.namespaced && !info.namespace.is_empty() => {
                "this kind is cluster-scoped, but the request has a namespace".to_owned()
            }
            Some(_) => "this kind is not served at this path".to_owned(),
        })
    }
}

/// Whether a 404 is about the request's own object, and not about its namespace or from a webhook.
fn is_missing_object(status: &Status, info: &RequestInfo) -> bool {
    let names_own_object = status
        .details
        .as_ref()
        .is_some_and(|details| details.name == info.name && details.kind == info.resource);
    status.code == 404 && (names_own_object || status.loggable_cause().is_none())
}

/// Copies only what is logged, because a message can be megabytes long.
fn without_message(status: &Status) -> Status {
    let bare = Status::failure(status.code, status.reason, "");
    bare.with_loggable_cause(status.loggable_cause().unwrap_or_default())
}

/// Such as `deployments.apps/scale` or `/metrics`.
fn resource_or_path(info: &RequestInfo) -> String {
    let resource = GroupResource { group: &info.api_group, resource: &info.resource };
    match info.subresource.as_str() {
        _ if !info.is_resource_request => info.path.clone(),
        "" => resource.to_string(),
        subresource => format!("{resource}/{subresource}"),
    }
}
