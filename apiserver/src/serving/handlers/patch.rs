//! The patch and server-side apply handlers.

mod ignored_status;
mod patcher;

use api::loggable;
use api::quantity::Quantity;
use api::status::{Details, Reason, Status};
use http::header::CONTENT_TYPE;
use openapi::resource::Verb;
use serde_json::Value;

use super::options::{WriteQuery, WriteVerb};
use super::update::{update_or_create, with_managed_fields_as_sent};
use super::{OBJECT_TYPES, ResourceRequest, unsupported_media_type_error};
use crate::serving::request::{AuthorizedRequest, read_body};
use crate::serving::response::{HandlerReply, RequestFailure};
use codec::body::{FieldValidation, unparsable};
use codec::yaml::{self, RepeatedKeys};
use codec::{MediaType, accept};
use registry::errors::with_apply_cause;
use registry::objects::metadata;
use registry::resources::Resource;
use registry::write::{LabelSource, RawJson};

pub(super) use patcher::ObjectPatcher;

/// The format of a patch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PatchType {
    Json,
    Merge,
    Strategic,
    Apply,
}

impl PatchType {
    const ALL: [(Self, &str); 4] = [
        (Self::Json, "application/json-patch+json"),
        (Self::Merge, "application/merge-patch+json"),
        (Self::Strategic, "application/strategic-merge-patch+json"),
        (Self::Apply, "application/apply-patch+yaml"),
    ];

    /// The patch type of a request. Custom resources do not support strategic merge patch, because
    /// their lists have no patch strategy.
    pub(super) fn of(request: &AuthorizedRequest, resource: &Resource) -> Result<Self, Status> {
        let content_type = request.header(&CONTENT_TYPE);
        let content_type = content_type.split(';').next().unwrap_or_default().trim();
        let is_offered = |patch_type| resource.is_typed() || patch_type != Self::Strategic;
        let offered = || Self::ALL.into_iter().filter(|(patch_type, _)| is_offered(*patch_type));
        if let Some((patch_type, _)) = offered().find(|(_, name)| *name == content_type) {
            return Ok(patch_type);
        }
        if resource.is_typed() {
            let message = "415: Unsupported Media Type";
            return Err(Status::media_type(415, Reason::UnsupportedMediaType, message)
                .with_details(Details::default()));
        }
        let names: Vec<&str> = offered().map(|(_, name)| name).collect();
        Err(unsupported_media_type_error(&names))
    }
}

/// Serves a PATCH. After a conflict, the patch is applied again to the newer object.
pub(crate) async fn patch(mut call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_verb(Verb::Patch)?;
    let patch_type = PatchType::of(&call.request, &call.resource)?;
    call.check_accept(&OBJECT_TYPES)?;
    call.check_name()?;

    let accepted = call.negotiate(&accept::OBJECT)?;
    let text = read_body(&mut call.request.body).await?;
    let write = if patch_type == PatchType::Apply { WriteVerb::Apply } else { WriteVerb::Patch };
    let options = WriteQuery::read(&call.request.query, write)?;
    if patch_type == PatchType::Apply {
        let applied = parse_apply_configuration(&text)?;
        call.request.record.audit.note_request(|| with_sorted_keys(&applied.object));
        return Ok(apply(call, &options, applied, accepted).await?);
    }

    let tree = api::decode::parse_json(&text)
        .map_err(|_| unparsable(Status::bad_request("invalid JSON patch"), MediaType::Json))?;
    call.request.record.audit.note_request_text(|| text.clone());
    let context = call.context(&options, &call.name).with_raw_json(match patch_type {
        PatchType::Json | PatchType::Merge => RawJson::Compact,
        PatchType::Strategic | PatchType::Apply => RawJson::Maps,
    });
    let resource = &call.resource;
    let patcher = ObjectPatcher {
        patch_type,
        patch: &tree,
        body_bytes: text.len(),
        field_validation: options.field_validation,
        type_def: resource.type_def(),
        raw: resource.raw,
        kind: resource.is_typed().then_some(&resource.kind),
        needs_version: resource.is_typed(),
        decode: &|value| context.decode(value),
    };

    let may_respell = may_normalize_quantities(resource, &text);
    // Only the warnings of the last attempt are kept.
    let warnings = parking_lot::Mutex::new(Vec::new());
    let write_recorder = call.write_recorder(&call.name, options.dry_run);
    let written = context
        .update(|live| {
            let (mut object, problems) = patcher.patched(live)?;
            *warnings.lock() = problems;
            ignored_status::note(&call, live, &object, text.len(), || tree.clone().into_value());
            context.drop_repeated_owners(&mut object);
            context.check_name(&object)?;
            let as_sent = if may_respell { patcher.as_sent(live, &object) } else { None };
            Ok(with_managed_fields_as_sent(&context, live, object, as_sent))
        })
        .await;
    if let (Some(write_recorder), Ok(written)) = (write_recorder, &written) {
        write_recorder.record_write(200, written);
    }
    // The warnings are sent even if the write failed.
    call.request.record.warn_of_fields(warnings.into_inner());
    let written = written?;
    Ok(call.respond(200, &written, accepted)?)
}

/// Whether decoding may change the spelling of a quantity in a list, such as `0.5` to `500m`. If
/// not, [`ObjectPatcher::as_sent`] need not apply the patch a second time.
fn may_normalize_quantities(resource: &Resource, patch: &[u8]) -> bool {
    if !resource.is_typed() {
        return false;
    }
    // For these kinds, managedFields can treat a quantity as changed even if the patch does not
    // mention it, so scanning the patch is not enough.
    if matches!(&*resource.kind.kind, "HorizontalPodAutoscaler" | "ResourceSlice") {
        return true;
    }
    let is_respelt = |word: &str| {
        word.starts_with(|first| matches!(first, '0'..='9' | '.' | '+' | '-'))
            && word.parse::<Quantity>().is_ok_and(|quantity| quantity.to_string() != word)
    };
    let text = String::from_utf8_lossy(patch);
    let mut words =
        text.split(['"', ',', '}']).map(|word| word.trim_matches([':', ' ', '\t', '\r', '\n']));
    text.contains('[') && (text.contains("resourceFieldRef") || words.any(is_respelt))
}

/// Sorts an applied document's keys, as kube-apiserver's audit log does for YAML.
fn with_sorted_keys(document: &Value) -> Value {
    let mut document = document.clone();
    document.sort_all_objects();
    document
}

/// A parsed apply configuration.
struct ApplyConfiguration {
    object: Value,
    repeated_keys: RepeatedKeys,
    body_bytes: usize,
}

fn parse_apply_configuration(text: &[u8]) -> Result<ApplyConfiguration, Status> {
    // kube-apiserver parses the body in two steps, and its message names the step that failed. A
    // body that starts with `{` always passes the first.
    let phase = match text.trim_ascii_start().first() {
        Some(b'{') => "decoding patch: error converting YAML to JSON",
        _ => "encoding patch",
    };
    let yaml::Document { tree, repeated_keys } = yaml::read(text).map_err(|why| {
        unparsable(Status::bad_request(format!("error {phase}: {why}")), MediaType::Yaml)
    })?;
    Ok(ApplyConfiguration { object: tree.into_value(), repeated_keys, body_bytes: text.len() })
}

/// Serves a server-side apply, which creates the object if it is missing.
async fn apply(
    call: ResourceRequest,
    options: &WriteQuery,
    configuration: ApplyConfiguration,
    accepted: accept::Accepted,
) -> Result<HandlerReply, Status> {
    let ApplyConfiguration { object: ref applied, body_bytes, .. } = configuration;
    let context = call.context(options, &call.name).with_raw_json(RawJson::Maps);

    // Errors in the applied fields take precedence over a wrong name or duplicate keys.
    let apply = |live: Option<&Value>| {
        let updated = context.applied(live, applied, options.force).map_err(|status| {
            with_apply_cause(status, call.resource.type_def(), body_bytes, applied)
        })?;
        context.check_name(&updated.object)?;
        check_duplicate_keys(&configuration, options, &call)?;
        if let Some(live) = live {
            ignored_status::note(&call, live, &updated.object, body_bytes, || applied.clone());
        }
        Ok(updated)
    };

    let create = || async {
        let object = apply(None)?.object;
        context.authorize_create_of(&object).await?;
        let uid = metadata::text(applied, "uid");
        if !uid.is_empty() {
            let why = format!(
                "uid mismatch: the provided object specified uid {uid}, and no existing object was \
                 found"
            );
            return Err(Status::conflict(call.resource.group_resource(), &call.name, &why));
        }
        context.create_applied(object, LabelSource::of(applied)).await
    };

    let may_create = call.subresource.is_none() || call.resource.traits.is_created_by_status_apply;
    let create = may_create.then_some(create);

    let write_recorder = call.write_recorder(&call.name, options.dry_run);
    let (code, written) = update_or_create(&context, |live| apply(Some(live)), create).await?;
    if let Some(write_recorder) = write_recorder {
        write_recorder.record_write(code, &written);
    }

    if code == 201 {
        call.log_create(options, &written);
    }
    call.respond(code, &written, accepted)
}

/// Rejects duplicate keys or warns about them, according to `fieldValidation`.
fn check_duplicate_keys(
    ApplyConfiguration { object, repeated_keys, body_bytes }: &ApplyConfiguration,
    options: &WriteQuery,
    call: &ResourceRequest,
) -> Result<(), Status> {
    let warnings = || {
        let lines = repeated_keys.lines.clone();
        loggable::field_warnings(call.resource.type_def(), lines, *body_bytes, || object.clone())
    };
    match (options.field_validation, repeated_keys.message()) {
        (FieldValidation::Strict, Some(message)) => Err(Status::bad_request(format!(
            "error strict decoding patch: error converting YAML to JSON: {message}"
        ))
        .with_loggable_cause(loggable::strict_failure(warnings()))),
        (FieldValidation::Warn, Some(_)) => {
            call.request.record.warn_of_fields(warnings());
            Ok(())
        }
        (FieldValidation::Strict | FieldValidation::Warn | FieldValidation::Ignore, _) => Ok(()),
    }
}
