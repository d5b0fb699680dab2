//! Keeps the last five minutes of a priority level's load, with one data point per second.

use super::WINDOW;
use super::servers::ScrapeDelta;
use crate::simulate::Point;

#[derive(Debug, Clone, Default)]
pub(crate) struct LevelHistory {
    pub(crate) points: Vec<Point>,
    /// How many points were added since `/metrics` was last scraped.
    points_since_scrape: usize,
}

impl LevelHistory {
    /// Adds a sample taken `elapsed` seconds after the previous sample, and spreads its 429s over
    /// those seconds. The seconds in between get copies of the sample, or zeros if the server was
    /// unreachable (`was_unreachable`).
    pub(super) fn add(&mut self, elapsed: u64, was_unreachable: bool, mut point: Point) {
        point.mean_wait = self.points.last().map_or(0.0, |last| last.mean_wait);
        if elapsed == 0 {
            point.rejected += self.points.pop().map_or(0, |replaced| replaced.rejected);
        }
        let seconds = elapsed.max(1);
        let each = point.rejected / seconds;
        let rest = point.rejected % seconds;
        let between =
            Point { rejected: each, ..if was_unreachable { Point::default() } else { point } };
        let added = seconds.min(WINDOW as u64) as usize;
        self.points.extend(std::iter::repeat_n(between, added - 1));
        self.points.push(Point { rejected: each + rest, ..point });
        self.points.drain(..self.points.len().saturating_sub(WINDOW));
        self.points_since_scrape += added;
    }

    /// Adds the data from a scrape of `/metrics` to the history. The newest point gets the seat
    /// limit, and all points added since the previous scrape get the mean wait. The new 429s are
    /// spread evenly over the `seconds` since the same server was last scraped.
    pub(super) fn record_scrape(
        &mut self,
        limit: f64,
        ScrapeDelta { seconds, rejected, mean_wait }: ScrapeDelta,
    ) {
        let seconds = seconds.max(1).min(self.points.len() as u64);
        for (age, point) in (0..seconds).zip(self.points.iter_mut().rev()) {
            point.rejected += rejected / seconds + u64::from(age < rejected % seconds);
        }
        let since = std::mem::take(&mut self.points_since_scrape);
        self.points.iter_mut().rev().take(since).for_each(|point| point.mean_wait = mean_wait);
        self.points.last_mut().into_iter().for_each(|point| point.limit = limit);
    }

    pub(super) fn clear_rejection_counts(&mut self) {
        self.points.iter_mut().for_each(|point| point.rejected = 0);
    }

    pub(crate) fn rejected(&self) -> u64 {
        self.points.iter().map(|point| point.rejected).sum()
    }
}
