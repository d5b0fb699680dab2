//! The IDs of simulated containers: `simulated://POD_UID-HASH[SUFFIX]`.
//!
//! The hash is of the container's name and image; up to version 0.1.10 it was of the name alone.
//! Rules are read only when a pod starts or gets a new image, so the suffix keeps their result
//! across a restart of the server.

use api::json::Fields;
use serde_json::Value;

use crate::object::{Object, digest};
use crate::state::{PodOutcome, State};

const SCHEME: &str = "simulated://";
const STATE: &str = "-state-";
const EXIT: &str = "-exit-";

/// The ID, without a suffix, of a container that starts with this image.
pub(crate) fn new(pod: &Object, name: &str, image: &str) -> String {
    format!("{SCHEME}{}-{}", pod.uid(), digest(&format!("{name} {image}")))
}

/// The ID in a container's status without its suffix, if the simulation chose it for this pod.
pub(crate) fn in_status<'a>(pod: &Object, status: &'a Value) -> Option<&'a str> {
    let id = status.text("containerID");
    let is_own = id.strip_prefix(SCHEME).is_some_and(|rest| rest.starts_with(pod.uid()));
    is_own.then(|| id.split_once(STATE).or_else(|| id.split_once(EXIT)).map_or(id, |it| it.0))
}

/// The ID of the container with this spec and `old` status.
pub(crate) fn with_suffix(pod: &Object, spec: &Value, old: &Value, suffix: &str) -> String {
    let kept = in_status(pod, old).map(str::to_owned);
    kept.unwrap_or_else(|| new(pod, spec.text("name"), spec.text("image"))) + suffix
}

/// Encodes an outcome. The suffix is empty if the status alone is enough to go on.
pub(crate) fn suffix(outcome: &PodOutcome) -> String {
    let is_plain = outcome.then.is_none() && outcome.stops_in == 0 && outcome.container.is_none();
    match outcome.first {
        State::Ready | State::Unready | State::ImageError(None) if is_plain => String::new(),
        State::Exit(code, None) if is_plain => format!("{EXIT}{code}"),
        _ => format!("{STATE}{outcome}").replace(' ', "_"),
    }
}

/// The outcome that the container IDs in a pod's status encode.
pub(crate) fn stored_outcome(status: &Value) -> Option<PodOutcome> {
    let regular = status.items("containerStatuses");
    // An ended container keeps its ID, so its suffix can be outdated.
    let live = regular
        .iter()
        .chain(status.items("initContainerStatuses"))
        .find(|it| it.has("containerID") && !it.member("state").has("terminated"));

    let id = live.or(regular.first())?.text("containerID");
    match id.split_once(STATE) {
        Some((_, text)) => text.replace('_', " ").parse().ok(),
        None => Some(State::Exit(id.split_once(EXIT)?.1.parse().ok()?, None).into()),
    }
}
