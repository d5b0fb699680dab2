//! The content remaining in a terminating namespace, and the conditions that report it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use api::status::{GroupResource, Status};
use serde_json::{Value, json};

use crate::error::LogCause;

/// The remaining content.
#[derive(Debug, Default, Clone, PartialEq, Eq, Hash)]
pub(super) struct Remains {
    /// Object counts by resource and group.
    resources: BTreeMap<(String, String), usize>,
    /// Object counts by finalizer.
    finalizers: BTreeMap<String, usize>,
    /// The first failure of a deletion, by resource and group: its message for the condition, and
    /// its cause for the log.
    failures: BTreeMap<(String, String), (String, LogCause)>,
    /// The group versions whose aggregated server is unavailable.
    undiscovered: BTreeSet<String>,
}

impl Remains {
    /// Counts a remaining object.
    pub(super) fn add(&mut self, plural: &str, group: &str, finalizers: &[String]) {
        *self.resources.entry((plural.to_owned(), group.to_owned())).or_default() += 1;
        for finalizer in finalizers {
            *self.finalizers.entry(finalizer.clone()).or_default() += 1;
        }
    }

    pub(super) fn add_failure(&mut self, plural: &str, group: &str, status: Status) {
        let resource = GroupResource { group, resource: plural }.to_string();
        let cause = LogCause::from(&status).about(&resource);
        self.failures
            .entry((plural.to_owned(), group.to_owned()))
            .or_insert((status.message, cause));
    }

    pub(super) fn add_undiscovered(&mut self, group: &str, version: &str) {
        self.undiscovered.insert(format!("{group}/{version}"));
    }

    /// Whether deleted objects wait for their finalizers or grace period.
    pub(super) fn has_objects(&self) -> bool {
        !self.resources.is_empty()
    }

    /// The distinct finalizers of the remaining objects.
    pub(super) fn finalizers(&self) -> impl Iterator<Item = &String> {
        self.finalizers.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Why some content could not be deleted. The conditions have all causes.
    pub(super) fn first_cause(&self) -> Option<LogCause> {
        let failure = self.failures.values().next().map(|(_, cause)| cause.clone());
        let unavailable = LogCause::from("its aggregated server is unavailable");
        failure.or_else(|| self.undiscovered.first().map(|version| unavailable.about(version)))
    }

    fn deletion_failure(&self) -> Option<String> {
        let count = self.failures.len();
        let mut messages =
            Vec::from_iter(self.failures.values().map(|(message, _)| message.clone()));
        messages.sort();
        list_message(&format!("Failed to delete all resource types, {count} remaining"), messages)
    }

    fn discovery_failure(&self) -> Option<String> {
        let start = format!(
            "Discovery failed for some groups, {} failing: unable to retrieve the complete list \
             of server APIs",
            self.undiscovered.len()
        );
        let stale = |version| format!("{version}: stale GroupVersion discovery: {version}");
        list_message(&start, self.undiscovered.iter().map(stale))
    }

    /// The namespace with updated conditions; `None` if they are up to date, or if nothing remains
    /// and the namespace has no conditions yet.
    pub(super) fn reported(&self, namespace: &Value, now: &str) -> Option<Value> {
        if self.is_empty() && namespace["status"]["conditions"].is_null() {
            return None;
        }

        let resources = self.resources.iter().map(|((plural, group), count)| {
            format!("{plural}.{group} has {count} resource instances")
        });
        let finalizers = self
            .finalizers
            .iter()
            .map(|(name, count)| format!("{name} in {count} resource instances"));

        let wanted = [
            condition(
                "NamespaceDeletionDiscoveryFailure",
                ("DiscoveryFailed", self.discovery_failure()),
                ("ResourcesDiscovered", "All resources successfully discovered"),
            ),
            condition(
                "NamespaceDeletionGroupVersionParsingFailure",
                ("GroupVersionParsingFailed", None),
                ("ParsedGroupVersions", "All legacy kube types successfully parsed"),
            ),
            condition(
                "NamespaceDeletionContentFailure",
                ("ContentDeletionFailed", self.deletion_failure()),
                (
                    "ContentDeleted",
                    "All content successfully deleted, may be waiting on finalization",
                ),
            ),
            condition(
                "NamespaceContentRemaining",
                ("SomeResourcesRemain", list_message("Some resources are remaining", resources)),
                ("ContentRemoved", "All content successfully removed"),
            ),
            condition(
                "NamespaceFinalizersRemaining",
                (
                    "SomeFinalizersRemain",
                    list_message(
                        "Some content in the namespace has finalizers remaining",
                        finalizers,
                    ),
                ),
                ("ContentHasNoFinalizers", "All content-preserving finalizers finished"),
            ),
        ];
        with_conditions(namespace, &wanted, now)
    }
}

/// A message that lists the items; `None` if there are none.
fn list_message(start: &str, items: impl IntoIterator<Item = String>) -> Option<String> {
    let items = Vec::from_iter(items);
    (!items.is_empty()).then(|| format!("{start}: {}", items.join(", ")))
}

/// Builds a condition. `on` and `off` are the reason and message for the status `True` and `False`.
/// The status is `True` if `on` has a message.
fn condition(kind: &str, on: (&str, Option<String>), off: (&str, &str)) -> Value {
    let (status, reason, message) = match on {
        (reason, Some(message)) => ("True", reason, message),
        (_, None) => ("False", off.0, off.1.to_owned()),
    };
    json!({ "type": kind, "status": status, "reason": reason, "message": message })
}

/// Sets conditions. Unchanged ones keep their `lastTransitionTime`.
fn with_conditions(namespace: &Value, wanted: &[Value], now: &str) -> Option<Value> {
    let stored = namespace["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let mut conditions = stored.clone();
    for wanted in wanted {
        let of_type = |condition: &&mut Value| condition["type"] == wanted["type"];
        let known = conditions.iter_mut().find(of_type);
        let same = |condition: &Value| {
            ["status", "reason", "message"].iter().all(|name| condition[*name] == wanted[*name])
        };
        if known.as_deref().is_some_and(same) {
            continue;
        }

        let mut condition = wanted.clone();
        condition["lastTransitionTime"] = json!(now);
        match known {
            Some(known) => *known = condition,
            None => conditions.push(condition),
        }
    }

    if conditions == stored {
        return None;
    }
    let mut namespace = namespace.clone();
    namespace["status"]["conditions"] = conditions.into();
    Some(namespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_have_upstream_messages_and_are_written_once() {
        let mut remains = Remains::default();
        assert!(remains.is_empty());
        remains.add("persistentvolumeclaims", "", &["kubernetes.io/pvc-protection".to_owned()]);
        remains.add("deployments", "apps", &[]);
        let namespace = json!({ "status": { "phase": "Terminating" } });
        let reported = remains.reported(&namespace, "t1").unwrap();
        let conditions = reported["status"]["conditions"].as_array().unwrap();
        assert_eq!(
            conditions[3]["message"],
            "Some resources are remaining: deployments.apps has 1 resource instances, \
             persistentvolumeclaims. has 1 resource instances"
        );
        assert_eq!(
            conditions[4]["message"],
            "Some content in the namespace has finalizers remaining: kubernetes.io/pvc-protection \
             in 1 resource instances"
        );
        assert_eq!(remains.reported(&reported, "t2"), None);
        remains.add("deployments", "apps", &[]);
        let again = remains.reported(&reported, "t2").unwrap();
        assert_eq!(again["status"]["conditions"][3]["lastTransitionTime"], "t2");
        assert_eq!(again["status"]["conditions"][4]["lastTransitionTime"], "t1");
    }
}
