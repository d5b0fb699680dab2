//! Races as in leader election: candidates write one object at the same moment, each with the
//! precondition that the object is unchanged. Exactly one must succeed.

use std::sync::Barrier;

use serde_json::{Value, json};

use crate::case::Call;
use crate::error::Error;
use crate::harness::{JSON_PATCH, STRATEGIC_PATCH, all_at_once};
use crate::rng::SeededRng;
use crate::robustness::configuration::{LEASES, USERS};
use crate::robustness::data::revision;
use crate::robustness::findings::Property;
use crate::robustness::session::{
    RequestFailure, Session, apply, collection_of, merge_patch, path_of, post,
};
use crate::robustness::tally::Count;

const CANDIDATES: usize = 4;
/// How many times the candidates compete for one object.
const BALLOTS: usize = 8;
/// A larger object leaves more time between the server's check and its write.
const PADDING_BYTES: [usize; 2] = [0, 30_000];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConditionalWrite {
    Create,
    Update,
    Apply,
    MergePatch,
    StrategicPatch,
    JsonPatch,
    UpdateStatus,
    PatchStatus,
    UpdateScale,
    PatchScale,
    Delete,
    DeleteCollection,
}

impl ConditionalWrite {
    /// The conditional writes that suit an object. `stored` is null if the object does not exist.
    fn all_for(stored: &Value) -> Vec<Self> {
        let common = [Self::Update, Self::Apply, Self::MergePatch, Self::JsonPatch];
        let status = [Self::UpdateStatus, Self::PatchStatus];
        let scale = [Self::UpdateScale, Self::PatchScale];
        let strategic = [Self::StrategicPatch];
        let deletions = [Self::Delete, Self::DeleteCollection];
        match stored["kind"].as_str() {
            None => vec![Self::Create],
            // Pods are not deleted here, because deleting a Pod takes two writes.
            Some("Pod") => [&common[..], &strategic, &status].concat(),
            Some("Deployment") => [&common[..], &strategic, &status, &scale, &deletions].concat(),
            Some("Widget") => [&common[..], &status, &deletions].concat(),
            Some(_) => [&common[..], &strategic, &deletions].concat(),
        }
    }

    /// Builds the write. `number` is unique to the request, so that each write changes the object.
    fn request(self, manifest: &Value, stored: &Value, number: usize) -> Call {
        let path = path_of(manifest);
        let metadata = &stored["metadata"];
        let version = &metadata["resourceVersion"];
        let name = metadata["name"].as_str().unwrap_or_default();
        let labels = json!({ "holder": number.to_string() });

        let changed = |object: &Value| {
            let mut object = object.clone();
            object["metadata"]["resourceVersion"] = version.clone();
            object["metadata"]["labels"] = labels.clone();
            match self {
                // Without the UID, an apply after a deletion would create the object again.
                Self::Apply => object["metadata"]["uid"] = metadata["uid"].clone(),
                Self::UpdateStatus | Self::PatchStatus => {
                    object["status"]["conditions"] =
                        json!([{ "type": "Held", "status": "True", "message": labels["holder"] }]);
                }
                _ => {}
            }
            object
        };

        let scale = json!({
            "apiVersion": "autoscaling/v1", "kind": "Scale",
            "metadata": { "name": name, "resourceVersion": version }, "spec": { "replicas": number },
        });
        let operations = json!([
            { "op": "test", "path": "/metadata/resourceVersion", "value": version },
            { "op": "add", "path": "/metadata/labels", "value": labels },
        ]);
        let options = json!({ "preconditions": { "resourceVersion": version } });

        match self {
            Self::Create => post(collection_of(manifest), manifest),
            Self::Update => Call::json("PUT", path, &changed(stored)),
            Self::Apply => apply(&changed(manifest)),
            Self::MergePatch => merge_patch(path, &changed(&json!({}))),
            Self::StrategicPatch => Call::patch(path, STRATEGIC_PATCH, &changed(&json!({}))),
            Self::JsonPatch => Call::patch(path, JSON_PATCH, &operations),
            Self::UpdateStatus => Call::json("PUT", path + "/status", &changed(stored)),
            Self::PatchStatus => merge_patch(path + "/status", &changed(&json!({}))),
            Self::UpdateScale => Call::json("PUT", path + "/scale", &scale),
            Self::PatchScale => merge_patch(path + "/scale", &scale),
            Self::Delete => Call::json("DELETE", path, &options),
            Self::DeleteCollection => {
                let path =
                    format!("{}?fieldSelector=metadata.name%3D{name}", collection_of(manifest));
                Call::json("DELETE", path, &options)
            }
        }
    }
}

/// Lets the candidates compete for a new Lease, or for a new object with the kind and namespace of
/// a collection.
pub(super) fn elect(session: &mut Session<'_>, rng: &mut SeededRng) -> Result<(), Error> {
    let shared = session.shared;
    let name = format!("elected-{}", rng.below(u64::MAX));
    let collections = &shared.scenario.collections;
    let collection = collections.get(rng.index(collections.len() + 1));
    let mut manifest = match collection {
        Some(it) => it.skeleton(rng.pick::<&str>(it.kind.api_versions()), &name),
        None => json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": { "name": name, "namespace": LEASES },
        }),
    };
    let padding = *rng.pick(&PADDING_BYTES);
    manifest["metadata"]["annotations"] = json!({ "padding": "a".repeat(padding) });

    let user = *rng.pick(&USERS);
    let get = Call::get(path_of(&manifest));
    let mut candidates = [(); CANDIDATES]
        .map(|()| Session::new(shared, user, rng.index(shared.scenario.setup.replicas())));

    let mut stored = Value::Null;
    for ballot in 1..=BALLOTS {
        let verbs = ConditionalWrite::all_for(&stored);
        let start = Barrier::new(CANDIDATES);
        let numbered = candidates.iter_mut().zip(ballot * CANDIDATES..);
        let outcomes =
            all_at_once(numbered.map(|it| (it, *rng.pick(&verbs))), |((session, number), verb)| {
                let call = verb.request(&manifest, &stored, number);
                let conflict = if verb == ConditionalWrite::JsonPatch { 422 } else { 409 };
                start.wait();
                let response = session.send(&call, &[200, 201, 404, 409, conflict])?;
                Ok::<_, RequestFailure>((verb, response.head.status, revision(&response.json())))
            });

        shared.note_small_writes(1, padding);
        let Some(outcomes) = without_rejected(outcomes) else { break };
        let before = revision(&stored);
        let read = session.insist(&get, &[200, 404])?;
        stored = if read.head.status == 200 { read.json() } else { Value::Null };
        shared.tally.add(Count::Ballots, u64::from(outcomes.len() > 1));

        let is_right = if outcomes.is_empty() {
            revision(&stored) == before
        } else {
            has_one_winner(&outcomes, revision(&stored))
        };
        if !is_right {
            let example =
                format!("{} from {before:?} to {:?}: {outcomes:?}", get.path, revision(&stored));
            shared.report(Property::Conditional, &manifest["kind"], example);
        }
    }

    session.insist(&Call::of("DELETE", get.path), &[200, 404]).map(drop)
}

/// Leaves out the rejected writes, which must have no effect. Returns `None` if any other write
/// failed, because it may still take effect.
fn without_rejected<T>(outcomes: Vec<Result<T, RequestFailure>>) -> Option<Vec<T>> {
    outcomes
        .into_iter()
        .filter(|it| !matches!(it, Err(RequestFailure::Rejected)))
        .map(Result::ok)
        .collect()
}

/// Whether exactly one write succeeded, and is the stored one. Each outcome has the verb, and the
/// status code and revision of its response. `stored` is the object's revision afterwards.
fn has_one_winner(outcomes: &[(ConditionalWrite, u16, Option<u64>)], stored: Option<u64>) -> bool {
    // A DeleteCollection also succeeds if it deletes nothing, so its success does not show a win.
    let (of_collection, winners): (Vec<_>, Vec<_>) = outcomes
        .iter()
        .copied()
        .filter(|(_, status, _)| *status < 300)
        .partition(|(verb, ..)| *verb == ConditionalWrite::DeleteCollection);
    match winners[..] {
        [] => stored.is_none() && !of_collection.is_empty(),
        [(ConditionalWrite::Delete, ..)] => stored.is_none(),
        [(_, _, written)] => stored == written,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_race_is_judged_without_its_rejected_writes() {
        assert_eq!(
            without_rejected(vec![Ok(1), Err(RequestFailure::Rejected), Ok(2)]),
            Some(vec![1, 2])
        );
        assert_eq!(without_rejected(vec![Ok(1), Err(RequestFailure::Unknown)]), None);
    }

    #[test]
    fn only_one_write_may_succeed_and_it_must_be_the_stored_one() {
        let won = (ConditionalWrite::Update, 200, Some(2));
        let lost = (ConditionalWrite::Apply, 409, None);
        let deleted = (ConditionalWrite::Delete, 200, None);
        let swept = (ConditionalWrite::DeleteCollection, 200, None);
        assert!(has_one_winner(&[won, lost], Some(2)) && has_one_winner(&[deleted, swept], None));
        assert!(!has_one_winner(&[won, lost], Some(3)) && !has_one_winner(&[lost, lost], Some(1)));
        assert!(!has_one_winner(&[won, deleted], None) && !has_one_winner(&[won, swept], None));
    }
}
