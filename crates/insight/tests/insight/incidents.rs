//! Whom `apf top` names and what it advises, from a log and from samples.

use insight::live::{Monitor, Sample, Source};
use insight::top::{self, By, Order, Query, QueryError, SampledTop, Samples};
use insight::{Metrics, Objects, Server};
use serde_json::{Value, json};

use crate::support::{event, level, lines, objects, on_bootstrap, rejected, schema, trace};

const TEAM_B: &str = "system:serviceaccounts:team-b";
const JOB_CONTROLLER: &str = "system:serviceaccount:kube-system:job-controller";
const VICTIM: &str = "system:serviceaccount:team-c:api";

fn accounts(namespace: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("system:serviceaccount:{namespace}:job-{number}")).collect()
}

/// The level `tenants` and its FlowSchema `shared`. With no queues, the level rejects.
pub(crate) fn tenants(queues: u32, has_distinguisher: bool) -> [Value; 2] {
    let mut level = level("tenants", 30, 0);
    level["spec"]["limited"]["limitResponse"] = match queues {
        0 => json!({ "type": "Reject" }),
        _ => json!({
            "type": "Queue", "queuing": { "queues": queues, "handSize": 1, "queueLengthLimit": 5 },
        }),
    };
    let mut schema = schema("shared", "tenants", "*");
    if !has_distinguisher {
        schema["spec"]["distinguisherMethod"] = Value::Null;
    }
    [level, schema]
}

/// Objects whose FlowSchema names only the user `hog`.
fn only_for_hog(mut items: [Value; 2]) -> [Value; 2] {
    items[1]["spec"]["rules"][0]["subjects"] =
        json!([{ "kind": "User", "user": { "name": "hog" } }]);
    items
}

/// Each flooder lists twenty times in the namespace `shop`, and gets five 429s. Each victim gets one
/// 429, in `namespace`.
fn top_of_log(
    items: &[Value],
    flooders: &[String],
    victims: &[String],
    namespace: &str,
) -> top::Top {
    let flood = flooders.iter().flat_map(|user| {
        let served = (0..20).map(|second| event(user, f64::from(second), 0.5));
        served.chain((0..5).map(|second| rejected(user, f64::from(second) + 0.25)))
    });
    let light = victims.iter().flat_map(|user| [event(user, 30.0, 0.001), rejected(user, 1.3)]);
    let light = light.map(|mut event| {
        event["requestURI"] = format!("/api/v1/namespaces/{namespace}/pods").into();
        event
    });

    let metrics = Metrics::default();
    let trace = trace(lines(flood.chain(light)), &metrics);
    let mut query = Query::new(By::User);
    query.input_flags = vec!["--audit".to_owned(), "my log".to_owned()];
    top::log(&trace, &on_bootstrap(items, Server::default()), &metrics, &query).unwrap()
}

#[test]
fn a_log_names_the_tenant_and_the_victim_above_the_table() {
    let top = top_of_log(&tenants(1, false), &accounts("team-b", 25), &[VICTIM.into()], "shop");
    let text = top.to_string();
    let headline = text.split("USER").next().unwrap();
    for expected in [
        "Level tenants rejected 126 requests".to_owned(),
        format!("(100%) went to group {TEAM_B}, 25 service accounts."),
        format!("429s:\n  {VICTIM}: 1 of 2 requests in level tenants\n\n"),
    ] {
        assert!(headline.contains(&expected), "{expected}: {text}");
    }
    assert!(
        text.ends_with(&format!(" suggest --jail-group {TEAM_B} --only lists --audit 'my log'\n")),
        "{text}"
    );
}

#[test]
fn at_most_five_victims_are_listed_and_a_light_member_of_the_tenant_is_one() {
    let victims = |names: &[String]| {
        let top = json!(top_of_log(&tenants(1, false), &accounts("team-b", 8), names, "shop"));
        Vec::from_iter(top["victims"].as_array().unwrap().iter().map(|it| it["user"].clone()))
    };
    assert_eq!(victims(&accounts("team-c", 9)).len(), 5);
    let member = "system:serviceaccount:team-b:api";
    assert_eq!(victims(&[member.to_owned()]), [member]);
}

#[test]
fn a_log_advises_no_jail_for_a_namespace_with_a_light_account() {
    let next = |light: &str| {
        let top = top_of_log(&tenants(1, false), &accounts("team-b", 8), &[light.into()], "shop");
        json!(top)["next"].to_string()
    };
    let spared = next("system:serviceaccount:team-b:api");
    assert!(spared.contains("--jail system:serviceaccount:team-b:job-"), "{spared}");
    assert!(spared.contains("every account in it, also system:serviceaccount:team-b:api,"));

    let whole = next(VICTIM);
    assert!(whole.contains("--jail-group") && whole.contains("limits every account"), "{whole}");
}

#[test]
fn a_namespace_with_its_own_level_is_said_to_slow_down_its_light_accounts() {
    let mut items = tenants(8, true);
    items[1]["spec"]["rules"][0]["subjects"] =
        json!([{ "kind": "Group", "group": { "name": TEAM_B } }]);
    let top = report(sampled(10, &dumps(&accounts("team-b", 4), &[])), &items);

    let text = top.to_string();
    assert_eq!(json!(top)["next"]["action"], "fixClient", "{text}");
    assert!(
        text.contains("slows down all its accounts") && !text.contains("only itself"),
        "{text}"
    );
}

#[test]
fn the_next_step_fits_the_level_and_spares_kubernetes() {
    let one = |name: &str| vec![name.to_owned()];
    let people = ["ann", "bob", "eve"].map(str::to_owned).to_vec();
    let victim = one(VICTIM);
    for (queues, has_distinguisher, flooders, victims, namespace, action, words) in [
        (8, false, one("hog"), &victim[..], "shop", "distinguish", "ByUser"),
        (8, false, people.clone(), &victim, "shop", "distinguish", "ByUser"),
        (8, false, accounts("team-b", 4), &victim, "own", "distinguish", "ByNamespace"),
        (8, false, accounts("team-b", 4), &victim, "shop", "jail", "--jail-group"),
        (8, true, one("hog"), &victim, "shop", "jail", "--jail hog"),
        (1, false, one("hog"), &victim, "shop", "jail", "--jail hog"),
        (0, false, one("hog"), &victim, "shop", "jail", "--jail hog"),
        (8, true, people.clone(), &victim, "shop", "protect", "--protect USER --audit"),
        (0, true, people, &victim, "shop", "protect", "type: Queue"),
        (1, true, accounts("kube-system", 4), &victim, "shop", "protect", "do not limit"),
        (1, true, accounts("kube-system", 1), &victim, "shop", "jail", "kube-system:job-0"),
        (1, true, one(JOB_CONTROLLER), &victim, "shop", "protect", "do not limit"),
        (1, true, one("system:node:n1"), &victim, "shop", "protect", "do not limit"),
        (1, true, one("system:kube-scheduler"), &victim, "shop", "protect", "do not limit"),
        (8, true, one("hog"), &[], "shop", "jail", "--jail hog"),
    ] {
        let top = top_of_log(&tenants(queues, has_distinguisher), &flooders, victims, namespace);
        let next = &json!(top)["next"];
        assert!(next["action"] == action && next.to_string().contains(words), "{words}: {top}");

        let text = next["text"].as_str().unwrap();
        let parts = ["wanted? If it is, ", "`nominalConcurrencyShares`", " If not, "];
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        assert!(action != "protect" || !top.to_string().contains("--jail"), "{top}");
    }
}

/// The next step for a log in which each user gets a 429 between slow lists.
fn next_step(items: &[Value], users: &[&str], query: &Query) -> Value {
    let events = users
        .iter()
        .flat_map(|user| [event(user, 0.0, 0.5), rejected(user, 0.25), event(user, 1.0, 0.5)]);
    let metrics = Metrics::default();
    let trace = trace(lines(events), &metrics);
    let top = top::log(&trace, &on_bootstrap(items, Server::default()), &metrics, query);
    json!(top.unwrap())["next"].take()
}

#[test]
fn the_advised_report_keeps_the_period() {
    let mut query = Query::new(By::User);
    query.after = Some("2001-02-03T04:05:06+01:00".parse().unwrap());
    query.before = Some("11:00".parse().unwrap());
    assert_eq!(
        next_step(&only_for_hog(tenants(8, false)), &["hog"], &query)["command"],
        "apiserver apf top --by user,verb,resource --after 2001-02-03T03:05:06Z --before 11:00:00"
    );
}

#[test]
fn the_advised_change_of_a_level_is_one_that_the_server_keeps() {
    let text = |items: &[Value]| {
        next_step(items, &["ann", "bob", "eve"], &Query::new(By::User))["text"].to_string()
    };
    let default = "seats: raise its `nominalConcurrencyShares`. Also set its annotation";
    assert!(text(&[]).contains(default), "{}", text(&[]));
    let capped = "raise its `borrowingLimitPercent`, or raise its `nominalConcurrencyShares`. More seats add no CPU time or memory. If not";
    assert!(text(&tenants(8, true)).contains(capped));
    assert!(text(&[schema("shared", "catch-all", "*")]).contains("cannot be changed"));
}

#[test]
fn a_jail_comes_after_a_level_with_fewer_429s() {
    let [own, mut for_hog] = only_for_hog([level("own", 1, 0), schema("own", "own", "*")]);
    for_hog["spec"]["matchingPrecedence"] = 400.into();
    let group_jail = [level("jail-dev", 1, 0), schema("jail-dev", "jail-dev", "shop")];

    for jail in [[own, for_hog], group_jail] {
        let items = [&jail[..], &tenants(8, true)].concat();
        let top = top_of_log(&items, &["hog".to_owned()], &[VICTIM.to_owned()], "own");
        let top = json!(top);
        assert_eq!(top["levels"][0]["name"], jail[0]["metadata"]["name"]);
        assert_eq!(top["next"]["level"], "tenants");
    }
}

/// Each value of `started` is another server.
fn metrics(started: u64, rejected: u64) -> Metrics {
    Metrics::parse(&format!(
        "process_start_time_seconds {started}0\n\
         apiserver_flowcontrol_current_limit_seats{{priority_level=\"tenants\"}} 4\n\
         apiserver_flowcontrol_nominal_limit_seats{{priority_level=\"tenants\"}} 4\n\
         apiserver_flowcontrol_rejected_requests_total\
         {{flow_schema=\"shared\",priority_level=\"tenants\",reason=\"queue-full\"}} {rejected}\n"
    ))
    .unwrap()
}

/// Dumps in which each entry of `executing` holds a seat for its own resource, and `waiting` wait.
pub(crate) fn dumps(executing: &[String], waiting: &[String]) -> Sample {
    let levels = format!(
        "PriorityLevelName, WaitingRequests, ExecutingRequests, RejectedRequests\ntenants, {}, {}, 0\n",
        waiting.len(),
        executing.len(),
    );
    let mut requests =
        "PriorityLevelName, FlowSchemaName, FlowDistingsher, ArriveTime, InitialSeats, \
        FinalSeats, StartTime, UserName, Verb, APIPath, Namespace, Resource, SubResource\n"
            .to_owned();
    let early = "2026-01-01T00:00:01Z";
    let late = "2026-01-01T00:00:03Z";
    for (number, user) in executing.iter().enumerate() {
        requests += &format!(
            "tenants, shared, , {late}, 1, 0, {late}, {user}, list, /, shop, r{number}, \n"
        );
    }
    for user in waiting {
        let never = "0001-01-01T00:00:00Z";
        requests +=
            &format!("tenants, shared, , {early}, 1, 0, {never}, {user}, get, /, own, pods, \n");
    }
    Sample::read(&levels, "PriorityLevelName, PendingRequests, SeatsInUse\n", &requests).unwrap()
}

/// Samples the same dumps for `seconds`. There is a 429 in each second.
fn sampled(seconds: u64, sample: &Sample) -> Monitor {
    let mut monitor = Monitor::summing(100);
    for second in 0..=seconds {
        monitor.sample(100 + second, sample.clone());
        monitor.scrape(100 + second, metrics(1, 1000 + second));
    }
    monitor
}

pub(crate) fn report_on_all(monitors: Vec<Monitor>, items: &[Value]) -> SampledTop {
    let objects = Objects::bootstrap(features::Release::default()).with(&objects(items));
    let samples = Samples { monitors, seconds: 10, objects: Some(objects), search_failure: None };
    SampledTop::new(samples, &Query::new(By::User)).unwrap()
}

fn report(monitor: Monitor, items: &[Value]) -> SampledTop {
    report_on_all(vec![monitor], items)
}

fn without_objects(monitor: Monitor) -> Samples {
    Samples { monitors: vec![monitor], ..Samples::default() }
}

#[test]
fn samples_open_with_the_level_the_reason_and_the_tenant() {
    let monitor = sampled(10, &dumps(&accounts("team-b", 4), &[VICTIM.to_owned()]));
    let top = report(monitor, &tenants(1, false));
    let headline = format!(
        "Level tenants rejected 10 requests, and had 1.0 requests waiting on average.\n  \
         10 of FlowSchema shared, for queue-full: The level's seats were taken, and the flow's \
         queues were full.\n  It has 4 seats now (4 nominal).\n  \
         Most of the seat time (100%) went to group {TEAM_B}, 4 service accounts.\n  \
         The main request was list r3, with 25% of that seat time.\n\
         This covers 10 seconds, and only the 1 API server that answered;"
    );
    assert!(top.to_string().starts_with(&headline), "{top}");

    let victim = json!({
        "names": [VICTIM], "level": "tenants", "requestsSeen": 1,
        "meanSeats": 0.0, "meanWaiting": 1.0, "longestWaitSeconds": 2.0,
    });
    assert_eq!(json!(top)["rows"][4], victim);
}

#[test]
fn five_minutes_of_samples_lose_no_429_and_no_light_row() {
    let executing = [vec!["few".to_owned(); 90], vec!["many".to_owned(); 110]].concat();
    let top = json!(report(sampled(305, &dumps(&executing, &[])), &tenants(1, false)));
    assert_eq!(top["rejected"], 305);
    assert_eq!(top["levels"][0]["holder"], json!({ "user": "many", "share": 0.55, "users": 1 }));
}

#[test]
fn samples_are_grouped_and_sorted_as_far_as_the_dumps_allow() {
    let mut query = Query::new(By::Namespace);
    query.by.push(By::Verb);
    for (order, first) in [(Order::Seats, ["shop", "list"]), (Order::Wait, ["own", "get"])] {
        query.order = order;
        let monitor = sampled(2, &dumps(&accounts("team-b", 4), &[VICTIM.to_owned()]));
        let top = json!(SampledTop::new(without_objects(monitor), &query).unwrap());
        assert_eq!(top["rows"][0]["names"], json!(first));
    }

    query.order = Order::Rejected;
    for query in [query, Query::new(By::UserAgent)] {
        assert!(matches!(SampledTop::check(&query), Err(QueryError::NeedsLog(..))));
    }
}

#[test]
fn nobody_is_named_if_the_samples_saw_little_of_the_level() {
    // One slow request does not explain the 429s of a level with four seats.
    for (seconds, seats) in [(10, 0), (10, 1), (0, 4)] {
        let mut monitor = sampled(seconds, &dumps(&vec!["slow".to_owned(); seats], &[]));
        monitor.scrape(111, metrics(1, 2000));
        let text = report(monitor, &tenants(0, true)).to_string();
        assert!(text.contains("saw too little") && !text.contains("jail"), "{text}");
    }
}

#[test]
fn a_client_slows_down_only_itself_only_if_the_flow_schemas_name_nobody_else() {
    let monitor = || sampled(10, &dumps(&vec!["hog".to_owned(); 4], &[]));
    for queues in [0, 8] {
        let shared = tenants(queues, true);
        for (items, action) in [(shared.clone(), "jail"), (only_for_hog(shared), "fixClient")] {
            let top = report(monitor(), &items);
            assert_eq!(json!(top)["next"]["action"], action);
            assert_eq!(top.to_string().contains("only itself"), action == "fixClient", "{top}");
        }
    }

    let top = SampledTop::new(without_objects(monitor()), &Query::new(By::User)).unwrap();
    assert_eq!(json!(top)["next"]["action"], "jail");
}

#[test]
fn a_quiet_report_names_its_servers_and_an_unknown_count_is_not_zero() {
    for (second_server, rejected, words) in [
        (1, json!(0), "No level rejected requests or kept them waiting.\nThis covers 10 seconds"),
        (
            2,
            Value::Null,
            "The 429s are unknown.\nThis covers 10 seconds, and only the 2 API servers",
        ),
    ] {
        let mut monitor = Monitor::summing(100);
        for (now, started) in [(100, 1), (110, second_server)] {
            monitor.sample(now, dumps(&[], &[]));
            monitor.scrape(now, metrics(started, 7));
        }
        let top = report(monitor, &[]);
        assert!(top.to_string().contains(words), "{top}");
        assert_eq!(json!(top)["rejected"], rejected);
    }
}

#[test]
fn a_source_that_cannot_be_read_is_named() {
    let forbidden = || {
        let mut monitor = Monitor::summing(100);
        monitor.fail(Source::Dumps, "Forbidden.".to_owned());
        monitor
    };
    let refusal = SampledTop::new(without_objects(forbidden()), &Query::new(By::User));
    assert_eq!(refusal, Err(QueryError::NoSample("Forbidden.".to_owned())));

    let mut monitor = forbidden();
    monitor.scrape(100, metrics(1, 5));
    monitor.scrape(110, metrics(1, 8));
    let text = report(monitor, &[]).to_string();
    assert!(text.starts_with("Level tenants rejected 3 requests."), "{text}");
    assert!(text.contains("Queues and users cannot be read. Forbidden."), "{text}");
}

/// A connection on which the server that started at `started` rejects one request a second.
fn connection(started: u64, users: &[String]) -> Monitor {
    let mut monitor = Monitor::summing(100);
    for second in 0..=10 {
        monitor.sample(100 + second, dumps(users, &[]));
        monitor.scrape(100 + second, metrics(started, 1000 * started + second));
    }
    monitor
}

#[test]
fn the_429s_of_two_servers_are_added_up_but_not_their_seats() {
    let hog = vec!["hog".to_owned(); 4];
    let top = report_on_all(vec![connection(1, &hog), connection(2, &hog)], &tenants(8, true));
    let text = top.to_string();
    for expected in ["Level tenants on server 2 rejected 10 requests", "the 2 API servers that"] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    assert!(!text.contains("mixed"), "{text}");

    let top = json!(top);
    assert_eq!(top["rejected"], 20);
    let rows = top["rows"].as_array().unwrap().iter();
    let seats = Vec::from_iter(rows.map(|row| json!([row["server"], row["meanSeats"]])));
    assert_eq!(seats, [json!([1, 4.0]), json!([2, 4.0])]);
}

#[test]
fn connections_that_change_servers_are_called_mixed_and_count_each_429_once() {
    let alternating = |first: u64| {
        let mut monitor = Monitor::summing(100);
        for second in 0..12 {
            let started = 1 + (first + second) % 2;
            monitor.sample(100 + second, dumps(&[], &[]));
            monitor.scrape(100 + second, metrics(started, 1000 * started + second));
        }
        monitor
    };
    let top = report_on_all(vec![alternating(0), alternating(1)], &tenants(8, true));
    let text = top.to_string();
    assert!(
        text.contains("2 API servers responded on one connection, so the samples are mixed."),
        "{text}"
    );
    assert_eq!([&json!(top)["rejected"], &json!(top)["servers"]], [20, 2]);
}
