//! Counters of the service account tokens that are used.

use apf::metrics::{Kind, Metric, Stability};

use super::Metrics;
use super::families::MetricLabels;
use super::instruments::Counter;

/// A category of service account token that has its own usage counter. A token can belong to more
/// than one category.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TokenKind {
    Legacy,
    Generated,
    Manual,
    Invalidated,
    Stale,
    Valid,
}

const fn counter(name: &'static str, meaning: &'static str) -> Metric {
    Metric::new(name, Kind::Counter, Stability::Alpha, &[], meaning)
}

const fn beta(name: &'static str, meaning: &'static str) -> Metric {
    Metric::new(name, Kind::Counter, Stability::Beta, &[], meaning)
}

/// The length of `METRICS`. It is a literal, because an optimised build can report a dependency
/// cycle if a type uses `METRICS.len()`.
const COUNT: usize = 6;

/// Indexed by [`TokenKind`].
pub(super) const METRICS: &[Metric; COUNT] = &[
    beta("serviceaccount_legacy_tokens_total", "Cumulative legacy service account tokens used"),
    counter(
        "serviceaccount_legacy_auto_token_uses_total",
        "Number of uses of tokens in generated Secrets",
    ),
    counter(
        "serviceaccount_legacy_manual_token_uses_total",
        "Number of uses of tokens in Secrets that users made",
    ),
    counter(
        "serviceaccount_invalid_legacy_auto_token_uses_total",
        "Number of uses of tokens whose Secret is marked invalid",
    ),
    beta(
        "serviceaccount_stale_tokens_total",
        "Cumulative stale projected service account tokens used",
    ),
    beta(
        "serviceaccount_valid_tokens_total",
        "Cumulative valid projected service account tokens used",
    ),
];

/// The counters of tokens. Counters that come from `Default` do not appear in `/metrics`.
#[derive(Debug, Default)]
pub(crate) struct TokenMetrics([Counter; COUNT]);

impl TokenMetrics {
    pub(crate) fn count(&self, kind: TokenKind) {
        self.0[kind as usize].inc();
    }
}

impl Metrics {
    pub(crate) fn tokens(&self) -> TokenMetrics {
        let counter =
            |metric: &Metric| self.families.counter(metric.name, MetricLabels::new()).get().clone();
        TokenMetrics(METRICS.each_ref().map(counter))
    }
}
