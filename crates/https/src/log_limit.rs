//! Rate-limits the log lines for failures that can repeat with every request or connection.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a subject stays suppressed at most.
pub const PERIOD: Duration = Duration::from_secs(10);

/// Allows one line per subject and period, so that one failing webhook does not hide another.
/// `SUBJECTS_MAX` bounds the subjects, and thus the lines, of one period.
#[derive(Debug, Default)]
pub struct LogLimit<const SUBJECTS_MAX: usize = 20>(Mutex<LogPeriod>);

#[derive(Debug, Default)]
struct LogPeriod {
    ends: Option<Instant>,
    subjects: BTreeSet<String>,
    /// The number of lines, of any subject, that were suppressed since the last logged line.
    skipped: u64,
}

impl<const SUBJECTS_MAX: usize> LogLimit<SUBJECTS_MAX> {
    /// Creates a limit. Use one for each log statement.
    #[must_use]
    pub const fn new() -> Self {
        Self(Mutex::new(LogPeriod { ends: None, subjects: BTreeSet::new(), skipped: 0 }))
    }

    /// Ends the current period early, so that each subject gets another line.
    pub fn end_period(&self) {
        self.0.lock().ends = None;
    }

    /// Returns `None` if the line must be suppressed. Otherwise returns the number of lines that
    /// were suppressed before it.
    pub fn admit(&self, subject: &str) -> Option<u64> {
        let now = Instant::now();
        let mut period = self.0.lock();
        if period.ends.is_none_or(|ends| ends <= now) {
            period.ends = Some(now + PERIOD);
            period.subjects.clear();
        }
        if period.subjects.len() >= SUBJECTS_MAX || period.subjects.contains(subject) {
            period.skipped += 1;
            return None;
        }
        period.subjects.insert(subject.to_owned());
        Some(std::mem::take(&mut period.skipped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_subject_gets_one_line_in_a_period_and_their_number_is_bounded() {
        let limit: LogLimit = LogLimit::new();
        let admitted = ["a", "a", "a", "b"].map(|subject| limit.admit(subject));
        assert_eq!(admitted, [Some(0), None, None, Some(2)]);
        let others = (0..100).filter_map(|number| limit.admit(&number.to_string()));
        assert_eq!(others.count(), 18);

        tokio::time::advance(PERIOD).await;
        assert_eq!(limit.admit("a"), Some(82));
    }
}
