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
        let history = &monitor.levels["tight"].history;
        (history.rejected(), history.points.len())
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
    let mut monitor = Monitor::default();
    let mut mean_after = |now, metrics| {
        monitor.sample(now, dumps_with_rejections(0));
        monitor.scrape(now, metrics);
        (monitor.levels["tight"].history.points.last().unwrap().mean_wait, monitor.server_changed)
    };
    assert_eq!(mean_after(100, metrics_with_waits(1, 50, 10)), (0.0, None));
    assert_eq!(mean_after(110, metrics_with_waits(1, 56, 14)), (1.5, None));
    assert_eq!(mean_after(120, metrics_with_waits(2, 90, 20)), (0.0, Some(120)));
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
    let mut monitor = Monitor::default();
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
        monitor.levels["tight"].history.rejected()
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
    assert_eq!(monitor.levels["tight"].history.rejected(), 0);
    assert!(content(&monitor, "", "", 103).contains(">unknown</dd>"));
}

#[test]
fn heaviest_users_are_listed_even_if_flows_are_by_namespace() {
    let time = "2026-01-01T00:00:01Z";
    let row =
        |details: &str| format!("tight, all, shop, {time}, 2, 0, {time}, {USER}, {details}\n");
    let requests = "PriorityLevelName, FlowSchemaName, FlowDistingsher, ArriveTime, InitialSeats, \
                    FinalSeats, StartTime, UserName, Verb, APIPath, Resource, SubResource\n"
        .to_owned()
        + &row("list, /api/v1/pods, pods, ").repeat(2)
        + &row(&format!("get, {DUMPS}dump_requests, , "));
    let mut monitor = Monitor::default();
    monitor.sample(
        100,
        Sample { senders: SenderRow::read(&requests).unwrap(), ..dumps_with_rejections(0) },
    );
    let [only] = &monitor.heaviest_users(5)[..] else { panic!("not one row") };
    assert_eq!(
        (only.key.each_ref().map(String::as_str), only.now.seats),
        ([USER, "list pods", "tight"], 4)
    );
    let page = content(&monitor, "", "", 100);
    assert!(page.contains("list pods") && !page.contains("<img"));
}
