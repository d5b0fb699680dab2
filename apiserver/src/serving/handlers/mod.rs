//! The handlers of resource requests.

mod action;
mod admission;
mod attempt;
pub(crate) mod changed_crd;
mod components;
mod cost;
mod create;
mod delete;
mod frame;
mod idle_workload;
mod options;
mod patch;
mod present;
mod read;
mod review;
mod route;
mod selection;
mod update;
mod watch;
mod web_socket;

use std::sync::Arc;

use api::status::{Reason, Status};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method};
use kinds::deprecation::Deprecation;
use openapi::resource::Verb;
use registry::Subresource;
use validation::format::path_segment;
use validation::text::go_quote;

use crate::serving::request::{AuthorizedRequest, RequestContext};
use crate::serving::response::{HandlerReply, RequestFailure};
use crate::serving::server::Server;
use codec::MediaType;
use codec::accept::check_route;
use registry::objects::ObjectStore;
use registry::resources::Resource;

pub(crate) use action::rescale;
pub(crate) use cost::expected_cost;
use route::PathKind;
pub(crate) use route::{RequestRoute, ResourceRoute, route, unless_disabled};

/// A request for objects of one resource.
pub(crate) struct ResourceRequest<'a> {
    pub(crate) server: &'a Arc<Server>,
    pub(crate) request: AuthorizedRequest,
    pub(crate) resource: Arc<Resource>,
    pub(crate) store: Arc<ObjectStore>,
    /// Empty for cluster-scoped resources and for requests across all namespaces.
    pub(crate) namespace: String,
    /// Empty for collections.
    pub(crate) name: String,
    /// The subresource, if any.
    pub(crate) subresource: Subresource,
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

/// Serves a resource request: finds the resource's store, and calls the handler for the method.
///
/// The futures of all handlers except get and list are boxed. Otherwise this function's future
/// would be as large as the largest of them, and every request would pay for copying it.
pub(crate) async fn serve(
    server: &Arc<Server>,
    request: AuthorizedRequest,
    resource_route: ResourceRoute,
) -> Result<HandlerReply, RequestFailure> {
    if let ResourceRoute::Review(review) = resource_route {
        check_accept(&request, &OBJECT_TYPES)?;
        return Ok(Box::pin(review::serve(server, request, review)).await?);
    }
    if let ResourceRoute::Components { name } = resource_route {
        return Ok(Box::pin(components::serve(server, &request, &name)).await?);
    }
    let (resource, namespace, name, kind) = resource_route.into_parts();
    let Some(store) = server.catalog.peek().stores.of(&resource).map(Arc::clone) else {
        return Err(Status::unknown_resource().into());
    };
    registry::internal::check_servable(&resource)?;
    warn_if_deprecated(&request.record, &resource);
    let method = request.parts.method.clone();
    let subresource = match kind {
        PathKind::Subresource(subresource) => subresource,
        _ => Subresource::NONE,
    };
    let call = ResourceRequest { server, request, resource, store, namespace, name, subresource };
    if !call.offers(kind, &method) {
        return call.unsupported_verb_reply();
    }
    match (kind, &method) {
        (PathKind::Collection | PathKind::AllNamespaces, &Method::GET) => {
            call.check_accept(&LIST_TYPES)?;
            if call.request.info.verb == "watch" {
                return Ok(Box::pin(watch::serve(call)).await?);
            }
            Ok(read::list(&call).await?)
        }
        (PathKind::Collection, &Method::POST) => {
            call.check_accept(&OBJECT_TYPES)?;
            Ok(Box::pin(create::create(call)).await?)
        }
        (PathKind::Collection, &Method::DELETE) => {
            call.check_accept(&OBJECT_TYPES)?;
            Box::pin(delete::delete_collection(call)).await
        }
        (PathKind::Object | PathKind::Subresource(_), &Method::GET) => {
            call.check_accept(&OBJECT_TYPES)?;
            call.check_name()?;
            Ok(read::get(&call).await?)
        }
        (PathKind::Object | PathKind::Subresource(_), &Method::PUT) => {
            call.check_accept(&OBJECT_TYPES)?;
            call.check_name_given()?;
            Ok(Box::pin(update::update(call)).await?)
        }
        (PathKind::Object | PathKind::Subresource(_), &Method::PATCH) => {
            let patch_type = patch::PatchType::of(&call.request, &call.resource)?;
            call.check_accept(&OBJECT_TYPES)?;
            call.check_name()?;
            Ok(Box::pin(patch::patch(call, patch_type)).await?)
        }
        (PathKind::Object, &Method::DELETE) => {
            call.check_accept(&OBJECT_TYPES)?;
            call.check_name()?;
            Ok(Box::pin(delete::delete(call)).await?)
        }
        (PathKind::Action(action), _) => {
            if let Some(produces) = action.response_media_types() {
                call.check_accept(produces)?;
            }
            Box::pin(action::serve(call, action)).await
        }
        (PathKind::Watch, &Method::GET) => {
            call.check_accept(&LIST_TYPES)?;
            Ok(Box::pin(watch::serve(call)).await?)
        }
        (PathKind::Unknown, _) => {
            let resource = call.resource.group_resource();
            Err(Status::not_found(resource, &call.name).into())
        }
        _ => Err(call.not_supported().into()),
    }
}

/// Adds the warning and audit annotations for a deprecated resource.
fn warn_if_deprecated(record: &RequestContext, resource: &Resource) {
    let Some(Deprecation { warning, removed_release }) = &resource.deprecation else { return };
    record.warn(warning.clone());
    record.annotate("k8s.io/deprecated", "true");
    if let Some(release) = removed_release {
        record.annotate("k8s.io/removed-release", *release);
    }
}

impl ResourceRequest<'_> {
    /// The response to an unsupported verb: 405, or 404 for a namespaced custom resource that is
    /// requested across all namespaces.
    fn unsupported_verb_reply(&self) -> Result<HandlerReply, RequestFailure> {
        if !self.resource.is_typed() && !self.names_are_unique() {
            return Ok(HandlerReply::unknown_path(self.server.catalog.features()));
        }
        Err(self.not_supported().into())
    }

    /// The response to a write that returns a Status instead of an object, as most deletions do.
    fn status_reply(
        &self,
        code: u16,
        status: &Status,
        resource_version: &str,
        accepted: codec::accept::Accepted,
    ) -> HandlerReply {
        let mut status = serde_json::json!(status);
        if self.server.catalog.features().has(features::Change::StatusResourceVersion)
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

    /// Whether the resource supports the verb of this route and method.
    fn offers(&self, kind: PathKind, method: &Method) -> bool {
        let described = &self.resource.described;
        match (kind, method) {
            (PathKind::Collection | PathKind::AllNamespaces, &Method::GET) => {
                let watches = self.request.info.verb == "watch";
                described.offers(if watches { Verb::Watch } else { Verb::List })
            }
            (PathKind::AllNamespaces, _) => false,
            (PathKind::Collection, &Method::POST) => described.offers(Verb::Create),
            (PathKind::Collection, &Method::DELETE) => described.offers(Verb::DeleteCollection),
            (PathKind::Object, &Method::GET) => described.offers(Verb::Get),
            (PathKind::Object, &Method::PUT) => described.offers(Verb::Update),
            (PathKind::Object, &Method::PATCH) => described.offers(Verb::Patch),
            (PathKind::Object, &Method::DELETE) => described.offers(Verb::Delete),
            (PathKind::Subresource(subresource), method) => {
                let verb = match *method {
                    Method::GET => Verb::Get,
                    Method::PUT => Verb::Update,
                    Method::PATCH => Verb::Patch,
                    _ => return true,
                };
                let mut known = described.subresources.iter();
                known.any(|known| known.name == subresource.name && known.verbs.contains(&verb))
            }
            _ => true,
        }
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
    MediaType::parse(content_type).ok_or_else(|| {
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
