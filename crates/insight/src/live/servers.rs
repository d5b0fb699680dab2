//! The counters of each API server that has responded.
//!
//! A load balancer may send each request to a different server, and the debug dumps do not say
//! which server responded. `/metrics` identifies the server by its process start time, so this
//! module compares counters between scrapes of `/metrics` that have the same start time.

use std::collections::{BTreeMap, VecDeque};

use super::WINDOW;
use crate::Metrics;
use crate::metrics::LevelMetrics;

/// How many servers are remembered. The server that has been silent longest is dropped first.
const SERVERS_MAX: usize = 64;

/// One API server process.
pub(crate) struct ScrapedServer {
    pub(crate) started: Option<f64>,
    pub(crate) scraped: u64,
    /// The 429s since the server was first scraped.
    pub(crate) rejected: u64,
    levels: BTreeMap<String, LevelMetrics>,
}

/// The 429s and the mean wait of one level on one server, between two scrapes of `/metrics`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ScrapeDelta {
    pub(super) seconds: u64,
    pub(super) rejected: u64,
    pub(super) mean_wait: f64,
}

#[derive(Default)]
pub(crate) struct ScrapedServers {
    /// Ordered by the time of the latest response, oldest first.
    pub(crate) known: VecDeque<ScrapedServer>,
    pub(crate) seen: u64,
}

impl ScrapedServers {
    /// Records a scrape, and returns each level's change since that server's previous scrape.
    /// Returns no changes if the previous scrape is older than the window.
    pub(super) fn record_scrape(
        &mut self,
        now: u64,
        metrics: &Metrics,
    ) -> BTreeMap<String, ScrapeDelta> {
        let position = self.known.iter().position(|server| server.started == metrics.started);
        let before = position.and_then(|position| self.known.remove(position));
        self.seen += u64::from(before.is_none());

        let mut rejected = before.as_ref().map_or(0, |server| server.rejected);
        let mut changes = BTreeMap::new();
        if let Some(server) = before {
            let seconds = now.saturating_sub(server.scraped);
            for (name, after) in &metrics.levels {
                let before = server.levels.get(name).copied().unwrap_or_default();
                let change = ScrapeDelta::between(&before, after, seconds);
                rejected = rejected.saturating_add(change.rejected);
                if seconds < WINDOW as u64 {
                    changes.insert(name.clone(), change);
                }
            }
        }

        if self.known.len() == SERVERS_MAX {
            self.known.pop_front();
        }
        let started = metrics.started;
        let levels = metrics.levels.clone();
        self.known.push_back(ScrapedServer { started, scraped: now, rejected, levels });
        changes
    }
}

impl ScrapeDelta {
    fn between(before: &LevelMetrics, after: &LevelMetrics, seconds: u64) -> Self {
        let waited = after.waited_seconds - before.waited_seconds;
        let waits = after.waits - before.waits;
        Self {
            seconds,
            // Capped at `u32::MAX`, so that no sum overflows.
            rejected: u64::from((after.rejected - before.rejected) as u32),
            mean_wait: if waits > 0.0 { waited.max(0.0) / waits } else { 0.0 },
        }
    }
}
