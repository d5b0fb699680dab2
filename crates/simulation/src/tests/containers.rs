//! The statuses of simulated containers.

use api::json::Fields;
use serde_json::json;

use super::ClusterModel;
use crate::Resource;

#[test]
fn an_ended_container_has_the_id_that_it_ran_with() {
    const LISTS: [&str; 3] =
        ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"];
    for (state, policy, is_deleted, ended) in [
        ("ready for 5s then exit 0", "Never", false, 4),
        ("ready for 5s then exit 1", "Never", false, 4),
        ("default stops in 1s", "Always", true, 4),
        // The init container has ended, and the sidecar and the main container have a `lastState`.
        // The ephemeral container keeps running.
        ("exit 1", "Always", false, 3),
    ] {
        let mut model = ClusterModel::new(1);
        model.cluster.rules = state.parse().unwrap();
        let spec = json!({
            "restartPolicy": policy,
            "initContainers": [{ "name": "init" }, { "name": "sidecar", "restartPolicy": "Always" }],
            "containers": [{ "name": "main" }],
            "ephemeralContainers": [{ "name": "debug" }],
        });
        let id = model.add(Resource::Pod, "a", &spec);
        model.edit(&id, |pod| pod["metadata"]["finalizers"] = json!(["example.com/keep"]));
        model.wait(1000);
        let before = model.status(&id).clone();
        if is_deleted {
            model.delete(&id, true);
        }
        model.wait(10_000);

        let mut found = 0;
        for list in LISTS {
            for (now, before) in model.status(&id).items(list).iter().zip(before.items(list)) {
                assert!(now["containerID"].is_string(), "{state}: {now}");
                assert_eq!(now["containerID"], before["containerID"], "{state}");
                for end in ["state", "lastState"].iter().filter_map(|it| now[it].get("terminated"))
                {
                    assert_eq!(end["containerID"], now["containerID"], "{state}: {now}");
                    found += 1;
                }
            }
        }
        assert_eq!(found, ended, "{state}");
    }
}
