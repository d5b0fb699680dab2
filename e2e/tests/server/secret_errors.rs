//! The errors of `--load`, `validate` and `convert` quote no value of a Secret. Those of the first
//! two also quote no password in a URL, and no value of the wrong type.
//!
//! `$E2E_RANDOM_SEED` sets the seed of the random mistakes.

use std::fs;

use e2e::rng::SeededRng;
use e2e::server::Backend;
use serde_json::json;

use crate::support::{crd, crd_version, launch};

/// A part of each value. It is a number or a string, depending on what surrounds it.
const MARKER: &str = "987654321";
const SEED: u64 = 1;

const NAMED: &str = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n";
/// `--load` creates this one, and applies the others.
const GENERATED: &str = "apiVersion: v1\nkind: Secret\nmetadata: {generateName: a}\n";
const MAP: &str = "apiVersion: v1\nkind: ConfigMap\n";
const LEASE: &str = "apiVersion: coordination.k8s.io/v1\nkind: Lease\nmetadata: {name: a}\n";
const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec:\n  containers:\n  - ";
const WEBHOOK: &str = "apiVersion: admissionregistration.k8s.io/v1\n\
    kind: ValidatingWebhookConfiguration\nmetadata: {name: a}\nwebhooks:\n- name: a.example.com\n  ";
const LIST: &str = "apiVersion: v1\nkind: SecretList\nitems:\n- metadata: {name: a}\n  ";

/// Valid data, in which `V` stands for the marker.
const BODIES: [&str; 6] = [
    "stringData:\n  user: xV\n  password: 'V'\n",
    "stringData: {user: xV, password: \"V\"}\n",
    "data:\n  password: Vabc\n",
    "data: {\n  user: Vabc,\n  password: Vabc,\n}\n",
    "stringData:\n  key: |\n    -----BEGIN V-----\n    V\n    -----END V-----\n",
    "type: kubernetes.io/dockerconfigjson\nstringData:\n  .dockerconfigjson: '{\"auth\": \"V\"}'\n",
];
/// Text that a mistake inserts. It lacks `: `, which would turn the value before it into a key.
const INSERTIONS: [&str; 20] = [
    " ", "\n", "\t", "\n---\n", "\n---", "*", "&", "!", "!!int ", "? ", "- ", ",", "'", "\"", "#",
    "|", "@", "=", "${A}", "\\",
];

const LOAD: [&str; 5] = ["run", "-v=4", "--load=secret", "--", "true"];

#[test]
fn an_error_names_its_cause_but_no_value() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);

    for (head, rest, cause) in [
        (NAMED, "stringData: {a: x, b: V}", "stringData[b]: must be of type string, not number"),
        (NAMED, "stringData: {password:V}", "stringData: invalid key (not shown): a valid config"),
        (NAMED, "stringData: {a:V, a:V}", "key already set in map"),
        (NAMED, "stringData: {a@V: x, a@V: y}", "key already set in map"),
        (POD, "{name: c, env: [{name: A, value: V}]}", "string"),
        (POD, "{name: c, args: \"a\\nV\", zzz: 1}", "args"),
        (POD, "{name: c, ports: [{containerPort: V000}]}", "Port"),
        (POD, "{name: c, env: [{name: A, value: a,amqp://u:V@b}]}", "env[0].<hidden>"),
        (POD, "{name: c, env: [{name: A, value: a,xV}]}", "env[0].<hidden>"),
        (POD, "{name: c, image: i, workingDir: a,xV}", "containers[0].<hidden>"),
        (POD, "{name: c, image: amqp://u:é,xV: y,z@b}", "containers[0].<hidden>"),
        (POD, "{name: c, resources: {limits: {cpu: xV}}}", "expected a quantity"),
        (LEASE, "spec: {renewTime: xV}", "expected a time"),
        (POD, "{name: c, env: [{name: A, value: amqp://u:xV,éV@b}]}", ".<hidden>"),
        (POD, "{name: c, env: [{name: A, value: amqp://u:V,aV,b\"V.V@b}]}", ".<hidden>"),
        (POD, "{name: c, image: amqp://u:xV,V@b, ports: [{name: amqp://u:xV,V@b}]}", "<hidden>"),
        (MAP, "metadata: {name: a, labels: {a: amqp://u:xV,V@b}}", "a valid label must be"),
        (MAP, "metadata: {name: a, finalizers: [amqp://u:V,xV!,V@b]}", "metadata.finalizers"),
        (MAP, "metadata: {name: a}\ndata: {password: pa,V!x}", "data[<hidden>]"),
        (MAP, "metadata: {name: a}\ndata: {a: amqp://u:x,éV,y@b}", "data[<hidden>]"),
        (MAP, "metadata: {name: a, annotations: {a: pa,V!é}}", "name part must consist of"),
        (MAP, "metadata: {name: a, labels: {a: pa,V!é}}", "name part must consist of"),
        (MAP, "metadata: {name: a, annotations: {é!: x}}", "Invalid value: \"é!\""),
        (POD, "{name: c, image: i}\n  nodeSelector: {a: pa,V!é}", "name part must consist of"),
        (MAP, "metadata: {name: amqp://u:xV,V@b}", "metadata.name: FieldValueInvalid"),
        (
            POD,
            "{name: c, args: [http://0:x, c, a@b], ports: [{name: c_}]}",
            "containers[0].ports[0]",
        ),
        (WEBHOOK, "clientConfig: {url: 'https://V:V@a'}", "user information is not permitted"),
        (POD, "{name: c, env: [{name: A, value: a,amqp://u:V V@b}]}", "env[0].<hidden>"),
        (WEBHOOK, "clientConfig: {url: 'https://u:xV#V@a'}", "url must be a valid URL"),
        (WEBHOOK, "clientConfig: {url: 'https://u:1?V@a'}", "query parameters"),
        (WEBHOOK, "clientConfig: {url: 'https://u:xV/ V@a'}", "url must be a valid URL"),
        (NAMED, "stringData: |\n  a\n  V", "stringData: must be of type object, not string"),
        (NAMED, "stringData:\n  a: x\nV  b: y", "unknown field (not shown"),
        (NAMED, "stringdata: {a: xV}", "stringdata"),
        (NAMED, "type:\n  a: xV", "type"),
        (GENERATED, "data: {a: [V]}", "data[a]: must be of type string, not array"),
        (LIST, "stringData: [xV]", "stringData: must be of type object, not array"),
        (NAMED, "stringData:\n---\n  a: *V", "secret:6: yaml: unknown anchor"),
        (NAMED, "stringData: {a: !!int xV}", "cannot decode a !!str as a !!int"),
        (NAMED, "stringData: {a: {{xV}}}", "invalid map key"),
        (NAMED, "stringData: {null: xV}", "unsupported map key"),
        (NAMED, "stringData:\n  a: |\n---V", "secret:6: invalid Yaml document separator"),
    ] {
        fs::write(folder.path().join("secret"), [head, &rest.replace('V', MARKER)].concat())
            .unwrap();
        for command in [&LOAD[..], &["validate", "secret"]] {
            let ended = launch.run_to_end(command).unwrap();
            let output = ended.stdout + &ended.stderr;
            assert!(!ended.status.success() && output.contains(cause), "{rest}: {output}");
            assert!(!output.contains(MARKER), "{rest}: {output}");
        }
    }
}

#[test]
fn load_names_the_rule_of_a_refused_update_without_the_objects_other_values() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let spec = "{restartPolicy: Never, containers: [{name: c, image: i, workingDir: DIR, \
        env: [{name: A, value: éV}]}]}";
    let job = format!("apiVersion: batch/v1\nkind: Job\nspec: {{template: {{spec: {spec}}}}}");
    let pod = format!("apiVersion: v1\nkind: Pod\nspec: {spec}");

    for (data, manifest, cause) in [
        ("--data-dir=job", job, "spec.template: FieldValueInvalid: field is immutable"),
        ("--data-dir=pod", pod, "spec: FieldValueForbidden: pod updates may not change fields"),
    ] {
        let load = |directory: &str| {
            let text = manifest.replace("DIR", directory).replace("éV", &format!("é{MARKER}"));
            fs::write(folder.path().join("a"), text + "\nmetadata: {name: a}").unwrap();
            let command = ["run", "--storage-backend=sled", data, "--load=a", "--", "true"];
            launch.run_to_end(&command).unwrap()
        };
        assert!(load("one").status.success());

        let log = load("two").stderr;
        assert!(log.contains(cause) && !log.contains(MARKER), "{log}");
    }
}

#[test]
fn validate_prints_a_pattern_unchanged_and_no_value_of_the_wrong_format() {
    let folder = tempfile::tempdir().unwrap();
    let properties = json!({ "url": { "type": "string", "pattern": "^(https://|git@).+$" },
        "key": { "type": "string", "format": "byte" } });
    let schema = json!({ "type": "object", "properties": properties });
    let definition = crd("widgets", "Widget", &[crd_version("v1", &schema)]);
    let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
        "metadata": { "name": "a" }, "url": MARKER, "key": format!("é{MARKER}") });
    fs::write(folder.path().join("a"), format!("{definition}\n{widget}")).unwrap();

    let ended = launch(folder.path(), Backend::Memory).run_to_end(&["validate", "a"]).unwrap();
    let output = ended.stdout + &ended.stderr;
    assert!(
        output.contains("url: FieldValueInvalid: should match '^(https://|git@).+$'"),
        "{output}"
    );
    assert!(output.contains("key: FieldValueTypeInvalid: must be of type byte"), "{output}");
    assert!(!output.contains(MARKER), "{output}");
}

#[test]
fn a_slip_in_a_custom_resource_or_its_pattern_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let named = json!({ "type": "object", "properties": { "name": { "type": "string" } } });
    let load = |pattern: &str, field: &str, value: serde_json::Value| {
        let properties = json!({ "owner": named, "users": { "type": "array", "items": named },
            "size": { "x-kubernetes-int-or-string": true },
            "day": { "type": "string", "format": "date" },
            "url": { "type": "string", "pattern": pattern } });
        let schema = json!({ "type": "object", "properties": properties });
        let definition = crd("widgets", "Widget", &[crd_version("v1", &schema)]);
        let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
            "metadata": { "name": "a" }, "size": 1_u64 << 32, field: value });
        fs::write(folder.path().join("a"), format!("{definition}\n{widget}")).unwrap();
        launch.run_to_end(&["run", "--load=a", "--", "true"]).unwrap().stderr
    };

    for (pattern, field, value, cause) in [
        ("a", "users", json!({ "name": "é" }), "users: expected a list"),
        ("a", "users", json!(["é"]), "users[0]: expected a map"),
        ("a", "owner", json!([{ "name": "é" }]), "owner: expected a map"),
        ("a", "day", json!(["é"]), "day: expected a single value"),
        ("a", "typo", json!("é"), "unknown field \"typo\""),
        ("^(?!http://)", "url", json!("é"), "unsupported Perl syntax"),
    ] {
        let log = load(pattern, field, value);
        assert!(log.contains(cause), "{log}");
    }
}

#[test]
fn a_compile_error_is_printed_unless_its_source_has_a_url_with_a_user() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let definition = |keyword: &str, value: serde_json::Value| {
        let properties = json!({ "url": { "type": "string", keyword: value } });
        let schema = json!({ "type": "object", "properties": properties });
        crd("widgets", "Widget", &[crd_version("v1", &schema)])
    };
    let pattern = |text: &str| definition("pattern", json!(text));
    let rule = |rule| definition("x-kubernetes-validations", json!([rule]));
    let policy = |spec| {
        json!({ "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicy", "metadata": { "name": "a" }, "spec": spec })
    };
    let url = format!("amqp://u:é{MARKER}@h");
    let wrong = format!("'{url}'.sise() > 0");
    let hidden = "FieldValueInvalid: does not compile";
    let device_class = json!({ "apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass",
        "metadata": { "name": "a" }, "spec": { "selectors": [{ "cel": { "expression": wrong } }] } });

    for (object, cause) in [
        (pattern(&format!("{url}(")), hidden),
        (pattern(&url.replace(":é", ":[é").replace('/', "\\/")), hidden),
        (rule(json!({ "rule": wrong })), hidden),
        (rule(json!({ "rule": "true", "messageExpression": wrong })), hidden),
        (rule(json!({ "rule": format!("self.find('{}')", url.replace(":é", ":[é")) })), hidden),
        (rule(json!({ "rule": format!("self == '{}'", url.replace('é', "é'")) })), hidden),
        (policy(json!({ "validations": [{ "expression": wrong }] })), hidden),
        (policy(json!({ "matchConditions": [{ "name": "a", "expression": wrong }] })), hidden),
        (device_class, hidden),
        (pattern("^(https://|git@)(?!x)"), "unsupported Perl syntax: `(?!`"),
        (rule(json!({ "rule": "self == 'https://' && self == 'git@" })), "error at: ''git@'"),
        (rule(json!({ "rule": "self == 'https://' || self in [1]" })), "overload for '@in'"),
    ] {
        fs::write(folder.path().join("secret"), object.to_string()).unwrap();
        for command in [&LOAD[..], &["validate", "secret"]] {
            let ended = launch.run_to_end(command).unwrap();
            let output = ended.stdout + &ended.stderr;
            assert!(output.contains(cause) && !output.contains(MARKER), "{object}: {output}");
        }
    }
}

#[test]
fn load_names_the_policy_that_objects_to_a_secret_without_its_message() {
    let folder = tempfile::tempdir().unwrap();
    let policy = "apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: p}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: ['*'], resources: [secrets]}]
  validations: [{expression: 'false', messageExpression: \"'too short: ' + string(object.data.a)\"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: p}
spec: {policyName: p, validationActions: [ACTION]}
";
    fs::write(folder.path().join("secret"), format!("{NAMED}stringData: {{a: é}}")).unwrap();
    let launch = launch(folder.path(), Backend::Memory);

    for action in ["Deny", "Warn"] {
        fs::write(folder.path().join("policy"), policy.replace("ACTION", action)).unwrap();
        let data = format!("--data-dir={action}");
        let load = |flag| {
            launch
                .run_to_end(&["run", "--storage-backend=sled", &data, flag, "--", "true"])
                .unwrap()
        };
        assert!(load("--load=policy").status.success());

        let log = load("--load=secret").stderr;
        assert!(log.contains("with binding 'p'") && !log.contains("too short"), "{log}");
    }
}

/// A Secret with up to three mistakes in its data.
fn mistyped(random: &mut SeededRng) -> String {
    let mut parts: Vec<String> = random.pick(&BODIES).chars().map(String::from).collect();
    for _ in 0..=random.below(3) {
        let at = random.index(parts.len());
        let wanted = *random.pick(&["V", "V", ":", " ", "\n"]);
        let at = (at..parts.len()).find(|index| parts[*index] == wanted).unwrap_or(at);
        match random.below(4) {
            0 => drop(parts.remove(at)),
            1 => parts[at] = random.pick(&["[_]", "{_}", "{{_}}"]).replace('_', &parts[at]),
            _ => parts.insert(at, (*random.pick(&INSERTIONS)).to_owned()),
        }
    }
    [*random.pick(&[NAMED, GENERATED]), &parts.concat().replace('V', MARKER)].concat()
}

fn seeded() -> SeededRng {
    SeededRng::new(std::env::var("E2E_RANDOM_SEED").map_or(SEED, |text| text.parse().unwrap()))
}

#[test]
fn no_random_mistake_makes_a_command_print_a_value() {
    const FILES: usize = 2000;
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let mut random = seeded();
    let secrets: Vec<_> = (0..FILES).map(|_| mistyped(&mut random)).collect();
    fs::create_dir(folder.path().join("all")).unwrap();
    for (index, secret) in secrets.iter().enumerate() {
        fs::write(folder.path().join(format!("all/{index}.yaml")), secret).unwrap();
    }

    for command in [
        &["validate", "all"][..],
        &["validate", "--strict", "all"],
        &["convert", "--output-version=v1", "all"],
    ] {
        let ended = launch.run_to_end(command).unwrap();
        let output = ended.stdout + &ended.stderr;
        assert!(output.matches(".yaml:").count() > FILES / 10, "{command:?}: {output}");
        let leaks = output.lines().filter(|line| line.contains(MARKER)).map(|line| {
            let (index, _) = line.split_once("all/").unwrap().1.split_once('.').unwrap();
            format!("{line}\n{}", secrets[index.parse::<usize>().unwrap()])
        });
        let leaks: Vec<_> = leaks.collect();
        assert!(leaks.is_empty(), "{command:?}:\n{}", leaks.join("\n"));
    }
}

#[test]
#[ignore = "slow: starts a server for each file"]
fn no_random_mistake_makes_load_print_a_value() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let mut random = seeded();

    let mut rejected = 0;
    for secret in (0..200).map(|_| mistyped(&mut random)) {
        fs::write(folder.path().join("secret"), &secret).unwrap();
        let ended = launch.run_to_end(&LOAD).unwrap();
        rejected += usize::from(!ended.status.success());
        let output = ended.stdout + &ended.stderr;
        assert!(!output.contains(MARKER), "{secret}\n{output}");
    }
    assert!(rejected > 50, "{rejected}");
}
