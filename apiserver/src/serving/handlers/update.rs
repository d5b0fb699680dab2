//! The update handler.

use ::patch::typed::with_sent_quantities;
use api::status::{Reason, Status};
use openapi::resource::Verb;
use serde_json::Value;

use super::create::SentObject;
use super::options::{WriteQuery, WriteVerb};
use super::{OBJECT_TYPES, ResourceRequest};
use crate::serving::response::{HandlerReply, RequestFailure};
use codec::accept;
use registry::errors;
use registry::objects::{ObjectEntry, metadata};
use registry::write::{LabelSource, RawJson, UpdatedObject, WriteContext, Written};

/// The maximum number of attempts if other clients keep creating and deleting the object.
const TRIES: u32 = 10;

/// Serves a PUT of an object or of a subresource.
pub(crate) async fn update(mut call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_verb(Verb::Update)?;
    call.check_accept(&OBJECT_TYPES)?;
    call.check_name_given()?;

    let accepted = call.negotiate(&accept::OBJECT)?;
    let options = WriteQuery::read(&call.request.query, WriteVerb::Update)?;
    let SentObject { mut object, raw, body, .. } = call.read_object(&options).await?;
    if let Some(warning) = metadata::drop_repeated_owners(&mut object, "") {
        call.request.record.warn(warning);
    }
    let context = call.context(&options, &call.name).with_raw_json(RawJson::sent(raw));
    context.check_name(&object)?;
    call.check_name()?;
    // Decoding normalises quantities, such as `0.5` to `500m`. But when kube-apiserver computes
    // managedFields, it compares quantities in atomic lists by their original spelling, so keep
    // that spelling too.
    let mut as_sent = None;
    if call.resource.is_typed() {
        as_sent =
            with_sent_quantities(call.resource.type_def(), &object, || api::json::parse(&body));
    }

    let write_recorder = call.write_recorder(&call.name, options.dry_run);
    let (code, written) = put(&context, &object, as_sent).await?;
    if let Some(write_recorder) = write_recorder {
        write_recorder.record_write(code, &written);
    }
    if code == 201 {
        call.log_create(&options, &written);
    }
    Ok(call.respond(code, &written, accepted)?)
}

/// Replaces the stored object, or creates it if the resource allows that. Returns the status code
/// and the result. If `as_sent` is given, managedFields are computed from it instead of from
/// `object`.
async fn put(
    context: &WriteContext<'_>,
    object: &Value,
    as_sent: Option<Value>,
) -> Result<(u16, Written), Status> {
    let uid = metadata::uid(object);
    let propose = |live: &Value| {
        let updated = with_managed_fields_as_sent(context, live, object.clone(), as_sent.clone());
        Ok(UpdatedObject { uid: uid.clone(), ..updated })
    };
    let create = || async {
        context.check_uid(&Value::Null, uid.as_deref())?;
        context.authorize_create_of(object).await?;
        let mut new = object.clone();
        metadata::set(&mut new, "resourceVersion", Value::Null);
        if context.subresource.is_none() {
            return context.create(new, LabelSource::Defaulted).await;
        }
        context.create_applied(context.track_fields(None, new), LabelSource::Defaulted).await
    };
    let may_create = context.resource.traits.allows_create_on_update;
    update_or_create(context, propose, may_create.then_some(create)).await
}

/// Wraps `object` as the result of an update. If `as_sent` (the object with the client's spelling
/// of quantities) is given, managedFields are computed from it.
pub(super) fn with_managed_fields_as_sent(
    context: &WriteContext<'_>,
    live: &Value,
    mut object: Value,
    as_sent: Option<Value>,
) -> UpdatedObject {
    let applied = as_sent.is_some();
    if let Some(as_sent) = as_sent {
        let mut tracked = context.track_fields(Some(live), as_sent);
        metadata::set(&mut object, "managedFields", tracked["metadata"]["managedFields"].take());
    }
    UpdatedObject { object, applied, uid: None }
}

/// Updates the object, or calls `create` if it is missing, and also returns the status code.
/// Retries if another client creates or deletes the object meanwhile.
pub(super) async fn update_or_create<F: Future<Output = Result<Written, Status>>>(
    context: &WriteContext<'_>,
    propose: impl Fn(&Value) -> Result<UpdatedObject, Status>,
    create: Option<impl Fn() -> F>,
) -> Result<(u16, Written), Status> {
    let key = context.resource.key(context.namespace, context.name);
    for _ in 0..TRIES {
        // The cache is asked first, because `live` may have to wait for etcd.
        if let Some(create) = &create
            && context.store.cache.peek(&key).is_none()
            && context.live().await?.is_none()
        {
            match create().await {
                Err(Status { reason: Some(Reason::AlreadyExists), .. }) => continue,
                created => return Ok((201, created?)),
            }
        }

        let uid_before =
            context.store.cache.peek(&key).map(|entry| entry.object.metadata.uid.clone());
        let updated = context.update(&propose).await;
        // A NotFound error can also refer to another object, such as the namespace or a
        // RoleBinding's role. So retry only if the object itself was deleted or recreated.
        let is_new = |live: ObjectEntry| Some(&live.object.metadata.uid) != uid_before.as_ref();
        let was_deleted_meanwhile = create.is_some()
            && matches!(updated, Err(Status { reason: Some(Reason::NotFound), .. }))
            && context.live().await?.is_none_or(is_new);
        if !was_deleted_meanwhile {
            return Ok((200, updated?));
        }
    }

    let resource = context.resource.group_resource();
    Err(Status::conflict(resource, context.name, errors::MODIFIED))
}
