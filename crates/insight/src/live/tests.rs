use super::*;
use crate::page::live::content;

const USER: &str = "<img src=x onerror=alert(1)>";

/// The level `tight` has 3 seats in use and two requests waiting; `jail` has no queues.
fn sample(rejected: u64) -> Sample {
    let levels = format!(
        "PriorityLevelName, WaitingRequests, ExecutingRequests, RejectedRequests\n\
         jail, 0, 1, 0\ntight, 2, 1, {rejected}\n"
    );
    let queues = "PriorityLevelName, PendingRequests, SeatsInUse\ntight, 2, 0\ntight, 0, 3\n";
    let (early, late, never) =
        ("2026-01-01T00:00:01Z", "2026-01-01T00:00:03.5Z", "0001-01-01T00:00:00Z");
    let requests = format!(
        "PriorityLevelName, FlowSchemaName, FlowDistingsher, ArriveTime, InitialSeats, FinalSeats, StartTime\n\
         tight, all, {USER}, {early}, 1, 0, {never}\ntight, all, {USER}, {late}, 1, 0, {never}\n\
         tight, all, {USER}, {early}, 3, 0, {early}\njail, jail, , {early}, 1, 2, {early}\n"
    );
    Sample::read(&levels, queues, &requests).unwrap()
}

fn scrape(started: u64, waited: u64, waits: u64) -> Metrics {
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
fn seats_come_from_queues_or_else_from_requests() {
    let mut monitor = Monitor::default();
    monitor.sample(100, sample(0));
    let [jail, tight] = ["jail", "tight"].map(|name| &monitor.levels[name]);
    assert_eq!((jail.seats, tight.seats, tight.longest_wait_seconds), (2, 3, 2.5));
    let heaviest = &monitor.heaviest_flows(1)[0];
    assert_eq!((&*heaviest.key[2], heaviest.now.seats, heaviest.now.waiting), (USER, 3, 2));
}

#[test]
fn rejections_count_from_the_first_sample_and_for_five_minutes() {
    let mut monitor = Monitor::default();
    let mut rejected_after = |now, total| {
        monitor.sample(now, sample(total));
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
fn the_mean_wait_is_that_between_two_scrapes_of_one_process() {
    let mut monitor = Monitor::default();
    let mut mean_after = |now, metrics| {
        monitor.sample(now, sample(0));
        monitor.scrape(now, metrics);
        (monitor.levels["tight"].history.points.last().unwrap().mean_wait, monitor.server_changed)
    };
    assert_eq!(mean_after(100, scrape(1, 50, 10)), (0.0, None));
    assert_eq!(mean_after(110, scrape(1, 56, 14)), (1.5, None));
    assert_eq!(mean_after(120, scrape(2, 90, 20)), (0.0, Some(120)));
}

#[test]
fn the_page_keeps_names_as_text_and_says_what_cannot_be_read() {
    let mut monitor = Monitor::default();
    monitor.sample(100, sample(0));
    monitor.scrape(100, scrape(1, 0, 0));
    monitor.fail(Source::Objects, "<b>forbidden".to_owned());
    let page = content(&monitor, "<i>prod", "", 100);
    for expected in ["&lt;img src=x", "&lt;b&gt;forbidden", "&lt;i&gt;prod", "borrows 1"] {
        assert!(page.contains(expected), "{expected}: {page}");
    }
    assert!(!page.contains("<img") && !page.contains("stale"));
    assert!(content(&monitor, "", "", 110).contains("stale"));
}
