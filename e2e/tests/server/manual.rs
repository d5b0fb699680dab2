//! The `console` blocks of the README and of some guides print what the pages show.
//!
//! In a block, a command starts with `$ `, and the lines up to the next command are its output.
//! `…` stands for any text within a line.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use e2e::binary;
use eventually::skip_without;

use crate::support::server_binary;

const SEPARATOR: &str = "=== next command ===\n";

/// The pages show the default address, but the test's server has a free port.
const DOCUMENTED_ADDRESS: &str = "127.0.0.1:6443";
const FIND_ADDRESS: &str = r#"ADDRESS=$(sed -n 's|.*server: https://||p' "$KUBECONFIG")"#;

/// Runs after each command that starts with `kubectl apply` or `kubectl patch`. Once a new
/// FlowSchema has its status, the flow control controller has processed the earlier changes too.
/// The server itself makes most requests wait for such changes, but not those of `system:masters`.
const WAIT_FOR_FLOW_CONTROL: &str = r#"echo '{
    "apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema",
    "metadata": {"generateName": "marker-"},
    "spec": {"priorityLevelConfiguration": {"name": "catch-all"}}
}' | kubectl create -f - -o name | xargs kubectl wait --for=condition=Dangling=False >/dev/null"#;

#[derive(Default)]
struct Example<'a> {
    command: String,
    output: Vec<&'a str>,
}

impl Example<'_> {
    fn command_continues(&self) -> bool {
        let is_in_here_document =
            self.command.contains("<<EOF") && !self.command.ends_with("\nEOF");
        is_in_here_document || self.command.ends_with(['\\', '|'])
    }
}

fn examples(page: &str) -> Vec<Example<'_>> {
    let blocks = page.split("```console\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let mut examples: Vec<Example<'_>> = Vec::new();
    for line in blocks.flat_map(str::lines) {
        match (line.strip_prefix("$ "), examples.last_mut()) {
            (Some(command), _) => {
                examples.push(Example { command: command.to_owned(), ..Example::default() });
            }
            (None, Some(last)) if last.command_continues() => {
                last.command.extend(["\n", line]);
            }
            (None, Some(last)) => last.output.push(line),
            (None, None) => panic!("a block starts without a command: {line}"),
        }
    }
    examples
}

/// The flags of the `apiserver run … -- bash` with which a page opens its shell, if it does.
fn server_flags(page: &str) -> Vec<&str> {
    let command = page.split("\n\n").find_map(|paragraph| {
        paragraph.strip_prefix("    apiserver run ")?.strip_suffix(" -- bash")
    });
    command.unwrap_or_default().split_whitespace().filter(|word| *word != "\\").collect()
}

/// Runs all examples of a page in one shell, against one server, and returns the output of each.
fn outputs(examples: &[Example<'_>], flags: &[&str]) -> Vec<String> {
    let home = tempfile::tempdir().unwrap();
    let program = server_binary();
    symlink(&program, home.path().join("apiserver")).unwrap();
    symlink(binary::home().join("../manifests"), home.path().join("manifests")).unwrap();

    let mut script = format!("exec 2>&1; PATH=$PWD:$PATH; {FIND_ADDRESS}\n");
    for Example { command, .. } in examples {
        script.extend([&command.replace(DOCUMENTED_ADDRESS, "$ADDRESS"), "\n"]);
        if command.starts_with("kubectl apply") || command.starts_with("kubectl patch") {
            script.extend([WAIT_FOR_FLOW_CONTROL, "\n"]);
        }
        script.extend(["printf '", SEPARATOR, "'\n"]);
    }
    let mut run = Command::new(program);
    run.args(["run", "--data-dir=data"]).args(flags).args(["--", "sh", "-c", &script]);
    run.current_dir(&home).stdin(Stdio::null()).env_clear();
    run.env("HOME", home.path()).env("PATH", std::env::var_os("PATH").unwrap());
    let result = run.output().unwrap();
    assert!(result.status.success(), "{result:?}");
    let text = String::from_utf8(result.stdout).unwrap();
    text.split_terminator(SEPARATOR).map(str::to_owned).collect()
}

fn line_matches(shown: &str, printed: &str) -> bool {
    match shown.split_once('…') {
        Some((start, end)) => printed.strip_prefix(start).is_some_and(|rest| {
            (0..=rest.len()).filter_map(|at| rest.get(at..)).any(|tail| line_matches(end, tail))
        }),
        None => shown == printed,
    }
}

fn check(path: &str) {
    let page = fs::read_to_string(binary::home().join("..").join(path)).unwrap();
    let examples = examples(&page);
    assert!(!examples.is_empty(), "{path} has no console block");
    let is_used = |tool| examples.iter().any(|example| example.command.contains(tool));
    if ["kubectl", "curl"].into_iter().any(|tool| is_used(tool) && skip_without(tool)) {
        return;
    }

    let outputs = outputs(&examples, &server_flags(&page));
    assert_eq!(outputs.len(), examples.len(), "{outputs:?}");
    for (example, output) in examples.iter().zip(outputs) {
        let printed: Vec<_> = output.lines().map(str::trim_end).collect();
        let is_as_shown = printed.len() == example.output.len()
            && example.output.iter().zip(printed).all(|(shown, line)| line_matches(shown, line));
        assert!(is_as_shown, "{path} shows other output for\n$ {}\n{output}", example.command);
    }
}

#[test]
fn the_readme_shows_real_output() {
    check("README.md");
}

#[test]
fn the_guide_to_the_default_flow_schemas_shows_real_output() {
    check("docs/apf/defaults.md");
}

#[test]
fn the_guide_to_headers_dumps_and_metrics_shows_real_output() {
    check("docs/apf/observing.md");
}

#[test]
fn the_guide_to_tuning_a_level_shows_real_output() {
    check("docs/apf/tuning.md");
}

#[test]
fn the_guide_to_jailing_a_client_shows_real_output() {
    check("docs/apf/jail-a-client.md");
}

#[test]
fn the_guide_to_fixing_429s_shows_real_output() {
    check("docs/apf/fixing-429s.md");
}

#[test]
fn the_guide_to_checking_flow_schemas_in_ci_shows_real_output() {
    check("docs/apf/check-in-ci.md");
}

#[test]
fn the_guide_to_validate_shows_real_output() {
    check("docs/guide/validate.md");
}

#[test]
fn the_guide_to_declarative_validation_shows_real_output() {
    check("docs/guide/declarative-validation.md");
}
