//! The content remaining in a terminating namespace, and the conditions that report it. Pure.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The remaining content.
#[derive(Debug, Default, Clone, PartialEq, Eq, Hash)]
pub(super) struct Remains {
    /// Object counts by resource and group.
    resources: BTreeMap<(String, String), usize>,
    /// Object counts by finalizer.
    finalizers: BTreeMap<String, usize>,
}

impl Remains {
    /// Counts a remaining object.
    pub(super) fn add(&mut self, plural: &str, group: &str, finalizers: &[String]) {
        *self.resources.entry((plural.to_owned(), group.to_owned())).or_default() += 1;
        for finalizer in finalizers {
            *self.finalizers.entry(finalizer.clone()).or_default() += 1;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.resources.is_empty()
    }

    /// The namespace with updated conditions; `None` if they are up to date.
    pub(super) fn reported(&self, namespace: &Value, now: &str) -> Option<Value> {
        let resources = self.resources.iter().map(|((plural, group), count)| {
            format!("{plural}.{group} has {count} resource instances")
        });
        let finalizers = self
            .finalizers
            .iter()
            .map(|(name, count)| format!("{name} in {count} resource instances"));
        let join = |texts: Vec<String>| texts.join(", ");
        let wanted = [
            off(
                "NamespaceDeletionDiscoveryFailure",
                "ResourcesDiscovered",
                "All resources successfully discovered",
            ),
            off(
                "NamespaceDeletionGroupVersionParsingFailure",
                "ParsedGroupVersions",
                "All legacy kube types successfully parsed",
            ),
            off(
                "NamespaceDeletionContentFailure",
                "ContentDeleted",
                "All content successfully deleted, may be waiting on finalization",
            ),
            on(
                "NamespaceContentRemaining",
                "SomeResourcesRemain",
                &format!("Some resources are remaining: {}", join(resources.collect())),
            ),
            if self.finalizers.is_empty() {
                off(
                    "NamespaceFinalizersRemaining",
                    "ContentHasNoFinalizers",
                    "All content-preserving finalizers finished",
                )
            } else {
                on(
                    "NamespaceFinalizersRemaining",
                    "SomeFinalizersRemain",
                    &format!(
                        "Some content in the namespace has finalizers remaining: {}",
                        join(finalizers.collect())
                    ),
                )
            },
        ];
        with_conditions(namespace, &wanted, now)
    }
}

fn off(kind: &str, reason: &str, message: &str) -> Value {
    json!({ "type": kind, "status": "False", "reason": reason, "message": message })
}

fn on(kind: &str, reason: &str, message: &str) -> Value {
    json!({ "type": kind, "status": "True", "reason": reason, "message": message })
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
