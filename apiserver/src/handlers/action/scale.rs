//! The `scale` subresource: the replica count of any scalable kind, as a Scale.

mod convert;
mod field_manager;
mod table;

use api::decode::{Decoded, Tree, decode};
use api::schema::TypeDef;
use api::status::{GroupResource, Status};
use registry::admission::Operation;
use serde_json::Value;
use storage::cache::Freshness;
use validation::field::Error;
use validation::object_meta::{self, Metadata, NameRule};

use self::convert::{UNSET, replicas, scale_of, spec};
use self::field_manager::FieldManager;
use super::super::Call;
use super::super::admission::SubresourceRequest;
use super::super::options::{Write, WriteQuery};
use super::super::patch::{PatchType, undecodable};
use super::super::review::in_form;
use super::answer;
use crate::request::read_body;
use crate::response::Reply;
use codec::accept::{self, Accepted, Transform};
use codec::body::FieldValidation;
use codec::{json as json_text, yaml};
use registry::errors;
use registry::objects::metadata;
use registry::resources::GroupVersionKind;
use registry::write::{UpdatedObject, precondition_failure};

fn kind() -> GroupVersionKind {
    GroupVersionKind::new("autoscaling", "v1", "Scale")
}

fn respond(call: &Call<'_>, scale: Value, accepted: Accepted) -> Result<Reply, Status> {
    let shown = match accepted.transform {
        Transform::Table(version) => table::of(call, scale, version)?,
        form => in_form(scale, &kind(), form)?,
    };
    Ok(answer(200, &shown, accepted))
}

pub(super) async fn get(call: Call<'_>) -> Result<Reply, Status> {
    let accepted = call.negotiate(&accept::OBJECT)?;
    let entry = call.entry(Freshness::Consistent).await?;
    let object = entry.object.value(&call.resource);
    if let Some(path) = convert::missing_replicas(&call.resource, &object) {
        return Err(Status::internal_error(&format!(
            "the spec replicas field {path:?} does not exist"
        )));
    }
    respond(&call, scale_of(&call.resource, &object), accepted)
}

pub(super) async fn update(mut call: Call<'_>) -> Result<Reply, Status> {
    let accepted = call.negotiate(&accept::OBJECT)?;
    let mut asked = call.asked_for(&kind(), Write::Update, accepted).await?;
    if let Some(warning) = metadata::drop_repeated_owners(&mut asked.object, "") {
        call.request.record.warn(warning);
    }
    let context = call.context(&asked.options, &call.name);
    context.check_name(&asked.object)?;
    call.check_given_namespace(&asked.object)?;
    let manager = FieldManager::of(&context)?;
    let propose = |live: &Value| {
        context.check_uid(live, metadata::uid(&asked.object).as_deref())?;
        Ok(manager.update(live, asked.object.clone()))
    };
    respond(&call, write(&call, &asked.options, propose).await?, asked.accepted)
}

pub(super) async fn patch(mut call: Call<'_>) -> Result<Reply, Status> {
    let patch_type = PatchType::of(&call.request, &call.resource)?;
    let accepted = call.negotiate(&accept::OBJECT)?;
    let text = read_body(&mut call.request.body).await?;
    // The body is not parsed yet; the audit log includes it only if it is JSON.
    call.request.record.audit.note_request_text(|| text.clone());
    if patch_type == PatchType::Apply {
        return apply(&call, &text, accepted).await;
    }
    let options = WriteQuery::read(&call.request.query, Write::Patch)?;
    let patch =
        api::decode::parse_json(&text).map_err(|_| Status::bad_request("invalid JSON patch"))?;
    let context = call.context(&options, &call.name);
    let manager = FieldManager::of(&context)?;
    let propose = |live: &Value| {
        let Decoded { value, problems, .. } = decoded(
            &patched(live.clone(), patch_type, patch.clone())?,
            &manager.type_def,
            options.field_validation,
        )?;
        problems.into_iter().for_each(|warning| call.request.record.warn(warning));
        Ok(manager.update(live, value))
    };
    respond(&call, write(&call, &options, propose).await?, accepted)
}

/// Applies a Scale. The field manager becomes the owner of the parent object's replicas field.
async fn apply(call: &Call<'_>, text: &[u8], accepted: Accepted) -> Result<Reply, Status> {
    let options = WriteQuery::read(&call.request.query, Write::Apply)?;
    let yaml::Document { tree, .. } = yaml::read(text)
        .map_err(|why| Status::bad_request(format!("error encoding patch: {why}")))?;
    let scale = tree.into_value();
    let context = call.context(&options, &call.name);
    let manager = FieldManager::of(&context)?;
    let propose = |live: &Value| manager.apply(live, &scale, options.force);
    respond(call, write(call, &options, propose).await?, accepted)
}

/// Admits and stores what `propose` makes of the live Scale, and returns the new one.
async fn write(
    call: &Call<'_>,
    options: &WriteQuery,
    propose: impl Fn(&Value) -> Result<Value, Status>,
) -> Result<Value, Status> {
    let mut context = call.context(options, &call.name);
    context.options.is_admitted = true;
    let proposed = |live: &Value| {
        let scale = propose(&convert::before_write(&context, live))?;
        context.check_name(&scale)?;
        call.check_given_namespace(&scale)?;
        Ok::<_, Status>(scale)
    };
    let live = call.entry(Freshness::Consistent).await?.object.value(&call.resource);
    let decided = admit(call, proposed(&live)?, &scale_of(&call.resource, &live), options).await?;
    let update = |live: &Value| {
        let mut scale = proposed(live)?;
        if let Some(decided) = decided {
            scale["spec"] = spec(decided);
        }
        validate(call, &scale, live)?;
        Ok(UpdatedObject {
            object: convert::after_write(&context, live, &scale)?,
            applied: true,
            uid: None,
        })
    };
    Ok(scale_of(&call.resource, &context.update(update).await?.value(&call.resource)))
}

/// Validates the Scale of a built-in kind, even the metadata, which is not stored.
fn validate(call: &Call<'_>, scale: &Value, live: &Value) -> Result<(), Status> {
    if !call.resource.is_typed() {
        return Ok(());
    }
    let uid = metadata::text(live, "uid");
    if let Some(why) = precondition_failure("UID", metadata::uid(scale).as_deref(), uid) {
        let resource = &format!("{}/scale", call.resource.described.plural);
        return Err(Status::conflict(
            GroupResource { resource, ..call.resource.group_resource() },
            &call.name,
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
    let kind = GroupResource { group: "autoscaling", resource: "Scale" };
    errors::invalid_as(kind, &call.name, &found)
}

/// Runs admission on the Scale, not on its parent. Returns the replicas if admission changed them.
async fn admit(
    call: &Call<'_>,
    mut shown: Value,
    live: &Value,
    options: &WriteQuery,
) -> Result<Option<i64>, Status> {
    metadata::set(&mut shown, "managedFields", Value::Null);
    metadata::set(&mut shown, "namespace", live["metadata"]["namespace"].clone());
    if replicas(&shown) == UNSET {
        shown["spec"] = spec(0);
    }
    let (operation, kind) = (Operation::Update, &kind());
    let request = SubresourceRequest {
        operation,
        subresource: "scale",
        kind,
        object: &shown,
        old: Some(live),
    };
    let changed = call.admit(&request, options.dry_run).await?;
    Ok(changed.as_ref().map(replicas).filter(|decided| *decided != replicas(&shown)))
}

/// Patches a Scale. It has no lists, so a strategic merge patch is a plain merge patch.
fn patched(scale: Value, patch_type: PatchType, patch: Tree) -> Result<Value, Status> {
    let patched = match patch_type {
        PatchType::Json => ::patch::json_patch(scale, patch),
        PatchType::Merge | PatchType::Strategic | PatchType::Apply => {
            ::patch::merge_patch(scale, patch)
        }
    };
    Ok(patched.map_err(errors::patch)?.value)
}

/// Rejects a value that does not decode as a Scale. Unknown fields follow `validation`.
fn decoded(
    scale: &Value,
    type_def: &TypeDef,
    validation: FieldValidation,
) -> Result<Decoded, Status> {
    let refused = |why: &str| undecodable(&String::from_utf8_lossy(&json_text::to_vec(scale)), why);
    let mut decoded = decode(type_def, Tree::from(scale.clone()))
        .map_err(|mismatch| refused(&mismatch.to_string()))?;
    match validation {
        FieldValidation::Strict if !decoded.problems.is_empty() => {
            return Err(refused(&format!(
                "strict decoding error: {}",
                decoded.problems.join(", ")
            )));
        }
        FieldValidation::Strict | FieldValidation::Warn => {}
        FieldValidation::Ignore => decoded.problems.clear(),
    }
    Ok(decoded)
}
