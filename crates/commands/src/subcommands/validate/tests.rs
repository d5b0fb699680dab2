use std::ffi::OsString;
use std::fs;

use serde_json::Value;

use super::Findings;
use crate::command_line;

fn validate(arguments: &[&str], stdin: &str) -> Findings {
    let arguments = ["apiserver", "validate"].into_iter().chain(arguments.iter().copied());
    let command_line::Command::Offline(command) =
        command_line::parse(arguments.map(OsString::from).collect(), None, |_| false).unwrap()
    else {
        panic!("no command")
    };
    command.run(&mut stdin.as_bytes()).unwrap()
}

const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";

const CRD: &str = "\
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: things, kind: Thing}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          status: {type: object}
          spec:
            type: object
            x-kubernetes-validations: [{rule: self.min <= self.max, message: too few, fieldPath: .max}]
            properties:
              min: {type: integer, default: 1}
              max: {type: integer}
";

fn thing(max: &str) -> String {
    format!("apiVersion: example.com/v1\nkind: Thing\nmetadata: {{name: a}}\nspec:\n  max: {max}\n")
}

#[test]
fn custom_resources_are_validated_by_a_crd_anywhere_in_the_input_with_defaults_and_cel() {
    let text = |max| validate(&["-"], &format!("{}---\n{CRD}", thing(max))).text;
    assert_eq!(text("1"), "2 objects, 0 errors\n");
    assert!(text("0").starts_with("-:5: Thing \"a\": spec.max: Invalid value: "), "{}", text("0"));
    assert!(text("0").ends_with("too few\n2 objects, 1 error\n"), "{}", text("0"));
    assert!(text("big").contains("-:5: Thing \"a\": spec.max: Invalid value: \"string\""));
    assert!(
        text("1\n  colour: red").starts_with("-:6: Thing \"a\": unknown field \"spec.colour\"")
    );
}

#[test]
fn crd_files_supply_schemas_and_are_not_counted() {
    let folder = tempfile::tempdir().unwrap();
    let crds = ["-", "--crds", folder.path().to_str().unwrap()];
    let with = |bundle: &str| {
        fs::write(folder.path().join("install.yaml"), bundle).unwrap();
        validate(&crds, &thing("1")).text
    };
    assert_eq!(with(&format!("{CRD}---\napiVersion: v1\nkind: Pod\n")), "1 object, 0 errors\n");
    assert!(with(CONFIG_MAP).contains("install.yaml: no CRD in the files of --crds\n"));
    let invalid = with(&CRD.replace("self.min", "self.least"));
    assert!(invalid.contains("install.yaml:20: CustomResourceDefinition"), "{invalid}");
    assert!(invalid.contains("in version \"example.com/v1\": its CRD is invalid\n"), "{invalid}");
}

/// The output for `stdin`, with `bundle` as the only file of `--crds`.
fn with_crds(bundle: &str, stdin: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bundle).unwrap();
    validate(&["-", "--crds", file.path().to_str().unwrap()], stdin).text
}

#[test]
fn a_crd_of_an_unused_kind_is_checked_only_in_the_input() {
    // This one mentions the used kind and group, and so it is parsed.
    let invalid = CRD.replace("hing", "hingy").replace("self.min", "self.least");
    let unparsable = "kind: CustomResourceDefinition\nspec: [\n";
    let bundle = format!("{invalid}---\n{unparsable}---\n{CRD}");
    assert_eq!(with_crds(&bundle, &thing("1")), "1 object, 0 errors\n");
    assert_eq!(with_crds(&bundle, CONFIG_MAP), "1 object, 0 errors\n");
    assert!(with_crds(CRD, &invalid).ends_with("1 object, 1 error\n"));

    let cut = with_crds(&format!("{CRD}more: [\n"), &thing("1"));
    assert!(cut.contains("yaml: did not find expected"), "{cut}");
}

#[test]
fn crds_change_neither_the_order_of_errors_nor_which_crd_wins() {
    let invalid = format!("{CONFIG_MAP}x: 1\n");
    let input = format!("{invalid}---\n{}---\n{invalid}---\n{CRD}", thing("0"));
    let text = validate(&["-"], &input).text;
    assert!(text.ends_with("4 objects, 3 errors\n"), "{text}");
    assert_eq!(with_crds(&CRD.replace("self.min <= self.max", "self.min > 0"), &input), text);
}

#[test]
fn a_broken_crd_that_may_be_needed_is_reported() {
    let without_kind = CRD.replace("kind: Thing", "singular: thing");
    assert!(with_crds(&without_kind, &thing("1")).contains("spec.names.kind: Required value"));
    let misspelt = CRD.replace("group: example.com", "group: exmple.com");
    assert!(with_crds(&misspelt, &thing("1")).contains("metadata.name: Invalid value"));
    let cut = with_crds(&format!("{CRD}more: [\n"), CONFIG_MAP);
    assert!(cut.contains("yaml: did not find expected"), "{cut}");
}

#[test]
fn the_crd_of_a_used_kind_is_found_however_either_is_written() {
    let listed = r#"{"apiVersion": "example.com/v1", "kind": "\u0054hingList",
        "items": [{"metadata": {"name": "a"}, "spec": {"max": 0}}]}"#;
    assert!(with_crds(CRD, listed).contains("too few"));

    let lenient = CRD.replace("self.min <= self.max", "self.min > 0");
    for kind in [r#""\x54hing""#, r#""T\u0068ing""#, "\"Th\\\n    ing\"", "!!binary VGhpbmc="] {
        let later = CRD.replace("Thing", kind);
        let text = with_crds(&format!("{lenient}---\n{later}"), &thing("0"));
        assert!(text.contains("too few"), "{kind}: {text}");
    }
}

#[test]
fn only_possible_custom_resources_without_a_crd_are_skipped() {
    let flags = ["-", "--ignore-missing-schemas"];
    let skipped = validate(&flags, &thing("1"));
    assert_eq!(skipped, Findings { text: "1 object, 0 errors, 1 skipped\n".to_owned(), ok: true });
    for wrong in [
        "apiVersion: apps/v1\nkind: Deploymnet\n".to_owned(),
        "apiVersion: extensions/v1beta1\nkind: Ingress\n".to_owned(),
        format!("{CRD}---\n{}", thing("1").replace("/v1", "/v2")),
    ] {
        let findings = validate(&flags, &wrong);
        assert!(!findings.ok && findings.text.contains("no matches for kind"), "{}", findings.text);
    }
}

#[test]
fn directories_are_read_in_name_order_and_recursively_with_the_flag() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["a.yaml", "b.YML", "README.md", ".hidden.yaml", "below/c.json", ".git/d.yaml"] {
        let file = folder.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, CONFIG_MAP).unwrap();
    }
    fs::write(folder.path().join("switched-off.yaml"), "# nothing\n").unwrap();
    std::os::unix::fs::symlink("..", folder.path().join("below/loop")).unwrap();
    let path = folder.path().to_str().unwrap();
    assert_eq!(validate(&[path], "").text, "2 objects, 0 errors\n");
    assert_eq!(validate(&["-R", "-f", path], "").text, "3 objects, 0 errors\n");
    assert_eq!(validate(&[path, "-"], "").text, "-: no objects to validate\n2 objects, 1 error\n");
    assert!(!validate(&[&format!("{path}/switched-off.yaml")], "").ok);
    let empty = tempfile::tempdir().unwrap();
    assert!(
        validate(&[empty.path().to_str().unwrap()], "").text.contains("-R reads subdirectories")
    );
}

#[test]
fn every_error_has_the_line_of_its_field_in_yaml_and_json() {
    let pod = "\
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}
- apiVersion: v1
  kind: Pod
  metadata:
    name: a
  spec:
    containers:
    - {name: a, image: a}
    - name: b
      image: b
      ports:
      - name: web
        containerPort: 80
";

    let data = "{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\",\n\"metadata\": {\"name\": \"a\"},\n\
                \t\"data\": {\"a\": \"\",\n\"b.c\": 1}}";

    for (text, line) in [
        (pod.replace("80", "99999"), 16),
        (pod.replace("80", "eighty"), 16),
        (pod.replace("      image: b\n", ""), 12),
        (pod.replace("name: web", "nmae: web"), 15),
        (format!("{CONFIG_MAP}---\n# two\n{}", pod.replace("80", "0")), 21),
        (data.to_owned(), 4),
        (data.replace("\"b.c\": 1", "\"b.c d\": \"\""), 4),
        (data.replace("b.c", "é@c"), 4),
        (data.replace("b.c", "a.é"), 4),
        (CRD.replace("max: {type: integer}", "max: {type: integer, maximum: é}"), 23),
    ] {
        let report: Value =
            serde_json::from_str(&validate(&["-", "-o", "json"], &text).text).unwrap();
        let last = report["objects"].as_array().unwrap().last().unwrap();
        assert_eq!(last["errors"][0]["line"], line, "{text}\n{last}");
    }
}

#[test]
fn names_are_escaped_in_every_output_format() {
    let text = r#"{"apiVersion": "v1", "kind": "X<\n\u001b[31m,%"}"#;
    let written = |format| validate(&["-", "-o", format], text).text;
    let message = r#"no matches for kind "X<\n\x1b[31m,%" in version "v1""#;
    assert_eq!(written("text"), format!("-:1: X<\\n\\x1b[31m,%: {message}\n1 object, 1 error\n"));
    assert_eq!(
        written("github").lines().next().unwrap(),
        format!("::error title=X<\\n\\x1b[31m%2C%25::{}", message.replace('%', "%25"))
    );
    assert!(written("junit").contains(r#"<testcase name="-:1: X&lt;\n\x1b[31m,%" classname="-">"#));
}

#[test]
fn ci_systems_get_annotations_and_test_cases() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yaml").display().to_string();
    fs::write(&file, format!("{CONFIG_MAP}---\n{CONFIG_MAP}x: 1\n---\n{}", thing("1"))).unwrap();

    let written = |format| {
        validate(&[&file, "--ignore-missing-schemas", "-o", format], "").text.replace(&file, "F")
    };
    assert_eq!(
        written("github"),
        "::error file=F,line=8,title=ConfigMap \"a\"::unknown field \"x\"\n3 objects, 1 error, 1 skipped\n"
    );
    assert_eq!(
        written("junit"),
        r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="apiserver validate" tests="3" failures="1" errors="0">
  <testsuite name="F" tests="3" failures="1" errors="0" skipped="1">
    <testcase name="F:1: ConfigMap &quot;a&quot;" classname="F"/>
    <testcase name="F:5: ConfigMap &quot;a&quot;" classname="F">
      <failure message="unknown field &quot;x&quot;">F:8: ConfigMap &quot;a&quot;: unknown field &quot;x&quot;</failure>
    </testcase>
    <testcase name="F:10: Thing &quot;a&quot;" classname="F">
      <skipped/>
    </testcase>
  </testsuite>
</testsuites>
"#
    );
}

#[test]
fn junit_has_distinct_names_and_an_error_for_unreadable_input() {
    let object = r#"{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}"#;
    let xml = validate(&["-", "-o", "junit"], &format!("{object}{object}\n---\nkind: [")).text;
    for part in [
        r#"tests="3" failures="0" errors="1">"#,
        r#"name="-:1: ConfigMap &quot;a&quot;" "#,
        r#"name="-:1: ConfigMap &quot;a&quot; (2)" "#,
        r#"<error message="yaml: "#,
    ] {
        assert!(xml.contains(part), "{part} in {xml}");
    }
}

#[test]
fn a_visible_file_in_an_unsupported_encoding_is_an_error() {
    let utf_16: String = CONFIG_MAP.chars().flat_map(|it| [it, '\0']).collect();
    let with = |name| repository(&[("a.yaml", CONFIG_MAP), (name, &utf_16)], &[]);
    assert!(with("b.yaml").starts_with("b.yaml:1: UTF-16 without a byte order mark is not"));
    assert_eq!(with(".b.yaml"), "1 object, 0 errors\n");
}

#[test]
fn fields_that_the_server_normalizes_or_defaults_are_valid() {
    let pod = "\
apiVersion: v1
kind: Pod
metadata:
  name: a
  ownerReferences: [&owner {apiVersion: v1, kind: Node, name: a, uid: a, controller: true}, *owner]
spec:
  containers: [{name: a, image: a}]
  volumes: [{name: a, projected: {sources: [{serviceAccountToken: {path: a}}]}}]
";
    let report: Value = serde_json::from_str(&validate(&["-", "-o", "json"], pod).text).unwrap();
    assert_eq!(report["objects"][0]["errors"], serde_json::json!([]), "{report}");
}

/// Validates a directory of these files, and returns the report without the directory's name.
fn repository(files: &[(&str, &str)], flags: &[&str]) -> String {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let file = folder.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
    let path = folder.path().to_str().unwrap();
    validate(&[&["-R", path], flags].concat(), "").text.replace(&format!("{path}/"), "")
}

/// `line field` of each error.
fn places(text: &str) -> Vec<String> {
    let report: Value = serde_json::from_str(&validate(&["-", "-o", "json"], text).text).unwrap();
    let objects = report["objects"].as_array().unwrap().iter();
    let errors = objects.flat_map(|object| object["errors"].as_array().unwrap());
    errors.map(|it| format!("{} {}", it["line"], it["field"].as_str().unwrap_or("-"))).collect()
}

const SECRET: &str = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: a\n";

#[test]
fn a_hidden_key_of_a_secret_has_its_line_and_a_variable_is_not_hidden() {
    assert_eq!(places(&format!("{SECRET}stringData:\n  a: b\n  c/d: e\n")), ["7 stringData"]);
    let variable = format!("{SECRET}  labels: {{a: b c}}\nstringData:\n  ${{KEY}}: a\n");
    assert_eq!(places(&variable), ["5 metadata.labels"]);
}

#[test]
fn malformed_quantities_times_and_base64_have_their_field_and_line() {
    let quota = "apiVersion: v1\nkind: LimitRange\nmetadata: {name: a}\nspec:\n  limits:\n  - max:\n      \
                 cpu: 1\n      memory: 512MB\n      x.io/b: [1]\n";
    assert_eq!(places(quota), ["8 spec.limits[0].max[memory]", "9 spec.limits[0].max[x.io/b]"]);
    assert_eq!(places(&format!("{SECRET}data:\n  a: YQ==\n  b.c: not it\n")), ["7 data[b.c]"]);
    let time = format!("{SECRET}  creationTimestamp: today\n");
    assert_eq!(places(&time), ["5 metadata.creationTimestamp"]);
}

#[test]
fn files_of_other_tools_are_counted_and_broken_manifests_are_errors() {
    let files = [
        ("a.yaml", CONFIG_MAP),
        ("kustomization.yaml", "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization"),
        ("chart/Chart.yaml", "apiVersion: v2\nname: a"),
        ("chart/values.yaml", "kind: DaemonSet"),
        ("chart/templates/a.yaml", "apiVersion: v1\nkind: Pod\nmetadata:\n  name: {{ .Name }}"),
        ("playbook.yml", "- hosts: all"),
        ("node.yaml", "machine: {}\n---\napiVersion: v1alpha1\nkind: LinkConfig"),
        ("settings.json", "{ // a comment\n\"a\": [}"),
    ];

    let counted = "2 objects, 0 errors, 1 skipped; skipped 6 files without manifests\n";
    assert_eq!(repository(&files, &[]), counted);
    assert!(repository(&files, &["--strict"]).ends_with("9 objects, 8 errors\n"));

    for broken in [
        CONFIG_MAP.replace("kind", "Kind"),
        CONFIG_MAP.replace("metadata", "meta"),
        CONFIG_MAP.replace('}', ""),
        format!("{CONFIG_MAP}---\ndata: {{}}"),
    ] {
        let report = repository(&[files[0], ("b.yaml", &broken)], &[]);
        assert!(report.starts_with("b.yaml:"), "{broken}: {report}");
    }
    assert!(repository(&files[2..], &[]).contains("no objects to validate"));
}

#[test]
fn files_and_kinds_can_be_left_out() {
    let job = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: a}\n";
    let with = |flags: &[&str]| repository(&[("a.yaml", CONFIG_MAP), ("x/old/b.yml", job)], flags);
    for pattern in ["old", "old/", "./x/old", "*.yml", "x/**", "x/*/{b,c}.yml"] {
        assert_eq!(with(&["--exclude", pattern]), "1 object, 0 errors\n", "{pattern}");
    }
    for kind in ["Job", "Pod,job", "Job.batch", "batch/v1/Job"] {
        assert_eq!(with(&["--skip", kind]), "2 objects, 0 errors, 1 skipped\n", "{kind}");
    }
    assert_eq!(with(&["--exclude=ol", "--exclude=x/*.yml", "--skip=Job.a.io,v1/Job"]), with(&[]));
    assert!(with(&["--exclude=*.y*"]).starts_with("--exclude: no objects to validate"));
}

#[test]
fn a_patch_may_lack_fields_but_not_have_unknown_ones() {
    let patch = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec:\n  containers:\n  \
                 - {name: a, $patch: delete}\n";
    let with = |kustomization, patch| {
        repository(&[("p.yaml", patch), ("prod/kustomization.yaml", kustomization)], &[])
    };
    let listed = "patches: [{path: ../p.yaml}]";
    for kustomization in [listed, "patchesStrategicMerge: [../p.yaml]"] {
        assert!(with(kustomization, patch).starts_with("1 object, 0 errors, 1 checked in part"));
    }
    assert!(with("resources: [../p.yaml]", patch).contains("image: Required value"));
    assert!(with("secretGenerator: [{files: [a=../p.yaml]}]", patch).contains("skipped 2 files"));
    let misspelt = format!("{patch}  nodename: a\n");
    assert!(with(listed, &misspelt).starts_with("p.yaml:7: Pod \"a\": unknown field"));
}

#[test]
fn encrypted_values_are_unknown_and_their_keys_are_checked() {
    let secret = |field: &str, key: &str| {
        format!(
            "{SECRET}type: kubernetes.io/dockerconfigjson\n{field}:\n  {key}: \
             ENC[AES256_GCM,data:YQ==,type:str]\nsops: {{version: 3.9.0}}\n"
        )
    };
    for field in ["data", "stringData"] {
        assert_eq!(places(&secret(field, ".dockerconfigjson")), [""; 0]);
    }
    assert_eq!(places(&secret("data", "config")), ["6 data[.dockerconfigjson]"]);
}

#[test]
fn skipped_rules_are_reported_only_for_an_object_without_variables() {
    for (min, is_reported) in [("1", true), ("${MIN}", false)] {
        let text = validate(&["-"], &format!("{}  min: {min}\n---\n{CRD}", thing("big"))).text;
        assert!(text.contains("must be of type integer"), "{text}");
        assert_eq!(text.contains("rules were not checked"), is_reported, "{text}");
    }
}

#[test]
fn only_errors_that_do_not_depend_on_variables_are_reported() {
    let pod = "\
apiVersion: v1
kind: Pod
metadata:
  name: ${APP}-web
  labels:
    ${DOMAIN}/app: ${APP}
spec:
  hostPID: ${DEBUG}
  restartPolicy: ${RESTART:=Never}
  tolerations: ${TOLERATIONS}
  containers:
  - name: web
    image: web:${TAG}
    ports:
    - containerPort: ${PORT}
    resources:
      requests: {memory: 1Gi}
      limits:
        memory: ${MEMORY}Gi
";

    assert_eq!(validate(&["-"], pod).text, "1 object, 0 errors, 1 checked in part\n");
    assert!(!validate(&["-", "--strict"], pod).ok);
    assert_eq!(places(&pod.replace("name: web", "name: Web")), ["12 spec.containers[0].name"]);
    assert_eq!(places(&format!("{CONFIG_MAP}data:\n  a b: ${{A}}\n")), ["5 data[a b]"]);
    let custom = |max| places(&format!("{}---\n{CRD}", thing(max)));
    assert_eq!(custom("${MAX}"), [""; 0]);
    assert_eq!(custom("${MAX}\n  colour: red"), ["6 -"]);
}

fn workload(api_version: &str, kind: &str, selector: &str, labels: &str) -> String {
    let (manual, restart) =
        if kind == "Job" { ("manualSelector: true", "Never") } else { ("", "Always") };
    format!(
        "\
apiVersion: {api_version}
kind: {kind}
metadata: {{name: a}}
spec:
  {manual}
  selector: {selector}
  template:
    metadata:
      labels: {labels}
    spec: {{restartPolicy: {restart}, containers: [{{name: a, image: a}}]}}
"
    )
}

const MISMATCH: &str = "`selector` does not match template `labels`";

#[test]
fn a_selector_mismatch_is_reported_unless_a_variable_can_resolve_it() {
    for (selector, labels, is_reported) in [
        ("{app: web}", "{app: wbe, version: '${V}'}", true),
        ("{app: web}", "{ap: web, '${DOMAIN}/team': a}", true),
        ("{app: web, version: '${V}'}", "{app: wbe, version: '${V}'}", true),
        ("{app: web, version: '${V}'}", "{app: web}", true),
        ("{app: web}", "{app: 'api-${E}'}", true),
        ("{app: 'web-${E}'}", "{app: 'api-${E}'}", true),
        ("{app: web-a}", "{app: 'web-${E}'}", false),
        ("{app: web}", "{app: web, version: '${V}'}", false),
        ("{app: web}", "{app: '${APP}'}", false),
        ("{app: web}", "{'${KEY}': web}", false),
        ("{app: web}", "'${LABELS}'", false),
        ("{app: '${APP}'}", "{app: web}", false),
        ("{app: '${APP}'}", "{app: '${APP}'}", false),
        ("{'${KEY}': web}", "{app: web}", false),
    ] {
        let nested = format!("{{matchLabels: {selector}}}");
        for (api_version, kind, selector) in [
            ("apps/v1", "Deployment", &*nested),
            ("apps/v1", "StatefulSet", &nested),
            ("apps/v1", "DaemonSet", &nested),
            ("apps/v1", "ReplicaSet", &nested),
            ("batch/v1", "Job", &nested),
            ("v1", "ReplicationController", selector),
        ] {
            let text = workload(api_version, kind, selector, labels);
            let found = validate(&["-"], &text);
            assert_eq!(found.ok, !is_reported, "{text}{}", found.text);
            assert_eq!(found.text.contains(MISMATCH), is_reported, "{text}{}", found.text);
        }
    }
}

#[test]
fn selectors_with_expressions_or_variables_hide_no_other_error() {
    let deployment = |selector| workload("apps/v1", "Deployment", selector, "{app: a, v: '${V}'}");
    let mismatch = ["9 spec.template.metadata.labels"];
    assert_eq!(
        places(&deployment("{matchExpressions: [{key: app, operator: NotIn, values: [a]}]}")),
        mismatch
    );
    assert_eq!(
        places(&deployment("{matchExpressions: [{key: v, operator: In, values: [a]}]}")),
        [""; 0]
    );
    assert_eq!(places(&deployment("'${SELECTOR}'")), [""; 0]);

    let without_image = deployment("{matchLabels: {v: '${V}'}}").replace(", image: a", "");
    assert_eq!(places(&without_image), ["10 spec.template.spec.containers[0].image"]);

    let budget = "apiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {name: a}\n\
        spec: {minAvailable: 1, maxUnavailable: 1, selector: {matchLabels: {app: '${APP}'}}}";
    assert_eq!(places(budget), ["4 spec"]);
}

#[test]
fn a_file_of_a_built_in_type_is_a_manifest_in_any_case_of_its_keys() {
    let beside_valid = |text| repository(&[("a.yaml", CONFIG_MAP), ("b.yaml", text)], &[]);
    for broken in [
        "apiVersion: rbac.authorization.k8s.io/v1beta1\nkind: Role\nMetadata: {name: a}\n",
        "apiVersion: apps/v1\nkind: Deploymnet\n",
        "apiVersion: extensions/v1beta1\nkind: Ingress\n",
        "apiversion: v1\nKind: Secret\nMetadata: {name: a}\n",
        "ApiVersion: v1\nKind: List\nItems: []\n",
        "- {APIVersion: v1, Kind: Secret}\n",
        "apiversion: v1\nKind: Secret\nMetadata: {name: a\n",
        "{\"ApiVersion\": \"v1\", \"Kind\": \"Secret\", \"Metadata\": [}\n",
    ] {
        let report = beside_valid(broken);
        assert!(report.starts_with("b.yaml:"), "{broken}: {report}");
    }
    for foreign in [
        "apiVersion: v1\nkind: Config\nclusters: []\n",
        "apiVersion: v1\nkind: Template\nobjects: []\n",
        "apiVersion: apps/v1\nkind: '{{ kind }}'\n",
        "apiVersion: example.com/v1\nkind: Service\n",
        "kind: Deployment\nreplicas: 1\n",
    ] {
        let skipped = "1 object, 0 errors; skipped 1 file without manifests\n";
        assert_eq!(beside_valid(foreign), skipped, "{foreign}");
    }
}

const KUSTOMIZATION: &str = "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n";
const OF_UNKNOWN_VERSION: &str = "apiVersion: ${VERSION}\nkind: Pod\nmetadata: {name: a}\n";

#[test]
fn a_directory_without_a_checked_object_fails_unless_a_flag_explains_it() {
    let thing = thing("1");
    for (text, flag, ok) in [
        (KUSTOMIZATION, "-R", false),
        (KUSTOMIZATION, "--ignore-missing-schemas", false),
        (KUSTOMIZATION, "--skip=Pod", false),
        (OF_UNKNOWN_VERSION, "--ignore-missing-schemas", false),
        ("replicas: 1\n", "-R", false),
        ("# nothing\n", "-R", false),
        (CONFIG_MAP, "--skip=ConfigMap", true),
        (&thing, "--ignore-missing-schemas", true),
    ] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a.yaml"), text).unwrap();
        let path = folder.path().to_str().unwrap();
        for others in [&[][..], &["-"]] {
            let found = validate(&[&[path, flag], others].concat(), CONFIG_MAP);
            assert_eq!(found.ok, ok, "{text}{flag}: {}", found.text);
            assert_eq!(found.text.starts_with(&format!("{path}: no objects to validate")), !ok);
        }
    }
}

#[test]
fn an_object_of_an_unrendered_type_is_not_enough_to_pass() {
    let with = |other: &str| validate(&["-"], &format!("{OF_UNKNOWN_VERSION}---\n{other}"));
    let refusal = "-: no objects to validate: an apiVersion or kind is not rendered yet\n";
    assert!(with("").text.starts_with(refusal));
    assert!(with(KUSTOMIZATION).text.starts_with(refusal));
    assert_eq!(with(CONFIG_MAP).text, "2 objects, 0 errors, 1 skipped\n");
    assert!(validate(&["-"], KUSTOMIZATION).ok);
    assert!(validate(&["-", "-ojson"], KUSTOMIZATION).text.contains("\"skipped\": true"));
}

#[test]
fn a_whole_number_with_a_point_is_an_integer_in_json_too() {
    let lease = |seconds| {
        format!(
            r#"{{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {{"name": "a"}}, "spec": {{"leaseDurationSeconds": {seconds}}}}}"#
        )
    };
    assert_eq!(validate(&["-"], &lease("2.0")).text, "1 object, 0 errors\n");
    assert!(!validate(&["-"], &lease("2.5")).ok);
}

#[test]
fn an_object_that_the_server_would_reject_for_its_size_fails() {
    let pod = |name: &str, argument: String| {
        let containers = [serde_json::json!({"name": "a", "image": "a", "args": [argument]})];
        let pod = serde_json::json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {"containers": containers}});
        validate(&["-"], &pod.to_string())
    };
    assert!(pod("a", "x".repeat(1_570_000)).ok);
    // Each `<` takes six bytes in JSON, but one in etcd.
    assert!(pod("a", "<".repeat(500_000)).ok);

    for (argument, message) in [
        ("x".repeat(1_575_000), "etcdserver: request is too large"),
        ("x".repeat(2_500_000), "trying to send message larger than max"),
        ("<".repeat(600_000), "Request entity too large: limit is 3145728"),
    ] {
        for name in ["a", "${NAME}"] {
            let found = pod(name, argument.clone());
            assert!(!found.ok && found.text.contains(message), "{name}: {}", found.text);
        }
    }
}

#[test]
fn an_object_in_a_namespace_that_cannot_exist_is_invalid() {
    let with = |namespace: &str| {
        let text = CONFIG_MAP.replace("name: a", &format!("name: a, namespace: '{namespace}'"));
        validate(&["-"], &text).text
    };
    assert!(with("team_a").contains("metadata.namespace: Invalid value: \"team_a\""));
    assert_eq!(with("team-a"), "1 object, 0 errors\n");
    assert!(with("${TEAM}").contains("0 errors"));
}

#[test]
fn a_kustomization_names_its_namespace() {
    let namespace = ("n.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {name: _}\n");
    let with = |text| repository(&[namespace, ("kustomization.yaml", text)], &[]);
    assert!(with("resources: [n.yaml]\nnamespace: shop").starts_with("1 object, 0 errors"));
    assert!(with("resources: [n.yaml]").contains("metadata.name: Invalid value: \"_\""));
}

const OF_LATER_RELEASES: &str = "\
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  hostnameOverride: other
  containers: [{name: a, image: a}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: a}
---
apiVersion: extensions/v1beta1
kind: Ingress
metadata: {name: a}
";

#[test]
fn a_finding_is_printed_once_with_its_releases() {
    let flags = ["-f", "-", "--emulated-version=1.33..1.35", "--ignore-missing-schemas"];
    let found = validate(&flags, OF_LATER_RELEASES);
    let expected = r#"-:5: Pod "web": unknown field "spec.hostnameOverride" (rejected by 1.33)
-:5: Pod "web": spec.hostnameOverride: dropped by 1.34 (gate HostnameOverride, on from 1.35)
-:8: DeviceClass "a": not served by 1.33 (v1 is served from 1.34)
-:12: Ingress "a": not served by 1.33, 1.34, 1.35 (use networking.k8s.io/v1)
3 objects, 4 errors
"#;
    assert_eq!((&*found.text, found.ok), (expected, false));

    let json = validate(&[&flags[..], &["-ojson"]].concat(), OF_LATER_RELEASES).text;
    let json: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["versions"], serde_json::json!(["1.33", "1.34", "1.35"]));
    assert_eq!(json["objects"][0]["errors"][1]["versions"], serde_json::json!(["1.34"]));
}

#[test]
fn a_dropped_field_is_an_error_only_if_a_release_is_named() {
    let pod = OF_LATER_RELEASES.split("---").next().unwrap();
    let with = |flags: &[&str], pod: &str| {
        let found = validate(&[&["-f", "-"], flags].concat(), pod);
        (found.text.lines().last().unwrap().to_owned(), found.ok)
    };
    let named = "--emulated-version=v1.34.x";
    let warned = "1 object, 0 errors, 1 warning";
    assert_eq!(with(&[named], pod), ("1 object, 1 error".into(), false));
    assert_eq!(with(&[named, "--allow-dropped-fields"], pod), (warned.into(), true));
    let gate = "--feature-gates=HostnameOverride=true";
    assert_eq!(with(&[named, gate], pod), ("1 object, 0 errors".into(), true));
    let alpha = pod.replace("image: a", "image: a, lifecycle: {stopSignal: SIGTERM}");
    assert_eq!(with(&[], &alpha), (warned.into(), true));
}

#[test]
fn a_beta_version_needs_its_runtime_config() {
    let class = "apiVersion: resource.k8s.io/v1beta2\nkind: DeviceClass\nmetadata: {name: a}\n";
    let flags = ["-f", "-", "--emulated-version=1.34", "--runtime-config=api/beta=true"];
    assert!(validate(&flags, class).ok);
    let text = validate(&flags[..3], class).text;
    assert!(text.contains("not served by 1.34 (v1beta2 needs --runtime-config)"), "{text}");
}

#[test]
fn a_disabled_core_group_is_not_served() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n";
    let flags = ["-f", "-", "--emulated-version=1.34", "--runtime-config=api/ga=false"];
    let text = validate(&flags, secret).text;
    assert!(text.contains("not served by 1.34 (off by --runtime-config)"), "{text}");
}

#[test]
fn a_built_in_kind_in_a_mistyped_group_is_not_taken_for_a_custom_resource() {
    for (group, kind, real) in [
        ("rbac.k8s.io", "Role", Some("rbac.authorization.k8s.io")),
        ("flowcontrol.k8s.io", "FlowSchema", Some("flowcontrol.apiserver.k8s.io")),
        ("apps.k8s.io", "Deployment", Some("apps")),
        ("rbac.k8s.io", "Widget", None),
        ("rbac.example.com", "Role", None),
        ("autoscaling.k8s.io", "VerticalPodAutoscaler", None),
        ("policy.networking.k8s.io", "NetworkPolicy", None),
    ] {
        let object = format!("apiVersion: {group}/v1\nkind: {kind}\nmetadata: {{name: a}}\n");
        let found = validate(&["-", "--ignore-missing-schemas"], &object);
        assert_eq!(found.ok, real.is_none(), "{}", found.text);
        if let Some(real) = real {
            assert!(found.text.contains(&format!("its group is \"{real}\"")), "{}", found.text);
        }
    }
}
