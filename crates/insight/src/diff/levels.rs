//! Finds the priority levels whose seats or queues change.

use std::collections::BTreeSet;

use apf::config::LevelKind;
use apf::seating::Allotment;
use serde::Serialize;

use super::Location;
use crate::Configuration;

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

    /// The amounts of which a protected level may lose at most a tenth.
    fn protected_amounts(self) -> [(&'static str, u64); 3] {
        [
            ("nominal seats", self.nominal),
            ("least seats", self.least),
            ("queues' capacity", self.queues * self.queue_length_limit),
        ]
    }
}

pub(super) fn changes(
    old: &Configuration,
    new: &Configuration,
    protected: &[String],
) -> Vec<LevelChange> {
    let names: BTreeSet<&String> =
        old.seating.levels().keys().chain(new.seating.levels().keys()).collect();

    let mut changes = Vec::new();
    for name in names {
        let before = old.seating.levels().get(name).map(Capacity::of);
        let after = new.seating.levels().get(name).map(Capacity::of);
        if before == after {
            continue;
        }
        let location = Location::of_edited(
            old.objects.levels.get(name),
            new.objects.levels.get(name),
            |level| &level.spec,
        );
        let failure = describe_losses(name, before.unwrap_or_default(), after.unwrap_or_default())
            .filter(|_| protected.contains(name));
        changes.push(LevelChange {
            name: name.clone(),
            old: before,
            new: after,
            location,
            failure,
        });
    }
    changes
}

/// Says of which amounts the level loses over a tenth, if of any.
fn describe_losses(name: &str, before: Capacity, after: Capacity) -> Option<String> {
    let amounts = before.protected_amounts().into_iter().zip(after.protected_amounts());
    let losses: Vec<String> = amounts
        .filter(|((_, was), (_, is))| was.saturating_sub(*is) > was / 10)
        .map(|((what, was), (_, is))| format!("{what} ({was} -> {is})"))
        .collect();
    (!losses.is_empty()).then(|| {
        format!("the protected level {name} loses over a tenth of its {}", losses.join(" and "))
    })
}
