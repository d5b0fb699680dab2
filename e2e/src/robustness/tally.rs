//! Counts what a run did, which shows that a run without findings has checked something.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use parking_lot::Mutex;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Count {
    Responses,
    /// Requests that got a 429, or failed for a known reason such as a kill.
    Excused,
    Acknowledged,
    /// Writes without a response that turned out to be stored.
    StoredUnacknowledged,
    /// Writes without a response that turned out not to be stored.
    NotStored,
    Reads,
    Watches,
    Events,
    Resumed,
    ResumedAfterFailure,
    Expired,
    ExpiredAfterFailure,
    /// Lists and watches of built-in kinds that got a 410.
    Gone,
    Changes,
    Probes,
    Ballots,
    Cascades,
    /// Finished installations, including failed ones.
    Installations,
    /// An upper bound on the writes of elections, operators and installers, including the resulting
    /// writes of controllers.
    OtherWrites,
    Violations,
}

#[derive(Debug, Default)]
pub(crate) struct Tally {
    counts: Mutex<BTreeMap<Count, u64>>,
    latencies: Mutex<Vec<Duration>>,
}

impl Tally {
    pub(super) fn add(&self, count: Count, amount: u64) {
        *self.counts.lock().entry(count).or_default() += amount;
    }

    pub(crate) fn get(&self, count: Count) -> u64 {
        self.counts.lock().get(&count).copied().unwrap_or_default()
    }

    /// Returns the counts and latencies so far, and resets them.
    pub(crate) fn take(&self) -> Self {
        Self {
            counts: Mutex::new(std::mem::take(&mut self.counts.lock())),
            latencies: Mutex::new(self.take_latencies()),
        }
    }

    pub(super) fn record_response(&self, took: Duration) {
        self.add(Count::Responses, 1);
        self.latencies.lock().push(took);
    }

    pub(crate) fn take_latencies(&self) -> Vec<Duration> {
        std::mem::take(&mut self.latencies.lock())
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = [
            (Count::Acknowledged, "writes"),
            (Count::Reads, "reads"),
            (Count::Events, "watch events"),
            (Count::Changes, "changes of configuration"),
            (Count::Probes, "probes"),
            (Count::Ballots, "races"),
            (Count::Cascades, "deletions by operators"),
            (Count::Installations, "installations"),
            (Count::Excused, "requests with a 429 or an excused failure"),
        ];
        f.write_str(&shown.map(|(count, name)| format!("{} {name}", self.get(count))).join(", "))
    }
}
