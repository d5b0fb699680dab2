//! The different ways in which an admission webhook or policy can match a request and deny it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::case::Call;
use serde_json::{Value, json};

use super::DenialTable;
use super::connections::ONLY_HTTP1;
use super::deniers::{AdmissionDenier, admission_response, as_user, deny, merged, start_server};
use super::mock::{MockWebhook, Quirk};
use super::requests::{NODES, WIDGETS, define_widgets};
use crate::support::{
    CONFIG_MAPS, DEFAULT, NAMESPACES, Requests as _, SECRETS, json_call, named, usual_call,
};

pub(super) fn rows() -> Vec<String> {
    let mut table = DenialTable::new(start_server(&[]));
    let mock = MockWebhook::start(&[], deny);
    matching_rows(&mut table, &mock.client_config());
    neighbour_rows(&mut table, &mock.client_config());
    webhook_response_rows(&mut table);
    certificate_rows(&mut table, &mock.client_config());
    limit_rows(&mut table);
    policy_rows(&mut table);
    table.failures
}

fn labelled(name: &str) -> Value {
    json!({"metadata": {"name": name, "labels": {"a": "b"}}})
}

fn create_in(collection: &str) -> Call {
    let object = json!({"metadata": {"generateName": "a", "labels": {"a": "b"}}});
    as_user("denied", json_call("POST", collection, object))
}

fn matching_rows(table: &mut DenialTable, client_config: &Value) {
    define_widgets(&table.server);
    table.server.call_ok("PATCH", DEFAULT, labelled("default"));
    table.server.create(SECRETS, labelled("labelled"));
    table.server.create(SECRETS, named("plain"));
    let secret = |method, rest: &str, body| {
        as_user("denied", usual_call(method, &format!("{SECRETS}{rest}"), body))
    };
    let widget = merged(named("a"), &json!({"apiVersion": "example.com/v1", "kind": "Widget"}));
    let create_widget = as_user("denied", json_call("POST", WIDGETS, widget));
    let create_as_master = create_in(SECRETS).with_header("Impersonate-Group", "system:masters");
    let system_secrets = "/api/v1/namespaces/kube-system/secrets";

    let by_object = json!({"criteria": {"objectSelector": {"matchLabels": {"a": "b"}}}});
    let by_namespace = json!({"criteria": {"namespaceSelector": {"matchLabels": {"a": "b"}}}});
    let not_exempt = json!({"criteria": {"namespaceSelector":
        {"matchExpressions": [{"key": "exempt", "operator": "NotIn", "values": ["true"]}]}}});
    let exact = json!({"criteria": {"matchPolicy": "Exact"}, "rule": {"operations": ["UPDATE", "CREATE"],
        "apiGroups": ["apps", ""], "apiVersions": ["v2", "v1"], "resources": ["pods", "secrets"]}});
    let rule = |fields: Value| json!({"rule": fields});
    let by_authorizer = json!({"spec": {"matchConditions":
        [{"name": "a", "expression": "authorizer.requestResource.check('get').allowed()"}]}});

    let rows = [
        ("an exact rule", &exact, SECRETS, create_in(SECRETS)),
        ("all resources", &rule(json!({"resources": ["*"]})), SECRETS, create_in(SECRETS)),
        (
            "the scope Namespaced",
            &rule(json!({"scope": "Namespaced"})),
            SECRETS,
            create_in(SECRETS),
        ),
        (
            "the scope Cluster",
            &rule(json!({"scope": "Cluster"})),
            NAMESPACES,
            as_user("denied", usual_call("PATCH", DEFAULT, json!({}))),
        ),
        ("an equivalent version", &rule(json!({"apiVersions": ["v2"]})), WIDGETS, create_widget),
        ("system:masters", &Value::Null, SECRETS, create_as_master),
        ("a condition with the authorizer", &by_authorizer, SECRETS, create_in(SECRETS)),
        ("a new object's label", &by_object, SECRETS, create_in(SECRETS)),
        ("an added label", &by_object, SECRETS, secret("PUT", "/plain", labelled("plain"))),
        ("a removed label", &by_object, SECRETS, secret("PUT", "/labelled", named("labelled"))),
        ("a deleted object's label", &by_object, SECRETS, secret("DELETE", "/labelled", json!({}))),
        (
            "a label in a collection",
            &by_object,
            SECRETS,
            secret("DELETE", "?labelSelector=a", json!({})),
        ),
        ("the namespace's label", &by_namespace, SECRETS, create_in(SECRETS)),
        ("a new namespace's label", &by_namespace, NAMESPACES, create_in(NAMESPACES)),
        ("no namespace to select", &by_namespace, NODES, create_in(NODES)),
        ("NotIn in kube-system", &not_exempt, system_secrets, create_in(system_secrets)),
    ];

    for denier in AdmissionDenier::ALL {
        for (name, changes, collection, call) in &rows {
            if denier == AdmissionDenier::MutatingPolicy && call.method == "DELETE" {
                continue;
            }
            denier.install(&table.server, "a", client_config, changes);
            let text = format!(" of {}/.", collection.rsplit('/').next().unwrap());
            table.check(&format!("{denier:?}, {name}"), call, collection, 403, &text);
            denier.remove_all(&table.server);
        }

        let changes = json!({"rule": {"resources": ["secrets"]}, "spec": {"failurePolicy": "Fail",
            "matchConditions": [{"name": "a", "expression": "object.missing == 1"}]}});
        denier.install(&table.server, "a", client_config, &changes);
        let code = if denier == AdmissionDenier::ValidatingPolicy { 422 } else { 403 };
        table.check(
            &format!("{denier:?}, a failing condition"),
            &create_in(SECRETS),
            SECRETS,
            code,
            "no such key: missing",
        );
        denier.remove_all(&table.server);
    }
}

fn responding(response: Value) -> MockWebhook {
    MockWebhook::start(&[], move |review| admission_response(review, &response))
}

fn patching(patch: &Value) -> Value {
    json!({"allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch.to_string())})
}

/// A denial must hold whatever the webhooks and policies before and after it do.
fn neighbour_rows(table: &mut DenialTable, client_config: &Value) {
    let allowing = responding(json!({"allowed": true}));
    let failing = MockWebhook::start(&[], |_| String::new());
    let unmatched = json!({"rule": {"resources": ["pods"]}});
    let ignored =
        json!({"spec": {"failurePolicy": "Ignore"}, "binding": {"validationActions": ["Warn"]}});

    for denier in AdmissionDenier::ALL {
        for (name, neighbour, changes) in [
            ("a", &allowing, &unmatched),
            ("b", &allowing, &ignored),
            ("c", &failing, &ignored),
            ("e", &allowing, &ignored),
        ] {
            denier.install(&table.server, name, &neighbour.client_config(), changes);
        }
        denier.install(&table.server, "d", client_config, &Value::Null);
        table.check(
            &format!("{denier:?}, among others"),
            &create_in(SECRETS),
            SECRETS,
            403,
            "no CREATE",
        );
        denier.remove_all(&table.server);
    }

    let labelling =
        responding(patching(&json!([{"op": "add", "path": "/metadata/labels/c", "value": "d"}])));
    let by_new_label = json!({"criteria": {"objectSelector": {"matchLabels": {"c": "d"}}}});
    let mutator = AdmissionDenier::MutatingWebhook;
    for denier in [mutator, AdmissionDenier::ValidatingWebhook, AdmissionDenier::ValidatingPolicy] {
        mutator.install(&table.server, "a", &labelling.client_config(), &Value::Null);
        denier.install(&table.server, "b", client_config, &by_new_label);
        table.check(
            &format!("{denier:?}, after a mutation"),
            &create_in(SECRETS),
            SECRETS,
            403,
            "no CREATE",
        );
        denier.remove_all(&table.server);
        mutator.remove_all(&table.server);
    }

    let reinvoked = MockWebhook::start(&[], |review| {
        let is_allowed = review["request"]["object"]["metadata"]["labels"]["c"].is_null();
        admission_response(review, &json!({"allowed": is_allowed}))
    });
    let changes = json!({"spec": {"reinvocationPolicy": "IfNeeded"}});
    mutator.install(&table.server, "a", &reinvoked.client_config(), &changes);
    mutator.install(&table.server, "b", &labelling.client_config(), &Value::Null);
    table.check("a reinvoked webhook", &create_in(SECRETS), SECRETS, 400, "denied the request");
    mutator.remove_all(&table.server);
}

fn webhook_response_rows(table: &mut DenialTable) {
    const DENIED: &str = "denied the request";
    const FAILED: &str = "failed calling webhook";
    let with_code = |code: u16| json!({"allowed": false, "status": {"code": code}});
    let other_uid = json!({"allowed": true, "uid": "other"});
    let fail = json!({"failurePolicy": "Fail"});
    let update =
        as_user("denied", usual_call("PATCH", &format!("{SECRETS}/plain"), labelled("plain")));

    for (name, response, spec, code, text) in [
        ("no verdict", json!({}), &Value::Null, 400, DENIED),
        ("warnings", json!({"allowed": false, "warnings": ["a"]}), &Value::Null, 400, DENIED),
        ("the code 200", with_code(200), &Value::Null, 400, DENIED),
        ("the code 404", with_code(404), &Value::Null, 404, DENIED),
        ("the code 409", with_code(409), &Value::Null, 409, DENIED),
        ("the code 500", with_code(500), &Value::Null, 500, DENIED),
        (
            "v1beta1",
            json!({"uid": ""}),
            &json!({"admissionReviewVersions": ["v1beta1"]}),
            400,
            DENIED,
        ),
        ("another uid", other_uid.clone(), &fail, 500, FAILED),
        ("the default failurePolicy", other_uid, &json!({"failurePolicy": null}), 500, FAILED),
        ("a verdict that is a string", json!({"allowed": "true"}), &fail, 500, FAILED),
    ] {
        let mock = responding(response);
        for denier in AdmissionDenier::WEBHOOKS {
            denier.install(&table.server, "a", &mock.client_config(), &json!({"spec": spec}));
            for call in [&create_in(SECRETS), &update] {
                table.check(
                    &format!("{denier:?}, {name}, {}", call.method),
                    call,
                    SECRETS,
                    code,
                    text,
                );
            }
            denier.remove_all(&table.server);
        }
    }

    let denier = AdmissionDenier::MutatingWebhook;
    let denying = responding(merged(patching(&json!([])), &json!({"allowed": false})));
    let mispatching = responding(patching(&json!([{"op": "remove", "path": "/missing"}])));
    let mut untrusted = mispatching.client_config();
    untrusted["caBundle"] = denying.client_config()["caBundle"].take();
    for (name, client_config, spec, code, text) in [
        ("a denial with a patch", denying.client_config(), &Value::Null, 400, DENIED),
        (
            "a patch that cannot be applied",
            mispatching.client_config(),
            &Value::Null,
            500,
            "missing",
        ),
        ("a certificate of another CA", untrusted, &fail, 500, "unknown authority"),
    ] {
        denier.install(&table.server, "a", &client_config, &json!({"spec": spec}));
        table.check(name, &create_in(SECRETS), SECRETS, code, text);
        denier.remove_all(&table.server);
    }
}

/// `Ignore` covers a certificate that Go rejects too, but not one that only this server rejects.
fn certificate_rows(table: &mut DenialTable, trusted: &Value) {
    let restricted = MockWebhook::start(&[Quirk::LongChain], deny);
    let untrusted = merged(restricted.client_config(), &json!({"url": trusted["url"]}));
    let placeholder = merged(restricted.client_config(), &json!({"caBundle": "Cg=="}));

    for denier in AdmissionDenier::WEBHOOKS {
        denier.install(&table.server, "a", &restricted.client_config(), &Value::Null);
        let row = format!("{denier:?} with a long chain");
        table.check(&row, &create_in(SECRETS), SECRETS, 500, "more than 100 intermediates");
        denier.remove_all(&table.server);

        for client_config in [&untrusted, &placeholder] {
            denier.install(&table.server, "a", client_config, &Value::Null);
            assert_eq!(table.server.call(&create_in(SECRETS)).0, 201, "{client_config}");
            denier.remove_all(&table.server);
        }
    }
}

/// `Ignore` covers a refused handshake and a broken response, but not a denial that exceeds only
/// this server's limits.
fn limit_rows(table: &mut DenialTable) {
    let with_many_headers = |body: &str| {
        let headers = "A: b\r\n".repeat(150);
        format!("HTTP/1.0 200 OK\r\n{headers}\r\n{body}")
    };
    let deep = |review: &Value| {
        let member = format!("{{\"a\": {}{}, ", "[".repeat(200), "]".repeat(200));
        deny(review).replacen('{', &member, 1)
    };
    let large = |review: &Value| deny(review) + &" ".repeat(64 << 20);
    let restricted = [
        (
            "150 headers",
            MockWebhook::start(&[ONLY_HTTP1, Quirk::Http1Response(with_many_headers)], deny),
        ),
        ("deep nesting", MockWebhook::start(&[], deep)),
        ("over 64 MiB", MockWebhook::start(&[ONLY_HTTP1], large)),
    ];
    let handshake_failure = Quirk::Handshake(&[21, 3, 3, 0, 2, 2, 40]);
    let broken = [
        MockWebhook::start(&[handshake_failure], deny),
        MockWebhook::start(&[], |_| "{".to_owned()),
    ];

    for denier in AdmissionDenier::WEBHOOKS {
        for (name, mock) in &restricted {
            denier.install(&table.server, "a", &mock.client_config(), &Value::Null);
            let row = format!("{denier:?} with {name}");
            table.check(&row, &create_in(SECRETS), SECRETS, 500, "failed calling webhook");
            denier.remove_all(&table.server);
        }
        for mock in &broken {
            denier.install(&table.server, "a", &mock.client_config(), &Value::Null);
            assert_eq!(table.server.call(&create_in(SECRETS)).0, 201);
            denier.remove_all(&table.server);
        }
    }
}

fn policy_rows(table: &mut DenialTable) {
    for name in ["a", "b", "c"] {
        table.server.create(CONFIG_MAPS, labelled(name));
    }

    let validating = |validations: Value| json!({"spec": {"validations": validations}});
    let with_params = |reference: Value| {
        json!({"binding": {"paramRef": merged(reference, &json!({"parameterNotFoundAction": "Deny"}))},
            "spec": {"failurePolicy": "Fail", "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
                "validations": [{"expression": "params.metadata.name != 'b'"}]}})
    };
    let error = json!({"expression": "object.missing == 1"});
    let with_variable = json!({"spec": {"variables": [{"name": "a", "expression": "object.metadata.labels.a"}],
        "validations": [{"expression": "variables.a != 'b'"}]}});
    let excluding = json!({"criteria": {"excludeResourceRules": [{"operations": ["*"], "apiGroups": ["*"],
        "apiVersions": ["*"], "resources": ["secrets"], "resourceNames": ["other"]}]}});
    let selecting =
        json!({"binding": {"matchResources": {"objectSelector": {"matchLabels": {"a": "b"}}}}});
    let update = as_user("denied", json_call("PUT", format!("{SECRETS}/plain"), labelled("plain")));

    for (name, changes, code, text) in [
        (
            "Audit and Deny",
            json!({"binding": {"validationActions": ["Audit", "Deny"]}}),
            403,
            "no UPDATE",
        ),
        ("resourceNames", json!({"rule": {"resourceNames": ["other", "plain"]}}), 403, "no UPDATE"),
        ("another name is excluded", excluding, 403, "no UPDATE"),
        ("a binding with a selector", selecting, 403, "no UPDATE"),
        ("a variable", with_variable, 422, "failed expression"),
        (
            "oldObject",
            validating(json!([{"expression": "has(oldObject.metadata.labels)"}])),
            422,
            "failed expression",
        ),
        (
            "namespaceObject",
            validating(json!([{"expression": "namespaceObject.metadata.labels.a != 'b'"}])),
            422,
            "failed expression",
        ),
        (
            "namespaceObject as a map",
            validating(json!([{"expression": "'managedFields' in dyn(namespaceObject.metadata) \
                || 'kind' in dyn(namespaceObject) || size(dyn(namespaceObject.metadata).uid) == 0"}])),
            422,
            "failed expression",
        ),
        (
            "request as a map",
            validating(json!([{"expression": "dyn(request.kind).exists(key, key == 'other') \
                || dyn(request).uid != '' || dyn(request).object != null"}])),
            422,
            "failed expression",
        ),
        (
            "after an ignored error",
            validating(json!([error, {"expression": "false"}])),
            422,
            "failed expression",
        ),
        (
            "a failing message",
            validating(
                json!([{"expression": "false", "messageExpression": "string(object.missing)"}]),
            ),
            422,
            "failed expression",
        ),
        (
            "an error",
            json!({"spec": {"failurePolicy": null, "validations": [error]}}),
            422,
            "no such key",
        ),
        ("a named parameter", with_params(json!({"name": "b"})), 422, "failed expression"),
        (
            "one of three parameters",
            with_params(json!({"selector": {"matchLabels": {"a": "b"}}})),
            422,
            "failed expression",
        ),
        ("a missing parameter", with_params(json!({"name": "missing"})), 422, "no params found"),
    ] {
        let denier = AdmissionDenier::ValidatingPolicy;
        denier.install(&table.server, "a", &Value::Null, &changes);
        table.check(&format!("{denier:?}, {name}"), &update, SECRETS, code, text);
        denier.remove_all(&table.server);
    }
}
