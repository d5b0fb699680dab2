//! Keeps a local APIService for each group version that CRDs serve (upstream: the aggregator's
//! auto-registration controller), and deletes those of built-in versions that are no longer served.

use std::collections::BTreeSet;
use std::sync::Arc;

use registry::Subresource;
use registry::catalog::{REVIEW_GROUPS, Served};
use registry::objects::ObjectEntry;
use registry::resources::{Resources, is_group_disabled};
use registry::serving::AUTOMANAGED;
use serde_json::{Value, json};

use super::FIELD_MANAGER;
use crate::Client;
use crate::client::ResourceClient;
use crate::client::write::Write;
use crate::informer::{InformerEvent, holds};
use crate::runtime::hot_loops::HotLoops;
use crate::runtime::{self, Attempt, Options, Outcome, Queue, Reconciler, Reconciling, Scanning};
use crate::system_objects::api_services::has_inherited_edit;

const GROUP: &str = "apiregistration.k8s.io";
const PLURAL: &str = "apiservices";

/// Syncs the APIServices now, and whenever one changes. When the served custom resources change,
/// the caller must request a scan on the returned queue.
pub(super) fn start(client: &Client) -> Option<Arc<Queue>> {
    // The API group may be disabled.
    let api_services = ResourceClient::find(client, GROUP, PLURAL).ok()?;
    let remedy =
        format!("To change the APIService of a CRD, give it the label {AUTOMANAGED}=false");
    let options = Options {
        hot_loops: HotLoops::with_remedy(remedy),
        ..Options::new("apiservice-registration", |store| holds(store, GROUP, PLURAL))
    };

    let unserved = find_unserved(&api_services);
    Some(runtime::start(client, options, Arc::new(Registration { api_services, unserved })))
}

/// The APIServices that earlier starts created for built-in versions which this server does not
/// serve. Called only once, at the start: a replica that serves such a version recreates its
/// APIService, which must not be deleted again and again.
fn find_unserved(ResourceClient { client, store }: &ResourceClient) -> Vec<ObjectEntry> {
    let served = client.served();
    let is_unserved = |entry: &&ObjectEntry| {
        is_left_over(entry, &served.resources)
            && !has_inherited_edit(client, &entry.object.value(&store.resource))
    };
    store.cache.peek_list().entries.iter().filter(is_unserved).cloned().collect()
}

/// Whether an APIService belongs to a built-in group version that is not served.
fn is_left_over(entry: &ObjectEntry, resources: &Resources) -> bool {
    let (version, group) = entry.object.metadata.name.split_once('.').unwrap_or_default();
    let is_known = resources.has_version(group, version)
        || (version == "v1" && REVIEW_GROUPS.contains(&group));
    (!is_known || is_group_disabled(resources, group)) && is_built_in(entry)
}

struct Registration {
    api_services: ResourceClient,
    unserved: Vec<ObjectEntry>,
}

enum Repair {
    Create,
    UndoEdit,
    Delete { resource_version: String },
}

impl Registration {
    /// The write that an APIService needs, if any. `is_wanted` says whether a CRD serves its
    /// version.
    fn repair(&self, name: &str, is_wanted: bool) -> Option<Repair> {
        let store = &self.api_services.store;
        let Some(entry) = store.cache.peek(&store.resource.key("", name)) else {
            return is_wanted.then_some(Repair::Create);
        };

        let stored = entry.object.value(&store.resource);
        let is_unserved = is_built_in(&entry)
            && self.unserved.iter().any(|it| it.object.metadata.uid == entry.object.metadata.uid);

        if !is_automanaged(&stored) && !is_unserved {
            None
        } else if is_wanted {
            (stored["spec"] != api_service(name)["spec"]).then_some(Repair::UndoEdit)
        } else {
            // The precondition spares an APIService that a user points to a Service in the
            // meantime.
            Some(Repair::Delete { resource_version: entry.modified.to_string() })
        }
    }
}

impl Reconciler for Registration {
    fn observe(&self, _: &InformerEvent, queue: &Queue) {
        queue.request_scan();
    }

    fn scan(&self) -> Scanning<'_> {
        let ResourceClient { client, store } = &self.api_services;
        let wanted = wanted(&client.served().resources);
        let mut names = wanted.clone();
        names.extend(store.peek_in("").iter().map(|entry| entry.object.metadata.name.clone()));
        names.retain(|name| self.repair(name, wanted.contains(name)).is_some());
        Box::pin(async { Ok(Vec::from_iter(names)) })
    }

    fn reconcile<'a>(&'a self, name: &'a str, attempt: &'a Attempt<'a>) -> Reconciling<'a> {
        Box::pin(async move {
            let is_wanted = is_wanted(&self.api_services.client.served().resources, name);
            let context = self.api_services.context(FIELD_MANAGER, "", name, Subresource::NONE);
            let wanted = api_service(name);
            let undo = |live: &mut Value| {
                if is_automanaged(live) {
                    live["spec"] = wanted["spec"].clone();
                }
            };

            match self.repair(name, is_wanted) {
                None => {}
                Some(Repair::Create) => {
                    attempt.restore(&context, (), Write::Create(&wanted)).await?;
                }
                Some(Repair::UndoEdit) => attempt.restore(&context, (), Write::edit(&undo)).await?,
                Some(Repair::Delete { resource_version }) => {
                    let write = Write::Delete { resource_version: Some(&resource_version) };
                    attempt.write(&context, write).await?;
                }
            }
            Ok(Outcome::Done)
        })
    }
}

fn is_automanaged(api_service: &Value) -> bool {
    api_service["metadata"]["labels"][AUTOMANAGED] == "true"
}

fn is_built_in(api_service: &ObjectEntry) -> bool {
    api_service.object.metadata.labels.get(AUTOMANAGED).is_some_and(|value| value == "onstart")
}

/// Sets the `automanaged` label to `false` in an APIService manifest that points a CRD's version,
/// or a disabled built-in version, to a Service. Without the label, this controller would undo the
/// manifest.
pub fn take_over_version(manifest: &mut Value, Served { resources, stores, .. }: &Served) {
    let is_managed = |name: &str| {
        is_wanted(resources, name)
            || stores.peek(GROUP, PLURAL, "", name).is_some_and(|it| is_left_over(&it, resources))
    };
    let metadata = &manifest["metadata"];
    if manifest["spec"]["service"].is_object()
        && metadata["name"].as_str().is_some_and(is_managed)
        && matches!(metadata["labels"], Value::Null | Value::Object(_))
    {
        manifest["metadata"]["labels"][AUTOMANAGED] = "false".into();
    }
}

/// The names of the APIServices that custom resources need.
fn wanted(resources: &Resources) -> BTreeSet<String> {
    let kinds = resources.iter().filter(|each| !each.is_typed()).map(|each| &each.kind);
    kinds.map(|kind| format!("{}.{}", kind.version, kind.group)).collect()
}

/// Whether a name is among the [`wanted`] ones.
fn is_wanted(resources: &Resources, name: &str) -> bool {
    let (version, group) = name.split_once('.').unwrap_or_default();
    resources
        .iter()
        .any(|it| it.kind.group == group && it.kind.version == version && !it.is_typed())
}

fn api_service(name: &str) -> Value {
    let (version, group) = name.split_once('.').unwrap_or_default();
    json!({
        "metadata": { "name": name, "labels": { AUTOMANAGED: "true" } },
        "spec": {
            "group": group,
            "version": version,
            "groupPriorityMinimum": 1_000,
            "versionPriority": crate::client::preferred::CRD_PRIORITY,
        },
    })
}

#[cfg(test)]
mod tests {
    use registry::testing::{NOW, TestCluster};

    use super::*;

    #[tokio::test]
    async fn an_upgrade_keeps_an_api_service_that_was_given_a_service() {
        let client = Client::for_test(TestCluster::start().await.registry.into());
        let api_services = ResourceClient::find(&client, GROUP, PLURAL).unwrap();
        let store = &api_services.store;
        let remote = json!({"service": {"namespace": "a", "name": "a"}});
        for (name, created, spec) in [
            ("v1.earlier", NOW, &remote),
            ("v1.later", "2099-01-01T00:00:00Z", &remote),
            ("v1.local", NOW, &json!({})),
        ] {
            let metadata = json!({"name": name, "creationTimestamp": created, "labels": {AUTOMANAGED: "onstart"}});
            let object = json!({"metadata": metadata, "spec": spec});
            store.create(&store.resource.key("", name), &object, Default::default()).await.unwrap();
        }
        store.cache.wait_until(storage::cache::Freshness::Consistent).await.unwrap();
        client.catalog.set_upgrade_time(NOW.to_owned());
        let doomed = find_unserved(&api_services);
        let names: Vec<_> = doomed.iter().map(|it| it.object.metadata.name.as_str()).collect();
        assert_eq!(names, ["v1.later", "v1.local"]);
    }
}
