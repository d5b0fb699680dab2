//! When a newcomer's command or request cannot work, the error or warning says what to do instead.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::support::{Requests as _, Running, manifest, server_binary};

/// Runs the program in a new directory whose folder `app` holds `files`. Returns whether it
/// succeeded, and its standard output followed by its standard error.
fn run(arguments: &str, files: &[(&str, &str)]) -> (bool, String) {
    let home = tempfile::tempdir().unwrap();
    fs::create_dir(home.path().join("app")).unwrap();
    for (name, text) in files {
        fs::write(home.path().join("app").join(name), text).unwrap();
    }
    let mut command = Command::new(server_binary());
    command.args(arguments.split(' ')).current_dir(&home).env("HOME", home.path());
    let output = command.output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn assert_fails(arguments: &str, files: &[(&str, &str)], advice: &str) {
    let (has_succeeded, output) = run(arguments, files);
    assert!(!has_succeeded && output.contains(advice), "{arguments}: {output}");
}

#[test]
fn load_names_the_command_that_renders_a_folder() {
    let advice = "kubectl kustomize app | apiserver … --load -";
    let header = "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization";
    for (source, files) in [
        ("app", &[("a-patch.yaml", "- op: remove"), ("kustomization.yaml", "resources: []")][..]),
        ("app", &[("kustomization.yml", header)]),
        ("app", &[("Kustomization", header)]),
        ("app/kustomization.yaml", &[("kustomization.yaml", header)]),
    ] {
        assert_fails(&format!("run --load {source} -- true"), files, advice);
    }

    let load = "run --load app -- true";
    assert_fails(load, &[("Chart.yaml", "apiVersion: v2\nname: app")], "helm template");
    let object = manifest("v1", "ConfigMap", "a", json!({}));
    let (has_succeeded, output) = run(load, &[("kustomization.yaml", &object)]);
    assert!(has_succeeded, "{output}");
}

#[test]
fn convert_is_named_only_for_what_it_converts() {
    let advice = "`apiserver convert --output-version=flowcontrol.apiserver.k8s.io/v1`";
    for (arguments, version, kind) in [
        ("run --load app -- true", "v1beta3", "FlowSchema"),
        ("validate app", "v1beta3", "FlowSchema"),
        ("validate app --emulated-version=1.34", "v1beta2", "PriorityLevelConfiguration"),
        ("validate app --emulated-version=1.37", "v1beta1", "FlowSchema"),
    ] {
        let beta =
            manifest(&format!("flowcontrol.apiserver.k8s.io/{version}"), kind, "a", json!({}));
        assert_fails(arguments, &[("a.yaml", &beta)], advice);
    }
    let unknown = manifest("batch/v1beta1", "CronJob", "a", json!({}));
    assert_fails("validate app", &[("a.yaml", &unknown)], "in version \"batch/v1beta1\"\n");
}

#[test]
fn a_flag_of_another_tool_suggests_the_equivalent_flag() {
    for (arguments, flag) in [
        ("--port 8443", "secure-port"),
        ("run --port=8443 -- true", "secure-port"),
        ("cluster create --port=8443", "secure-port"),
        ("--host=127.0.0.1", "bind-address"),
        ("--kubernetes-version=1.34", "emulated-version"),
        ("run --kubernetes-version 1.34 -- true", "emulated-version"),
        ("cluster create --k8s-version=1.34", "emulated-version"),
        ("validate app --kubernetes-version 1.34", "emulated-version"),
    ] {
        assert_fails(arguments, &[], &format!("\nDid you mean \"--{flag}\"?"));
    }
    let (_, output) = run("validate --port=8443", &[]);
    assert!(output.contains("unknown flag") && !output.contains("secure-port"), "{output}");
}

#[test]
fn unknown_verbosity_flags_suggest_v() {
    for arguments in ["--verbose", "run --verbose -- true", "cluster create --log-level=debug"] {
        assert_fails(arguments, &[], "\nDid you mean \"-v\" with a level");
    }
}

#[test]
fn etcd_servers_alone_names_the_backend() {
    let (has_succeeded, output) = run("run --etcd-servers=unix://etcd.sock -- true", &[]);
    let advice = "--etcd-servers does nothing without --storage-backend=etcd";
    assert!(has_succeeded && output.contains(advice), "{output}");
}

#[test]
fn the_log_says_once_that_workloads_get_no_pods() {
    for (flags, expected) in [(&[][..], 1), (&["--simulate-nodes=1"], 0)] {
        let server = Running::with(flags);
        let deployment = json!({
            "metadata": { "generateName": "web-" },
            "spec": {
                "selector": { "matchLabels": { "app": "web" } },
                "template": {
                    "metadata": { "labels": { "app": "web" } },
                    "spec": { "containers": [{ "name": "web", "image": "web" }] },
                },
            },
        });
        for _ in 0..2 {
            server.create("/apis/apps/v1/namespaces/default/deployments", deployment.clone());
        }
        let log = server.log_tail();
        let advice = "a Deployment gets no pods on this server: start it with --simulate-nodes";
        assert_eq!(log.matches(advice).count(), expected, "{log}");
    }
}
