//! Metrics of the whole process: from the operating system, of webhook calls and of CEL rules.
//! Servers that share a process report the same values.

use std::any::Any;
use std::sync::LazyLock;

use registry::internal::{RuleWork, time_rules_with};
use system::os;
use tokio::time::Instant;

use super::families::{Families, Labels, labels};
use super::float;
use super::instruments::Histogram;
use super::reading::{Reading, Value};
use super::table::DEFAULT_BOUNDS;

static COMPILATION: LazyLock<Histogram> = LazyLock::new(|| Histogram::new(DEFAULT_BOUNDS));
static EVALUATION: LazyLock<Histogram> = LazyLock::new(|| Histogram::new(DEFAULT_BOUNDS));

/// Records in a histogram the time until it is dropped.
struct Timer(&'static Histogram, Instant);

impl Drop for Timer {
    fn drop(&mut self) {
        self.0.observe(self.1.elapsed().as_secs_f64());
    }
}

fn start_timer(work: RuleWork) -> Box<dyn Any> {
    let histogram: &Histogram = match work {
        RuleWork::Compilation => &COMPILATION,
        RuleWork::Evaluation => &EVALUATION,
    };
    Box::new(Timer(histogram, Instant::now()))
}

/// Starts timing the validation rules of CRDs.
pub(super) fn time_rules(families: &Families) {
    time_rules_with(start_timer);
    families.share_histogram("apiserver_cel_compilation_duration_seconds", &COMPILATION);
    families.share_histogram("apiserver_cel_evaluation_duration_seconds", &EVALUATION);
}

/// The current values, without those that the OS does not provide.
pub(super) fn read(start_seconds: f64) -> Vec<Reading> {
    let usage = os::process_usage();
    let calls = https::internal::webhook_calls();
    let unlabelled = [
        ("process_cpu_seconds_total", usage.cpu_seconds.map(Value::Seconds)),
        ("process_max_fds", os::open_files_limit().map(float).map(Value::Measure)),
        ("process_open_fds", usage.open_files.map(|open| Value::Measure(float(open as u64)))),
        ("process_resident_memory_bytes", usage.resident_bytes.map(Value::Measure)),
        ("process_start_time_seconds", Some(Value::Measure(start_seconds))),
        ("process_virtual_memory_bytes", usage.virtual_bytes.map(Value::Measure)),
        ("apiserver_webhooks_x509_insecure_sha1_total", Some(Value::Counter(calls.with_sha1))),
        ("apiserver_webhooks_x509_missing_san_total", Some(Value::Counter(calls.without_san))),
    ];
    let unlabelled = unlabelled.into_iter().filter_map(|(metric, value)| {
        Some(Reading { metric, labels: Labels::new(), value: value? })
    });
    let by_host = calls.by_host_and_code.into_iter().map(|((host, code), count)| {
        let code = code.map_or_else(|| "<error>".to_owned(), |code| code.to_string());
        Reading {
            metric: "rest_client_requests_total",
            labels: labels([("code", &code), ("host", &host), ("method", "POST")]),
            value: Value::Counter(count),
        }
    });
    unlabelled.chain(by_host).collect()
}
