//! The state `image-error`: a container waits with `ErrImagePull`, and then with
//! `ImagePullBackOff`.

use api::json::Fields;
use serde_json::{Value, json};

use crate::kubelet::CONTAINER_LISTS;
use crate::kubelet::container_id;
use crate::kubelet::container_stage::MISTAKE_EVENTS_MAX;
use crate::reconcile::conditions;
use crate::steering::state::{Outcome, PodOutcome, State};
use crate::{Millis, ReconcilePass, time};

const FAILED: &str = "ErrImagePull";
const BACKING_OFF: &str = "ImagePullBackOff";
/// How long a container stays in `ErrImagePull`. It is long enough for polling clients to see the
/// state. The actual time can be up to a second shorter, because timestamps are rounded down.
const ERR_IMAGE_PULL_DURATION: Millis = 3000;

/// The error message of a failed image pull, worded as containerd words it.
pub(crate) fn error(image: &str) -> String {
    format!(
        "rpc error: code = NotFound desc = failed to pull and unpack image \"{image:.500}\": \
         failed to resolve reference \"{image:.500}\": {image:.500}: not found"
    )
}

/// The image that the simulation has made the container with this status wait for. Early versions
/// of this server gave no cause in the message.
pub(crate) fn awaited_image(container: &Value) -> Option<&str> {
    let reported = container.text("image");
    let message = container["state"].get("waiting")?.text("message");
    if message.ends_with(&error(reported))
        || message == format!("Back-off pulling image {reported:?}")
    {
        return Some(reported);
    }

    // The status of a container that has run names its old image.
    let (_, image) = message.strip_suffix(": not found")?.rsplit_once("\": ")?;
    container_id::is_simulated(container).then_some(image)
}

/// The state of a container whose image cannot be pulled, given its `old` status. A `reason` other
/// than the usual one is final.
pub(crate) fn state(image: &str, reason: Option<&str>, old: &Value) -> Value {
    if let Some(reason) = reason.filter(|reason| *reason != FAILED) {
        return json!({ "waiting": { "reason": reason, "message": error(image) } });
    }
    if old["state"]["waiting"]["reason"] == BACKING_OFF {
        return old["state"].clone();
    }
    json!({ "waiting": { "reason": FAILED, "message": error(image) } })
}

/// Records the kubelet's events about a pull that has failed with this `reason`, or the usual one.
pub(crate) fn warn(pass: &mut ReconcilePass<'_>, container: &Value, reason: Option<&str>) {
    let [name, image] = ["name", "image"].map(|field| container.text(field));
    let why = "the simulated state is image-error";
    let message = format!("Failed to pull image {image:?}: {}; {why}", error(image));
    pass.warn_about_container(name, "Failed", message);
    pass.warn_about_container(name, "Failed", format!("Error: {}", reason.unwrap_or(FAILED)));
}

/// Adds the Normal event of a container that has just begun to fail its pull, or to back off.
pub(crate) fn add_events(pass: &mut ReconcilePass<'_>, old: &Value, new: &Value) {
    let Some(image) = awaited_image(new).filter(|_| new["state"] != old["state"]) else { return };
    let (reason, doing) = match new["state"]["waiting"].text("reason") {
        FAILED => ("Pulling", "Pulling"),
        BACKING_OFF => ("BackOff", "Back-off pulling"),
        _ => return,
    };
    pass.container_event_once(new.text("name"), reason, format!("{doing} image \"{image:.500}\""));
}

/// Moves containers from `ErrImagePull` to `ImagePullBackOff` once enough time has passed.
pub(crate) fn back_off(
    pass: &mut ReconcilePass<'_>,
    status: &mut Value,
    outcome: Option<&PodOutcome>,
) {
    let stored = pass.object.status();
    let mut backed_off = Vec::new();
    for (_, list) in CONTAINER_LISTS {
        let containers = status.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for (container, old) in containers.zip(stored.items(list)) {
            if image_in_pull_error(old).is_some()
                && let Some(image) = image_in_pull_error(container)
                && is_back_off_due(pass, outcome)
            {
                let message =
                    format!("Back-off pulling image {image:?}: {FAILED}: {}", error(image));
                container.set(
                    "state",
                    json!({ "waiting": { "reason": BACKING_OFF, "message": message } }),
                );
                backed_off.push(old.text("name"));
            }
        }
    }

    for name in backed_off.into_iter().take(MISTAKE_EVENTS_MAX) {
        pass.warn_about_container(name, "Failed", format!("Error: {BACKING_OFF}"));
    }
}

/// The image of a container in the simulated `ErrImagePull` state. The message must match too, so
/// that a status written by a test is left alone.
fn image_in_pull_error(container: &Value) -> Option<&str> {
    awaited_image(container).filter(|_| container["state"]["waiting"]["reason"] == FAILED)
}

fn is_back_off_due(pass: &mut ReconcilePass<'_>, outcome: Option<&PodOutcome>) -> bool {
    // If `image-error` is set to last only briefly, leave half of that time for `ImagePullBackOff`.
    let halves = outcome.into_iter().flat_map(|it| &it.0).filter_map(|outcome| match outcome {
        Outcome { first: State::ImageError(_), then: Some((lasts, _)), .. } => Some(lasts / 2),
        _ => None,
    });
    let duration = halves.fold(ERR_IMAGE_PULL_DURATION, Millis::min);
    let unready = conditions::find(pass.object.status(), "ContainersReady");
    time::parse(&unready["lastTransitionTime"]).is_none_or(|since| pass.has_waited(since, duration))
}
