//! States that name a container, and new images. The expected statuses are those of kubelet 1.34,
//! except for the exit code of a container that is stopped and the moment when a restart is counted.

use api::json::Fields;
use features::Gate;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::cluster::object::{digest, number};
use crate::reconcile::conditions;
use crate::steering::state::{ANNOTATION, INVALID_STATE};
use crate::{Id, Resource};

const LISTS: [&str; 2] = ["initContainerStatuses", "containerStatuses"];

pub(super) fn spec(policy: &str) -> Value {
    json!({
        "restartPolicy": policy,
        "initContainers": [
            { "name": "proxy", "image": "proxy:1", "restartPolicy": "Always" },
            { "name": "init-db", "image": "setup:1" },
        ],
        "containers": [{ "name": "main", "image": "app:1" }, { "name": "helper", "image": "helper:1" }],
    })
}

/// Starts a pod with [`spec`] under these rules.
pub(super) fn start(rules: &str, policy: &str) -> (ClusterModel, Id) {
    start_spec(rules, &spec(policy))
}

pub(super) fn start_spec(rules: &str, spec: &Value) -> (ClusterModel, Id) {
    let mut model = ClusterModel::new(1);
    model.journal = Some(Vec::new());
    model.cluster.rules = rules.parse().unwrap();
    let id = model.add(Resource::Pod, "a", spec);
    model.wait(4000);
    (model, id)
}

impl ClusterModel {
    /// The phase, and each container's reason or else its readiness.
    pub(super) fn pod_summary(&self, id: &Id) -> String {
        let status = self.status(id);
        let containers = LISTS.iter().flat_map(|list| status.items(list)).map(|container| {
            let state = &container["state"];
            match state.get("waiting").or(state.get("terminated")) {
                Some(state) => state.text("reason"),
                None if container.flag("ready") => "ready",
                None => "unready",
            }
        });
        format!("{}: {}", status.text("phase"), Vec::from_iter(containers).join(" "))
    }

    pub(super) fn restart_counts(&self, id: &Id) -> Vec<i64> {
        let containers = LISTS.iter().flat_map(|list| self.status(id).items(list));
        containers.map(|container| number(container, "restartCount")).collect()
    }

    pub(super) fn set_container_image(&mut self, id: &Id, name: &str, image: &str) {
        self.edit(id, |pod| {
            for list in ["initContainers", "containers"] {
                for container in pod["spec"].items_mut(list).filter(|it| it["name"] == name) {
                    container.set("image", image);
                }
            }
        });
        self.wait(4000);
    }

    /// Deletes the pod, which a finalizer then keeps.
    pub(super) fn delete_but_keep(&mut self, id: &Id) {
        self.edit(id, |pod| pod["metadata"]["finalizers"] = json!(["example.com/keep"]));
        self.delete(id, true);
        self.wait(1000);
    }

    pub(super) fn steer(&mut self, id: &Id, state: &str) {
        self.edit(id, |pod| pod["metadata"]["annotations"] = json!({ ANNOTATION: state }));
        self.wait(4000);
    }

    /// Asserts that the server would have accepted each status of the pod.
    pub(super) fn assert_statuses_are_valid(&self, id: &Id) {
        let journal = self.journal.iter().flatten().filter(|(written, _)| written == id);
        let versions: Vec<_> = journal.filter_map(|(_, pod)| pod.as_ref()).collect();
        for pair in versions.windows(2) {
            let errors = super::update_errors(("", "Pod", "status"), pair[1], pair[0]).into_iter();
            let errors: Vec<_> = errors.filter(|it| it.starts_with("status")).collect();
            assert!(errors.is_empty(), "{errors:?}");
        }
    }
}

#[test]
fn a_named_container_has_the_state_and_the_others_their_default() {
    const WAITS: &str = "PodInitializing PodInitializing";
    for (state, policy, expected) in [
        ("exit 3 in init-db", "Never", format!("Failed: Completed Error {WAITS}")),
        ("exit 3 in init-db", "Always", format!("Pending: ready CrashLoopBackOff {WAITS}")),
        ("exit 3 in init-db", "OnFailure", format!("Pending: ready CrashLoopBackOff {WAITS}")),
        ("image-error in init-db", "Always", format!("Pending: ready ImagePullBackOff {WAITS}")),
        ("unready in init-db", "Always", format!("Pending: ready unready {WAITS}")),
        ("ready for 1m then exit 1 in init-db", "Never", format!("Pending: ready unready {WAITS}")),
        (
            "image-error in proxy",
            "Always",
            format!("Pending: ImagePullBackOff PodInitializing {WAITS}"),
        ),
    ]
    .into_iter()
    .chain(
        [
            ("exit 0 in init-db", "Always", "Running: ready Completed ready ready"),
            (
                "exit 1 in init-db for 1s then ready",
                "Always",
                "Running: ready Completed ready ready",
            ),
            (
                "ready for 1s then exit 0 in init-db",
                "Always",
                "Running: ready Completed ready ready",
            ),
            ("exit 3 in proxy", "Always", "Running: CrashLoopBackOff Completed ready ready"),
            ("exit 3 in proxy", "Never", "Succeeded: Error Completed Completed Completed"),
            ("unready in proxy", "Always", "Running: unready Completed ready ready"),
            ("exit 3 in helper", "Always", "Running: ready Completed ready CrashLoopBackOff"),
            (
                "exit 3 in helper",
                "OnFailure",
                "Running: ready Completed Completed CrashLoopBackOff",
            ),
            (
                "exit 137 as OOMKilled in helper",
                "Never",
                "Failed: Completed Completed Completed OOMKilled",
            ),
            (
                "ready for 1s then exit 1 in helper",
                "Never",
                "Failed: Completed Completed Completed Error",
            ),
            ("image-error in helper", "Always", "Pending: ready Completed ready ImagePullBackOff"),
            (
                "image-error in helper",
                "Never",
                "Pending: ready Completed Completed ImagePullBackOff",
            ),
            (
                "image-error as InvalidImageName in main",
                "Always",
                "Pending: ready Completed InvalidImageName ready",
            ),
            ("exit 137 as OOMKilled", "Never", "Failed: OOMKilled Completed OOMKilled OOMKilled"),
        ]
        .map(|(state, policy, expected)| (state, policy, expected.to_owned())),
    ) {
        let (by_rule, id) = start(state, policy);
        let mut by_annotation = ClusterModel::new(1);
        by_annotation.journal = Some(Vec::new());
        by_annotation.add(Resource::Pod, "a", &spec(policy));
        by_annotation.steer(&id, state);

        for mut model in [by_rule, by_annotation] {
            assert_eq!(model.pod_summary(&id), expected, "{state}, {policy}");
            let is_initialized = conditions::is_true(model.status(&id), "Initialized");
            assert_eq!(is_initialized, !expected.ends_with(WAITS), "{state}, {policy}");
            assert_eq!(model.event_messages(INVALID_STATE), [""; 0], "{state}, {policy}");

            model.cluster.rules = Default::default();
            model.restart();
            model.wait(4000);
            assert_eq!(model.pod_summary(&id), expected, "after a restart: {state}, {policy}");

            model.steer(&id, "ready");
            let summary = model.pod_summary(&id);
            assert!(
                summary == expected || summary.starts_with("Running: ready Completed"),
                "{summary}"
            );
            model.delete(&id, true);
            model.wait(4000);
            assert!(model.cluster.value(&id).is_none());
            model.assert_statuses_are_valid(&id);
        }
    }
}

#[test]
fn only_the_crashing_container_counts_restarts_and_is_named_in_the_conditions() {
    let (model, id) = start("exit 137 as OOMKilled in init-db", "Always");
    let status = model.status(&id);
    assert!(matches!(model.restart_counts(&id)[..], [0, (2..), 0, 0]), "{status}");
    let crash = &status["initContainerStatuses"][1]["lastState"]["terminated"];
    assert_eq!((crash.text("reason"), number(crash, "exitCode")), ("OOMKilled", 137));
    for (kind, message) in [
        ("Initialized", "containers with incomplete status: [init-db]"),
        ("Ready", "containers with unready status: [main helper]"),
    ] {
        assert_eq!(conditions::find(status, kind)["message"], message);
    }
}

#[test]
fn a_crash_backs_off_although_the_first_container_has_completed() {
    let (mut model, id) = start("unready in helper", "OnFailure");
    model.steer(&id, "exit 1");
    assert_eq!(
        model.pod_summary(&id),
        "Running: CrashLoopBackOff Completed Completed CrashLoopBackOff"
    );
    let restarts = model.restart_counts(&id);
    assert!(matches!(restarts[..], [(1..20), 0, 0, (1..20)]), "{restarts:?}");
}

#[test]
fn a_pod_that_is_deleted_during_its_init_fails() {
    let (mut model, id) = start("unready in init-db", "Always");
    model.delete_but_keep(&id);
    assert_eq!(model.pod_summary(&id), "Failed: Error Error PodInitializing PodInitializing");
}

#[test]
fn only_an_annotation_is_invalid_if_its_container_cannot_have_the_state() {
    for (state, why) in [("exit 1 in web", "no container"), ("exit 1 in init-db", "completed")] {
        let (mut model, id) = start("exit 1 in web", "Always");
        assert_eq!(model.event_messages(INVALID_STATE), [""; 0]);
        model.steer(&id, state);
        assert_eq!(model.pod_summary(&id), "Running: ready Completed ready ready");
        assert!(model.event_messages(INVALID_STATE)[0].contains(why), "{state}");
    }
}

#[test]
fn a_new_image_restarts_only_its_container() {
    for (rules, policy, is_tracked) in [
        ("", "Always", true),
        ("", "Always", false),
        ("ready", "Never", true),
        ("ready for 1h then exit 0", "Always", true),
    ] {
        let (mut model, id) = start(rules, policy);
        let features = &mut model.cluster.features;
        *features = features.with(Gate::PodObservedGenerationTracking, is_tracked);
        let before = model.status(&id).clone();
        for (name, expected) in
            [("helper", [0, 0, 0, 1]), ("proxy", [1, 0, 0, 1]), ("init-db", [1, 0, 0, 1])]
        {
            model.set_container_image(&id, name, "new");
            assert_eq!(model.restart_counts(&id), expected, "{rules}: {name}");
        }

        let status = model.status(&id);
        assert_eq!(model.pod_summary(&id), "Running: ready Completed ready ready");
        assert_eq!(status["containerStatuses"][0], before["containerStatuses"][0]);
        assert_eq!(status["initContainerStatuses"][1], before["initContainerStatuses"][1]);
        let (old, new) = (&before["containerStatuses"][1], &status["containerStatuses"][1]);
        assert_eq!(new["image"], "new");
        assert_ne!(new["containerID"], old["containerID"]);
        assert_eq!(new["lastState"]["terminated"]["containerID"], old["containerID"]);
        assert_eq!(model.event_messages("Killing").len(), 2);
        model.assert_statuses_are_valid(&id);
    }
}

#[test]
fn the_rules_are_read_again_for_a_new_image() {
    for (rules, name, broken, restarts) in [
        (
            "image-error if image~bad",
            "helper",
            "Running: ready Completed ready ImagePullBackOff",
            1,
        ),
        (
            "image-error in proxy if image~bad",
            "proxy",
            "Running: ImagePullBackOff Completed ready ready",
            1,
        ),
        ("unready if image~bad", "main", "Running: unready Completed unready unready", 2),
    ] {
        let (mut model, id) = start(rules, "Always");
        model.set_container_image(&id, name, "bad");
        assert_eq!(model.pod_summary(&id), broken);
        model.set_container_image(&id, name, "good");
        assert_eq!(model.pod_summary(&id), "Running: ready Completed ready ready", "{rules}");
        assert_eq!(model.restart_counts(&id).iter().sum::<i64>(), restarts, "{rules}");
    }

    for (rules, name) in [
        ("image-error if image~app:1", "main"),
        ("exit 1 if image~app:1", "main"),
        ("image-error in init-db if image~setup:1", "init-db"),
        ("exit 1 in init-db if image~setup:1", "init-db"),
        ("exit 1 in init-db if image~app:1", "main"),
    ] {
        let (mut model, id) = start(rules, "Always");
        assert_eq!(model.ready_pods(), 0, "{rules}");
        model.set_container_image(&id, name, "good");
        assert_eq!(model.pod_summary(&id), "Running: ready Completed ready ready", "{rules}");
        model.settle(&|_| ());
    }
}

#[test]
fn a_change_of_another_field_restarts_no_container() {
    let edits: [fn(&mut Value, &str); 5] = [
        |status, _| status.set("image", "mirror.example.com/app@sha256:0"),
        |status, early_id| status.set("containerID", early_id),
        |status, early_id| {
            status.set("containerID", early_id);
            status.set("image", "docker.io/library/app:1");
        },
        |status, _| {
            *status = json!({ "name": "main", "image": "other", "containerID": "containerd://0" });
        },
        |status, _| *status = json!({ "name": "main", "image": "other", "state": { "waiting": { "reason": "ErrImagePull" } } }),
    ];
    for edit in edits {
        let (mut model, id) = start("", "Always");
        let early_id =
            format!("simulated://{}-{}", model.cluster.object(&id).unwrap().uid(), digest("main"));
        model.edit(&id, |pod| edit(&mut pod["status"]["containerStatuses"][0], &early_id));
        let before = model.status(&id)["containerStatuses"].clone();
        model.edit(&id, |pod| pod["spec"]["tolerations"] = json!([{ "operator": "Exists" }]));
        model.settle(&|_| ());
        let generation = model.cluster.object(&id).unwrap().generation();
        assert_eq!(model.status(&id)["observedGeneration"], generation);
        assert_eq!(model.status(&id)["containerStatuses"], before);
    }
}

#[test]
fn a_pod_of_an_earlier_version_is_not_written_until_its_image_changes() {
    let (mut model, id) = start("", "Always");
    model.edit(&id, |pod| {
        let early_id = format!("simulated://{}-{}", pod["metadata"].text("uid"), digest("main"));
        pod["status"]["containerStatuses"][0].set("containerID", early_id);
        for condition in pod["status"].items_mut("conditions") {
            condition.take_member("observedGeneration");
        }
    });
    let revision = model.revision;
    model.settle(&|_| ());
    assert_eq!(model.revision, revision);

    model.set_container_image(&id, "main", "app:2");
    assert_eq!(model.restart_counts(&id), [0, 0, 1, 0]);
}

#[test]
fn a_condition_that_was_written_by_hand_outlasts_a_new_image() {
    let (mut model, id) = start("", "Always");
    let unready = conditions::new("Ready", false, "ByHand", "");
    model.edit(&id, |pod| conditions::set(&mut pod["status"], unready, &Value::Null));
    model.set_container_image(&id, "main", "app:2");
    assert_eq!(model.restart_counts(&id), [0, 0, 1, 0]);
    assert_eq!(conditions::find(model.status(&id), "Ready")["reason"], "ByHand");
}
