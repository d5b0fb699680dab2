//! Mutating webhooks, called in sequence.
//!
//! Upstream: `mutatingDispatcher.Dispatch` in
//! `k8s.io/apiserver/pkg/admission/plugin/webhook/mutating`.

use std::sync::Arc;

use api::status::Status;
use registry::admission::Mutated;
use serde_json::Value;

use super::call::{CallPosition, RecordedCall};
use super::change;
use super::reinvocation::Reinvocation;
use super::request::{Objects, Request};
use super::webhook::{AdmissionWebhook, VersionedObjects, conversion_error};
use crate::observer::CallEnding;
use registry::resources::Resource;

/// The reinvocation state of webhooks, keyed by index.
pub(crate) type WebhookReinvocation = Reinvocation<usize>;

/// The effect of a webhook's patch.
struct PatchEffect {
    /// The new object; `None` if it is unchanged after defaulting.
    object: Option<Value>,
    /// Whether the patch itself changed anything, even if defaulting undid that.
    has_mutated: bool,
}

/// Calls the matching webhooks and applies their patches.
///
/// # Errors
///
/// The first rejection or failure.
pub(crate) async fn mutate(
    webhooks: &[Arc<AdmissionWebhook>],
    request: &Request<'_>,
    object: &mut Option<Value>,
    old: Option<&Value>,
    round: &mut WebhookReinvocation,
) -> Result<Mutated, Status> {
    let mut mutated = Mutated::Unchanged;
    if request.is_exempt_from_webhooks() {
        return Ok(mutated);
    }

    // In kube-apiserver, the time in a new built-in object's managedFields has nanoseconds. The
    // first patch cuts them off, so it always counts as a change.
    let mut has_exact_time = !round.is_second()
        && old.is_none()
        && request.resource.is_typed()
        && object.as_ref().is_some_and(|object| object["metadata"]["managedFields"].is_array());

    for (index, webhook) in webhooks.iter().enumerate() {
        if !round.is_due(&index) {
            continue;
        }
        let objects = Objects { object: object.as_ref(), old };
        let Some(resource) = webhook.matches(request, objects).await? else { continue };
        if webhook.skip_if_simulated(request) {
            continue;
        }
        super::exemption::check_may_call(webhook)?;

        // kube-apiserver wraps this error twice.
        let objects = VersionedObjects::new(request, &resource, objects).await;
        let objects = objects.map_err(|error| conversion_error(&error.message))?;

        let position =
            CallPosition { is_mutating: true, is_second_round: round.is_second(), index };
        let mut call = RecordedCall::start(webhook, request, position);
        let response = webhook.invoke(request, &resource, &objects, &mut call).await?;

        let mut effect = None;
        if let Some(patch) = response.and_then(|response| response.patch) {
            let versions = object.as_ref().zip(objects.object.as_deref());
            let result = patched(webhook, request, &resource, versions, &patch, &call).await;
            effect = result.map_err(|error| {
                call.ending = Some(CallEnding::Internal);
                webhook
                    .log_failure("its patch cannot be applied: the client's error says why", true);
                let name = &webhook.name;
                error
                    .with_loggable_cause(format!("the patch of webhook {name:?} cannot be applied"))
            })?;
        }

        if let Some(effect) = effect {
            call.has_mutated = std::mem::take(&mut has_exact_time) || effect.has_mutated;
            if effect.object.is_some() {
                *object = effect.object;
                mutated = Mutated::Changed;
            }
        }
        if call.has_mutated {
            mutated = Mutated::Changed;
            round.reinvoke_previous();
        }
        if webhook.reinvoked {
            round.record_invocation(index);
        }
    }

    round.end_round(object.as_ref());
    Ok(mutated)
}

/// Applies a webhook's patch; `None` if it is empty. `versions` has the request's object, and the
/// version of it that the webhook got.
async fn patched(
    webhook: &AdmissionWebhook,
    request: &Request<'_>,
    resource: &Resource,
    versions: Option<(&Value, &Value)>,
    patch: &[u8],
    call: &RecordedCall<'_>,
) -> Result<Option<PatchEffect>, Status> {
    let failed = |why: String| Status::internal_error(&why);
    let operations = super::review::fields::operations(patch).map_err(failed)?;
    if operations.is_empty() {
        return Ok(None);
    }
    let Some((object, before)) = versions else { return Err(webhook.no_object_error()) };
    let after = patch::json_patch(before.clone(), api::decode::Tree::List(operations));
    let after = after.map_err(|error| failed(error.to_string()))?.value;
    let (after, has_mutated) =
        change::read_and_compare(request, resource, before, after).map_err(failed)?;
    call.note_patch(patch);
    let object = change::to_request_version(request, resource, object, before, after).await;
    Ok(Some(PatchEffect { object: object.map_err(failed)?, has_mutated }))
}
