//! PodSecurity as a whole: who is exempt, what is refused, and of what is warned.

use api::json::Fields;
use serde_json::Value;
use validation::field::ErrorList;
use validation::text::go_quote;

use super::check::{Finding, check, details};
use super::level::{Level, Standard};
use super::pod::Pod;
use super::policy::Policy;
use crate::admission::Refusal;

/// What the operator says about the standards of pods.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodSecurity {
    /// What is asked of pods in namespaces whose labels say nothing.
    pub defaults: Policy,
    /// The users of whom nothing is asked.
    pub exempt_users: Vec<String>,
    /// The namespaces in which nothing is asked.
    pub exempt_namespaces: Vec<String>,
    /// The runtime classes of pods of which nothing is asked.
    pub exempt_runtime_classes: Vec<String>,
}

/// Where pods are made, and by whom.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    /// The user.
    pub user: &'a str,
    /// The namespace's name.
    pub namespace: &'a str,
    /// The namespace's labels.
    pub labels: &'a Value,
}

/// What comes of looking at a pod.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Verdict {
    /// Why it is refused.
    pub refused: Option<Refusal>,
    /// Of what its maker is warned.
    pub warning: Option<String>,
    /// What the audit log is told, by the last part of its key.
    pub annotations: Vec<(&'static str, String)>,
}

/// What the keys of annotations begin with.
pub const ANNOTATION_PREFIX: &str = "pod-security.kubernetes.io/";

const ENFORCED: &str = "enforce-policy";
const VIOLATIONS: &str = "audit-violations";
const EXEMPT: &str = "exempt";
const ERROR: &str = "error";

impl Verdict {
    fn noting(key: &'static str, value: impl Into<String>) -> Self {
        Self { annotations: vec![(key, value.into())], ..Self::default() }
    }
}

/// What comes of looking at a namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NamespaceVerdict {
    /// Nothing.
    Fine,
    /// Its maker is warned.
    Warn(String),
    /// The pods that are there already have to be looked at: [`PodSecurity::existing`].
    Existing(Standard),
}

impl PodSecurity {
    /// Looks at a new pod, or at a changed one.
    #[must_use]
    pub fn pod(&self, place: Place<'_>, pod: &Value, old: Option<&Value>) -> Verdict {
        if let Some(reason) = self.exemption(place) {
            return Verdict::noting(EXEMPT, reason);
        }
        let (policy, errors) = Policy::of_labels(place.labels, self.defaults);
        if policy.is_privileged() && errors.is_empty() {
            return Verdict::noting(ENFORCED, policy.enforce.to_string());
        }
        if old.is_some_and(|old| !is_significant(pod, old)) {
            return Verdict::default();
        }
        let Some(pod) = Pod::of("Pod", pod) else { return Verdict::default() };
        if self.has_exempt_class(pod) {
            return Verdict::noting(EXEMPT, "runtimeClass");
        }
        let mut verdict = noted(policy.audit, pod, &errors);
        verdict.annotations.push((ENFORCED, policy.enforce.to_string()));
        let findings = check(policy.enforce, pod);
        if findings.is_empty() {
            verdict.warning = would_violate(policy.warn, pod);
        } else {
            let why = format!("violates {}", told(policy.enforce, &findings));
            verdict.refused = Some(Refusal(why));
        }
        verdict
    }

    /// Looks at what will make pods; that is never refused.
    #[must_use]
    pub fn template(&self, place: Place<'_>, kind: &str, object: &Value) -> Verdict {
        if let Some(reason) = self.exemption(place) {
            return Verdict::noting(EXEMPT, reason);
        }
        let (policy, errors) = Policy::of_labels(place.labels, self.defaults);
        let asks_nothing =
            [policy.warn, policy.audit].iter().all(|standard| standard.level == Level::Privileged);
        if asks_nothing && errors.is_empty() {
            return Verdict::default();
        }
        let Some(pod) = Pod::of(kind, object) else { return Verdict::default() };
        if self.has_exempt_class(pod) {
            return Verdict::noting(EXEMPT, "runtimeClass");
        }
        Verdict { warning: would_violate(policy.warn, pod), ..noted(policy.audit, pod, &errors) }
    }

    /// Looks at a new namespace, or at a changed one.
    ///
    /// # Errors
    ///
    /// What is wrong with its labels, unless it was before.
    pub fn namespace(
        &self,
        namespace: &Value,
        old: Option<&Value>,
    ) -> Result<NamespaceVerdict, ErrorList> {
        let metadata = namespace.member("metadata");
        let (name, labels) = (metadata.text("name"), metadata.member("labels"));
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
            return Ok(self.ignored(name, policy, labels));
        }
        Ok(match old {
            Some(_) => NamespaceVerdict::Existing(policy.enforce),
            None => NamespaceVerdict::Fine,
        })
    }

    /// Labels of a namespace in which they mean nothing.
    fn ignored(&self, name: &str, policy: Policy, labels: &Value) -> NamespaceVerdict {
        if policy.is_privileged() || policy.is_equivalent(&self.defaults) {
            return NamespaceVerdict::Fine;
        }
        NamespaceVerdict::Warn(format!(
            "namespace {} is exempt from Pod Security, and the policy ({}) will be ignored",
            go_quote(name),
            policy.asked(labels)
        ))
    }

    /// Why nothing is asked of pods, if so.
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

/// What the audit log is told of a pod that was looked at.
fn noted(audited: Standard, pod: Pod<'_>, errors: &ErrorList) -> Verdict {
    let mut verdict = Verdict::default();
    if let Some(errors) = errors.aggregate() {
        verdict.annotations.push((ERROR, format!("Failed to parse policy: {errors}")));
    }
    let violation = would_violate(audited, pod).map(|text| (VIOLATIONS, text));
    verdict.annotations.extend(violation);
    verdict
}

fn would_violate(standard: Standard, pod: Pod<'_>) -> Option<String> {
    let findings = check(standard, pod);
    let told = || format!("would violate {}", told(standard, &findings));
    (!findings.is_empty()).then(told)
}

fn told(standard: Standard, findings: &[Finding]) -> String {
    format!("PodSecurity \"{standard}\": {}", details(findings))
}

/// Whether pods that were fine may not be any more.
fn is_stricter(new: Standard, old: Standard) -> bool {
    let is_looser = new.version == old.version && new.level <= old.level;
    new.level != Level::Privileged && !is_looser
}

/// Whether a change is one of what checks look at: containers that come and go, and their images,
/// which in kube-apiserver stand for all that may change.
fn is_significant(pod: &Value, old: &Value) -> bool {
    let (spec, old) = (pod.member("spec"), old.member("spec"));
    let differs = |list: &str| {
        let (new, old) = (spec.items(list), old.items(list));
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
        json!(security().pod(place, &pod(""), None).refused.map(|why| why.0))
    }

    #[test]
    fn pods_are_refused_unless_somebody_is_exempt() {
        let labels = &namespace("baseline")["metadata"]["labels"];
        let why = "violates PodSecurity \"baseline:latest\": host namespaces (hostPID=true)";
        assert_eq!(place("alice", "n", labels), json!(why));
        assert_eq!(place("bob", "n", labels), Value::Null);
        assert_eq!(place("alice", "kube-system", labels), Value::Null);
        assert_eq!(place("alice", "n", &Value::Null), Value::Null);
        let place = Place { user: "alice", namespace: "n", labels };
        assert_eq!(security().pod(place, &pod("vm"), None).refused, None);
    }

    #[test]
    fn the_audit_log_is_told_what_was_enforced_violated_or_not_asked() {
        let labels = json!({
            "pod-security.kubernetes.io/enforce": "privileged",
            "pod-security.kubernetes.io/audit": "baseline",
            "pod-security.kubernetes.io/audit-version": "v1.30",
        });
        let told = |user, namespace, labels: &Value, class: &str| {
            let place = Place { user, namespace, labels };
            security().pod(place, &pod(class), None).annotations
        };
        let violation =
            "would violate PodSecurity \"baseline:v1.30\": host namespaces (hostPID=true)";
        assert_eq!(
            told("alice", "n", &labels, ""),
            [
                ("audit-violations", violation.to_owned()),
                ("enforce-policy", "privileged:latest".to_owned())
            ]
        );
        let enforced = ("enforce-policy", "privileged:latest".to_owned());
        assert_eq!(told("alice", "n", &Value::Null, ""), [enforced]);
        for (user, namespace, class, why) in [
            ("bob", "n", "", "user"),
            ("alice", "kube-system", "", "namespace"),
            ("alice", "n", "vm", "runtimeClass"),
        ] {
            assert_eq!(told(user, namespace, &labels, class), [("exempt", why.to_owned())]);
        }
        let place = Place { user: "alice", namespace: "n", labels: &labels };
        let template = json!({ "spec": { "template": pod("") } });
        let verdict = security().template(place, "Deployment", &template);
        assert_eq!(verdict.annotations, [("audit-violations", violation.to_owned())]);
        let wrong = json!({ "pod-security.kubernetes.io/enforce": "x" });
        let (key, text) = told("alice", "n", &wrong, "").remove(0);
        assert_eq!(key, "error");
        assert!(text.starts_with("Failed to parse policy: "), "{text}");
    }

    #[test]
    fn only_what_a_change_adds_is_looked_at() {
        let labels = &namespace("baseline")["metadata"]["labels"];
        let place = Place { user: "alice", namespace: "n", labels };
        let old = pod("");
        let mut new = old.clone();
        new["metadata"]["labels"] = json!({ "a": "b" });
        assert_eq!(security().pod(place, &new, Some(&old)).refused, None);
        new["spec"]["containers"][0]["image"] = json!("j");
        assert!(security().pod(place, &new, Some(&old)).refused.is_some());
        let mut new = old.clone();
        new["spec"]["ephemeralContainers"] = json!([{ "name": "d", "image": "i" }]);
        assert!(security().pod(place, &new, Some(&old)).refused.is_some());
    }

    #[test]
    fn existing_pods_are_looked_at_when_more_is_asked() {
        let change = |old: &Value, new: &Value| security().namespace(new, Some(old)).unwrap();
        let (privileged, baseline, restricted) =
            (namespace("privileged"), namespace("baseline"), namespace("restricted"));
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
    fn labels_have_to_be_right_unless_they_were_wrong_before() {
        let (wrong, other) = (namespace("x"), namespace("y"));
        assert!(security().namespace(&wrong, None).is_err());
        assert!(security().namespace(&wrong, Some(&other)).is_err());
        let unchanged = security().namespace(&wrong, Some(&wrong));
        assert_eq!(unchanged, Ok(NamespaceVerdict::Fine));
    }
}
