//! Finds the priority levels whose seats or queues change.

use std::collections::{BTreeMap, BTreeSet};

use apf::config::LevelKind;
use apf::seating::Allotment;
use serde::Serialize;

use super::Location;
use crate::Configuration;
use crate::amount::{Amount, SeatAmounts};

/// A priority level that is added, removed or changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LevelChange {
    /// The level's name.
    pub name: String,
    /// `None` if the level is added.
    pub old: Option<Capacity>,
    /// `None` if the level is removed.
    pub new: Option<Capacity>,
    /// The level's manifest, if it was edited. Seats also change with other levels' shares.
    #[serde(flatten)]
    pub location: Option<Location>,
    /// Whether the level is not edited, and its seats change by at most a tenth.
    #[serde(skip)]
    pub is_minor: bool,
    /// Why the change fails the report, if it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// The seats and queues of a priority level.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    /// The level's seats according to its shares.
    pub nominal: u64,
    /// The seats that remain after the level has lent all that it may.
    pub least: u64,
    /// The seats after it has borrowed all that it may; `None` without a borrowing limit.
    pub most: Option<u64>,
    /// The number of queues; 0 if the level does not queue.
    pub queues: u64,
    /// How many requests may wait in one queue.
    pub queue_length_limit: u64,
    /// How many of the queues one flow may use.
    pub hand_size: u64,
}

impl Capacity {
    fn of(level: &Allotment) -> Self {
        let has_borrowing_limit =
            matches!(level.spec.kind, LevelKind::Limited { borrowing_limit_percent: Some(_), .. });
        let queuing = level.spec.queuing();
        Self {
            nominal: level.limits.nominal,
            least: level.limits.min,
            most: has_borrowing_limit.then_some(level.limits.max),
            queues: queuing.map_or(0, |it| it.dealer.deck_size().into()),
            queue_length_limit: queuing.map_or(0, |it| it.queue_length_limit.into()),
            hand_size: queuing.map_or(0, |it| it.dealer.hand_size().into()),
        }
    }
}

/// A level before or after the change.
#[derive(Clone, Copy, Default)]
struct LevelState {
    capacity: Capacity,
    seats: SeatAmounts,
}

impl LevelState {
    fn all(configuration: &Configuration) -> BTreeMap<&String, Self> {
        let seats_per_share = configuration.seats_per_share();
        let states = configuration.seating.levels().iter().map(|(name, level)| {
            let seats = SeatAmounts::of(level, seats_per_share);
            (name, Self { capacity: Capacity::of(level), seats })
        });
        states.collect()
    }

    fn has_about_the_seats_of(self, new: Self) -> bool {
        let was = self.seats;
        let is = new.seats;
        let amounts = [(was.nominal, is.nominal), (was.least, is.least)];
        let mut amounts = amounts.into_iter().chain(was.most.zip(is.most));
        !amounts.any(|(was, is)| was.changes_by_over_a_tenth_to(is))
    }

    /// The amounts of which a protected level may lose at most a tenth.
    fn protected_amounts(self) -> [(&'static str, Amount); 3] {
        let Capacity { queues, queue_length_limit, .. } = self.capacity;
        [
            ("nominal seats", self.seats.nominal),
            ("least seats", self.seats.least),
            ("queues' capacity", Amount::exactly((queues * queue_length_limit) as f64)),
        ]
    }
}

pub(super) fn changes(
    old: &Configuration,
    new: &Configuration,
    protected: &[String],
) -> Vec<LevelChange> {
    let [old_states, new_states] = [old, new].map(LevelState::all);
    let names: BTreeSet<&String> = old_states.keys().chain(new_states.keys()).copied().collect();

    let mut changes = Vec::new();
    for name in names {
        let before = old_states.get(name).copied();
        let after = new_states.get(name).copied();
        if before.map(|it| it.capacity) == after.map(|it| it.capacity) {
            continue;
        }

        let location = Location::of_edited(
            old.objects.levels.get(name),
            new.objects.levels.get(name),
            |level| &level.spec,
        );
        let [old_spec, new_spec] = [old, new].map(|it| Some(it.seating.levels().get(name)?.spec));
        let is_minor = old_spec == new_spec
            && before
                .zip(after)
                .is_some_and(|(before, after)| before.has_about_the_seats_of(after));
        let failure = before
            .filter(|_| protected.contains(name))
            .and_then(|before| describe_failure(name, before, after));
        changes.push(LevelChange {
            name: name.clone(),
            old: before.map(|it| it.capacity),
            new: after.map(|it| it.capacity),
            location,
            is_minor,
            failure,
        });
    }
    changes
}

/// Says what the change does to a protected level that it may not do, if anything.
///
/// Only the level `exempt` can be of type `Exempt`, and it can have no other type. So a change of
/// type is invalid, and needs no rule here.
fn describe_failure(name: &str, before: LevelState, after: Option<LevelState>) -> Option<String> {
    let mut harms = Vec::from_iter(describe_losses(before, after.unwrap_or_default()));
    if let Some(after) = after {
        harms.extend(describe_cap_change(before.seats.most, after.seats.most));
        harms.extend(describe_lost_isolation(before.capacity, after.capacity));
    }
    (!harms.is_empty()).then(|| format!("the protected level {name} {}", harms.join(", and ")))
}

/// Says which seats the level `name` loses, if its own spec changes and it loses over a tenth.
pub(crate) fn describe_seats_lost_to_edit(
    name: &str,
    old: &Configuration,
    new: &Configuration,
) -> Option<String> {
    let state = |side: &Configuration| {
        let level = side.seating.levels().get(name)?;
        let seats = SeatAmounts::of(level, side.seats_per_share());
        // The queues are left out, because only seats count here.
        Some((level.spec, LevelState { seats, ..LevelState::default() }))
    };
    let (old_spec, before) = state(old)?;
    let (new_spec, after) = state(new)?;
    let losses = describe_losses(before, after).filter(|_| old_spec != new_spec)?;
    Some(format!("the edited level {name} {losses}"))
}

fn describe_losses(before: LevelState, after: LevelState) -> Option<String> {
    let amounts = before.protected_amounts().into_iter().zip(after.protected_amounts());
    let losses: Vec<String> = amounts
        .filter(|((_, was), (_, is))| was.falls_by_over_a_tenth_to(*is))
        .map(|((what, was), (_, is))| format!("{what} ({} -> {})", was.rounded, is.rounded))
        .collect();
    (!losses.is_empty()).then(|| format!("loses over a tenth of its {}", losses.join(" and ")))
}

/// A lower cap hurts the level's own clients, and a higher one hurts all others.
fn describe_cap_change(before: Option<Amount>, after: Option<Amount>) -> Option<String> {
    match (before, after) {
        (None, None) => None,
        (None, Some(is)) => Some(format!("gets a cap (most seats unlimited -> {})", is.rounded)),
        (Some(was), None) => {
            Some(format!("loses its cap (most seats {} -> unlimited)", was.rounded))
        }
        (Some(was), Some(is)) => was.changes_by_over_a_tenth_to(is).then(|| {
            format!(
                "changes its cap by over a tenth (most seats {} -> {})",
                was.rounded, is.rounded
            )
        }),
    }
}

/// A flow that can fill more of the queues hurts other flows, and one with less room gets 429s.
fn describe_lost_isolation(before: Capacity, after: Capacity) -> Vec<String> {
    let mut harms = Vec::new();
    if before.queues == 0 || after.queues == 0 {
        return harms;
    }

    let [was, is] =
        [before, after].map(|it| Amount::exactly(it.hand_size as f64 / it.queues as f64));
    if was.rises_by_over_a_tenth_to(is) {
        harms.push(format!(
            "lets one flow fill more of its queues ({} of {} -> {} of {})",
            before.hand_size, before.queues, after.hand_size, after.queues
        ));
    }

    let [was, is] = [before, after].map(|it| it.hand_size * it.queue_length_limit);
    if Amount::exactly(was as f64).falls_by_over_a_tenth_to(Amount::exactly(is as f64)) {
        harms.push(format!("lets fewer requests of one flow wait ({was} -> {is})"));
    }
    harms
}
