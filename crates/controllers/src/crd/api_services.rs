//! Keeps a local APIService for each group version that CRDs serve (upstream: the aggregator's
//! auto-registration controller), and deletes those of built-in versions that are no longer served.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::status::Status;
use futures_util::FutureExt as _;
use registry::Subresource;
use registry::catalog::{REVIEW_GROUPS, Served};
use registry::internal::is_group_disabled;
use registry::internal::own_writes::deletion_needs_admission;
use registry::internal::serving::AUTOMANAGED;
use registry::objects::ObjectEntry;
use registry::options::DeleteOptions;
use registry::resources::Resources;
use registry::write::{Deletion, UpdatedObject};
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{FIELD_MANAGER, RETRY};
use crate::Client;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::hot_loops::HotLoops;
use crate::isolation::unless_rejected;
use crate::pause::pause_after;
use crate::reviewed::ReviewedWrites;
use crate::system_objects::api_services::has_inherited_edit;
use crate::watched::{WatchSet, find_all};

const GROUP: &str = "apiregistration.k8s.io";
const PLURAL: &str = "apiservices";

/// Syncs now, when an APIService changes, and when `served` says that the catalog did.
pub(super) fn start(client: &Client, served: Arc<Notify>) {
    // The API group may be disabled.
    let Ok(clients) = find_all(client, GROUP, &[PLURAL]) else { return };
    let mut watches = WatchSet::new(clients);
    let unserved = of_unserved_versions(&watches.clients[0]);
    let writes = ReviewedWrites::new(client, PLURAL);
    client.spawn(async move {
        let hot_loops = Arc::new(HotLoops::with_remedy(format!(
            "To change the APIService of a CRD, give it the label {AUTOMANAGED}=false"
        )));
        loop {
            let begin = Instant::now();
            if let Err(error) = pass(&watches.clients[0], &unserved, &hot_loops, &writes).await {
                tracing::error!(
                    error = error.to_string(),
                    "the APIServices of CRDs are out of date"
                );
                tokio::time::sleep(RETRY).await;
                continue;
            }
            tokio::time::sleep(pause_after(begin.elapsed())).await;
            tokio::select! {
                () = watches.changed() => {}
                () = served.notified() => {}
                () = hot_loops.any_due() => {}
                _ = writes.due() => {}
            }
        }
    });
}

/// The stored APIServices that earlier starts made for versions which this server does not serve.
/// They are listed only once, because a replica that serves such a version creates its APIService again.
fn of_unserved_versions(ResourceClient { client, store }: &ResourceClient) -> Vec<ObjectEntry> {
    let served = client.served();
    let is_unserved = |entry: &&ObjectEntry| {
        is_left_over(entry, &served.resources)
            && !has_inherited_edit(client, &entry.object.value(&store.resource))
    };
    store.cache.peek_list().entries.iter().filter(is_unserved).cloned().collect()
}

/// Whether an APIService is that of a built-in version which is not served.
fn is_left_over(entry: &ObjectEntry, resources: &Resources) -> bool {
    let (version, group) = entry.object.metadata.name.split_once('.').unwrap_or_default();
    let is_known = resources.has_version(group, version)
        || (version == "v1" && REVIEW_GROUPS.contains(&group));
    (!is_known || is_group_disabled(resources, group)) && is_built_in(entry)
}

async fn pass(
    api_services: &ResourceClient,
    unserved: &[ObjectEntry],
    hot_loops: &Arc<HotLoops>,
    writes: &ReviewedWrites,
) -> Result<(), Error> {
    let ResourceClient { client, store } = api_services;
    let writer = || Writer { api_services: api_services.clone(), hot_loops: Arc::clone(hot_loops) };
    let mut missing = wanted(&client.served().resources);
    let mut due = Vec::new();
    for entry in store.cache.peek_list().entries.iter() {
        let name = &entry.object.metadata.name;
        let (kept, stored) = (missing.remove(name), entry.object.value(&store.resource));
        let is_unserved = is_built_in(entry)
            && unserved.iter().any(|it| it.object.metadata.uid == entry.object.metadata.uid);
        if !is_automanaged(&stored) && !is_unserved {
            continue;
        }
        let Some((group, version)) = kept else {
            due.push((name.clone(), writer().delete(Arc::clone(entry)).boxed()));
            continue;
        };
        let spec = api_service(name, &group, &version)["spec"].take();
        if stored["spec"] != spec {
            due.push((name.clone(), writer().restore(name.clone(), spec).boxed()));
        }
    }
    for (name, (group, version)) in missing {
        let object = api_service(&name, &group, &version);
        due.push((name.clone(), writer().create(name, object).boxed()));
    }
    let mut result = Ok(());
    for (name, write) in due {
        let needs_admission = || {
            api_services.needs_admission("", &name, Subresource::NONE)
                || deletion_needs_admission(client, &store.resource, ("", &name))
        };
        let written = writes.run(&name, needs_admission, write).await;
        result = result.and(unless_rejected(PLURAL, &name, written));
    }
    result
}

fn is_automanaged(api_service: &Value) -> bool {
    api_service["metadata"]["labels"][AUTOMANAGED] == "true"
}

fn is_built_in(api_service: &ObjectEntry) -> bool {
    api_service.object.metadata.labels.get(AUTOMANAGED).is_some_and(|value| value == "onstart")
}

/// Labels the manifest of an APIService that gives a CRD's version or a disabled one to a Service, so that
/// applying it is not undone.
pub fn take_over_version(manifest: &mut Value, Served { resources, stores, .. }: &Served) {
    let is_managed = |name: &str| {
        wanted(resources).contains_key(name)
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

/// Makes one write.
struct Writer {
    api_services: ResourceClient,
    hot_loops: Arc<HotLoops>,
}

impl Writer {
    async fn create(self, name: String, object: Value) -> Result<(), Status> {
        let context = self.api_services.context(FIELD_MANAGER, "", &name, Subresource::NONE);
        let create = self.api_services.create_missing(&context, &object);
        self.hot_loops.write(&context, (), create).await.map(drop)
    }

    async fn delete(self, entry: ObjectEntry) -> Result<(), Status> {
        let ResourceClient { client, store } = &self.api_services;
        let deletion = Deletion { registry: client, resource: &store.resource, store };
        // It may have been given to another server since it was listed.
        let resource_version = Some(entry.modified.to_string());
        let options = DeleteOptions { resource_version, ..DeleteOptions::default() };
        match deletion.delete(entry.key.as_str(), &entry.object.metadata.name, &options).await {
            Ok(_) => self.hot_loops.forget("", entry.key.as_str()),
            Err(Status { code: 404 | 409, .. }) => {}
            Err(status) => return Err(status),
        }
        Ok(())
    }

    /// Undoes an edit.
    async fn restore(self, name: String, spec: Value) -> Result<(), Status> {
        let restored = |live: &Value| {
            let mut object = live.clone();
            if is_automanaged(live) {
                object["spec"] = spec.clone();
            }
            Ok(UpdatedObject { object, applied: false, uid: None })
        };
        let context = self.api_services.context(FIELD_MANAGER, "", &name, Subresource::NONE);
        self.hot_loops.write(&context, (), context.update(restored)).await.map(drop)
    }
}

/// The group versions of custom resources, by the name of their APIService.
fn wanted(resources: &Resources) -> BTreeMap<String, (String, String)> {
    let kinds = resources.iter().filter(|each| !each.is_typed()).map(|each| &each.kind);
    kinds
        .map(|kind| {
            (format!("{}.{}", kind.version, kind.group), (kind.group.clone(), kind.version.clone()))
        })
        .collect()
}

fn api_service(name: &str, group: &str, version: &str) -> Value {
    json!({
        "metadata": { "name": name, "labels": { AUTOMANAGED: "true" } },
        "spec": {
            "group": group,
            "version": version,
            "groupPriorityMinimum": 1_000,
            "versionPriority": crate::preferred::CRD_PRIORITY,
        },
    })
}

#[cfg(test)]
mod tests {
    use registry::testing::{NOW, TestCluster};

    use super::*;

    #[tokio::test]
    async fn an_upgrade_keeps_an_api_service_that_was_given_a_service() {
        let client = Client::new(TestCluster::start().await.registry.into(), Default::default());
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
        registry::internal::set_upgrade_time(&client.catalog, NOW.to_owned());
        let doomed = of_unserved_versions(&api_services);
        let names: Vec<_> = doomed.iter().map(|it| it.object.metadata.name.as_str()).collect();
        assert_eq!(names, ["v1.later", "v1.local"]);
    }
}
