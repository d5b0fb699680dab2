//! `apiserver apf diff` and `check`: their exit codes and formats.

mod check;
mod inputs;
mod job;

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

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

/// Runs a shell script in a folder with these files, in which `apiserver` is the program.
fn shell(files: &[(&str, &str)], script: &str) -> (i32, String) {
    let folder = TempDir::new().unwrap();
    write(folder.path(), files);
    let mut bash = Command::new("bash");
    bash.args(["-e", "-c", &format!("apiserver() {{ \"$0\" \"$@\"; }}\n{script}")]);
    outcome(bash.arg(server_binary()).current_dir(&folder).output().unwrap())
}

fn diff(files: &[(&str, &str)], arguments: &str) -> (i32, String) {
    shell(files, &format!("apiserver apf diff {arguments}"))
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
        ("-R invalid.yaml empty", 0, "Warning: skipped in OLD: invalid.yaml:6"),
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

#[test]
fn only_levels_that_are_edited_or_change_much_get_an_annotation() {
    let old = schema("a", "alice", "workload-low");
    let new = old.clone() + &level("own", "nominalConcurrencyShares: 15");
    let files = [("old.yaml", &*old), ("new.yaml", &new)];
    let (_, text) = diff(&files, "old.yaml new.yaml -o github");
    assert_eq!(text.matches("::notice").count(), 1, "{text}");
    assert_eq!(report(&files, "old.yaml new.yaml")["levels"].as_array().unwrap().len(), 8);
}

#[test]
fn invalid_input_is_an_error_in_the_report_for_ci() {
    let invalid = schema("a", "alice", "Not_A_Name");
    for command in ["diff a.yaml a.yaml", "check a.yaml a.yaml", "lint a.yaml"] {
        let run = |format| {
            shell(&[("a.yaml", &invalid)], &format!("apiserver apf {command} -o {format} 2>log"))
        };
        let (code, xml) = run("junit");
        assert!(code == 2 && xml.contains(r#"tests="1" failures="0" errors="1">"#), "{xml}");
        assert!(xml.contains("<error message=") && xml.ends_with("</testsuites>\n"), "{xml}");
        assert!(run("github").1.starts_with("::error file=a.yaml,line=6,"));
    }
}

#[test]
fn a_name_is_never_a_command_for_github() {
    let named = schema("a", "'##[warning]'", "exempt");
    let invalid = schema("a", "alice", "'##[warning]'");
    let files = [("empty.yaml", ""), ("named.yaml", &named), ("invalid.yaml", &invalid)];
    for command in [
        "apf diff empty.yaml named.yaml",
        "apf diff invalid.yaml empty.yaml",
        "apf diff empty.yaml invalid.yaml",
        "apf check empty.yaml named.yaml",
        "apf lint named.yaml",
        "validate invalid.yaml",
    ] {
        let (_, text) = shell(&files, &format!("apiserver {command} -o github"));
        assert!(text.contains(r"##\x5bwarning]") && !text.contains("##["), "{command}: {text}");
    }
}

#[test]
fn lint_gives_leases_in_bulk_once() {
    let all =
        ["a", "b"].map(|it| schema(it, &format!("'system:serviceaccount:ci:{it}'"), "system"));
    let (code, text) = shell(&[("a.yaml", &all.concat())], "apiserver apf lint a.yaml");
    assert_eq!((code, text.matches("leases-in-bulk").count()), (0, 1), "{text}");
    assert!(text.contains("note leases-in-bulk: schemas a, b put lease renewals"), "{text}");
}
