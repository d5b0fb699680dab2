use std::time::Duration;

use apf::moment::Moment;
use apf::observe::Observer as _;
use apf::queueset::RejectReason;
use api::query::Query;
use auth::request_info::RequestInfo;
use tokio::time::Instant;

use super::*;
use crate::serving::target::Target;
use registry::resources::Resources;

impl Metrics {
    /// The metrics that are not read from the stores, for tests without a server.
    pub(crate) fn text(&self) -> String {
        self.exposition.text(process::read(self.start_seconds))
    }
}

fn in_flight() -> Arc<InFlight> {
    Arc::new(InFlight::new(Moment::now()))
}

pub(crate) fn registered_names() -> impl Iterator<Item = &'static str> {
    table::all().map(|metric| metric.name)
}

pub(crate) fn metrics() -> Metrics {
    let about = About {
        build: vec![("major", "1".to_owned())],
        feature_gates: vec![("WatchList", "BETA", true)],
        impersonation: "impersonation",
        ..About::default()
    };
    Counting::of(Release::default()).into_metrics(about, in_flight(), None)
}

fn endpoint(path: &str, query: &str) -> Endpoint {
    endpoint_of("GET", path, query)
}

pub(super) fn endpoint_of(method: &str, path: &str, query: &str) -> Endpoint {
    let info = RequestInfo::resolve(method, path, Some(query)).unwrap();
    let target = Target::in_catalog(
        &Resources::built_in(features::Features::default(), &registry::RuntimeConfig::default()),
        &info,
    );
    let method = &method.parse().unwrap();
    let query = Query::parse(query);
    let sent = LabelInputs {
        method,
        info: &info,
        content_type: "",
        accept: "",
        watch: query.first("watch"),
        known_paths: &["/openapi/v3", "/version"],
    };
    Endpoint::of(sent, query.all("dryRun"), target.route_kind())
}

fn answer(code: u16) -> Answer {
    Answer {
        code,
        is_terminated: matches!(code, 429 | 504),
        took: Duration::from_millis(300),
        waited: Duration::from_millis(280),
        body_bytes: None,
        bytes: Some(2000),
    }
}

#[track_caller]
fn assert_lines(text: &str, lines: &[&str]) {
    for line in lines {
        assert!(text.lines().any(|found| found == *line), "{line} is not in\n{text}");
    }
}

const SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";

#[test]
fn series_appear_on_first_use_with_kube_apiserver_s_names() {
    let counting = Counting::of(Release::default());
    let flow = counting.observer().flow("level", "schema");
    let metrics = counting.into_metrics(About::default(), in_flight(), None);
    assert!(!metrics.text().contains("priority_level"));
    flow.rejected(RejectReason::QueueFull);
    flow.waited(Duration::from_millis(10), true);
    let labels = r#"flow_schema="schema",priority_level="level""#;
    let prefix = "apiserver_flowcontrol_";
    assert_lines(
        &metrics.text(),
        &[
            &format!("# TYPE {prefix}rejected_requests_total counter"),
            &format!("{prefix}rejected_requests_total{{{labels},reason=\"queue-full\"}} 1"),
            &format!(
                "{prefix}request_wait_duration_seconds_bucket\
                 {{execute=\"true\",{labels},le=\"0.02\"}} 1"
            ),
            &format!("{prefix}request_wait_duration_seconds_count{{execute=\"true\",{labels}}} 1"),
        ],
    );
}

#[test]
fn a_response_is_recorded_with_its_code_duration_and_size() {
    let metrics = metrics();
    metrics.requests.answered(&endpoint(SCHEMAS, ""), &answer(200));
    let labels = r#"component="apiserver",group="flowcontrol.apiserver.k8s.io",resource="flowschemas",scope="cluster",subresource="",verb="LIST",version="v1""#;
    let with_code = labels.replace(",group", r#",dry_run="",group"#);
    assert_lines(
        &metrics.text(),
        &[
            &format!("apiserver_request_total{{code=\"200\",{with_code}}} 1"),
            &format!("apiserver_request_duration_seconds_bucket{{{with_code},le=\"0.2\"}} 0"),
            &format!("apiserver_request_sli_duration_seconds_bucket{{{labels},le=\"0.05\"}} 1"),
            &format!("apiserver_response_sizes_bucket{{{labels},le=\"1000\"}} 0"),
            &format!("apiserver_response_sizes_bucket{{{labels},le=\"1e+06\"}} 1"),
        ],
    );
}

#[test]
fn a_rejected_request_counts_as_terminated_and_has_no_duration() {
    let metrics = metrics();
    metrics.requests.answered(&endpoint("/apis/made.up/v1/things", ""), &answer(429));
    metrics.requests.answered(&endpoint("/apis/made.up/v1/things", ""), &answer(404));
    let text = metrics.text();
    let labels = r#"group="",resource="",scope="cluster",subresource="",verb="LIST",version="""#;
    assert_lines(
        &text,
        &[
            &format!(
                "apiserver_request_total{{code=\"429\",component=\"apiserver\",dry_run=\"\",{labels}}} 1"
            ),
            &format!(
                "apiserver_request_terminations_total{{code=\"429\",component=\"apiserver\",{labels}}} 1"
            ),
        ],
    );
    let with_404 = text.contains("code=\"404\"");
    assert!(!with_404 && !text.contains("request_duration_seconds"), "{text}");
}

#[test]
fn requests_that_are_not_authorized_add_a_bounded_number_of_series() {
    let metrics = metrics();
    let limit = requests::UNAUTHORIZED_ENDPOINTS_MAX;
    let of = |resource: &str| Endpoint::watch_of("a.example", "v1", resource);
    metrics.requests.answered(&of("served"), &answer(200));
    for number in 0..limit + 3 {
        metrics.requests.turned_away(&of(&format!("r{number}")), &answer(429));
    }
    drop(metrics.requests.waiting(&of("left")));
    for known in ["served", "r0"] {
        metrics.requests.turned_away(&of(known), &answer(429));
    }
    metrics.requests.answered(&of("authorized"), &answer(429));
    let text = metrics.text();
    let rejected =
        text.lines().filter(|line| line.starts_with("apiserver_request_total{code=\"429"));
    let rejected: Vec<_> = rejected.collect();
    assert_eq!(rejected.len(), limit + 3);
    for (resource, count) in [("served", 1), ("authorized", 1), ("r0", 2), ("unexpected", 4)] {
        let line = rejected.iter().find(|line| line.contains(&format!(",resource=\"{resource}\"")));
        assert!(line.unwrap().ends_with(&format!(" {count}")), "{line:?}");
    }
}

#[test]
fn beyond_the_bound_on_series_only_the_labels_that_name_a_resource_are_replaced() {
    let metrics = metrics();
    for number in 0..requests::UNAUTHORIZED_ENDPOINTS_MAX {
        let filler = Endpoint::watch_of("a.example", "v1", &format!("r{number}"));
        metrics.requests.turned_away(&filler, &answer(429));
    }

    for (path, name) in [(SCHEMAS, "unexpected"), ("/apis/made.up/v1/things", "")] {
        metrics.requests.turned_away(&endpoint(path, ""), &answer(429));
        let line = format!(
            "apiserver_request_terminations_total{{code=\"429\",component=\"apiserver\",\
             group=\"{name}\",resource=\"{name}\",scope=\"cluster\",subresource=\"{name}\",\
             verb=\"LIST\",version=\"{name}\"}} 1"
        );
        assert_lines(&metrics.text(), &[&line]);
    }
}

#[test]
fn a_watch_counts_as_long_running_while_open_and_as_a_request_when_it_ends() {
    let metrics = metrics();
    let watching = metrics.requests.watching(&endpoint(SCHEMAS, "watch=1"), Instant::now());
    let text = metrics.text();
    let running = text.lines().find(|line| line.starts_with("apiserver_longrunning_requests"));
    assert!(running.unwrap().ends_with(" 1"), "{running:?}");
    assert!(!text.contains("apiserver_request_total{code=\"200\""));
    drop(watching.answered(200));
    let text = metrics.text();
    let running = text.lines().find(|line| line.starts_with("apiserver_longrunning_requests"));
    assert!(running.unwrap().ends_with(" 0"), "{running:?}");
    assert!(
        text.contains("verb=\"WATCH\"") && text.contains("apiserver_request_total{code=\"200\"")
    );
}

#[test]
fn some_series_are_exposed_before_any_request() {
    let text = metrics().text();
    assert_lines(
        &text,
        &[
            "# TYPE apiserver_audit_event_total counter",
            "apiserver_audit_event_total 0",
            "apiserver_request_total{code=\"500\",component=\"\",dry_run=\"\",group=\"\",\
             resource=\"\",scope=\"\",subresource=\"/readyz\",verb=\"GET\",version=\"\"} 0",
            "hidden_metrics_total 1",
            "apiserver_flowcontrol_seat_fair_frac 0",
            "kubernetes_build_info{major=\"1\"} 1",
            "kubernetes_feature_enabled{name=\"WatchList\",stage=\"BETA\"} 1",
            #[cfg(target_os = "linux")]
            "# TYPE process_resident_memory_bytes gauge",
        ],
    );
    assert!(text.contains("apiserver_flowcontrol_read_vs_write_current_requests_count"));
}

#[test]
fn users_are_counted_by_kind() {
    let metrics = metrics();
    for name in ["admin", "alice", "alice@example.com"] {
        metrics.requests.authenticated(Some(name), Duration::ZERO);
    }
    metrics.requests.authenticated(None, Duration::ZERO);
    assert_lines(
        &metrics.text(),
        &[
            "# TYPE authentication_attempts counter",
            "authentication_attempts{result=\"failure\"} 1",
            "authentication_attempts{result=\"success\"} 3",
            "authenticated_user_requests{username=\"admin\"} 1",
            "authenticated_user_requests{username=\"email_id\"} 1",
            "authenticated_user_requests{username=\"other\"} 1",
        ],
    );
}

#[test]
fn dry_runs_are_excluded_from_the_sli_duration_since_1_35() {
    let endpoint = endpoint_of("POST", SCHEMAS, "dryRun=All");
    let has_sli = |release| {
        let metrics = Counting::of(release).into_metrics(About::default(), in_flight(), None);
        metrics.requests.answered(&endpoint, &answer(201));
        metrics.text().contains("apiserver_request_sli_duration_seconds")
    };
    let found = ["1.33", "1.34", "1.35", "1.36", "1.37"]
        .map(|version| has_sli(Release::containing(version).unwrap()));
    assert_eq!(found, [true, true, false, false, false]);
}

#[test]
fn label_cardinality_is_bounded_for_an_unavailable_aggregated_server() {
    let metrics = metrics();
    let endpoint = endpoint("/apis/a.example/v1/things", "");
    for name in std::iter::once("x".repeat(300)).chain((0..500).map(|number| format!("r{number}")))
    {
        let info = RequestInfo::resolve("GET", &format!("/apis/a.example/v1/{name}"), None);
        metrics.requests.not_forwarded(&endpoint, &info.unwrap(), 503);
    }
    let text = metrics.text();
    assert_eq!(text.matches("component=\"aggregator\"").count(), 129);
    let line = |resource, count| {
        format!(
            "apiserver_request_terminations_total{{code=\"503\",component=\"aggregator\",\
             group=\"a.example\",resource=\"{resource}\",scope=\"cluster\",subresource=\"\",\
             verb=\"LIST\",version=\"v1\"}} {count}"
        )
    };
    assert_lines(&text, &[&line("r0", 1), &line("", 373)]);
}

#[test]
fn an_expired_certificate_is_in_the_first_bucket() {
    let metrics = metrics();
    for left in [-5, 2000] {
        metrics.requests.presented_certificate(left);
    }
    let name = "apiserver_client_certificate_expiration_seconds";
    let lines =
        ["bucket{le=\"0\"} 1", "bucket{le=\"1800\"} 1", "bucket{le=\"3600\"} 2", "sum 1995"];
    for line in lines {
        assert_lines(&metrics.text(), &[&format!("{name}_{line}")]);
    }
}
