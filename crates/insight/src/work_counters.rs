//! The counters in `/metrics` that show why seats are full: how long requests executed, and how long
//! the server waited for webhooks and etcd.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use crate::metrics::{ExecutionTime, label_value, split_sample};

/// Something that a request waits for while it holds its seats.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase", tag = "kind", content = "name")]
pub(crate) enum Dependency {
    AdmissionWebhook(String),
    AuthorizationWebhook(String),
    /// With the name of the CRD.
    ConversionWebhook(String),
    Etcd,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct WorkCounters {
    /// By priority level. Empty if the server lacks the metric.
    pub(crate) executions: BTreeMap<String, ExecutionTime>,
    pub(crate) calls: BTreeMap<Dependency, ExecutionTime>,
    /// The 429s of `pods/eviction`, from flow control or from a disruption budget.
    pub(crate) rejected_evictions: f64,
}

impl WorkCounters {
    /// Adds a line of `/metrics`, if it is a sample of one of these counters.
    pub(crate) fn record_line(&mut self, line: &str) -> Option<()> {
        let (name, rest) = line.trim().split_once('{')?;
        if name == "apiserver_request_total" && rest.contains("\"eviction\"") {
            let (labels, value) = split_sample(rest)?;
            let found = ["resource", "subresource", "code"].map(|name| label_value(labels, name));
            if found == ["pods", "eviction", "429"] {
                self.rejected_evictions += value;
            }
            return Some(());
        }

        let histogram = name.strip_suffix("_sum").or_else(|| name.strip_suffix("_count"))?;
        let (labels, value) = split_sample(rest)?;
        let label = |name| label_value(labels, name).to_owned();
        let dependency = match histogram {
            "apiserver_flowcontrol_request_execution_seconds" => {
                let time = self.executions.entry(label("priority_level")).or_default();
                time.record_sample(name, value);
                return Some(());
            }
            "apiserver_admission_webhook_admission_duration_seconds" => {
                Dependency::AdmissionWebhook(label("name"))
            }
            "apiserver_authorization_webhook_duration_seconds" => {
                Dependency::AuthorizationWebhook(label("name"))
            }
            "apiserver_crd_conversion_webhook_duration_seconds" => {
                Dependency::ConversionWebhook(label("crd_name"))
            }
            "etcd_request_duration_seconds" => Dependency::Etcd,
            _ => return None,
        };
        self.calls.entry(dependency).or_default().record_sample(name, value);
        Some(())
    }

    /// The rise since an earlier scrape of the same server.
    pub(crate) fn since(&self, before: &Self) -> Self {
        Self {
            executions: rises(&self.executions, &before.executions),
            calls: rises(&self.calls, &before.calls),
            rejected_evictions: (self.rejected_evictions - before.rejected_evictions).max(0.0),
        }
    }
}

fn rises<K: Clone + Ord>(
    after: &BTreeMap<K, ExecutionTime>,
    before: &BTreeMap<K, ExecutionTime>,
) -> BTreeMap<K, ExecutionTime> {
    let rises = after.iter().map(|(key, after)| {
        let before = before.get(key).copied().unwrap_or_default();
        let seconds = (after.seconds - before.seconds).max(0.0);
        let requests = (after.requests - before.requests).max(0.0);
        (key.clone(), ExecutionTime { seconds, requests })
    });
    rises.collect()
}

impl fmt::Display for Dependency {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AdmissionWebhook(name) => write!(out, "admission webhook {name}"),
            Self::AuthorizationWebhook(name) => write!(out, "authorization webhook {name}"),
            Self::ConversionWebhook(crd) => write!(out, "the conversion webhook of {crd}"),
            Self::Etcd => out.write_str("etcd"),
        }
    }
}
