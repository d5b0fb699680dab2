//! Process-wide metrics: resource usage reported by the OS, webhook calls and CEL rule timings.
//! Servers that run in the same process report the same values, except for the start time.

use std::any::Any;
use std::sync::LazyLock;

use crds::rules::{RuleWork, time_rules_with};
use system::os;
use tokio::time::Instant;

use super::families::{MetricFamilies, MetricLabels, labels};
use super::float;
use super::instruments::Histogram;
use super::reading::{SeriesSnapshot, SeriesValue};
use super::table::DEFAULT_BOUNDS;

static COMPILATION: LazyLock<Histogram> = LazyLock::new(|| Histogram::new(DEFAULT_BOUNDS));
static EVALUATION: LazyLock<Histogram> = LazyLock::new(|| Histogram::new(DEFAULT_BOUNDS));

/// When dropped, records the elapsed time in a histogram.
struct HistogramTimer(&'static Histogram, Instant);

impl Drop for HistogramTimer {
    fn drop(&mut self) {
        self.0.observe(self.1.elapsed().as_secs_f64());
    }
}

fn start_timer(work: RuleWork) -> Box<dyn Any> {
    let histogram: &Histogram = match work {
        RuleWork::Compilation => &COMPILATION,
        RuleWork::Evaluation => &EVALUATION,
    };
    Box::new(HistogramTimer(histogram, Instant::now()))
}

/// Starts timing the validation rules of CRDs.
pub(super) fn start_timing_cel_rules(families: &MetricFamilies) {
    time_rules_with(start_timer);
    families.share_histogram("apiserver_cel_compilation_duration_seconds", &COMPILATION);
    families.share_histogram("apiserver_cel_evaluation_duration_seconds", &EVALUATION);
}

/// Reads the process-wide metrics. Values that the OS does not provide are left out.
pub(super) fn read(start_seconds: f64) -> Vec<SeriesSnapshot> {
    let usage = os::process_usage();
    let calls = https::webhook::webhook_calls();
    let unlabelled = [
        ("process_cpu_seconds_total", usage.cpu_seconds.map(SeriesValue::Seconds)),
        ("process_max_fds", os::open_files_limit().map(float).map(SeriesValue::Measure)),
        ("process_open_fds", usage.open_files.map(|open| SeriesValue::Measure(float(open as u64)))),
        ("process_resident_memory_bytes", usage.resident_bytes.map(SeriesValue::Measure)),
        ("process_start_time_seconds", Some(SeriesValue::Measure(start_seconds))),
        ("process_virtual_memory_bytes", usage.virtual_bytes.map(SeriesValue::Measure)),
        (
            "apiserver_webhooks_x509_insecure_sha1_total",
            Some(SeriesValue::Counter(calls.with_sha1)),
        ),
        (
            "apiserver_webhooks_x509_missing_san_total",
            Some(SeriesValue::Counter(calls.without_san)),
        ),
    ];

    let unlabelled = unlabelled.into_iter().filter_map(|(metric, value)| {
        Some(SeriesSnapshot { metric, labels: MetricLabels::new(), value: value? })
    });

    let by_host = calls.by_host_and_code.into_iter().map(|((host, code), count)| {
        let code = code.map_or_else(|| "<error>".to_owned(), |code| code.to_string());
        SeriesSnapshot {
            metric: "rest_client_requests_total",
            labels: labels([("code", &code), ("host", &host), ("method", "POST")]),
            value: SeriesValue::Counter(count),
        }
    });
    unlabelled.chain(by_host).collect()
}
