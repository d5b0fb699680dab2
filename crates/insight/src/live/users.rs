//! The page's heaviest users, and the levels whose users the samples missed.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::{FlowUsage, Monitor, WINDOW};

/// A sample shows who caused the 429s of this many seconds before and after it.
const NEARBY_SECONDS: u64 = 2;
/// A level's latest 429s are those of this many seconds, up to its last one.
const LATEST_SECONDS: u64 = 10;

fn seconds_near(second: u64) -> RangeInclusive<u64> {
    second.saturating_sub(NEARBY_SECONDS)..=second + NEARBY_SECONDS
}

impl Monitor {
    /// The `count` busiest pairs of a user and a level, and for each level that rejected requests,
    /// its busiest user at that time.
    pub(crate) fn heaviest_users(&self, count: usize) -> Vec<FlowUsage<'_, 2>> {
        let causes = self.levels.keys().filter_map(|name| self.busiest_user_near_rejections(name));
        let causes: BTreeSet<_> = causes.collect();
        let ranked = self.users.ranked().into_iter().enumerate();
        let shown = ranked.filter(|(rank, usage)| *rank < count || causes.contains(usage.key));
        shown.map(|(_, usage)| usage).collect()
    }

    fn busiest_user_near_rejections(&self, name: &str) -> Option<&[String; 2]> {
        let rejections = self.rejections.by_second(name);
        let seconds: BTreeSet<_> =
            rejections.flat_map(|(second, _)| seconds_near(second)).collect();
        self.users.busiest(|second, [_, level]| seconds.contains(&second) && level == name)
    }

    /// The levels that rejected requests, and whose load is missing from the heaviest users.
    pub(crate) fn levels_with_missed_users(&self) -> Vec<&str> {
        self.levels.keys().map(String::as_str).filter(|name| self.has_missed_users(name)).collect()
    }

    /// Whether the samples show no full level at the time of most 429s, or of most of the latest
    /// ones. Those who used the level at other times say nothing about these 429s.
    fn has_missed_users(&self, name: &str) -> bool {
        let rejections = Vec::from_iter(self.rejections.by_second(name));
        let Some(last) = rejections.iter().map(|(second, _)| *second).max() else { return false };
        let loads = self.users.loads(|[_, level]| level == name);
        // A sample with a queue shows everyone in a full level, even if that has no seats.
        let has_seen_queue = loads.values().any(|load| load.waiting > 0);
        let sightings = loads.values().map(|load| load.seats).sum();
        if !has_seen_queue && !self.has_seen_holders(name, sightings) {
            return true;
        }

        let is_explained = |second: u64| {
            let mut nearby = loads.range(seconds_near(second));
            nearby.any(|(_, load)| self.is_busy(name, load.seats, load.waiting))
        };
        [WINDOW, LATEST_SECONDS].into_iter().any(|period| {
            let recent = rejections.iter().filter(|(second, _)| second + period > last);
            let all: u64 = recent.clone().map(|(_, count)| count).sum();
            let explained = recent.filter(|(second, _)| is_explained(*second));
            2 * explained.map(|(_, count)| count).sum::<u64>() < all
        })
    }
}
