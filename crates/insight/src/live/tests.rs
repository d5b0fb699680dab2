use super::*;
use crate::page::live::content;

const USER: &str = "<img src=x onerror=alert(1)>";

/// The level `tight` has 3 seats in use and two requests waiting; `jail` has no queues.
fn dumps_with_rejections(rejected: u64) -> Sample {
    let levels = format!(
        "PriorityLevelName, WaitingRequests, ExecutingRequests, RejectedRequests\n\
         jail, 0, 1, 0\ntight, 2, 1, {rejected}\n"
    );
    let queues = "PriorityLevelName, PendingRequests, SeatsInUse\ntight, 2, 0\ntight, 0, 3\n";
    let early = "2026-01-01T00:00:01Z";
    let late = "2026-01-01T00:00:03.5Z";
    let never = "0001-01-01T00:00:00Z";
    let requests = format!(
        "PriorityLevelName, FlowSchemaName, FlowDistingsher, ArriveTime, InitialSeats, FinalSeats, StartTime\n\
         tight, all, {USER}, {early}, 1, 0, {never}\ntight, all, {USER}, {late}, 1, 0, {never}\n\
         tight, all, {USER}, {early}, 3, 0, {early}\njail, jail, , {early}, 1, 2, {early}\n"
    );
    Sample::read(&levels, queues, &requests).unwrap()
}

fn metrics_with_waits(started: u64, waited: u64, waits: u64) -> Metrics {
    let name = "apiserver_flowcontrol_request_wait_duration_seconds";
    Metrics::parse(&format!(
        "process_start_time_seconds {started}\n\
         apiserver_flowcontrol_current_limit_seats{{priority_level=\"tight\"}} 3\n\
         apiserver_flowcontrol_nominal_limit_seats{{priority_level=\"tight\"}} 2\n\
         {name}_sum{{priority_level=\"tight\"}} {waited}\n{name}_count{{priority_level=\"tight\"}} {waits}\n"
    ))
    .unwrap()
}

/// The metrics of a level `tight` with 2 of 3 seats in use and 4 requests waiting. Each rejection
/// is a level, a FlowSchema, a reason and a count.
fn metrics_with_rejections(started: f64, rejections: &[(&str, &str, &str, u64)]) -> Metrics {
    let mut text = format!("process_start_time_seconds {started}\n");
    for sample in [
        r#"current_limit_seats{priority_level="tight"} 3"#,
        r#"current_executing_seats{flow_schema="a",priority_level="tight"} 1"#,
        r#"current_executing_seats{flow_schema="b",priority_level="tight"} 1"#,
        r#"current_inqueue_requests{flow_schema="a",priority_level="tight"} 4"#,
    ] {
        text += &format!("apiserver_flowcontrol_{sample}\n");
    }
    for (level, schema, reason, count) in rejections {
        text += &format!(
            "apiserver_flowcontrol_rejected_requests_total\
             {{flow_schema={schema:?},priority_level={level:?},reason={reason:?}}} {count}\n"
        );
    }
    Metrics::parse(&text).unwrap()
}

/// The words of the page, with the level `tight` chosen.
fn page_text(monitor: &Monitor, now: u64) -> String {
    let page = content(monitor, "", "tight", now);
    let texts = page.split('<').filter_map(|piece| Some(piece.split_once('>')?.1));
    texts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_shows(monitor: &Monitor, now: u64, expected: &str) {
    let text = page_text(monitor, now);
    assert!(text.contains(expected), "{expected}: {text}");
}

/// Into how many pieces the line of each chart is broken.
fn line_pieces(monitor: &Monitor, now: u64) -> Vec<usize> {
    let page = content(monitor, "", "tight", now);
    let lines = page.split("class=\"line\" d=\"").skip(1);
    lines.map(|rest| rest.split('"').next().unwrap().matches('M').count()).collect()
}

#[test]
fn seats_in_use_are_summed_from_requests_if_a_level_has_no_queues() {
    let mut monitor = Monitor::default();
    monitor.sample(100, dumps_with_rejections(0));
    let [jail, tight] = ["jail", "tight"].map(|name| &monitor.levels[name]);
    assert_eq!((jail.seats, tight.seats, tight.longest_wait_seconds), (2, 3, 2.5));
    let heaviest = &monitor.heaviest_flows(1)[0];
    assert_eq!((&*heaviest.key[2], heaviest.now.seats, heaviest.now.waiting), (USER, 3, 2));
}

#[test]
fn rejections_are_counted_since_the_first_sample_and_expire_after_five_minutes() {
    let mut monitor = Monitor::default();
    let mut rejected_after = |now, total| {
        monitor.sample(now, dumps_with_rejections(total));
        (monitor.rejections.total_of_level("tight"), monitor.levels["tight"].history.points.len())
    };
    assert_eq!(rejected_after(100, 1000), (0, 1));
    assert_eq!(rejected_after(103, 1007), (7, 4));
    assert_eq!(rejected_after(103, 1008), (8, 4));
    assert_eq!(rejected_after(403, 1008), (0, 300));
    assert_eq!(rejected_after(404, 5), (0, 300));
    assert_eq!(monitor.server_changed, Some(404));
}

#[test]
fn mean_wait_is_computed_between_two_scrapes_of_the_same_process() {
    let mut monitor = Monitor::new(100);
    let mut mean_after = |now, metrics| {
        monitor.sample(now, dumps_with_rejections(0));
        monitor.scrape(now, metrics);
        let newest = monitor.levels["tight"].history.points.last().unwrap().unwrap();
        (newest.mean_wait, monitor.server_changed)
    };
    assert_eq!(mean_after(100, metrics_with_waits(1, 50, 10)), (None, None));
    assert_eq!(mean_after(110, metrics_with_waits(1, 56, 14)), (Some(1.5), None));
    assert_eq!(mean_after(120, metrics_with_waits(5, 90, 20)), (None, Some(120)));
}

#[test]
fn the_page_escapes_html_and_shows_fetch_errors() {
    let mut monitor = Monitor::default();
    monitor.sample(100, dumps_with_rejections(0));
    monitor.scrape(100, metrics_with_waits(1, 0, 0));
    monitor.fail(Source::Objects, "<b>forbidden".to_owned());
    let page = content(&monitor, "<i>prod", "", 100);
    for expected in ["&lt;img src=x", "&lt;b&gt;forbidden", "&lt;i&gt;prod", "borrows 1"] {
        assert!(page.contains(expected), "{expected}: {page}");
    }
    assert!(!page.contains("<img") && !page.contains("stale"));
    assert!(content(&monitor, "", "", 110).contains("stale"));
}

#[test]
fn rejections_are_counted_per_server_behind_a_load_balancer() {
    let mut monitor = Monitor::new(100);
    let mut rejected_after = |now, started: f64, total: u64| {
        let name = "apiserver_flowcontrol_rejected_requests_total";
        let text = format!(
            "process_start_time_seconds {started}\n\
             {name}{{priority_level=\"tight\",reason=\"queue-full\"}} {}\n\
             {name}{{priority_level=\"tight\",reason=\"time-out\"}} {}\n",
            total / 2,
            total.div_ceil(2),
        );
        monitor.sample(now, dumps_with_rejections(total));
        monitor.scrape(now, Metrics::parse(&text).unwrap());
        monitor.rejections.total_of_level("tight")
    };

    for now in [100, 102, 104] {
        assert_eq!([rejected_after(now, 1.25, 0), rejected_after(now + 1, 1.5, 140)], [0, 0]);
    }
    assert_eq!(rejected_after(110, 1.25, 7), 7);
    assert_eq!(rejected_after(111, 1.5, 145), 12);

    // These 429s may be older than the window, so they are not counted.
    assert_eq!(rejected_after(900, 1.5, 500), 0);
    assert!(content(&monitor, "", "", 900).contains("2 API servers seen"));

    assert!(!monitor.wants_scrape());
    monitor.sample(901, dumps_with_rejections(501));
    assert!(monitor.wants_scrape());
}

#[test]
fn without_metrics_the_429s_of_several_servers_are_unknown() {
    let mut monitor = Monitor::default();
    for (now, total) in (100..).zip([0, 140, 0, 140]) {
        monitor.sample(now, dumps_with_rejections(total));
    }
    let page = content(&monitor, "", "tight", 103);
    assert!(page.contains(">unknown</dd>"));
    assert!(!page.contains("280") && !page.contains("429s per second"), "{page}");
}

/// Executing requests of one seat. Each is a level, a user, a verb, a path and a resource.
fn senders(requests: &[[&str; 5]]) -> Vec<SenderRow> {
    let time = "2026-01-01T00:00:01Z";
    let mut text = "PriorityLevelName, FlowSchemaName, FlowDistingsher, ArriveTime, InitialSeats, \
                    FinalSeats, StartTime, UserName, Verb, APIPath, Namespace, Resource, SubResource\n"
        .to_owned();
    for [level, user, verb, path, resource] in requests {
        text += &format!(
            "{level}, all, shop, {time}, 1, 0, {time}, {user}, {verb}, {path}, , {resource}, \n"
        );
    }
    SenderRow::read(&text).unwrap()
}

/// The user, level, main request and seats of the heaviest users after one sample.
fn heaviest_users(requests: &[[&str; 5]], count: usize) -> Vec<String> {
    let mut monitor = Monitor::default();
    monitor.sample(100, dumps_with_rejections(0));
    monitor.sample(100, Sample { senders: senders(requests), ..dumps_with_rejections(1) });
    assert!(!content(&monitor, "", "", 100).contains("<img"));

    let rows = monitor.heaviest_users(count).into_iter();
    rows.map(|row| format!("{} {} {}", row.key.join(" "), row.main_request, row.now.seats))
        .collect()
}

#[test]
fn heaviest_users_are_ranked_by_user_and_level_and_have_their_main_request() {
    let names = Vec::from_iter((0..70).map(|number| format!("r{number}")));
    let wide = names.iter().map(|resource| ["tight", USER, "list", "/", resource]);
    let light = names.iter().flat_map(|user| [["jail", user, "get", "/", "pods"]; 3]);
    let requests = Vec::from_iter(wide.chain(light).chain([["tight", USER, "list", "/", "r7"]]));
    assert_eq!(heaviest_users(&requests, 1), [format!("{USER} tight list r7 71")]);
}

#[test]
fn a_level_that_rejects_has_its_heaviest_user_listed() {
    let heavy = ["jail", "ann", "get", "/", "pods"];
    let requests =
        [heavy, heavy, ["tight", "bob", "get", "/", "pods"], ["calm", "eve", "get", "/", "pods"]];
    assert_eq!(heaviest_users(&requests, 1), ["ann jail get pods 2", "bob tight get pods 1"]);
}

#[test]
fn heaviest_users_leave_out_only_the_pages_own_requests() {
    let dump = format!("{DUMPS}dump_requests");
    let requests = [
        ["tight", "viewer", "get", &dump, ""],
        ["tight", "viewer", "get", "/metrics", ""],
        [
            "tight",
            "viewer",
            "list",
            "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
            "flowschemas",
        ],
        ["tight", "viewer", "list", "/api/v1/pods", "pods"],
        ["tight", "scraper", "get", "/metrics", ""],
    ];
    assert_eq!(
        heaviest_users(&requests, 5),
        ["scraper tight get /metrics 1", "viewer tight list pods 1"]
    );
}

#[test]
fn rejections_are_listed_by_flow_schema_with_their_reason() {
    let mut monitor = Monitor::new(100);
    monitor.sample(100, dumps_with_rejections(0));
    monitor.scrape(100, metrics_with_rejections(1.0, &[("tight", "old", "time-out", 9)]));
    assert!(!page_text(&monitor, 100).contains("Why requests got a 429"));

    let rejections = [
        ("tight", "old", "time-out", 9),
        ("tight", "few", "time-out", 1),
        ("tight", "many", "queue-full", 7),
        ("jail", "<jailed>", "concurrency-limit", 2),
    ];
    monitor.sample(101, dumps_with_rejections(8));
    monitor.scrape(101, metrics_with_rejections(1.0, &rejections));
    assert_shows(
        &monitor,
        101,
        "429s in 2 s \
         many tight The level's seats were taken, and the flow's queues were full. queue-full 7 \
         &lt;jailed&gt; jail The level's seats were taken, and it has no queues. concurrency-limit 2 \
         few tight The requests waited too long for a seat, or their clients gave up. time-out 1 \
         Priority levels",
    );
}

#[test]
fn the_charts_have_a_gap_where_the_server_failed_or_was_silent() {
    for (has_failed, resumed, pieces) in
        [(true, 117, 2), (false, 117, 2), (true, 103, 2), (false, 103, 1)]
    {
        let mut monitor = Monitor::new(100);
        monitor.sample(100, dumps_with_rejections(0));
        monitor.sample(101, dumps_with_rejections(5));
        if has_failed {
            monitor.fail(Source::Dumps, "refused".to_owned());
        }
        monitor.sample(resumed, dumps_with_rejections(5));

        assert_eq!(line_pieces(&monitor, resumed), [pieces; 3], "{has_failed} {resumed}");
        assert_shows(&monitor, resumed, if pieces == 2 { "01:42: unknown" } else { "01:42: 3" });
    }
}

#[test]
fn the_chart_of_429s_has_a_gap_while_the_metrics_fail() {
    let mut monitor = Monitor::new(100);
    for (now, count) in [(100, 0), (101, 5)] {
        monitor.sample(now, dumps_with_rejections(count));
        monitor.scrape(now, metrics_with_rejections(1.0, &[("tight", "a", "time-out", count)]));
    }
    monitor.fail(Source::Metrics, "forbidden".to_owned());
    monitor.sample(102, dumps_with_rejections(9));
    assert_shows(&monitor, 102, "00:01:41: 5 00:01:42: unknown");
}

#[test]
fn the_total_keeps_the_429s_of_a_deleted_level() {
    let mut monitor = Monitor::new(100);
    monitor.sample(100, dumps_with_rejections(0));
    monitor.scrape(100, metrics_with_rejections(1.0, &[]));
    monitor.scrape(100, metrics_with_rejections(1.0, &[("tight", "a", "time-out", 5)]));

    let mut without_tight = dumps_with_rejections(0);
    without_tight.levels.retain(|row| row.level != "tight");
    monitor.sample(101, without_tight);
    assert_shows(&monitor, 101, "429s in 2 s 5 Why");

    // These were rejected between the last scrape and the deletion.
    monitor.scrape(101, metrics_with_rejections(1.0, &[("tight", "a", "time-out", 8)]));
    assert_shows(&monitor, 101, "429s in 2 s 8 Why");
}

#[test]
fn without_metrics_the_first_429s_of_a_new_level_are_counted() {
    let mut monitor = Monitor::new(100);
    monitor.sample(100, Sample::default());
    monitor.sample(101, dumps_with_rejections(4));
    assert_shows(&monitor, 101, "unknown tight The reason is only in the metrics. 4");
}

#[test]
fn all_429s_of_a_server_count_if_it_started_after_the_page() {
    // The last server's clock is an hour ahead, so it may have started long ago.
    for (started, expected) in [(105.5, 7), (111.0, 7), (100.2, 0), (50.0, 0), (3650.0, 0)] {
        let mut monitor = Monitor::new(100);
        monitor.scrape(100, metrics_with_rejections(1.0, &[("tight", "a", "time-out", 30)]));
        monitor.scrape(110, metrics_with_rejections(started, &[("tight", "a", "time-out", 7)]));
        assert_eq!(monitor.rejections.total(), expected, "{started}");
    }
}

#[test]
fn the_metrics_stand_in_for_dumps_that_cannot_be_read() {
    let mut monitor = Monitor::new(100);
    for (now, count) in [(100, 1), (110, 6)] {
        monitor.fail(Source::Dumps, "forbidden".to_owned());
        assert!(monitor.wants_scrape());
        monitor.scrape(now, metrics_with_rejections(1.0, &[("tight", "a", "time-out", count)]));
    }
    monitor.fail(Source::Dumps, "forbidden".to_owned());
    for expected in [
        "live, 00:01:50",
        "Queues, users and flows cannot be read. forbidden",
        "Waiting 4 Longest wait now unknown 429s in 11 s 5",
        "tight 2 of 3",
    ] {
        assert_shows(&monitor, 115, expected);
    }
    assert_eq!(line_pieces(&monitor, 115), [1; 3]);
    assert!(!page_text(&monitor, 115).contains("Heaviest"));

    monitor.fail(Source::Metrics, "refused".to_owned());
    assert_shows(&monitor, 115, "last read at 00:01:50");

    monitor.sample(116, dumps_with_rejections(6));
    assert_shows(&monitor, 116, "Heaviest flows");
}

#[test]
fn the_metrics_do_not_bring_back_a_deleted_level() {
    let mut monitor = Monitor::new(100);
    monitor.configure(Some(Linted::new(Objects::default(), None)));
    monitor.fail(Source::Dumps, "forbidden".to_owned());
    monitor.scrape(100, metrics_with_rejections(1.0, &[]));
    assert!(monitor.sampled.is_some() && !monitor.levels.contains_key("tight"));
}

#[test]
fn findings_look_outdated_until_a_lost_connection_is_back() {
    let mut monitor = Monitor::new(100);
    monitor.configure(Some(Linted::new(Objects::default(), None)));
    monitor.sample(100, dumps_with_rejections(0));
    assert!(!content(&monitor, "", "", 100).contains("outdated"));

    for source in [Source::Dumps, Source::Metrics, Source::Objects] {
        monitor.fail(source, "refused".to_owned());
        assert!(content(&monitor, "", "", 101).contains("\"outdated\"><h2>Lint"));
    }

    monitor.sample(102, dumps_with_rejections(0));
    let page = content(&monitor, "", "", 102);
    assert!(!page.contains("outdated") && !page.contains("refused"), "{page}");
    assert!(monitor.wants_scrape());
}

#[test]
fn a_burst_of_429s_is_charted_in_the_seconds_in_which_the_dumps_saw_it() {
    let mut monitor = Monitor::new(100);
    monitor.scrape(100, metrics_with_rejections(1.0, &[]));
    for (now, total) in (100..).zip([0, 0, 0, 0, 0, 0, 0, 0, 120, 200]) {
        monitor.sample(now, dumps_with_rejections(total));
    }
    monitor.scrape(109, metrics_with_rejections(1.0, &[("tight", "a", "queue-full", 200)]));
    let charted = [107, 108, 109].map(|second| monitor.rejections.in_second("tight", second));
    assert_eq!(charted, [0, 120, 80]);
}

#[test]
fn a_restart_is_mentioned_briefly_and_is_no_second_server() {
    let mut monitor = Monitor::new(100);
    for (now, started) in [(100, 1.0), (110, 108.0)] {
        monitor.sample(now, dumps_with_rejections(0));
        monitor.scrape(now, metrics_with_rejections(started, &[]));
    }
    assert_shows(&monitor, 110, "1 API server seen At 00:01:50 UTC, the API server restarted, or");
    assert!(!content(&monitor, "", "", 110).contains("class=\"alert\""));
    assert!(!page_text(&monitor, 150).contains("restarted"));

    // The first server is still there after all.
    monitor.scrape(111, metrics_with_rejections(1.0, &[]));
    assert_shows(&monitor, 111, "2 API servers seen");
}

#[test]
fn the_findings_name_no_flag_of_lint() {
    let mut objects = Objects::bootstrap(Release::default());
    let spec = serde_json::json!({ "priorityLevelConfiguration": { "name": "missing" } });
    let schema = serde_json::json!({ "metadata": { "name": "a" }, "spec": spec });
    objects.add_schema(serde_json::from_value(schema).unwrap(), None);
    let findings = Linted::new(objects, None).findings.unwrap();
    let dangling = findings.iter().find(|finding| finding.rule == crate::lint::Rule::Dangling);
    assert_eq!(dangling.unwrap().fix, "create the level or correct its name");
}

#[test]
fn a_node_without_its_group_is_pointed_to_that_group() {
    for (groups, is_pointed) in [(vec![], true), (vec!["system:nodes".to_owned()], false)] {
        let request = Request::new("system:node:n1", &groups, "GET", "/api/v1/pods").unwrap();
        let explained =
            Monitor::default().explain(Objects::bootstrap(Release::default()), &request);
        let text = crate::page::live::explanation(&explained, 0);
        assert_eq!(text.contains("is in the group system:nodes"), is_pointed, "{text}");
    }
}

#[test]
fn a_service_account_is_explained_with_the_groups_of_its_token() {
    let user = "system:serviceaccount:default:default";
    let request = Request::new(user, &["team-a".to_owned()], "GET", "/api/v1/pods").unwrap();
    let explained = Monitor::default().explain(Objects::bootstrap(Release::default()), &request);
    let text = crate::page::live::explanation(&explained, 0);
    assert!(text.contains("level workload-low") && text.contains("team-a"), "{text}");
    assert!(text.contains("(sizes unknown)") && !text.contains("--metrics"), "{text}");
    assert!(text.contains("(nominal seats: unknown)"), "{text}");
}

#[test]
fn a_silent_server_gets_an_alert_before_the_requests_time_out() {
    let is_alerted = |monitor: &Monitor, now| page_text(monitor, now).contains("does not respond");
    let mut monitor = Monitor::new(90);
    assert_eq!([93, 94].map(|now| is_alerted(&monitor, now)), [false, true]);
    monitor.sample(100, dumps_with_rejections(0));
    assert_eq!([103, 104].map(|now| is_alerted(&monitor, now)), [false, true]);
    monitor.fail(Source::Dumps, "Refused.".to_owned());
    assert!(!is_alerted(&monitor, 104));
}

#[test]
fn the_heaviest_users_say_if_the_samples_missed_a_level_that_rejects() {
    // The seconds in which the samples see a user, and those that have 429s.
    for (seen, rejecting, is_missed) in [
        (0..0, [0..60, 0..0], true),
        (0..60, [0..60, 0..0], false),
        (20..30, [20..30, 0..0], false),
        (0..30, [40..43, 0..0], true),
        (0..30, [0..30, 50..53], true),
        (50..60, [0..30, 55..56], true),
    ] {
        let mut monitor = Monitor::new(100);
        let mut rejected = 0;
        for second in 0..60 {
            rejected += 100 * u64::from(rejecting.iter().any(|range| range.contains(&second)));
            let ann = [["tight", "ann", "list", "/", "pods"]; 3];
            let senders = if seen.contains(&second) { senders(&ann) } else { Vec::new() };
            monitor.sample(100 + second, Sample { senders, ..dumps_with_rejections(rejected) });
        }
        let text = page_text(&monitor, 159);
        let remark = "Heaviest users Requests got a 429 in tight. The samples saw too little";
        assert_eq!(text.contains(remark), is_missed, "{seen:?} {rejecting:?}");
    }
}

#[test]
fn a_level_that_rejects_has_the_user_listed_who_was_busiest_at_that_time() {
    let mut monitor = Monitor::new(100);
    for second in 0..90_u64 {
        let busy = [["jail", "busy", "list", "/", "pods"]; 9];
        let in_tight = match second {
            0..60 => vec![["tight", "steady", "list", "/", "pods"]; 2],
            60..72 => vec![["tight", "flood", "list", "/", "pods"]; 3],
            _ => Vec::new(),
        };
        let senders = senders(&[&busy[..], &in_tight].concat());
        let rejected = 10 * (second.clamp(59, 71) - 59);
        monitor.sample(100 + second, Sample { senders, ..dumps_with_rejections(rejected) });
    }
    let users = Vec::from_iter(monitor.heaviest_users(1).into_iter().map(|row| &row.key[0]));
    assert_eq!(users, ["busy", "flood"]);
}

#[test]
fn a_request_that_waits_in_vain_is_not_said_to_be_missed() {
    let mut senders = senders(&[["tight", "developer", "list", "/", "pods"]]);
    senders[0].request.is_executing = false;
    let mut monitor = Monitor::new(100);
    monitor.sample(100, Sample { senders, ..dumps_with_rejections(0) });
    monitor.sample(101, dumps_with_rejections(1));

    let text = page_text(&monitor, 101);
    assert!(text.contains("developer list pods") && !text.contains("too little"), "{text}");
}

/// A sample whose only request is the one that fetched it, in `level`.
fn sample_of_own_request(level: &str) -> Sample {
    let senders = senders(&[[level, "viewer", "get", &format!("{DUMPS}dump_requests"), ""]]);
    Sample { requests: vec![senders[0].request.clone()], senders, ..dumps_with_rejections(0) }
}

#[test]
fn the_pages_own_requests_are_no_flow() {
    let mut monitor = Monitor::new(100);
    monitor.sample(100, sample_of_own_request("tight"));
    assert_eq!(monitor.heaviest_flows(1), []);
}

#[test]
fn the_pages_own_requests_are_said_to_wait_while_the_server_is_up() {
    for (level, alert) in [
        ("tight", "They go to level tight, and may wait there."),
        ("exempt", "The cluster is up, but does not answer the page's own requests."),
    ] {
        let mut monitor = Monitor::new(100);
        monitor.sample(100, sample_of_own_request(level));
        assert_eq!([101, 102].map(|now| monitor.wants_liveness_check(now)), [false, true]);
        monitor.confirm_liveness(103);
        assert_shows(&monitor, 104, alert);
        assert_shows(&monitor, 107, "The cluster does not respond.");
    }
}

#[test]
fn the_count_of_429s_is_unknown_while_the_metrics_fail() {
    let mut monitor = Monitor::new(100);
    monitor.scrape(100, metrics_with_rejections(1.0, &[]));
    monitor.sample(100, dumps_with_rejections(0));
    monitor.fail(Source::Metrics, "forbidden".to_owned());
    monitor.sample(101, dumps_with_rejections(9));
    assert_shows(&monitor, 101, "429s in 2 s unknown");

    monitor.scrape(101, metrics_with_rejections(1.0, &[("tight", "a", "time-out", 9)]));
    assert_shows(&monitor, 101, "429s in 2 s 9");
}

#[test]
fn a_level_without_seats_gets_an_axis_of_whole_numbers() {
    let mut monitor = Monitor::new(100);
    let levels = vec![LevelRow { level: "tight".to_owned(), ..LevelRow::default() }];
    monitor.sample(100, Sample { levels, ..Sample::default() });
    assert_shows(&monitor, 100, "Seats in use 0 1 2 ");
}
