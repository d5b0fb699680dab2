//! A server without controllers, so that only the test's requests change objects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use e2e::case::{Body, Call};
use e2e::client::Client;
use serde_json::{Value, json};

use super::fixtures::{self, COLLECTIONS, Fixture, NAMESPACE, WIDGETS};
use crate::support::{
    ADMISSION, CRDS, NAMESPACES, POLICIES, Requests as _, Running, SECRETS, Webhook,
    admission_review, json_call, named, webhook_entry,
};

/// Users in `system:masters` whose requests admission refuses, each with the expected status code.
pub(super) const REFUSED_USERS: [(&str, u16); 4] = [
    ("denied-by-mutating-webhook", 418),
    ("denied-by-validating-webhook", 418),
    ("failed-by-validating-webhook", 500),
    ("denied-by-policy", 403),
];
/// The webhook denies this user's requests only for objects that are named `b` or have a
/// `deletionTimestamp`.
pub(super) const PARTLY_DENIED_USER: &str = "partly-denied-by-validating-webhook";

pub(super) struct Cluster {
    server: Running,
    client: Client,
    _webhook: Webhook,
    namespace_count: u32,
    /// The store's revision when `objects` was read. The keys of `objects` are `resource/name`.
    revision: Value,
    objects: BTreeMap<String, Value>,
}

pub(super) struct RequestOutcome {
    pub(super) status: u16,
    message: Value,
    /// The objects in `COLLECTIONS` that were created, updated or deleted, as `resource/name`. Any
    /// other unexpected write shows as "the store's revision" if none of them has changed.
    pub(super) changes: Vec<String>,
}

impl fmt::Display for RequestOutcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "got {} and changed {:?} ({})", self.status, self.changes, self.message)
    }
}

impl Cluster {
    pub(super) fn start() -> Self {
        let server =
            Running::with(&["--controllers=", "--disable-admission-plugins=ServiceAccount"]);
        let webhook = Webhook::start(server.folder(), |review| Some(decide(&review["request"])));
        server.create(CRDS, fixtures::definition("widgets", "Widget"));
        configure_admission(&server, &webhook);

        server.until(&format!("{CRDS}/widgets.example.com"), |_, crd| {
            let mut conditions = crd["status"]["conditions"].as_array().into_iter().flatten();
            conditions.any(|condition| {
                condition["type"] == "Established" && condition["status"] == "True"
            })
        });
        server.wait_for_status(&WIDGETS.replace(NAMESPACE, "default"), 200);

        Self {
            client: Client::connect(server.target()).unwrap(),
            server,
            _webhook: webhook,
            namespace_count: 0,
            revision: Value::Null,
            objects: BTreeMap::new(),
        }
    }

    /// Creates a new namespace with `fixtures`, which the following requests use.
    pub(super) fn prepare(&mut self, fixtures: &[Fixture]) {
        self.namespace_count += 1;
        let namespace = json_call("POST", NAMESPACES, named(NAMESPACE));
        let calls = fixtures.iter().flat_map(|fixture| fixture.calls());
        for call in [namespace].into_iter().chain(calls) {
            let (status, response) = self.send(&call);
            assert!(status < 300, "{} {}: {response}", call.method, call.path);
        }

        self.revision = self.read_revision();
        self.objects = self.read_objects();
    }

    /// Sends `call`, and checks that it gets `status` and changes exactly the objects in `changes`.
    pub(super) fn check(
        &mut self,
        call: &Call,
        status: u16,
        changes: &[&str],
    ) -> Result<(), String> {
        let outcome = self.observe(call);
        if outcome.status == status && outcome.changes == changes {
            return Ok(());
        }
        Err(format!("expected {status} and {changes:?}, but {outcome}"))
    }

    pub(super) fn observe(&mut self, call: &Call) -> RequestOutcome {
        let (status, response) = self.send(call);
        let mut outcome =
            RequestOutcome { status, message: response["message"].clone(), changes: Vec::new() };
        let revision = self.read_revision();
        if revision == self.revision {
            return outcome;
        }

        let objects = self.read_objects();
        let keys: BTreeSet<_> = objects.keys().chain(self.objects.keys()).collect();
        let changed = keys.into_iter().filter(|key| objects.get(*key) != self.objects.get(*key));
        outcome.changes.extend(changed.cloned());

        // Kubernetes allocates a Service's address early and releases it after a refusal, so the
        // revision may advance although no object has changed.
        let may_undo = call.path.contains("/services") && !call.path.contains("dryRun");
        if outcome.changes.is_empty() && !may_undo {
            outcome.changes.push("the store's revision".to_owned());
        }

        self.revision = revision;
        self.objects = objects;
        outcome
    }

    fn send(&mut self, call: &Call) -> (u16, Value) {
        let namespace = format!("row-{}", self.namespace_count);
        let mut call = call.clone();
        call.path = call.path.replace(NAMESPACE, &namespace);
        if let Body::Json(body) = &mut call.body {
            *body = body.to_string().replace(NAMESPACE, &namespace).parse().unwrap();
        }

        let response = self.client.call(&call).unwrap();
        if response.head.header("Connection") == Some("close") {
            self.client = Client::connect(self.server.target()).unwrap();
        }
        (response.head.status, String::from_utf8_lossy(&response.body).parse().unwrap_or_default())
    }

    /// A consistent list has the revision of the last write to any resource.
    fn read_revision(&mut self) -> Value {
        self.send(&Call::of("GET", SECRETS)).1["metadata"]["resourceVersion"].take()
    }

    fn read_objects(&mut self) -> BTreeMap<String, Value> {
        let mut objects = BTreeMap::new();
        for path in COLLECTIONS {
            let resource = path.split('?').next().unwrap().rsplit('/').next().unwrap();
            let (_, mut list) = self.send(&Call::of("GET", path));
            for object in list["items"].as_array_mut().into_iter().flatten() {
                let key = format!("{resource}/{}", object["metadata"]["name"].as_str().unwrap());
                objects.insert(key, object.take());
            }
        }
        objects
    }
}

pub(super) fn as_administrator(user: &str, call: Call) -> Call {
    call.with_header("Impersonate-User", user).with_header("Impersonate-Group", "system:masters")
}

fn decide(request: &Value) -> Value {
    let user = request["userInfo"]["username"].as_str().unwrap();
    if user.starts_with("failed") {
        return json!("no review");
    }
    let old = &request["oldObject"]["metadata"];
    let allowed =
        user == PARTLY_DENIED_USER && old["name"] != "b" && old["deletionTimestamp"].is_null();
    admission_review(
        &json!({ "uid": request["uid"], "allowed": allowed, "status": { "code": 418 } }),
    )
}

fn configure_admission(server: &Running, webhook: &Webhook) {
    let rules = json!([{ "operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"] }]);
    for phase in ["mutating", "validating"] {
        let condition = format!("request.userInfo.username.endsWith('{phase}-webhook')");
        let entry = webhook_entry(json!({
            "clientConfig": webhook.client_config("/"),
            "rules": rules,
            "matchConditions": [{ "name": "user", "expression": condition }],
            "timeoutSeconds": 30,
        }));
        let configuration = json!({ "metadata": { "name": "a" }, "webhooks": [entry] });
        server.create(&format!("{ADMISSION}/{phase}webhookconfigurations"), configuration);
    }

    let validation = json!({ "expression": "request.userInfo.username != 'denied-by-policy'", "reason": "Forbidden" });
    let spec =
        json!({ "matchConstraints": { "resourceRules": rules }, "validations": [validation] });
    server.create(POLICIES, json!({ "metadata": { "name": "a" }, "spec": spec }));
    let binding = json!({ "metadata": { "name": "a" }, "spec": { "policyName": "a", "validationActions": ["Deny"] } });
    server.create(&format!("{ADMISSION}/validatingadmissionpolicybindings"), binding);
}
