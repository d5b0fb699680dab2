//! The first filter: parses the request's verb and resource, and sets its deadline.

use std::sync::Arc;
use std::time::Duration;

use api::quote::go_quote;
use api::status::Status;
use api::time::parse_go_duration;
use auth::request_info::{RequestInfo, RequestInfoError};
use features::Gate;
use http::header::USER_AGENT;
use https::header_text;
use tokio::time::Instant;

use crate::serving::draining::InFlightToken;
use crate::serving::request::query::{PARAMETERS_MAX, has_too_many_parameters};
use crate::serving::request::{ReceivedRequest, RequestWithDeadline};
use crate::serving::response::RequestFailure;
use crate::serving::server::Server;
use crate::serving::target::clear_namespace_of_cluster_scoped_object;

/// Resolves the request's `RequestInfo` and sets its deadline. Also returns the guard that makes a
/// graceful shutdown wait for the request.
pub(super) fn set_deadline(
    server: &Server,
    received: ReceivedRequest,
) -> Result<(RequestWithDeadline, Option<InFlightToken>), RequestFailure> {
    let mut info = resolve(&received)?;
    clear_namespace_of_cluster_scoped_object(server, &received.connection, &mut info);
    // Without this gate, authorizers must not see the selectors. Lists and watches are still
    // filtered, because handlers parse the selectors from the query.
    if !server.registry.catalog.features().on(Gate::AuthorizeWithSelectors) {
        info.field_selector.clear();
        info.label_selector.clear();
    }
    let agent = header_text(&received.parts.headers, &USER_AGENT);
    // During a shutdown the request is rejected, and its client should connect to another server.
    let running =
        server.draining.enter(&info, &agent).inspect_err(|_| received.connection.close())?;
    let info = Arc::clone(received.record.info.get_or_init(|| Arc::new(info)));
    let deadline = deadline_of(server, &received, &info)?;
    Ok((RequestWithDeadline { received, info, deadline }, running))
}

/// Reads the verb and the resource from the method and the URL.
fn resolve(received: &ReceivedRequest) -> Result<RequestInfo, RequestFailure> {
    let uri = &received.parts.uri;
    if uri.query().is_some_and(has_too_many_parameters) {
        let why = format!("the query has more than {PARAMETERS_MAX} parameters");
        return Err(Status::bad_request(why).into());
    }
    let method = received.parts.method.as_str();
    RequestInfo::resolve(method, uri.path(), uri.query()).map_err(|error| match &error {
        // This error is plain text, because no media type has been negotiated yet.
        RequestInfoError::NoResource { url } => {
            let text = format!(
                "Internal Server Error: {}: failed to create RequestInfo: {error}\n",
                go_quote(url)
            );
            let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            RequestFailure::Undetermined { text: escaped }
        }
        RequestInfoError::BadEscape(_) => {
            received.connection.close();
            RequestFailure::Malformed
        }
    })
}

/// When the request times out; `None` for a long-running request, such as a watch.
fn deadline_of(
    server: &Server,
    received: &ReceivedRequest,
    info: &RequestInfo,
) -> Result<Option<Instant>, Status> {
    if info.is_long_running() {
        return Ok(None);
    }
    match timeout(received.query.first("timeout"), server.settings.generic.request_timeout) {
        Ok(timeout) => Ok(Some(received.at + timeout)),
        Err(status) => {
            if let Some(audit) = &server.audit {
                audit.begin_rejected(&received.audited(info));
            }
            Err(status)
        }
    }
}

/// Returns the request's `timeout` parameter, capped at `limit`. Returns `limit` if the parameter
/// is absent, zero or negative.
fn timeout(asked: Option<&str>, limit: Duration) -> Result<Duration, Status> {
    let Some(asked) = asked.filter(|asked| !asked.is_empty()) else { return Ok(limit) };
    let nanos = parse_go_duration(asked).map_err(|why| {
        Status::bad_request(format!("invalid timeout specified in the request URL - {why}"))
    })?;
    Ok(if nanos > 0 { Duration::from_nanos(nanos.unsigned_abs()).min(limit) } else { limit })
}
