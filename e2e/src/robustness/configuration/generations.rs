//! Changes rules, probes them, and checks that no replica enforces an outdated generation.
//! `rules.rs` explains generations, marks and copies.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

use super::rules::{ProbeSign, Rule, RuleCopy};
use super::{PATCHED, USERS, wait_on_all_replicas};
use crate::case::Call;
use crate::clock::now;
use crate::error::Error;
use crate::harness::{items, parse};
use crate::rng::SeededRng;
use crate::robustness::control::{SuspectWait, WaitAllowance};
use crate::robustness::data::{GROUP, Kind};
use crate::robustness::findings::Property;
use crate::robustness::session::{PATIENCE, Session, apply, path_of};
use crate::robustness::stage::Shared;
use crate::robustness::tally::Count;

/// The first generation. It is in force before any client starts, so a probe with this mark must
/// always find it reached.
const FIRST: u64 = 1;
/// The time within which a change must be in force.
const IN_FORCE_WITHIN: WaitAllowance = WaitAllowance { fixed: Duration::from_secs(3), work: 300 };
/// Longer than `IN_FORCE_WITHIN`, because on etcd another replica takes over the controllers of
/// a killed replica only when the killed replica's Lease expires.
const IN_FORCE_AFTER_TAKEOVER_WITHIN: WaitAllowance =
    WaitAllowance { fixed: Duration::from_secs(30), ..IN_FORCE_WITHIN };
/// The time within which a call to a healthy webhook must finish.
const WEBHOOK_CALL: WaitAllowance = WaitAllowance { fixed: Duration::from_millis(500), work: 10 };
/// The choices for how many generations are written in a row, before any is probed.
const BURSTS: [u64; 4] = [1, 1, 2, 5];
const PROBE_BYTES: [usize; 8] = [100, 100, 100, 100, 5_000, 50_000, 50_000, 500_000];

#[derive(Debug, Default, Clone)]
struct RuleProgress {
    /// The last generation that was sent.
    sent: u64,
    /// For each replica, the newest generation that a probe has found in force.
    shown: BTreeMap<usize, u64>,
    uid: String,
}

/// The progress of each copy of each rule.
#[derive(Debug, Default)]
pub(in crate::robustness) struct Generations(Mutex<BTreeMap<RuleCopy, RuleProgress>>);

impl Generations {
    fn with<T>(&self, instance: RuleCopy, work: impl FnOnce(&mut RuleProgress) -> T) -> T {
        work(self.0.lock().entry(instance).or_default())
    }

    fn shown(&self, instance: RuleCopy, replica: usize) -> u64 {
        self.with(instance, |it| it.shown.get(&replica).copied().unwrap_or(FIRST))
    }

    /// The oldest generation that a replica may still enforce. Copy 1 is written after copy 0, so
    /// a generation that was seen in copy 1 must be in force in copy 0 too. That does not hold for
    /// rules that need a controller.
    fn due(&self, instance: RuleCopy, replica: usize) -> u64 {
        let later =
            if instance.rule.needs_controller() { instance } else { copies(instance.rule)[1] };
        self.shown(instance, replica).max(self.shown(later, replica))
    }

    /// The newest generation of the Widget CRD that probes have found in force on all replicas.
    pub(in crate::robustness) fn schema(&self, shared: &Shared) -> u64 {
        let shown = |replica| self.shown(RuleCopy { rule: Rule::Schema, copy: 0 }, replica);
        (0..shared.scenario.setup.replicas()).map(shown).min().unwrap_or(FIRST)
    }
}

fn copies(rule: Rule) -> [RuleCopy; 2] {
    [0, 1].map(|copy| RuleCopy { rule, copy })
}

/// Creates the first generation of a rule, and waits until it is in force.
pub(super) fn install(shared: &Shared, rule: Rule) -> Result<(), Error> {
    let mut admin = Session::admin(shared);
    for instance in copies(rule) {
        let mut uid = String::new();
        for manifest in instance.manifests(shared, FIRST) {
            let stored = admin.insist(&apply(&manifest), &[200, 201])?.json();
            stored["metadata"]["uid"].as_str().unwrap_or_default().clone_into(&mut uid);
        }

        wait_on_all_replicas(shared, &instance.name(), |session| {
            [(FIRST, true), (FIRST + 1, false)].into_iter().all(|(mark, is_reached)| {
                let probe = instance.probe(mark, 0, false);
                let Ok(response) = session.send(&probe.call, &[200, 201, 403, 404, 422]) else {
                    return false;
                };
                remove(session, &response.body);
                (is_reached || response.head.status < 300)
                    && probe.is_reached(&response, &uid) == is_reached
            })
        })?;
        shared.generations.with(instance, |it| {
            it.sent = FIRST;
            it.uid = uid;
        });
    }
    Ok(())
}

/// Writes the next generations of both copies, and probes until all replicas enforce the newest.
pub(in crate::robustness) fn change(shared: &Shared, rule: Rule, rng: &mut SeededRng) {
    let replicas = shared.scenario.setup.replicas();
    let [first, second] = copies(rule);
    let previous = shared.generations.with(first, |it| it.sent);
    let generation = previous + rng.pick(&BURSTS);
    let mut admin = Session::admin(shared);
    let epoch = shared.addresses.epoch();
    admin.move_to(rng.index(replicas));

    for (instance, generation) in
        (previous + 1..=generation).flat_map(|it| [(first, it), (second, it)])
    {
        shared.generations.with(instance, |it| it.sent = generation);
        for call in instance.change(shared, generation) {
            // A deletion gets a 404 if it is repeated after a failure.
            let expected = if call.method == "DELETE" { [200, 404] } else { [200, 201] };
            if let Err(why) = admin.insist(&call, &expected) {
                return shared.report(Property::Responds, instance.name(), why);
            }
        }
    }
    shared.tally.add(Count::Changes, 1);

    let begin = now();
    let mut waited = Duration::ZERO;
    let order = (0..replicas).flat_map(|replica| [(replica, second), (replica, first)]);
    for (replica, instance) in order {
        let mut session = Session::new(shared, rng.pick::<&str>(&USERS), replica);
        while shared.generations.shown(instance, replica) < generation {
            let sent = begin.elapsed();
            let variant = rule == Rule::Schema && rng.percent(50);
            if sent > PATIENCE {
                let example = format!("generation {generation} never shows");
                return shared.report(Property::InForce, instance.name(), example);
            }
            // The delay lasts until the sending of the last probe that met an older generation.
            // Time that a probe spends waiting in the server does not count.
            if probe(&mut session, instance, generation, 100, variant) == Some(false) {
                waited = sent;
                std::thread::sleep((sent / 4).min(Duration::from_millis(200)));
            }
        }
    }

    if !shared.addresses.has_failed_since(epoch) {
        let may_move = rule.needs_controller() && shared.scenario.setup.is_on_etcd();
        shared.suspects.lock().push(SuspectWait {
            property: Property::InForce,
            subject: format!("{rule:?}"),
            example: format!("generation {generation} was not in force after {waited:.2?}"),
            begin,
            waited,
            allowance: if may_move { IN_FORCE_AFTER_TAKEOVER_WITHIN } else { IN_FORCE_WITHIN },
        });
    }
}

/// Probes a random generation: the first, the oldest allowed, the newest, or the next, unsent one.
pub(in crate::robustness) fn probe_any(session: &mut Session<'_>, rule: Rule, rng: &mut SeededRng) {
    let instance = *rng.pick(&copies(rule));
    let generations = &session.shared.generations;
    let due = generations.due(instance, session.replica);
    let sent = generations.with(instance, |it| it.sent);
    let mark = *rng.pick(&[FIRST, FIRST, due, due, sent, sent + 1]);
    // A large object could by itself use up the short timeout of the optional webhook.
    let sizes = &PROBE_BYTES[..PROBE_BYTES.len() - usize::from(rule == Rule::OptionalWebhook)];
    probe(session, instance, mark, *rng.pick(sizes), rng.percent(25));
}

/// Returns whether the replica has reached the generation `mark`, or `None` if the probe failed.
/// Reports a replica that enforces an outdated generation, or one that was never sent.
fn probe(
    session: &mut Session<'_>,
    instance: RuleCopy,
    mark: u64,
    bytes: usize,
    variant: bool,
) -> Option<bool> {
    let shared = session.shared;
    let replica = session.replica;
    let probe = instance.probe(mark, bytes, variant);
    let due = shared.generations.due(instance, replica);

    let begin = now();
    let denial = if let ProbeSign::Denied(status) = probe.sign { status } else { 200 };
    let response = session.send(&probe.call, &[200, 201, 409, denial]).ok()?;
    let took = begin.elapsed();
    let status = response.head.status;
    let name = instance.name();
    if status == 409 {
        return None;
    }

    shared.tally.add(Count::Probes, 1);
    let RuleProgress { sent, uid, .. } = shared.generations.with(instance, |it| it.clone());
    let is_reached = probe.is_reached(&response, &uid);
    let request = session.describe(&probe.call);
    let example =
        format!("{request}, with mark {mark} and {bytes} bytes: {status} after {took:.2?}");

    if is_reached && mark > sent {
        let body = response.text();
        shared.report(Property::InForce, name, format!("{example}, in generation {sent}: {body}"));
    } else if is_reached {
        shared.generations.with(instance, |it| {
            let shown = it.shown.entry(replica).or_default();
            *shown = mark.max(*shown);
        });
    } else if mark <= due {
        let is_always_denied = mark == FIRST && denial != 200;
        let property = if is_always_denied { Property::Denied } else { Property::InForce };
        let example = format!("{example}, not {:?}, though generation {due} had shown", probe.sign);
        let waited = Duration::from_secs(shared.scenario.configuration.webhook_timeout_seconds);
        if instance.rule == Rule::OptionalWebhook && took >= waited {
            // The webhook call may have timed out. It can have begun at any time during the
            // request, so assume the middle.
            let subject = name;
            let begin = begin + (took - waited) / 2;
            let allowance = WEBHOOK_CALL;
            let suspect = SuspectWait { property, subject, example, begin, waited, allowance };
            shared.suspects.lock().push(suspect);
        } else {
            shared.report(property, name, example);
        }
    }

    if status < 300 {
        let kind = if instance.rule == Rule::Schema { Kind::Widget } else { Kind::ConfigMap };
        shared.note_written(kind, bytes);
        remove(session, &response.body);
    }
    Some(is_reached)
}

/// Deletes the object in a response, if it has one that was stored.
fn remove(session: &mut Session<'_>, response: &[u8]) {
    let object = parse(response);
    let name = object["metadata"]["name"].as_str();
    if name.is_some_and(|name| name != PATCHED) && object["kind"] != "PersistentVolumeClaim" {
        let _reported = session.insist(&Call::of("DELETE", path_of(&object)), &[200, 404]);
    }
}

/// Reports stored objects that every generation denies. This also finds an object that was stored
/// although its client got an error.
pub(in crate::robustness) fn check_denied(shared: &Shared) -> Result<(), Error> {
    let mut admin = Session::admin(shared);
    let optional = copies(Rule::OptionalWebhook).map(RuleCopy::name);
    let selector =
        format!("labelSelector=mark%3D{FIRST},rule!%3D{},rule!%3D{}", optional[0], optional[1]);
    let custom = ["widgets", "gadgets"].map(|resource| format!("/apis/{GROUP}/v1/{resource}"));
    for path in custom.into_iter().chain(["/api/v1/configmaps".to_owned()]) {
        let list = admin.insist(&Call::get(format!("{path}?{selector}")), &[200, 404])?.json();
        for object in items(&list["items"]) {
            shared.report(Property::Denied, &path, &object["metadata"]);
        }
    }
    Ok(())
}
