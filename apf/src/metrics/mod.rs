//! Definitions of the API Priority and Fairness metrics.
//! Upstream: `k8s.io/apiserver/pkg/util/flowcontrol/metrics`.
//!
//! Most have the prefix `apiserver_flowcontrol_`; the rest are server metrics that APF also feeds.

mod table;
#[cfg(test)]
mod tests;

pub use self::table::{ESTIMATE_BOUNDS, METRICS, QUEUE_LENGTH_BOUNDS, WAIT_BOUNDS, WATCHES_BOUNDS};

/// The definition of a metric.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Metric {
    /// The full name.
    pub name: &'static str,
    /// The metric type.
    pub kind: Kind,
    /// The stability level.
    pub stability: Stability,
    /// The help text, without the prefix that [`Metric::help`] adds.
    pub meaning: &'static str,
    /// The label names, in alphabetical order.
    pub labels: &'static [&'static str],
    /// Constant labels, which have the same value in every time series of the metric.
    pub const_labels: &'static [(&'static str, &'static str)],
}

impl Metric {
    /// A metric without constant labels.
    #[must_use]
    pub const fn new(
        name: &'static str,
        kind: Kind,
        stability: Stability,
        labels: &'static [&'static str],
        meaning: &'static str,
    ) -> Self {
        Self { name, kind, stability, meaning, labels, const_labels: &[] }
    }
}

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    /// A number that only grows.
    Counter,
    /// A number that can go up and down.
    Gauge,
    /// A histogram with these inclusive, ascending bucket bounds.
    Histogram(&'static [f64]),
    /// A time-weighted histogram with these bucket bounds. Each bucket counts the nanoseconds that
    /// a value spent in its range.
    TimingHistogram(&'static [f64]),
}

/// The stability level of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stability {
    /// The metric may change at any time.
    Alpha,
    /// The metric may change after a deprecation notice.
    Beta,
    /// The metric does not change.
    Stable,
    /// The metric is meant only for the server's developers.
    Internal,
}

impl Stability {
    /// Returns the stability level as it appears at the start of a metric's help text.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alpha => "ALPHA",
            Self::Beta => "BETA",
            Self::Stable => "STABLE",
            Self::Internal => "INTERNAL",
        }
    }
}

impl Metric {
    /// The help text.
    #[must_use]
    pub fn help(&self) -> String {
        let prefix = match self.kind {
            Kind::TimingHistogram(_) => "EXPERIMENTAL: ",
            Kind::Counter | Kind::Gauge | Kind::Histogram(_) => "",
        };
        format!("{prefix}[{}] {}", self.stability.as_str(), self.meaning)
    }
}
