//! The log of a simulated pod, which is one of its annotations.

use api::json::Fields;
use api::status::Status;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Response};
use serde_json::Value;

use crate::request::query::Query;
use crate::response::Reply;

pub(super) fn of(pod: &Value, query: &Query) -> Result<Reply, Status> {
    let (metadata, container) = (&pod["metadata"], &pod["status"]["containerStatuses"][0]);
    if container["state"]["waiting"]["reason"] == "ImagePullBackOff" {
        let (container, pod) =
            (query.first("container").unwrap_or(container.text("name")), metadata.text("name"));
        return Err(Status::bad_request(format!(
            "container {container:?} in pod {pod:?} is waiting to start: trying and failing to pull image"
        )));
    }
    let limit = |option| query.text(option).parse().unwrap_or(usize::MAX);
    let lines: Vec<_> =
        metadata["annotations"].text(simulation::LOG_ANNOTATION).split_inclusive('\n').collect();
    let mut log = lines[lines.len().saturating_sub(limit("tailLines"))..].concat().into_bytes();
    log.truncate(limit("limitBytes"));
    let mut response = Response::new(Body::from(log));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    Ok(Reply::Raw(Box::new(response)))
}
