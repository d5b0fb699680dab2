//! Encodes metrics in the Prometheus text format 0.0.4. As in kube-apiserver, families and series
//! are sorted, and empty families are omitted.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use apf::metrics::{Kind, Metric};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::prometheus_text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::registry::Registry;

use super::families::{MetricFamilies, MetricLabels, keep_declared_labels};
use super::flows::AllFlowSeries;
use super::ratios::RatioHistograms;
use super::reading::{PREFIX, SeriesSnapshot, SeriesValue};
use super::{releases, table};

/// prometheus-client appends this to every counter's name.
const COUNTER_SUFFIX: &str = "_total";

/// Renders the body of `/metrics`.
#[derive(Debug)]
pub(super) struct MetricsRenderer {
    families: Arc<MetricFamilies>,
    flows: Arc<AllFlowSeries>,
    ratios: RatioHistograms,
    /// The metrics of the emulated Kubernetes version, sorted by name.
    metrics: Arc<[Metric]>,
}

/// The collector of one scrape.
#[derive(Debug)]
struct ScrapeCollector {
    families: Arc<MetricFamilies>,
    metrics: Arc<[Metric]>,
    /// The series kept outside [`MetricFamilies`], grouped by metric.
    read: BTreeMap<&'static str, Vec<(MetricLabels, SeriesValue)>>,
}

impl MetricsRenderer {
    pub(super) fn new(
        families: Arc<MetricFamilies>,
        flows: Arc<AllFlowSeries>,
        ratios: RatioHistograms,
    ) -> Self {
        let mut metrics: Vec<_> = releases::metrics(families.release).collect();
        metrics.sort_unstable_by_key(|metric| metric.name);
        Self { families, flows, ratios, metrics: metrics.into() }
    }

    /// Renders the metric families, flow control's series and `others` in the Prometheus text
    /// format.
    pub(super) fn text(&self, others: Vec<SeriesSnapshot>) -> String {
        self.ratios.refresh_virtual_time();
        let mut read = BTreeMap::<_, Vec<_>>::new();
        for SeriesSnapshot { metric, labels, value } in
            self.ratios.read().into_iter().chain(self.flows.read()).chain(others)
        {
            read.entry(metric).or_default().push((labels, value));
        }

        for metric in self.metrics.iter() {
            let Some(series) = read.get_mut(metric.name.trim_start_matches(PREFIX)) else {
                continue;
            };
            for (labels, value) in series.iter_mut() {
                keep_declared_labels(labels, metric);
                value.convert_buckets(metric.kind);
            }
            series.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        }

        let families = Arc::clone(&self.families);
        let metrics = Arc::clone(&self.metrics);
        let mut registry = Registry::default();
        registry.register_collector(Box::new(ScrapeCollector { families, metrics, read }));

        let mut text = String::new();
        // Writing to a `String` cannot fail.
        let _written = encode(&mut text, &registry);
        match_kube_apiserver_format(&text)
    }
}

/// Matches kube-apiserver's output: strips `.0` from integers, and `_total` from counters whose
/// declared name lacks it.
fn match_kube_apiserver_format(text: &str) -> String {
    let bare = table::all().filter(|metric| metric.kind == Kind::Counter).map(|metric| metric.name);
    let bare: Vec<&str> = bare.filter(|name| !name.ends_with(COUNTER_SUFFIX)).collect();
    let mut out = String::with_capacity(text.len());
    for line in text.lines() {
        let line = line.strip_suffix(".0").unwrap_or(line);
        let (head, rest) = match line.strip_prefix("# ").and_then(|line| line.split_once(' ')) {
            Some((word, _)) => line.split_at("# ".len() + word.len() + 1),
            None => ("", line),
        };
        out.push_str(head);
        match bare.iter().find_map(|name| Some((name, strip_counter(rest, name)?))) {
            Some((name, rest)) => out.extend([name, rest]),
            None => out.push_str(rest),
        }
        out.push('\n');
    }
    out
}

/// Strips `{name}_total` from the start of `line`.
fn strip_counter<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let rest = line.strip_prefix(name)?.strip_prefix(COUNTER_SUFFIX)?;
    rest.starts_with([' ', '{']).then_some(rest)
}

impl Collector for ScrapeCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for metric in self.metrics.iter() {
            if let Some(series) = self.read.get(metric.name.trim_start_matches(PREFIX)) {
                write(&mut encoder, metric, series)?;
                continue;
            }
            match metric.kind {
                Kind::Counter => {
                    let Some(family) = self.families.counters.get(metric.name) else { continue };
                    write(&mut encoder, metric, &family.snapshot())?;
                }
                Kind::Gauge => {
                    let Some(family) = self.families.gauges.get(metric.name) else { continue };
                    write(&mut encoder, metric, &family.snapshot())?;
                }
                Kind::Histogram(_) => {
                    let Some(family) = self.families.histograms.get(metric.name) else { continue };
                    write(&mut encoder, metric, &family.snapshot())?;
                }
                Kind::TimingHistogram(_) => {}
            }
        }
        Ok(())
    }
}

fn write(
    encoder: &mut DescriptorEncoder<'_>,
    metric: &Metric,
    series: &[(MetricLabels, impl EncodeMetric)],
) -> fmt::Result {
    let Some((_, first)) = series.first() else { return Ok(()) };
    let name = if metric.kind == Kind::Counter {
        metric.name.strip_suffix(COUNTER_SUFFIX).unwrap_or(metric.name)
    } else {
        metric.name
    };
    let kind = first.metric_type();
    let mut family = encoder.encode_descriptor(name, &metric.help(), None, kind)?;
    for (labels, made) in series {
        made.encode(family.encode_family(labels)?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::match_kube_apiserver_format;

    #[test]
    fn whole_numbers_have_no_fraction() {
        assert_eq!(
            match_kube_apiserver_format("a{x=\"1.0\"} 3.0\nb 0.5\n"),
            "a{x=\"1.0\"} 3\nb 0.5\n"
        );
    }

    #[test]
    fn counters_declared_without_the_total_suffix_are_exposed_without_it() {
        let text = "# HELP authentication_attempts_total [ALPHA] x\n\
                    # TYPE authentication_attempts_total counter\n\
                    authentication_attempts_total{result=\"success\"} 1\n\
                    apiserver_request_total{code=\"200\"} 1\n";
        let expected = "# HELP authentication_attempts [ALPHA] x\n\
                        # TYPE authentication_attempts counter\n\
                        authentication_attempts{result=\"success\"} 1\n\
                        apiserver_request_total{code=\"200\"} 1\n";
        assert_eq!(match_kube_apiserver_format(text), expected);
    }
}
