//! Formats benchmark results as a table.

use std::fmt;
use std::time::Duration;

use super::load::Load;

/// The benchmark results of one server.
#[derive(Debug, Clone)]
pub struct Report {
    /// The server's name.
    pub name: &'static str,
    /// Times from start to ready on an empty folder, shortest first.
    pub starts: Vec<Duration>,
    /// Resident memory when it is ready and idle, in kilobytes.
    pub idle_kilobytes: u64,
    /// The part of `idle_kilobytes` that other processes cannot share; zero if it is unknown.
    pub private_kilobytes: u64,
    /// Peak resident memory, in kilobytes.
    pub peak_kilobytes: u64,
    /// The result of each kind of load, in the order in which they ran.
    pub loads: Vec<Load>,
}

/// The nearest-rank percentile of `sorted`, or zero if it is empty.
pub(super) fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    let rank = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
    sorted.get(rank).copied().unwrap_or_default()
}

pub(super) fn milliseconds(duration: Duration) -> String {
    format!("{:.2} ms", duration.as_secs_f64() * 1_000.0)
}

pub(super) fn megabytes(kilobytes: u64) -> String {
    let kilobytes = f64::from(u32::try_from(kilobytes).unwrap_or(u32::MAX));
    format!("{:.1} MB", kilobytes / 1_024.0)
}

impl Report {
    /// How many times better this server is than another, as a table.
    #[must_use]
    pub fn beside(&self, other: &Self) -> String {
        let start = percentile(&other.starts, 50).div_duration_f64(percentile(&self.starts, 50));
        let idle = other.idle_kilobytes as f64 / self.idle_kilobytes as f64;
        let loads = self.loads.iter().zip(&other.loads);
        let loads = loads.map(|(own, other)| (own.name, own.per_second / other.per_second));
        let rows = [("start to ready", start), ("memory, idle", idle)].into_iter().chain(loads);
        let rows: String = rows.map(|(name, times)| format!("  {name:<16} {times:.1}\n")).collect();
        format!("times better than {}\n{rows}", other.name)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [least, median, most] = [0, 50, 100].map(|p| milliseconds(percentile(&self.starts, p)));
        writeln!(f, "{}", self.name)?;
        let starts = self.starts.len();
        writeln!(f, "  start to ready   {median} median of {starts} ({least} to {most})")?;
        writeln!(f, "  memory, idle     {}", megabytes(self.idle_kilobytes))?;
        if self.private_kilobytes > 0 {
            writeln!(f, "  of that, private {}", megabytes(self.private_kilobytes))?;
        }
        writeln!(f, "  memory, peak     {}", megabytes(self.peak_kilobytes))?;
        for load in &self.loads {
            let [p50, p99] = [50, 99].map(|p| milliseconds(percentile(&load.latencies, p)));
            writeln!(
                f,
                "  {:<16} {:.0} per second, p50 {p50}, p99 {p99}",
                load.name, load.per_second
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_values_that_were_measured() {
        let sorted: Vec<_> = (1..=20).map(Duration::from_millis).collect();
        let at = |percent| percentile(&sorted, percent).as_millis();
        assert_eq!((at(0), at(50), at(99), at(100)), (1, 10, 20, 20));
        assert_eq!(percentile(&[], 50), Duration::ZERO);
        assert_eq!(percentile(&sorted[..1], 99).as_millis(), 1);
    }

    #[test]
    fn a_report_has_a_line_for_each_figure() {
        let latencies = vec![Duration::from_micros(1_500)];
        let load = Load { name: "GET", per_second: 1234.4, latencies };
        let report = Report {
            name: "a server",
            starts: vec![Duration::from_millis(40)],
            idle_kilobytes: 20 * 1_024,
            private_kilobytes: 8 * 1_024,
            peak_kilobytes: 25 * 1_024 + 512,
            loads: vec![load],
        };
        assert_eq!(
            report.to_string(),
            "a server\n\
             \x20 start to ready   40.00 ms median of 1 (40.00 ms to 40.00 ms)\n\
             \x20 memory, idle     20.0 MB\n\
             \x20 of that, private 8.0 MB\n\
             \x20 memory, peak     25.5 MB\n\
             \x20 GET              1234 per second, p50 1.50 ms, p99 1.50 ms\n"
        );
    }

    #[test]
    fn less_time_less_memory_and_more_requests_are_better() {
        let report = |name, start_milliseconds, idle_kilobytes, per_second| Report {
            name,
            starts: vec![Duration::from_millis(start_milliseconds)],
            idle_kilobytes,
            private_kilobytes: 0,
            peak_kilobytes: 0,
            loads: vec![Load { name: "GET", per_second, latencies: Vec::new() }],
        };
        assert_eq!(
            report("one", 10, 10, 40.0).beside(&report("other", 20, 30, 10.0)),
            "times better than other\n  start to ready   2.0\n  memory, idle     3.0\n  GET              4.0\n"
        );
    }
}
