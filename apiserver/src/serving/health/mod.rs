//! `/healthz`, `/livez`, `/readyz` and their checks.

mod following;
mod indicators;

use std::sync::atomic::{AtomicBool, Ordering};

use self::following::ReplicaSync;
use self::indicators::HealthIndicators;
use crate::serving::draining::ShutdownDrain;
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::HandlerReply;
use api::quote::go_quote;

/// kube-apiserver's checks, in its order. Checks of components that this server lacks always pass.
const CHECKS: &str = include_str!("health_checks.txt");

/// The check that passes once the flow control configuration has been read.
const CONSUMER_CHECK: &str = "poststarthook/priority-and-fairness-config-consumer";
/// The name of the Priority and Fairness filter's health check. The next constant is used instead
/// if that feature is disabled.
const FILTER_CHECK: &str = "poststarthook/priority-and-fairness-filter";
const MAX_IN_FLIGHT_CHECK: &str = "poststarthook/max-in-flight-filter";

/// One of the three health endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HealthEndpoint {
    Healthz,
    Livez,
    Readyz,
}

impl HealthEndpoint {
    pub(crate) const ALL: [Self; 3] = [Self::Healthz, Self::Livez, Self::Readyz];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Healthz => "healthz",
            Self::Livez => "livez",
            Self::Readyz => "readyz",
        }
    }

    /// Returns the names of this endpoint's checks, which depend on whether API Priority and
    /// Fairness is enabled.
    pub(crate) fn checks(
        self,
        priority_and_fairness: bool,
    ) -> impl Iterator<Item = &'static str> + Clone {
        CHECKS.lines().filter_map(move |line| {
            let (name, only) = line.split_once(' ').unwrap_or((line, ""));
            let here = match only {
                "" => true,
                "ready" => self == Self::Readyz,
                _ => self != Self::Readyz,
            };
            let name = match name {
                _ if priority_and_fairness => name,
                CONSUMER_CHECK => return None,
                FILTER_CHECK => MAX_IN_FLIGHT_CHECK,
                other => other,
            };
            here.then_some(name)
        })
    }
}

/// The components that health checks look at.
#[derive(Clone, Copy)]
pub(crate) struct HealthSources<'a> {
    pub(crate) storage: &'a dyn storage::Backend,
    pub(crate) draining: &'a ShutdownDrain,
}

/// The state of the health checks.
#[derive(Debug)]
pub(crate) struct HealthChecks {
    priority_and_fairness: bool,
    consumer_synced: AtomicBool,
    bootstrapped: AtomicBool,
    lacks_manifests: AtomicBool,
    pub(crate) indicators: HealthIndicators,
    pub(crate) following: ReplicaSync,
}

impl HealthChecks {
    /// The state before any post-start hook has finished.
    #[must_use]
    pub(crate) fn new(priority_and_fairness: bool) -> Self {
        Self {
            priority_and_fairness,
            consumer_synced: AtomicBool::new(false),
            bootstrapped: AtomicBool::new(false),
            lacks_manifests: AtomicBool::new(false),
            indicators: HealthIndicators::default(),
            following: ReplicaSync::default(),
        }
    }

    /// The names of an endpoint's checks.
    pub(crate) fn checks(
        &self,
        endpoint: HealthEndpoint,
    ) -> impl Iterator<Item = &'static str> + Clone {
        endpoint.checks(self.priority_and_fairness)
    }

    /// Records that the first flow control configuration was applied.
    pub(crate) fn set_consumer_synced(&self) {
        self.consumer_synced.store(true, Ordering::Relaxed);
    }

    /// Records that the bootstrap objects exist.
    pub(crate) fn set_bootstrapped(&self) {
        self.bootstrapped.store(true, Ordering::Relaxed);
    }

    /// Records whether any `--load` manifest has not been applied yet.
    pub(crate) fn set_lacks_manifests(&self, lacks: bool) {
        self.lacks_manifests.store(lacks, Ordering::Relaxed);
    }

    /// The names of the checks for which `/readyz` fails.
    pub(crate) fn failed_readiness_checks(&self, sources: HealthSources<'_>) -> Vec<&'static str> {
        let checks = self.checks(HealthEndpoint::Readyz);
        checks
            .filter(|check| self.failure(sources, HealthEndpoint::Readyz, check).is_some())
            .collect()
    }

    /// Why a check fails, if it does.
    fn failure(
        &self,
        sources: HealthSources<'_>,
        endpoint: HealthEndpoint,
        check: &str,
    ) -> Option<String> {
        let unfinished =
            |done: &AtomicBool| (!done.load(Ordering::Relaxed)).then(|| "not finished".to_owned());
        match check {
            "etcd" => sources.storage.status().failure,
            // A full disk fails only readiness, because a restart would not help.
            "etcd-readiness" => {
                let storage = sources.storage.status();
                storage.failure.or(storage.full.then(|| "the disk is full".to_owned()))
            }
            // Unapplied `--load` manifests are reported under this check, because adding a new
            // check would make the list differ from kube-apiserver's. `/healthz` fails because
            // envtest waits for it. `/livez` passes because a restart would not help.
            "poststarthook/bootstrap-controller" if endpoint != HealthEndpoint::Livez => {
                let lacks_manifests = self.lacks_manifests.load(Ordering::Relaxed);
                lacks_manifests.then(|| "a manifest of --load is not applied".to_owned())
            }
            "informer-sync" => self.following.failure(),
            CONSUMER_CHECK => unfinished(&self.consumer_synced),
            "poststarthook/priority-and-fairness-config-producer" => unfinished(&self.bootstrapped),
            "shutdown" => {
                sources.draining.is_initiated().then(|| "process is shutting down".to_owned())
            }
            _ => None,
        }
    }

    /// Responds to a request for an endpoint or for one of its checks.
    pub(crate) fn answer(
        &self,
        sources: HealthSources<'_>,
        request: &AuthorizedRequest,
        endpoint: HealthEndpoint,
        check: &str,
    ) -> HandlerReply {
        if !check.is_empty() {
            return self.respond_to_single_check(sources, endpoint, check);
        }

        let checks = self.checks(endpoint);
        let excluded: Vec<&str> = request.query.all("exclude").collect();
        let mut lines = String::new();
        let mut failed = false;
        for name in checks.clone() {
            if excluded.contains(&name) {
                lines.push_str(&format!("[+]{name} excluded: ok\n"));
                continue;
            }
            let failure = self.failure(sources, endpoint, name);
            self.indicators.record_result(name, endpoint, failure.is_none());
            if let Some(why) = failure {
                tracing::warn!(check = name, why, "a health check fails");
                lines.push_str(&format!("[-]{name} failed: reason withheld\n"));
                failed = true;
            } else {
                lines.push_str(&format!("[+]{name} ok\n"));
            }
        }

        let mut unknown: Vec<String> = excluded
            .iter()
            .filter(|name| !checks.clone().any(|check| check == **name))
            .map(|name| go_quote(name))
            .collect();
        unknown.sort_unstable();
        if !unknown.is_empty() {
            lines.push_str(&format!(
                "warn: some health checks cannot be excluded: no matches for {}\n",
                unknown.join(",")
            ));
        }

        if failed {
            return HandlerReply::text(500, format!("{lines}{} check failed\n", endpoint.name()));
        }
        if request.query.first("verbose").is_some() {
            return HandlerReply::text(200, format!("{lines}{} check passed\n", endpoint.name()));
        }
        HandlerReply::text(200, "ok")
    }

    fn respond_to_single_check(
        &self,
        sources: HealthSources<'_>,
        endpoint: HealthEndpoint,
        check: &str,
    ) -> HandlerReply {
        if !self.checks(endpoint).any(|name| name == check) {
            return HandlerReply::not_found();
        }
        match self.failure(sources, endpoint, check) {
            Some(why) => HandlerReply::text(500, format!("internal server error: {why}\n")),
            None => HandlerReply::Text {
                code: 200,
                text: "ok".to_owned(),
                content_type: "text/plain; charset=utf-8",
                nosniff: false,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shutdown_is_the_last_readiness_check() {
        assert_eq!(HealthEndpoint::Readyz.checks(true).last(), Some("shutdown"));
        assert_eq!(HealthEndpoint::Readyz.checks(true).count(), 36);
        assert_eq!(HealthEndpoint::Livez.checks(true).count(), 34);
    }

    #[test]
    fn without_priority_and_fairness_only_its_config_producer_is_checked() {
        let names = || HealthEndpoint::Readyz.checks(false);
        let about_it: Vec<_> = names().filter(|name| name.contains("priority-and")).collect();
        assert_eq!(about_it, ["poststarthook/priority-and-fairness-config-producer"]);
        assert!(names().any(|name| name == MAX_IN_FLIGHT_CHECK));
    }
}
