//! Audit events and metrics say what happened to a request. The expected values are those of
//! kube-apiserver 1.34.3, unless a test names another version.

use std::pin::pin;
use std::time::Duration;

use apiserver::TestServer;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eventually::wait_for;
use https::testing::{Mock, response};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::net::{TcpListener, TcpStream};

use crate::support::{
    ADMISSION, CONFIG_MAPS, Client, FLOW_CONTROL, admission_review, client_config, connect_as,
    file, flag, kubeconfig_for, named, request_of, start, wait_for_code, webhook_entry,
};

const MUTATION: &str = "mutation.webhook.admission.k8s.io/round_0_index_0";
const PATCH: &str = "patch.webhook.admission.k8s.io/round_0_index_0";

/// A webhook that accepts connections and never responds.
struct SilentWebhook(TcpListener);

impl SilentWebhook {
    async fn start() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn url(&self) -> String {
        format!("https://{}/", self.0.local_addr().unwrap())
    }

    async fn called(&self) -> TcpStream {
        self.0.accept().await.unwrap().0
    }

    fn kubeconfig(&self) -> NamedTempFile {
        let ca = STANDARD.encode(rcgen::generate_simple_self_signed([]).unwrap().cert.pem());
        let cluster = json!({"server": self.url(), "certificate-authority-data": ca});
        file(&kubeconfig_for(&cluster, &json!({"token": "a"})))
    }
}

/// Sends a request, and disconnects once `reached` is ready.
async fn leave<T>(
    mut client: Client,
    method: &str,
    path: &str,
    reached: impl Future<Output = T>,
) -> T {
    let body = if method == "POST" { named("a") } else { Value::Null };
    tokio::select! {
        response = client.call(method, path, &body) => panic!("{response:?}"),
        reached = reached => reached,
    }
}

fn rule(resource: &str) -> Value {
    json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]})
}

fn webhook(resource: &str, client_config: &Value, failure_policy: &str) -> Value {
    json!({"metadata": {"name": resource}, "webhooks": [webhook_entry(json!({"name": format!("{resource}.example.com"),
        "clientConfig": client_config, "rules": [rule(resource)], "failurePolicy": failure_policy,
        "timeoutSeconds": 30}))]})
}

struct AuditedServer {
    server: TestServer,
    admin: Client,
    log: NamedTempFile,
}

impl AuditedServer {
    async fn start(level: &str, flags: &[&str]) -> Self {
        let policy = file(
            &json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": level}]}),
        );
        let log = NamedTempFile::new().unwrap();
        let policy_flag = flag("audit-policy-file", &policy);
        let log_flag = flag("audit-log-path", &log);
        let (server, admin) = start(&[&[&*policy_flag, &*log_flag], flags].concat()).await;
        Self { server, admin, log }
    }

    /// A client in these groups whose requests have this audit ID.
    async fn client(&self, id: &'static str, groups: &[&str]) -> Client {
        let mut client = connect_as(&self.server, "carol", groups).await;
        client.headers.push(("audit-id", id));
        client
    }

    async fn master(&self, id: &'static str) -> Client {
        self.client(id, &["system:masters"]).await
    }

    async fn event(&self, id: &str, stage: &str) -> Value {
        let read = async || {
            let text = std::fs::read_to_string(&self.log).unwrap();
            let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            Vec::from_iter(events.filter(|event| event["auditID"] == id))
        };
        let is_wanted = |event: &Value| event["stage"] == stage;
        let events = wait_for(&format!("the stage {stage} of {id}"))
            .until_async(read, |events| events.iter().any(is_wanted))
            .await;
        events.into_iter().rfind(is_wanted).unwrap()
    }

    async fn last(&self, id: &str) -> Value {
        self.event(id, "ResponseComplete").await
    }

    /// Creates webhook configurations or policies, and waits until they are in force.
    async fn configure(&mut self, objects: &[(&str, Value)]) {
        let closed = json!({"service": {"namespace": "default", "name": "missing"}});
        let last = ("validatingwebhookconfigurations", webhook("secrets", &closed, "Fail"));
        for (plural, object) in objects.iter().chain([&last]) {
            self.admin.create(&format!("{ADMISSION}/{plural}"), object).await;
        }
        let path = "/api/v1/namespaces/default/secrets?dryRun=All";
        let create = async || self.admin.call("POST", path, &named("a")).await;
        wait_for("the last webhook to be called")
            .until_async(create, |(code, _)| *code == 500)
            .await;
    }

    async fn metric(&mut self, name: &str, parts: &[&str]) -> f64 {
        self.admin.metric(&format!("apiserver_{name}"), parts).await
    }
}

/// Starts a webhook whose response depends on the object's name. Also returns its `clientConfig`.
async fn by_name() -> (Mock, Value) {
    let mock = Mock::start(|seen| {
        let request = request_of(&seen.body);
        let mut answer = json!({"uid": request["uid"], "allowed": request["name"] != "denied"});
        let patch = match request["name"].as_str().unwrap() {
            "missing" => return response("404 Not Found", ""),
            "teapot" => {
                return response("500 Oh", r#"{"kind":"Status","status":"Failure","code":418}"#);
            }
            "patched" => Some(r#"[{"value": {"a": "b"}, "path": "/data", "op": "add"}]"#),
            "unpatchable" => Some(r#"[{"op": "remove", "path": "/nope"}]"#),
            "garbled" => Some("{"),
            _ => None,
        };

        if let Some(patch) = patch {
            answer["patch"] = json!(STANDARD.encode(patch));
            answer["patchType"] = json!("JSONPatch");
        }
        let review = admission_review(&answer);
        response("200 OK", &review.to_string())
    })
    .await;

    let config = client_config(&mock);
    (mock, config)
}

fn mutation(has_mutated: bool) -> String {
    format!(
        r#"{{"configuration":"configmaps","webhook":"configmaps.example.com","mutated":{has_mutated}}}"#
    )
}

#[tokio::test]
async fn a_mutating_webhook_is_named_and_counted_however_its_call_ends() {
    let (_mock, config) = by_name().await;
    let mut audited = AuditedServer::start("Metadata", &[]).await;
    audited
        .configure(&[("mutatingwebhookconfigurations", webhook("configmaps", &config, "Fail"))])
        .await;

    let hook = r#"name="configmaps.example.com""#;
    for (name, code, counted_as, error_type) in [
        ("patched", 201, 200, ""),
        ("denied", 400, 400, "no_error"),
        ("missing", 500, 404, "calling_webhook_error"),
        ("teapot", 500, 418, "calling_webhook_error"),
        ("garbled", 500, 503, "calling_webhook_error"),
        ("unpatchable", 500, 0, "apiserver_internal_error"),
    ] {
        assert_eq!(
            audited.master(name).await.call("POST", CONFIG_MAPS, &named(name)).await.0,
            code,
            "{name}"
        );

        let annotations = audited.last(name).await["annotations"].take();
        assert_eq!(annotations[MUTATION], mutation(code == 201), "{name}");
        assert_eq!(annotations[PATCH], Value::Null, "{name}");

        let labels = format!(
            r#"{{code="{counted_as}",{hook},operation="CREATE",rejected="{}",type="admit"}}"#,
            code != 201
        );
        assert_eq!(
            audited.metric("admission_webhook_request_total", &[&labels]).await,
            1.0,
            "{name}"
        );
        let labels = format!(
            r#"{{error_type="{error_type}",{hook},operation="CREATE",rejection_code="{counted_as}",type="admit"}}"#
        );
        assert_eq!(
            audited.metric("admission_webhook_rejection_count", &[&labels]).await,
            f64::from(code != 201),
            "{name}"
        );
    }

    let rejected = r#"operation="CREATE",rejected="true",type="admit""#;
    for (name, of) in
        [("webhook", hook), ("controller", r#"name="MutatingAdmissionWebhook""#), ("step", "")]
    {
        let name = format!("admission_{name}_admission_duration_seconds_count");
        assert_eq!(audited.metric(&name, &[of, rejected]).await, 5.0, "{name}");
    }
}

#[tokio::test]
async fn a_patch_is_logged_from_level_request_on() {
    let (_mock, config) = by_name().await;
    let mut audited = AuditedServer::start("Request", &[]).await;
    audited
        .configure(&[("mutatingwebhookconfigurations", webhook("configmaps", &config, "Fail"))])
        .await;
    audited.master("a").await.call("POST", CONFIG_MAPS, &named("patched")).await;
    assert_eq!(
        audited.last("a").await["annotations"][PATCH],
        r#"{"configuration":"configmaps","webhook":"configmaps.example.com","patch":[{"op":"add","path":"/data","value":{"a":"b"}}],"patchType":"JSONPatch"}"#
    );
}

#[tokio::test]
async fn a_slow_webhook_that_fails_open_is_named_and_is_outside_the_sli() {
    const SLOW: Duration = Duration::from_millis(600);
    for (kind, prefix, label) in
        [("mutating", "mutation", "admit"), ("validating", "validating", "validating")]
    {
        let silent = SilentWebhook::start().await;
        let mut audited = AuditedServer::start("Metadata", &[]).await;
        let configuration = webhook("configmaps", &json!({"url": silent.url()}), "Ignore");
        audited.configure(&[(&format!("{kind}webhookconfigurations"), configuration)]).await;

        let mut client = audited.master("a").await;
        let object = named("a");
        let fail = async {
            let _call = silent.called().await;
            drop(silent);
            // The webhook stays slow for this long, which the audit event must report.
            tokio::time::sleep(SLOW).await;
        };
        assert_eq!(tokio::join!(client.call("POST", CONFIG_MAPS, &object), fail).0.0, 201);

        let annotations = audited.last("a").await["annotations"].take();
        let key = format!("failed-open.{prefix}.webhook.admission.k8s.io/round_0_index_0");
        assert_eq!(annotations[key], "configmaps.example.com");
        for part in ["total", "etcd", &format!("{kind}-webhook")] {
            assert!(
                annotations[format!("apiserver.latency.k8s.io/{part}")].is_string(),
                "{annotations}"
            );
        }

        let labels = format!(r#"{{name="configmaps.example.com",type="{label}"}}"#);
        assert_eq!(audited.metric("admission_webhook_fail_open_count", &[&labels]).await, 1.0);
        let labels = [r#"resource="configmaps""#, r#"verb="POST""#];
        let whole = audited.metric("request_duration_seconds_sum", &labels).await;
        let sli = audited.metric("request_sli_duration_seconds_sum", &labels).await;
        assert!(sli > 0.0 && whole - sli >= SLOW.as_secs_f64(), "{whole} {sli}");
    }
}

#[tokio::test]
async fn a_write_that_ends_in_a_webhook_has_timed_out() {
    let message = |cause| {
        format!("Timeout: request did not complete within requested timeout - context {cause}")
    };
    let failed_open = format!("failed-open.{MUTATION}");
    let silent = SilentWebhook::start().await;
    let mut audited = AuditedServer::start("Metadata", &[]).await;
    let configuration = webhook("configmaps", &json!({"url": silent.url()}), "Ignore");
    audited.configure(&[("mutatingwebhookconfigurations", configuration)]).await;

    let _call = leave(audited.master("left").await, "POST", CONFIG_MAPS, silent.called()).await;
    let event = audited.last("left").await;
    assert_eq!(event["responseStatus"]["code"], 504);
    assert_eq!(event["responseStatus"]["message"], message("canceled"));
    assert_eq!(event["annotations"][MUTATION], mutation(false));
    assert_eq!(event["annotations"][&failed_open], Value::Null);
    assert_eq!(audited.metric("request_total", &[r#"code="504""#, r#"verb="POST""#]).await, 1.0);

    // On a busy machine, a short deadline can pass before the webhook is called. So each attempt
    // doubles the timeout.
    let mut milliseconds = 50;
    let time_out = async || {
        milliseconds *= 2;
        let path = format!("{CONFIG_MAPS}?timeout={milliseconds}ms");
        assert_eq!(audited.master("late").await.call("POST", &path, &named("a")).await.0, 504);
        audited.last("late").await
    };
    let event = wait_for("a timeout during the call")
        .until_async(time_out, |event| event["annotations"][MUTATION].is_string())
        .await;
    assert_eq!(event["responseStatus"]["message"], message("deadline exceeded"));
    assert_eq!(event["annotations"][&failed_open], "configmaps.example.com");

    let path = format!("{CONFIG_MAPS}?timeout=1ns");
    assert_eq!(audited.master("expired").await.get(&path).await.0, 504);
    let event = audited.last("expired").await;
    assert_eq!(
        (&event["user"]["username"], &event["responseStatus"]["code"]),
        (&json!("carol"), &json!(504))
    );
}

#[tokio::test]
async fn an_expired_deadline_does_not_hide_wrong_credentials() {
    let audited = AuditedServer::start("Metadata", &[]).await;
    let mut client = audited.client("a", &[]).await;
    client.token = Some("wrong".to_owned());
    assert_eq!(client.get(&format!("{CONFIG_MAPS}?timeout=1ns")).await.0, 504);
    assert_eq!(audited.event("a", "ResponseStarted").await["responseStatus"]["code"], 401);
}

#[tokio::test]
async fn a_watch_whose_client_leaves_before_it_starts_has_not_failed() {
    let mut audited = AuditedServer::start("Metadata", &[]).await;
    let mut client = audited.master("a").await;
    // The watch waits for a revision that never comes.
    let path = format!(
        "{CONFIG_MAPS}?watch=1&sendInitialEvents=true&allowWatchBookmarks=true\
         &resourceVersionMatch=NotOlderThan&resourceVersion=99999999"
    );
    let watches =
        async || audited.metric("longrunning_requests", &[r#"resource="configmaps""#]).await;
    let is_waiting = wait_for("the watch").until_async(watches, |count| *count > 0.0);
    tokio::select! {
        _ = client.get(&path) => {}
        _ = is_waiting => {}
    }
    drop(client);
    assert_eq!(audited.last("a").await["responseStatus"], json!({"metadata": {}, "code": 200}));
}

#[tokio::test]
async fn a_request_without_a_deadline_is_never_counted_as_terminated() {
    let silent = SilentWebhook::start().await;
    let mut audited = AuditedServer::start("Metadata", &[]).await;
    let mut configuration = webhook("pods", &json!({"url": silent.url()}), "Fail");
    let rule = &mut configuration["webhooks"][0]["rules"][0];
    (rule["operations"], rule["resources"]) = (json!(["CONNECT"]), json!(["pods/exec"]));
    audited.configure(&[("validatingwebhookconfigurations", configuration)]).await;
    let path = "/api/v1/namespaces/default/pods/a/exec?command=a&stdout=1";
    let _call = leave(audited.master("a").await, "GET", path, silent.called()).await;
    audited.last("a").await;
    let exec = [r#"subresource="exec""#];
    assert_eq!(audited.metric("request_total", &exec).await, 1.0);
    assert_eq!(audited.metric("request_terminations_total", &exec).await, 0.0);
}

#[tokio::test]
async fn a_request_whose_client_leaves_fails_in_the_filter_that_it_waited_for() {
    let tokens = SilentWebhook::start().await;
    let access = SilentWebhook::start().await;
    let files = [tokens.kubeconfig(), access.kubeconfig()];
    let flags = [
        "--authorization-mode=RBAC,Webhook",
        &flag("authentication-token-webhook-config-file", &files[0]),
        &flag("authorization-webhook-config-file", &files[1]),
    ];
    let audited = AuditedServer::start("Metadata", &flags).await;

    let mut client = audited.client("authentication", &[]).await;
    client.token = Some("unknown".to_owned());
    let _call = leave(client, "GET", CONFIG_MAPS, tokens.called()).await;
    assert_eq!(
        audited.event("authentication", "ResponseStarted").await["responseStatus"]["code"],
        401
    );

    let mut client = audited.client("impersonation", &[]).await;
    client.headers.push(("impersonate-user", "dave"));
    let _call = leave(client, "GET", CONFIG_MAPS, access.called()).await;
    assert_eq!(audited.last("impersonation").await["responseStatus"]["code"], 403);

    let client = audited.client("authorization", &[]).await;
    let _call = leave(client, "GET", CONFIG_MAPS, access.called()).await;
    let event = audited.last("authorization").await;
    assert_eq!(event["responseStatus"]["code"], 500);
    assert_eq!(event["annotations"]["authorization.k8s.io/reason"], "internal error");
}

#[tokio::test]
async fn a_request_whose_client_leaves_its_queue_is_rejected() {
    let silent = SilentWebhook::start().await;
    let flags = [
        "--max-requests-inflight=1",
        "--max-mutating-requests-inflight=1",
        "--request-timeout=10m",
    ];
    let mut audited = AuditedServer::start("Metadata", &flags).await;
    let configuration = webhook("configmaps", &json!({"url": silent.url()}), "Fail");
    audited.configure(&[("validatingwebhookconfigurations", configuration)]).await;
    let queue = json!({"type": "Queue", "queuing": {"queues": 1, "handSize": 1}});
    let limited =
        json!({"nominalConcurrencyShares": 1, "borrowingLimitPercent": 0, "limitResponse": queue});
    let level =
        json!({"metadata": {"name": "few"}, "spec": {"type": "Limited", "limited": limited}});
    audited.admin.create(&format!("{FLOW_CONTROL}/prioritylevelconfigurations"), &level).await;
    let rule = json!({"subjects": [{"kind": "User", "user": {"name": "carol"}}],
        "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"]}]});
    let schema = json!({"metadata": {"name": "few"}, "spec": {"priorityLevelConfiguration": {"name": "few"},
        "matchingPrecedence": 500, "rules": [rule]}});
    audited.admin.create(&format!("{FLOW_CONTROL}/flowschemas"), &schema).await;
    let few = [r#"flow_schema="few""#];
    let administrators = ["apiserver:administrators"];
    let dispatched = async || {
        audited.client("a", &administrators).await.get(CONFIG_MAPS).await;
        audited.metric("flowcontrol_dispatched_requests_total", &few).await
    };
    wait_for("the FlowSchema to match").until_async(dispatched, |count| *count > 0.0).await;

    let holder = audited.client("a", &administrators).await;
    let queued = audited.client("queued", &[]).await;
    let wait = pin!(async {
        let _call = silent.called().await;
        let waiting = async || audited.metric("flowcontrol_current_inqueue_requests", &few).await;
        let is_queued = wait_for("a queued request").until_async(waiting, |count| *count > 0.0);
        leave(queued, "GET", CONFIG_MAPS, is_queued).await;
        audited.last("queued").await
    });
    let event = leave(holder, "POST", CONFIG_MAPS, wait).await;
    assert_eq!(event["responseStatus"], json!({"metadata": {}, "code": 429}));
}

#[tokio::test]
async fn a_request_whose_client_leaves_before_an_aggregated_server_responds_is_unavailable() {
    const ROOT: &str = "/apis/a.example.com/v1";
    let mock = Mock::start(|seen| {
        if seen.target().ends_with("/slow") {
            // The response's headers never end.
            "HTTP/1.1 200 OK\r\n".to_owned()
        } else {
            response("200 OK", "{}")
        }
    })
    .await;

    let mut audited = AuditedServer::start("Metadata", &[]).await;
    let service = json!({"metadata": {"name": "hook"}, "spec": {"type": "ExternalName", "externalName": "localhost"}});
    audited.admin.create("/api/v1/namespaces/default/services", &service).await;
    let spec = json!({"group": "a.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
        "insecureSkipTLSVerify": true, "service": {"namespace": "default", "name": "hook", "port": mock.port}});
    let api_service = json!({"metadata": {"name": "v1.a.example.com"}, "spec": spec});
    audited.admin.create("/apis/apiregistration.k8s.io/v1/apiservices", &api_service).await;
    wait_for_code(&mut audited.admin, &format!("{ROOT}/things"), 200).await;

    let is_reached = wait_for("the request to reach the mock").until_async(
        async || mock.seen.lock().clone(),
        |seen| seen.iter().any(|request| request.target().ends_with("/slow")),
    );
    leave(audited.master("a").await, "GET", &format!("{ROOT}/slow"), is_reached).await;
    assert_eq!(audited.last("a").await["responseStatus"]["code"], 503);
}

fn policy(name: &str, actions: &[&str], spec: &Value) -> [(&'static str, Value); 2] {
    let mut spec = spec.clone();
    spec["matchConstraints"] = json!({"resourceRules": [rule("configmaps")]});
    let binding = json!({"policyName": name, "validationActions": actions});
    [
        ("validatingadmissionpolicies", json!({"metadata": {"name": name}, "spec": spec})),
        (
            "validatingadmissionpolicybindings",
            json!({"metadata": {"name": "b-".to_owned() + name}, "spec": binding}),
        ),
    ]
}

#[tokio::test]
async fn validations_that_do_not_pass_are_counted_and_logged_by_release() {
    let validations =
        json!([{"expression": "true"}, {"expression": "false"}, {"expression": "1 > 2"}]);
    let broken = json!({"failurePolicy": "Ignore", "validations": [{"expression": "object.data.nope == 'a'"}]});
    let policies = [
        policy("denies", &["Deny", "Audit"], &json!({"validations": validations})),
        policy("warns", &["Warn"], &json!({"validations": [{"expression": "false"}]})),
        policy("ignored", &["Deny"], &broken),
    ];

    for (release, logged) in [("--emulated-version=1.36", 1), ("--emulated-version=1.37", 2)] {
        let mut audited = AuditedServer::start("Metadata", &[release]).await;
        audited.configure(policies.as_flattened()).await;

        assert_eq!(audited.master("a").await.call("POST", CONFIG_MAPS, &named("a")).await.0, 422);
        let failures = audited.last("a").await["annotations"]["validation.policy.admission.k8s.io/validation_failure"].take();
        assert_eq!(
            serde_json::from_str::<Vec<Value>>(failures.as_str().unwrap()).unwrap().len(),
            logged
        );

        for name in ["total", "duration_seconds_count"] {
            let name = format!("validating_admission_policy_check_{name}");
            assert_eq!(audited.metric(&name, &[]).await, 6.0);
            for (policy, action, count) in [
                ("denies", "deny", 2.0),
                ("denies", "audit", 2.0),
                ("warns", "warn", 1.0),
                ("ignored", "allow", 1.0),
            ] {
                let labels = format!(
                    r#"{{enforcement_action="{action}",error_type="invalid_error",policy="{policy}",policy_binding="b-{policy}"}}"#
                );
                assert_eq!(audited.metric(&name, &[&labels]).await, count, "{labels}");
            }
        }
    }
}

#[tokio::test]
async fn each_mutation_of_a_policy_is_counted() {
    let patch = |patch: &str| json!({"patchType": "JSONPatch", "jsonPatch": {"expression": format!("[JSONPatch{{{patch}}}]")}});
    let mutations = [
        patch("op: 'add', path: '/immutable', value: true"),
        patch("op: 'remove', path: object.data.nope"),
    ];
    let spec = json!({"matchConstraints": {"resourceRules": [rule("configmaps")]}, "mutations": mutations,
        "failurePolicy": "Ignore", "reinvocationPolicy": "Never"});
    let objects = [
        ("mutatingadmissionpolicies", json!({"metadata": {"name": "a"}, "spec": spec})),
        (
            "mutatingadmissionpolicybindings",
            json!({"metadata": {"name": "b"}, "spec": {"policyName": "a"}}),
        ),
    ];

    let mut audited = AuditedServer::start("None", &[]).await;
    audited.configure(&objects).await;
    audited.admin.create(CONFIG_MAPS, &named("a")).await;

    for error_type in ["no_error", "invalid_error"] {
        let labels = format!(r#"{{error_type="{error_type}",policy="a",policy_binding="b"}}"#);
        assert_eq!(
            audited.metric("mutating_admission_policy_check_total", &[&labels]).await,
            1.0,
            "{labels}"
        );
    }
}

#[tokio::test]
async fn built_in_plugins_count_their_rejections() {
    let mut audited = AuditedServer::start("None", &[]).await;
    let quota = json!({"metadata": {"name": "a"}, "spec": {"hard": {"configmaps": "0"}}});
    audited.admin.create("/api/v1/namespaces/default/resourcequotas", &quota).await;
    let object = json!({"metadata": {"generateName": "a"}});
    let create = async || audited.admin.call("POST", CONFIG_MAPS, &object).await;
    wait_for("the quota to reject").until_async(create, |(code, _)| *code == 403).await;
    assert_eq!(
        audited.admin.call("DELETE", "/api/v1/namespaces/default", &Value::Null).await.0,
        403
    );
    for (plugin, operation, kind) in
        [("ResourceQuota", "CREATE", "validate"), ("NamespaceLifecycle", "DELETE", "admit")]
    {
        let labels = format!(r#"operation="{operation}",rejected="true",type="{kind}""#);
        let of_plugin = audited
            .metric("admission_controller_admission_duration_seconds_count", &[plugin, &labels])
            .await;
        let of_step =
            audited.metric("admission_step_admission_duration_seconds_count", &[&labels]).await;
        // The server's own attempt to publish its CA may also have met the quota.
        assert!(of_plugin >= 1.0 && of_step >= of_plugin, "{plugin}: {of_plugin} {of_step}");
    }
}
