//! The `scale` subresource: the replica count of any scalable kind, as a Scale.

mod table;

use ::patch::fieldset::{FieldSet, Path};
use api::decode::{Decoded, Tree, decode};
use api::json::Fields as _;
use api::status::Status;
use registry::admission::Operation;
use serde_json::{Value, json};
use storage::cache::Freshness;
use validation::object_meta::{self, Metadata, NameRule};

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
use codec::protobuf::known;
use codec::{json as json_text, yaml};
use registry::Subresource;
use registry::errors;
use registry::objects::metadata;
use registry::resources::{GroupVersionKind, Resource};
use registry::write::{UpdatedObject, WriteContext};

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
    if let Some(paths) = call.resource.strategy.scale()
        && paths.spec_replicas.get(&object).is_none()
    {
        let path = format!(".{}", paths.spec_replicas.selector());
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
    let mut context = call.context(&asked.options, &call.name);
    context.check_name(&asked.object)?;
    call.check_given_namespace(&asked.object)?;
    let live = current(&call).await?;
    check_metadata(&call, &asked.object)?;
    let decided = admit(&call, &asked.object, &live, &asked.options).await?;
    let scale = with_replicas(asked.object, decided);
    context.options.is_admitted = true;
    let tracked = scale_context(&call, &asked.options);
    let written = context.update(|live| Ok(scaled(&tracked, live, &scale))).await?;
    respond(&call, scale_of(&call.resource, &written.value(&call.resource)), asked.accepted)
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
    let mut context = call.context(&options, &call.name);
    let live = current(&call).await?;
    let scale = patched(live.clone(), patch_type, patch.clone())?;
    let unknown = check_members(&scale, options.field_validation)?;
    unknown.into_iter().for_each(|warning| call.request.record.warn(warning));
    let decided = admit(&call, &scale, &live, &options).await?;
    if decided.is_none() {
        check_names_replicas(&call, patch_type, &patch).await?;
    }
    context.options.is_admitted = true;
    let tracked = scale_context(&call, &options);
    let propose = |live: &Value| {
        let scale = patched(scale_of(&call.resource, live), patch_type, patch.clone())?;
        context.check_name(&scale)?;
        Ok(scaled(&tracked, live, &with_replicas(scale, decided)))
    };
    let written = context.update(propose).await?;
    respond(&call, scale_of(&call.resource, &written.value(&call.resource)), accepted)
}

/// Applies a Scale. The field manager becomes the owner of the parent object's replicas field.
async fn apply(call: &Call<'_>, text: &[u8], accepted: Accepted) -> Result<Reply, Status> {
    let options = WriteQuery::read(&call.request.query, Write::Apply)?;
    let yaml::Document { tree, .. } = yaml::read(text)
        .map_err(|why| Status::bad_request(format!("error encoding patch: {why}")))?;
    let scale = tree.into_value();
    check_kind(&scale)?;
    let mut context = call.context(&options, &call.name);
    if !metadata::text(&scale, "name").is_empty() {
        context.check_name(&scale)?;
    }
    let live = current(call).await?;
    check_names_replicas(call, PatchType::Merge, &Tree::from(scale.clone())).await?;
    let wished = patched(live.clone(), PatchType::Merge, Tree::from(scale.clone()))?;
    let scale = with_replicas(scale, admit(call, &wished, &live, &options).await?);
    context.options.is_admitted = true;
    let applied = applied(&call.resource, &scale);
    let tracked = scale_context(call, &options);
    let propose = |live: &Value| {
        let mut shown = live.clone();
        // A Scale omits zero replicas, so applying zero is a change and may conflict.
        if scale["spec"]["replicas"] == 0 && counts(&call.resource, live).wished == 0 {
            set_replicas(&call.resource, &mut shown, json!(-1));
        }
        let mut updated = tracked
            .applied(Some(&shown), &applied, options.force)
            .map_err(|status| as_conflict_of_scale(status, &call.resource))?;
        let path = replicas_path(&call.resource);
        // The default of a Scale's replicas is 0, whatever that of its object is.
        if is_owned(live, &path) && !is_owned(&updated.object, &path) {
            set_replicas(&call.resource, &mut updated.object, json!(0));
        }
        // An empty spec keeps the manager on the Scale, and so its entry on the object.
        if scale["spec"] == json!({}) {
            metadata::set(
                &mut updated.object,
                "managedFields",
                live["metadata"]["managedFields"].clone(),
            );
        }
        forget_times(&mut updated.object, &path);
        Ok(UpdatedObject { uid: metadata::uid(&scale), ..updated })
    };
    let written = context.update(propose).await?;
    respond(call, scale_of(&call.resource, &written.value(&call.resource)), accepted)
}

/// A patch must set the count of a custom resource that has none; it does not default to 0.
async fn check_names_replicas(
    call: &Call<'_>,
    patch_type: PatchType,
    patch: &Tree,
) -> Result<(), Status> {
    const UNSET: i64 = i32::MIN as i64;
    let Some(paths) = call.resource.strategy.scale() else { return Ok(()) };
    let object = call.entry(Freshness::Consistent).await?.object.value(&call.resource);
    if paths.spec_replicas.get(&object).is_some() {
        return Ok(());
    }
    let unset = with_replicas(scale_of(&call.resource, &object), Some(UNSET));
    if replicas(&patched(unset, patch_type, patch.clone())?) != UNSET {
        return Ok(());
    }
    let path = format!(".{}", paths.spec_replicas.selector());
    Err(Status::bad_request(format!("the spec replicas field {path:?} cannot be empty")))
}

/// kube-apiserver finds conflicts in the Scale, and so names its version.
fn as_conflict_of_scale(mut status: Status, resource: &Resource) -> Status {
    let parent = format!(" using {}", resource.api_version());
    let causes = status.details.iter_mut().flat_map(|details| &mut details.causes);
    for message in causes.map(|cause| &mut cause.message).chain([&mut status.message]) {
        *message = message.replace(&parent, " using autoscaling/v1");
    }
    status
}

fn check_kind(scale: &Value) -> Result<(), Status> {
    let member = |name: &str| scale[name].as_str().unwrap_or_default();
    let (api_version, kind) = (member("apiVersion"), member("kind"));
    if (api_version, kind) == ("autoscaling/v1", "Scale") {
        return Ok(());
    }
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    Err(Status::bad_request(format!("invalid object type: {group}/{version}, Kind={kind}")))
}

/// Converts an applied Scale to an apply configuration for the parent object.
fn applied(resource: &Resource, scale: &Value) -> Value {
    let mut object = json!({ "apiVersion": resource.api_version(), "kind": resource.kind.kind });
    let version = &scale["metadata"]["resourceVersion"];
    if !version.is_null() {
        metadata::set(&mut object, "resourceVersion", version.clone());
    }
    if let Some(replicas) = scale["spec"].get("replicas") {
        set_replicas(resource, &mut object, replicas.clone());
    }
    object
}

/// A write context that records the `scale` subresource in managedFields.
fn scale_context<'a>(call: &'a Call<'_>, options: &WriteQuery) -> WriteContext<'a> {
    WriteContext { subresource: Subresource::SCALE, ..call.context(options, &call.name) }
}

/// The metadata is not stored, but must be valid for built-in kinds.
fn check_metadata(call: &Call<'_>, scale: &Value) -> Result<(), Status> {
    if !call.resource.is_typed() {
        return Ok(());
    }
    let metadata = Metadata::of(scale);
    let mut found = object_meta::validate(&metadata, NameRule::DnsSubdomain);
    found.extend(object_meta::validate_finalizer_names(&metadata));
    let kind = api::status::GroupResource { group: "autoscaling", resource: "Scale" };
    errors::invalid_as(kind, &call.name, &found)
}

/// The Scale of the stored object.
async fn current(call: &Call<'_>) -> Result<Value, Status> {
    let entry = call.entry(Freshness::Consistent).await?;
    Ok(scale_of(&call.resource, &entry.object.value(&call.resource)))
}

/// Runs admission on the Scale, not on its parent. Returns the replicas if admission changed them.
async fn admit(
    call: &Call<'_>,
    scale: &Value,
    live: &Value,
    options: &WriteQuery,
) -> Result<Option<i64>, Status> {
    let mut shown = scale.clone();
    if let Some(said) = shown.get_mut("spec") {
        *said = spec(replicas(scale));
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
    Ok(changed.as_ref().map(replicas).filter(|decided| *decided != replicas(scale)))
}

fn replicas(scale: &Value) -> i64 {
    scale["spec"]["replicas"].as_i64().unwrap_or(0)
}

/// A Scale's spec, which omits zero replicas.
fn spec(replicas: i64) -> Value {
    if replicas == 0 { json!({}) } else { json!({ "replicas": replicas }) }
}

fn with_replicas(mut scale: Value, replicas: Option<i64>) -> Value {
    if let (Some(replicas), Some(members)) = (replicas, scale.as_object_mut()) {
        members.insert("spec".to_owned(), json!({ "replicas": replicas }));
    }
    scale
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
fn check_members(scale: &Value, validation: FieldValidation) -> Result<Vec<String>, Status> {
    let Some(type_def) = known::type_of(&kind()) else { return Ok(Vec::new()) };
    let refused = |why: &str| undecodable(&String::from_utf8_lossy(&json_text::to_vec(scale)), why);
    let Decoded { problems, .. } = decode(&type_def, Tree::from(scale.clone()))
        .map_err(|mismatch| refused(&mismatch.to_string()))?;
    match validation {
        FieldValidation::Strict if !problems.is_empty() => {
            Err(refused(&format!("strict decoding error: {}", problems.join(", "))))
        }
        FieldValidation::Strict | FieldValidation::Warn => Ok(problems),
        FieldValidation::Ignore => Ok(Vec::new()),
    }
}

/// The live object with the Scale's replica count.
fn scaled(tracked: &WriteContext<'_>, live: &Value, scale: &Value) -> UpdatedObject {
    let mut object = live.clone();
    set_replicas(tracked.resource, &mut object, json!(replicas(scale)));
    let mut object = tracked.track_fields(Some(live), object);
    settle_entries(&mut object, live, &replicas_path(tracked.resource));
    let version = &scale["metadata"]["resourceVersion"];
    if version.as_str().is_some_and(|version| !version.is_empty()) {
        metadata::set(&mut object, "resourceVersion", version.clone());
    }
    UpdatedObject { object, applied: true, uid: metadata::uid(scale) }
}

/// The path of the replicas field.
fn replicas_path(resource: &Resource) -> Vec<String> {
    match resource.strategy.scale() {
        Some(paths) => paths.spec_replicas.members().to_vec(),
        None => ["spec", "replicas"].map(str::to_owned).to_vec(),
    }
}

/// Adjusts managedFields to match kube-apiserver, which tracks them on the Scale. Unowned replicas
/// stay unowned, and scaling to zero drops the ownership, because a Scale omits zero.
fn settle_entries(object: &mut Value, live: &Value, path: &[String]) {
    if !is_owned(live, path) {
        metadata::set(object, "managedFields", live["metadata"]["managedFields"].clone());
        return;
    }
    let count = path.iter().try_fold(&*object, |value, name| value.get(name));
    if count.and_then(Value::as_i64) == Some(0)
        && let Some(entries) = object["metadata"]["managedFields"].as_array_mut()
    {
        entries.retain(|entry| !is_of_scale(entry));
    }
    forget_times(object, path);
}

/// Removes the times of `scale` entries, which sorts them first within their operation.
/// Another manager that keeps the replicas from an update gets a second entry for them, also without a time.
fn forget_times(object: &mut Value, path: &[String]) {
    let Some(entries) = object["metadata"]["managedFields"].as_array_mut() else { return };
    let replicas = FieldSet::from_iter([Path::of_fields(
        &path.iter().map(String::as_str).collect::<Vec<_>>(),
    )]);
    let mut split = Vec::new();
    for entry in entries.iter_mut().filter(|entry| entry["operation"] == "Update") {
        let fields = FieldSet::from_fields_v1(&entry["fieldsV1"]).unwrap_or_default();
        let others = fields.difference(&replicas);
        if others != fields {
            let mut own = entry.clone();
            own.take_member("time");
            own["fieldsV1"] = replicas.to_fields_v1();
            split.push(own);
            entry["fieldsV1"] = others.to_fields_v1();
        }
    }
    entries.retain(|entry| !entry.is_blank("fieldsV1"));
    entries.extend(split);
    for entry in entries.iter_mut().filter(|entry| is_of_scale(entry)) {
        if let Value::Object(members) = entry {
            members.shift_remove("time");
        }
    }
    let order = |entry: &Value| {
        ["operation", "time"].map(|member| entry[member].as_str().unwrap_or_default().to_owned())
    };
    entries.sort_by_cached_key(order);
}

fn is_owned(object: &Value, path: &[String]) -> bool {
    let owns = |entry: &Value| {
        path.iter()
            .try_fold(&entry["fieldsV1"], |fields, name| fields.get(format!("f:{name}")))
            .is_some()
    };
    object["metadata"]["managedFields"].as_array().is_some_and(|entries| entries.iter().any(owns))
}

fn is_of_scale(entry: &Value) -> bool {
    entry["subresource"] == Subresource::SCALE.name
}

fn set_replicas(resource: &Resource, object: &mut Value, replicas: Value) {
    match resource.strategy.scale() {
        // A parent field of the wrong type is rejected later, by validation.
        Some(paths) => drop(paths.spec_replicas.set(object, replicas)),
        None => object["spec"]["replicas"] = replicas,
    }
}

fn scale_of(resource: &Resource, object: &Value) -> Value {
    let mut scaled = json!({});
    for member in ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"] {
        metadata::set(&mut scaled, member, object["metadata"][member].clone());
    }
    let Counts { wished, observed, selector } = counts(resource, object);
    let mut status = json!({ "replicas": observed });
    if !selector.is_empty() {
        status["selector"] = json!(selector);
    }
    json!({
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": scaled["metadata"],
        "spec": spec(wished),
        "status": status,
    })
}

/// The fields of an object that its Scale reports.
struct Counts {
    wished: i64,
    observed: i64,
    selector: String,
}

fn counts(resource: &Resource, object: &Value) -> Counts {
    let number = |value: Option<&Value>| value.and_then(Value::as_i64).unwrap_or(0);
    match resource.strategy.scale() {
        Some(paths) => {
            let selector = paths.label_selector.as_ref().and_then(|path| path.get(object));
            Counts {
                wished: number(paths.spec_replicas.get(object)),
                observed: number(paths.status_replicas.get(object)),
                selector: selector.and_then(Value::as_str).unwrap_or_default().to_owned(),
            }
        }
        None => Counts {
            wished: number(object["spec"].get("replicas")),
            observed: number(object["status"].get("replicas")),
            selector: selector(resource, &object["spec"]["selector"]),
        },
    }
}

/// Formats a label selector as a string.
fn selector(resource: &Resource, selector: &Value) -> String {
    let labels = if resource.kind.group.is_empty() { selector } else { &selector["matchLabels"] };
    let equal = labels.as_object().into_iter().flatten();
    let mut terms: Vec<(String, String)> = equal
        .map(|(key, value)| (key.clone(), format!("{key}={}", value.as_str().unwrap_or_default())))
        .collect();
    for requirement in selector["matchExpressions"].as_array().into_iter().flatten() {
        let key = requirement["key"].as_str().unwrap_or_default();
        let values = requirement["values"].as_array().into_iter().flatten();
        let mut values: Vec<&str> = values.filter_map(Value::as_str).collect();
        values.sort_unstable();
        let values = values.join(",");
        let term = match requirement["operator"].as_str() {
            Some("In") => format!("{key} in ({values})"),
            Some("NotIn") => format!("{key} notin ({values})"),
            Some("DoesNotExist") => format!("!{key}"),
            _ => key.to_owned(),
        };
        terms.push((key.to_owned(), term));
    }
    terms.sort();
    terms.into_iter().map(|(_, term)| term).collect::<Vec<_>>().join(",")
}
