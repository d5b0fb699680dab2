//! The job of the guide to CI works as it is printed.

use std::fs;
use std::process::Command;

use e2e::binary;
use eventually::skip_without;
use serde_json::Value;
use tempfile::TempDir;

use super::{level, outcome, schema, shell, write};
use crate::support::server_binary;

type Files = Vec<(&'static str, String)>;

const KUSTOMIZE: &str = "kubectl kustomize apf";
const HELM: &str = "helm template --include-crds apf";

fn guide() -> String {
    fs::read_to_string(binary::home().join("../docs/apf/check-in-ci.md")).unwrap()
}

/// Runs the last step of the guide's workflow on a commit that replaces the files `old` with `new`.
fn run_job(old: &Files, new: &Files, render: &str, label: &str) -> (i32, String) {
    let guide = guide();
    let step = guide.rsplit_once("- run: |\n").unwrap().1.split_once("```").unwrap().0;
    let protected = guide.lines().find_map(|line| line.trim().strip_prefix("PROTECTED: ")).unwrap();
    assert!(guide.contains(&format!("\"{render}\"")), "the guide lacks {render}");

    let home = TempDir::new().unwrap();
    let repository = home.path().join("repository");
    std::os::unix::fs::symlink(server_binary(), home.path().join("apiserver")).unwrap();
    let path = format!("{}:{}", home.path().display(), std::env::var("PATH").unwrap());
    let run = |script: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-e", "-c", script]).current_dir(&repository).env_clear();
        bash.env("HOME", home.path()).env("TMPDIR", home.path()).env("PATH", &path);
        // Rendering needs no cluster, so the tools get none.
        bash.env("KUBECONFIG", home.path().join("no-kubeconfig"));
        bash.envs([("PROTECTED", protected), ("RENDER", render), ("LABEL", label)]);
        outcome(bash.output().unwrap())
    };

    fs::create_dir(&repository).unwrap();
    for files in [old, new] {
        assert_eq!(run("git init -q; rm -rf apf").0, 0);
        write(&repository, &Vec::from_iter(files.iter().map(|(name, text)| (*name, &**text))));
        let (code, text) = run(
            "git add .; git -c user.name=a -c user.email=a@example.com commit --allow-empty -qm a",
        );
        assert_eq!(code, 0, "{text}");
    }
    run(step)
}

/// Checks the job on one kind of repository. `to` returns its files if they send a user to a level,
/// and `emptied` are its files without any object.
fn check_job(render: &str, to: fn(&str) -> Files, emptied: &Files) {
    let nothing = &Vec::new();
    let readme = &vec![("apf/README.md", "Each FlowSchema goes here.".to_owned())];
    let [low, high, protected, dangling, invalid] =
        &["workload-low", "workload-high", "node-high", "missing", "Not_A_Name"].map(to);
    for (old, new, label, expected, message) in [
        (nothing, low, "", 0, "global-default -> workload-low"),
        (readme, protected, "", 1, "enter the protected level node-high"),
        (low, high, "", 0, "workload-low -> workload-high"),
        (low, protected, "bug", 1, "enter the protected level node-high"),
        (low, protected, "accept-moves", 0, "workload-low -> node-high"),
        (low, dangling, "accept-moves", 1, "dangling"),
        (low, invalid, "accept-moves", 1, "Not_A_Name"),
        (invalid, low, "", 0, "skipped in OLD"),
        (low, nothing, "", 0, "workload-low -> global-default"),
        (low, emptied, "", 0, "workload-low -> global-default"),
        (protected, readme, "", 1, "leave the protected level node-high"),
        (nothing, readme, "accept-moves", 1, "::error title=invalid input"),
    ] {
        let (code, text) = run_job(old, new, render, label);
        assert!(code == expected && text.contains(message), "{old:?}\n{new:?}\n{code}: {text}");
    }
}

#[test]
fn the_job_checks_plain_files() {
    if skip_without("git") {
        return;
    }
    let to = |level: &str| vec![("apf/teams/b.yaml", schema("b", "bob", level))];
    check_job("", to, &vec![("apf/b.yaml", "# kind: FlowSchema".to_owned())]);

    let mention = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: FlowSchema}}";
    let (code, text) = run_job(&to("system"), &vec![("apf/a.yaml", mention.to_owned())], "", "");
    assert_eq!(code, 0, "{text}");

    let (_, text) = run_job(&to("workload-low"), &to("system"), "", "");
    assert!(text.contains("::notice file=apf/teams/b.yaml,"), "{text}");
}

#[test]
#[ignore = "slow: runs kubectl twenty times"]
fn the_job_checks_a_kustomization() {
    if skip_without("git") || skip_without("kubectl") {
        return;
    }
    let to = |level: &str| {
        let patch =
            format!("- {{op: add, path: /spec/priorityLevelConfiguration/name, value: {level}}}");
        let patches = format!("patches: [{{target: {{name: b}}, patch: '{patch}'}}]");
        vec![
            ("apf/b.yaml", schema("b", "bob", "catch-all")),
            ("apf/kustomization.yaml", format!("resources: [b.yaml]\n{patches}")),
        ]
    };
    let emptied = vec![("apf/kustomization.yaml", "resources: []".to_owned())];
    check_job(KUSTOMIZE, to, &emptied);
}

#[test]
#[ignore = "slow: runs Helm twenty times"]
fn the_job_checks_a_helm_chart() {
    if skip_without("git") || skip_without("helm") {
        return;
    }
    let to = |level: &str| {
        vec![
            ("apf/Chart.yaml", "apiVersion: v2\nname: apf\nversion: 1.0.0".to_owned()),
            ("apf/values.yaml", format!("level: {level}")),
            ("apf/templates/b.yaml", schema("b", "bob", " {{ .Values.level }} ")),
        ]
    };
    check_job(HELM, to, &to("system")[..2].to_vec());

    // Helm installs each manifest in `crds`, whatever its kind.
    let old = to("workload-low");
    let new = [old.clone(), vec![("apf/crds/c.yaml", schema("c", "carol", "node-high"))]].concat();
    let (code, text) = run_job(&old, &new, HELM, "");
    assert!(code == 1 && text.contains("enter the protected level node-high"), "{text}");
}

#[test]
fn a_target_branch_that_does_not_render_is_read_as_plain_files() {
    if skip_without("git") || skip_without("kubectl") {
        return;
    }
    let plain = vec![
        ("apf/a.yaml", schema("a", "alice", "workload-low")),
        ("apf/b.yaml", schema("b", "bob", "node-high")),
    ];
    let listing = |resources: &str| {
        let kustomization = ("apf/kustomization.yaml", format!("resources: [{resources}]"));
        [plain.clone(), vec![kustomization]].concat()
    };
    for old in [&plain, &listing("a.yaml, b.yaml, missing.yaml")] {
        for (resources, expected, message) in
            [("a.yaml, b.yaml", 0, "0 moves"), ("a.yaml", 1, "leave the protected level node-high")]
        {
            let (code, text) = run_job(old, &listing(resources), KUSTOMIZE, "");
            assert!(code == expected && text.contains(message), "{old:?}\n{code}: {text}");
        }
    }
}

#[test]
fn the_dump_has_the_default_and_foreign_objects_but_not_the_repositorys_own() {
    if skip_without("kubectl") || skip_without("jq") {
        return;
    }
    let guide = guide();
    let recipe = guide.split_once("```sh\n").unwrap().1.split_once("```").unwrap().0;
    let own = schema("own", "alice", "system") + &level("system", "nominalConcurrencyShares: 31");
    let foreign = schema("foreign", "bob", "system");
    let files = [("apf/a.yaml", &*own), ("foreign.yaml", &foreign), ("recipe", recipe)];

    let script = r#"ln -s "$0" apiserver
        HOME=$PWD PATH=$PWD:$PATH apiserver run --load apf --load foreign.yaml -- bash -e recipe 2>log
        jq '[.items[].metadata.name]' cluster.json"#;
    let (code, text) = shell(&files, script);
    assert_eq!(code, 0, "{text}");
    let names: Vec<Value> = serde_json::from_str(&text).unwrap();
    let has = ["system", "catch-all", "foreign", "own"].map(|name| names.contains(&name.into()));
    assert_eq!(has, [true, true, true, false], "{text}");
}
