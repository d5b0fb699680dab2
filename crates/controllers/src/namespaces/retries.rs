//! When each terminating namespace is emptied next.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::pause::pause_after;
use crate::reviewed::back_off;

/// The wait for a retry while content remains. It doubles each time.
const DELAY_FIRST: Duration = Duration::from_millis(20);
const DELAY_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Retries {
    /// The wait before a namespace's first pass.
    grace_period: Duration,
    due: BTreeSet<(Instant, String)>,
    delays: BTreeMap<String, Duration>,
    /// How many passes in a row have failed.
    failures: BTreeMap<String, u32>,
    /// The namespaces that have changed since their last pass began.
    changed: BTreeSet<String>,
}

impl Retries {
    pub(super) fn new(grace_period: Duration) -> Self {
        Self { grace_period, ..Self::default() }
    }

    /// A known namespace keeps its time, or else the status that a pass writes would start the next pass at once.
    pub(super) fn add(&mut self, name: String) {
        if self.delays.contains_key(&name) {
            self.changed.insert(name);
        } else {
            self.delays.insert(name.clone(), DELAY_FIRST);
            self.due.insert((Instant::now() + self.grace_period, name));
        }
    }

    /// Waits until a namespace is due. Pass it to [`Self::postpone`], [`Self::back_off`] or [`Self::finish`] afterwards.
    pub(super) async fn next_due(&mut self) -> String {
        match self.due.first() {
            Some((time, _)) => sleep_until(*time).await,
            None => std::future::pending().await,
        }
        let name = self.due.pop_first().map(|(_, name)| name).unwrap_or_default();
        self.changed.remove(&name);
        name
    }

    /// A pass reads all pods that are still stopping, so a long one is followed by a long pause.
    pub(super) fn postpone(&mut self, name: String, pass: Duration) {
        self.failures.remove(&name);
        let Some(delay) = self.delays.get_mut(&name) else { return };
        self.due.insert((Instant::now() + pause_after(pass).max(*delay), name));
        *delay = DELAY_MAX.min(*delay * 2);
    }

    /// For a pass that has failed. Only the first failure in a row is logged.
    pub(super) fn back_off(&mut self, name: String, error: &str) {
        let failures = self.failures.entry(name.clone()).or_default();
        if *failures == 0 {
            tracing::warn!(error, name, "a namespace could not be emptied");
        }
        self.due.insert((Instant::now() + back_off(*failures), name));
        *failures = failures.saturating_add(1);
    }

    /// A change during the last pass may have been the deletion of a new namespace with the same name.
    pub(super) fn finish(&mut self, name: String) {
        self.delays.remove(&name);
        self.failures.remove(&name);
        if self.changed.remove(&name) {
            self.add(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_namespace_has_its_own_back_off() {
        let (mut retries, mut waits) = (Retries::default(), Vec::new());
        retries.add("stuck".to_owned());
        for _ in 0..9 {
            let begin = Instant::now();
            let name = retries.next_due().await;
            waits.push(begin.elapsed().as_millis());
            retries.postpone(name, Duration::ZERO);
            retries.add("stuck".to_owned());
            retries.add("empty".to_owned());
            assert_eq!(retries.next_due().await, "empty");
            retries.finish("empty".to_owned());
        }
        assert_eq!(waits, [0, 20, 40, 80, 160, 320, 640, 1000, 1000]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_pass_is_followed_by_more_than_the_longest_back_off() {
        let mut retries = Retries::default();
        retries.add("large".to_owned());
        let name = retries.next_due().await;
        let begin = Instant::now();
        retries.postpone(name, Duration::from_millis(200));
        retries.next_due().await;
        assert_eq!(begin.elapsed(), Duration::from_millis(1800));
    }

    #[tokio::test(start_paused = true)]
    async fn the_grace_periods_of_namespaces_run_side_by_side() {
        let (mut retries, begin) = (Retries::new(Duration::from_secs(5)), Instant::now());
        ["a", "b"].into_iter().for_each(|name| retries.add(name.to_owned()));
        for name in ["a", "b"] {
            assert_eq!(retries.next_due().await, name);
            assert_eq!(begin.elapsed(), Duration::from_secs(5));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_during_the_last_pass_causes_one_more() {
        let mut retries = Retries::default();
        retries.add("a".to_owned());
        let name = retries.next_due().await;
        retries.add(name.clone());
        assert!(retries.due.is_empty());
        retries.finish(name);
        assert_eq!(retries.due.len(), 1);
        let name = retries.next_due().await;
        retries.finish(name);
        assert!(retries.due.is_empty() && retries.delays.is_empty());
    }
}
