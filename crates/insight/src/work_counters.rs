//! The counters in `/metrics` that show why requests get a 429: how long requests executed, how long
//! the server waited for webhooks and etcd, how many watchers writes had, and which resources got 429s.

use std::collections::BTreeMap;
use std::fmt;

use apf::dump::resource_name;
use serde::Serialize;

use crate::metrics::{ExecutionTime, label_value, split_sample};

pub(crate) const EVICTIONS: &str = "pods/eviction";
/// The server counts the 429s of paths such as `/apis` without naming the path.
const NO_RESOURCE: &str = "non-resource requests";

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
    /// The 429s of each other resource, from flow control or from anything else in the server.
    pub(crate) rejected_by_resource: BTreeMap<String, f64>,
    /// By priority level.
    writes: BTreeMap<String, f64>,
    /// The sum of the watchers of those writes.
    watchers: BTreeMap<String, f64>,
}

impl WorkCounters {
    /// Adds a line of `/metrics`, if it is a sample of one of these counters.
    pub(crate) fn record_line(&mut self, line: &str) -> Option<()> {
        let (name, rest) = line.trim().split_once('{')?;
        if name == "apiserver_request_total" && rest.contains("code=\"429\"") {
            let (labels, value) = split_sample(rest)?;
            self.record_429s(labels, value);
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
            "apiserver_flowcontrol_watch_count_samples" => {
                let sums =
                    if name.ends_with("_sum") { &mut self.watchers } else { &mut self.writes };
                *sums.entry(label("priority_level")).or_default() += value;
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

    fn record_429s(&mut self, labels: &str, count: f64) {
        let [group, resource, subresource] =
            ["group", "resource", "subresource"].map(|name| label_value(labels, name));
        let name = match resource {
            "" => NO_RESOURCE.to_owned(),
            _ => resource_name(group, resource, subresource),
        };

        if name == EVICTIONS {
            self.rejected_evictions += count;
        } else {
            *self.rejected_by_resource.entry(name).or_default() += count;
        }
    }

    /// How many watchers a write of the level had on average; `None` if there was no write.
    pub(crate) fn mean_watchers(&self, level: &str) -> Option<f64> {
        Some(self.watchers.get(level)? / self.writes.get(level)?)
    }

    /// The rise since an earlier scrape of the same server.
    pub(crate) fn since(&self, before: &Self) -> Self {
        Self {
            executions: time_rises(&self.executions, &before.executions),
            calls: time_rises(&self.calls, &before.calls),
            rejected_evictions: (self.rejected_evictions - before.rejected_evictions).max(0.0),
            rejected_by_resource: count_rises(
                &self.rejected_by_resource,
                &before.rejected_by_resource,
            ),
            writes: count_rises(&self.writes, &before.writes),
            watchers: count_rises(&self.watchers, &before.watchers),
        }
    }
}

/// Leaves out the counters that did not rise.
fn count_rises(
    after: &BTreeMap<String, f64>,
    before: &BTreeMap<String, f64>,
) -> BTreeMap<String, f64> {
    let rises =
        after.iter().map(|(key, after)| (key.clone(), after - before.get(key).unwrap_or(&0.0)));
    rises.filter(|(_, rise)| *rise > 0.0).collect()
}

fn time_rises<K: Clone + Ord>(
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
