//! PodSecurity's decision on a request: exemptions, rejection, warnings and audit annotations.

use api::json::Fields;
use api::quote::go_quote;
use features::Release;
use serde_json::Value;
use validation::field::ErrorList;

use super::check::{Finding, check, details};
use super::level::{Level, Standard};
use super::pod::Pod;
use super::policy::Policy;
use crate::admission::Refusal;

/// The plugin's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodSecurity {
    /// The policy for modes that a namespace's labels do not set.
    pub defaults: Policy,
    /// The users whose writes of pods and pod templates are not checked.
    pub exempt_users: Vec<String>,
    /// The namespaces whose pods are not checked.
    pub exempt_namespaces: Vec<String>,
    /// The RuntimeClasses whose pods are not checked.
    pub exempt_runtime_classes: Vec<String>,
}

/// The user who sends a request, and the namespace that the request targets.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The namespace's name.
    pub namespace: &'a str,
    /// The namespace's labels.
    pub labels: &'a Value,
}

/// The result of checking a pod or a pod template.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Verdict {
    /// The reason for rejecting the request, if any.
    pub refused: Option<Refusal>,
    /// A warning for the client.
    pub warning: Option<String>,
    /// Audit annotations, keyed without [`ANNOTATION_PREFIX`].
    pub annotations: Vec<(&'static str, String)>,
}

/// The prefix of the plugin's audit annotation keys.
pub const ANNOTATION_PREFIX: &str = "pod-security.kubernetes.io/";

const ENFORCED: &str = "enforce-policy";
const VIOLATIONS: &str = "audit-violations";
const EXEMPT: &str = "exempt";
const ERROR: &str = "error";

impl Verdict {
    fn annotated(key: &'static str, value: impl Into<String>) -> Self {
        Self { annotations: vec![(key, value.into())], ..Self::default() }
    }
}

/// The result of checking a namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NamespaceVerdict {
    /// The namespace is admitted without a warning.
    Fine,
    /// The namespace is admitted with this warning.
    Warn(String),
    /// The caller must check the namespace's pods with [`PodSecurity::existing`].
    Existing(Standard),
}

impl PodSecurity {
    /// Checks a new or updated pod. Upstream: `Admission.ValidatePod`.
    #[must_use]
    pub fn pod(
        &self,
        release: Release,
        place: Place<'_>,
        pod: &Value,
        old: Option<&Value>,
    ) -> Verdict {
        if let Some(reason) = self.exemption(place) {
            return Verdict::annotated(EXEMPT, reason);
        }

        let (policy, errors) = Policy::of_labels(place.labels, self.defaults);
        if policy.is_privileged() && errors.is_empty() {
            return Verdict::annotated(ENFORCED, policy.enforce.to_string());
        }
        if old.is_some_and(|old| !is_significant(pod, old)) {
            return Verdict::default();
        }

        let Some(pod) = Pod::of("Pod", pod) else { return Verdict::default() };
        if self.has_exempt_class(pod) {
            return Verdict::annotated(EXEMPT, "runtimeClass");
        }

        let mut verdict = audit_verdict(release, policy.audit, pod, &errors);
        verdict.annotations.push((ENFORCED, policy.enforce.to_string()));
        let findings = check(release, policy.enforce, pod);
        if findings.is_empty() {
            verdict.warning = would_violate(release, policy.warn, pod);
        } else {
            let message = format!("violates {}", describe(policy.enforce, &findings));
            verdict.refused = Some(Refusal(message));
        }
        verdict
    }

    /// Checks an object's pod template, but never rejects it. Upstream: `ValidatePodController`.
    #[must_use]
    pub fn template(
        &self,
        release: Release,
        place: Place<'_>,
        kind: &str,
        object: &Value,
    ) -> Verdict {
        if let Some(reason) = self.exemption(place) {
            return Verdict::annotated(EXEMPT, reason);
        }

        let (policy, errors) = Policy::of_labels(place.labels, self.defaults);
        let is_privileged =
            [policy.warn, policy.audit].iter().all(|standard| standard.level == Level::Privileged);
        if is_privileged && errors.is_empty() {
            return Verdict::default();
        }

        let Some(pod) = Pod::of(kind, object) else { return Verdict::default() };
        if self.has_exempt_class(pod) {
            return Verdict::annotated(EXEMPT, "runtimeClass");
        }
        Verdict {
            warning: would_violate(release, policy.warn, pod),
            ..audit_verdict(release, policy.audit, pod, &errors)
        }
    }

    /// Checks a new or updated namespace. Upstream: `Admission.ValidateNamespace`.
    ///
    /// # Errors
    ///
    /// The Pod Security labels are invalid. An update is allowed if the old labels had the same
    /// errors.
    pub fn namespace(
        &self,
        namespace: &Value,
        old: Option<&Value>,
    ) -> Result<NamespaceVerdict, ErrorList> {
        let metadata = namespace.member("metadata");
        let name = metadata.text("name");
        let labels = metadata.member("labels");
        let (policy, errors) = Policy::of_labels(labels, self.defaults);

        let before = old
            .map(|old| Policy::of_labels(old.member("metadata").member("labels"), self.defaults));
        let is_known = before.as_ref().is_some_and(|(_, before)| *before == errors);
        if !errors.is_empty() && !is_known {
            return Err(errors);
        }

        if before.is_some_and(|(before, _)| !is_stricter(policy.enforce, before.enforce)) {
            return Ok(NamespaceVerdict::Fine);
        }
        if self.exempt_namespaces.iter().any(|exempt| exempt == name) {
            return Ok(self.exempt_namespace_verdict(name, policy, labels));
        }
        Ok(match old {
            Some(_) => NamespaceVerdict::Existing(policy.enforce),
            None => NamespaceVerdict::Fine,
        })
    }

    /// Warns if the labels of an exempt namespace set a policy, which has no effect.
    fn exempt_namespace_verdict(
        &self,
        name: &str,
        policy: Policy,
        labels: &Value,
    ) -> NamespaceVerdict {
        if policy.is_privileged() || policy.is_equivalent(&self.defaults) {
            return NamespaceVerdict::Fine;
        }
        NamespaceVerdict::Warn(format!(
            "namespace {} is exempt from Pod Security, and the policy ({}) will be ignored",
            go_quote(name),
            policy.asked(labels)
        ))
    }

    /// The reason why the request is exempt, if it is.
    fn exemption(&self, place: Place<'_>) -> Option<&'static str> {
        let Place { user, namespace, .. } = place;
        if self.exempt_namespaces.iter().any(|exempt| exempt == namespace) {
            Some("namespace")
        } else if self.exempt_users.iter().any(|exempt| exempt == user) {
            Some("user")
        } else {
            None
        }
    }

    pub(super) fn has_exempt_class(&self, pod: Pod<'_>) -> bool {
        let class = pod.spec.text("runtimeClassName");
        self.exempt_runtime_classes.iter().any(|exempt| exempt == class)
    }
}

/// A verdict with the audit annotations for label errors and for violations of `audited`.
fn audit_verdict(release: Release, audited: Standard, pod: Pod<'_>, errors: &ErrorList) -> Verdict {
    let mut verdict = Verdict::default();
    if let Some(errors) = errors.aggregate() {
        verdict.annotations.push((ERROR, format!("Failed to parse policy: {errors}")));
    }
    let violation = would_violate(release, audited, pod).map(|text| (VIOLATIONS, text));
    verdict.annotations.extend(violation);
    verdict
}

fn would_violate(release: Release, standard: Standard, pod: Pod<'_>) -> Option<String> {
    let findings = check(release, standard, pod);
    let describe = || format!("would violate {}", describe(standard, &findings));
    (!findings.is_empty()).then(describe)
}

fn describe(standard: Standard, findings: &[Finding]) -> String {
    format!("PodSecurity \"{standard}\": {}", details(findings))
}

/// Whether a pod that meets `old` might violate `new`.
fn is_stricter(new: Standard, old: Standard) -> bool {
    let is_looser = new.version == old.version && new.level <= old.level;
    new.level != Level::Privileged && !is_looser
}

/// Whether an update adds or removes containers or changes an image. kube-apiserver checks no other
/// pod updates. Upstream: `isSignificantPodUpdate`.
fn is_significant(pod: &Value, old: &Value) -> bool {
    let spec = pod.member("spec");
    let old = old.member("spec");
    let differs = |list: &str| {
        let new = spec.items(list);
        let old = old.items(list);
        let images = |(a, b): (&Value, &Value)| a.text("image") != b.text("image");
        new.len() != old.len() || new.iter().zip(old).any(images)
    };
    let ephemeral = spec.items("ephemeralContainers").iter().any(|new| {
        let known = old.items("ephemeralContainers").iter();
        let mut known = known.filter(|old| old.text("name") == new.text("name"));
        known.next().is_none_or(|old| old.text("image") != new.text("image"))
    });
    differs("containers") || differs("initContainers") || ephemeral
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::admission::pod_security::level::Version;

    fn security() -> PodSecurity {
        PodSecurity {
            exempt_users: vec!["bob".to_owned()],
            exempt_namespaces: vec!["kube-system".to_owned()],
            exempt_runtime_classes: vec!["vm".to_owned()],
            ..PodSecurity::default()
        }
    }

    fn namespace(level: &str) -> Value {
        json!({ "metadata": { "name": "n",
            "labels": { "pod-security.kubernetes.io/enforce": level } } })
    }

    fn pod(class: &str) -> Value {
        json!({ "metadata": {}, "spec": { "hostPID": true, "runtimeClassName": class,
            "containers": [{ "name": "a", "image": "i" }] } })
    }

    fn place(user: &'static str, namespace: &'static str, labels: &Value) -> Value {
        let place = Place { user, namespace, labels };
        json!(
            security()
                .pod(Release::default(), place, &pod(""), None)
                .refused
                .map(|message| message.0)
        )
    }

    #[test]
    fn violating_pods_are_rejected_unless_exempt() {
        let labels = &namespace("baseline")["metadata"]["labels"];
        let message = "violates PodSecurity \"baseline:latest\": host namespaces (hostPID=true)";
        assert_eq!(place("alice", "n", labels), json!(message));
        assert_eq!(place("bob", "n", labels), Value::Null);
        assert_eq!(place("alice", "kube-system", labels), Value::Null);
        assert_eq!(place("alice", "n", &Value::Null), Value::Null);
        let place = Place { user: "alice", namespace: "n", labels };
        assert_eq!(security().pod(Release::default(), place, &pod("vm"), None).refused, None);
    }

    #[test]
    fn audit_annotations_record_policy_violations_and_exemptions() {
        let labels = json!({
            "pod-security.kubernetes.io/enforce": "privileged",
            "pod-security.kubernetes.io/audit": "baseline",
            "pod-security.kubernetes.io/audit-version": "v1.30",
        });
        let annotations = |user, namespace, labels: &Value, class: &str| {
            let place = Place { user, namespace, labels };
            security().pod(Release::default(), place, &pod(class), None).annotations
        };

        let violation =
            "would violate PodSecurity \"baseline:v1.30\": host namespaces (hostPID=true)";
        assert_eq!(
            annotations("alice", "n", &labels, ""),
            [
                ("audit-violations", violation.to_owned()),
                ("enforce-policy", "privileged:latest".to_owned())
            ]
        );

        let enforced = ("enforce-policy", "privileged:latest".to_owned());
        assert_eq!(annotations("alice", "n", &Value::Null, ""), [enforced]);
        for (user, namespace, class, message) in [
            ("bob", "n", "", "user"),
            ("alice", "kube-system", "", "namespace"),
            ("alice", "n", "vm", "runtimeClass"),
        ] {
            assert_eq!(
                annotations(user, namespace, &labels, class),
                [("exempt", message.to_owned())]
            );
        }

        let place = Place { user: "alice", namespace: "n", labels: &labels };
        let template = json!({ "spec": { "template": pod("") } });
        let verdict = security().template(Release::default(), place, "Deployment", &template);
        assert_eq!(verdict.annotations, [("audit-violations", violation.to_owned())]);

        let wrong = json!({ "pod-security.kubernetes.io/enforce": "x" });
        let (key, text) = annotations("alice", "n", &wrong, "").remove(0);
        assert_eq!(key, "error");
        assert!(text.starts_with("Failed to parse policy: "), "{text}");
    }

    #[test]
    fn only_significant_updates_are_checked() {
        let labels = &namespace("baseline")["metadata"]["labels"];
        let place = Place { user: "alice", namespace: "n", labels };
        let old = pod("");
        let mut new = old.clone();
        new["metadata"]["labels"] = json!({ "a": "b" });
        assert_eq!(security().pod(Release::default(), place, &new, Some(&old)).refused, None);
        new["spec"]["containers"][0]["image"] = json!("j");
        assert!(security().pod(Release::default(), place, &new, Some(&old)).refused.is_some());
        let mut new = old.clone();
        new["spec"]["ephemeralContainers"] = json!([{ "name": "d", "image": "i" }]);
        assert!(security().pod(Release::default(), place, &new, Some(&old)).refused.is_some());
    }

    #[test]
    fn existing_pods_are_checked_when_the_level_is_tightened() {
        let change = |old: &Value, new: &Value| security().namespace(new, Some(old)).unwrap();
        let privileged = namespace("privileged");
        let baseline = namespace("baseline");
        let restricted = namespace("restricted");
        let existing =
            |level| NamespaceVerdict::Existing(Standard { level, version: Version::Latest });
        assert_eq!(change(&privileged, &baseline), existing(Level::Baseline));
        assert_eq!(change(&baseline, &restricted), existing(Level::Restricted));
        for (old, new) in
            [(&restricted, &baseline), (&baseline, &baseline), (&baseline, &privileged)]
        {
            assert_eq!(change(old, new), NamespaceVerdict::Fine);
        }
    }

    #[test]
    fn invalid_labels_are_rejected_unless_unchanged() {
        let wrong = namespace("x");
        let other = namespace("y");
        assert!(security().namespace(&wrong, None).is_err());
        assert!(security().namespace(&wrong, Some(&other)).is_err());
        let unchanged = security().namespace(&wrong, Some(&wrong));
        assert_eq!(unchanged, Ok(NamespaceVerdict::Fine));
    }
}
