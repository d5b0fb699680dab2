//! Why `apf top` says that the seats are full, and how that changes its advice.

use insight::Metrics;
use insight::live::{Monitor, Sample};
use insight::top::{self, By, Query, SampledTop};
use serde_json::{Value, json};

use crate::incidents::{dumps, report_on_all, tenants};
use crate::support::{SMALL, event, lines, on_bootstrap, rejected, trace};

const EXECUTION: &str = "apiserver_flowcontrol_request_execution_seconds";
const WEBHOOK: &str = "apiserver_admission_webhook_admission_duration_seconds";
const TENANTS: &str = r#"flow_schema="shared",priority_level="tenants""#;

/// Ten seconds of a server with 30 seats, in which the level `tenants` rejects requests. Its nominal
/// limit is 4.
struct Incident {
    current_limit: u32,
    upper_limit: u32,
    /// The series of counters, with their rise in those seconds.
    rises: Vec<(String, f64)>,
    sample: Sample,
}

impl Incident {
    fn new() -> Self {
        let sample = dumps(&vec!["hog".to_owned(); 4], &[]);
        let incident = Self { current_limit: 4, upper_limit: 34, rises: Vec::new(), sample };
        incident.with_counter("apiserver_flowcontrol_rejected_requests_total", TENANTS, 5.0)
    }

    fn with_counter(mut self, name: &str, labels: &str, rise: f64) -> Self {
        self.rises.push((format!("{name}{{{labels}}}"), rise));
        self
    }

    fn with_times(self, name: &str, labels: &str, count: f64, mean_seconds: f64) -> Self {
        self.with_counter(&format!("{name}_count"), labels, count).with_counter(
            &format!("{name}_sum"),
            labels,
            count * mean_seconds,
        )
    }

    fn metrics(&self, is_last: bool) -> Metrics {
        let limits = [
            ("current", "tenants", self.current_limit),
            ("nominal", "tenants", 4),
            ("upper", "tenants", self.upper_limit),
            ("upper", "exempt", 30),
        ];
        let limits = limits.map(|(name, level, seats)| {
            format!("apiserver_flowcontrol_{name}_limit_seats{{priority_level={level:?}}} {seats}")
        });
        // What a counter had before the samples must not count.
        let counters = self.rises.iter().map(|(series, rise)| {
            format!("{series} {}", if is_last { 1000.0 + rise } else { 1000.0 })
        });
        let text = lines(limits.into_iter().chain(counters)) + "process_start_time_seconds 1\n";
        Metrics::parse(&text).unwrap()
    }

    fn report(&self) -> SampledTop {
        let mut monitor = Monitor::summing(100);
        monitor.scrape(100, self.metrics(false));
        (100..=110).for_each(|now| monitor.sample(now, self.sample.clone()));
        // The exact time counts, not the whole second.
        monitor.scrape(111, self.metrics(true).scraped_at(110.0));
        report_on_all(vec![monitor], &tenants(8, true))
    }

    #[track_caller]
    fn assert_says(&self, action: &str, expected: &[&str]) -> String {
        let top = self.report();
        let text = top.to_string();
        for expected in expected {
            assert!(text.contains(expected), "{expected}: {text}");
        }
        assert_eq!(json!(top)["next"]["action"], action, "{text}");
        text
    }
}

#[test]
fn a_level_has_its_rate_and_execution_time_if_the_metrics_have_them() {
    let served = "\n  It served 2.5 requests per second, which executed for 1.6s on average. It has 4 \
                  seats now (4 nominal).\n";
    Incident::new().with_times(EXECUTION, TENANTS, 25.0, 1.6).assert_says("jail", &[served]);

    let stuck = Incident::new().with_times(EXECUTION, TENANTS, 0.0, 0.0);
    let stuck = stuck.with_times(WEBHOOK, r#"name="of.other.levels""#, 1.0, 3.0);
    let text = stuck.assert_says("jail", &["\n  None of its requests ended. It has 4 seats"]);
    assert!(!text.contains("webhook"), "{text}");

    Incident::new().assert_says("jail", &["\n  It has 4 seats now (4 nominal).\n"]);
}

#[test]
fn more_seats_are_advised_by_the_field_that_limits_them() {
    let cap =
        "It has 4 seats now (4 nominal), and is at its cap while the server has 26 idle seats.";
    let capped = Incident { upper_limit: 4, ..Incident::new() };
    capped.assert_says("jail", &[cap, "seats: raise its `borrowingLimitPercent`"]);

    let lending = Incident { current_limit: 2, ..Incident::new() };
    lending
        .assert_says("jail", &["2 seats now (4 nominal).", "seats: lower its `lendablePercent`"]);

    let sample = dumps(&vec!["hog".to_owned(); 30], &[]);
    for incident in [Incident::new(), Incident { sample, ..capped }] {
        let text = incident.assert_says("jail", &["seats: raise its `nominalConcurrencyShares`"]);
        assert!(!text.contains("idle"), "{text}");
    }
}

#[test]
fn a_dependency_is_named_if_its_calls_are_slow_and_explain_half_of_the_time() {
    for (histogram, labels, name) in [
        (WEBHOOK, r#"name="a.example.com",type="admit""#, "admission webhook a.example.com"),
        (
            "apiserver_authorization_webhook_duration_seconds",
            r#"name="äuth""#,
            "authorization webhook äuth",
        ),
        (
            "apiserver_crd_conversion_webhook_duration_seconds",
            r#"crd_name="toys.example.com""#,
            "the conversion webhook of toys.example.com",
        ),
        ("etcd_request_duration_seconds", r#"operation="create""#, "etcd"),
    ] {
        let incident = |calls, mean_seconds| {
            let level = Incident::new().with_times(EXECUTION, TENANTS, 40.0, 1.0);
            level.with_times(histogram, labels, calls, mean_seconds)
        };
        let fact = format!("{name} took 2.0s on average. This is known only for the whole server.");
        let advice = format!("Next: find out why {name} is slow.\nIf the trouble remains: is the");
        incident(10.0, 2.0).assert_says("fixDependency", &[&fact, &advice, "--jail hog"]);

        for (calls, mean_seconds) in [(9.0, 2.0), (80.0, 0.5)] {
            let text = incident(calls, mean_seconds).assert_says("jail", &[]);
            assert!(!text.contains(name), "{text}");
        }
    }
}

/// Dumps in which `hog` has two seats of `tenants`, and `exempt` has these users' requests.
fn dumps_with_exempt(users: &[&str]) -> Sample {
    let time = "2026-01-01T00:00:01Z";
    let requests = users.iter().map(|user| ("exempt", *user)).chain([("tenants", "hog"); 2]);
    let rows = requests.map(|(level, user)| {
        format!("{level}, shared, , {time}, 1, 0, {time}, {user}, list, /, , pods, ")
    });
    let header = "PriorityLevelName, FlowSchemaName, FlowDistingsher, ArriveTime, InitialSeats, \
        FinalSeats, StartTime, UserName, Verb, APIPath, Namespace, Resource, SubResource\n";
    let levels = "PriorityLevelName, WaitingRequests, ExecutingRequests, RejectedRequests\n\
        exempt, 0, 0, 0\ntenants, 0, 2, 0\n";
    let queues = "PriorityLevelName, PendingRequests, SeatsInUse\n";
    Sample::read(levels, queues, &(header.to_owned() + &lines(rows))).unwrap()
}

#[test]
fn exempt_users_are_named_if_they_hold_many_seats_and_the_level_lacks_some() {
    let incident = |current_limit, users: &[&str]| Incident {
        current_limit,
        sample: dumps_with_exempt(users),
        ..Incident::new()
    };
    let flood = [&["jürgen"; 20][..], &["system:apiserver"]].concat();
    let fact = "exempt requests of jürgen held 21.0 seats on average. The server has 30.";
    let text = incident(2, &flood).assert_says("stopExempt", &[fact, "requests of jürgen. To"]);
    assert!(!text.contains("jail"), "{text}");

    let unseen = incident(2, &[]).with_times(EXECUTION, r#"priority_level="exempt""#, 400.0, 0.1);
    unseen.assert_says("stopExempt", &["users that the samples missed held 4.0 seats"]);

    incident(2, &["jürgen"; 3]).assert_says("jail", &[]);
    incident(3, &flood).assert_says("stopExempt", &[]);
    Incident { sample: dumps_with_exempt(&flood), ..Incident::new() }
        .assert_says("lookCloser", &[]);
}

#[test]
fn a_log_shows_exempt_users_only_if_they_took_the_seats_during_the_trouble() {
    let next_step = |workers: u32, start: f64| {
        let flood = (0..10 * workers).map(|number| {
            let mut event = event("admin", start + f64::from(number) / f64::from(workers), 1.0);
            event["user"]["groups"] = json!(["system:masters"]);
            event
        });
        let victim = (1..10)
            .map(f64::from)
            .flat_map(|at| [event("ann", at, 0.9), rejected("ann", at + 0.5)]);
        let metrics = Metrics::default();
        let trace = trace(lines(flood.chain(victim)), &metrics);
        let top = top::log(&trace, &on_bootstrap(&[], SMALL), &metrics, &Query::new(By::User));
        json!(top.unwrap())["next"].take()
    };

    let next = next_step(40, 0.0);
    assert!(next["action"] == "stopExempt" && next.to_string().contains("of admin"), "{next}");
    assert_eq!(next_step(4, 0.0)["action"], "jail");
    assert_eq!(next_step(40, 60.0)["action"], "jail");
}

#[test]
fn the_429s_of_evictions_are_mentioned_once() {
    let mut incident = Incident::new();
    for (code, subresource, rise) in
        [(429, "eviction", 7.0), (201, "eviction", 2.0), (429, "", 5.0)]
    {
        let labels = format!(r#"code="{code}",resource="pods",subresource="{subresource}""#);
        incident = incident.with_counter("apiserver_request_total", &labels, rise);
    }
    let text = incident.assert_says("jail", &["\n7 requests for pods/eviction got a 429, which a"]);
    assert_eq!(text.matches("eviction").count(), 1);
    assert!(!Incident::new().report().to_string().contains("eviction"));
}

#[test]
fn no_subject_of_the_default_policy_is_advised_a_jail() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../auth/data/bootstrap-policy.jsonl");
    let policy = crate::support::json_lines(&std::fs::read_to_string(path).unwrap());
    let subjects = policy.iter().filter_map(|object| object["subjects"].as_array()).flatten();
    let users = subjects.filter_map(|subject| {
        let text = |name| subject.get(name).and_then(Value::as_str).unwrap();
        match text("kind") {
            "User" => Some(text("name").to_owned()),
            "Group" => None,
            _ => Some(format!("system:serviceaccount:{}:{}", text("namespace"), text("name"))),
        }
    });

    let users = Vec::from_iter(users);
    assert!(users.len() > 40);
    for user in users {
        let incident = Incident { sample: dumps(&vec![user.clone(); 4], &[]), ..Incident::new() };
        incident.assert_says("protect", &[&format!("The cluster depends on {user}")]);
    }
}
