//! Selects the checks of a level and version, and runs them.

use features::Release;

use super::checks::CHECKS;
use super::level::{Level, Standard, Version};
use super::pod::Pod;

/// A pod's violation of one check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// A short description, such as `host namespaces`.
    pub reason: String,
    /// The offending fields and values; may be empty.
    pub detail: String,
}

impl Finding {
    pub(super) fn new(reason: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { reason: reason.into(), detail: detail.into() }
    }
}

/// One revision of a check. Returns the pod's violation, if any.
pub(super) type Rule = fn(Pod<'_>) -> Option<Finding>;

/// A check with its revisions across Kubernetes releases.
pub(super) struct Check {
    /// The check's ID in kube-apiserver. Checks of one level are sorted by it.
    pub(super) id: &'static str,
    /// The least strict level that includes the check; never [`Level::Privileged`].
    pub(super) level: Level,
    /// Each rule with the minor version that introduced it, in ascending order.
    pub(super) revisions: &'static [(u64, Rule)],
    /// The ID of a less strict check that is skipped when this one runs.
    pub(super) replaces: Option<&'static str>,
}

impl Check {
    fn rule(&self, minor: u64) -> Option<Rule> {
        let known = self.revisions.iter().rev().find(|(since, _)| *since <= minor);
        known.map(|(_, rule)| *rule)
    }
}

/// Returns all of a pod's violations of a standard.
#[must_use]
pub fn check(release: Release, standard: Standard, pod: Pod<'_>) -> Vec<Finding> {
    let minor = release.cap(match standard.version {
        Version::Minor(minor) => minor,
        Version::Latest => u64::MAX,
    });
    let enabled = || CHECKS.iter().filter(|check| check.level <= standard.level);
    let is_replaced =
        |id: &str| enabled().any(|other| other.replaces == Some(id) && other.rule(minor).is_some());
    let rules = enabled().filter(|check| !is_replaced(check.id));
    rules.filter_map(|check| check.rule(minor)?(pod)).collect()
}

/// The findings' reasons, separated by commas.
#[must_use]
pub fn reasons(findings: &[Finding]) -> String {
    let reasons: Vec<&str> = findings.iter().map(|finding| finding.reason.as_str()).collect();
    reasons.join(", ")
}

/// The findings' reasons with their details, separated by commas.
#[must_use]
pub fn details(findings: &[Finding]) -> String {
    let details = findings.iter().map(|Finding { reason, detail }| match detail.as_str() {
        "" => reason.clone(),
        detail => format!("{reason} ({detail})"),
    });
    details.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_are_sorted_in_reporting_order() {
        assert!(CHECKS.is_sorted_by_key(|check| (check.level, check.id)));
        for check in &CHECKS {
            assert!(check.level > Level::Privileged, "{}", check.id);
            assert!(!check.revisions.is_empty(), "{}", check.id);
            let since = |revision: &(u64, Rule)| revision.0;
            assert!(check.revisions.is_sorted_by_key(since), "{}", check.id);
        }
    }

    #[test]
    fn a_replaced_check_exists_and_is_less_strict() {
        for check in &CHECKS {
            let Some(id) = check.replaces else { continue };
            let replaced = CHECKS.iter().find(|other| other.id == id).unwrap();
            assert_eq!((check.level, replaced.level), (Level::Restricted, Level::Baseline));
        }
    }

    #[test]
    fn findings_are_formatted_with_and_without_details() {
        let findings = [Finding::new("a", "b, c"), Finding::new("d", "")];
        assert_eq!(reasons(&findings), "a, d");
        assert_eq!(details(&findings), "a (b, c), d");
    }
}
