//! Which checks are in force, and what they find.

use super::checks::CHECKS;
use super::level::{Level, Standard, Version};
use super::pod::Pod;

/// What a pod must not be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// In a few words.
    pub reason: String,
    /// Where and how; may be empty.
    pub detail: String,
}

impl Finding {
    pub(super) fn new(reason: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { reason: reason.into(), detail: detail.into() }
    }
}

/// Looks at a pod.
pub(super) type Rule = fn(Pod<'_>) -> Option<Finding>;

/// A check, and how it changed from release to release.
pub(super) struct Check {
    /// Its name in kube-apiserver, by which checks of one level are ordered.
    pub(super) id: &'static str,
    /// The least strict level that it belongs to; never [`Level::Privileged`].
    pub(super) level: Level,
    /// From which minor release on which rule holds; increasing.
    pub(super) revisions: &'static [(u64, Rule)],
    /// The check that need not be made where this one is.
    pub(super) replaces: Option<&'static str>,
}

impl Check {
    fn rule(&self, minor: u64) -> Option<Rule> {
        let known = self.revisions.iter().rev().find(|(since, _)| *since <= minor);
        known.map(|(_, rule)| *rule)
    }
}

/// All that a pod must not be, by a standard.
#[must_use]
pub fn check(standard: Standard, pod: Pod<'_>) -> Vec<Finding> {
    let minor = match standard.version {
        Version::Minor(minor) => minor,
        Version::Latest => u64::MAX,
    };
    let in_force = || CHECKS.iter().filter(|check| check.level <= standard.level);
    let is_replaced = |id: &str| {
        in_force().any(|other| other.replaces == Some(id) && other.rule(minor).is_some())
    };
    let rules = in_force().filter(|check| !is_replaced(check.id));
    rules.filter_map(|check| check.rule(minor)?(pod)).collect()
}

/// The findings in a few words.
#[must_use]
pub fn reasons(findings: &[Finding]) -> String {
    let reasons: Vec<&str> = findings.iter().map(|finding| finding.reason.as_str()).collect();
    reasons.join(", ")
}

/// The findings in full.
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
    fn checks_stand_in_the_order_in_which_they_are_told() {
        assert!(CHECKS.is_sorted_by_key(|check| (check.level, check.id)));
        for check in &CHECKS {
            assert!(check.level > Level::Privileged, "{}", check.id);
            assert!(!check.revisions.is_empty(), "{}", check.id);
            let since = |revision: &(u64, Rule)| revision.0;
            assert!(check.revisions.is_sorted_by_key(since), "{}", check.id);
        }
    }

    #[test]
    fn what_is_replaced_is_there_and_less_strict() {
        for check in &CHECKS {
            let Some(id) = check.replaces else { continue };
            let replaced = CHECKS.iter().find(|other| other.id == id).unwrap();
            assert_eq!((check.level, replaced.level), (Level::Restricted, Level::Baseline));
        }
    }

    #[test]
    fn findings_are_told_with_and_without_where() {
        let findings = [Finding::new("a", "b, c"), Finding::new("d", "")];
        assert_eq!(reasons(&findings), "a, d");
        assert_eq!(details(&findings), "a (b, c), d");
    }
}
