//! `apiserver apf diff`: its inputs, exit codes and formats, and the job of the guide to CI.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use e2e::binary;
use eventually::skip_without;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::server_binary;

/// A FlowSchema for all requests of a user.
fn schema(name: &str, user: &str, level: &str) -> String {
    format!(
        r#"---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {{name: {name}}}
spec:
  priorityLevelConfiguration: {{name: {level}}}
  distinguisherMethod: {{type: ByUser}}
  rules:
  - subjects: [{{kind: User, user: {{name: {user}}}}}]
    resourceRules:
    - {{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}}
    nonResourceRules: [{{verbs: ["*"], nonResourceURLs: ["*"]}}]
"#
    )
}

/// A level with these further fields in `spec.limited`.
fn level(name: &str, fields: &str) -> String {
    format!(
        r#"---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {{name: {name}, annotations: {{apf.kubernetes.io/autoupdate-spec: "false"}}}}
spec: {{type: Limited, limited: {{limitResponse: {{type: Queue, queuing: {{}}}}, {fields}}}}}
"#
    )
}

fn write(folder: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

/// The exit code, and the output followed by the errors.
fn outcome(output: Output) -> (i32, String) {
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

fn diff(files: &[(&str, &str)], arguments: &str) -> (i32, String) {
    let folder = TempDir::new().unwrap();
    write(folder.path(), files);
    let mut command = Command::new(server_binary());
    command.args(["apf", "diff"]).args(arguments.split(' ')).current_dir(&folder);
    outcome(command.output().unwrap())
}

fn report(files: &[(&str, &str)], arguments: &str) -> Value {
    let (code, text) = diff(files, &format!("{arguments} -o json"));
    assert_eq!(code, 0, "{text}");
    serde_json::from_str(&text).unwrap()
}

fn changed_level<'r>(report: &'r Value, name: &str) -> &'r Value {
    report["levels"].as_array().unwrap().iter().find(|level| level["name"] == name).unwrap()
}

#[test]
fn the_exit_code_is_1_for_a_protected_level_and_2_for_invalid_input() {
    let old = schema("a", "alice", "node-high");
    let new = schema("a", "alice", "workload-low");
    let invalid = schema("a", "alice", "Not_A_Name");
    let files = [
        ("old/deep/a.yaml", &*old),
        ("new/deep/a.yaml", &new),
        ("invalid.yaml", &invalid),
        ("empty/README.md", ""),
    ];
    for (arguments, expected, message) in [
        ("-R old new", 0, "~ level node-high -> workload-low (FlowSchema a)"),
        ("-R old new --fail-on exempt", 0, "1 move, 0 changed levels."),
        ("-R old old --fail-on node-high", 0, "0 moves, 0 changed levels."),
        ("-R old new --fail-on exempt,node-high", 1, "leave the protected level node-high"),
        ("-R empty old --fail-on node-high", 1, "enter the protected level node-high"),
        ("-R old empty --fail-on node-high", 1, "leave the protected level node-high"),
        ("-R old new --fail-on node-hihg", 2, "no priority level \"node-hihg\""),
        ("-R old invalid.yaml", 2, "invalid.yaml:6"),
        ("-R invalid.yaml empty", 2, "invalid.yaml:6"),
        ("-R missing new", 2, "missing: No such file"),
        ("old new", 2, "-R reads subdirectories"),
        ("old/deep new", 0, "Warning: new/deep: skipped"),
        ("- -", 2, "only one file can be standard input"),
        ("old", 2, "missing required arguments: <NEW>"),
    ] {
        let (code, text) = diff(&files, arguments);
        assert!(code == expected && text.contains(message), "{arguments}: {code}\n{text}");
    }
}

#[test]
fn a_dropped_object_leaves_the_base_and_a_built_in_one_returns_to_its_default() {
    let kept = schema("kept", "bob", "own") + &level("own", "nominalConcurrencyShares: 30");
    let dropped =
        schema("a", "alice", "own") + &level("leader-election", "nominalConcurrencyShares: 90");
    let old = kept.clone() + &dropped;
    let base = old.clone() + &schema("foreign", "carol", "own");
    let files = [("base.yaml", &*base), ("old.yaml", &old), ("new.yaml", &kept)];

    // Each share is one seat. The dump has no `global-default`.
    for (flags, fallback) in
        [("--seats 275", "global-default"), ("--seats 45 --base base.yaml", "catch-all")]
    {
        let report = report(&files, &format!("old.yaml new.yaml {flags}"));
        assert_eq!(report["moves"].as_array().unwrap().len(), 1, "{report}");
        assert_eq!(report["moves"][0]["subjects"], json!(["user alice"]));
        assert_eq!(report["moves"][0]["to"]["level"], fallback);
        assert_eq!(changed_level(&report, "leader-election")["new"]["nominal"], 10);
    }
}

#[test]
fn a_field_that_only_the_old_manifest_sets_is_removed_as_by_kubectl_apply() {
    let old = level("workload-low", "lendablePercent: 50");
    let new = level("workload-low", "");
    let report = report(&[("old.yaml", &old), ("new.yaml", &new)], "old.yaml new.yaml");
    let level = changed_level(&report, "workload-low");
    assert_eq!([&level["old"]["least"], &level["new"]["least"]], [122, 245]);
}

#[test]
fn annotations_and_junit_point_at_the_edited_manifest() {
    let old = schema("a", "alice", "workload-low") + &schema("b", "bob", "workload-low");
    let new = schema("a", "alice", "workload-low") + &schema("b", "bob", "exempt");
    let files = [("old.yaml", &*old), ("new.yaml", &new)];
    let run = |arguments: &str| diff(&files, &format!("old.yaml {arguments}")).1;

    let title = "file=new.yaml,line=17,title=level workload-low -> exempt (FlowSchema b)::";
    let failed = run("new.yaml -o github --fail-on exempt");
    let error = format!("::error {title}requests enter the protected level exempt%0Awho:");
    assert!(failed.starts_with(&error), "{failed}");
    assert!(run("new.yaml -o github").starts_with(&format!("::notice {title}who:")));

    let failed = run("new.yaml -o junit --fail-on exempt");
    assert!(failed.contains(r#"<testsuite name="new.yaml" tests="1" failures="1""#), "{failed}");
    assert!(failed.contains("witness: --as bob GET"), "{failed}");
    assert!(run("new.yaml -o junit").contains(r#"tests="1" failures="0""#));
    assert!(run("old.yaml -o junit").contains(r#"tests="1" failures="0""#));
}

/// Runs the last step of the guide's workflow on a commit that adds the files `new` to `old`.
fn run_job(old: &[(&str, &str)], new: &[(&str, &str)], label: &str) -> (i32, String) {
    let guide = fs::read_to_string(binary::home().join("../docs/apf/check-in-ci.md")).unwrap();
    let step = guide.rsplit_once("- run: |\n").unwrap().1.split_once("```").unwrap().0;
    let protected = guide.lines().find_map(|line| line.trim().strip_prefix("PROTECTED: ")).unwrap();

    let home = TempDir::new().unwrap();
    let repository = home.path().join("repository");
    std::os::unix::fs::symlink(server_binary(), home.path().join("apiserver")).unwrap();
    let path = format!("{}:{}", home.path().display(), std::env::var("PATH").unwrap());
    let shell = |script: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-e", "-c", script]).current_dir(&repository).env_clear();
        bash.env("HOME", home.path()).env("PATH", &path);
        outcome(bash.env("PROTECTED", protected).env("LABEL", label).output().unwrap())
    };

    for files in [old, new] {
        write(&repository, files);
        let (code, text) = shell(
            "git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm a",
        );
        assert_eq!(code, 0, "{text}");
    }
    shell(step)
}

#[test]
fn the_guides_job_fails_for_a_protected_level_until_a_reviewer_accepts_the_move() {
    if skip_without("git") {
        return;
    }
    let first = schema("a", "alice", "workload-low");
    let harmless = schema("b", "bob", "workload-low");
    let protected = schema("b", "bob", "node-high");
    let dangling = schema("b", "bob", "missing");
    for (old, added, label, expected, message) in [
        ("README.md", &harmless, "", 0, "::notice file=apf/teams/b.yaml"),
        ("apf/a.yaml", &harmless, "", 0, "::notice file=apf/teams/b.yaml"),
        ("apf/a.yaml", &protected, "", 1, "requests enter the protected level node-high"),
        ("apf/a.yaml", &protected, "bug", 1, "requests enter the protected level node-high"),
        ("apf/a.yaml", &protected, "accept-moves", 0, "level global-default -> node-high"),
        ("apf/a.yaml", &dangling, "accept-moves", 1, "dangling"),
    ] {
        let (code, text) = run_job(&[(old, &first)], &[("apf/teams/b.yaml", added)], label);
        assert!(code == expected && text.contains(message), "{label}: {code}\n{added}\n{text}");
    }
}
