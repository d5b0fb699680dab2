//! A server on which tests can pause requests while they hold seats, and inspect the APF state.

use std::cell::Cell;
use std::collections::BTreeMap;

use e2e::case::Call;
use e2e::server::{Backend, Server};
use eventually::wait_for;
use serde_json::{Value, json};

use super::clients::{Protocol, SentRequest};
use super::mock::{ADMIT, AGGREGATED, AUTHORIZE, ExpectedCall, MockCall, MockServer};
use super::table::{assert_becomes, wait_briefly_for};
use crate::support::{
    API_SERVICES, FLOW_SCHEMAS, LEVELS, Requests, Running, SERVICES, WEBHOOKS, kubeconfig_for,
    launch, webhook_entry, with_flags,
};

/// The collection for large objects. The server creates no PodTemplates itself.
pub(super) const TEMPLATES: &str = "/api/v1/namespaces/default/podtemplates";
/// With its metadata, a template of this size is just under three seats, at 100,000 bytes per seat.
pub(super) const TEMPLATE_BYTES: usize = 296_000;
/// This many templates cost over 100 seats, and do not fit into a socket's buffers.
pub(super) const TEMPLATE_COUNT: usize = 36;
pub(super) const STREAMING_LIST: &str =
    "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";

/// A line of a debug dump, by column.
pub(super) type DumpLine = BTreeMap<String, String>;

pub(super) struct Cluster {
    pub(super) server: Running,
    pub(super) mock: MockServer,
    last_number: Cell<u32>,
}

impl Requests for Cluster {
    fn server(&self) -> &Server {
        &self.server
    }
}

/// A request that has its seats, and waits for the mock.
pub(super) struct HeldRequest {
    pub(super) client: Box<dyn SentRequest>,
    pub(super) mock_call: MockCall,
}

impl HeldRequest {
    /// Ends a request that waits for authorization, without running its handler.
    pub(super) fn end(mut self) {
        self.mock_call.deny();
        assert_eq!(self.client.status(), 403);
    }
}

/// A request that the mock will hold once the request has its seats.
pub(super) struct PendingRequest {
    client: Box<dyn SentRequest>,
    expected: ExpectedCall,
}

impl PendingRequest {
    #[track_caller]
    pub(super) fn held(self) -> HeldRequest {
        HeldRequest { mock_call: self.expected.wait(), client: self.client }
    }
}

impl Cluster {
    pub(super) fn start(flags: &[&str]) -> Self {
        let mock = MockServer::start();
        let server = Running::launched(|folder| {
            let webhook = json!({ "server": mock.url(AUTHORIZE), "certificate-authority-data": mock.ca_bundle });
            let file = folder.join("authorization.json");
            std::fs::write(&file, kubeconfig_for(&webhook, &json!({})).to_string()).unwrap();
            let launch = launch(folder, Backend::Memory);
            let launch = launch
                .without_flag("--authorization-mode=RBAC")
                .flag("--authorization-mode=Webhook")
                .flag("--authorization-webhook-version=v1")
                .flag(format!("--authorization-webhook-config-file={}", file.display()))
                .flag("--disable-admission-plugins=ServiceAccount")
                .flag("--etcd-count-metric-poll-period=100ms")
                .flag("--request-timeout=10m");
            with_flags(launch, flags)
        });
        Self { server, mock, last_number: Cell::new(0) }
    }

    pub(super) fn unique_name(&self) -> String {
        self.last_number.set(self.last_number.get() + 1);
        format!("name-{:04}", self.last_number.get())
    }

    /// Creates an object. Retries after a 504, which a short `--request-timeout` can cause on a
    /// busy machine.
    pub(super) fn store(&self, path: &str, name: &str, mut object: Value) {
        object["metadata"] = json!({ "name": name });
        let create = || self.send("POST", path, object.clone());
        let (status, response) = wait_for(name).until(create, |(status, _)| *status != 504);
        assert!(matches!(status, 201 | 409), "{response}");
    }

    pub(super) fn store_templates(&self, count: usize, bytes: usize) {
        let container = json!({ "name": "a", "image": "a", "args": ["x".repeat(bytes)] });
        let template = json!({ "template": { "spec": { "containers": [container] } } });
        for number in 0..count {
            self.store(TEMPLATES, &format!("t{number}"), template.clone());
        }
    }

    /// Registers the mock as an aggregated API server, and as a webhook for Secrets and pods.
    pub(super) fn register_mock(&self) {
        let MockServer { port, ca_bundle, .. } = &self.mock;
        let webhook = webhook_entry(json!({
            "clientConfig": { "url": self.mock.url(ADMIT), "caBundle": ca_bundle },
            "rules": [{ "operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets", "pods"] }],
            "timeoutSeconds": 30,
        }));
        self.store(WEBHOOKS, "mock", json!({ "webhooks": [webhook] }));

        let spec = json!({ "type": "ExternalName", "externalName": "127.0.0.1" });
        self.store(SERVICES, "remote", json!({ "spec": spec }));
        let spec = json!({
            "group": "remote.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "caBundle": ca_bundle, "service": { "namespace": "default", "name": "remote", "port": port },
        });
        self.store(API_SERVICES, "v1.remote.example.com", json!({ "spec": spec }));
        self.wait_for_status(AGGREGATED, 200);
    }

    /// Creates a priority level, and a FlowSchema for the user and the group of the same name.
    pub(super) fn add_level(&self, name: &str, limited: &Value) {
        self.store(LEVELS, name, json!({ "spec": { "type": "Limited", "limited": limited } }));
        self.route(name, name);
    }

    /// Returns a new user, whose seats in `workload-low` are counted under its own FlowSchema.
    pub(super) fn new_user(&self) -> String {
        let user = self.unique_name();
        self.route(&user, "workload-low");
        user
    }

    /// Creates the FlowSchema `name`, for all requests of the user and the group of that name.
    pub(super) fn route(&self, name: &str, level: &str) {
        let rule = json!({
            "subjects": [{ "kind": "User", "user": { "name": name } }, { "kind": "Group", "group": { "name": name } }],
            "resourceRules": [{ "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": true }],
            "nonResourceRules": [{ "verbs": ["*"], "nonResourceURLs": ["*"] }],
        });
        self.add_flow_schema(name, level, &rule);
    }

    pub(super) fn add_flow_schema(&self, name: &str, level: &str, rule: &Value) {
        let spec = json!({
            "priorityLevelConfiguration": { "name": level },
            "distinguisherMethod": { "type": "ByUser" },
            "rules": [rule],
        });
        self.store(FLOW_SCHEMAS, name, json!({ "spec": spec }));
        let path = format!("{FLOW_SCHEMAS}/{name}");
        self.until(&path, |_, schema| schema["status"]["conditions"].is_array());
    }

    pub(super) fn begin(&self, call: &Call) -> Box<dyn SentRequest> {
        Protocol::Http1.send(&self.server, call)
    }

    /// Sends a request, and intercepts the call that the server makes for it to `path` of the mock.
    pub(super) fn intercept(
        &self,
        path: &'static str,
        protocol: Protocol,
        call: &Call,
    ) -> PendingRequest {
        // The unique marker identifies the call, and also bypasses the authorization cache.
        let marker = self.unique_name();
        let expected = self.mock.intercept(path, &marker);
        let call = call.clone().with_header("Impersonate-Extra-Marker", &marker);
        PendingRequest { client: protocol.send(&self.server, &call), expected }
    }

    /// Sends a request, and holds it in the authorization webhook, where it occupies its seats.
    #[track_caller]
    pub(super) fn hold(&self, call: &Call) -> HeldRequest {
        self.intercept(AUTHORIZE, Protocol::Http1, call).held()
    }

    /// The lines of `dump_requests`, `dump_queues` or `dump_priority_levels`.
    pub(super) fn dump(&self, name: &str) -> Vec<DumpLine> {
        let path = format!("/debug/api_priority_and_fairness/{name}?includeRequestDetails=1");
        let text = self.until(&path, |status, _| status == 200);
        let lines = text.as_str().unwrap().lines();
        let mut lines = lines.map(|line| line.split(',').map(|cell| cell.trim().to_owned()));
        let columns = lines.next().unwrap();
        lines.map(|cells| columns.clone().zip(cells).collect()).collect()
    }

    /// The lines of a dump that have `value` in `column`.
    pub(super) fn dump_where(&self, name: &str, column: &str, value: &str) -> Vec<DumpLine> {
        self.dump(name).into_iter().filter(|line| line[column] == value).collect()
    }

    pub(super) fn queue_length(&self, level: &str) -> usize {
        let levels = self.dump_where("dump_priority_levels", "PriorityLevelName", level);
        levels[0]["WaitingRequests"].parse().unwrap()
    }

    /// The sum of the series of a metric that have all `label_values`.
    pub(super) fn metric_sum(&self, name: &str, label_values: &[&str]) -> u64 {
        let start = format!("apiserver_{name}{{");
        let metrics = self.until("/metrics", |status, _| status == 200);
        let series = metrics.as_str().unwrap().lines().filter(|line| {
            line.starts_with(&start)
                && label_values.iter().all(|value| line.contains(&format!("=\"{value}\"")))
        });
        series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() as u64).sum()
    }

    /// The seats in use under a FlowSchema.
    pub(super) fn seats_of(&self, flow_schema: &str) -> u64 {
        self.metric_sum("flowcontrol_current_executing_seats", &[flow_schema])
    }

    #[track_caller]
    pub(super) fn assert_returned(&self, flow_schema: &str) {
        assert_becomes("the seats in use", 0, || self.seats_of(flow_schema));
    }

    /// Asserts that the queues and gauges show no request, except the test's own one for
    /// `/metrics`.
    pub(super) fn assert_idle(&self) {
        let busy_queues = || {
            let mut queues = self.dump("dump_queues");
            queues.retain(|queue| queue["SeatsInUse"] != "0" || queue["PendingRequests"] != "0");
            queues
        };
        wait_briefly_for("empty queues").until(busy_queues, Vec::is_empty);

        for (gauge, expected) in [
            ("executing_seats", 1),
            ("executing_requests", 1),
            ("inqueue_seats", 0),
            ("inqueue_requests", 0),
        ] {
            let name = format!("flowcontrol_current_{gauge}");
            assert_becomes(gauge, expected, || self.metric_sum(&name, &[]));
        }
    }
}

pub(super) fn as_user(user: &str, call: Call) -> Call {
    call.with_header("Impersonate-User", user)
}

pub(super) fn get_as(user: &str, path: &str) -> Call {
    as_user(user, Call::of("GET", path))
}

/// The `limited` spec of a priority level without queues, which neither lends nor borrows.
pub(super) fn rejecting(shares: u32) -> Value {
    json!({ "nominalConcurrencyShares": shares, "borrowingLimitPercent": 0, "limitResponse": { "type": "Reject" } })
}

/// The `limited` spec of a priority level with queues of length 3, which neither lends nor borrows.
pub(super) fn queuing(shares: u32, queues: u32, hand_size: u32) -> Value {
    let mut level = rejecting(shares);
    let queuing = json!({ "queues": queues, "handSize": hand_size, "queueLengthLimit": 3 });
    level["limitResponse"] = json!({ "type": "Queue", "queuing": queuing });
    level
}
