//! The IDs of simulated containers: `simulated://POD_UID-HASH[-broken-probe][SUFFIX]`.
//!
//! The hash is of the container's name and image; up to version 0.1.10 it was of the name alone.
//! Rules are read only when a pod starts or gets a new image, so the suffix keeps their result
//! across a restart of the server.

use api::json::Fields;
use serde_json::Value;

use crate::cluster::object::{Object, digest};
use crate::steering::state::{Outcome, PodOutcome, State};

const SCHEME: &str = "simulated://";
/// Marks a container that is held unready for its probe's port. A container that has run without
/// this mark, such as one from a dump, is spared.
pub(crate) const BROKEN_PROBE: &str = "-broken-probe";
const STATE: &str = "-state-";
const EXIT: &str = "-exit-";
const SEPARATOR: &str = "+";

/// The ID, without a suffix, of a container that starts with this image.
pub(crate) fn new(pod: &Object, name: &str, image: &str) -> String {
    format!("{SCHEME}{}-{}", pod.uid(), digest(&format!("{name} {image}")))
}

/// Whether the container's status has an ID from the simulation.
pub(crate) fn is_simulated(status: &Value) -> bool {
    status.text("containerID").starts_with(SCHEME)
}

/// The ID in a container's status without its suffix, if the simulation chose it for this pod.
pub(crate) fn in_status<'a>(pod: &Object, status: &'a Value) -> Option<&'a str> {
    let id = status.text("containerID");
    let is_own = id.strip_prefix(SCHEME).is_some_and(|rest| rest.starts_with(pod.uid()));
    let end = [BROKEN_PROBE, STATE, EXIT].into_iter().find_map(|mark| id.find(mark));
    is_own.then(|| &id[..end.unwrap_or(id.len())])
}

/// The ID, without a suffix, of the container with this `old` status once it has `image`.
pub(crate) fn for_image(pod: &Object, name: &str, image: &str, old: &Value) -> String {
    let kept = in_status(pod, old).filter(|_| old["image"] == image);
    kept.map_or_else(|| new(pod, name, image), str::to_owned)
}

/// Encodes an outcome.
pub(crate) fn suffix(outcome: &PodOutcome) -> String {
    if let [only @ Outcome { first: State::Exit(code, None), container: None, .. }] = &outcome.0[..]
        && only.is_constant()
    {
        return format!("{EXIT}{code}");
    }
    let each: Vec<_> = outcome.0.iter().map(Outcome::to_string).collect();
    format!("{STATE}{}", each.join(SEPARATOR)).replace(' ', "_")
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
    let Some((_, text)) = id.split_once(STATE) else {
        let code = id.split_once(EXIT)?.1.parse().ok()?;
        return Some(Outcome::from(State::Exit(code, None)).into());
    };
    let each = text.split(SEPARATOR).map(|it| it.replace('_', " ").parse().ok());
    each.collect::<Option<_>>().map(PodOutcome)
}
