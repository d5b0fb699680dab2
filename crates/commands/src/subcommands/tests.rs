//! Tests of the subcommands, from arguments to output.

use std::ffi::OsString;
use std::path::Path;

use serde_json::{Value, json};

use super::*;
use crate::command_line;

fn run(arguments: &[&str], stdin: &str) -> Result<Findings, Exit> {
    let arguments = ["apiserver"].into_iter().chain(arguments.iter().copied());
    let command_line::Command::Offline(subcommand) =
        command_line::parse(arguments.map(OsString::from).collect(), None, |_| false)?
    else {
        panic!("no subcommand")
    };
    subcommand.run(&mut stdin.as_bytes())
}

fn failure(arguments: &[&str]) -> String {
    match run(arguments, "") {
        Err(Exit::Failure(text)) => text,
        other => panic!("{arguments:?}: {other:?}"),
    }
}

const MANIFESTS: &str = "\
# A level that is right, and a schema that is not.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: right}
spec: {type: Limited, limited: {limitResponse: {type: Reject}}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {generateName: Wrong-}
spec:
  matchingPrecedence: -1
  priorityLevelConfiguration: {name: right}
  colour: red
";

#[test]
fn errors_name_the_file_line_and_object() {
    let findings = run(&["validate", "-f", "-"], MANIFESTS).unwrap();
    let lines: Vec<&str> = findings.text.lines().collect();
    assert_eq!(lines.len(), 5, "{lines:#?}");
    let place = |line| format!("-:{line}: FlowSchema \"Wrong-xxxxx\": ");
    assert_eq!(lines[0], place(13) + "unknown field \"spec.colour\"");
    assert!(lines[1].starts_with(&(place(9) + "metadata.generateName: Invalid value:")));
    assert!(lines[2].starts_with(&(place(9) + "metadata.name: Invalid value: \"Wrong-xxxxx\"")));
    let positive = "spec.matchingPrecedence: Invalid value: -1: must be a positive value";
    assert_eq!(lines[3], place(11) + positive);
    assert_eq!(lines[4], "2 objects, 4 errors");
    assert!(!findings.ok);
}

#[test]
fn valid_input_prints_only_the_object_count() {
    let (right, _) = MANIFESTS.split_once("---").unwrap();
    let findings = run(&["validate", "--filename=-"], right).unwrap();
    assert_eq!(findings, Findings { text: "1 object, 0 errors\n".to_owned(), ok: true });
}

#[test]
fn json_output_has_the_same_errors() {
    let findings = run(&["validate", "-f", "-", "--output", "json"], MANIFESTS).unwrap();
    let report: Value = serde_json::from_str(&findings.text).unwrap();
    assert_eq!(
        report["objects"][0],
        json!({
            "file": "-", "line": 2, "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
            "kind": "PriorityLevelConfiguration", "name": "right", "errors": [],
        })
    );
    let errors = report["objects"][1]["errors"].as_array().unwrap();
    assert_eq!(errors[0], json!({"message": "unknown field \"spec.colour\"", "line": 13}));
    assert_eq!(
        errors[3],
        json!({
            "reason": "FieldValueInvalid", "field": "spec.matchingPrecedence",
            "message": "Invalid value: -1: must be a positive value", "line": 11,
        })
    );
}

#[test]
fn list_items_are_validated_individually() {
    let list = json!({
        "apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema"},
            {"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchemaList", "items": [
                {"metadata": {"name": "a"}},
            ]},
            {"kind": "FlowSchema"}, {"apiVersion": "v1"}, "text",
        ],
    });

    let findings = run(&["validate", "-f", "-"], &list.to_string()).unwrap();
    for line in [
        "-:1: item 0: FlowSchema: metadata.name: Required value: name or generateName is required",
        "-:1: item 0: FlowSchema \"a\": spec.priorityLevelConfiguration.name: Required value: must \
         reference a priority level",
        "-:1: item 2: FlowSchema: apiVersion is missing",
        "-:1: item 3: kind is missing",
        "-:1: item 4: an object is needed, not a value of type string",
    ] {
        assert!(
            findings.text.lines().any(|found| found == line),
            "{line} is not in\n{}",
            findings.text
        );
    }
}

#[test]
fn duplicate_keys_are_reported_with_their_lines() {
    let text = "a: 1\n---\napiVersion: flowcontrol.apiserver.k8s.io/v1\nkind: FlowSchema\n\
                metadata:\n  name: a\n  name: b\nzoo: 1\n";
    let findings = run(&["validate", "-f", "-"], text).unwrap();
    let lines: Vec<&str> = findings.text.lines().collect();
    assert_eq!(lines[1], "-:7: FlowSchema \"b\": key \"name\" already set in map");
    assert_eq!(lines[2], "-:8: FlowSchema \"b\": unknown field \"zoo\"");
}

#[test]
fn unknown_kinds_and_malformed_documents_are_errors() {
    let text = "apiVersion: example.com/v1\nkind: Thing\n---\na: [\n---\n- 1\n---\n\
                apiVersion: flowcontrol.apiserver.k8s.io/v1\nkind: FlowSchema\nspec: 3\n";
    let findings = run(&["validate", "-f", "-"], text).unwrap();
    let lines: Vec<&str> = findings.text.lines().collect();
    assert_eq!(lines[0], "-:1: Thing: no matches for kind \"Thing\" in version \"example.com/v1\"");
    assert!(lines[1].starts_with("-:4: yaml: "), "{lines:#?}");
    assert_eq!(lines[2], "-:6: an object is needed, not a value of type array");
    assert_eq!(lines[3], "-:10: FlowSchema: spec: expected a map");
    let findings = run(&["validate", "-f", "does/not/exist.yaml"], "").unwrap();
    assert!(findings.text.starts_with("does/not/exist.yaml: "), "{}", findings.text);
    assert!(!findings.ok);
}

#[test]
fn the_gate_decides_which_rules_are_enforced() {
    let text = "apiVersion: flowcontrol.apiserver.k8s.io/v1\nkind: PriorityLevelConfiguration\n\
                metadata: {name: a}\nspec: {type: Limited}\n";
    let with = run(&["validate", "-f", "-"], text).unwrap().text;
    assert!(with.contains("spec.limited: Required value\n"), "{with}");
    let gate = "--feature-gates=DeclarativeValidationBeta=false";
    let without = run(&["validate", "-f", "-", gate], text).unwrap().text;
    assert!(
        without.contains("spec.limited: Required value: must not be empty when type is Limited\n"),
        "{without}"
    );
}

#[test]
fn the_example_manifests_are_valid() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../manifests");
    let entries =
        [directory.join("rehearsal"), directory].map(|each| std::fs::read_dir(each).unwrap());
    let paths = entries.into_iter().flatten().map(|entry| entry.unwrap().path());
    let files: Vec<String> = paths
        .filter(|path| path.extension().is_some_and(|extension| extension == "yaml"))
        .map(|path| path.to_str().unwrap().to_owned())
        .collect();
    assert!(files.len() >= 5, "{files:?}");
    let arguments = ["validate", "-f"].into_iter().chain(files.iter().map(String::as_str));
    let findings = run(&arguments.collect::<Vec<_>>(), "").unwrap();
    assert!(findings.ok, "{}", findings.text);
}

#[test]
fn rules_are_explained_field_by_field_by_any_name_of_the_kind() {
    let findings = run(&["explain-validation", "PriorityLevelConfiguration"], "").unwrap();
    for lines in [
        "KIND:     PriorityLevelConfiguration\nVERSION:  flowcontrol.apiserver.k8s.io/v1\n",
        "\n(the object itself)\n  +k8s:supportsSubresource=\"/status\"\n",
        "\nspec.type\n  +k8s:beta(since: \"1.37\")=+k8s:required\n      must be set \
         (beta: the tag enforces this)\n",
        "\nspec.limited.limitResponse.queuing\n",
    ] {
        assert!(findings.text.contains(lines), "{lines} is not in\n{}", findings.text);
    }
    for name in
        ["prioritylevelconfigurations", "prioritylevelconfiguration.flowcontrol.apiserver.k8s.io"]
    {
        assert_eq!(run(&["explain-validation", name], "").unwrap(), findings, "{name}");
    }
}

#[test]
fn the_rules_of_a_spec_come_first_and_our_tags_are_named_as_ours() {
    let text = run(&["explain-validation", "FlowSchema"], "").unwrap().text;
    let blocks: Vec<&str> = text.split("\n\n").collect();
    assert!(blocks[1].starts_with("Tags that start with +apf: or +own: are this"), "{text}");
    assert!(blocks[2].starts_with("spec.priorityLevelConfiguration.name\n"), "{text}");
    assert_eq!(
        blocks[3],
        "spec.matchingPrecedence
  +apf:atLeast(1, \"must be a positive value\")
      must be at least 1
  +apf:atMost(10000)
      must be at most 10000"
    );
}

#[test]
fn a_rule_is_explained_with_its_values_and_conditions() {
    for (kind, sentence) in [
        ("Pod", "must be at least 0 (alpha: handwritten code enforces this)"),
        ("Pod", "for each item, must be a user or group ID, from 0 to 2147483647"),
        ("Lease", "must be at least 1"),
        (
            "Service",
            "if the feature PreferSameTrafficDistribution is off, must be one of \"PreferClose\"",
        ),
        (
            "EndpointSlice",
            "must be one of \"FQDN\", \"IPv4\", \"IPv6\" (beta: the tag enforces this)",
        ),
        (
            "ReplicationController",
            "for its field name, must be a DNS-1123 subdomain (beta: the tag enforces this)",
        ),
        (
            "PriorityLevelConfiguration",
            "if type is \"Queue\", must be set (beta: the tag enforces this)",
        ),
        (
            "PriorityLevelConfiguration",
            "decides which of these fields may be set: limited, exempt (beta: the tag enforces this)",
        ),
    ] {
        let text = run(&["explain-validation", "--emulated-version=1.37", kind], "").unwrap().text;
        assert!(text.lines().any(|line| line.trim() == sentence), "{sentence} is not in\n{text}");
    }
}

#[test]
fn rules_are_explained_for_a_kubernetes_version() {
    let explain = |kind, version| {
        run(&["explain-validation", kind, "--emulated-version", version], "").unwrap().text
    };
    for (version, stage) in [
        ("1.33", " (alpha: handwritten code enforces this)"),
        ("1.37", " (beta: the tag enforces this)"),
        ("1.38", ""),
    ] {
        let text = explain("ReplicationController", version);
        let replicas =
            text.split("\n\n").find(|block| block.starts_with("spec.replicas\n")).unwrap();
        assert!(replicas.ends_with(&format!("must be at least 0{stage}")), "{replicas}");
        assert!(text.contains(&format!("in Kubernetes {version}.")), "{text}");
        assert!(!text.contains("spec.template.metadata."), "{text}");
    }
    let level = explain("PriorityLevelConfiguration", "1.34");
    assert!(level.contains("+apf:between(0, 100)") && !level.contains("+k8s:"), "{level}");
    assert!(explain("ConfigMap", "1.34").contains("has no validation tags"));
    assert!(explain("PodGroup", "1.37").contains("must be at least 1"));
    assert!(
        failure(&["explain-validation", "Pod", "--emulated-version=1.2"]).contains("not between")
    );
}

#[test]
fn convert_knows_the_fields_of_a_kubernetes_version() {
    let pod = "apiVersion: v1\nkind: Pod\nspec: {podNetwork: Isolated}\n";
    let convert =
        |version| run(&["convert", "-", "--output-version=v1", "--emulated-version", version], pod);
    assert!(convert("1.38").unwrap().text.contains("podNetwork: Isolated"));
    assert!(format!("{:?}", convert("1.37").unwrap_err()).contains("unknown field"));
}

#[test]
fn invalid_arguments_are_reported() {
    for (arguments, error) in [
        (&["validate"][..], "no files given; name a file or directory, or - for standard input"),
        (&["validate", "-f"], "flag needs an argument: --filename"),
        (
            &["validate", "-f", "-", "-o", "xml"],
            "invalid argument \"xml\" for \"-o, --output\" flag: must be text, json, junit or github",
        ),
        (
            &["validate", "-f", "-", "--feature-gates", "Bogus=true"],
            "unrecognized feature gate: Bogus",
        ),
        (&["validate", "--bogus"], "unknown flag: --bogus"),
        (&["explain-validation"], "no kind given; name one, such as FlowSchema"),
        (&["explain-validation", "thing"], "the server doesn't have a resource type \"thing\""),
    ] {
        assert_eq!(failure(arguments), format!("Error: {error}\n"));
    }
    for command in ["validate", "explain-validation"] {
        assert!(matches!(run(&[command, "--help"], ""), Err(Exit::Success(_))), "{command}");
    }
}
