//! Each container has its own outcome, restart policy, user and image.

use api::json::Fields;
use serde_json::{Value, json};

use super::named_containers::{spec, start, start_spec};
use crate::steering::state::ANNOTATION;

const WAITS: &str = "PodInitializing PodInitializing";

/// The usual spec, in which `field` of the named containers has these values.
pub(super) fn spec_with(policy: &str, field: &str, values: &Value) -> Value {
    let mut spec = spec(policy);
    for list in ["initContainers", "containers"] {
        for container in spec.items_mut(list) {
            if let Some(value) = values.get(container.text("name")) {
                container.set(field, value.clone());
            }
        }
    }
    spec
}

fn spec_with_scripts(policy: &str, scripts: &Value) -> Value {
    let scripts = scripts.as_object().unwrap().iter();
    let commands = scripts.map(|(name, script)| (name.clone(), json!(["sh", "-c", script])));
    spec_with(policy, "command", &commands.collect())
}

/// Asserts the pod's summary after four seconds, and after a minute and a restart without rules.
fn assert_summaries(rules: &str, spec: &Value, early: &str, late: &str) {
    let (mut model, id) = start_spec(rules, spec);
    assert_eq!(model.pod_summary(&id), early, "{rules}: {spec}");

    model.cluster.rules = Default::default();
    model.restart();
    model.wait(60_000);
    assert_eq!(model.pod_summary(&id), late, "later, {rules}: {spec}");
    assert!(model.restart_counts(&id).iter().all(|count| *count < 20), "{rules}: {spec}");
    model.assert_statuses_are_valid(&id);
}

#[test]
fn shell_commands_judges_each_container() {
    const RUNS: &str = "Running: ready Completed ready ready";
    const SUCCEEDS: &str = "Succeeded: Completed Completed Completed Completed";
    const HELPER_FAILS: &str = "Failed: Completed Completed Completed Error";
    const HELPER_CRASHES: &str = "Running: ready Completed ready CrashLoopBackOff";
    for (policy, scripts, early, late) in [
        ("Never", json!({ "helper": "exit 1" }), HELPER_FAILS, HELPER_FAILS),
        (
            "Never",
            json!({ "main": "sleep 9", "helper": "exit 1" }),
            "Running: ready Completed ready Error",
            HELPER_FAILS,
        ),
        ("Never", json!({ "helper": "sleep 9; exit 1" }), RUNS, HELPER_FAILS),
        ("Never", json!({ "main": "sleep 9" }), RUNS, SUCCEEDS),
        ("Never", json!({ "main": "sleep infinity" }), RUNS, RUNS),
        ("Never", json!({ "proxy": "sleep infinity" }), SUCCEEDS, SUCCEEDS),
        ("Never", json!({ "helper": "echo x; false" }), HELPER_FAILS, HELPER_FAILS),
        ("Always", json!({ "helper": "until test -f /a; do sleep 1; done; exit 0" }), RUNS, RUNS),
        ("Always", json!({ "helper": "nginx; false" }), RUNS, RUNS),
        ("Always", json!({ "proxy": "envoy; exit 0" }), RUNS, RUNS),
        (
            "Always",
            json!({ "main": "sleep 1d", "helper": "false" }),
            HELPER_CRASHES,
            HELPER_CRASHES,
        ),
        (
            "Never",
            json!({ "proxy": "exit 1", "main": "sleep 9" }),
            "Running: CrashLoopBackOff Completed ready ready",
            "Succeeded: Error Completed Completed Completed",
        ),
        (
            "Never",
            json!({ "init-db": "sleep 9; exit 1" }),
            &format!("Pending: ready unready {WAITS}"),
            &format!("Failed: Completed Error {WAITS}"),
        ),
    ] {
        assert_summaries("shell-commands", &spec_with_scripts(policy, &scripts), early, late);
    }
}

#[test]
fn only_a_certain_failure_holds_up_an_init_container() {
    let padding = "echo waiting; ".repeat(50);
    for (script, fails) in [
        ("exit 1", true),
        ("echo exiting && exit 2", true),
        ("false", true),
        ("echo x; false", true),
        ("migrate\necho will exit now\nexit 1\n", true),
        ("tail -n5 /log; exit 1", true),
        ("exit 0", false),
        ("tail -f /dev/null; exit 1", false),
        ("grep -q CHANGEME /config && exit 1", false),
        ("if check; then exec migrate; fi; exit 1", false),
        ("check || \\\nexit 1", false),
        ("migrate\n# exit 1", false),
        ("sleep 3600", false),
        ("check || exit 1", false),
        ("while true; do sleep 1; done", false),
        ("until check; do sleep 2; done", false),
        ("for i in 1 2; do if check; then exit; fi; sleep 1; done; exit 1", false),
        (&format!("{padding} check && exit 0; {padding} exit 1"), false),
    ] {
        let expected = match fails {
            true => format!("Pending: ready CrashLoopBackOff {WAITS}"),
            false => "Running: ready Completed ready ready".to_owned(),
        };
        let spec = spec_with_scripts("Always", &json!({ "init-db": script }));
        assert_summaries("shell-commands", &spec, &expected, &expected);
    }
}

#[test]
fn a_script_is_found_behind_any_call_of_a_shell() {
    for (command, expected) in [
        ("bash -euo pipefail -c echo x; exit 3", Some(3)),
        ("/usr/bin/env bash -ec exit 3", Some(3)),
        ("-c exit 3", Some(3)),
        ("app --config debug:\n false", None),
    ] {
        let found = crate::steering::shell_commands::unconditional_failure(command, true);
        assert_eq!(found, expected, "{command}");
    }
}

#[test]
fn an_image_error_glob_hits_only_the_containers_that_match() {
    for (rules, expected) in [
        ("image-error if image~helper:*", "Pending: ready Completed ready ImagePullBackOff"),
        (
            "image-error if image~app:*; exit 1",
            "Pending: CrashLoopBackOff Completed ImagePullBackOff CrashLoopBackOff",
        ),
        (
            "image-error if image~app:*; image-error as InvalidImageName if image~helper:*",
            "Pending: ready Completed ImagePullBackOff InvalidImageName",
        ),
        ("image-error if image~setup:*", &format!("Pending: ready ImagePullBackOff {WAITS}")),
        (
            "image-error if image~setup:*; exit 1",
            &format!("Pending: CrashLoopBackOff ImagePullBackOff {WAITS}"),
        ),
        ("image-error if image~*", &format!("Pending: ImagePullBackOff PodInitializing {WAITS}")),
        ("ready if image~app:*; image-error if image~*", "Running: ready Completed ready ready"),
    ] {
        assert_summaries(rules, &spec("Always"), expected, expected);
    }

    assert_summaries(
        "image-error for 9s then ready if image~setup:*; shell-commands",
        &spec_with_scripts("Never", &json!({ "helper": "exit 1" })),
        &format!("Pending: ready ImagePullBackOff {WAITS}"),
        "Failed: Completed Completed Completed Error",
    );
}

#[test]
fn a_container_has_its_own_restart_policy() {
    for (rules, policy, own, expected) in [
        (
            "exit 1",
            "Always",
            json!({ "main": "Never", "helper": "Never" }),
            "Failed: Error Completed Error Error",
        ),
        (
            "exit 1",
            "Never",
            json!({ "helper": "OnFailure" }),
            "Running: CrashLoopBackOff Completed Error CrashLoopBackOff",
        ),
        (
            "exit 0 in main",
            "Always",
            json!({ "main": "OnFailure" }),
            "Running: ready Completed Completed ready",
        ),
        (
            "exit 1 in init-db",
            "Always",
            json!({ "init-db": "Never" }),
            &format!("Failed: Completed Error {WAITS}"),
        ),
        (
            "exit 1 in init-db",
            "Never",
            json!({ "init-db": "OnFailure" }),
            &format!("Pending: ready CrashLoopBackOff {WAITS}"),
        ),
        ("", "Never", json!({ "helper": "Always" }), "Running: ready Completed Completed ready"),
        ("", "Always", json!({ "main": "Never" }), "Running: ready Completed ready ready"),
    ] {
        assert_summaries(rules, &spec_with(policy, "restartPolicy", &own), expected, expected);
    }
}

#[test]
fn restart_policy_rules_are_reported_as_not_simulated() {
    let rules = json!([{ "action": "Restart", "exitCodes": { "operator": "In", "values": [3] } }]);
    for (own, expected) in [(json!({ "main": rules }), 1), (json!({}), 0)] {
        let (model, _) = start_spec("", &spec_with("Always", "restartPolicyRules", &own));
        assert_eq!(model.event_messages("NotSimulated").len(), expected);
    }
}

#[test]
fn a_container_that_must_not_be_root_does_not_start_as_root() {
    const REFUSED: &str = "CreateContainerConfigError";
    let root = json!({ "runAsUser": 0 });
    for (own, expected) in [
        (json!({}), "Running: ready Completed ready ready".to_owned()),
        (
            json!({ "main": { "runAsUser": 0, "runAsNonRoot": false } }),
            "Running: ready Completed ready ready".to_owned(),
        ),
        (json!({ "main": root }), format!("Pending: ready Completed {REFUSED} ready")),
        (json!({ "init-db": root }), format!("Pending: ready {REFUSED} {WAITS}")),
        (json!({ "proxy": root }), format!("Pending: {REFUSED} PodInitializing {WAITS}")),
    ] {
        let mut spec = spec_with("Always", "securityContext", &own);
        spec.set("securityContext", json!({ "runAsNonRoot": true }));
        assert_summaries("", &spec, &expected, &expected);
    }

    let mut spec =
        spec_with("Always", "securityContext", &json!({ "main": { "runAsNonRoot": true } }));
    spec.set("securityContext", root);
    spec.set(
        "ephemeralContainers",
        json!([{ "name": "debug", "securityContext": { "runAsNonRoot": true } }]),
    );
    let (mut model, id) = start_spec("", &spec);
    model.set_container_image(&id, "main", "app:2");
    assert_eq!(model.status(&id)["containerStatuses"][0]["image"], "app:2");
    model.steer(&id, "ready");

    assert_eq!(model.pod_summary(&id), format!("Pending: ready Completed {REFUSED} ready"));
    let debug = &model.status(&id)["ephemeralContainerStatuses"][0];
    assert_eq!(debug["state"]["waiting"]["reason"], REFUSED);
    let uid = model.cluster.object(&id).unwrap().uid();
    let why = format!("breaks non-root policy (pod: \"a_n({uid})\", container: main)");
    assert_eq!(
        model.event_messages("Failed"),
        [format!("kubelet: Error: container's runAsUser {why}")]
    );
}

#[test]
fn a_failed_pull_has_an_event_for_each_reason_that_it_reports() {
    for (state, expected) in [
        ("image-error", &["ErrImagePull", "ImagePullBackOff"][..]),
        ("image-error in init-db", &["ErrImagePull", "ImagePullBackOff"]),
        ("image-error as ErrImageNeverPull", &["ErrImageNeverPull"]),
    ] {
        let messages = start(state, "Always").0.event_messages("Failed");
        let reasons = messages.iter().filter_map(|it| it.strip_prefix("kubelet: Error: "));
        assert_eq!(Vec::from_iter(reasons), expected, "{state}");
    }
}

#[test]
fn a_status_names_the_image_that_ran_until_a_new_one_is_pulled() {
    for last in ["app:1", "app:2"] {
        let (mut model, id) = start("image-error if image~bad*", "Always");
        let before = model.status(&id)["containerStatuses"][0].clone();
        for image in ["bad", "bad:2"] {
            model.set_container_image(&id, "main", image);
            let main = &model.status(&id)["containerStatuses"][0];
            assert_eq!(main["image"], "app:1");
            assert_eq!(main["containerID"], before["containerID"]);
            let message = main["state"]["waiting"].text("message");
            assert!(message.starts_with(&format!("Back-off pulling image {image:?}")), "{main}");
        }
        assert_eq!(model.event_messages("Killing").len(), 1);

        model.set_container_image(&id, "main", last);
        assert_eq!(model.pod_summary(&id), "Running: ready Completed ready ready");
        assert_eq!(model.status(&id)["containerStatuses"][0]["image"], last);
        assert_eq!(model.restart_counts(&id), [0, 0, 1, 0]);
    }
}

#[test]
fn a_new_image_is_named_once_the_annotation_lets_it_run() {
    let (mut model, id) = start("", "Always");
    let before = model.status(&id)["containerStatuses"][0].clone();
    model.edit(&id, |pod| {
        pod["metadata"]["annotations"] = json!({ ANNOTATION: "image-error in main" });
    });
    model.set_container_image(&id, "main", "app:2");
    assert_eq!(model.status(&id)["containerStatuses"][0]["image"], "app:1");

    model.steer(&id, "ready");
    let main = &model.status(&id)["containerStatuses"][0];
    assert_eq!(main["image"], "app:2");
    assert_ne!(main["containerID"], before["containerID"]);
}

#[test]
fn a_running_init_container_keeps_its_image() {
    let (mut model, id) = start("ready for 20s then exit 0 in init-db", "Always");
    let before = model.status(&id)["initContainerStatuses"][1].clone();
    model.set_container_image(&id, "init-db", "setup:2");
    assert_eq!(model.status(&id)["initContainerStatuses"][1], before);

    model.wait(20_000);
    assert_eq!(model.pod_summary(&id), "Running: ready Completed ready ready");
    assert_eq!(model.status(&id)["initContainerStatuses"][1]["image"], "setup:1");
}

#[test]
fn the_rules_judge_the_new_image_of_an_init_container_that_crashes() {
    for outcome in ["exit 1", "ready for 20s then exit 1"] {
        let rules = format!("image-error if image~bad; {outcome} in init-db if image~setup:1");
        let (mut model, id) = start(&rules, "Always");
        model.set_container_image(&id, "init-db", "bad");
        model.wait(60_000);
        assert_eq!(model.pod_summary(&id), format!("Pending: ready ImagePullBackOff {WAITS}"));
        assert_eq!(model.status(&id)["initContainerStatuses"][1]["image"], "setup:1");

        model.set_container_image(&id, "init-db", "good");
        assert_eq!(model.pod_summary(&id), "Running: ready Completed ready ready", "{outcome}");
    }
}

#[test]
fn a_waiting_container_of_a_deleted_pod_ends_as_it_last_did() {
    const UNKNOWN: &str = "ContainerStatusUnknown";
    for (rules, expected) in [
        ("exit 3 as Crash", "Failed: Crash Completed Crash Crash".to_owned()),
        ("exit 0", "Succeeded: Completed Completed Completed Completed".to_owned()),
        ("exit 3 as Crash in init-db", format!("Failed: Error Crash {WAITS}")),
        ("image-error in main", format!("Failed: Completed Completed {UNKNOWN} Completed")),
        ("image-error in proxy", format!("Failed: {UNKNOWN} PodInitializing {WAITS}")),
        ("image-error in init-db", format!("Failed: Error PodInitializing {WAITS}")),
    ] {
        let (mut model, id) = start(rules, "Always");
        model.delete_but_keep(&id);
        assert_eq!(model.pod_summary(&id), expected, "{rules}");
        model.assert_statuses_are_valid(&id);
    }

    for (rules, code, has_run) in [("exit 3", 3, true), ("image-error in main", 137, false)] {
        let (mut model, id) = start(rules, "Always");
        model.delete_but_keep(&id);
        let main = &model.status(&id)["containerStatuses"][0];
        assert_eq!(main["state"]["terminated"]["exitCode"], code);
        assert_eq!(main["state"]["terminated"].has("startedAt"), has_run);
        assert_eq!(main.has("containerID"), has_run);
    }
}

#[test]
fn the_outcomes_that_earlier_versions_stored_go_on() {
    for (suffix, expected) in [
        ("-exit-0", "Succeeded: Completed Completed Completed Completed"),
        ("-state-ready_for_9000ms_then_exit_1", "Failed: Error Completed Error Error"),
        ("-state-unready_in_helper", "Running: ready Completed Completed unready"),
    ] {
        let (mut model, id) = start("ready", "Never");
        model.edit(&id, |pod| {
            // Earlier versions started such a pod.
            pod["spec"].set("securityContext", json!({ "runAsNonRoot": true, "runAsUser": 0 }));
            for list in ["initContainerStatuses", "containerStatuses"] {
                for status in pod["status"].items_mut(list) {
                    status.set("containerID", format!("{}{suffix}", status.text("containerID")));
                }
            }
        });
        model.wait(20_000);
        assert_eq!(model.pod_summary(&id), expected);
        let helper = &model.status(&id)["containerStatuses"][1];
        assert!(helper.text("containerID").ends_with(suffix), "{helper}");
    }
}
