//! `apiserver apf` as a user runs it: files, lines, flags and exit codes.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use flate2::read::GzDecoder;
use serde_json::Value;

const DATA: &str = "crates/insight/tests/data";
const METRICS: &str = "apiserver_flowcontrol_upper_limit_seats{priority_level=\"exempt\"} 30\n";

const EXPECT: &str = "lint manifests/ci-tenants.yaml --expect -";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// The exit code, and standard output followed by standard error.
fn apf(arguments: &str, stdin: impl AsRef<[u8]>) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apiserver"));
    command.current_dir(root()).arg("apf").args(arguments.split_whitespace());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(stdin.as_ref()).unwrap();
    let output = child.wait_with_output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

/// Runs `apf lint`, and returns each finding as its line number and rule, such as `6 shadowed`.
fn findings(arguments: &str, stdin: impl AsRef<[u8]>) -> Vec<String> {
    let (_, text) = apf(&format!("lint -o json {arguments}"), stdin);
    let report: Value = serde_json::from_str(&text).map_err(|_| &text).unwrap();
    let findings = report["findings"].as_array().unwrap().iter();
    findings
        .map(|finding| format!("{} {}", finding["line"], finding["rule"].as_str().unwrap()))
        .collect()
}

fn level(version: &str, metadata: &str, shares: &str) -> String {
    format!(
        "apiVersion: flowcontrol.apiserver.k8s.io/{version}\nkind: PriorityLevelConfiguration\n\
         metadata: {metadata}\nspec:\n  type: Limited\n  limited:\n    {shares}\n    \
         borrowingLimitPercent: 0\n    limitResponse: {{type: Reject, queuing: null}}\n"
    )
}

#[test]
fn each_finding_is_on_the_line_of_its_field() {
    let expected = [
        "6 shadowed",
        "11 wide-exempt",
        "23 shadowed",
        "30 dangling",
        "46 never-matches",
        "49 never-matches",
        "50 never-matches",
        "51 never-matches",
        "52 never-matches",
        "53 never-matches",
        "64 scope-gap",
        "64 list-without-watch",
        "70 tie",
        "80 one-flow",
        "85 leases-in-bulk",
        "85 discovery-gap",
    ];
    assert_eq!(findings(&format!("{DATA}/lint/matching.yaml"), ""), expected);
    let expected = ["7 cap-borrows", "13 unused-level", "17 dilution", "18 starved"];
    assert_eq!(findings(&format!("-f {DATA}/lint/levels.yaml"), ""), expected);
}

#[test]
fn files_read_the_same_however_they_were_saved() {
    let text = read(&format!("{DATA}/lint/levels.yaml"));
    let mixed = format!("\u{feff}{text}---\n---\napiVersion: v1\nkind: Pod\n---\nreplicas: 3");
    let utf_16: Vec<u8> =
        mixed.replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(findings("-f -", utf_16), findings("-f -", &text));
    assert_eq!(findings(&format!("-f {DATA}/lint"), "").len(), 20);
}

#[test]
fn old_versions_are_converted_and_reported() {
    let old = level("v1beta2", "{name: a}", "assuredConcurrencyShares: 7");
    assert_eq!(findings("-", &old), ["1 removed-version", "3 unused-level"]);
    let (_, text) = apf("lint -", &old);
    assert!(text.lines().any(|line| line.split_whitespace().take(2).eq(["a", "7"])), "{text}");
}

#[test]
fn the_old_name_of_the_shares_gets_a_hint_in_each_tool() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(level("v1", "{name: a}", "assuredConcurrencyShares: 7").as_bytes()).unwrap();
    for (tool, line) in [
        ("apf lint", ":7:"),
        ("validate", ":7:"),
        ("convert --output-version flowcontrol.apiserver.k8s.io/v1", ":1:"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apiserver"));
        let output = command.args(tool.split(' ')).arg("-f").arg(file.path()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains("it is called nominalConcurrencyShares"), "{tool}: {text}");
        assert!(!output.status.success() && text.contains(line), "{tool}: {text}");
    }
}

#[test]
fn the_command_that_top_advises_writes_a_jail_of_any_size() {
    let folder = tempfile::tempdir().unwrap();
    let base = folder.path().join("base.json");
    let recording = std::fs::File::open(root().join(DATA).join("controllers/tenants.json.gz"));
    let state: Value = serde_json::from_reader(GzDecoder::new(recording.unwrap())).unwrap();
    std::fs::write(&base, state["objects"].to_string()).unwrap();
    let metrics = state["metrics"].as_str().unwrap();

    let log = format!("{DATA}/controllers/tenants.audit.jsonl.gz");
    let (_, report) =
        apf(&format!("top --base {} --metrics - --audit {log}", base.display()), metrics);
    let command = report.lines().find_map(|line| line.strip_prefix("    apiserver apf "));
    let command = command.ok_or(&report).unwrap();

    let (code, manifests) = apf(&format!("{command} --shares 2 --queue-length 51"), metrics);
    assert_eq!(code, 0, "{manifests}");
    for part in ["to 2 seats on each", "nominalConcurrencyShares: 2\n", "queueLengthLimit: 51\n"] {
        assert!(manifests.contains(part), "{manifests}");
    }
    assert!(manifests.contains("In the log") || manifests.contains("429s before"), "{manifests}");
}

#[test]
fn objects_that_the_server_would_undo_are_reported() {
    let with = |name: &str, autoupdate: &str| {
        let annotations = format!("{{apf.kubernetes.io/autoupdate-spec: \"{autoupdate}\"}}");
        let annotations = if autoupdate.is_empty() { "{}" } else { &annotations };
        let metadata = format!("{{name: {name}, annotations: {annotations}}}");
        findings("- --allow unused-level", level("v1", &metadata, "nominalConcurrencyShares: 21"))
    };
    assert_eq!(with("global-default", ""), ["3 reverted"]);
    assert_eq!(with("global-default", "false"), [""; 0]);
    assert_eq!(with("global-default", "no"), [""; 0]);
    assert_eq!(with("a-copy", "true"), ["3 reverted"]);
}

#[test]
fn a_vendors_subject_kind_is_named_and_its_level_counts_as_used() {
    let schema = "apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: by-agent}
spec:
  matchingPrecedence: 1
  priorityLevelConfiguration: {name: brake}
  rules:
  - subjects: [{kind: UserAgent, userAgent: {nameRegexp: scraper}}]
    nonResourceRules: [{verbs: [get], nonResourceURLs: [/version]}]
---
";
    let dump = schema.to_owned() + &level("v1", "{name: brake}", "nominalConcurrencyShares: 2");
    assert_eq!(findings("--base -", &dump), ["8 unknown-subject"]);
    let (code, text) = apf("explain --base - --as ann GET /version", &dump);
    assert!(code == 0 && text.contains("level catch-all"), "{text}");
    assert!(text.contains("by-agent has a subject of kind \"UserAgent\""), "{text}");
    // As a manifest to apply, the FlowSchema is invalid: Kubernetes would refuse its subject.
    let (code, text) = apf("lint -f -", &dump);
    assert!(code == 2 && text.contains("Unsupported value: \"UserAgent\""), "{text}");
}

#[test]
fn warnings_fail_unless_allowed_and_notes_only_if_denied() {
    let code = |flags: &str| apf(&format!("lint {DATA}/lint/levels.yaml {flags}"), "").0;
    let allow = "--allow cap-borrows,starved --allow dilution";
    assert_eq!([code(""), code(allow), code(&format!("{allow} --deny unused-level"))], [1, 0, 1]);
}

#[test]
fn unreadable_input_exits_with_2_and_names_its_cause() {
    let invalid = level("v1", "{name: a}", "nominalConcurrencyShares: -1");
    let workload = "duration: 1m\nclients:\n  - as: a\n    rate: fast\n";

    for (arguments, stdin, cause) in [
        (
            "lint -",
            &*invalid,
            "-:7: PriorityLevelConfiguration \"a\": spec.limited.nominalConcurrencyShares",
        ),
        (
            "lint -",
            "apiVersion: v1\nkind: Pod\n",
            "-: no FlowSchema and no PriorityLevelConfiguration",
        ),
        ("lint -", &invalid.replace("apiV", "apiv").replace("kind", "Kind"), "kind is missing"),
        ("lint --base -", &invalid.replace("-1", "1"), "--base needs both kinds"),
        ("lint none.yaml", "", "none.yaml: No such file"),
        (EXPECT, "", "-: a list of expectations is exactly one document"),
        (EXPECT, "[]", "-:1: must be a list"),
        (EXPECT, "- {level: a, seats: 1}\n- {level: a}", "-:2: [1]: needs either"),
        (EXPECT, "- {level: a, seats: 1, as: b}", "[0]: needs either"),
        (EXPECT, "- level: a\n  seat: 1", "-:2: [0].seat: unknown field"),
        (EXPECT, "- {seats: 1}", "[0].level: is required"),
        (EXPECT, "- {level: a, as: b, request: list pods}", "unknown method"),
        (EXPECT, "- {level: a, as: b, request: GET /api HTTP/1.1}", "must be a method and a path"),
        ("lint - --expect -", "", "only one file can be standard input"),
        ("lint manifests --allow shadow", "", "unknown rule \"shadow\""),
        ("explain GET /api", "", "give a request, such as --as alice"),
        ("explain --as a list pods", "", "unknown method \"list\""),
        ("explain --as a /api --metrics -", "hello\n", "-: no metrics of kube-apiserver"),
        ("simulate --workload -", workload, "-:4: clients[0].rate: invalid type"),
        ("simulate --audit - -f -", "", "only one file can be standard input"),
        ("simulate --audit README.md", "", "the first is README.md:1: not JSON"),
        ("simulate --workload a --servers 2", "", "--audit"),
        ("simulate --audit a --remove flowschema/none", "", "the base has no FlowSchema \"none\""),
        ("simulate --audit a --remove level/system", "", "would create priority level"),
        ("simulate --audit a --metrics - --seats 9 --new-seats 8", METRICS, "has 30 seats"),
        ("top --audit a --metrics - --seats 9", METRICS, "--seats contradicts the metrics"),
        ("top --audit a --by pod", "", "use one of user, verb"),
        ("top", "", "name a cluster to sample"),
        ("top --context a --duration 6m", "", "must be from 1s to 5m"),
        ("top --context a --seats 9", "", "need --audit"),
        ("top --context a --sort-by 429s", "", "--sort-by 429s needs --audit"),
        ("suggest --jail a --protect b", "", "name one user"),
        ("suggest --protect a --only lists", "", "cannot be used with '--only"),
        ("suggest --protect-group a --only writes", "", "cannot be used with '--only"),
        ("suggest --jail a --only reads", "", "use lists or writes"),
        ("", "", "name a command: explain, lint, diff, check, simulate, top, suggest"),
        ("", "", " or view"),
    ] {
        let (code, text) = apf(arguments, stdin);
        assert!(code == 2 && text.contains(cause), "{arguments}: {code} {text}");
    }
}

#[test]
fn our_manifests_pass() {
    let files =
        std::fs::read_dir(root().join("manifests")).unwrap().map(|entry| entry.unwrap().path());
    let files: Vec<_> = files.filter(|path| path.is_file()).collect();
    assert!(files.len() >= 5);
    for file in files {
        let (code, text) = apf("lint -", std::fs::read(&file).unwrap());
        assert_eq!(code, 0, "{}: {text}", file.display());
    }
}

/// The first block of YAML after `heading`.
fn example_after<'p>(page: &'p str, heading: &str) -> &'p str {
    let (_, section) = page.split_once(heading).unwrap();
    section.split("```").nth(1).unwrap().trim_start_matches("yaml")
}

#[test]
fn the_manuals_expectations_hold() {
    let page = read("docs/reference/apf.md");
    let arguments = format!("{EXPECT} manifests/protect-a-controller.yaml --allow dilution");
    let (code, text) = apf(&arguments, example_after(&page, "### Expectations"));
    assert!(code == 0 && text.contains("; 3 of 3 expectations met\n"), "{text}");
}

#[test]
fn an_unmet_expectation_fails_with_the_reason_of_explain() {
    for (entry, reasons) in [
        (
            "as: bot, groups: [cd], request: /api/v1/pods, level: ci",
            &["bot reaches level global-default, not ci", "ci-tenants (8000): no: other subjects"]
                [..],
        ),
        (
            "as: bot, groups: [ci], request: GET /metrics, level: ci",
            &["global-default (9900): MATCH: group", "nonResourceRules[0] lacks path /metrics"],
        ),
        ("as: bot, request: /api, level: cd", &["no FlowSchema refers to", "cd does not exist"]),
        ("level: ci, seats: 8", &["level ci keeps 7 seats, not 8", "has 35 of the server's 600"]),
        ("level: cd, seats: 0", &["level cd does not exist"]),
    ] {
        let (code, text) = apf(EXPECT, format!("- {{level: ci, seats: 7}}\n- {{{entry}}}\n"));
        assert!(code == 1 && text.starts_with("-:2 error unmet-expectation: "), "{text}");
        assert!(reasons.iter().all(|reason| text.contains(reason)), "{text}");
        assert!(text.contains("; 1 of 2 expectations met\n"), "{text}");
    }
}

#[test]
fn different_objects_of_one_name_are_reported_unless_a_later_path_overrides() {
    let folder = tempfile::tempdir().unwrap();
    let [one, two] = [1, 2]
        .map(|shares| level("v1", "{name: a}", &format!("nominalConcurrencyShares: {shares}")));
    std::fs::write(folder.path().join("1.yaml"), &one).unwrap();
    std::fs::write(folder.path().join("2.yaml"), &two).unwrap();
    let path = folder.path().display();
    let found = |arguments: &str, stdin: &str| {
        findings(&format!("{arguments} --allow unused-level"), stdin)
    };

    let (code, text) = apf(&format!("lint {path}"), "");
    assert!(code == 1 && text.contains("2.yaml:3 error duplicate: "), "{text}");
    assert!(text.contains(&format!("in {path}/1.yaml:3\n")), "{text}");
    assert_eq!(found("-", &format!("{one}---\n{two}---\n{two}")), ["23 duplicate"]);
    assert_eq!(found("-", &format!("{one}---\n{one}")), [""; 0]);
    assert_eq!(found(&format!("-f {path}/1.yaml -f {path}/2.yaml"), ""), [""; 0]);
}

#[test]
fn skipped_subdirectories_are_named_in_every_format() {
    for format in ["text", "json", "junit", "github"] {
        let mentions = |flags: &str| {
            apf(&format!("lint -o {format} {flags}"), "").1.contains("manifests/audit")
        };
        assert!(mentions("manifests") && !mentions("manifests -R"), "{format}");
    }
}

#[test]
fn junit_and_github_fail_what_fails_the_command() {
    let file = format!("{DATA}/lint/levels.yaml");
    let (code, xml) = apf(&format!("lint {file} -o junit"), "");
    assert!(
        code == 1 && xml.contains(r#"name="apiserver apf lint" tests="4" failures="3""#),
        "{xml}"
    );
    assert!(xml.contains("fix: set borrowingLimitPercent: 0"), "{xml}");
    let (code, xml) = apf("lint manifests/ci-tenants.yaml -o junit", "");
    assert!(code == 0 && xml.contains(r#"tests="1" failures="0""#), "{xml}");

    let (code, text) = apf(&format!("lint {file} -o github"), "");
    let error = format!("::error file={file},line=7,title=cap-borrows");
    assert!(code == 1 && text.starts_with(&error), "{text}");
    assert!(text.contains(&format!("\n::notice file={file},line=13,")), "{text}");
    assert!(text.ends_with("\n0 errors, 3 warnings, 1 note\n"), "{text}");
}

#[test]
fn a_suggestion_for_a_group_takes_its_members() {
    for (flags, member) in [
        ("--jail system:serviceaccounts:ci", "system:serviceaccount:ci:bot"),
        ("--jail-group ci", "bot --as-group ci"),
        ("--protect-group ci", "bot --as-group ci"),
    ] {
        let (_, manifests) = apf(&format!("suggest {flags}"), "");
        assert_eq!(apf("lint -", &manifests).0, 0, "{manifests}");
        let (_, text) = apf(&format!("explain -f - --as {member} /api/v1/pods"), &manifests);
        assert!(text.contains("ci (nominal seats"), "{text}");
    }
}

#[test]
fn a_suggestion_for_a_group_leaves_a_protected_member_in_its_level() {
    let member = "system:serviceaccount:ci:bot";
    let (_, protection) = apf(&format!("suggest --protect {member}"), "");
    let (_, jail) = apf("suggest --jail-group system:serviceaccounts:ci -f -", &protection);
    let both = format!("{protection}\n---\n{jail}");
    assert_eq!(apf("lint -", &both).0, 0, "{both}");
    let (_, text) = apf(&format!("explain -f - --as {member} /api/v1/pods"), &both);
    assert!(text.contains("bot (nominal seats"), "{text}");
}

#[test]
fn the_manual_has_every_rule_and_a_workload_that_runs() {
    let page = read("docs/reference/apf.md");
    for rule in insight::lint::Rule::ALL {
        assert!(page.contains(&format!("\n| `{}` |", rule.id())), "{rule:?}");
    }
    let workload = example_after(&page, "### Workloads").replace("5m", "5s");
    let (code, text) = apf("simulate --workload -", workload);
    assert!(code == 0 && text.contains("global-default/alice"), "{text}");
}

#[test]
fn a_simulation_is_repeatable_and_its_expectations_set_the_exit_code() {
    let run = |flags: &str| {
        let log =
            format!("--audit {DATA}/one-level-p3.audit.jsonl.gz --seats 30 --request-timeout 20s");
        apf(&format!("simulate {log} {flags}"), "")
    };
    assert_eq!(run("-o html --scale 1.5"), run("-o html --scale 1.5"));
    // Without the recorded cluster's configuration, the replay does not match the log.
    assert_eq!([run("").0, run("--expect rejected<1000").0], [0, 1]);
}

#[test]
fn seats_that_differ_from_the_metrics_are_simulated_as_a_change() {
    let simulate = format!("simulate --audit {DATA}/one-level-p3.audit.jsonl.gz");
    let (_, text) = apf(&format!("{simulate} --metrics - --seats 90"), METRICS);
    assert!(text.contains("1 server of 30 seats (new: 90)"), "{text}");
    assert_eq!(apf(&format!("{simulate} --seats 30 --new-seats 90"), "").1, text);
}

#[test]
fn a_suggestion_is_valid_for_any_name_and_its_removal_is_a_what_if() {
    for user in ["system:serviceaccount:ci:bot", "yes", "#'\"{\u{1b}\u{ffff}:"] {
        let (_, manifests) = apf(&format!("suggest --protect {user}"), "");
        assert_eq!(findings("-", &manifests), [""; 0]);
        let (_, text) = apf(&format!("explain -f - --as {user} /api/v1/pods"), &manifests);
        assert!(text.contains("level protect"), "{text}");
    }
    let simulate = format!("simulate --audit {DATA}/one-level-p3.audit.jsonl.gz --base -");
    let (_, jail) = apf("suggest --jail alice", "");
    let (_, text) = apf(&format!("{simulate} --remove flowschema/jail-alice"), jail);
    assert!(text.contains("catch-all (was jail-alice)"), "{text}");
}

#[test]
fn the_bootstrap_objects_are_those_of_the_release() {
    let request = "explain --as system:serviceaccount:kube-system:a PUT /apis/coordination.k8s.io/v1/namespaces/b/leases/c";
    let shown =
        ["1.33", "1.34"].map(|release| apf(&format!("{request} --emulated-version={release}"), ""));
    assert_eq!(
        shown.map(|(code, text)| (code, text.contains("workload-leader-election"))),
        [(0, true), (0, false)]
    );
}

#[test]
fn a_text_report_says_on_standard_error_whose_configuration_it_used() {
    let run = |arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apiserver"));
        command.current_dir(root()).env("KUBECONFIG", "never-read").arg("apf");
        let output = command.args(arguments.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert!(!String::from_utf8(output.stdout).unwrap().contains("Using the"));
        String::from_utf8(output.stderr).unwrap()
    };
    let log = format!("--audit {DATA}/one-level-p3.audit.jsonl.gz");
    for command in [
        "explain --as a /api",
        "lint manifests/jail-a-client.yaml",
        &format!("simulate {log}"),
        &format!("top {log}"),
    ] {
        let note = run(command);
        assert!(note.starts_with("Using the built-in default FlowSchemas"), "{note}");
        assert!(note.contains("KUBECONFIG is set") && note.contains("--kubeconfig"), "{note}");
        assert_eq!(run(&format!("{command} -o json")), "");
    }
}

#[test]
fn metrics_without_priority_levels_get_a_warning() {
    const REQUESTS: &str = "apiserver_request_total{code=\"200\"} 1\n";
    for (metrics, is_off) in [(REQUESTS.to_owned(), true), (format!("{REQUESTS}{METRICS}"), false)]
    {
        let (code, text) = apf("explain --as a /api --metrics -", metrics);
        assert_eq!((code, text.contains("Fairness is off")), (0, is_off), "{text}");
    }
}
