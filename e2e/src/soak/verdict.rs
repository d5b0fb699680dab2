//! Decides whether a soak test passed.

use std::fmt;

use super::{Sample, Soak};

/// The allowed growth from the start to the end of a run, as a fraction.
const GROWTH_MAX: f64 = 0.10;
/// Absolute growth allowed on top of that (memory and disk in kilobytes). For a small server, one
/// more open file is a large relative change.
const MEMORY_SLACK: f64 = 2.0 * 1024.0;
const DESCRIPTORS_SLACK: f64 = 32.0;
const TASKS_SLACK: f64 = 32.0;
const DISK_SLACK: f64 = 32.0 * 1024.0;
/// The start and end values are averages over the first and last of this many parts of the run.
const PARTS: usize = 5;
/// The maximum number of unexpected responses to print.
const SHOWN_MAX: usize = 20;

/// The trend of one measurement over a run.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Series {
    /// The measurement's name and unit.
    pub name: &'static str,
    /// The average over the first fifth.
    pub first: f64,
    /// The average over the last fifth.
    pub last: f64,
    /// The maximum.
    pub peak: f64,
    /// The absolute growth allowed on top of `GROWTH_MAX`.
    slack: f64,
}

impl Series {
    fn of(name: &'static str, slack: f64, values: &[u64]) -> Self {
        let part = values.len().div_ceil(PARTS);
        let peak = values.iter().copied().max().unwrap_or_default();
        Self {
            name,
            first: mean(&values[..part]),
            last: mean(&values[values.len() - part..]),
            peak: float(peak),
            slack,
        }
    }

    fn has_grown(&self) -> bool {
        self.last > self.first * (1.0 + GROWTH_MAX) + self.slack
    }
}

fn mean(values: &[u64]) -> f64 {
    values.iter().copied().map(float).sum::<f64>()
        / f64::from(u32::try_from(values.len()).unwrap_or(u32::MAX)).max(1.0)
}

#[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
fn float(number: u64) -> f64 {
    number as f64
}

/// The evaluation of a soak test.
#[derive(Debug)]
pub struct Verdict<'s> {
    soak: &'s Soak,
    series: [Series; 5],
}

impl<'s> Verdict<'s> {
    /// Evaluates the results of a soak test.
    #[must_use]
    pub fn on(soak: &'s Soak) -> Self {
        let values = |of: fn(&Sample) -> u64| soak.samples.iter().map(of).collect::<Vec<_>>();
        let series = [
            Series::of("memory, kB", MEMORY_SLACK, &values(|sample| sample.memory_kilobytes)),
            Series::of("descriptors", DESCRIPTORS_SLACK, &values(|sample| sample.descriptors)),
            Series::of("tasks", TASKS_SLACK, &values(|sample| sample.tasks)),
            Series::of("disk, kB", DISK_SLACK, &values(|sample| sample.disk_kilobytes)),
            // Reported but never a failure: latency depends on the machine's other load.
            Series::of(
                "p50, µs",
                f64::INFINITY,
                &values(|sample| sample.median.as_micros() as u64),
            ),
        ];
        Self { soak, series }
    }

    /// Whether the run has samples and responses, no measurement grew by more than is allowed, and
    /// nothing unexpected happened.
    #[must_use]
    pub fn is_good(&self) -> bool {
        !self.soak.samples.is_empty()
            && self.soak.requests > 0
            && self.soak.surprises.is_empty()
            && !self.series.iter().any(Series::has_grown)
    }
}

impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Soak { requests, watches, surprises, .. } = self.soak;
        writeln!(f, "{requests} requests, {watches} watches")?;
        for series in &self.series {
            let Series { name, first, last, peak, .. } = series;
            let grown = if series.has_grown() { "  HAS GROWN" } else { "" };
            writeln!(f, "{name:12} first {first:9.0}  last {last:9.0}  peak {peak:9.0}{grown}")?;
        }
        let slowest = self.soak.samples.iter().map(|sample| sample.slowest).max();
        let slowest = slowest.unwrap_or_default().as_secs_f64() * 1e3;
        writeln!(f, "p99 at most  {slowest:.1} ms")?;
        writeln!(f, "{} unexpected responses", surprises.len())?;
        for unexpected in surprises.iter().take(SHOWN_MAX) {
            writeln!(f, "  {unexpected}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn soak(memory: impl Fn(u64) -> u64) -> Soak {
        let sample = |at: u64| Sample {
            after: Duration::from_secs(at),
            memory_kilobytes: memory(at),
            descriptors: 50,
            threads: 8,
            tasks: 50,
            disk_kilobytes: 1000,
            median: Duration::ZERO,
            slowest: Duration::ZERO,
            requests: 1,
        };
        let samples = (0..50).map(sample).collect();
        Soak { samples, requests: 1, watches: 0, surprises: Vec::new() }
    }

    #[test]
    fn flat_or_oscillating_memory_passes() {
        assert!(Verdict::on(&soak(|_| 100_000)).is_good());
        assert!(Verdict::on(&soak(|at| 100_000 + (at % 5) * 10_000)).is_good());
    }

    #[test]
    fn steadily_growing_memory_fails() {
        let grown = soak(|at| 100_000 + at * 400);
        let verdict = Verdict::on(&grown);
        assert!(!verdict.is_good());
        assert!(verdict.to_string().contains("HAS GROWN"), "{verdict}");
    }

    #[test]
    fn one_unexpected_response_fails() {
        let mut soak = soak(|_| 100_000);
        soak.surprises.push("500 to a GET".to_owned());
        assert!(!Verdict::on(&soak).is_good());
    }

    #[test]
    fn leaked_tasks_fail_even_if_memory_is_flat() {
        let mut soak = soak(|_| 100_000);
        for sample in &mut soak.samples {
            sample.tasks += 2 * sample.after.as_secs();
        }
        assert!(!Verdict::on(&soak).is_good());
    }
}
