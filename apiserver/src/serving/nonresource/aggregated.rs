//! Serves the paths below `/apis` and `/openapi/v3` that involve aggregated API servers: merges
//! their discovery and forwards their requests.

use std::cmp::Reverse;
use std::slice::IterMut;
use std::sync::Arc;
use std::time::Duration;

use api::field_selector::FieldSelector;
use api::json::Fields as _;
use api::status::Status;
use axum::body::Body;
use bytes::Bytes;
use crds::definition::version_order;
use delegation::aggregation::{ForwardError, Listing, Remote, Sender};
use features::Gate;
use futures_util::{Stream, StreamExt as _, stream};
use http::Request;
use http_body_util::BodyDataStream;
use https::checked_body::{BodyError, CheckedBody};
use https::client::{Cause, Loan};
use https::own_task::{call_within, in_own_task};
use registry::documents::Aggregated;
use registry::serving;
use registry::work::{self, CpuCost};
use relay::target::has_dot_segment;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::connections::AbortResponse;
use crate::serving::relayed::PendingUpgrade;
use crate::serving::request::{AuthorizedRequest, read_body};
use crate::serving::response::{HandlerReply, RequestFailure, UnfinishedBody};
use crate::serving::server::Server;
use crate::serving::target;
use crate::telemetry::audit::AwaitedStep;

/// The timeout for an aggregated server's discovery document. It is short, because clients read all
/// such documents before their first request.
const DISCOVERY_MAX: Duration = Duration::from_secs(5);

/// The APIGroupList for `/apis`, including the groups of aggregated API servers.
pub(super) fn groups(server: &Server) -> Value {
    let mut groups = server.served().documents.groups();
    let listing = server.aggregator.listing();
    remove_aggregated_versions(server, &listing, groups.items_mut("groups"), "/name");
    listing.add_to_groups(&mut groups);
    order_versions(server, &listing, groups.items_mut("groups"), "/name");
    groups
}

/// The APIGroupDiscoveryList for `/apis`, including the groups of aggregated API servers.
pub(super) fn all_groups(server: &Server) -> Aggregated {
    let listing = server.aggregator.listing();
    let mut groups: Value =
        serde_json::from_slice(&server.served().documents.all_groups().text).unwrap_or_default();
    remove_aggregated_versions(server, &listing, groups.items_mut("items"), "/metadata/name");
    listing.add_to_aggregated(&mut groups);
    order_versions(server, &listing, groups.items_mut("items"), "/metadata/name");
    Aggregated::new(&groups)
}

/// The APIGroup for `/apis/GROUP`, including the versions of aggregated API servers. `None` if no
/// group has an aggregated server, or if this group does not exist.
pub(super) fn group(server: &Server, name: &str) -> Option<Value> {
    if server.aggregator.listing().is_empty() {
        return None;
    }
    let groups = groups(server);
    let group = groups.items("groups").iter().find(|group| group.text("name") == name)?;
    Some(
        json!({"kind": "APIGroup", "apiVersion": "v1", "name": name, "versions": group["versions"], "preferredVersion": group["preferredVersion"]}),
    )
}

/// Removes from `groups` the local versions that an APIService assigns to an aggregated server.
/// `name_at` is the JSON pointer to a group's name.
fn remove_aggregated_versions(
    server: &Server,
    listing: &Listing,
    groups: IterMut<'_, Value>,
    name_at: &str,
) {
    for group in groups {
        let name = group.pointer(name_at).and_then(Value::as_str).unwrap_or_default().to_owned();
        if let Some(versions) = group["versions"].as_array_mut() {
            versions.retain(|entry| {
                !is_aggregated_version(server, listing, &name, entry.text("version"))
            });
        }
    }
}

/// Sorts versions by the `versionPriority` of their APIServices, in each group that has a version
/// from an aggregated server.
fn order_versions(server: &Server, listing: &Listing, groups: IterMut<'_, Value>, name_at: &str) {
    for group in groups {
        let name = group.pointer(name_at).and_then(Value::as_str).unwrap_or_default().to_owned();
        let Some(versions) = group["versions"].as_array_mut() else { continue };
        if !versions
            .iter()
            .any(|entry| is_aggregated_version(server, listing, &name, entry.text("version")))
        {
            continue;
        }
        versions.sort_by_cached_key(|entry| {
            let version = entry.text("version");
            let stored =
                stored_api_service(server, &format!("{version}.{name}")).unwrap_or_default();
            (Reverse(stored["spec"].int("versionPriority")), version_order(version))
        });
        if group.has("preferredVersion") {
            group.set("preferredVersion", group["versions"][0].clone());
        }
    }
}

fn stored_api_service(server: &Server, api_service: &str) -> Option<Value> {
    server.served().object("apiregistration.k8s.io", "apiservices", "", api_service)
}

/// Whether an aggregated server in `listing` serves this group version. Its discovery entry then
/// replaces any CRD's entry.
fn is_aggregated_version(server: &Server, listing: &Listing, group: &str, version: &str) -> bool {
    !listing.is_empty()
        && serving::api_service_of(&server.registry.catalog.peek(), group, version)
            .is_some_and(|name| listing.remote(&name).is_some())
}

/// Adds the aggregated servers' documents to the `/openapi/v3` index. They replace any CRD's
/// document for the same group version.
pub(super) fn add_to_openapi(server: &Server, index: &mut Value) {
    if let Some(paths) = index["paths"].as_object_mut() {
        paths.retain(|key, _| target::api_service_for_prefix(server, key).is_none());
    }
    server.aggregator.listing().add_to_openapi(index);
}

/// Proxies a request to an aggregated server. Unless the request is long-running or an upgrade, it
/// keeps its seats until the response has ended or the request timeout has passed.
pub(crate) async fn forward(
    server: &Server,
    request: AuthorizedRequest,
    api_service: &str,
) -> Result<HandlerReply, RequestFailure> {
    work::announce(CpuCost::LONG).await;
    let record = Arc::clone(&request.record);
    let info = Arc::clone(&request.info);
    let forwarded = send_to_aggregated_server(server, request, api_service).await;
    if let Err(RequestFailure::Text { code: code @ 503, .. }) = &forwarded
        && let Some(endpoint) = record.endpoint.get().filter(|endpoint| !endpoint.is_counted())
    {
        server.metrics.requests.not_forwarded(endpoint, &info, *code);
    }
    forwarded
}

async fn send_to_aggregated_server(
    server: &Server,
    mut request: AuthorizedRequest,
    api_service: &str,
) -> Result<HandlerReply, RequestFailure> {
    if has_dot_segment(&request.info.path) {
        let why =
            "a path with the segment \".\" or \"..\" is not passed on to an aggregated API server";
        return Err(Status::bad_request(why).into());
    }

    let is_webhook_call = request.connection.own_user.is_some();
    let remote = if is_webhook_call {
        let stored = stored_api_service(server, api_service);
        stored.and_then(|stored| server.aggregator.remote_for_webhook(&stored))
    } else {
        server.aggregator.listing().remote(api_service).cloned()
    };
    let remote = remote.ok_or_else(|| forwarding_failure(&ForwardError::Unavailable))?;

    let body = read_body(&mut request.body).await?;
    if !server.registry.catalog.features().on(Gate::RemoteRequestHeaderUID) {
        Arc::make_mut(&mut request.user).uid.clear();
    }

    let registered_watch = if request.info.verb == "watch" {
        // Release the watch's seats at once. This server cannot tell when the initial events end,
        // and the aggregated server does the work for them.
        drop(request.record.take_seats());
        server.flow_control.register_watch(&request.info, &FieldSelector::default())
    } else {
        None
    };

    request.record.audit.waits_for(AwaitedStep::AggregatedServer, Instant::now());
    if let Some(upgrading) = PendingUpgrade::of(&mut request) {
        return Box::pin(upgrade(server, request, upgrading, &remote)).await;
    }

    let AuthorizedRequest { record, parts, user, connection, info, deadline, .. } = request;
    let is_discovery =
        !info.is_resource_request && info.path.trim_matches('/').split('/').count() == 3;
    let catalog = Arc::clone(&server.registry.catalog);
    let audit_id = record.audit_id_bytes().to_vec();
    let peer = connection.peer.ip();
    let forwarding = Box::pin(async move {
        let sender = Sender { user: &user, peer, audit_id: &audit_id };
        let request = Request::from_parts(*parts, body);
        if is_webhook_call {
            remote.forward_unchecked(&*catalog, sender, request).await
        } else {
            remote.forward(&*catalog, sender, request).await
        }
    });

    let response = if is_discovery {
        let response = call_within(DISCOVERY_MAX, forwarding).await;
        response.unwrap_or_else(|_| Err(ForwardError::Unreachable(Cause::Deadline.to_string())))
    } else {
        in_own_task(forwarding).await
    };

    let (mut head, body) = response.map_err(|error| forwarding_failure(&error))?.into_parts();
    let body = CheckedBody::new(body, head.version);
    head.version = http::Version::default();
    if deadline.is_some() {
        head.extensions.insert(UnfinishedBody);
    }

    // Keep the backend connection checked out until the body ends, so that no other request is
    // blocked behind this body on the same HTTP/2 connection.
    let loan = head.extensions.remove::<Arc<Loan>>();
    let body = BodyDataStream::new(body).inspect(move |_| {
        let _kept_with_the_body = (&loan, &registered_watch);
    });

    let stopped = record.stop_token(&server.stop).cancelled_owned();
    let body = match deadline {
        None if info.verb == "watch" => Body::from_stream(body.take_until(stopped)),
        None => body_aborted_on(stopped, body),
        Some(deadline) => body_aborted_on(tokio::time::sleep_until(deadline), body),
    };
    Ok(HandlerReply::Raw(Box::new(http::Response::from_parts(head, body))))
}

/// Proxies a protocol upgrade to an aggregated server. The upgraded stream has neither seats nor a
/// deadline.
async fn upgrade(
    server: &Server,
    mut request: AuthorizedRequest,
    upgrading: PendingUpgrade,
    remote: &Remote,
) -> Result<HandlerReply, RequestFailure> {
    let slot = server.relays.slot(&request)?;
    let AuthorizedRequest { record, parts, user, connection, .. } = &request;
    let sender = Sender { user, peer: connection.peer.ip(), audit_id: record.audit_id_bytes() };
    let mut outgoing = Request::from_parts((**parts).clone(), ());
    let backend = remote
        .prepare_upgrade(&*server.registry.catalog, sender, &mut outgoing)
        .map_err(|error| forwarding_failure(&error))?;
    let reply = slot.upgrade(&mut request, upgrading, &backend, outgoing).await;
    reply.map_err(|why| forwarding_failure(&ForwardError::Unreachable(why.to_string())))
}

/// A body that fails when `end` completes, so that the client can tell that it is truncated.
fn body_aborted_on(
    end: impl Future<Output = ()> + Send + 'static,
    body: impl Stream<Item = Result<Bytes, BodyError>> + Send + Unpin + 'static,
) -> Body {
    Body::from_stream(stream::try_unfold(body.take_until(Box::pin(end)), |mut body| async move {
        let next = body.next().await.transpose()?;
        match body.take_result() {
            Some(()) => Err(axum::BoxError::from(AbortResponse)),
            None => Ok(next.map(|data| (data, body))),
        }
    }))
}

fn forwarding_failure(error: &ForwardError) -> RequestFailure {
    let text = |code| RequestFailure::Text { code, text: format!("{error}\n") };
    match error {
        ForwardError::Unavailable => text(503),
        ForwardError::Redirect => text(502),
        ForwardError::Upgrade => text(501),
        ForwardError::Unreachable(_) => Status::service_unavailable(error.to_string()).into(),
        ForwardError::Identity(_) => Status::internal_error(&error.to_string()).into(),
    }
}
