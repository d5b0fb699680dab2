//! Measures the latency of each phase of a request, for the `apiserver.latency.k8s.io` audit
//! annotations and the SLI latency metric.

use std::time::Duration;

use api::time::go_duration;
use parking_lot::Mutex;
use registry::context::WriteDependency;

/// Only requests that take longer than this get latency annotations.
const SLOW_REQUEST: Duration = Duration::from_millis(500);
const PREFIX: &str = "apiserver.latency.k8s.io/";

/// A phase of serving a request, named as in kube-apiserver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those that are written")]
pub(crate) enum Part {
    ApfQueueWait,
    Authentication,
    Authorization,
    Impersonation,
    SerializeResponseObject,
}

impl Part {
    /// All phases, in the order of their declaration.
    pub(crate) const ALL: [Self; 5] = [
        Self::ApfQueueWait,
        Self::Authentication,
        Self::Authorization,
        Self::Impersonation,
        Self::SerializeResponseObject,
    ];

    /// The phase's name in annotation keys.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Authentication => "authentication",
            Self::Authorization => "authorization",
            Self::Impersonation => "impersonation",
            Self::ApfQueueWait => "apf-queue-wait",
            Self::SerializeResponseObject => "serialize-response-object",
        }
    }
}

/// The names of dependencies in annotation keys, indexed by [`WriteDependency`].
const DEPENDENCIES: [&str; 3] = ["mutating-webhook", "validating-webhook", "etcd"];

/// The time that one request has spent in each phase, in webhooks and in storage.
#[derive(Debug, Default)]
pub(crate) struct Parts(Mutex<PhaseDurations>);

#[derive(Debug, Default, Clone, Copy)]
struct PhaseDurations {
    parts: [Duration; Part::ALL.len()],
    dependencies: [Duration; DEPENDENCIES.len()],
}

impl Parts {
    /// Adds `duration` to the time spent in the request phase `part`.
    pub(crate) fn took(&self, part: Part, duration: Duration) {
        self.0.lock().parts[part as usize] += duration;
    }

    /// Records time spent waiting for an admission webhook or for storage.
    pub(super) fn waited(&self, on: WriteDependency, duration: Duration) {
        let total = &mut self.0.lock().dependencies[on as usize];
        *total = match on {
            // Validating webhooks run concurrently, so only the slowest counts.
            WriteDependency::ValidatingWebhook => duration.max(*total),
            WriteDependency::MutatingWebhook | WriteDependency::Storage => *total + duration,
        };
    }

    /// The time spent in APF queues and webhooks. The SLI latency metric excludes it, because it
    /// depends on the users' configuration.
    pub(crate) fn outside_sli(&self) -> Duration {
        let PhaseDurations { parts, dependencies } = *self.0.lock();
        parts[Part::ApfQueueWait as usize]
            + dependencies[WriteDependency::MutatingWebhook as usize]
            + dependencies[WriteDependency::ValidatingWebhook as usize]
    }

    /// The phases with a non-zero latency.
    #[must_use]
    pub(crate) fn taken(&self) -> Vec<(Part, Duration)> {
        let taken = self.0.lock().parts;
        Part::ALL.into_iter().zip(taken).filter(|(_, took)| !took.is_zero()).collect()
    }

    /// The latency annotations of a request's last event; none unless it was slow.
    pub(super) fn annotations(&self, total: Duration) -> Vec<(String, String)> {
        if total <= SLOW_REQUEST {
            return Vec::new();
        }
        let PhaseDurations { parts, dependencies } = *self.0.lock();
        let parts = Part::ALL.map(Part::name).into_iter().zip(parts);
        let all = parts.chain(DEPENDENCIES.into_iter().zip(dependencies));
        let mut latencies: Vec<_> = all.filter(|(_, took)| !took.is_zero()).collect();
        if !latencies.is_empty() {
            latencies.push(("total", total));
        }
        latencies
            .into_iter()
            .map(|(name, took)| (format!("{PREFIX}{name}"), go_duration(took)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phases_are_listed_in_declaration_order() {
        assert!(Part::ALL.into_iter().map(|part| part as usize).eq(0..Part::ALL.len()));
    }

    #[test]
    fn sli_latency_excludes_time_in_apf_queues_and_webhooks() {
        let parts = Parts::default();
        let seconds = Duration::from_secs;
        parts.took(Part::ApfQueueWait, seconds(1));
        parts.took(Part::Authorization, seconds(100));

        for (on, took) in [
            (WriteDependency::MutatingWebhook, 2),
            (WriteDependency::MutatingWebhook, 4),
            (WriteDependency::ValidatingWebhook, 16),
            (WriteDependency::ValidatingWebhook, 8),
            (WriteDependency::Storage, 32),
        ] {
            parts.waited(on, seconds(took));
        }

        assert_eq!(parts.outside_sli(), seconds(1 + 2 + 4 + 16));
        let latencies = parts.annotations(seconds(200));
        for (name, took) in
            [("mutating-webhook", "6s"), ("validating-webhook", "16s"), ("etcd", "32s")]
        {
            assert!(
                latencies.contains(&(format!("{PREFIX}{name}"), took.to_owned())),
                "{latencies:?}"
            );
        }
    }

    #[test]
    fn only_slow_requests_get_latency_annotations() {
        let parts = Parts::default();
        assert!(parts.annotations(Duration::from_secs(1)).is_empty());
        parts.took(Part::ApfQueueWait, Duration::from_secs(2));
        parts.took(Part::ApfQueueWait, Duration::from_secs(1));
        assert!(parts.annotations(Duration::from_millis(500)).is_empty());
        assert_eq!(
            parts.annotations(Duration::from_secs(4)),
            [
                ("apiserver.latency.k8s.io/apf-queue-wait".to_owned(), "3s".to_owned()),
                ("apiserver.latency.k8s.io/total".to_owned(), "4s".to_owned()),
            ]
        );
    }
}
