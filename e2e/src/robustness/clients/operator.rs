//! A client that acts like an operator: it creates a family of objects with ownerReferences and
//! finalizers, and then deletes them.

use serde_json::{Value, json};

use crate::case::Call;
use crate::error::Error;
use crate::harness::{JSON_PATCH, items};
use crate::rng::SeededRng;
use crate::robustness::configuration::OPERATED;
use crate::robustness::data::{Collection, Kind};
use crate::robustness::findings::Property;
use crate::robustness::session::{Session, apply, merge_patch, path_of, post};
use crate::robustness::tally::Count;

const MEMBERS: usize = 8;
const KINDS: [Kind; 4] = [Kind::ConfigMap, Kind::Secret, Kind::Deployment, Kind::Widget];
const OWNERS: [usize; 4] = [0, 1, 1, 2];
const FINALIZER: &str = "example.com/operator";
const FINALIZER_PERCENT: u64 = 35;
/// An upper bound on the writes of the operator and the garbage collector to one member.
const WRITES_PER_MEMBER: usize = 8;

struct Member {
    path: String,
    /// The ownerReference with which a dependent refers to this member.
    reference: Value,
    /// The uids of its owners, which are earlier members.
    owners: Vec<Value>,
    has_status: bool,
    /// Whether the member has the operator's finalizer, and no request to remove it has been sent.
    is_held: bool,
    must_go: bool,
}

/// Creates a family, and deletes its members one by one. After each DELETE, waits until exactly the
/// right members are gone.
pub(super) fn operate(session: &mut Session<'_>, rng: &mut SeededRng) -> Result<(), Error> {
    let shared = session.shared;
    let mut family = Vec::new();
    let collects_garbage = shared.scenario.setup.collects_garbage;
    let policies: &[_] =
        if collects_garbage { &["Background", "Foreground", "Orphan"] } else { &["Background"] };
    shared.note_small_writes(MEMBERS * WRITES_PER_MEMBER, 0);

    for _ in 0..MEMBERS {
        family.push(Member::create(session, &family, rng)?);
    }

    while !family.is_empty() {
        // Pick from the first half, because earlier members have more dependents.
        let at = rng.index(family.len().div_ceil(2));
        let policy = *rng.pick(policies);
        let delete = Call::of("DELETE", format!("{}?propagationPolicy={policy}", family[at].path));
        session.insist(&delete, &[200, 202, 404])?;
        family[at].must_go = true;
        if collects_garbage {
            propagate(&mut family, policy == "Orphan");
        }

        // An outer `Err` is retried, and an inner `Err` is final.
        let settled = shared.retry(|| {
            let pending = family.iter_mut().filter_map(|it| it.reconcile(session).transpose());
            match pending.collect::<Result<Vec<_>, _>>() {
                Ok(pending) if !pending.is_empty() => Err(pending.join("; ")),
                outcome => Ok(outcome),
            }
        });
        if let Err(why) | Ok(Err(why)) = settled {
            shared.report(
                Property::Deleted,
                policy,
                format!("after DELETE {}: {why}", delete.path),
            );
            break;
        }

        family.retain(|it| !it.must_go);
        shared.tally.add(Count::Cascades, 1);
    }
    Ok(())
}

/// Models the garbage collector: a member loses its references to deleted owners. Unless `orphans`
/// is set, it is deleted with its last owner.
fn propagate(family: &mut [Member], orphans: bool) {
    let mut going = Vec::new();
    for member in family {
        let was_owned = !member.owners.is_empty();
        member.owners.retain(|uid| !going.contains(uid));
        member.must_go |= was_owned && member.owners.is_empty() && !orphans;
        if member.must_go {
            going.push(member.reference["uid"].clone());
        }
    }
}

impl Member {
    fn create(
        session: &mut Session<'_>,
        earlier: &[Self],
        rng: &mut SeededRng,
    ) -> Result<Self, Error> {
        let kind = *rng.pick(&KINDS);
        let name = format!("member-{}", rng.below(u64::MAX));
        let version = *rng.pick(kind.api_versions());
        let is_held = rng.percent(FINALIZER_PERCENT);
        let count = earlier.len().min(*rng.pick(&OWNERS));
        let mut owners: Vec<_> = (0..count).map(|_| &rng.pick(earlier).reference).collect();
        owners.dedup();

        let mut object = Collection::new(0, kind, 0, 0).skeleton(version, &name);
        object["metadata"] = json!({
            "name": name, "namespace": OPERATED, "ownerReferences": owners,
            "finalizers": is_held.then_some(FINALIZER).as_slice(),
        });
        let stored = session.insist(&apply(&object), &[200, 201])?.json();

        let reference = json!({
            "apiVersion": version, "kind": object["kind"], "name": name,
            "uid": stored["metadata"]["uid"], "blockOwnerDeletion": rng.pick(&[false, true]),
        });
        let owners = owners.iter().map(|it| it["uid"].clone()).collect();
        let has_status = matches!(kind, Kind::Deployment | Kind::Widget);
        Ok(Self { path: path_of(&object), reference, owners, has_status, is_held, must_go: false })
    }

    /// Removes the operator's finalizer if the member is being deleted. Returns a description of
    /// what has yet to happen, if anything. Fails if the member was wrongly deleted or released.
    fn reconcile(&mut self, session: &mut Session<'_>) -> Result<Option<String>, String> {
        let mut send = |call: Call, expected: &[u16]| {
            session.insist(&call, expected).map_err(|why| why.to_string())
        };

        let path = &self.path;
        let response = send(Call::get(&self.path), &[200, 404])?;
        let metadata = &response.json()["metadata"];
        let is_gone = response.head.status == 404;
        let is_going = metadata["deletionTimestamp"].is_string();
        let finalizers = &metadata["finalizers"];
        let owners = &metadata["ownerReferences"];
        let own = items(finalizers).iter().position(|it| it == FINALIZER);

        if (is_gone || is_going) && !self.must_go {
            return Err(format!("{path} was deleted too"));
        }
        if self.is_held && own.is_none() {
            return Err(format!("{path} was not held by its finalizer"));
        }

        if is_going && let Some(at) = own {
            if self.has_status && self.is_held {
                let status = json!({ "status": { "observedGeneration": metadata["generation"] } });
                send(merge_patch(format!("{path}/status"), &status), &[200])?;
            }
            let place = format!("/metadata/finalizers/{at}");
            let release = json!([
                { "op": "test", "path": place, "value": FINALIZER }, { "op": "remove", "path": place },
            ]);
            self.is_held = false;
            send(Call::patch(path, JSON_PATCH, &release), &[200, 404, 409, 422])?;
        }

        let has_its_owners = items(owners).iter().map(|it| &it["uid"]).eq(&self.owners);
        let is_settled = if self.must_go { is_gone } else { has_its_owners };
        Ok((!is_settled)
            .then(|| format!("{path} stays, with {finalizers} and the owners {owners}")))
    }
}

/// Sends a write that must be rejected, like that of an operator with an invalid manifest, a
/// missing CRD or a missing permission.
pub(super) fn be_rejected(session: &mut Session<'_>, rng: &mut SeededRng) {
    let rejections = [
        (format!("/api/v1/namespaces/{OPERATED}/configmaps"), 422),
        (format!("/apis/apps/v1/namespaces/{OPERATED}/absents"), 404),
        ("/api/v1/namespaces/default/configmaps".to_owned(), 403),
        ("/api/v1/nodes".to_owned(), 403),
    ];
    let (path, status) = rng.pick(&rejections);
    let _reported = session.send(&post(path, &json!({ "metadata": { "name": "_" } })), &[*status]);
}
