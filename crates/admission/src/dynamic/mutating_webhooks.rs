//! Mutating webhooks, called in sequence.

use api::status::Status;
use registry::admission::Mutated;
use serde_json::{Value, json};

use super::change;
use super::reinvocation::Reinvocation;
use super::request::{Objects, Request};
use super::webhook::AdmissionWebhook;
use codec::json as text;
use registry::resources::Resource;

/// The reinvocation state of webhooks, keyed by index.
pub(crate) type WebhookReinvocation = Reinvocation<usize>;

/// Calls the matching webhooks and applies their patches.
///
/// # Errors
///
/// The first rejection or failure.
pub(crate) async fn mutate(
    webhooks: &[AdmissionWebhook],
    request: &Request<'_>,
    object: &mut Option<Value>,
    old: Option<&Value>,
    round: &mut WebhookReinvocation,
) -> Result<Mutated, Status> {
    let mut mutated = Mutated::Unchanged;
    if request.is_exempt() {
        return Ok(mutated);
    }
    for (index, webhook) in webhooks.iter().enumerate() {
        if !round.is_due(&index) {
            continue;
        }
        let objects = Objects { object: object.as_ref(), old };
        let Some(resource) = webhook.matches(request, objects).await? else { continue };
        let response = webhook.invoke(request, &resource, objects, true).await?;
        let suffix = format!("round_{}_index_{index}", u8::from(round.is_second()));
        if response.is_none() {
            let key = format!("failed-open.mutation.webhook.admission.k8s.io/{suffix}");
            request.annotate(key, webhook.name.clone());
        }
        let mut changed = None;
        if let Some(patch) = response.and_then(|response| response.patch) {
            changed = patched(webhook, request, &resource, object.as_ref(), &patch).await?;
        }
        note(webhook, request, &suffix, changed.is_some());
        if changed.is_some() {
            *object = changed;
            mutated = Mutated::Changed;
            round.reinvoke_previous();
        }
        if webhook.reinvoked {
            round.note(index);
        }
    }
    round.leave(object.as_ref());
    Ok(mutated)
}

/// Adds an audit annotation: which webhook was called, and whether it mutated the object.
fn note(webhook: &AdmissionWebhook, request: &Request<'_>, suffix: &str, mutated: bool) {
    let annotation = json!({ "configuration": webhook.configuration, "webhook": webhook.name,
        "mutated": mutated });
    let text = String::from_utf8_lossy(&text::to_vec(&annotation)).into_owned();
    request.annotate(format!("mutation.webhook.admission.k8s.io/{suffix}"), text);
}

/// The patched object; `None` if it is unchanged.
async fn patched(
    webhook: &AdmissionWebhook,
    request: &Request<'_>,
    resource: &Resource,
    object: Option<&Value>,
    patch: &[u8],
) -> Result<Option<Value>, Status> {
    let failed = |why: String| Status::internal_error(&why);
    let operations = super::review::fields::operations(patch).map_err(failed)?;
    if operations.is_empty() {
        return Ok(None);
    }
    let Some(object) = object else { return Err(webhook.no_object_error()) };
    let before = request.converted(object, request.resource, resource).await.map_err(failed)?;
    let after = patch::json_patch(before.clone(), api::decode::Tree::List(operations));
    let after = after.map_err(|error| failed(error.to_string()))?.value;
    let (after, _) = change::read(request, resource, after).map_err(failed)?;
    change::to_request_version(request, resource, object, &before, after).await.map_err(failed)
}
