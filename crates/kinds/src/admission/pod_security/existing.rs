//! Checks the existing pods of a namespace whose enforce level is raised or whose enforce version
//! changes.

use std::collections::{BTreeMap, BTreeSet};

use api::quote::go_quote;
use features::Release;

use super::check::{check, reasons};
use super::level::Standard;
use super::plugin::PodSecurity;
use super::pod::Pod;

/// The maximum number of a namespace's existing pods that are checked.
const EXISTING_PODS_MAX: usize = 3000;

/// A group of pods with the same violations.
#[derive(Default)]
struct ViolatingPods {
    /// The alphabetically first pod name.
    name: String,
    count: usize,
}

/// Sorts the first pod of each controller, and pods without a controller, to the front. The
/// remaining replicas probably have the same violations, so they are checked last. `controller`
/// returns the UID of a pod's controller.
#[must_use]
pub fn first_of_each<T>(pods: Vec<T>, controller: impl Fn(&T) -> Option<&str>) -> Vec<T> {
    let mut controllers = BTreeSet::new();
    let (mut first, others): (Vec<T>, Vec<T>) = pods.into_iter().partition(|pod| {
        controller(pod).is_none_or(|controller| controllers.insert(controller.to_owned()))
    });
    first.extend(others);
    first
}

impl PodSecurity {
    /// Returns warnings about the pods of a namespace that violate a new standard. `is_late` is
    /// called after each pod, and ends the check early by returning true.
    ///
    /// A pod is given as its name and its JSON, which needs only [`super::read_fields`] and
    /// [`super::tested_fields`]. Replicas then have equal texts, and a run of them is checked once.
    pub fn existing<'a>(
        &self,
        release: Release,
        namespace: &str,
        standard: Standard,
        pods: impl ExactSizeIterator<Item = (&'a str, String)>,
        mut is_late: impl FnMut() -> bool,
    ) -> Vec<String> {
        let mut found = BTreeMap::<String, ViolatingPods>::new();
        let mut checked = 0;
        let mut count = pods.len();
        let mut last_json = String::new();
        let mut last_reasons = None;
        for (name, json) in pods.take(EXISTING_PODS_MAX) {
            if json != last_json {
                last_reasons = self.reasons_of_text(release, standard, &json);
                last_json = json;
            }
            let Some(reasons) = &last_reasons else {
                count -= 1;
                continue;
            };
            checked += 1;
            if !reasons.is_empty() {
                found.entry(reasons.clone()).or_default().add(name);
            }
            if is_late() {
                break;
            }
        }

        let mut warnings = Vec::new();
        if checked < count {
            warnings.push(format!(
                "new PodSecurity enforce level only checked against the first {checked} of {count} \
                 existing pods"
            ));
        }
        if !found.is_empty() {
            let namespace = go_quote(namespace);
            warnings.push(format!(
                "existing pods in namespace {namespace} violate the new PodSecurity enforce level \
                 \"{standard}\""
            ));
        }

        let mut summary: Vec<String> =
            found.iter().map(|(reasons, group)| group.summary(reasons)).collect();
        summary.sort_unstable();
        warnings.extend(summary);
        warnings
    }

    /// Why a pod violates a standard: an empty text if it does not, and `None` if it is exempt.
    fn reasons_of_text(&self, release: Release, standard: Standard, json: &str) -> Option<String> {
        let pod = api::json::parse(json.as_bytes())?;
        let pod = Pod::of("Pod", &pod).filter(|pod| !self.has_exempt_class(*pod))?;
        Some(reasons(&check(release, standard, pod)))
    }
}

impl ViolatingPods {
    fn add(&mut self, name: &str) {
        if self.count == 0 || name < self.name.as_str() {
            name.clone_into(&mut self.name);
        }
        self.count += 1;
    }

    fn summary(&self, reasons: &str) -> String {
        let name = &self.name;
        match self.count {
            0 | 1 => format!("{name}: {reasons}"),
            2 => format!("{name} (and 1 other pod): {reasons}"),
            count => format!("{name} (and {} other pods): {reasons}", count - 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::admission::pod_security::level::{Level, Version};

    const BASELINE: Standard = Standard { level: Level::Baseline, version: Version::Latest };

    fn pod<'a>(name: &'a str, spec: &Value) -> (&'a str, String) {
        (name, json!({ "spec": spec }).to_string())
    }

    #[test]
    fn pods_with_the_same_findings_share_a_warning() {
        let pid = json!({ "hostPID": true });
        let ipc = json!({ "hostIPC": true, "volumes":
            [{ "name": "v", "hostPath": {} }] });
        let pods = [
            pod("c", &pid),
            pod("a", &pid),
            pod("b", &pid),
            pod("z", &ipc),
            pod("fine", &json!({})),
        ];
        let warnings = PodSecurity::default().existing(
            Release::default(),
            "n",
            BASELINE,
            pods.into_iter(),
            || false,
        );
        let expected = [
            "existing pods in namespace \"n\" violate the new PodSecurity enforce level \
             \"baseline:latest\"",
            "a (and 2 other pods): host namespaces",
            "z: host namespaces, hostPath volumes",
        ];
        assert_eq!(warnings, expected);
    }

    #[test]
    fn a_check_that_ends_early_is_reported() {
        let pods = ["a", "c", "b"].map(|name| pod(name, &json!({ "hostPID": true })));
        let mut calls = 0;
        let is_late = || {
            calls += 1;
            calls == 2
        };
        let warnings = PodSecurity::default().existing(
            Release::default(),
            "n",
            BASELINE,
            pods.into_iter(),
            is_late,
        );
        let first = "new PodSecurity enforce level only checked against the first 2 of 3 existing \
                     pods";
        assert_eq!(warnings.first().map(String::as_str), Some(first));
        assert_eq!(
            warnings.last().map(String::as_str),
            Some("a (and 1 other pod): host namespaces")
        );
    }

    #[test]
    fn replicas_are_checked_last() {
        let pods = vec![("a", Some("u")), ("b", Some("u")), ("c", None), ("d", Some("v"))];
        let names: Vec<&str> =
            first_of_each(pods, |(_, controller)| *controller).iter().map(|pod| pod.0).collect();
        assert_eq!(names, ["a", "c", "d", "b"]);
    }
}
