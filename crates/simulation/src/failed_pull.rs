//! The state `image-error`: a container waits with `ErrImagePull`, and then with
//! `ImagePullBackOff`.

use api::json::Fields;
use serde_json::{Value, json};

use crate::kubelet::CONTAINER_LISTS;
use crate::state::{PodOutcome, State};
use crate::{Millis, ReconcilePass, conditions, time};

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

/// Whether the simulation has made the container with this status wait for its image. Early
/// versions of this server gave no cause in the message.
pub(crate) fn is_simulated(container: &Value) -> bool {
    let image = container.text("image");
    let message = container["state"]["waiting"].text("message");
    message.ends_with(&error(image)) || message == format!("Back-off pulling image {image:?}")
}

/// The state of a container whose image cannot be pulled, given its `old` status. A `reason` other
/// than the usual one is final.
pub(crate) fn state(image: &str, reason: Option<&str>, old: &Value) -> Value {
    if let Some(reason) = reason.filter(|reason| *reason != FAILED) {
        return json!({ "waiting": { "reason": reason, "message": error(image) } });
    }
    if old["image"] == image && old["state"]["waiting"]["reason"] == BACKING_OFF {
        return old["state"].clone();
    }
    json!({ "waiting": { "reason": FAILED, "message": error(image) } })
}

/// Moves containers from `ErrImagePull` to `ImagePullBackOff` once enough time has passed.
pub(crate) fn back_off(
    pass: &mut ReconcilePass<'_>,
    status: &mut Value,
    outcome: Option<&PodOutcome>,
) {
    let stored = pass.object.status();
    for (_, list) in CONTAINER_LISTS {
        let containers = status.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for (container, old) in containers.zip(stored.items(list)) {
            if has_simulated_pull_error(old)
                && has_simulated_pull_error(container)
                && is_back_off_due(pass, outcome)
            {
                let image = container.text("image");
                let message =
                    format!("Back-off pulling image {image:?}: {FAILED}: {}", error(image));
                container.set(
                    "state",
                    json!({ "waiting": { "reason": BACKING_OFF, "message": message } }),
                );
            }
        }
    }
}

/// Whether the container has the simulated `ErrImagePull` state. The message must match too, so
/// that a status written by a test is left alone.
fn has_simulated_pull_error(container: &Value) -> bool {
    let waiting = &container["state"]["waiting"];
    waiting["reason"] == FAILED && waiting["message"] == error(container.text("image"))
}

fn is_back_off_due(pass: &mut ReconcilePass<'_>, outcome: Option<&PodOutcome>) -> bool {
    let duration = match outcome {
        // If `image-error` is set to last only briefly, leave half of that time for
        // `ImagePullBackOff`.
        Some(PodOutcome { first: State::ImageError(_), then: Some((lasts, _)), .. }) => {
            ERR_IMAGE_PULL_DURATION.min(lasts / 2)
        }
        _ => ERR_IMAGE_PULL_DURATION,
    };
    let unready = conditions::find(pass.object.status(), "ContainersReady");
    time::parse(&unready["lastTransitionTime"]).is_none_or(|since| pass.has_waited(since, duration))
}
