//! `/healthz`, `/livez`, `/readyz` and their checks.

mod following;
mod indicators;

use std::sync::atomic::{AtomicBool, Ordering};

use self::following::Following;
use self::indicators::Indicators;
use crate::serving::draining::Draining;
use crate::serving::request::Authorized;
use crate::serving::response::Reply;
use validation::text::go_quote;

/// kube-apiserver's checks, in its order. Checks of components that this server lacks always pass.
const CHECKS: &str = include_str!("health_checks.txt");

/// The check that passes once the flow control configuration has been read.
const CONSUMER_CHECK: &str = "poststarthook/priority-and-fairness-config-consumer";
/// The check of the Priority and Fairness filter, and its replacement when that is disabled.
const FILTER_CHECK: &str = "poststarthook/priority-and-fairness-filter";
const MAX_IN_FLIGHT_CHECK: &str = "poststarthook/max-in-flight-filter";

/// An endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Endpoint {
    Healthz,
    Livez,
    Readyz,
}

impl Endpoint {
    pub(crate) const ALL: [Self; 3] = [Self::Healthz, Self::Livez, Self::Readyz];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Healthz => "healthz",
            Self::Livez => "livez",
            Self::Readyz => "readyz",
        }
    }

    /// The names of its checks, with or without API Priority and Fairness.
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
pub(crate) struct Probed<'a> {
    pub(crate) storage: &'a dyn storage::Backend,
    pub(crate) draining: &'a Draining,
}

/// The state of the health checks.
#[derive(Debug)]
pub struct Health {
    priority_and_fairness: bool,
    consumer_synced: AtomicBool,
    bootstrapped: AtomicBool,
    lacks_manifests: AtomicBool,
    pub(crate) indicators: Indicators,
    pub(crate) following: Following,
}

impl Health {
    /// The state before any post-start hook has finished.
    #[must_use]
    pub fn new(priority_and_fairness: bool) -> Self {
        Self {
            priority_and_fairness,
            consumer_synced: AtomicBool::new(false),
            bootstrapped: AtomicBool::new(false),
            lacks_manifests: AtomicBool::new(false),
            indicators: Indicators::default(),
            following: Following::default(),
        }
    }

    /// The names of an endpoint's checks.
    pub(crate) fn checks(&self, endpoint: Endpoint) -> impl Iterator<Item = &'static str> + Clone {
        endpoint.checks(self.priority_and_fairness)
    }

    /// Records that the first flow control configuration was applied.
    pub fn set_consumer_synced(&self) {
        self.consumer_synced.store(true, Ordering::Relaxed);
    }

    /// Records that the bootstrap objects exist.
    pub fn set_bootstrapped(&self) {
        self.bootstrapped.store(true, Ordering::Relaxed);
    }

    /// Records whether a manifest of `--load` is not applied.
    pub(crate) fn set_lacks_manifests(&self, lacks: bool) {
        self.lacks_manifests.store(lacks, Ordering::Relaxed);
    }

    /// The names of the checks for which `/readyz` fails.
    pub(crate) fn failed_readiness_checks(&self, probed: Probed<'_>) -> Vec<&'static str> {
        let checks = self.checks(Endpoint::Readyz);
        checks.filter(|check| self.failure(probed, Endpoint::Readyz, check).is_some()).collect()
    }

    /// Why a check fails, if it does.
    fn failure(&self, probed: Probed<'_>, endpoint: Endpoint, check: &str) -> Option<String> {
        let unfinished =
            |done: &AtomicBool| (!done.load(Ordering::Relaxed)).then(|| "not finished".to_owned());
        match check {
            "etcd" => probed.storage.status().failure,
            // A full disk fails only readiness, because a restart would not help.
            "etcd-readiness" => {
                let storage = probed.storage.status();
                storage.failure.or(storage.full.then(|| "the disk is full".to_owned()))
            }
            // A new check would change the recorded responses. envtest waits for `/healthz`, and
            // `/livez` passes because a restart would not help.
            "poststarthook/bootstrap-controller" if endpoint != Endpoint::Livez => {
                let lacks_manifests = self.lacks_manifests.load(Ordering::Relaxed);
                lacks_manifests.then(|| "a manifest of --load is not applied".to_owned())
            }
            "informer-sync" => self.following.failure(),
            CONSUMER_CHECK => unfinished(&self.consumer_synced),
            "poststarthook/priority-and-fairness-config-producer" => unfinished(&self.bootstrapped),
            "shutdown" => {
                probed.draining.is_initiated().then(|| "process is shutting down".to_owned())
            }
            _ => None,
        }
    }

    /// Responds to a request for an endpoint or for one of its checks.
    pub(crate) fn answer(
        &self,
        probed: Probed<'_>,
        request: &Authorized,
        endpoint: Endpoint,
        check: &str,
    ) -> Reply {
        if !check.is_empty() {
            return self.answer_check(probed, endpoint, check);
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
            let failure = self.failure(probed, endpoint, name);
            self.indicators.note(name, endpoint, failure.is_none());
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
            return Reply::text(500, format!("{lines}{} check failed\n", endpoint.name()));
        }
        if request.query.first("verbose").is_some() {
            return Reply::text(200, format!("{lines}{} check passed\n", endpoint.name()));
        }
        Reply::text(200, "ok")
    }

    fn answer_check(&self, probed: Probed<'_>, endpoint: Endpoint, check: &str) -> Reply {
        if !self.checks(endpoint).any(|name| name == check) {
            return Reply::not_found();
        }
        match self.failure(probed, endpoint, check) {
            Some(why) => Reply::text(500, format!("internal server error: {why}\n")),
            None => Reply::Text {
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
    fn readiness_ends_with_shutdown() {
        assert_eq!(Endpoint::Readyz.checks(true).last(), Some("shutdown"));
        assert_eq!(Endpoint::Readyz.checks(true).count(), 36);
        assert_eq!(Endpoint::Livez.checks(true).count(), 34);
    }

    #[test]
    fn without_priority_and_fairness_only_its_objects_are_kept() {
        let names = || Endpoint::Readyz.checks(false);
        let about_it: Vec<_> = names().filter(|name| name.contains("priority-and")).collect();
        assert_eq!(about_it, ["poststarthook/priority-and-fairness-config-producer"]);
        assert!(names().any(|name| name == MAX_IN_FLIGHT_CHECK));
    }
}
