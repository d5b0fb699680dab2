//! Snapshots of metric values that are not stored in `MetricFamilies`, but collected during a
//! scrape.

use std::fmt;

use apf::metrics::Kind;
use apf::timing_histogram::HistogramSnapshot;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::families::MetricLabels;

pub(super) const PREFIX: &str = "apiserver_flowcontrol_";

/// A snapshot of one series.
pub(super) struct SeriesSnapshot {
    /// The metric's name. Flow control metrics omit the [`PREFIX`].
    pub(super) metric: &'static str,
    pub(super) labels: MetricLabels,
    pub(super) value: SeriesValue,
}

#[derive(Debug, PartialEq)]
pub(super) enum SeriesValue {
    Counter(u64),
    /// A floating-point counter.
    Seconds(f64),
    Gauge(i64),
    /// A floating-point gauge.
    Measure(f64),
    Histogram(HistogramSnapshot),
}

impl SeriesValue {
    /// Converts a histogram to the buckets of the emulated Kubernetes version. If a bucket's bound
    /// was not recorded, it gets the count of the next higher bound. For the estimated seats
    /// histogram this is exact: the versions that have a bucket for 10 never estimate more than 10
    /// seats.
    pub(super) fn convert_buckets(&mut self, kind: Kind) {
        let (Self::Histogram(HistogramSnapshot { buckets, .. }), Kind::Histogram(bounds)) =
            (self, kind)
        else {
            return;
        };
        let fitted = bounds
            .iter()
            .chain([&f64::INFINITY])
            .filter_map(|bound| Some((*bound, buckets.iter().find(|(own, _)| own >= bound)?.1)));
        *buckets = fitted.collect();
    }
}

impl EncodeMetric for SeriesValue {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        match self {
            Self::Counter(total) => ConstCounter::new(*total).encode(encoder),
            Self::Seconds(total) => ConstCounter::new(*total).encode(encoder),
            Self::Measure(number) => ConstGauge::new(*number).encode(encoder),
            Self::Gauge(number) => ConstGauge::new(*number).encode(encoder),
            Self::Histogram(HistogramSnapshot { buckets, count, sum }) => {
                // prometheus-client expects per-bucket counts, not cumulative ones.
                let mut below = 0;
                let within = buckets.iter().map(|(bound, count)| {
                    (*bound, count.saturating_sub(std::mem::replace(&mut below, *count)))
                });
                let within: Vec<_> = within.collect();
                encoder.encode_histogram::<NoLabelSet>(*sum, *count, &within, None)
            }
        }
    }

    fn metric_type(&self) -> MetricType {
        match self {
            Self::Counter(_) | Self::Seconds(_) => MetricType::Counter,
            Self::Gauge(_) | Self::Measure(_) => MetricType::Gauge,
            Self::Histogram(_) => MetricType::Histogram,
        }
    }
}
