//! Keeps the last five minutes of a priority level's load, with one data point per second.

use super::WINDOW;

/// A level's load during one second.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct LevelLoad {
    pub(crate) seats: u64,
    pub(crate) waiting: u64,
    pub(crate) limit: Option<f64>,
    pub(crate) mean_wait: Option<f64>,
    /// Whether the source of the 429 counts could be read.
    pub(crate) are_rejections_known: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct LevelHistory {
    /// Oldest first. A second in which the server could not be read is `None`.
    pub(crate) points: Vec<Option<LevelLoad>>,
    /// How many points were added since `/metrics` was last scraped.
    points_since_scrape: usize,
    /// The mean wait between the last two scrapes.
    pub(super) mean_wait: Option<f64>,
}

impl LevelHistory {
    /// Adds a sample taken `elapsed` seconds after the previous sample. The seconds in between get
    /// copies of the sample, or stay empty if `has_gap`.
    pub(super) fn add(&mut self, elapsed: u64, has_gap: bool, load: LevelLoad) {
        if elapsed == 0 {
            self.points.pop();
        }
        let added = if self.points.is_empty() { 1 } else { elapsed.clamp(1, WINDOW) as usize };
        self.points.extend(std::iter::repeat_n((!has_gap).then_some(load), added - 1));
        self.points.push(Some(load));
        self.points.drain(..self.points.len().saturating_sub(WINDOW as usize));
        self.points_since_scrape += added;
    }

    /// Adds the data from a scrape of `/metrics`. The newest point gets the seat limit, and all
    /// points since the previous scrape get the mean wait, which is `None` at a server's first.
    pub(super) fn record_scrape(&mut self, limit: f64, mean_wait: Option<f64>) {
        let since = std::mem::take(&mut self.points_since_scrape);
        for load in self.points.iter_mut().rev().take(since).flatten() {
            load.mean_wait = mean_wait;
            load.are_rejections_known |= mean_wait.is_some();
        }
        if let Some(Some(newest)) = self.points.last_mut() {
            newest.limit = Some(limit);
        }
        self.mean_wait = mean_wait;
    }
}
