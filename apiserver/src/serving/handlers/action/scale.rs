//! The `scale` subresource: the replica count of any scalable kind, as a Scale.

mod convert;
mod field_manager;
mod table;

use ::patch::managed::ScaleParent;
use api::decode::{Decoded, Tree, decode};
use api::meta::GroupVersionKind;
use api::schema::TypeDef;
use api::status::{GroupResource, Status};
use controllers::simulated::Rescaled;
use kinds::rules::TaggedPart;
use registry::admission::{Attributes, Operation};
use serde_json::Value;
use storage::cache::Freshness;
use validation::field::Error;
use validation::object_meta::{self, Metadata, NameRule};

use self::convert::{replicas, scale_of};
use self::field_manager::FieldManager;
use super::super::ResourceRequest;
use super::super::options::{WriteQuery, WriteVerb};
use super::super::patch::{ObjectPatcher, PatchType};
use super::super::review::object_or_metadata;
use super::object_reply;
use crate::serving::request::read_body;
use crate::serving::response::{HandlerReply, RequestFailure};
use codec::accept::{self, Accepted, Transform};
use codec::body::unparsable;
use codec::{MediaType, yaml};
use registry::objects::parts::without_managed_fields;
use registry::objects::{ObjectEntry, metadata};
use registry::write::CONFLICT_TRIES;
use registry::write::{UpdatedObject, WriteContext, precondition_failure};
use registry::{Subresource, errors};

fn kind() -> GroupVersionKind {
    GroupVersionKind::new("autoscaling", "v1", "Scale")
}

fn respond(
    call: &ResourceRequest,
    scale: Value,
    accepted: Accepted,
) -> Result<HandlerReply, Status> {
    let shown = match accepted.transform {
        Transform::Table(version) => table::of(call, scale, version)?,
        form => object_or_metadata(scale, &kind(), form)?,
    };
    Ok(object_reply(200, &shown, accepted))
}

pub(crate) async fn get(call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_accept_and_parent()?;
    let accepted = call.negotiate(&accept::OBJECT)?;
    let entry = call.entry(Freshness::Consistent).await?;
    let object = without_managed_fields(&entry.object, &call.resource);
    if let Some(path) = convert::missing_replicas_path(&call.resource, &object) {
        let why = format!("the spec replicas field {path:?} does not exist");
        return Err(Status::internal_error(&why).into());
    }
    Ok(respond(&call, scale_of(&call.resource, &object), accepted)?)
}

pub(crate) async fn update(mut call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_accept_and_parent()?;
    let accepted = call.negotiate(&accept::OBJECT)?;
    let mut input = call.read_input_as(&kind(), WriteVerb::Update, accepted).await?;
    if let Some(warning) = metadata::drop_repeated_owners(&mut input.object, "") {
        call.request.record.warn(warning);
    }
    let context = call.context(&input.options, &call.name);
    context.check_name(&input.object)?;
    call.check_body_namespace(&input.object)?;
    let manager = FieldManager::of(&context)?;
    let propose = |live: &Value| {
        context.check_uid(live, metadata::uid(&input.object).as_deref())?;
        Ok(manager.update(live, input.object.clone()))
    };
    Ok(respond(&call, write(&call, &input.options, propose).await?, input.accepted)?)
}

pub(crate) async fn patch(mut call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_accept_and_parent()?;
    let patch_type = PatchType::of(&call.request, &call.resource)?;
    let accepted = call.negotiate(&accept::OBJECT)?;
    let text = read_body(&mut call.request.body).await?;
    // The body is not parsed yet; the audit log includes it only if it is JSON.
    call.request.record.audit.note_request_text(|| text.clone());

    if patch_type == PatchType::Apply {
        return Ok(apply(&call, &text, accepted).await?);
    }

    let options = WriteQuery::read(&call.request.query, WriteVerb::Patch)?;
    let patch = api::decode::parse_json(&text)
        .map_err(|_| unparsable(Status::bad_request("invalid JSON patch"), MediaType::Json))?;

    let context = call.context(&options, &call.name);
    let manager = FieldManager::of(&context)?;
    let patcher = ObjectPatcher {
        patch_type,
        patch: &patch,
        body_bytes: text.len(),
        field_validation: options.field_validation,
        type_def: &manager.type_def,
        raw: &[],
        kind: Some(&kind()),
        needs_version: call.resource.is_typed(),
        decode: &|value| decode_scale(value, &manager.type_def),
    };

    let propose = |live: &Value| {
        let (value, problems) = patcher.patched(live)?;
        call.request.record.warn_of_fields(problems);
        Ok(manager.update(live, value))
    };
    Ok(respond(&call, write(&call, &options, propose).await?, accepted)?)
}

/// Applies a Scale. The field manager becomes the owner of the parent object's replicas field.
async fn apply(
    call: &ResourceRequest,
    text: &[u8],
    accepted: Accepted,
) -> Result<HandlerReply, Status> {
    let options = WriteQuery::read(&call.request.query, WriteVerb::Apply)?;
    let yaml::Document { tree, .. } = yaml::read(text).map_err(|why| {
        unparsable(Status::bad_request(format!("error encoding patch: {why}")), MediaType::Yaml)
    })?;
    let scale = tree.into_value();
    let context = call.context(&options, &call.name);
    let manager = FieldManager::of(&context)?;
    let propose = |live: &Value| {
        let applied = manager.apply(live, &scale, options.force);
        applied.map_err(|status| {
            errors::with_apply_cause(status, &manager.type_def, text.len(), &scale)
        })
    };
    respond(call, write(call, &options, propose).await?, accepted)
}

/// Calls `propose` with the current Scale, runs admission on the result and stores it. Retries
/// after a conflict, and returns the new Scale.
async fn write(
    call: &ResourceRequest,
    options: &WriteQuery,
    propose: impl Fn(&Value) -> Result<Value, Status> + Sync,
) -> Result<Value, Status> {
    let mut context = call.context(options, &call.name);
    context.options.is_admitted = true;
    let propose = |old: &Value| {
        let scale = propose(old)?;
        context.check_name(&scale)?;
        call.check_body_namespace(&scale)?;
        Ok(scale)
    };
    for _ in 0..CONFLICT_TRIES {
        let stored = call.entry(Freshness::Consistent).await?;
        if let Some(scale) = try_write(&context, stored, &propose).await? {
            return Ok(scale);
        }
    }
    Err(conflict(&context))
}

/// Stores the replica count of `parent` through its `scale` subresource, on behalf of the simulated
/// autoscaler. Fails with a conflict if the stored object has changed.
pub(crate) fn rescale(mut context: WriteContext<'_>, parent: Value) -> Rescaled<'_> {
    context.subresource = Subresource::SCALE;
    context.options.is_admitted = true;
    Box::pin(async move {
        let stored = context.live().await?.ok_or_else(|| conflict(&context))?;
        let manager = FieldManager::of(&context)?;
        let propose = |old: &Value| Ok(manager.update(old, scale_of(context.resource, &parent)));
        try_write(&context, stored, &propose).await?.map(drop).ok_or_else(|| conflict(&context))
    })
}

/// Runs admission on a Scale, stores it, and returns the new Scale. Returns `None` if `stored` is
/// outdated, because admission must then run again on the newer parent.
async fn try_write(
    context: &WriteContext<'_>,
    stored: ObjectEntry,
    propose: &(dyn Fn(&Value) -> Result<Value, Status> + Sync),
) -> Result<Option<Value>, Status> {
    let resource = context.resource;
    let live = context.in_this_release(&stored.object);
    let managers = convert::parent_field_managers(resource, &live);
    let before = convert::scale_before_write(resource, &live, &managers);
    let mut scale = propose(&before)?;
    let object = Box::pin(run_admission(context, &mut scale, &before, &live, managers)).await?;
    let updated = UpdatedObject { object, applied: true, uid: None };
    let written = context.update_once(stored, live, updated).await?;
    Ok(written.map(|written| scale_of(resource, &without_managed_fields(&written, resource))))
}

fn conflict(context: &WriteContext<'_>) -> Status {
    Status::conflict(context.resource.group_resource(), context.name, errors::MODIFIED)
}

/// Validates the Scale of a built-in kind. Its metadata is validated too, although it is not
/// stored.
fn validate(context: &WriteContext<'_>, scale: &Value, live: &Value) -> Result<(), Status> {
    if !context.resource.is_typed() {
        return Ok(());
    }

    let uid = metadata::text(live, "uid");
    if let Some(why) = precondition_failure("UID", metadata::uid(scale).as_deref(), uid) {
        let resource = &format!("{}/scale", context.resource.described.plural);
        return Err(Status::conflict(
            GroupResource { resource, ..context.resource.group_resource() },
            context.name,
            &why,
        ));
    }

    let metadata = Metadata::of(scale);
    let mut found = object_meta::validate(&metadata, NameRule::DnsSubdomain);
    found.extend(object_meta::validate_finalizer_names(&metadata));
    if replicas(scale) < 0 {
        found.push(Error::invalid(
            &"spec.replicas",
            replicas(scale),
            "must be greater than or equal to 0",
        ));
    }

    let features = *context.registry.features();
    let validation = context.registry.validation();
    let found = TaggedPart::Scale.add_tag_errors(found, (scale, None), features, validation);
    let found = kinds::rules::reword(found, features.release());
    let kind = GroupResource { group: "autoscaling", resource: "Scale" };
    errors::invalid_as(kind, context.name, &found)
}

/// Runs admission and validation on the Scale, and returns the updated parent object, such as a
/// Deployment. Admission sees only the Scale, never the parent. `before` is the old Scale with its
/// managedFields, which only mutating admission sees.
async fn run_admission(
    context: &WriteContext<'_>,
    scale: &mut Value,
    before: &Value,
    live: &Value,
    managers: ScaleParent,
) -> Result<Value, Status> {
    let old = scale_of(context.resource, live);
    metadata::set(scale, "namespace", live["metadata"]["namespace"].clone());

    let kind = kind();
    let options = &context.options;
    let request = Attributes {
        subresource: Subresource::SCALE.name,
        kind: &kind,
        old: Some(&old),
        user: options.user.as_deref(),
        recorder: options.recorder.as_deref(),
        dry_run: options.dry_run,
        field_manager: options.names_manager.then_some(&options.manager),
        field_validation: options.field_validation,
        ..Attributes::new(
            context.registry,
            context.resource,
            Operation::Update,
            context.namespace,
            context.name,
        )
    };

    let admission = &context.registry.admission;
    let mutation = Attributes { old: Some(before), ..request };
    if let Some(mutated) = admission.mutate_unstored(&mutation, scale).await? {
        *scale = mutated;
    }

    validate(context, scale, live)?;
    let parent = convert::parent_after_write(context.resource, live, scale, managers)?;

    // Rebuild the Scale from the parent, so that validating admission sees the real status and not
    // a status that the client sent.
    let result = scale_of(context.resource, &parent);
    let version = |scale| metadata::text(scale, "resourceVersion").parse::<u64>().unwrap_or(0);
    if ![0, version(&old)].contains(&version(&result)) {
        return Err(conflict(context));
    }

    admission.validate(&request, &result).await?;
    Ok(parent)
}

/// Decodes a patched Scale, and also returns its strict decoding errors.
fn decode_scale(scale: Value, type_def: &TypeDef) -> Result<(Value, Vec<String>), String> {
    let Decoded { value, problems } =
        decode(type_def, Tree::from(scale)).map_err(|mismatch| mismatch.to_string())?;
    Ok((value, problems))
}
