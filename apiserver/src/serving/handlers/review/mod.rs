//! Token, user and access reviews, which are evaluated and never stored.

mod check;
mod selectors;

use std::sync::Arc;

use api::json::Fields as _;
use api::meta::GroupVersionKind;
use api::status::{Reason, Status};
use auth::User;
use auth::authorize::{
    Attributes, Authorizer as _, Decision, ResourceTarget, Target, Verdict, decide,
};
use axum::Extension;
use features::{Change, Gate, Release};
use patch::managed::Writer;
use serde_json::{Value, json};

use super::admission::with_user_and_options;
use super::{OBJECT_TYPES, body_type, check_accept, options};
use crate::serving::request::{AuthorizedRequest, read_body};
use crate::serving::response::{HandlerReply, RequestFailure};
use crate::serving::review_kind::ReviewKind;
use crate::serving::server::Server;
use crate::serving::target::Target as RequestTarget;
use codec::accept::{self, Transform};
use codec::body::{self, Body, Typed};
use registry::admission::{self, Operation, unstored};
use registry::objects::metadata;
use registry::write::track_fields_of_unstored;

/// Serves a POST of a review.
pub(crate) async fn create(
    Extension(server): Extension<Arc<Server>>,
    Extension(target): Extension<RequestTarget>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let RequestTarget::Review(review) = target else {
        return Err(Status::unknown_resource().into());
    };
    check_accept(&request, &OBJECT_TYPES)?;
    Ok(serve(&server, request, review).await?)
}

/// Rejects any method but POST.
pub(crate) async fn unsupported(request: AuthorizedRequest) -> RequestFailure {
    check_accept(&request, &OBJECT_TYPES).err().unwrap_or_else(Status::method_not_allowed).into()
}

async fn serve(
    server: &Arc<Server>,
    mut request: AuthorizedRequest,
    review: ReviewKind,
) -> Result<HandlerReply, Status> {
    let accepted = request.negotiate(&accept::ANSWER)?;
    let options = options::WriteQuery::read(&request.query, options::WriteVerb::Create)?;
    let media_type = body_type(&request.parts.headers)?;
    let text = read_body(&mut request.body).await?;

    let kind = review.group_version_kind();
    let release = server.registry.catalog.features().release();
    let type_def =
        codec::protobuf::known::type_of(release, &kind).ok_or_else(Status::unknown_resource)?;
    let read_as = Typed { kind: &kind, type_def: &type_def };
    let resources = &server.served().resources;
    let Body { mut object, warnings, .. } =
        body::read(&text, media_type, &read_as, resources, options.field_validation)?;

    request.record.warn_of_fields(warnings);
    type_def.prune(&mut object);
    normalize_metadata(&review, &mut object)?;
    request.record.audit.note_object(&object, || object.clone());

    if let Some(Value::Object(spec)) = object.get_mut("spec")
        && spec.shift_remove("authorizationOptions").is_some_and(|options| !options.is_null())
        && server.registry.catalog.features().on(Gate::ConditionalAuthorization)
    {
        return Err(Status::bad_request(
            "spec.authorizationOptions is not supported by this server",
        ));
    }

    let manager = request.field_manager(&options.field_manager);
    let writer = Writer { manager: &manager, now: server.registry.clock.timestamp() };
    let object = with_managed_fields(&review, object, writer, release);
    let object =
        Box::pin(validate_with_admission(server, &request, &review, object, options.dry_run))
            .await?;

    let answer = Box::pin(evaluate_review(server, &request.user, &review, object)).await;
    let answer = object_or_metadata(answer, &kind, accepted.transform)?;
    let text = codec::json::to_vec(&answer).into();
    Ok(HandlerReply::Json { code: 201, text, accepted })
}

/// Returns the object, or only its metadata if the client asked for that.
pub(super) fn object_or_metadata(
    answer: Value,
    kind: &GroupVersionKind,
    form: Transform,
) -> Result<Value, Status> {
    match form {
        Transform::None | Transform::Table(_) => Ok(answer),
        Transform::PartialObjectMetadata(version) => Ok(json!({
            "kind": "PartialObjectMetadata",
            "apiVersion": version.group_version(),
            "metadata": answer["metadata"],
        })),
        Transform::PartialObjectMetadataList(_) => {
            let message = format!(
                "you requested PartialObjectMetadataList, but the requested object is not a list \
                 (*{}.{})",
                kind.internal_package(),
                kind.kind
            );
            Err(Status::media_type(406, Reason::NotAcceptable, message))
        }
    }
}

/// Clears the server-owned metadata of a review, and sets its namespace.
fn normalize_metadata(review: &ReviewKind, object: &mut Value) -> Result<(), Status> {
    let namespace = review.namespace();
    let said = metadata::text(object, "namespace");
    if !(namespace.is_empty() || said.is_empty() || said == namespace) {
        return Err(Status::bad_request(
            "the namespace of the provided object does not match the namespace sent on the request",
        ));
    }
    unstored::clear_system_fields(object);
    let namespace = Some(namespace).filter(|namespace| !namespace.is_empty());
    metadata::set(object, "namespace", namespace.into());
    Ok(())
}

/// Validates a review. If admission webhooks or policies apply to it, mutating admission runs
/// before the validation, and validating admission after it.
async fn validate_with_admission(
    server: &Server,
    request: &AuthorizedRequest,
    review: &ReviewKind,
    object: Value,
    dry_run: bool,
) -> Result<Value, Status> {
    let registry = &server.registry;

    let checked = |mut object: Value| {
        if !registry.features().on(Gate::AuthorizeWithSelectors)
            && let Some(Value::Object(resource)) = object.pointer_mut("/spec/resourceAttributes")
        {
            resource.shift_remove("fieldSelector");
            resource.shift_remove("labelSelector");
        }
        check::validate(review, &object, registry).map(|()| object)
    };

    if registry.features().on(Gate::ExcludeAdmissionWebhookVirtualResources) {
        return checked(object);
    }

    let resource = unstored::resource_of(registry, &review.group_version_kind())?;
    let name = metadata::text(&object, "name").to_owned();
    let target = admission::Attributes::new(
        registry,
        resource,
        Operation::Create,
        review.namespace(),
        &name,
    );
    let attributes = admission::Attributes { dry_run, ..with_user_and_options(request, &target) };
    if !unstored::is_shown(&attributes) {
        return checked(object);
    }

    let object =
        checked(registry.admission.mutate_unstored(&attributes, &object).await?.unwrap_or(object))?;
    registry.admission.validate(&attributes, &object).await?;
    Ok(object)
}

/// Evaluates a valid review.
async fn evaluate_review(
    server: &Server,
    user: &User,
    review: &ReviewKind,
    mut object: Value,
) -> Value {
    let now = server.registry.clock.timestamp();
    let spec = &object["spec"];
    let status = match review {
        ReviewKind::SelfSubject => {
            return json!({
                "kind": review.kind(),
                "apiVersion": review.group_version(),
                "metadata": { "creationTimestamp": now.to_string() },
                "status": { "userInfo": user.info() },
            });
        }
        ReviewKind::Token => token_status(server, spec, now.unix_seconds()).await,
        ReviewKind::SelfSubjectAccess => access_status(server, user, spec).await,
        ReviewKind::SubjectAccess | ReviewKind::LocalSubjectAccess(_) => {
            access_status(server, &subject(spec), spec).await
        }
        ReviewKind::SelfSubjectRules => {
            let namespace = spec.text("namespace");
            return json!({
                "kind": review.kind(),
                "apiVersion": review.group_version(),
                "metadata": {},
                "spec": {},
                "status": server.access.authorizer.rules_for(user, namespace),
            });
        }
    };

    if let Value::Object(members) = &mut object {
        members.shift_remove("status");
    }
    object["status"] = status;
    object
}

/// Adds managedFields to a review. The client's field manager owns the fields in the request. In
/// releases with `Change::UnownedReviewStatus`, `status` is dropped first, so it has no owner.
fn with_managed_fields(
    review: &ReviewKind,
    mut question: Value,
    writer: Writer<'_>,
    release: Release,
) -> Value {
    if let Value::Object(members) = &mut question
        && release.has(Change::UnownedReviewStatus)
    {
        members.shift_remove("status");
    }
    let kind = review.group_version_kind();
    track_fields_of_unstored(release, &kind, "", question, writer)
}

async fn token_status(server: &Server, spec: &Value, now: i64) -> Value {
    let token = spec.text("token");
    match server.access.review_token(token, &string_items(&spec["audiences"]), now).await {
        Ok(found) => json!({
            "authenticated": true,
            "user": found.user.info(),
            "audiences": &*found.audiences,
        }),
        Err(why) => json!({ "user": {}, "error": why.to_string() }),
    }
}

/// Authorizes the attributes in `spec` for `user`, and returns the review's status.
async fn access_status(server: &Server, user: &User, spec: &Value) -> Value {
    let selectors = selectors::to_selector_strings(&spec["resourceAttributes"]);
    let (verb, target) = verb_and_target(spec, &selectors);
    let attributes = Attributes { user, verb, target };
    let Verdict { authorization: answer, failure, .. } =
        decide(&*server.access.chain, &attributes).await;
    let mut status = json!({ "allowed": answer.is_allowed() });
    if answer.decision == Decision::Deny {
        status["denied"] = json!(true);
    }
    if !answer.reason.is_empty() {
        status["reason"] = json!(answer.reason);
    }
    let of_selectors =
        spec.get("resourceAttributes").map(selectors::evaluation_errors).unwrap_or_default();
    let problems: Vec<String> = failure.into_iter().chain(of_selectors).collect();
    if !problems.is_empty() {
        status["evaluationError"] = json!(problems.join("; "));
    }
    status
}

/// The verb and target of an access review's spec.
fn verb_and_target<'s>(
    spec: &'s Value,
    selectors: &'s selectors::SelectorStrings,
) -> (&'s str, Target<'s>) {
    let Some(resource) = spec.get("resourceAttributes") else {
        let other = &spec["nonResourceAttributes"];
        return (other.text("verb"), Target::NonResource { path: other.text("path") });
    };

    let target = ResourceTarget {
        group: resource.text("group"),
        version: Some(resource.text("version"))
            .filter(|version| !version.is_empty())
            .unwrap_or("*"),
        resource: resource.text("resource"),
        subresource: resource.text("subresource"),
        namespace: resource.text("namespace"),
        name: resource.text("name"),
        field_selector: &selectors.fields,
        label_selector: &selectors.labels,
    };
    (resource.text("verb"), Target::Resource(target))
}

/// The strings in a JSON array.
fn string_items(list: &Value) -> Vec<String> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).map(str::to_owned).collect()
}

fn subject(spec: &Value) -> User {
    let extra = spec["extra"].as_object().into_iter().flatten();
    User {
        name: spec.text("user").to_owned(),
        uid: spec.text("uid").to_owned(),
        groups: string_items(&spec["groups"]),
        extra: extra.map(|(key, values)| (key.clone(), string_items(values))).collect(),
    }
}
