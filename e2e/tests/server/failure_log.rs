//! What `--log-failures` logs, what it leaves out, and that it quotes no value.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::case::{Body, Call, Sender};
use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{
    Requests as _, Running, Webhook, admission_review, crd, crd_version, json_call, kubeconfig_for,
    launch, named, reference, usual_call, webhook_entry,
};

const REFUSED: &str = "a request was refused";
const WARNED: &str = "a request got a warning";
const EVENT: &str = "a Warning Event was recorded";

/// The planted value. It has nine bytes, so that its base64 does not depend on what follows.
const SECRET: &str = "hunter2é";
const DEFAULT: &str = "/api/v1/namespaces/default";
const ADMISSION: &str = "/apis/admissionregistration.k8s.io/v1";
const WIDGETS: &str = "/apis/example.com/v1/namespaces/default/widgets";

fn start(flags: &[&str]) -> Running {
    Running::with(&[&["--log-failures", "--logging-format=json"], flags].concat())
}

fn log(server: &Running) -> String {
    std::fs::read_to_string(server.folder().join("stderr.log")).unwrap()
}

/// The given fields of each line with this message, joined with spaces. A request's lines are
/// written before its response.
fn lines(server: &Running, message: &str, fields: &[&str]) -> Vec<String> {
    let log = log(server);
    let parsed = log.lines().filter_map(|line| line.parse::<Value>().ok());
    let shown = parsed.filter(|line| line["message"] == message).map(|line| {
        let values = fields.iter().filter_map(|field| line.get(field));
        Vec::from_iter(values.map(|it| it.as_str().map_or(it.to_string(), str::to_owned))).join(" ")
    });
    shown.collect()
}

/// The refusals, without the examples that follow the rule of a name's format.
fn refusals(server: &Running) -> Vec<String> {
    let logged = lines(server, REFUSED, &["code", "verb", "resource", "name", "cause"]);
    logged.iter().map(|line| line.split(" must consist of").next().unwrap().to_owned()).collect()
}

#[track_caller]
fn assert_no_value(server: &Running) {
    let log = log(server);
    assert!(!log.contains("hunter2") && !log.contains(&STANDARD.encode(SECRET)), "{log}");
}

/// Sends a request whose error quotes the planted value.
#[track_caller]
fn send_leaking(server: &Running, call: &Call) {
    let (code, text) = server.text(call);
    let quotes = text.contains("hunter2") || text.contains(&STANDARD.encode(SECRET));
    assert!(code >= 400 && quotes, "{code} {text}");
}

fn post(resource: &str, object: Value) -> Call {
    json_call("POST", format!("{DEFAULT}/{resource}"), object)
}

/// A request with a YAML body, in which `$V` stands for the planted value. A PATCH is an apply.
fn yaml_call(method: &str, path: &str, text: &str) -> Call {
    let media_type = if method == "PATCH" { "apply-patch+yaml" } else { "yaml" };
    Call::of(method, format!("{DEFAULT}/{path}"))
        .with_body(Body::Text(text.replace("$V", SECRET)))
        .with_header("Content-Type", &format!("application/{media_type}"))
}

fn with_name(name: &str, mut object: Value) -> Value {
    object["metadata"]["name"] = name.into();
    object
}

fn widget(name: &str, spec: Value) -> Value {
    let mut widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget" });
    widget["spec"] = spec;
    with_name(name, widget)
}

fn install_widgets(server: &Running, version: Value) {
    let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    server.create(definitions, crd("widgets", "Widget", &[version]));
    server.until("/apis/example.com/v1", |code, _| code == 200);
}

fn widget_version() -> Value {
    let rule = json!({ "rule": "self == 'ok'", "messageExpression": "'not ' + self" });
    let word = json!({ "type": "string", "maxLength": 20, "x-kubernetes-validations": [rule] });
    let spec = json!({ "type": "object", "properties": { "word": word } });
    crd_version("v1", &json!({ "type": "object", "properties": { "spec": spec } }))
}

fn rules_for(resource: &str) -> Value {
    json!([{ "apiGroups": ["*"], "apiVersions": ["v1"], "operations": ["*"],
        "resources": [resource] }])
}

fn add_policy(server: &Running, name: &str, resource: &str, message: &str, actions: &[&str]) {
    let check = json!({ "expression": "false", "messageExpression": message });
    let spec = json!({ "matchConstraints": { "resourceRules": rules_for(resource) },
        "validations": [check] });
    let policies = format!("{ADMISSION}/validatingadmissionpolicies");
    server.create(&policies, with_name(name, json!({ "spec": spec })));
    let binding = json!({ "spec": { "policyName": name, "validationActions": actions } });
    server.create(
        &format!("{ADMISSION}/validatingadmissionpolicybindings"),
        with_name(name, binding),
    );
}

fn add_mutating_policy(server: &Running, name: &str, resource: &str, patch: &str) {
    let spec = json!({ "matchConstraints": { "resourceRules": [{ "apiGroups": ["*"],
            "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": [resource] }] },
        "reinvocationPolicy": "Never",
        "mutations": [{ "patchType": "JSONPatch", "jsonPatch": { "expression": patch } }] });
    let policies = format!("{ADMISSION}/mutatingadmissionpolicies");
    server.create(&policies, with_name(name, json!({ "spec": spec })));
    let binding = with_name(name, json!({ "spec": { "policyName": name } }));
    server.create(&format!("{ADMISSION}/mutatingadmissionpolicybindings"), binding);
}

/// Waits for a line with this message, and returns its field `error`.
fn first_error(server: &Running, message: &str) -> String {
    let errors =
        wait_for(message).until(|| lines(server, message, &["error"]), |it| !it.is_empty());
    errors[0].clone()
}

fn with_token(token: &str) -> Call {
    let call = Call::of("GET", "/api").sent_by(Sender::Anonymous);
    call.with_header("Authorization", &format!("Bearer {token}"))
}

#[test]
fn a_refusal_is_logged_once_with_its_cause() {
    let server = start(&[]);
    install_widgets(&server, widget_version());
    server.create(WIDGETS, widget("w", json!({})));

    let as_robot = |call: Call| call.with_header("Impersonate-User", "robot##[é");
    let service = json!({ "spec": { "ports": [{ "name": "no_good", "port": 80 }] } });
    for (call, code) in [
        (as_robot(post("secrets", named("a"))), 403),
        (post("services", with_name("first", service.clone())), 422),
        (post("services", with_name("second", service)), 422),
        (json_call("POST", "/api/v1/namespaces/nope/configmaps", named("a")), 404),
        (usual_call("PATCH", &format!("{WIDGETS}/w/status"), json!({})), 404),
        (Call::of("GET", "/apis/example.com/v1/gadgets?watch=true"), 404),
        (Call::of("GET", format!("{DEFAULT}/configmaps/a/status")), 404),
        (Call::of("GET", format!("{DEFAULT}/nodes")), 404),
    ] {
        assert_eq!(server.status(&call), code);
    }

    let mut logged = refusals(&server);
    let forbidden = logged.remove(0);
    assert!(forbidden.starts_with("403 create secrets secrets is forbidden: User"), "{forbidden}");
    assert_eq!(lines(&server, REFUSED, &["user"])[1], "admin");
    assert!(!log(&server).contains("##["));
    assert_eq!(
        logged,
        [
            "422 create services first spec.ports[0].name: FieldValueInvalid: a lowercase RFC 1123 label",
            "404 create configmaps a namespaces \"nope\" not found",
            "404 patch widgets.example.com/status w the CRD has no status subresource in v1",
            "404 watch gadgets.example.com this kind is not served in v1; is its CRD installed?",
            "404 get configmaps/status a this kind has no status subresource at this path",
            "404 list nodes this kind is cluster-scoped, but the request has a namespace",
        ]
    );
}

#[test]
fn what_passing_tests_meet_is_not_logged() {
    let server = start(&["--enable-rehearsal"]);
    server.create(&format!("{DEFAULT}/configmaps"), named("a"));
    let rule = json!({ "subjects": [{ "kind": "User", "user": { "name": "admin" } }],
        "resourceRules": [{ "verbs": ["list"], "apiGroups": [""], "resources": ["secrets"],
            "namespaces": ["*"] }] });
    let fault = json!({ "apiVersion": "rehearsal.apiserver.test/v1alpha1", "kind": "Fault",
        "spec": { "rules": [rule], "respond": { "code": 500 } } });
    server.create("/apis/rehearsal.apiserver.test/v1alpha1/faults", with_name("f", fault));

    let invalid = |agent| post("configmaps", named("_")).with_header("User-Agent", agent);
    for (call, code) in [
        (post("configmaps", named("a")), 409),
        (Call::of("GET", format!("{DEFAULT}/configmaps/b")), 404),
        (Call::of("DELETE", format!("{DEFAULT}/configmaps/b")), 404),
        (usual_call("PATCH", &format!("{DEFAULT}/pods/b/status"), json!({})), 404),
        (post("pods/b/eviction", named("b")), 404),
        (Call::of("GET", "/apis/example.com/v1"), 404),
        (Call::of("GET", format!("{DEFAULT}/secrets")), 500),
        (invalid("kubectl/v1.37.0 (linux/amd64)"), 422),
    ] {
        assert_eq!(server.status(&call), code);
    }
    assert_eq!(refusals(&server), [""; 0]);

    assert_eq!(server.status(&invalid("kubectl-kuttl/v0.0.0")), 422);
    assert_eq!(
        refusals(&server),
        [
            "422 create configmaps _ metadata.name: FieldValueInvalid: a lowercase RFC 1123 subdomain"
        ]
    );
}

#[test]
fn a_plain_server_logs_no_failures() {
    let server = Running::new();
    assert_eq!(server.status(&post("configmaps", named("_"))), 422);
    assert!(!log(&server).contains(REFUSED));
}

#[test]
fn a_loaded_event_is_not_logged() {
    let event = json!({ "apiVersion": "v1", "kind": "Event", "type": "Warning", "reason": "Loaded",
        "involvedObject": { "namespace": "default" } });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, with_name("e", event).to_string()).unwrap();
    let server = start(&[&format!("--load={}", file.path().display())]);

    assert_eq!(server.get(&format!("{DEFAULT}/events/e")).0, 200);
    assert_eq!(lines(&server, EVENT, &["reason"]), [""; 0]);
}

#[test]
fn errors_that_quote_a_value_are_logged_without_it() {
    let server = start(&["-v=2"]);
    install_widgets(&server, widget_version());
    let secret = json!({ "stringData": { "password": SECRET } });
    server.create(&format!("{DEFAULT}/secrets"), with_name("s", secret));
    let container = json!({ "name": "c", "image": "i", "env": [{ "name": "A", "value": SECRET }] });
    let job = json!({ "spec": { "template": { "spec": { "restartPolicy": "Never",
        "containers": [container] } } } });
    let jobs = "/apis/batch/v1/namespaces/default/jobs";
    server.create(jobs, with_name("j", job));

    let patch = |path: &str, patch| usual_call("PATCH", path, patch);
    let new_template = json!({ "spec": { "template": { "spec": { "hostname": "h" } } } });
    for call in [
        post("secrets", with_name("a", json!({ "stringData": { format!("A={SECRET}"): "" } }))),
        post("secrets", with_name("a", json!({ "kind": SECRET }))),
        patch(&format!("{DEFAULT}/secrets/s"), json!({ "type": 1 })),
        patch(&format!("{jobs}/j"), new_template),
        post(
            "configmaps",
            json!({ "metadata": { "name": "a", "labels": { "a": "hunter2".repeat(10) } } }),
        ),
        json_call("POST", WIDGETS, widget("a", json!({ "word": SECRET }))),
        json_call("POST", WIDGETS, json!({ "spec": { "word": SECRET } })),
        Call::of("GET", format!("{DEFAULT}/pods?fieldSelector=hunter2")),
        Call::of("GET", format!("{DEFAULT}/secrets?timeout=hunter2")),
    ] {
        send_leaking(&server, &call);
    }

    assert_no_value(&server);
    assert_eq!(
        refusals(&server),
        [
            "422 create secrets a data: FieldValueInvalid: a valid config key",
            "400 create secrets expected kind Secret and apiVersion v1",
            "422 patch secrets s type: expected string",
            "422 patch jobs.batch j spec.template: FieldValueInvalid: field is immutable",
            "422 create configmaps a metadata.labels: FieldValueInvalid: must be no more than 63 bytes",
            "422 create widgets.example.com a spec.word: FieldValueInvalid: failed rule: self == 'ok'",
            "400 create widgets.example.com expected kind Widget and apiVersion example.com/v1",
            "400 list pods",
            "400 list secrets",
        ]
    );
}

#[test]
fn a_refused_body_is_logged_with_its_field_and_what_was_expected() {
    let server = start(&[]);
    server.create(&format!("{DEFAULT}/configmaps"), named("c"));
    let apply = |plural: &str, kind: &str, rest: &str| {
        let text = format!("{{apiVersion: v1, kind: {kind}, metadata: {{name: a}}, {rest}}}");
        yaml_call("PATCH", &format!("{plural}/a?fieldManager=m"), &text)
    };
    let create = |path: &str, text: &str| yaml_call("POST", path, text);
    let patch =
        |query: &str, patch| usual_call("PATCH", &format!("{DEFAULT}/configmaps/c{query}"), patch);

    for (call, expected) in [
        (create("secrets", "data: {$V: $V}"), "400 data: expected base64"),
        (create("configmaps", "binaryData: {é: $V}"), "400 binaryData.é: expected base64"),
        (create("configmaps", "data: {a.b@$V: 1}"), "400 data.<hidden>: expected string"),
        (create("configmaps", "data: {$V"), "400 the body is not valid YAML"),
        (
            create("resourcequotas", "spec: {hard: {cpu: $V}}"),
            "400 spec.hard.cpu: expected a quantity, such as 500m or 2Gi",
        ),
        (
            create("services", "spec: {ports: [{port: $V}]}"),
            "400 spec.ports[0].port: expected int32",
        ),
        (create("pods?fieldValidation=Strict", "spce: $V"), "400 unknown field \"spce\""),
        (patch("", json!({ "immutable": SECRET })), "422 immutable: expected bool"),
        (patch("?fieldValidation=Strict", json!({ "dta": SECRET })), "422 unknown field \"dta\""),
        (apply("services", "Service", "spec: {prots: $V}"), "500 unknown field \"spec.prots\""),
        (apply("configmaps", "ConfigMap", "data: [$V]"), "500 data: expected a map"),
        (apply("secrets", "Secret", "stringData: {$V: 1}"), "500 stringData: expected string"),
        (
            create("secrets", "metadata: {name: a, labels: {/a: $V}}"),
            "422 metadata.labels: FieldValueInvalid: prefix part must be non-empty, \
             metadata.labels: FieldValueInvalid: a valid label must be an empty string or consist of \
             alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric \
             character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is \
             '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')",
        ),
        (
            apply("pods", "Pod", "spec: {containers: [{name: c, env: [{name: $V}, {name: $V}]}]}"),
            "500 spec.containers[0].env: duplicate entries: item 1 has the name of an earlier item",
        ),
        (
            apply("services", "Service", "spec: {ports: [{port: 1}, {port: 2}, {port: 1}]}"),
            "500 spec.ports: duplicate entries: item 2 has the port and protocol of an earlier item",
        ),
    ] {
        server.response(&call);
        assert_eq!(lines(&server, REFUSED, &["code", "cause"]).last().unwrap(), expected);
    }
    assert_no_value(&server);
}

#[test]
fn a_key_that_may_be_part_of_a_value_is_not_logged() {
    let server = start(&[]);
    let mut version = widget_version();
    version["schema"]["openAPIV3Schema"]["properties"]["spec"] =
        json!({ "type": "object", "additionalProperties": { "type": "integer" } });
    install_widgets(&server, version);

    let pod = "spec: {containers: [{env: [{name: A, value: a,$V,$V}]}]}";
    server.response(&yaml_call("POST", "pods", pod));
    server.create(&format!("{DEFAULT}/configmaps"), with_name("c", json!({ "a.hunter2@b": 1 })));
    assert_eq!(
        lines(&server, WARNED, &["warning"]),
        [
            "line 1: key \"<hidden>\" already set in map",
            "unknown field \"spec.containers[0].env[0].<hidden>\"",
            "unknown field \"<hidden>\"",
        ]
    );

    // Each part of this key would be short enough.
    let long = ["hunter2"; 9].join(".");
    for (call, field) in [
        (
            post("configmaps", with_name("a", json!({ "data": { "hunter2]": "" } }))),
            "data[<hidden>]",
        ),
        (json_call("POST", WIDGETS, widget("a", json!({ long: "" }))), "spec.<hidden>"),
        (json_call("POST", WIDGETS, widget("a", json!({ "a.io/é": "" }))), "spec.a.io/é"),
    ] {
        assert_eq!(server.status(&call), 422);
        let cause = lines(&server, REFUSED, &["cause"]).pop().unwrap();
        assert!(cause.starts_with(&format!("{field}: FieldValue")), "{cause}");
    }
    assert_no_value(&server);
}

#[test]
fn a_schema_rule_is_logged_without_the_value_that_breaks_it() {
    let server = start(&[]);
    let checked = json!([{ "rule": "self == ''", "message": "must be émpty" }]);
    let mut version = widget_version();
    version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"] = json!({
        "pattern": { "type": "string", "pattern": "^git@" },
        "format": { "type": "string", "format": "date" },
        "enum": { "type": "string", "enum": ["a", "b"] },
        "cel": { "type": "string", "maxLength": 20, "x-kubernetes-validations": checked },
    });
    install_widgets(&server, version);

    for (field, expected) in [
        ("pattern", "spec.pattern: FieldValueInvalid: should match '^git@'"),
        ("format", "spec.format: FieldValueTypeInvalid: must be of type date"),
        ("enum", r#"spec.enum: FieldValueNotSupported: supported values: "a", "b""#),
        ("cel", "spec.cel: FieldValueInvalid: must be émpty"),
    ] {
        let call = json_call("POST", WIDGETS, widget("a", json!({ field: SECRET })));
        assert_eq!(server.status(&call), 422);
        let cause = lines(&server, REFUSED, &["cause"]).pop().unwrap();
        assert!(cause.starts_with(expected), "{cause}");
    }
    assert_no_value(&server);
}

#[test]
fn a_value_in_place_of_a_name_is_not_logged() {
    let server = start(&[]);
    server.wait_for_status(&format!("{DEFAULT}/serviceaccounts/default"), 200);
    let fields = ["serviceAccountName", "priorityClassName", "runtimeClassName"];
    for field in fields {
        let spec = json!({ field: "hunter2\"é", "containers": [{ "name": "c", "image": "i" }] });
        send_leaking(&server, &post("pods", with_name("a", json!({ "spec": spec }))));
    }
    let event = json!({ "type": "Warning", "reason": "password=hunter2",
        "involvedObject": { "namespace": "default" } });
    server.create(&format!("{DEFAULT}/events"), with_name("e", event));

    let expected = fields.map(|field| format!("spec.{field}: <hidden> is not a name"));
    assert_eq!(lines(&server, REFUSED, &["cause"]), expected);
    assert_eq!(lines(&server, EVENT, &["reason"]), ["<hidden>"]);
    assert_no_value(&server);
}

#[test]
fn many_expected_refusals_do_not_hide_the_next_cause() {
    let server = start(&[]);
    for number in 0..30 {
        let call = post("secrets", named("a")).with_header("Impersonate-User", &number.to_string());
        assert_eq!(server.status(&call), 403);
    }
    assert_eq!(refusals(&server).len(), 30);
}

#[test]
fn a_patch_of_only_status_is_logged_if_the_main_resource_ignores_it() {
    let server = start(&[]);
    install_widgets(&server, widget_version());
    let status = json!({ "status": { "message": SECRET } });
    let mut logged = 0;
    let mut is_logged = |call: Call| {
        // Each row has its own user, because repetitions are not logged.
        let call = call.with_header("Impersonate-User", &format!("user-{logged}"));
        assert_eq!(server.status(&call.with_header("Impersonate-Group", "system:masters")), 200);
        let count = log(&server).matches("a patch of status was ignored").count();
        std::mem::replace(&mut logged, count) < count
    };

    server.wait_for_status(&format!("{DEFAULT}/serviceaccounts/default"), 200);
    let spec = json!({ "containers": [{ "name": "c", "image": "i" }] });
    server.create(&format!("{DEFAULT}/pods"), with_name("p", json!({ "spec": spec })));
    let pod = format!("{DEFAULT}/pods/p");
    let operations = json!([{ "op": "add", "path": "/status/message", "value": SECRET }]);
    let applied = "{apiVersion: v1, kind: Pod, metadata: {name: p}, status: {message: $V}}";
    assert!(is_logged(usual_call("PATCH", &pod, status.clone())));
    assert!(is_logged(yaml_call("PATCH", "pods/p?fieldManager=m", applied)));
    assert!(is_logged(
        Call::of("PATCH", &pod)
            .with_body(Body::Text(operations.to_string()))
            .with_header("Content-Type", "application/json-patch+json")
    ));

    let definition = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com";
    for (path, patch) in [
        (pod.as_str(), json!({ "status": {} })),
        (&pod, json!({ "metadata": { "labels": { "a": "b" } }, "status": { "message": "m" } })),
        (&format!("{pod}/status"), status),
        (definition, json!({ "status": { "storedVersions": [] } })),
    ] {
        assert!(!is_logged(usual_call("PATCH", path, patch)), "{path}");
    }
    assert_no_value(&server);
}

#[test]
fn a_simulated_pod_is_logged_without_a_password_in_its_image_and_explains_a_refused_exec() {
    let server = start(&["--simulate-nodes=1"]);
    server.wait_for_status(&format!("{DEFAULT}/serviceaccounts/default"), 200);
    for (name, image) in [("bad", "https://robot:hunter2@example.com/a"), ("good", "i")] {
        let spec = json!({ "containers": [{ "name": "c", "image": image }] });
        server.create(&format!("{DEFAULT}/pods"), with_name(name, json!({ "spec": spec })));
    }
    wait_for("the Event").until(|| log(&server), |log| log.contains("InspectFailed"));
    assert_no_value(&server);

    server.until(&format!("{DEFAULT}/pods/good"), |_, pod| pod["status"]["phase"] == "Running");
    for subresource in ["exec?command=a&stdout=true", "portforward?ports=1"] {
        assert_eq!(server.get(&format!("{DEFAULT}/pods/good/{subresource}")).0, 400);
    }
    let cause = "no container runs for this pod: this cluster is a simulation, and has no";
    let expected = ["exec", "portforward"].map(|subresource| format!("{cause} {subresource}"));
    assert_eq!(lines(&server, REFUSED, &["cause"]), expected);
}

#[test]
fn an_invalid_simulation_state_is_logged_without_its_text() {
    let server = start(&["--simulate-nodes=1"]);
    server.wait_for_status(&format!("{DEFAULT}/serviceaccounts/default"), 200);
    let annotations = json!({ "simulation.apiserver.test/state": SECRET });
    let pod = json!({ "metadata": { "name": "a", "annotations": annotations },
        "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    server.create(&format!("{DEFAULT}/pods"), pod);

    let cause = "annotation simulation.apiserver.test/state of the pod";
    wait_for("the Event").until(|| log(&server), |log| log.contains(cause));
    assert_no_value(&server);
}

#[test]
fn a_policy_is_named_without_its_message() {
    let server = start(&[]);
    add_policy(&server, "warns", "secrets", "string(object.data.a)", &["Warn"]);
    add_policy(&server, "denies", "secrets", "string(object.data.a)", &["Deny"]);
    send_leaking(
        &server,
        &post("secrets", with_name("s", json!({ "stringData": { "a": SECRET } }))),
    );

    let expression = "[JSONPatch{op: 'add', path: '/x', value: object.data[object.data.a]}]";
    add_mutating_policy(&server, "fails", "configmaps", expression);
    send_leaking(&server, &post("configmaps", with_name("c", json!({ "data": { "a": SECRET } }))));

    assert_no_value(&server);
    assert_eq!(
        lines(&server, REFUSED, &["cause"]),
        [
            "ValidatingAdmissionPolicy 'denies' with binding 'denies' denied request",
            "MutatingAdmissionPolicy 'fails' denied request",
        ]
    );
    assert_eq!(
        lines(&server, WARNED, &["warning"]),
        ["Validation failed for ValidatingAdmissionPolicy 'warns' with binding 'warns'"]
    );
}

#[test]
fn a_webhook_is_named_without_anything_that_it_sent() {
    let server = start(&[]);
    let webhook = Webhook::start(server.folder(), |review| {
        let request = &review["request"];
        let mut response = json!({ "uid": request["uid"], "allowed": false, "warnings": [SECRET] });
        match request["name"].as_str().unwrap() {
            "bad-uid" => response["uid"] = SECRET.into(),
            "bad-patch" => {
                let patch = json!([{ "op": "remove", "path": format!("/{SECRET}/a") }]);
                response["allowed"] = true.into();
                response["patchType"] = "JSONPatch".into();
                response["patch"] = STANDARD.encode(patch.to_string()).into();
            }
            // These imitate the errors whose text is logged.
            code => {
                let cause = json!({ "field": SECRET, "reason": SECRET, "message": SECRET });
                let reason = match code {
                    "403" => "Forbidden",
                    "404" => "NotFound",
                    "422" => "Invalid",
                    _ => SECRET,
                };
                response["status"] = json!({ "code": code.parse::<u16>().unwrap(), "reason": reason,
                    "message": SECRET, "details": { "name": SECRET, "causes": [cause] } });
            }
        }
        Some(admission_review(&response))
    });

    // Each has its own webhook, because a webhook's failures share a rate limit.
    let names = ["400", "403", "404", "422", "bad-uid", "bad-patch"];
    let webhooks = names.map(|name| {
        webhook_entry(json!({ "name": format!("{name}.example.com"), "rules": rules_for("secrets"),
            "clientConfig": webhook.client_config("/"),
            "matchConditions": [{ "name": "a", "expression": format!("request.name == '{name}'") }] }))
    });
    let configurations = format!("{ADMISSION}/mutatingwebhookconfigurations");
    server.create(&configurations, with_name("w", json!({ "webhooks": webhooks })));
    for name in names {
        send_leaking(&server, &post("secrets", named(name)));
    }

    assert_no_value(&server);
    let denied =
        |code| format!("{code} admission webhook \"{code}.example.com\" denied the request");
    let mut expected = Vec::from_iter(names[..4].iter().map(denied));
    expected.push("500 failed calling webhook \"bad-uid.example.com\"".to_owned());
    expected
        .push("500 the patch of webhook \"bad-patch.example.com\" cannot be applied".to_owned());
    assert_eq!(lines(&server, REFUSED, &["code", "cause"]), expected);
    let warnings = lines(&server, WARNED, &["warning"]);
    assert_eq!(warnings[0], "admission webhook \"400.example.com\" sent a warning");
}

#[test]
fn a_conversion_webhook_is_named_without_its_message() {
    let server = start(&[]);
    let webhook = Webhook::start(server.folder(), |review| {
        let result = json!({ "status": "Failure", "message": SECRET });
        Some(json!({ "apiVersion": review["apiVersion"], "kind": review["kind"],
            "response": { "uid": review["request"]["uid"], "result": result } }))
    });
    let schema = json!({ "type": "object" });
    let mut definition = crd("widgets", "Widget", &["v1", "v2"].map(|it| crd_version(it, &schema)));
    definition["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {
        "conversionReviewVersions": ["v1"], "clientConfig": webhook.client_config("/") } });
    server.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition);
    server.until("/apis/example.com/v2", |code, _| code == 200);

    let object = with_name("w", json!({ "apiVersion": "example.com/v2", "kind": "Widget" }));
    send_leaking(&server, &json_call("POST", WIDGETS.replace("v1", "v2"), object));
    assert_no_value(&server);
    let logged = refusals(&server);
    assert!(logged[0].contains("conversion webhook for example.com/v2, Kind=Widget"), "{logged:?}");
}

#[test]
fn a_warning_is_logged_with_its_text_only_if_that_has_only_names() {
    let server = start(&[]);
    let mut version = widget_version();
    version["deprecated"] = true.into();
    version["deprecationWarning"] = SECRET.into();
    install_widgets(&server, version);

    server.create(WIDGETS, widget("w", json!({ "wörd": SECRET })));
    server.create(&format!("{DEFAULT}/secrets"), with_name("s", json!({ SECRET: null })));
    let service = json!({ "spec": { "type": "ExternalName", "externalName": "a",
        "externalIPs": ["192.0.2.1"] } });
    server.create(&format!("{DEFAULT}/services"), with_name("s", service));

    assert_no_value(&server);
    assert_eq!(
        lines(&server, WARNED, &["resource", "name", "warning"]),
        [
            "widgets.example.com w example.com/v1 Widget is deprecated",
            "widgets.example.com w unknown field \"spec.wörd\"",
            "secrets s unknown or duplicate field (not shown, as it may be part of a value)",
        ]
    );
}

#[test]
fn a_clients_warning_event_is_logged_when_it_is_created_and_without_its_message() {
    let server = start(&[]);
    let pod = json!({ "kind": "Pod", "namespace": "default", "name": "p" });
    let event = |name: &str, kind: &str| {
        // A client can claim to be a simulated controller.
        with_name(
            name,
            json!({ "type": kind, "reason": name, "message": SECRET,
            "source": { "component": "kubelet" }, "involvedObject": pod }),
        )
    };
    let events = format!("{DEFAULT}/events");
    server.create(&events, event("core", "Warning"));
    server.create(&events, event("normal", "Normal"));
    server.create(&format!("{events}?dryRun=All"), event("dry", "Warning"));
    server.call_ok("PATCH", &format!("{events}/normal"), json!({ "type": "Warning" }));
    let newer = json!({ "type": "Warning", "reason": "newer", "note": SECRET, "regarding": pod,
        "action": "a", "reportingController": "a.b/c", "reportingInstance": "a",
        "eventTime": "2026-01-01T00:00:00.000000Z" });
    server.create("/apis/events.k8s.io/v1/namespaces/default/events", with_name("newer", newer));

    assert_no_value(&server);
    let logged = lines(&server, EVENT, &["reason", "kind", "namespace", "name", "cause"]);
    assert_eq!(logged, ["core Pod default p", "newer Pod default p"]);
}

#[test]
fn a_simulated_event_has_its_message_but_no_value_of_a_quoted_error() {
    let server = start(&["--simulate-nodes=1"]);
    let create_job = |name: &str, variable: Value| {
        let mut container = json!({ "name": "c", "image": "i" });
        container["env"] = Value::Array(vec![variable]);
        let pod = json!({ "restartPolicy": "Never", "containers": [container] });
        let job = with_name(name, json!({ "spec": { "template": { "spec": pod } } }));
        server.create("/apis/batch/v1/namespaces/default/jobs", job);
    };
    let wait_for_line = |message: &str, field: &str, expected: &str| {
        wait_for(expected).until(
            || lines(&server, message, &[field]),
            |lines| lines.iter().any(|line| line == expected),
        );
    };

    let source = json!({ "secretKeyRef": { "name": "gone", "key": "a" } });
    create_job("waits", json!({ "name": "A", "valueFrom": source }));
    wait_for_line(EVENT, "cause", "Error: secret \"gone\" not found");

    add_policy(&server, "p", "pods", "string(object.spec.containers[0].env[0].value)", &["Deny"]);
    create_job("denied", json!({ "name": "A", "value": SECRET }));
    let denied = "ValidatingAdmissionPolicy 'p' with binding 'p' denied request";
    wait_for_line(EVENT, "cause", denied);
    wait_for_line("a simulated controller is refused, and tries again", "error", denied);

    assert!(server.get(&format!("{DEFAULT}/events")).1.to_string().contains(SECRET));
    assert_no_value(&server);
}

#[test]
fn the_garbage_collector_logs_no_message_of_a_policy() {
    let server = start(&["--controllers=*"]);
    let secrets = format!("{DEFAULT}/secrets");
    let owner = server.create(&format!("{DEFAULT}/configmaps"), named("owner"));
    let mut secret = with_name("s", json!({ "stringData": { "a": SECRET } }));
    secret["metadata"]["ownerReferences"] = json!([reference(&owner)]);
    server.create(&secrets, secret);
    add_policy(&server, "p", "secrets", "string(oldObject.data.a)", &["Deny"]);
    send_leaking(&server, &Call::of("DELETE", format!("{secrets}/s")));

    assert_eq!(server.delete(&format!("{DEFAULT}/configmaps/owner")).0, 200);
    assert_eq!(
        first_error(&server, "the garbage collector tries again"),
        "ValidatingAdmissionPolicy 'p' with binding 'p' denied request"
    );
    assert_no_value(&server);
}

#[test]
fn the_refused_label_of_a_used_token_is_logged_without_the_policys_message() {
    let server = start(&["--simulate-nodes=1"]);
    server.wait_for_status(&format!("{DEFAULT}/serviceaccounts/default"), 200);
    let secret = json!({ "type": "kubernetes.io/service-account-token", "stringData": { "a": SECRET },
        "metadata": { "annotations": { "kubernetes.io/service-account.name": "default" } } });
    server.create(&format!("{DEFAULT}/secrets"), with_name("s", secret));
    let secret =
        server.until(&format!("{DEFAULT}/secrets/s"), |_, it| it["data"]["token"].is_string());
    let token = STANDARD.decode(secret["data"]["token"].as_str().unwrap()).unwrap();

    add_policy(&server, "p", "secrets", "string(object.data.a)", &["Deny"]);
    assert_eq!(server.status(&with_token(str::from_utf8(&token).unwrap())), 200);
    assert_eq!(
        first_error(&server, "a token's use is not noted"),
        "ValidatingAdmissionPolicy 'p' with binding 'p' denied request"
    );
    assert_no_value(&server);
}

#[test]
fn a_controller_logs_nothing_of_an_object_that_a_policy_has_broken() {
    let server = start(&[]);
    let patch = format!("[JSONPatch{{op: 'add', path: '/{SECRET}', value: 1}}]");
    add_mutating_policy(&server, "p", "customresourcedefinitions/status", &patch);
    let definition = crd("widgets", "Widget", &[widget_version()]);
    server.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition);

    assert_eq!(
        first_error(&server, "a controller's write failed, and is tried again"),
        "the result of a MutatingAdmissionPolicy cannot be converted or decoded"
    );
    assert_no_value(&server);
}

#[test]
fn a_token_that_an_authentication_webhook_repeats_is_not_logged() {
    // The webhook reuses this server's certificate.
    let other = Running::new();
    let webhook = Webhook::start(other.folder(), |review| {
        Some(json!({ "kind": "Status", "status": "Failure", "message": review["spec"]["token"] }))
    });
    let server = Running::launched(|folder| {
        let client = webhook.client_config("/");
        let cluster =
            json!({ "server": client["url"], "certificate-authority-data": client["caBundle"] });
        let file = folder.join("webhook");
        std::fs::write(&file, kubeconfig_for(&cluster, &json!({})).to_string()).unwrap();
        launch(folder, Backend::Memory)
            .flag("--logging-format=json")
            .flag(format!("--authentication-token-webhook-config-file={}", file.display()))
    });

    assert_eq!(server.status(&with_token("hunter2")), 401);
    let logged = lines(&server, "the authentication webhook failed", &["why"]);
    assert_eq!(logged, ["its response is no valid TokenReview"]);
    assert_no_value(&server);
}

#[test]
fn the_request_log_tells_a_watch_from_a_list() {
    let server = start(&["-v=2"]);
    for query in ["", "?watch=true&timeoutSeconds=1"] {
        assert_eq!(server.status(&Call::of("GET", format!("/api/v1/limitranges{query}"))), 200);
    }
    let mut served = lines(&server, "served", &["path", "verb"]);
    served.retain(|line| line.contains("limitranges"));
    assert_eq!(served, ["/api/v1/limitranges list", "/api/v1/limitranges watch"]);
}
