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

fn guide() -> String {
    fs::read_to_string(binary::home().join("../docs/apf/check-in-ci.md")).unwrap()
}

/// The guide's value of `RENDER` for a tool.
fn render_with(tool: &str) -> String {
    let guide = guide();
    let mut commands = guide.lines().filter_map(|line| line.strip_prefix("RENDER: "));
    commands.find(|command| command.starts_with(tool)).unwrap().to_owned()
}

fn run_job(old: &Files, new: &Files, render: &str, label: &str) -> (i32, String) {
    run_job_on("apf", old, new, render, label)
}

/// Runs the last step of the guide's workflow on a commit that replaces the files `old` with `new`.
fn run_job_on(folder: &str, old: &Files, new: &Files, render: &str, label: &str) -> (i32, String) {
    let guide = guide();
    let step = guide.rsplit_once("- run: |\n").unwrap().1.split_once("```").unwrap().0;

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
        bash.envs([("FOLDER", folder), ("RENDER", render), ("LABEL", label)]);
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
    let [low, lowest, protected, dangling, invalid] =
        &["workload-low", "catch-all", "node-high", "missing", "Not_A_Name"].map(to);
    for (old, new, label, expected, message) in [
        (nothing, low, "", 0, "global-default -> workload-low"),
        (emptied, protected, "", 1, "enter the protected level node-high"),
        (low, lowest, "", 0, "workload-low -> catch-all"),
        (low, protected, "bug", 1, "enter the protected level node-high"),
        (low, protected, "accept-moves", 0, "workload-low -> node-high"),
        (low, dangling, "accept-moves", 1, "dangling"),
        (low, invalid, "accept-moves", 1, "Not_A_Name"),
        (invalid, low, "", 0, "skipped in OLD"),
        (low, nothing, "", 0, "workload-low -> global-default"),
        (low, emptied, "", 0, "workload-low -> global-default"),
        (protected, nothing, "", 1, "leave the protected level node-high"),
        (nothing, emptied, "accept-moves", 1, "::error title=invalid input"),
    ] {
        let (code, text) = run_job(old, new, render, label);
        assert!(code == expected && text.contains(message), "{old:?}\n{new:?}\n{code}: {text}");

        // Rendered manifests are in no file of the repository.
        let in_repository = if render.is_empty() { text.matches(" file=apf/").count() } else { 0 };
        assert_eq!(text.matches(" file=").count(), in_repository, "{text}");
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
    let (code, text) = run_job(&to("catch-all"), &vec![("apf/a.yaml", mention.to_owned())], "", "");
    assert_eq!(code, 0, "{text}");

    let (_, text) = run_job(&to("workload-low"), &to("catch-all"), "", "");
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
    check_job(&render_with("kubectl"), to, &emptied);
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
    check_job(&render_with("helm"), to, &to("system")[..2].to_vec());
}

#[test]
fn the_advised_helm_command_renders_what_an_install_applies() {
    if skip_without("git") || skip_without("helm") {
        return;
    }
    let old = vec![
        ("apf/Chart.yaml", "apiVersion: v2\nname: apf\nversion: 1.0.0".to_owned()),
        ("apf/templates/a.yaml", schema("a", "alice", "workload-low")),
    ];
    let helm = render_with("helm");
    let (_, refusal) = run_job(&old, &old, "", "");
    assert!(refusal.contains(&helm.replace("\"$FOLDER\"", "apf >")), "{refusal}");

    let protected = schema("b", "bob", "node-high");
    let only_if = |condition: &str| format!("{{{{ if {condition} }}}}\n{protected}{{{{ end }}}}");
    let has = |kind: &str| {
        only_if(&format!(
            ".Capabilities.APIVersions.Has \"flowcontrol.apiserver.k8s.io/v1/{kind}\""
        ))
    };
    let test = protected.replace("{name: b}", "{name: b, annotations: {helm.sh/hook: test}}");
    for (file, content, is_installed) in [
        // Helm installs each manifest in `crds`, whatever its kind.
        ("apf/crds/b.yaml", protected.clone(), true),
        ("apf/templates/b.yaml", has("FlowSchema"), true),
        ("apf/templates/b.yaml", has("PriorityLevelConfiguration"), true),
        ("apf/templates/b.yaml", only_if("eq .Release.Namespace \"shop\""), true),
        ("apf/templates/b.yaml", test, false),
    ] {
        let new = [old.clone(), vec![(file, content)]].concat();
        let (code, text) = run_job(&old, &new, &helm.replace("NAMESPACE", "shop"), "");
        let message = if is_installed { "enter the protected level node-high" } else { "0 moves" };
        assert!(code == i32::from(is_installed) && text.contains(message), "{new:?}\n{text}");
    }
}

#[test]
fn each_overlay_is_checked_with_its_base_and_must_render() {
    if skip_without("git") || skip_without("kubectl") {
        return;
    }
    let with = |level: &str, resources: &str| {
        vec![
            ("apf/base/a.yaml", schema("a", "alice", level)),
            ("apf/base/kustomization.yaml", "resources: [a.yaml]".to_owned()),
            ("apf/prod eu/kustomization.yaml", format!("resources: [{resources}]")),
        ]
    };
    let old = &with("workload-low", "../base");
    let run = |new, label| run_job_on("apf/prod eu", old, &new, &render_with("kubectl"), label);

    let (code, text) = run(with("node-high", "../base"), "");
    assert!(code == 1 && text.contains("enter the protected level node-high"), "{text}");
    let (code, text) = run(with("workload-low", "../typo"), "accept-moves");
    assert!(code == 1 && text.contains("typo") && !text.contains("move"), "{text}");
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
            let (code, text) = run_job(old, &listing(resources), &render_with("kubectl"), "");
            assert!(code == expected && text.contains(message), "{old:?}\n{code}: {text}");
            assert!(text.contains("::warning::The target branch does not render"), "{text}");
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
