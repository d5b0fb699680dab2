//! The axum handlers of resource requests, and their extractor, [`ResourceRequest`].
//! `serving::router` says which path and method each one serves.

pub(super) mod action;
mod admission;
mod attempt;
pub(crate) mod changed_crd;
mod components;
mod cost;
pub(super) mod create;
pub(super) mod delete;
mod frame;
mod idle_workload;
mod options;
pub(super) mod patch;
mod present;
pub(super) mod read;
pub(super) mod review;
mod selection;
pub(super) mod update;
pub(super) mod watch;
mod web_socket;

use std::sync::Arc;

use api::quote::go_quote;
use api::status::{Reason, Status};
use axum::Extension;
use axum::extract::{FromRequest, Request};
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use kinds::deprecation::Deprecation;
use openapi::resource::Verb;
use registry::Subresource;
use validation::format::path_segment;

use crate::serving::request::{AuthorizedRequest, RequestContext};
use crate::serving::response::{HandlerReply, RequestFailure};
use crate::serving::server::Server;
use crate::serving::target::{StoredObjects, Target};
use codec::MediaType;
use codec::accept::check_route;
use registry::objects::ObjectStore;
use registry::resources::Resource;

pub(crate) use action::rescale;
pub(crate) use cost::expected_cost;

/// A request for objects of one resource.
pub(crate) struct ResourceRequest {
    pub(crate) server: Arc<Server>,
    pub(crate) request: AuthorizedRequest,
    pub(crate) resource: Arc<Resource>,
    pub(crate) store: Arc<ObjectStore>,
    /// Empty for cluster-scoped resources and for requests across all namespaces.
    pub(crate) namespace: String,
    /// Empty for collections.
    pub(crate) name: String,
    /// The subresource in the path. `Subresource::NONE` if there is none, or if it is not a part of
    /// the stored object, such as `exec`.
    pub(crate) subresource: Subresource,
    /// Whether the path leaves out the namespace of a namespaced resource.
    is_across_namespaces: bool,
}

const OBJECT_TYPES: [&str; 3] =
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];

const LIST_TYPES: [&str; 5] = [
    "application/json",
    "application/yaml",
    "application/vnd.kubernetes.protobuf",
    "application/json;stream=watch",
    "application/vnd.kubernetes.protobuf;stream=watch",
];

impl FromRequest<()> for AuthorizedRequest {
    type Rejection = RequestFailure;

    async fn from_request(request: Request, (): &()) -> Result<Self, RequestFailure> {
        Self::from_http(request)
            .ok_or_else(|| Status::internal_error("the request has not passed the filters").into())
    }
}

impl FromRequest<()> for ResourceRequest {
    type Rejection = RequestFailure;

    async fn from_request(request: Request, state: &()) -> Result<Self, RequestFailure> {
        let mut request = AuthorizedRequest::from_request(request, state).await?;
        let extensions = &mut request.parts.extensions;
        let server: Arc<Server> = extensions.remove().ok_or_else(Status::unknown_resource)?;
        let Some(Target::Stored(stored)) = extensions.remove::<Target>() else {
            return Err(Status::unknown_resource().into());
        };
        let StoredObjects { resource, namespace, name, is_across_namespaces, .. } = stored;

        let store = server.registry.catalog.peek().stores.of(&resource).map(Arc::clone);
        let store = store.ok_or_else(Status::unknown_resource)?;
        registry::resources::custom::check_servable(&resource)?;
        warn_if_deprecated(&request.record, &resource);
        if stored.is_unknown_subresource {
            return Err(Status::not_found(resource.group_resource(), &name).into());
        }

        let subresource = Subresource::find(&request.info.subresource).unwrap_or(Subresource::NONE);
        Ok(Self {
            server,
            request,
            resource,
            store,
            namespace,
            name,
            subresource,
            is_across_namespaces,
        })
    }
}

/// Rejects a method that a resource's path does not support. For a custom resource across all
/// namespaces, kube-apiserver routes only GET, so other methods get the error for an unknown path.
pub(super) async fn unsupported(call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    if call.is_across_namespaces && !call.resource.is_typed() {
        return Ok(HandlerReply::unknown_path(call.server.registry.catalog.features()));
    }
    Err(call.not_supported().into())
}

/// Rejects an unsupported method with a plain 405, on paths that need no more specific error.
pub(super) async fn method_not_allowed() -> RequestFailure {
    Status::method_not_allowed().into()
}

/// Serves a GET of one ComponentStatus, or of all.
pub(super) async fn component_statuses(
    Extension(server): Extension<Arc<Server>>,
    Extension(target): Extension<Target>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let Target::Components { name } = target else { return Err(Status::unknown_resource().into()) };
    Ok(components::serve(&server, &request, &name).await?)
}

/// Adds the warning and audit annotations for a deprecated resource.
fn warn_if_deprecated(record: &RequestContext, resource: &Resource) {
    let Some(Deprecation { warning, removed_release }) = &resource.deprecation else { return };
    if resource.is_typed() {
        record.warn_and_log_as(warning.clone(), warning);
    } else {
        // A CRD can set any text.
        let deprecated = format!("{} {} is deprecated", resource.api_version(), resource.kind.kind);
        record.warn_and_log_as(warning.clone(), &deprecated);
    }
    record.annotate("k8s.io/deprecated", "true");
    if let Some(release) = removed_release {
        record.annotate("k8s.io/removed-release", *release);
    }
}

impl ResourceRequest {
    /// The response to a write that returns a Status instead of an object, as most deletions do.
    fn status_reply(
        &self,
        code: u16,
        status: &Status,
        resource_version: &str,
        accepted: codec::accept::Accepted,
    ) -> HandlerReply {
        let mut status = serde_json::json!(status);
        if self.server.registry.catalog.features().has(features::Change::StatusResourceVersion)
            && !resource_version.is_empty()
        {
            status["metadata"]["resourceVersion"] = resource_version.into();
        }
        HandlerReply::Json { code, text: codec::json::to_vec(&status).into(), accepted }
    }

    /// The error for a method that the path does not support. kube-apiserver words it differently
    /// for custom resources.
    fn not_supported(&self) -> Status {
        if self.resource.is_typed() {
            return Status::method_not_allowed();
        }
        let verb = &self.request.info.verb;
        if self.name.is_empty() && matches!(verb.as_str(), "update" | "patch") {
            return Status::bad_request("name must be provided");
        }
        Status::not_supported(self.resource.group_resource(), verb)
    }

    /// Rejects an empty object name, which results from a `//` in the path.
    fn check_name_given(&self) -> Result<(), Status> {
        if self.name.is_empty() {
            return Err(Status::bad_request("name must be provided"));
        }
        Ok(())
    }

    /// Rejects a path without a namespace for a namespaced resource.
    fn check_namespace_given(&self) -> Result<(), Status> {
        if self.resource.described.namespaced && self.namespace.is_empty() {
            return Err(Status::bad_request("Namespace parameter required."));
        }
        Ok(())
    }

    /// Rejects a path that lacks the object's name or namespace.
    fn check_name_and_namespace_given(&self) -> Result<(), Status> {
        self.check_name_given()?;
        self.check_namespace_given()
    }

    /// Rejects a name that is not a valid path segment, before any lookup.
    fn check_name(&self) -> Result<(), Status> {
        if self.resource.is_typed() {
            self.check_name_and_namespace_given()?;
        }
        check_name_parameter(&self.name)
    }

    /// Checks `Accept` for built-in resources. kube-apiserver skips this for custom resources.
    fn check_accept(&self, produces: &[&str]) -> Result<(), Status> {
        if self.resource.is_typed() { check_accept(&self.request, produces) } else { Ok(()) }
    }

    /// Rejects a verb that the resource, or the requested part of an object, does not offer.
    fn check_verb(&self, verb: Verb) -> Result<(), Status> {
        let described = &self.resource.described;
        let is_offered = if self.subresource.is_none() {
            described.offers(verb)
        } else {
            let mut known = described.subresources.iter();
            known.any(|known| known.name == self.subresource.name && known.verbs.contains(&verb))
        };
        if is_offered { Ok(()) } else { Err(self.not_supported()) }
    }
}

/// The coarse `Accept` check that kube-apiserver makes when it selects a route.
pub(crate) fn check_accept(request: &AuthorizedRequest, produces: &[&str]) -> Result<(), Status> {
    check_route(&request.record.accept, produces).map_err(|message| {
        let details = api::status::Details::default();
        Status::media_type(406, Reason::NotAcceptable, message).with_details(details)
    })
}

/// Returns the media type of the request body, from its `Content-Type` header.
pub(crate) fn body_type(headers: &HeaderMap) -> Result<MediaType, Status> {
    let content_type = https::header_text(headers, &CONTENT_TYPE);
    if content_type.is_empty() {
        return Ok(MediaType::Json);
    }
    MediaType::parse(&content_type).ok_or_else(|| {
        let names: Vec<&str> = MediaType::ALL.iter().map(|media| media.name()).collect();
        unsupported_media_type_error(&names)
    })
}

/// A 415 that lists the supported media types.
fn unsupported_media_type_error(names: &[&str]) -> Status {
    Status::media_type(
        415,
        Reason::UnsupportedMediaType,
        format!(
            "the body of the request was in an unknown format - accepted media types include: {}",
            names.join(", ")
        ),
    )
}

fn check_name_parameter(name: &str) -> Result<(), Status> {
    match path_segment(name).as_slice() {
        [] => Ok(()),
        wrong => {
            let name = go_quote(name);
            let wrong = wrong.join(";");
            Err(Status::bad_request(format!("Name parameter invalid: {name}: {wrong}")))
        }
    }
}
