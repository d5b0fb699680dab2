//! Adds aggregated group versions to the server's own discovery documents and OpenAPI index.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use api::json::Fields as _;
use serde_json::{Value, json};

use super::{Remote, Remotes};

/// The aggregator's own group. It has no APIService, and is listed first.
const OWN_GROUP: &str = "apiregistration.k8s.io";

/// A snapshot of all APIServices.
#[derive(Default)]
pub struct Listing {
    pub(super) remotes: Remotes,
    /// The priority of each group, local or aggregated.
    pub(super) priorities: BTreeMap<String, i64>,
}

impl Listing {
    /// Whether no APIService names a Service.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.remotes.is_empty()
    }

    /// Returns the aggregated API server of an APIService; `None` if the APIService is unknown or
    /// names no Service.
    #[must_use]
    pub fn remote(&self, name: &str) -> Option<&Arc<Remote>> {
        self.remotes.get(name)
    }

    /// Adds the aggregated group versions to an APIGroupList.
    pub fn add_to_groups(&self, list: &mut Value) {
        let version = |remote: &Remote| {
            let group = remote.spec.text("group");
            let version = remote.spec.text("version");
            json!({"groupVersion": format!("{group}/{version}"), "version": version})
        };
        self.add(
            &mut list["groups"],
            "/name",
            |name| json!({"name": name, "versions": []}),
            version,
        );
        for group in list.items_mut("groups") {
            group.set("preferredVersion", group["versions"][0].clone());
        }
    }

    /// Adds the aggregated group versions to an APIGroupDiscoveryList.
    pub fn add_to_aggregated(&self, list: &mut Value) {
        let version = |remote: &Remote| match remote.resources() {
            Some(resources) => {
                json!({"version": remote.spec.text("version"), "resources": resources, "freshness": "Current"})
            }
            None => json!({"version": remote.spec.text("version"), "freshness": "Stale"}),
        };
        self.add(
            &mut list["items"],
            "/metadata/name",
            |name| json!({"metadata": {"name": name}, "versions": []}),
            version,
        );
    }

    /// Adds the aggregated servers' OpenAPI documents to the index at `/openapi/v3`. The URLs have
    /// no hash, so clients revalidate them.
    pub fn add_to_openapi(&self, index: &mut Value) {
        for key in
            self.remotes.values().filter(|remote| remote.has_openapi()).map(|remote| remote.root())
        {
            if !index["paths"].has(&key) {
                index["paths"][&key] = json!({"serverRelativeURL": format!("/openapi/v3/{key}")});
            }
        }
    }

    /// Merges the aggregated versions into `groups`, which is ordered by priority and name. A
    /// version that is already listed is left as it is.
    fn add(
        &self,
        groups: &mut Value,
        name_at: &str,
        new_group: fn(&str) -> Value,
        version: impl Fn(&Remote) -> Value,
    ) {
        let Some(groups) = groups.as_array_mut() else { return };
        let name_of = |group: &Value| {
            group.pointer(name_at).and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        let rank =
            |name: String| (name != OWN_GROUP, Reverse(self.priorities.get(&name).copied()), name);

        let mut remotes: Vec<_> = self.remotes.values().collect();
        remotes.sort_by_key(|remote| Reverse(remote.spec.int("versionPriority")));

        // An aggregated version can change the priority of a local group. So remove such groups
        // here, and insert them at their new position below.
        let mut moved = BTreeMap::new();
        for name in remotes.iter().map(|remote| remote.spec.text("group")) {
            if let Some(at) = groups.iter().position(|group| name_of(group) == name) {
                moved.insert(name, groups.remove(at));
            }
        }

        for remote in &remotes {
            let name = remote.spec.text("group");
            let at = groups.iter().position(|group| name_of(group) == name).unwrap_or_else(|| {
                let own = rank(name.to_owned());
                let at = groups
                    .iter()
                    .rposition(|group| rank(name_of(group)) < own)
                    .map_or(0, |before| before + 1);
                groups.insert(at, moved.remove(name).unwrap_or_else(|| new_group(name)));
                at
            });

            if let Some(versions) = groups[at]["versions"].as_array_mut()
                && versions.iter().all(|it| it["version"] != remote.spec["version"])
            {
                versions.push(version(remote));
            }
        }
    }
}

/// Converts an APIResourceList into the resource entries of aggregated discovery.
pub(super) fn resources(list: &Value, spec: &Value) -> Vec<Value> {
    let mut resources = BTreeMap::<&str, Value>::new();
    for listed in list.items("resources") {
        let own_or =
            |member| if listed.is_blank(member) { spec.text(member) } else { listed.text(member) };
        let kind = json!({"group": own_or("group"), "version": own_or("version"), "kind": listed.text("kind")});
        let (name, subresource) =
            listed.text("name").split_once('/').unwrap_or((listed.text("name"), ""));

        let scope = if listed.flag("namespaced") { "Namespaced" } else { "Cluster" };
        let new = || json!({"resource": name, "scope": scope, "singularResource": "", "verbs": []});
        let resource = resources.entry(name).or_insert_with(new);

        if subresource.is_empty() {
            resource.set("responseKind", kind);
            for (member, from) in [
                ("singularResource", "singularName"),
                ("verbs", "verbs"),
                ("shortNames", "shortNames"),
                ("categories", "categories"),
            ] {
                if !listed.is_blank(from) {
                    resource.set(member, listed[from].clone());
                }
            }
        } else {
            let subresource = json!({"subresource": subresource, "responseKind": kind, "verbs": listed.items("verbs")});
            match &mut resource["subresources"] {
                Value::Array(all) => all.push(subresource),
                none => *none = json!([subresource]),
            }
        }
    }
    resources.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::super::Aggregator;
    use super::*;

    #[test]
    fn groups_and_versions_are_ordered_by_their_priorities() {
        let api_service = |group: &str, version: &str, priority: i64, service: Value| {
            json!({"metadata": {"name": format!("{version}.{group}")},
            "spec": {"group": group, "version": version, "groupPriorityMinimum": priority, "versionPriority": priority, "service": service}})
        };

        let aggregator = Aggregator::new(None, true);
        let service = json!({"namespace": "a", "name": "b"});
        aggregator.set(&[
            api_service("apps", "v1", 17_800, Value::Null),
            api_service("crd.io", "v1", 1000, Value::Null),
            api_service("high.io", "v1", 10, service.clone()),
            api_service("high.io", "v2", 2000, service.clone()),
            api_service("mixed.io", "v1", 1000, Value::Null),
            api_service("mixed.io", "v2", 1500, service.clone()),
            api_service("low.io", "v1", 100, service),
        ]);

        let local = |name| json!({"name": name, "versions": [{"groupVersion": format!("{name}/v1"), "version": "v1"}]});
        let mut list = json!({"groups": [local(OWN_GROUP), local("apps"), local("crd.io"), local("mixed.io")]});
        aggregator.listing().add_to_groups(&mut list);

        let preferred: Vec<_> = list
            .items("groups")
            .iter()
            .map(|group| &group["preferredVersion"]["groupVersion"])
            .collect();
        assert_eq!(
            preferred,
            [
                "apiregistration.k8s.io/v1",
                "apps/v1",
                "high.io/v2",
                "mixed.io/v1",
                "crd.io/v1",
                "low.io/v1"
            ]
        );
    }

    #[test]
    fn subresources_are_listed_under_their_resource() {
        let list = json!({"resources": [
            {"name": "as/scale", "namespaced": true, "group": "autoscaling", "version": "v1", "kind": "Scale", "verbs": ["get"]},
            {"name": "as", "singularName": "a", "namespaced": true, "kind": "A", "verbs": ["list"]}]});
        let expected = json!({"resource": "as", "scope": "Namespaced", "singularResource": "a", "verbs": ["list"],
            "responseKind": {"group": "g", "version": "v2", "kind": "A"},
            "subresources": [{"subresource": "scale", "responseKind": {"group": "autoscaling", "version": "v1", "kind": "Scale"}, "verbs": ["get"]}]});
        assert_eq!(resources(&list, &json!({"group": "g", "version": "v2"})), [expected]);
    }
}
