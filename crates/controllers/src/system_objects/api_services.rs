//! Local APIServices: one without a Service for each served group version in `PRIORITIES`.

use api::json::Fields as _;
use futures_util::future::join_all;
use registry::Subresource;
use registry::serving::AUTOMANAGED;
use registry::write::LabelSource;
use serde_json::{Value, json};

use super::FIELD_MANAGER;
use super::objects::SystemObject;
use crate::Client;
use crate::client::ResourceClient;

pub(super) const GROUP: &str = "apiregistration.k8s.io";
pub(super) const PLURAL: &str = "apiservices";

/// Group, version, `groupPriorityMinimum` and `versionPriority`.
const PRIORITIES: [(&str, &str, i64, i64); 26] = [
    ("", "v1", 18_000, 1),
    ("admissionregistration.k8s.io", "v1", 16_700, 15),
    ("apiextensions.k8s.io", "v1", 16_700, 15),
    ("apps", "v1", 17_800, 15),
    ("authentication.k8s.io", "v1", 17_700, 15),
    ("authorization.k8s.io", "v1", 17_600, 15),
    ("autoscaling", "v1", 17_500, 15),
    ("batch", "v1", 17_400, 15),
    ("certificates.k8s.io", "v1", 17_300, 15),
    ("coordination.k8s.io", "v1", 16_500, 15),
    ("discovery.k8s.io", "v1", 16_200, 15),
    ("events.k8s.io", "v1", 17_750, 15),
    ("flowcontrol.apiserver.k8s.io", "v1", 16_100, 21),
    ("networking.k8s.io", "v1", 17_200, 15),
    ("node.k8s.io", "v1", 16_300, 15),
    ("policy", "v1", 17_100, 15),
    ("rbac.authorization.k8s.io", "v1", 17_000, 15),
    ("resource.k8s.io", "v1", 16_200, 21),
    ("scheduling.k8s.io", "v1", 16_600, 15),
    ("storage.k8s.io", "v1", 16_800, 15),
    ("storagemigration.k8s.io", "v1", 15_800, 15),
    ("autoscaling", "v2", 17_500, 30),
    ("flowcontrol.apiserver.k8s.io", "v1beta3", 16_100, 18),
    ("flowcontrol.apiserver.k8s.io", "v1beta2", 16_100, 15),
    ("flowcontrol.apiserver.k8s.io", "v1beta1", 16_100, 12),
    ("scheduling.k8s.io", "v1beta1", 16_600, 12),
];

/// The APIService of a built-in group version; `None` if its priority is unknown.
pub(super) fn local(group: &str, version: &str) -> Option<Value> {
    let known = PRIORITIES.iter().find(|known| (known.0, known.1) == (group, version));
    let (_, _, among_groups, in_group) = known?;
    let mut object = json!({
        "metadata": {
            "name": format!("{version}.{group}"),
            "labels": { AUTOMANAGED: "onstart" },
        },
        "spec": {
            "group": group,
            "version": version,
            "groupPriorityMinimum": among_groups,
            "versionPriority": in_group,
        },
    });
    if group.is_empty()
        && let Some(spec) = object["spec"].as_object_mut()
    {
        spec.shift_remove("group");
    }
    Some(object)
}

/// Whether an APIService has an edit from before an upgrade of the server. Earlier versions kept
/// edits despite the label value `onstart`, so a start neither resets nor deletes such an
/// APIService.
pub(crate) fn has_inherited_edit(client: &Client, stored: &Value) -> bool {
    let spec = &stored["spec"];
    let is_edited = spec["service"].is_object()
        || local(spec.text("group"), spec.text("version")).is_some_and(|it| it["spec"] != *spec);
    is_edited && client.catalog.predates_upgrade(stored)
}

/// Marks the APIServices that were edited before this start, so that each pass resets their spec
/// until [`keep_edits`] is called.
pub(super) fn undo_edits(client: &Client, required: &mut [SystemObject]) {
    let served = client.served();
    for wanted in required.iter_mut().filter(|it| it.plural == PLURAL) {
        if let Some(stored) = served.object(GROUP, PLURAL, "", &wanted.name)
            && stored["metadata"]["labels"][AUTOMANAGED] == "onstart"
            && stored["spec"] != wanted.object["spec"]
            && !has_inherited_edit(client, &stored)
        {
            wanted.kept = &["/spec"];
        }
    }
}

/// Stops resetting the specs of APIServices. As on kube-apiserver, a later edit lasts until the
/// next start.
pub(super) fn keep_edits(required: &mut [SystemObject]) {
    for wanted in required.iter_mut().filter(|it| it.plural == PLURAL) {
        wanted.kept = &[];
    }
}

/// Creates the APIServices in a new store as edited copies of the first one, which is much faster
/// than the write path for each. The first pass creates any that are still missing, and reports
/// failures.
pub(super) async fn create_in_new_store(client: &Client, required: &[SystemObject]) -> Option<()> {
    // The core group's APIService has no `spec.group`, so its managedFields differ.
    let is_alike =
        |it: &&SystemObject| it.plural == PLURAL && it.object["spec"]["group"].is_string();
    let mut alike = required.iter().filter(is_alike);
    let first = alike.next()?;

    let services = ResourceClient::find(client, GROUP, PLURAL).ok()?;
    services.store.cache.peek_list().entries.is_empty().then_some(())?;

    let context = services.context(FIELD_MANAGER, "", &first.name, Subresource::NONE);
    let model = context
        .create(services.canonical(&first.object).ok()?, LabelSource::Defaulted)
        .await
        .ok()?;

    let status = model.item_value()["status"].to_string();
    let copy = async |it: &SystemObject| {
        let content = format!(r#""spec":{},"status":{status}"#, it.object["spec"]);
        services.store.create_copy(&model, &it.name, &content).await
    };
    join_all(alike.map(copy)).await;
    Some(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use registry::testing::TestCluster;

    use super::*;

    #[tokio::test]
    async fn copies_equal_what_the_write_path_stores() {
        let services = PRIORITIES.iter().filter_map(|(group, version, ..)| local(group, version));
        let required: Vec<_> = services.map(|it| SystemObject::new(GROUP, PLURAL, it)).collect();
        let mut stores = Vec::new();
        for copies in [true, false] {
            let client = Client::for_test(Arc::new(TestCluster::start().await.registry));
            let services = ResourceClient::find(&client, GROUP, PLURAL).unwrap();
            if copies {
                create_in_new_store(&client, &required).await.unwrap();
                assert_eq!(services.stored_texts().len(), PRIORITIES.len() - 1);
            }
            super::super::pass(&client, &required).await.unwrap();
            stores.push(services.stored_texts());
        }
        assert_eq!(stores[0], stores[1]);
    }

    #[test]
    fn core_group_api_service_has_no_group() {
        let object = local("", "v1").unwrap();
        assert_eq!(object["metadata"]["name"], "v1.");
        assert!(object["spec"].get("group").is_none());
        assert_eq!(local("apps", "v1").unwrap()["spec"]["groupPriorityMinimum"], 17_800);
        assert_eq!(local("example.com", "v1"), None);
    }

    #[test]
    fn default_versions_have_a_priority() {
        let resources = registry::resources::Resources::built_in(
            features::Features::default(),
            &Default::default(),
        );
        for resource in resources.iter().filter(|resource| resource.kind.version != "v1") {
            let kind = &resource.kind;
            assert!(local(&kind.group, &kind.version).is_some(), "{kind}");
        }
    }
}
