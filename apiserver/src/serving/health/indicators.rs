//! Serves `/metrics/slis`, which reports the results of past health checks as metrics.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use parking_lot::Mutex;

use super::HealthEndpoint;

/// The results of one check so far.
#[derive(Debug, Clone, Copy, Default)]
struct CheckResults {
    passed: u64,
    failed: u64,
    passed_last: bool,
}

/// The results by check and endpoint. Bounded, because the server defines the check names.
#[derive(Debug, Default)]
pub(crate) struct HealthIndicators(Mutex<BTreeMap<(&'static str, &'static str), CheckResults>>);

impl HealthIndicators {
    /// Records the result of one check. This is called for requests such as `/readyz`, but not for
    /// single checks such as `/readyz/etcd`.
    pub(crate) fn record_result(
        &self,
        check: &'static str,
        endpoint: HealthEndpoint,
        passed: bool,
    ) {
        let mut all = self.0.lock();
        let results = all.entry((check, endpoint.name())).or_default();
        results.passed += u64::from(passed);
        results.failed += u64::from(!passed);
        results.passed_last = passed;
    }

    /// Renders the Prometheus text format; `start_seconds` is the server's start as Unix time.
    pub(crate) fn text(&self, start_seconds: f64) -> String {
        let all = self.0.lock().clone();
        let mut last = String::new();
        let mut total = Vec::new();
        for ((check, endpoint), found) in &all {
            let passed = u8::from(found.passed_last);
            // Writing to a `String` cannot fail.
            let _written = writeln!(
                last,
                "kubernetes_healthcheck{{name=\"{check}\",type=\"{endpoint}\"}} {passed}"
            );
            for (status, count) in [("error", found.failed), ("success", found.passed)] {
                if count > 0 {
                    total.push(format!(
                        "kubernetes_healthchecks_total{{name=\"{check}\",status=\"{status}\",\
                         type=\"{endpoint}\"}} {count}\n"
                    ));
                }
            }
        }

        // Sorted by all labels, as in kube-apiserver.
        total.sort_unstable();

        let mut text = String::new();
        for (name, about, kind, lines) in [
            (
                "kubernetes_healthcheck",
                "[STABLE] This metric records the result of a single healthcheck.",
                "gauge",
                last,
            ),
            (
                "kubernetes_healthchecks_total",
                "[STABLE] This metric records the results of all healthcheck.",
                "counter",
                total.concat(),
            ),
            (
                "process_start_time_seconds",
                "[ALPHA] When the process started, in seconds since 1970",
                "gauge",
                format!("process_start_time_seconds {start_seconds}\n"),
            ),
        ] {
            if !lines.is_empty() {
                let _written = write!(text, "# HELP {name} {about}\n# TYPE {name} {kind}\n{lines}");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_result_and_totals_are_reported() {
        let indicators = HealthIndicators::default();
        indicators.record_result("etcd", HealthEndpoint::Livez, false);
        indicators.record_result("etcd", HealthEndpoint::Livez, true);
        indicators.record_result("etcd", HealthEndpoint::Livez, true);
        indicators.record_result("ping", HealthEndpoint::Readyz, true);
        let text = indicators.text(7.0);
        let lines: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            lines,
            [
                r#"kubernetes_healthcheck{name="etcd",type="livez"} 1"#,
                r#"kubernetes_healthcheck{name="ping",type="readyz"} 1"#,
                r#"kubernetes_healthchecks_total{name="etcd",status="error",type="livez"} 1"#,
                r#"kubernetes_healthchecks_total{name="etcd",status="success",type="livez"} 2"#,
                r#"kubernetes_healthchecks_total{name="ping",status="success",type="readyz"} 1"#,
                "process_start_time_seconds 7",
            ]
        );
    }

    #[test]
    fn metric_families_without_samples_are_omitted() {
        assert!(!HealthIndicators::default().text(7.0).contains("healthcheck"));
    }
}
