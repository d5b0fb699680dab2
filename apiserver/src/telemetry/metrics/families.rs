//! Metric storage: one family per metric, and one series per label set.
//!
//! Contention: a scrape locks a metric while it copies the labels of up to about 20,000 series, and
//! encodes them afterwards.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use apf::metrics::{Kind, Metric};
use features::Release;
use parking_lot::RwLock;

use super::instruments::{Counter, Gauge, Histogram};
use super::releases;

/// Once a metric has this many series, new label values are merged into a shared series. Clients
/// that may create CRDs, APIServices or webhooks could otherwise add series without limit.
pub(super) const SERIES_MAX: usize = 20_000;
/// The placeholder that kube-apiserver uses for a label value that is not allowed.
pub(super) const UNEXPECTED: &str = "unexpected";
/// Labels that have few possible values in most metrics. They are not replaced when a metric
/// reaches [`SERIES_MAX`].
const LOW_CARDINALITY_LABELS: [&str; 8] =
    ["code", "component", "dry_run", "operation", "rejected", "scope", "type", "verb"];

/// Names and values of labels, in alphabetical order of the names.
pub(super) type MetricLabels = Vec<(&'static str, String)>;

/// The series of one metric. prometheus-client's `Family` writes them in hash order and cannot be
/// iterated, while kube-apiserver sorts them by their labels.
#[derive(Debug)]
pub(super) struct MetricFamily<M> {
    metric: Metric,
    new: fn(&Metric) -> M,
    series: RwLock<BTreeMap<MetricLabels, M>>,
}

impl<M: Clone> MetricFamily<M> {
    fn of(metric: Metric, new: fn(&Metric) -> M) -> Arc<Self> {
        let family = Self { metric, new, series: RwLock::default() };
        // A metric without labels is exposed from the start, as in kube-apiserver. `process_*`
        // metrics are the exception, because the OS may not provide them.
        if metric.labels.is_empty() && !metric.name.starts_with("process_") {
            family.series.write().insert(MetricLabels::new(), new(&metric));
        }
        Arc::new(family)
    }

    /// Gets or creates the series with these labels.
    pub(super) fn series(&self, labels: &MetricLabels) -> M {
        debug_assert!(labels.iter().map(|(name, _)| *name).is_sorted(), "{labels:?}");
        if let Some(made) = self.series.read().get(labels) {
            return made.clone();
        }
        let mut series = self.series.write();
        let mut labels = labels.clone();
        if series.len() >= SERIES_MAX {
            let names =
                labels.iter_mut().filter(|(name, _)| !LOW_CARDINALITY_LABELS.contains(name));
            for (_, value) in names {
                UNEXPECTED.clone_into(value);
            }
        }
        series.entry(labels).or_insert_with(|| (self.new)(&self.metric)).clone()
    }

    /// Removes the series with these labels.
    pub(super) fn forget(&self, labels: &MetricLabels) {
        self.series.write().remove(labels);
    }

    /// All series, in the order of their labels.
    pub(super) fn snapshot(&self) -> Vec<(MetricLabels, M)> {
        let series = self.series.read();
        series.iter().map(|(labels, made)| (labels.clone(), made.clone())).collect()
    }
}

/// A handle to a series, which is created on first use.
#[derive(Debug)]
pub(super) struct LazySeries<M> {
    /// `None` if the emulated Kubernetes version does not have this metric.
    family: Option<Arc<MetricFamily<M>>>,
    labels: MetricLabels,
    made: OnceLock<M>,
    nowhere: fn() -> M,
}

impl<M: Clone> LazySeries<M> {
    fn new(
        family: Option<&Arc<MetricFamily<M>>>,
        mut labels: MetricLabels,
        nowhere: fn() -> M,
    ) -> Self {
        if let Some(family) = family {
            keep_declared_labels(&mut labels, &family.metric);
        }
        Self { family: family.cloned(), labels, made: OnceLock::new(), nowhere }
    }

    pub(super) fn get(&self) -> &M {
        self.made.get_or_init(|| match &self.family {
            Some(family) => family.series(&self.labels),
            None => (self.nowhere)(),
        })
    }
}

/// Keeps only the labels that the metric declares. If it has no label `group`, the group is
/// appended to `resource`, as in `deployments.apps`.
pub(super) fn keep_declared_labels(labels: &mut MetricLabels, metric: &Metric) {
    let is_constant = |name| metric.const_labels.iter().any(|(constant, _)| *constant == name);
    let dropped =
        labels.extract_if(.., |(name, _)| !metric.labels.contains(name) && !is_constant(*name));
    let group = dropped.filter(|(name, value)| *name == "group" && !value.is_empty()).last();
    if let Some((_, group)) = group
        && let Some((_, resource)) = labels.iter_mut().find(|(name, _)| *name == "resource")
    {
        resource.extend([".", &group]);
    }
}

/// All metric families, by name.
#[derive(Debug)]
pub(super) struct MetricFamilies {
    pub(super) release: Release,
    pub(super) counters: BTreeMap<&'static str, Arc<MetricFamily<Counter>>>,
    pub(super) gauges: BTreeMap<&'static str, Arc<MetricFamily<Gauge>>>,
    pub(super) histograms: BTreeMap<&'static str, Arc<MetricFamily<Histogram>>>,
}

fn histogram_of(metric: &Metric) -> Histogram {
    match metric.kind {
        Kind::Histogram(bounds) => Histogram::new(bounds),
        Kind::Counter | Kind::Gauge | Kind::TimingHistogram(_) => Histogram::new(&[]),
    }
}

impl MetricFamilies {
    /// Creates the families of the latest Kubernetes version.
    #[cfg(test)]
    pub(super) fn new() -> Self {
        Self::of(Release::LATEST)
    }

    /// Creates a family for each metric of a Kubernetes version, except the timing histograms,
    /// which flow control keeps itself.
    pub(super) fn of(release: Release) -> Self {
        let mut families = Self {
            release,
            counters: BTreeMap::new(),
            gauges: BTreeMap::new(),
            histograms: BTreeMap::new(),
        };

        for metric in releases::metrics(release) {
            match metric.kind {
                Kind::Counter => {
                    let family = MetricFamily::of(metric, |_| Counter::default());
                    families.counters.insert(metric.name, family);
                }
                Kind::Gauge => {
                    let family = MetricFamily::of(metric, |_| Gauge::default());
                    families.gauges.insert(metric.name, family);
                }
                Kind::Histogram(_) => {
                    let family = MetricFamily::of(metric, histogram_of);
                    families.histograms.insert(metric.name, family);
                }
                Kind::TimingHistogram(_) => {}
            }
        }
        families
    }

    pub(super) fn counter(&self, name: &str, labels: MetricLabels) -> LazySeries<Counter> {
        LazySeries::new(self.counters.get(name), labels, Counter::default)
    }

    pub(super) fn gauge(&self, name: &str, labels: MetricLabels) -> LazySeries<Gauge> {
        LazySeries::new(self.gauges.get(name), labels, Gauge::default)
    }

    /// Removes one series of a gauge.
    pub(super) fn remove_gauge_series(&self, name: &str, labels: MetricLabels) {
        if let LazySeries { family: Some(family), labels, .. } = self.gauge(name, labels) {
            family.forget(&labels);
        }
    }

    pub(super) fn histogram(&self, name: &str, labels: MetricLabels) -> LazySeries<Histogram> {
        LazySeries::new(self.histograms.get(name), labels, || Histogram::new(&[]))
    }

    /// Exposes an existing histogram as the only series of the unlabelled metric `name`.
    pub(super) fn share_histogram(&self, name: &str, histogram: &Histogram) {
        if let Some(family) = self.histograms.get(name) {
            family.series.write().insert(MetricLabels::new(), histogram.clone());
        }
    }
}

/// Builds a sorted label set.
pub(super) fn labels<const COUNT: usize>(pairs: [(&'static str, &str); COUNT]) -> MetricLabels {
    let mut labels: MetricLabels = pairs.map(|(name, value)| (name, value.to_owned())).into();
    labels.sort_unstable();
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incrementing_an_unknown_metric_changes_no_counter() {
        let families = MetricFamilies::new();
        families.counter("nope_total", labels([])).get().inc();
        assert!(
            families
                .counters
                .values()
                .all(|family| { family.snapshot().iter().all(|(_, counter)| counter.get() == 0) })
        );
    }

    #[test]
    fn new_label_values_above_the_series_limit_are_counted_in_a_shared_series() {
        let families = MetricFamilies::new();
        let name = "apiserver_request_total";
        for number in 0..SERIES_MAX + 100 {
            let labels = labels([("code", "500"), ("resource", &number.to_string())]);
            families.counter(name, labels).get().inc();
        }
        let series = families.counters[name].snapshot();
        assert_eq!(series.len(), SERIES_MAX + 1);
        let (shared, count) = series.last().unwrap();
        assert_eq!(
            (shared, count.get()),
            (&labels([("code", "500"), ("resource", UNEXPECTED)]), 100)
        );
    }

    #[test]
    fn the_same_labels_are_the_same_series() {
        let families = MetricFamilies::new();
        let name = "authentication_attempts";
        let first = families.counter(name, labels([("result", "success")]));
        let second = families.counter(name, labels([("result", "success")]));
        first.get().inc();
        second.get().inc();
        assert_eq!(first.get().get(), 2);
        assert_eq!(families.counters[name].snapshot().len(), 1);
    }
}
