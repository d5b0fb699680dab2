//! Why `apf top` says that the seats are full, and how that changes its advice.

use insight::Metrics;
use insight::live::{Monitor, Sample};
use insight::suggest::Goal;
use insight::top::{self, By, Query, SampledTop};
use serde_json::{Value, json};

use crate::incidents::{dumps, report_on_all, tenants};
use crate::support::{SMALL, event, lines, on_bootstrap, rejected, simulation, suggest, trace};

const EXECUTION: &str = "apiserver_flowcontrol_request_execution_seconds";
const REJECTED: &str = "apiserver_flowcontrol_rejected_requests_total";
const WEBHOOK: &str = "apiserver_admission_webhook_admission_duration_seconds";
const TENANTS: &str = r#"flow_schema="shared",priority_level="tenants""#;

/// Ten seconds of a server with 30 seats, in which the level `tenants` rejects requests.
struct Incident {
    nominal_limit: u32,
    current_limit: u32,
    upper_limit: u32,
    /// The series of counters, with their rise in those seconds.
    rises: Vec<(String, f64)>,
    sample: Sample,
    /// The start time in the last scrape. In the first it is 1.
    last_start_time: f64,
}

impl Incident {
    fn new() -> Self {
        Self::quiet().with_counter(REJECTED, TENANTS, 5.0)
    }

    /// Without 429s.
    fn quiet() -> Self {
        Self {
            nominal_limit: 4,
            current_limit: 4,
            upper_limit: 34,
            rises: Vec::new(),
            sample: dumps(&vec!["hog".to_owned(); 4], &[]),
            last_start_time: 1.0,
        }
    }

    fn with_429s(self, labels: &str, rise: f64) -> Self {
        self.with_counter("apiserver_request_total", &format!("code=\"429\",{labels}"), rise)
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
            ("nominal", "tenants", self.nominal_limit),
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
        let started = if is_last { self.last_start_time } else { 1.0 };
        let started = format!("process_start_time_seconds {started}");
        Metrics::parse(&lines(limits.into_iter().chain(counters).chain([started]))).unwrap()
    }

    fn report(&self) -> SampledTop {
        self.report_under(&tenants(8, true))
    }

    fn report_under(&self, objects: &[Value]) -> SampledTop {
        let mut monitor = Monitor::summing(100);
        monitor.scrape(100, self.metrics(false));
        (100..=110).for_each(|now| monitor.sample(now, self.sample.clone()));
        // The exact time counts, not the whole second.
        monitor.scrape(111, self.metrics(true).scraped_at(110.0));
        report_on_all(vec![monitor], objects)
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
            let sample = dumps_of(&[("tenants", "hog", "create", "pods", 4)], &[]);
            let level =
                Incident { sample, ..Incident::new() }.with_times(EXECUTION, TENANTS, 40.0, 1.0);
            level.with_times(histogram, labels, calls, mean_seconds)
        };
        let fact = format!("{name} took 2.0s on average. This is known only for the whole server.");
        let own_requests = match name {
            "etcd" => "",
            _ => {
                " Its own requests may wait in level tenants. If they do, keep seats for its user, \
                  with `apiserver apf suggest --protect USER`."
            }
        };
        let advice = format!(
            "Next: find out why {name} is slow.{own_requests}\nIf the trouble remains: is the"
        );
        incident(10.0, 2.0).assert_says("fixDependency", &[&fact, &advice, "--jail hog"]);

        for (calls, mean_seconds) in [(9.0, 2.0), (80.0, 0.5)] {
            let text = incident(calls, mean_seconds).assert_says("jail", &[]);
            assert!(!text.contains(name), "{text}");
        }
    }
}

#[test]
fn no_admission_webhook_is_blamed_for_the_seats_of_reads() {
    let incident = |reads, histogram| {
        let held =
            [("tenants", "hog", "list", "pods", reads), ("tenants", "hog", "patch", "pods", 2)];
        let incident = Incident { sample: dumps_of(&held, &[]), ..Incident::new() };
        incident.with_times(EXECUTION, TENANTS, 40.0, 1.0).with_times(
            histogram,
            r#"name="a""#,
            20.0,
            2.0,
        )
    };
    let text = incident(3, WEBHOOK).assert_says("jail", &[]);
    assert!(!text.contains("webhook"), "{text}");
    incident(2, WEBHOOK).assert_says("fixDependency", &["admission webhook a is slow"]);
    incident(3, "etcd_request_duration_seconds").assert_says("fixDependency", &["etcd is slow"]);
}

#[test]
fn a_level_without_nominal_seats_is_offered_only_shares() {
    let empty = Incident { nominal_limit: 0, current_limit: 0, upper_limit: 0, ..Incident::new() };
    let text = empty.assert_says("jail", &["seats: raise its `nominalConcurrencyShares`."]);
    assert!(!text.contains("Percent"), "{text}");
}

#[test]
fn the_main_request_is_that_of_the_holder_or_else_of_the_level() {
    let with = |held: &[Requests<'_>]| Incident { sample: dumps_of(held, &[]), ..Incident::new() };
    let ann = ("tenants", "ann", "get", "nodes", 4);
    let hog = [("tenants", "hog", "list", "bücher", 3), ("tenants", "hog", "get", "pods", 2)];

    let incident = with(&[ann, hog[0], hog[1]]);
    incident.assert_says("jail", &["request was list bücher, with 60% of that seat time."]);
    let main = json!({ "verb": "list", "resource": "bücher", "share": 0.6 });
    assert_eq!(json!(incident.report())["levels"][0]["mainRequest"], main);

    let shared = with(&[ann, hog[0], ("tenants", "bob", "get", "nodes", 3)]);
    shared.assert_says("protect", &["request was get nodes, with 70% of the level's seat time."]);
}

#[test]
fn the_jail_is_narrow_if_lists_or_writes_had_over_three_quarters_of_the_holders_seat_time() {
    for (seats_by_verb, flag) in [
        ([("list", 3), ("watch", 1), ("get", 1)], " --only lists"),
        ([("patch", 3), ("deletecollection", 1), ("list", 1)], " --only writes"),
        ([("list", 3), ("get", 1), ("patch", 0)], ""),
        ([("list", 3), ("create", 3), ("get", 0)], ""),
        ([("get", 5), ("list", 1), ("patch", 0)], ""),
    ] {
        let hog = seats_by_verb.map(|(verb, seats)| ("tenants", "hog", verb, "pods", seats));
        let held = [&hog[..], &[("tenants", "ann", "get", "pods", 3)]].concat();
        let top = Incident { sample: dumps_of(&held, &[]), ..Incident::new() }.report();
        assert_eq!(
            json!(top)["next"]["command"],
            format!("apiserver apf suggest --jail hog{flag}")
        );
    }
}

#[test]
fn a_holder_that_has_a_jail_is_advised_one_for_all_its_requests() {
    let base = on_bootstrap(&tenants(8, true), SMALL);
    let metrics = Metrics::default();
    let sample = dumps_of(&[("tenants", "hog", "patch", "pods", 4)], &[]);
    let incident = Incident { sample, ..Incident::new() };

    for (jailed, flag) in [("hog", ""), ("ann", " --only writes")] {
        let jail = suggest(Goal::Jail, jailed, &simulation(&base, None, &metrics), None);
        let mut objects = jail.unwrap().objects;
        let rule = &mut objects.last_mut().unwrap()["spec"]["rules"][0];
        rule["resourceRules"][0]["verbs"] = json!(["list", "watch"]);
        objects.extend(tenants(8, true));

        let top = json!(incident.report_under(&objects));
        assert_eq!(top["next"]["command"], format!("apiserver apf suggest --jail hog{flag}"));
    }
}

#[test]
fn writes_with_many_watchers_are_said_to_hold_seats_for_them() {
    let watchers = |labels, mean| {
        let name = "apiserver_flowcontrol_watch_count_samples";
        Incident::new().with_times(name, labels, 20.0, mean).assert_says("jail", &[])
    };
    assert!(watchers(TENANTS, 100.0).contains("had 100 watchers on average, and hold extra seats"));
    assert!(!watchers(TENANTS, 99.0).contains("watchers"));
    assert!(!watchers(r#"priority_level="system""#, 300.0).contains("watchers"));
}

#[test]
fn samples_spare_a_light_account_only_if_they_can_tell_it_from_the_heavy_ones() {
    let [a, b, c, light] =
        ["a", "b", "c", "ingress"].map(|it| format!("system:serviceaccount:ns:{it}"));
    let heavy = [(&a, 2), (&b, 3), (&c, 2)]
        .map(|(user, count)| ("tenants", user.as_str(), "list", "pods", count));
    let advice = |level, resource, expected: &[&str]| {
        let sample = dumps_of(&heavy, &[(level, &light, "list", resource, 1)]);
        Incident { sample, ..Incident::new() }.assert_says("jail", expected);
    };

    let spared = [format!("also {light}, which"), format!("suggest --jail {b}")];
    let spared = spared.each_ref().map(String::as_str);
    advice("tenants", "services", &spared);
    advice("workload-low", "pods", &spared);
    advice("tenants", "own/pods", &spared);
    let whole = ["limits every account", "--jail-group system:serviceaccounts:ns"];
    advice("tenants", "pods", &whole);

    let spread = [(&a, "a/pods"), (&b, "b/pods"), (&c, "c/pods")]
        .map(|(user, resource)| ("tenants", user.as_str(), "list", resource, 2));
    let sample = dumps_of(&spread, &[("tenants", &light, "list", "own/pods", 1)]);
    Incident { sample, ..Incident::new() }.assert_says("jail", &whole);
}

#[test]
fn a_quiet_report_has_the_five_largest_counts_of_earlier_429s() {
    let mut text = "process_start_time_seconds 86400.5\n".to_owned();
    for count in 0..=6 {
        let labels = format!(r#"flow_schema="s{count}",priority_level="l",reason="time-out""#);
        text += &format!("{REJECTED}{{{labels}}} {count}\n");
    }
    let mut monitor = Monitor::summing(90_000);
    for now in [90_000, 90_010] {
        monitor.sample(now, dumps(&[], &[]));
        monitor.scrape(now, Metrics::parse(&text).unwrap());
    }

    let top = report_on_all(vec![monitor], &[]);
    let text = top.to_string();
    let earlier = "earlier, since the server started at 1970-01-02T00:00:00Z:\n  \
                   6 in level l, of FlowSchema s6, for time-out\n";
    assert!(text.contains(earlier) && text.contains("--audit"), "{text}");
    assert!(text.contains("s2,") && !text.contains("s1,") && !text.contains("Level"), "{text}");

    let top = json!(top);
    let first = json!({ "level": "l", "schema": "s6", "reason": "time-out", "rejected": 6 });
    assert_eq!(top["earlierRejections"][0]["counts"][0], first);
    assert_eq!(json!([top["rejected"], top["levels"], top["next"]]), json!([0, [], null]));

    for incident in [Incident::quiet(), Incident::new()] {
        assert!(!incident.report().to_string().contains("earlier"));
    }
}

#[test]
fn a_troubled_level_does_not_hide_the_earlier_429s_of_another() {
    let calm = r#"flow_schema="jobs",priority_level="calm",reason="time-out""#;
    let earlier = "\n  1000 in level calm, of FlowSchema jobs, for time-out\nTo see who";
    let text = Incident::new().with_counter(REJECTED, calm, 0.0).assert_says("jail", &[earlier]);
    assert!(!text.contains("in level tenants, of"), "{text}");
}

#[test]
fn a_clear_excess_of_429s_is_reported_with_its_resources() {
    let pods = r#"group="",resource="pods""#;
    let other = Incident::quiet()
        .with_429s(pods, 4.0)
        .with_429s(r#"group="a.io",resource="toys",subresource="status""#, 9.0)
        .with_429s(r#"resource="""#, 2.0)
        .with_429s(r#"resource="nodes""#, 1.0);
    let text = other.report().to_string();
    let resources = "for toys.a.io/status (9), pods (4), non-resource requests (2).\n";
    assert!(text.contains("\n16 requests got a 429 that flow control did not send"), "{text}");
    assert!(text.contains(resources), "{text}");

    let mixed = other.with_counter(REJECTED, TENANTS, 5.0);
    mixed.assert_says("jail", &["\n11 requests got", "counts include the 429s of flow control"]);

    for (of_flow_control, all) in [(0.0, 2.0), (1000.0, 2000.0), (9.0, 5.0)] {
        let flood = Incident::quiet().with_counter(REJECTED, TENANTS, of_flow_control);
        assert_eq!(json!(flood.with_429s(pods, all).report())["otherRejections"], Value::Null);
    }
}

#[test]
fn start_times_that_differ_by_one_second_are_of_one_server() {
    for (last_start_time, servers) in [(2.0, 1), (0.0, 1), (2.01, 1), (2.02, 2), (1.5, 2), (3.0, 2)]
    {
        let top = Incident { last_start_time, ..Incident::new() }.report();
        assert_eq!(json!(top)["servers"], servers, "{last_start_time}");
        assert_eq!(top.to_string().contains("responded"), servers == 2, "{top}");
    }
}

/// A level, a user, a verb, `[NAMESPACE/]RESOURCE`, and a number of such requests.
type Requests<'a> = (&'a str, &'a str, &'a str, &'a str, usize);

fn dumps_of(executing: &[Requests<'_>], waiting: &[Requests<'_>]) -> Sample {
    let time = "2026-01-01T00:00:01Z";
    let mut requests =
        "PriorityLevelName, FlowSchemaName, FlowDistingsher, ArriveTime, InitialSeats, \
        FinalSeats, StartTime, UserName, Verb, APIPath, Namespace, Resource, SubResource\n"
            .to_owned();
    for (list, started) in [(executing, time), (waiting, "0001-01-01T00:00:00Z")] {
        for (level, user, verb, resource, count) in list {
            let (namespace, resource) = resource.split_once('/').unwrap_or(("", *resource));
            let row = format!(
                "{level}, shared, , {time}, 1, 0, {started}, {user}, {verb}, /, {namespace}, {resource}, \n"
            );
            requests += &row.repeat(*count);
        }
    }

    let levels = "PriorityLevelName, WaitingRequests, ExecutingRequests, RejectedRequests\n\
        exempt, 0, 0, 0\ntenants, 0, 2, 0\n";
    Sample::read(levels, "PriorityLevelName, PendingRequests, SeatsInUse\n", &requests).unwrap()
}

/// Dumps in which `hog` has two seats of `tenants`, and `exempt` has these users' requests.
fn dumps_with_exempt(users: &[&str]) -> Sample {
    let exempt = users.iter().map(|user| ("exempt", *user, "list", "pods", 1));
    dumps_of(&Vec::from_iter(exempt.chain([("tenants", "hog", "list", "pods", 2)])), &[])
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
