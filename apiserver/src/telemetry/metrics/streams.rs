//! Counters of `exec`, `attach`, `portforward` and `log`.

use std::sync::Arc;

use apf::metrics::{Kind, Metric, Stability};

use super::Metrics;
use super::families::{MetricFamilies, labels};

const TRANSLATED: &str = "apiserver_stream_translator_requests_total";
const TUNNELLED: &str = "apiserver_stream_tunnel_requests_total";
const ROUTED: &str = "apiserver_websocket_streaming_requests_total";
const LOG_TLS_FAILURES: &str = "kube_apiserver_pod_logs_backend_tls_failure_total";
const LOGS: &str = "kube_apiserver_pod_logs_insecure_backend_total";

const fn counter(
    name: &'static str,
    labels: &'static [&'static str],
    meaning: &'static str,
) -> Metric {
    Metric::new(name, Kind::Counter, Stability::Alpha, labels, meaning)
}

pub(super) const METRICS: &[Metric] = &[
    counter(
        TRANSLATED,
        &["code"],
        "Number of commands that were translated from WebSocket to SPDY",
    ),
    counter(TUNNELLED, &["code"], "Number of port-forward tunnels, by the kubelet's response"),
    counter(
        ROUTED,
        &["proxy_type", "subresource"],
        "Number of requests for a stream, by where a WebSocket would be translated",
    ),
    counter(LOG_TLS_FAILURES, &[], "Number of logs that failed on the kubelet's certificate"),
    counter(
        LOGS,
        &["usage"],
        "Number of requests for logs, by whether they ask to skip TLS checks",
    ),
];

/// Counts `exec`, `attach`, `portforward` and `log` requests.
#[derive(Debug, Clone)]
pub(crate) struct StreamMetrics(Arc<MetricFamilies>);

impl Metrics {
    pub(crate) fn streams(&self) -> StreamMetrics {
        StreamMetrics(Arc::clone(&self.families))
    }
}

impl StreamMetrics {
    /// Counts a finished `exec` or `attach` stream that was translated from WebSocket to SPDY.
    /// `has_exited` is true if the command ran to completion, whatever its exit code.
    pub(crate) fn translated(&self, has_exited: bool) {
        self.count(TRANSLATED, [("code", if has_exited { "200" } else { "500" })]);
    }

    /// Counts a port-forward tunnel by the status code of the kubelet's response.
    pub(crate) fn tunnelled(&self, code: u16) {
        self.count(TUNNELLED, [("code", &code.to_string())]);
    }

    /// Counts a streaming request in the WebSocket metric. As in kube-apiserver, it is counted even
    /// if the client uses another protocol.
    pub(crate) fn routed(&self, subresource: &str) {
        self.count(
            ROUTED,
            [("proxy_type", "translated_at_apiserver"), ("subresource", subresource)],
        );
    }

    pub(crate) fn log_requested(&self, asks_to_skip_tls: bool) {
        let usage = if asks_to_skip_tls { "skip_tls_denied" } else { "enforce_tls" };
        self.count(LOGS, [("usage", usage)]);
    }

    pub(crate) fn log_failed_on_certificate(&self) {
        self.count(LOG_TLS_FAILURES, []);
    }

    fn count<const COUNT: usize>(&self, name: &str, pairs: [(&'static str, &str); COUNT]) {
        self.0.counter(name, labels(pairs)).get().inc();
    }
}
