//! The patch and server-side apply handlers.

use api::decode::{Tree, kind_of};
use api::status::{Cause, Details, GroupResource, Reason, Status};
use http::header::CONTENT_TYPE;
use patch::{Patched, go_text};
use serde_json::Value;

use super::options::{Write, WriteQuery};
use super::update::update_or_create;
use super::{Call, unknown_format};
use crate::request::{Authorized, read_body};
use crate::response::Reply;
use codec::body::{FieldValidation, no_kind, not_text};
use codec::yaml::{self, RepeatedKeys};
use codec::{accept, json, raw};
use registry::errors;
use registry::objects::metadata;
use registry::resources::{GroupVersionKind, Resource};
use registry::write::{RawJson, UpdatedObject, WriteContext};
use validation::text::go_quote;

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
    pub(super) fn of(request: &Authorized, resource: &Resource) -> Result<Self, Status> {
        let content_type = request.header(&CONTENT_TYPE);
        let content_type = content_type.split(';').next().unwrap_or_default().trim();
        let typed = resource.is_typed();
        let mut offered = Self::ALL.iter().filter(|(of, _)| typed || *of != Self::Strategic);
        let found = offered.clone().find(|(_, name)| *name == content_type);
        found.map(|(of, _)| *of).ok_or_else(|| {
            if typed {
                let message = "415: Unsupported Media Type";
                return Status::media_type(415, Reason::UnsupportedMediaType, message)
                    .with_details(Details::default());
            }
            let names: Vec<&str> = offered.by_ref().map(|(_, name)| *name).collect();
            unknown_format(&names)
        })
    }
}

pub(super) async fn patch(mut call: Call<'_>, patch_type: PatchType) -> Result<Reply, Status> {
    let accepted = call.negotiate(&accept::OBJECT)?;
    let text = read_body(&mut call.request.body).await?;
    let write = if patch_type == PatchType::Apply { Write::Apply } else { Write::Patch };
    let options = WriteQuery::read(&call.request.query, write)?;
    if patch_type == PatchType::Apply {
        let applied = applied(&text)?;
        call.request.record.audit.note_request(|| sorted(&applied.object));
        return apply(call, &options, applied, accepted).await;
    }
    let tree =
        api::decode::parse_json(&text).map_err(|_| Status::bad_request("invalid JSON patch"))?;
    call.request.record.audit.note_request_text(|| text.clone());
    let context = call.context(&options, &call.name).with_raw_json(match patch_type {
        PatchType::Json | PatchType::Merge => RawJson::Compact,
        PatchType::Strategic | PatchType::Apply => RawJson::Maps,
    });
    let warnings = parking_lot::Mutex::new(Vec::new());
    let written = context
        .update(|live| {
            let (mut object, problems) = patched(&context, live, patch_type, &tree, &options)?;
            *warnings.lock() = problems;
            let when = " after mutating admission happens";
            if let Some(warning) = metadata::drop_repeated_owners(&mut object, when) {
                call.request.record.warn(warning);
            }
            context.check_name(&object)?;
            Ok(UpdatedObject { object, applied: false, uid: None })
        })
        .await;
    // The warnings are sent even if the write failed.
    if options.field_validation == FieldValidation::Warn {
        warnings.into_inner().into_iter().for_each(|warning| call.request.record.warn(warning));
    }
    let written = written?;
    call.respond(200, &written, accepted)
}

/// Sorts an applied document's keys, as kube-apiserver's audit log does for YAML.
fn sorted(document: &Value) -> Value {
    let mut document = document.clone();
    document.sort_all_objects();
    document
}

/// A parsed apply configuration.
struct Applied {
    object: Value,
    repeated_keys: RepeatedKeys,
}

fn applied(text: &[u8]) -> Result<Applied, Status> {
    // kube-apiserver parses the body twice, and a body that starts with `{` fails only in the
    // second.
    let phase = match text.trim_ascii_start().first() {
        Some(b'{') => "decoding patch: error converting YAML to JSON",
        _ => "encoding patch",
    };
    let yaml::Document { tree, repeated_keys } =
        yaml::read(text).map_err(|why| Status::bad_request(format!("error {phase}: {why}")))?;
    Ok(Applied { object: tree.into_value(), repeated_keys })
}

/// Patches the live object, and returns the result with its strict decoding errors.
fn patched(
    context: &WriteContext<'_>,
    live: &Value,
    patch_type: PatchType,
    patch: &Tree,
    options: &WriteQuery,
) -> Result<(Value, Vec<String>), Status> {
    // managedFields are half of a typical object, and an update without them keeps the live ones.
    let target = if patch_type == PatchType::Json || names_managed_fields(patch) {
        live.clone()
    } else {
        patch::managed::copy_without_managed_fields(live)
    };
    let Patched { value, mut problems } = merged(context, target, patch_type, patch)?;
    // The document is rendered only on an error, by applying the patch again.
    let refused = |why: String| undecodable(&shown(context, live, patch_type, patch), &why);
    let (object, further) =
        decoded(context, value, patch_type == PatchType::Strategic).map_err(refused)?;
    problems.extend(further);
    if options.field_validation == FieldValidation::Strict && !problems.is_empty() {
        return Err(refused(format!("strict decoding error: {}", problems.join(", "))));
    }
    Ok((object, problems))
}

/// Whether a merge patch may depend on the live managedFields, also by a directive.
fn names_managed_fields(patch: &Tree) -> bool {
    match patch.member("metadata") {
        Some(Tree::Object(fields)) => {
            fields.iter().any(|(name, _)| name == "managedFields" || name.starts_with('$'))
        }
        _ => false,
    }
}

/// Applies the patch to the live object, without decoding the result.
fn merged(
    context: &WriteContext<'_>,
    live: Value,
    patch_type: PatchType,
    patch: &Tree,
) -> Result<Patched, Status> {
    let asked = patch.clone();
    let type_def = context.resource.type_def();
    let mut patched = match patch_type {
        PatchType::Json => patch::json_patch(live, asked),
        PatchType::Merge => patch::merge_patch(live, asked),
        PatchType::Strategic | PatchType::Apply => patch::strategic(type_def, live, asked),
    }
    .map_err(errors::patch)?;
    let raw_members = context.resource.raw;
    if patch_type == PatchType::Merge && !raw_members.is_empty() {
        raw::sort_merged(raw_members, &mut patched.value, &patch.clone().into_value());
    }
    Ok(patched)
}

/// The patched document for error messages. For a strategic merge patch, they show the patch.
fn shown(context: &WriteContext<'_>, live: &Value, patch_type: PatchType, patch: &Tree) -> String {
    if patch_type == PatchType::Strategic {
        return go_text::plain(&patch.clone().into_value());
    }
    let text = |patched: Patched| String::from_utf8(json::to_vec(&patched.value)).ok();
    merged(context, live.clone(), patch_type, patch).ok().and_then(text).unwrap_or_default()
}

/// Decodes and defaults a patched document, and also returns its strict decoding errors.
fn decoded(
    context: &WriteContext<'_>,
    mut value: Value,
    merged: bool,
) -> Result<(Value, Vec<String>), String> {
    if merged {
        patch::restore(context.resource.type_def(), &mut value)?;
        let (object, mut unknown) = context.decode(value)?;
        unknown.sort();
        return Ok((object, unknown));
    }
    if context.resource.is_typed() {
        check_kind(context, &value)?;
        if text_of(&value, "apiVersion").is_empty() {
            return without_version(context, &value);
        }
    }
    context.decode(value)
}

/// Decodes a document without a version: all fields but `kind` and `apiVersion` are unknown.
fn without_version(
    context: &WriteContext<'_>,
    value: &Value,
) -> Result<(Value, Vec<String>), String> {
    let members = value.as_object().into_iter().flat_map(serde_json::Map::keys);
    let unknown = members.filter(|name| !matches!(name.as_str(), "kind" | "apiVersion"));
    let problems = unknown.map(|name| format!("unknown field {}", go_quote(name))).collect();
    let (object, _) = context.decode(Value::Object(serde_json::Map::new()))?;
    Ok((object, problems))
}

fn text_of<'v>(object: &'v Value, member: &str) -> &'v str {
    object[member].as_str().unwrap_or_default()
}

/// Rejects a patched document that declares another kind. The result of a strategic merge patch is
/// not checked: it is always decoded as the resource's kind.
fn check_kind(context: &WriteContext<'_>, value: &Value) -> Result<(), String> {
    for name in ["apiVersion", "kind"] {
        if let Some(other) = value.get(name).filter(|value| !(value.is_null() || value.is_string()))
        {
            return Err(not_text(name, kind_of(other)));
        }
    }
    let own = &context.resource.kind;
    let kind = Some(text_of(value, "kind")).filter(|kind| !kind.is_empty()).unwrap_or(&own.kind);
    let api_version = text_of(value, "apiVersion");
    if api_version.is_empty() {
        return if *kind == own.kind {
            Ok(())
        } else {
            Err(format!(
                "no kind {} is registered for the internal version of group {} in scheme \
                 \"apiserver\"",
                go_quote(kind),
                go_quote(&own.group)
            ))
        };
    }
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let said = GroupVersionKind::new(group, version, kind);
    if said == *own { Ok(()) } else { Err(no_kind(&said)) }
}

/// A 422 for a patched document that cannot be decoded as its kind.
pub(super) fn undecodable(document: &str, why: &str) -> Status {
    let body = format!("Invalid value: {}: {why}", go_quote(document));
    let cause = Cause {
        reason: "FieldValueInvalid".to_owned(),
        message: body.clone(),
        field: "patch".to_owned(),
    };
    let nameless = GroupResource { group: "", resource: "" };
    Status::invalid(nameless, "", &format!("patch: {body}"), vec![cause])
}

async fn apply(
    call: Call<'_>,
    options: &WriteQuery,
    applied: Applied,
    accepted: accept::Accepted,
) -> Result<Reply, Status> {
    let Applied { object: applied, repeated_keys } = &applied;
    let context = call.context(options, &call.name).with_raw_json(RawJson::Maps);
    // Errors in the applied fields take precedence over a wrong name or duplicate keys.
    let apply = |live: Option<&Value>| {
        let updated = context.applied(live, applied, options.force)?;
        context.check_name(&updated.object)?;
        check_repeated(repeated_keys, options, &call.request)?;
        Ok(updated)
    };
    let create = || async {
        let object = apply(None)?.object;
        let context = call.creating(options, &context);
        context.authorize_create_of(&object).await?;
        let uid = metadata::text(applied, "uid");
        if !uid.is_empty() {
            let why = format!(
                "uid mismatch: the provided object specified uid {uid}, and no existing object was \
                 found"
            );
            return Err(Status::conflict(call.resource.group_resource(), &call.name, &why));
        }
        call.create_tracked(&context, object).await
    };
    let create = (call.subresource.is_none()
        || call.resource.strategy.is_created_by_status_apply())
    .then_some(create);
    let (code, written) = update_or_create(&context, |live| apply(Some(live)), create).await?;
    call.respond(code, &written, accepted)
}

/// Rejects duplicate keys or warns about them, according to `fieldValidation`.
fn check_repeated(
    repeated_keys: &RepeatedKeys,
    options: &WriteQuery,
    request: &Authorized,
) -> Result<(), Status> {
    match (options.field_validation, repeated_keys.message()) {
        (FieldValidation::Strict, Some(message)) => Err(Status::bad_request(format!(
            "error strict decoding patch: error converting YAML to JSON: {message}"
        ))),
        (FieldValidation::Warn, Some(_)) => {
            repeated_keys.lines.iter().for_each(|line| request.record.warn(line.clone()));
            Ok(())
        }
        (FieldValidation::Strict | FieldValidation::Warn | FieldValidation::Ignore, _) => Ok(()),
    }
}
