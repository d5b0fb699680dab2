//! Webhooks that change objects, one after the other.

use api::status::Status;
use registry::admission::Mutated;
use serde_json::{Value, json};

use super::change;
use super::hook::Hook;
use super::request::{Objects, Request};
use super::round::Round;
use codec::json as text;
use registry::resources::Resource;

/// The rounds of webhooks, which are told apart by their places.
pub(crate) type HookRound = Round<usize>;

/// Has webhooks change an object.
///
/// # Errors
///
/// The first refusal or failure.
pub(crate) async fn mutate(
    hooks: &[Hook],
    request: &Request<'_>,
    object: &mut Option<Value>,
    old: Option<&Value>,
    round: &mut HookRound,
) -> Result<Mutated, Status> {
    let mut mutated = Mutated::Unchanged;
    if request.is_exempt() {
        return Ok(mutated);
    }
    for (index, hook) in hooks.iter().enumerate() {
        if !round.is_due(&index) {
            continue;
        }
        let objects = Objects { object: object.as_ref(), old };
        let Some(resource) = hook.concerns(request, objects).await? else { continue };
        let answer = hook.ask(request, &resource, objects, true).await?;
        let place = format!("round_{}_index_{index}", u8::from(round.is_second()));
        if answer.is_none() {
            let key = format!("failed-open.mutation.webhook.admission.k8s.io/{place}");
            request.annotate(key, hook.name.clone());
        }
        let mut changed = None;
        if let Some(patch) = answer.and_then(|answer| answer.patch) {
            changed = patched(hook, request, &resource, object.as_ref(), &patch).await?;
        }
        note(hook, request, &place, changed.is_some());
        if changed.is_some() {
            *object = changed;
            mutated = Mutated::Changed;
            round.require_others();
        }
        if hook.reinvoked {
            round.note(index);
        }
    }
    round.leave(object.as_ref());
    Ok(mutated)
}

/// Notes in the audit log who was asked, and whether they changed something.
fn note(hook: &Hook, request: &Request<'_>, place: &str, mutated: bool) {
    let asked = json!({ "configuration": hook.configuration, "webhook": hook.name,
        "mutated": mutated });
    let text = String::from_utf8_lossy(&text::to_vec(&asked)).into_owned();
    request.annotate(format!("mutation.webhook.admission.k8s.io/{place}"), text);
}

/// What a patch makes of an object; `None` if it changes nothing.
async fn patched(
    hook: &Hook,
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
    let Some(object) = object else { return Err(hook.nothing_to_change()) };
    let before = request.converted(object, request.resource, resource).await.map_err(failed)?;
    let after = patch::json_patch(before.clone(), api::decode::Tree::List(operations));
    let after = after.map_err(|error| failed(error.to_string()))?.value;
    let (after, _) = change::read(request, resource, after).map_err(failed)?;
    change::taken(request, resource, object, &before, after).await.map_err(failed)
}
