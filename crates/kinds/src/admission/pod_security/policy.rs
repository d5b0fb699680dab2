//! The Pod Security policy that a namespace's labels set.

use std::fmt::Display;
use std::str::FromStr;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

use super::level::{Level, Standard, Version};

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
const AUDIT: &str = "pod-security.kubernetes.io/audit";
const WARN: &str = "pod-security.kubernetes.io/warn";

/// The standard for each of the three Pod Security modes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Policy {
    /// Pods that violate this standard are rejected.
    pub enforce: Standard,
    /// Violations of this standard are recorded in the audit log.
    pub audit: Standard,
    /// Violations of this standard are returned to the client as warnings.
    pub warn: Standard,
}

impl Policy {
    /// Parses a namespace's Pod Security labels. Absent labels take their value from `defaults`.
    /// Invalid labels are returned as errors; an invalid level counts as `restricted` for enforce,
    /// and as `privileged` for audit and warn. Upstream: `PolicyToEvaluate`.
    #[must_use]
    pub fn of_labels(labels: &Value, defaults: Self) -> (Self, ErrorList) {
        let mut labels = LabelParser { labels, errors: ErrorList::default() };
        let enforce = labels.standard(ENFORCE, defaults.enforce, Level::Restricted);
        let audit = labels.standard(AUDIT, defaults.audit, Level::Privileged);
        let mut warn = labels.standard(WARN, defaults.warn, Level::Privileged);
        let enforced: Option<Level> = labels.text(ENFORCE).and_then(|text| text.parse().ok());
        // Without a warn label, raise the warn level to that of the enforce label, so that pod
        // templates get a warning.
        if let Some(level) = enforced.filter(|level| *level > warn.level && !labels.has(WARN)) {
            warn.level = level;
            if !labels.has(&version_label(WARN)) {
                warn.version = enforce.version;
            }
        }
        (Self { enforce, audit, warn }, labels.errors)
    }

    /// Whether all three modes are `privileged`.
    #[must_use]
    pub fn is_privileged(&self) -> bool {
        self.modes().iter().all(|(_, standard, _)| standard.level == Level::Privileged)
    }

    /// Whether, in every mode, both policies have the same standard or are both `privileged`.
    #[must_use]
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        let pairs = self.modes().into_iter().zip(other.modes());
        pairs.into_iter().all(|((_, a, _), (_, b, _))| a.is_equivalent(b))
    }

    /// Lists the non-privileged modes that the labels set, like `enforce=baseline:latest`.
    #[must_use]
    pub fn asked(&self, labels: &Value) -> String {
        let given = |label: &str| labels.has(label) || labels.has(&version_label(label));
        let asked = self
            .modes()
            .into_iter()
            .filter(|(_, standard, label)| standard.level != Level::Privileged && given(label));
        let asked: Vec<String> =
            asked.map(|(mode, standard, _)| format!("{mode}={standard}")).collect();
        asked.join(", ")
    }

    fn modes(&self) -> [(&'static str, Standard, &'static str); 3] {
        [
            ("enforce", self.enforce, ENFORCE),
            ("audit", self.audit, AUDIT),
            ("warn", self.warn, WARN),
        ]
    }
}

fn version_label(label: &str) -> String {
    format!("{label}-version")
}

struct LabelParser<'a> {
    labels: &'a Value,
    errors: ErrorList,
}

impl LabelParser<'_> {
    fn text(&self, label: &str) -> Option<&str> {
        self.labels.member(label).as_str()
    }

    fn has(&self, label: &str) -> bool {
        self.labels.has(label)
    }

    fn standard(&mut self, label: &str, default: Standard, fallback: Level) -> Standard {
        Standard {
            level: self.read(label, default.level, fallback),
            version: self.read(&version_label(label), default.version, Version::Latest),
        }
    }

    fn read<T: FromStr<Err: Display>>(&mut self, label: &str, default: T, fallback: T) -> T {
        let Some(text) = self.text(label) else { return default };
        let message = match text.parse::<T>() {
            Ok(value) => return value,
            Err(message) => message.to_string(),
        };
        let path = Path::new("metadata").child("labels").key(label);
        let error = Error::invalid(&path, text, message);
        self.errors.push(error);
        fallback
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(labels: &Value) -> (String, Vec<String>) {
        let labels = labels.as_object().unwrap().iter();
        let labels: Value = labels
            .map(|(mode, value)| (format!("{ENFORCE_PREFIX}{mode}"), value.clone()))
            .collect();
        let (policy, errors) = Policy::of_labels(&labels, Policy::default());
        let modes = policy.modes().map(|(_, standard, _)| standard.to_string());
        (modes.join(" "), errors.iter().map(ToString::to_string).collect())
    }

    const ENFORCE_PREFIX: &str = "pod-security.kubernetes.io/";

    #[test]
    fn labels_set_the_policy_and_warn_follows_enforce() {
        for (labels, policy) in [
            (json!({}), "privileged:latest privileged:latest privileged:latest"),
            (json!({"enforce": "baseline"}), "baseline:latest privileged:latest baseline:latest"),
            (
                json!({"enforce": "restricted", "enforce-version": "v1.20"}),
                "restricted:v1.20 privileged:latest restricted:v1.20",
            ),
            (
                json!({"enforce": "restricted", "enforce-version": "v1.20", "warn-version": "v1.30"}),
                "restricted:v1.20 privileged:latest restricted:v1.30",
            ),
            (
                json!({"enforce": "restricted", "warn": "privileged", "audit": "baseline"}),
                "restricted:latest baseline:latest privileged:latest",
            ),
        ] {
            assert_eq!(read(&labels), (policy.to_owned(), vec![]), "{labels}");
        }
    }

    #[test]
    fn invalid_labels_mean_restricted_for_enforce_and_privileged_otherwise() {
        let (policy, errors) = read(&json!({
            "enforce": "x", "enforce-version": "y", "audit": "x", "warn": "x", "warn-version": "v1",
        }));
        assert_eq!(policy, "restricted:latest privileged:latest privileged:latest");
        let expected = "metadata.labels[pod-security.kubernetes.io/enforce]: Invalid value: \"x\": \
                        must be one of privileged, baseline, restricted";
        assert_eq!(errors[0], expected);
        assert_eq!(errors.len(), 5);
    }

    #[test]
    fn enforce_does_not_loosen_a_stricter_warn_default() {
        let standard = Standard { level: Level::Restricted, version: Version::Minor(20) };
        let defaults = Policy { warn: standard, ..Policy::default() };
        let labels = json!({ "pod-security.kubernetes.io/enforce": "baseline" });
        assert_eq!(Policy::of_labels(&labels, defaults).0.warn, standard);
    }

    #[test]
    fn only_modes_set_by_labels_are_listed() {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "baseline",
            "pod-security.kubernetes.io/audit-version": "v1.1" });
        let (policy, _) = Policy::of_labels(&labels, Policy::default());
        assert_eq!(policy.asked(&labels), "enforce=baseline:latest");
    }
}
