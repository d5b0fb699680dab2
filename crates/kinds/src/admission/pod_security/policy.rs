//! What a namespace asks of its pods, by its labels.

use std::fmt::Display;
use std::str::FromStr;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

use super::level::{Level, Standard, Version};

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
const AUDIT: &str = "pod-security.kubernetes.io/audit";
const WARN: &str = "pod-security.kubernetes.io/warn";

/// The standards for the three things that happen to pods which do not meet them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Policy {
    /// They are refused.
    pub enforce: Standard,
    /// It is noted in the audit log.
    pub audit: Standard,
    /// Whoever makes them is warned.
    pub warn: Standard,
}

impl Policy {
    /// What the labels of a namespace ask for. What they leave open is as `defaults` say; what
    /// cannot be read is told, and refuses as much and warns as little as can be.
    #[must_use]
    pub fn of_labels(labels: &Value, defaults: Self) -> (Self, ErrorList) {
        let mut labels = Labels { labels, errors: ErrorList::default() };
        let enforce = labels.standard(ENFORCE, defaults.enforce, Level::Restricted);
        let audit = labels.standard(AUDIT, defaults.audit, Level::Privileged);
        let mut warn = labels.standard(WARN, defaults.warn, Level::Privileged);
        let enforced: Option<Level> = labels.text(ENFORCE).and_then(|text| text.parse().ok());
        // Who is strict when pods come warns as strictly of what will make them.
        if let Some(level) = enforced.filter(|level| *level > warn.level && !labels.has(WARN)) {
            warn.level = level;
            if !labels.has(&version_of(WARN)) {
                warn.version = enforce.version;
            }
        }
        (Self { enforce, audit, warn }, labels.errors)
    }

    /// Whether nothing is asked for.
    #[must_use]
    pub fn is_privileged(&self) -> bool {
        self.modes().iter().all(|(_, standard, _)| standard.level == Level::Privileged)
    }

    /// Whether both ask for the same.
    #[must_use]
    pub fn is_equivalent(&self, other: &Self) -> bool {
        let pairs = self.modes().into_iter().zip(other.modes());
        pairs.into_iter().all(|((_, a, _), (_, b, _))| a.is_equivalent(b))
    }

    /// The modes that the labels themselves ask something for, as in `enforce=baseline:latest`.
    #[must_use]
    pub fn asked(&self, labels: &Value) -> String {
        let given = |label: &str| labels.has(label) || labels.has(&version_of(label));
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

fn version_of(label: &str) -> String {
    format!("{label}-version")
}

struct Labels<'a> {
    labels: &'a Value,
    errors: ErrorList,
}

impl Labels<'_> {
    fn text(&self, label: &str) -> Option<&str> {
        self.labels.member(label).as_str()
    }

    fn has(&self, label: &str) -> bool {
        self.labels.has(label)
    }

    fn standard(&mut self, label: &str, default: Standard, unreadable: Level) -> Standard {
        Standard {
            level: self.read(label, default.level, unreadable),
            version: self.read(&version_of(label), default.version, Version::Latest),
        }
    }

    fn read<T: FromStr<Err: Display>>(&mut self, label: &str, default: T, unreadable: T) -> T {
        let Some(text) = self.text(label) else { return default };
        let why = match text.parse::<T>() {
            Ok(value) => return value,
            Err(why) => why.to_string(),
        };
        let path = Path::new("metadata").child("labels").key(label);
        let error = Error::invalid(&path, text, why);
        self.errors.push(error);
        unreadable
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
    fn labels_say_what_is_asked_and_warnings_follow_what_is_enforced() {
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
    fn what_cannot_be_read_refuses_much_and_warns_little() {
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
    fn a_stricter_default_is_not_loosened_by_what_is_enforced() {
        let standard = Standard { level: Level::Restricted, version: Version::Minor(20) };
        let defaults = Policy { warn: standard, ..Policy::default() };
        let labels = json!({ "pod-security.kubernetes.io/enforce": "baseline" });
        assert_eq!(Policy::of_labels(&labels, defaults).0.warn, standard);
    }

    #[test]
    fn only_what_labels_ask_for_is_told() {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "baseline",
            "pod-security.kubernetes.io/audit-version": "v1.1" });
        let (policy, _) = Policy::of_labels(&labels, Policy::default());
        assert_eq!(policy.asked(&labels), "enforce=baseline:latest");
    }
}
