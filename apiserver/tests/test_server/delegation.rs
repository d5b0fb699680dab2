//! Authentication and authorization webhooks, and aggregated API servers.

use std::time::Duration;

use apiserver::{TestServer, TestServerBuilder};
use eventually::wait_for;
use https::testing::{Mock, response};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::support::{
    API_SERVICE, CONFIG_MAPS, Client, ROOT, aggregating, connect_as, crd_in, file, kubeconfig_of,
    named, reviews, start_from, wait_for_code, wait_for_field,
};

pub(crate) const WHO: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";

/// Starts a webhook, and returns it with its kubeconfig. `status` computes a review's status from
/// its spec. If that status is null, the webhook responds with 503.
async fn webhook(status: fn(&Value) -> Value) -> (Mock, NamedTempFile) {
    let mock = Mock::start(move |seen| {
        match status(&serde_json::from_str::<Value>(&seen.body).unwrap()["spec"]) {
            Value::Null => response("503 Service Unavailable", "down"),
            status => response("200 OK", &json!({"status": status}).to_string()),
        }
    });
    let mock = mock.await;
    let kubeconfig = kubeconfig_of(&mock);
    (mock, kubeconfig)
}

fn by_user(spec: &Value) -> Value {
    match spec["user"].as_str().unwrap() {
        "allowed" => json!({"allowed": true}),
        "denied" => json!({"allowed": false, "denied": true, "reason": "not today"}),
        "failing" => Value::Null,
        "garbled" => json!("ok"),
        "torn" => json!({"allowed": true, "denied": true}),
        _ => json!({"allowed": false}),
    }
}

async fn list_as(server: &TestServer, user: &str, groups: &[&str]) -> (u16, Value) {
    connect_as(server, user, groups).await.get(CONFIG_MAPS).await
}

#[tokio::test]
async fn the_token_webhook_is_asked_last_and_once() {
    let (mock, kubeconfig) = webhook(|spec| match spec["token"].as_str().unwrap() {
        "good" => json!({"authenticated": true, "user": {"username": "carol", "groups": ["a"]}}),
        "bad" => json!({"authenticated": false}),
        _ => Value::Null,
    })
    .await;
    let builder = TestServer::builder().flag("--authentication-token-webhook-config-file");
    let server = builder.flag(kubeconfig.path()).start().await.unwrap();

    let mut client = connect_as(&server, "local", &[]).await;
    assert_eq!(client.call("POST", WHO, &json!({})).await.0, 201);
    for (token, code) in [
        ("good", 201),
        ("good", 201),
        ("bad", 401),
        ("bad", 401),
        ("failing", 401),
        ("failing", 401),
    ] {
        client.token = Some(token.to_owned());
        assert_eq!(client.call("POST", WHO, &json!({})).await.0, code, "{token}");
    }

    let mut admin = Client::connect(server.kubeconfig()).await;
    let path = "/apis/authentication.k8s.io/v1/tokenreviews";
    let (_, review) = admin.call("POST", path, &json!({"spec": {"token": "good"}})).await;
    assert_eq!(
        review["status"]["user"],
        json!({"username": "carol", "groups": ["a", "system:authenticated"]})
    );

    let reviews = reviews(&mock);
    assert_eq!(
        Vec::from_iter(reviews.iter().map(|review| &review["spec"]["token"])),
        ["good", "bad", "failing", "failing"]
    );
    assert_eq!(reviews[0]["apiVersion"], "authentication.k8s.io/v1beta1");
    assert_eq!(mock.seen.lock()[0].header("Authorization"), Some("Bearer server"));
}

/// For tests that count reviews. The controllers' writes would cause additional reviews.
fn without_controllers() -> TestServerBuilder {
    TestServer::builder().flag("--controllers=")
}

#[tokio::test]
async fn the_mode_webhook_decides_at_its_place_among_the_modes() {
    let (mock, kubeconfig) = webhook(by_user).await;
    let builder = without_controllers()
        .flags(["--authorization-mode=Webhook,RBAC", "--authorization-webhook-config-file"]);
    let server = builder.flag(kubeconfig.path()).start().await.unwrap();
    let bound = &["apiserver:administrators"][..];
    for (user, groups, code) in [
        ("allowed", &[][..], 200),
        ("allowed", &[], 200),
        ("denied", bound, 403),
        ("other", bound, 200),
        ("other", &[], 403),
        ("failing", bound, 200),
        ("failing", &[], 500),
        ("denied", &["system:masters"], 200),
    ] {
        assert_eq!(list_as(&server, user, groups).await.0, code, "{user} {groups:?}");
    }
    let message = list_as(&server, "denied", bound).await.1["message"].take();
    assert!(message.as_str().unwrap().ends_with(": not today"), "{message}");
    let reviews = reviews(&mock);
    let spec = json!({"resourceAttributes": {"namespace": "default", "verb": "list", "version": "v1", "resource": "configmaps"},
        "user": "allowed", "group": ["system:authenticated"]});
    assert_eq!((reviews.len(), &reviews[0]["spec"]), (6, &spec));

    let mut impersonator = connect_as(&server, "allowed", &[]).await;
    impersonator.headers.push(("impersonate-user", "denied"));
    let (code, status) = impersonator.get(CONFIG_MAPS).await;
    assert!(
        code == 403 && status["message"].as_str().unwrap().contains("User \"denied\""),
        "{status}"
    );
}

/// An aggregated server or a kubelet that delegates authorization must not ask its next authorizer
/// after a denial.
#[tokio::test]
async fn an_access_review_tells_a_denial_from_no_opinion() {
    let (_mock, kubeconfig) = webhook(by_user).await;
    let builder = without_controllers()
        .flags(["--authorization-mode=Webhook,RBAC", "--authorization-webhook-config-file"]);
    let (_server, mut admin) = start_from(builder.flag(kubeconfig.path())).await;

    let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    for (user, denied) in [("denied", Some(true)), ("other", None)] {
        let spec = json!({"user": user, "resourceAttributes": {"verb": "get", "resource": "pods"}});
        let status = admin.create(path, &json!({"spec": spec})).await["status"].take();
        assert_eq!(status["allowed"], false, "{status}");
        assert_eq!(status["denied"].as_bool(), denied, "{status}");
    }
}

#[tokio::test]
async fn an_exec_by_get_is_refused_if_the_webhook_fails_to_decide_on_create() {
    let (_mock, kubeconfig) = webhook(|spec| {
        let is_get = spec["resourceAttributes"]["verb"] == "get";
        if is_get { json!({"allowed": true}) } else { by_user(spec) }
    })
    .await;
    let builder = without_controllers().flags([
        "--emulated-version=1.35",
        "--authorization-mode=Webhook,RBAC",
        "--authorization-webhook-config-file",
    ]);
    let server = builder.flag(kubeconfig.path()).start().await.unwrap();

    // Only an authorized request learns that the pod does not exist.
    for (user, expected) in [("allowed", 404), ("failing", 500)] {
        let mut client = connect_as(&server, user, &[]).await;
        let (code, status) = client.get("/api/v1/namespaces/default/pods/missing/exec").await;
        assert_eq!(code, expected, "{status}");
    }
}

#[tokio::test]
async fn a_configured_webhook_has_conditions_and_a_failure_policy() {
    let (mock, kubeconfig) = webhook(by_user).await;
    let webhook = json!({"timeout": "20s", "subjectAccessReviewVersion": "v1", "failurePolicy": "Deny",
        "matchConditionSubjectAccessReviewVersion": "v1", "cacheAuthorizedRequests": false,
        "matchConditions": [{"expression": "has(request.resourceAttributes) && request.resourceAttributes.group == ''"},
            {"expression": "!('skipped' in request.groups)"}],
        "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": kubeconfig.path()}});
    let config = file(
        &json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration",
        "authorizers": [{"type": "Webhook", "name": "a", "webhook": webhook}, {"type": "RBAC", "name": "b"}]}),
    );

    let server = without_controllers()
        .flag("--authorization-config")
        .flag(config.path())
        .start()
        .await
        .unwrap();

    for (user, groups, code) in [
        ("failing", &["apiserver:administrators"][..], 500),
        ("garbled", &["apiserver:administrators"], 500),
        ("torn", &["apiserver:administrators"], 500),
        ("denied", &["apiserver:administrators", "skipped"], 200),
        ("allowed", &[], 200),
        ("allowed", &[], 200),
    ] {
        assert_eq!(list_as(&server, user, groups).await.0, code, "{user} {groups:?}");
    }
    assert_eq!(reviews(&mock).len(), 5);
}

#[tokio::test]
async fn webhooks_are_added_and_removed_without_a_restart() {
    let (_mock, kubeconfig) = webhook(by_user).await;
    let webhook = json!({"type": "Webhook", "name": "a", "webhook": {"timeout": "20s",
        "subjectAccessReviewVersion": "v1", "failurePolicy": "Deny",
        "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": kubeconfig.path()}}});
    let rbac = json!({"type": "RBAC", "name": "b"});
    let configuration = |authorizers: &[&Value]| json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration", "authorizers": authorizers});
    let config = file(&configuration(&[&rbac]));
    let builder = TestServer::builder().flag("--authorization-config").flag(config.path());
    let server = builder.start().await.unwrap();
    let mut allowed = connect_as(&server, "allowed", &[]).await;
    let mut impersonator = connect_as(&server, "allowed", &[]).await;
    impersonator.headers.push(("impersonate-user", "other"));
    for (authorizers, has_webhook) in [(&[&webhook, &rbac][..], true), (&[&rbac], false)] {
        std::fs::write(&config, configuration(authorizers).to_string()).unwrap();
        let [granted, denied] = if has_webhook { [200, 403] } else { [403, 200] };
        wait_for_code(&mut allowed, CONFIG_MAPS, granted).await;
        assert_eq!(impersonator.get("/api").await.0, granted);
        assert_eq!(list_as(&server, "denied", &["apiserver:administrators"]).await.0, denied);
        let path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
        let (_, review) = allowed.call("POST", path, &json!({"spec": {"namespace": "a"}})).await;
        assert_eq!(review["status"]["incomplete"], has_webhook);
    }
}

#[tokio::test]
async fn a_webhook_and_its_conditions_get_the_selectors_of_requests_and_reviews() {
    let (mock, kubeconfig) = webhook(|spec| {
        let first = &spec["resourceAttributes"]["labelSelector"]["requirements"][0];
        json!({"allowed": first["values"] == json!(["blue"])})
    })
    .await;
    let condition = "request.?resourceAttributes.labelSelector.requirements.orValue([])\
                     .exists(r, r.key == 'app' && r.operator == 'In')";
    let webhook = json!({"timeout": "20s", "subjectAccessReviewVersion": "v1", "failurePolicy": "Deny",
        "matchConditionSubjectAccessReviewVersion": "v1", "matchConditions": [{"expression": condition}],
        "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": kubeconfig.path()}});
    let config = file(
        &json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration",
        "authorizers": [{"type": "RBAC", "name": "a"}, {"type": "Webhook", "name": "b", "webhook": webhook}]}),
    );
    let builder = TestServer::builder().flag("--authorization-config").flag(config.path());
    let server = builder.start().await.unwrap();
    let mut user = connect_as(&server, "alice", &[]).await;
    for (method, query, code, calls) in [
        ("GET", "", 403, 0),
        ("GET", "labelSelector=app%3Dblue,broken+x", 403, 0),
        ("GET", "labelSelector=app%3Dblue", 200, 1),
        // A cached decision holds for an equal selector, and for no other.
        ("GET", "labelSelector=app+in+(blue)", 200, 1),
        ("GET", "labelSelector=app%3Dred", 403, 2),
        ("GET", "labelSelector=app%3Dred&watch=1", 403, 3),
        (
            "DELETE",
            "labelSelector=z,n%3E1,app%3Dblue&fieldSelector=metadata.name!%3Da%5C,b",
            200,
            4,
        ),
    ] {
        let got = user.call(method, &format!("{CONFIG_MAPS}?{query}"), &Value::Null).await.0;
        assert_eq!((got, reviews(&mock).len()), (code, calls), "{method} {query}");
    }
    let labels = json!({"requirements": [{"key": "app", "operator": "In", "values": ["blue"]},
        {"key": "z", "operator": "Exists"}]});
    let not_named = json!({"key": "metadata.name", "operator": "NotIn", "values": ["a,b"]});
    let last_selectors = || {
        let attributes = reviews(&mock).pop().unwrap()["spec"]["resourceAttributes"].take();
        ["version", "labelSelector", "fieldSelector"].map(|name| attributes[name].clone())
    };
    let fields = json!({"requirements": [not_named]});
    assert_eq!(last_selectors(), [json!("v1"), labels.clone(), fields.clone()]);

    let of_two_terms = json!({"key": "a=b,spec.nodeName", "operator": "In", "values": ["n"]});
    for (verb, label_selector, field_selector) in [
        ("list", labels.clone(), json!({"requirements": [not_named, of_two_terms]})),
        (
            "watch",
            json!({"rawSelector": "z,app=blue"}),
            json!({"rawSelector": r"metadata.name!=a\,b"}),
        ),
    ] {
        let review = json!({"spec": {"resourceAttributes": {"verb": verb, "resource": "pods",
            "labelSelector": label_selector, "fieldSelector": field_selector}}});
        let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        assert_eq!(user.call("POST", path, &review).await.1["status"]["allowed"], true);
        assert_eq!(last_selectors(), [json!("*"), labels.clone(), fields.clone()]);
    }
}

#[tokio::test]
async fn an_aggregated_server_is_checked_discovered_and_called() {
    let mock = Mock::start(|seen| match seen.target().trim_start_matches(ROOT) {
        "/openapi/v3" => response("200 OK", r#"{"paths": {"apis/a.example.com/v1": {}}}"#),
        "" => {
            response("200 OK", r#"{"resources": [{"name": "as", "kind": "A", "verbs": ["list"]}]}"#)
        }
        "/moved" => response("302 Found\r\nLocation: /", ""),
        rest => response(
            "200 OK",
            &json!([rest, seen.header("X-Remote-User"), seen.header("Authorization"), seen.body])
                .to_string(),
        ),
    })
    .await;
    let builder = aggregating(TestServer::builder(), &mock).enable_rehearsal();
    let (server, mut admin) = start_from(builder).await;
    let mut user = connect_as(&server, "a", &["apiserver:administrators"]).await;
    user.headers.push(("x-remote-user", "root"));
    wait_for_code(&mut user, ROOT, 200).await;
    wait_for_field(&mut admin, API_SERVICE, "/status/conditions/0/reason", &json!("Passed")).await;

    assert_eq!(
        user.call("POST", &format!("{ROOT}/as?b=c"), &json!(1)).await,
        (200, json!(["/as?b=c", "a", null, "1"]))
    );
    assert_eq!(user.get(&format!("{ROOT}/moved")).await.0, 502);
    assert_eq!(user.get("/apis/example.com/v1.a/as").await.0, 404);
    assert_eq!(connect_as(&server, "b", &[]).await.get(&format!("{ROOT}/as")).await.0, 403);
    let index = user.get("/openapi/v3").await.1;
    let document = index["paths"]["apis/a.example.com/v1"]["serverRelativeURL"].as_str().unwrap();
    assert_eq!(user.get(document).await.1[0], format!("/openapi/v3{ROOT}"));
    assert_eq!(user.get("/apis/a.example.com").await.1["preferredVersion"]["version"], "v1");
    user.headers
        .push(("accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"));
    let groups = user.get("/apis").await.1;
    let group = groups["items"]
        .as_array()
        .unwrap()
        .iter()
        .find(|group| group["metadata"]["name"] == "a.example.com");
    assert_eq!(group.unwrap()["versions"][0]["resources"][0]["resource"], "as");

    let full = json!({"metadata": {"name": "full"}, "spec": {"occupy": {"priorityLevel": "global-default"}}});
    let faults = "/apis/rehearsal.apiserver.test/v1alpha1/faults";
    assert_eq!(admin.call("POST", faults, &full).await.0, 201);
    wait_for_code(&mut user, &format!("{ROOT}/as?timeout=1s"), 429).await;

    admin.call("DELETE", "/api/v1/namespaces/default/services/hook", &Value::Null).await;
    wait_for_code(&mut admin, ROOT, 503).await;
}

#[tokio::test]
async fn an_aggregated_server_gets_the_request_that_was_authorized() {
    let mock = Mock::start(|seen| response("200 OK", &json!([seen.target()]).to_string())).await;
    let (_server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;
    wait_for_code(&mut admin, ROOT, 200).await;
    let (_, seen) = admin.get("/apis%2Fa.example.com/v1/as%2Fb?c=1;watch=1&d=%zz&e=%252F").await;
    assert_eq!(seen[0], format!("{ROOT}/as/b?e=%252F"));
    for rest in ["as/../bs", "as/%2e%2E/bs", "as%2F.%2Fb", "as/..;/bs", "as/a%5C..%5Cb", "as/.."] {
        assert_eq!(admin.get(&format!("{ROOT}/{rest}")).await.0, 400, "{rest}");
    }
    for rest in ["as/a..b", "as/...", "as/%252e%252e"] {
        let path = format!("{ROOT}/{rest}");
        assert_eq!(admin.get(&path).await.1[0], path);
    }
}

#[tokio::test]
async fn an_api_service_takes_its_version_from_a_crd_until_it_is_deleted() {
    let mock = Mock::start(|_| response("200 OK", r#"{"kind": "Remote"}"#)).await;
    let version = |name| json!({"name": name, "served": true, "storage": name == "v1", "schema": {"openAPIV3Schema": {"type": "object"}}});
    let crd = crd_in("a.example.com", "Cluster", "as", "A", &[version("v1"), version("v2")]);
    let (_server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;
    wait_for_code(&mut admin, ROOT, 200).await;
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    assert_eq!(admin.call("POST", crds, &crd).await.0, 201);
    // The order of the versions depends on the priority in this APIService.
    wait_for_code(&mut admin, &API_SERVICE.replace("v1.a.", "v2.a."), 200).await;
    let objects = format!("{ROOT}/as");
    for path in [ROOT, &objects] {
        assert_eq!(admin.get(path).await.1["kind"], "Remote", "{path}");
    }

    admin.call("DELETE", "/api/v1/namespaces/default/services/hook", &Value::Null).await;
    wait_for_code(&mut admin, &objects, 503).await;
    admin
        .headers
        .push(("accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"));
    let versions = async || {
        let groups = admin.get("/apis").await.1;
        let mut groups = groups["items"].as_array().unwrap().iter();
        groups
            .find(|group| group["metadata"]["name"] == "a.example.com")
            .map(|group| group["versions"].clone())
            .unwrap_or_default()
    };
    wait_for("v2 with the CRD's resource, and then v1 without any")
        .until_async(versions, |versions| {
            versions[0]["resources"][0]["resource"] == "as"
                && versions[1]["version"] == "v1"
                && versions[1]["resources"][0].is_null()
        })
        .await;
    admin.headers.pop();

    admin.call("DELETE", API_SERVICE, &Value::Null).await;
    wait_for_code(&mut admin, &objects, 200).await;
    assert_eq!(admin.get(&objects).await.1["kind"], "AList");

    // The server has created an APIService for the CRD, and reverts edits of it as long as it has
    // the label `automanaged=true`.
    wait_for_code(&mut admin, API_SERVICE, 200).await;
    let mut edited = admin.get(API_SERVICE).await.1;
    let own = edited["spec"].clone();
    edited["spec"]["service"] = json!({"namespace": "default", "name": "hook"});
    edited["spec"]["versionPriority"] = json!(101);
    let put = async |admin: &mut Client, edited: &Value| loop {
        let mut edited = edited.clone();
        let live = admin.get(API_SERVICE).await.1;
        edited["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
        match admin.call("PUT", API_SERVICE, &edited).await.0 {
            409 => {}
            code => break assert_eq!(code, 200),
        }
    };
    put(&mut admin, &edited).await;
    wait_for_field(&mut admin, API_SERVICE, "/spec", &own).await;
    wait_for_code(&mut admin, &objects, 200).await;
    edited["metadata"]["labels"].take();
    put(&mut admin, &edited).await;
    wait_for_code(&mut admin, &objects, 503).await;
    wait_for_code(&mut admin, &API_SERVICE.replace("v1.a", "v2.a"), 200).await;
    // Requests are routed by the stored APIService at once. Discovery changes only after a
    // controller has read the APIService.
    wait_for_field(&mut admin, "/apis/a.example.com", "/preferredVersion/version", &json!("v1"))
        .await;
}

#[tokio::test]
async fn the_availability_check_follows_no_redirect() {
    let mock = Mock::start(|_| response("302 Found\r\nLocation: /elsewhere", "")).await;
    let (_server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;
    let condition = async || admin.get(API_SERVICE).await.1["status"]["conditions"][0].clone();
    let failed = wait_for("a failed check")
        .until_async(condition, |condition| condition["reason"] == "FailedDiscoveryCheck")
        .await;
    let message = failed["message"].as_str().unwrap();
    assert!(message.ends_with(": 302"), "{message}");
    assert!(mock.seen.lock().iter().all(|seen| seen.target() != "/elsewhere"));
}

/// An aggregated server that never finishes its response to a path that contains `stalled`.
async fn stalling_mock() -> Mock {
    Mock::start(|seen| {
        if seen.target().contains("stalled") {
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{".to_owned()
        } else {
            response("200 OK", "{}")
        }
    })
    .await
}

#[tokio::test]
async fn a_response_of_an_aggregated_server_that_stalls_ends_at_the_deadline() {
    let mock = stalling_mock().await;
    let (_server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;
    wait_for_code(&mut admin, ROOT, 200).await;
    let response = admin.send("GET", &format!("{ROOT}/as/stalled?timeout=3s"), &Value::Null).await;
    let body =
        tokio::time::timeout(Duration::from_secs(60), http_body_util::BodyExt::collect(response));
    assert!(body.await.unwrap().is_err());
}

#[tokio::test]
async fn a_request_to_an_aggregated_server_keeps_its_seat_while_the_response_is_sent() {
    let mock = stalling_mock().await;
    let (server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;
    wait_for_code(&mut admin, ROOT, 200).await;
    let mut user = connect_as(&server, "a", &["apiserver:administrators"]).await;
    let _unfinished = user.send("GET", &format!("{ROOT}/as/stalled"), &Value::Null).await;

    let metrics = admin.metrics().await;
    let executing = "apiserver_flowcontrol_current_executing_requests\
        {flow_schema=\"global-default\",priority_level=\"global-default\"} 1\n";
    assert!(metrics.contains(executing));
}

#[tokio::test]
async fn the_checks_inside_a_write_ask_the_webhook() {
    const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles";
    const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases/a";
    // A user may do the verbs that are among the user's groups.
    let (_mock, kubeconfig) = webhook(|spec| {
        let verb = &spec["resourceAttributes"]["verb"];
        match verb.as_str() {
            Some("fail") => Value::Null,
            _ => json!({"allowed": spec["group"].as_array().unwrap().contains(verb)}),
        }
    })
    .await;

    let check = |verb| format!("authorizer.requestResource.check('{verb}')");
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]});
    let group = "admissionregistration.k8s.io/v1";
    let policy = json!({"apiVersion": group, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "a"},
        "spec": {"matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": format!("{}.allowed() && {}.errored()", check("use"), check("fail"))}]}});
    let binding = json!({"apiVersion": group, "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "a"},
        "spec": {"policyName": "a", "validationActions": ["Deny"]}});

    let builder =
        TestServer::builder().manifest_text(policy.to_string()).manifest_text(binding.to_string());
    let builder =
        builder.flags(["--authorization-mode=RBAC,Webhook", "--authorization-webhook-config-file"]);
    let server = builder.flag(kubeconfig.path()).start().await.unwrap();

    let plain = named("a");
    let role = json!({"metadata": {"name": "a"}, "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]});
    for (method, path, object, verbs, code) in [
        ("POST", ROLES, &role, &["create"][..], 403),
        ("POST", ROLES, &role, &["create", "escalate"], 201),
        ("PUT", LEASE, &plain, &["update"], 403),
        ("PUT", LEASE, &plain, &["update", "create"], 201),
        ("POST", CONFIG_MAPS, &plain, &["create"], 422),
        ("POST", CONFIG_MAPS, &plain, &["create", "use"], 201),
    ] {
        let mut client = connect_as(&server, "a", verbs).await;
        let (found, body) = client.call(method, path, object).await;
        assert_eq!(found, code, "{path} {verbs:?}: {body}");
    }
}

#[tokio::test]
async fn a_password_in_the_url_of_a_webhook_is_sent_as_basic_authentication() {
    let (mock, kubeconfig) = webhook(by_user).await;
    let text = std::fs::read_to_string(&kubeconfig).unwrap();
    std::fs::write(&kubeconfig, text.replace("https://", "https://a:se%63ret@")).unwrap();
    let builder = TestServer::builder()
        .flags(["--authorization-mode=Webhook", "--authorization-webhook-config-file"]);
    let server = builder.flag(kubeconfig.path()).start().await.unwrap();
    assert_eq!(list_as(&server, "allowed", &[]).await.0, 200);
    assert_eq!(mock.seen.lock()[0].header("Authorization"), Some("Basic YTpzZWNyZXQ="));
    assert_eq!(mock.seen.lock()[0].header("Host"), Some(&*format!("127.0.0.1:{}", mock.port)));
}

#[tokio::test]
async fn a_loaded_api_service_keeps_its_version_beside_a_loaded_crd() {
    let mock = Mock::start(|_| response("200 OK", r#"{"kind": "Remote"}"#)).await;
    let crd = "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: as.a.example.com},
        spec: {group: a.example.com, scope: Cluster, names: {plural: as, kind: A},
        versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}";
    let object = "{apiVersion: a.example.com/v1, kind: A, metadata: {name: a}}";
    let (_server, mut admin) = start_from(
        aggregating(TestServer::builder().manifest_text(crd), &mock).manifest_text(object),
    )
    .await;
    let (_, stored) = admin.get(API_SERVICE).await;
    assert_eq!(stored["spec"]["service"]["name"], "hook");
    assert_eq!(stored["metadata"]["labels"]["kube-aggregator.kubernetes.io/automanaged"], "false");
}
