//! What a report tells a user in trouble, on made-up logs whose truth is known.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use fastrand::Rng;
use insight::simulate::Intent;
use insight::simulate::{Forecast, Simulation, Verdict};
use insight::suggest::{Choices, Goal, Suggestion};
use insight::{Configuration, Metrics, Server, Subject, VerbSet, page};
use serde_json::{Value, json};

use crate::support::{event, level, lines, objects, rejected, schema, simulation, suggest, trace};

/// Gives the group `dev` a level without a queue. With `catch-all` there are 600 shares, so that
/// one share is one seat.
pub(crate) fn with_seats(seats: u32) -> Configuration {
    let mut shop = level("shop", seats, 0);
    shop["spec"]["limited"]["limitResponse"] = json!({ "type": "Reject" });
    let items = [shop, level("rest", 595 - seats, 0), schema("shop", "shop", "*")];
    Configuration::new(objects(&items).into_cluster(), Server::default())
}

/// Two minutes of random arrivals at the level of [`with_seats`]. `service` gives the mean service
/// time at each moment.
fn random_log(seats: u32, rate: f64, users: &[String], service: fn(f64) -> f64) -> Vec<Value> {
    let mut random = Rng::with_seed(1);
    let mut ends = Vec::new();
    let mut events = Vec::new();
    let mut now = 0.0;
    while now < 119.0 {
        now -= (1.0 - random.f64()).ln() / rate;
        let start = (now * 1e3).round() / 1e3;
        let seconds = (service(now) * (700.0 + 600.0 * random.f64())).round() / 1e3;
        let user = &users[random.usize(..users.len())];

        ends.retain(|end| *end > start);
        let mut event = if ends.len() < seats as usize {
            ends.push(start + seconds);
            event(user, start, seconds)
        } else {
            rejected(user, start)
        };
        event["auditID"] = events.len().to_string().into();
        event["requestURI"] = format!("/api/v1/namespaces/shop/pods/p{}", events.len()).into();
        event["verb"] = "get".into();
        events.push(event);
    }
    events
}

fn count_429s(events: &[Value]) -> u64 {
    events.iter().filter(|event| event["responseStatus"]["code"] == 429).count() as u64
}

/// Twelve tenants, whose requests take ten times as long in the second minute.
fn slow_webhook(seats: u32) -> Vec<Value> {
    let tenants = Vec::from_iter((0..12).map(|number| format!("tenant-{number}")));
    random_log(seats, 20.0, &tenants, |now| if now < 60.0 { 0.05 } else { 0.5 })
}

fn after_slow_webhook(seats: u32) -> Forecast {
    let base = with_seats(4);
    let new = with_seats(seats);
    let metrics = Metrics::default();
    let expectations = &["rejected<5".parse().unwrap()];
    let simulation = Simulation { expectations, ..simulation(&base, Some(&new), &metrics) };
    Forecast::of_log(&simulation, &trace(lines(slow_webhook(4)), &metrics), Intent::Unknown)
        .unwrap()
}

fn suggested(goal: Goal, user: &str, seats: u32, events: &[Value]) -> Suggestion {
    let base = with_seats(seats);
    let metrics = Metrics::default();
    let trace = trace(lines(events), &metrics);
    suggest(goal, user, &simulation(&base, None, &metrics), Some(&trace)).unwrap()
}

fn answer(text: &str) -> Vec<&str> {
    text.lines().take_while(|line| !line.is_empty()).collect()
}

/// Five times, `hog` takes all three seats for 2 s, and `victim` is served at its third try.
fn hog_and_victim() -> Vec<Value> {
    let round = |start: f64| {
        let hog = [0.0, 0.01, 0.02].map(|offset| event("hog", start + offset, 2.0));
        let tries = [rejected("victim", start + 0.5), rejected("victim", start + 1.503)];
        hog.into_iter().chain(tries).chain([event("victim", start + 2.506, 0.001)])
    };
    [0.0, 13.3, 29.7, 41.1, 55.9].into_iter().flat_map(round).collect()
}

#[test]
fn the_low_end_allows_for_slowness_that_caused_the_concurrency() {
    for seats in [6, 8, 12, 24] {
        let real = count_429s(&slow_webhook(seats));
        let range = after_slow_webhook(seats).range.unwrap();
        assert!(range.least <= real, "{seats} seats: {real} is below {range:?}");
    }
}

#[test]
fn an_untrusted_report_has_the_logs_numbers_but_no_prediction_and_no_verdict() {
    let forecast = after_slow_webhook(24);
    let text = forecast.to_string();
    let log = slow_webhook(4);
    let [why, logged, next] = answer(&text)[..] else { panic!("{text}") };
    assert!(why.starts_with("CANNOT BE TRUSTED: ") && next.contains("apf top --after"), "{text}");
    assert_eq!(
        logged,
        format!("In the log, {} of {} requests got a 429.", count_429s(&log), log.len())
    );

    let predicted = forecast.report.total.new.unwrap().rejected.to_string();
    assert!(!forecast.changes.is_empty() && text.contains("NOT MET: rejected<5"), "{text}");
    for text in [text, page::forecast(&forecast)] {
        let body = text.rsplit("</style>").next().unwrap();
        let mut words = body.split(|letter: char| !letter.is_alphanumeric());
        let banned = [&*predicted, "gains", "loses", "jailed", "better", "worse", "svg"];
        assert_eq!(words.find(|word| banned.contains(word)), None, "{body}");
    }
}

#[test]
fn an_untrusted_report_says_whether_its_whole_range_is_on_one_side_of_the_log() {
    let logged = count_429s(&slow_webhook(4));
    let mut sides = BTreeSet::new();
    for seats in [1, 2, 3, 5, 6, 24] {
        let forecast = after_slow_webhook(seats);
        let text = forecast.to_string();
        let Some((_, said)) = answer(&text)[0].split_once("too wide for a prediction.") else {
            continue;
        };
        let range = forecast.range.unwrap();
        let expected = match (range.most < logged, range.least > logged) {
            (true, _) => format!(" But all of it is below the {logged} in the log."),
            (_, true) => format!(" But all of it is above the {logged} in the log."),
            _ => String::new(),
        };
        assert_eq!(said, expected, "{seats} seats: {range:?}");
        sides.insert(expected);
    }
    assert!(sides.iter().any(|it| it.contains("below")) && sides.len() > 1, "{sides:?}");
}

#[test]
fn the_other_requests_of_a_narrowly_jailed_user_count_as_outside_the_jail() {
    let mut events = hog_and_victim();
    for event in events.iter_mut().filter(|event| event["user"]["username"] == "victim") {
        event["user"]["username"] = "hog".into();
        event["verb"] = "get".into();
        event["requestURI"] = "/api/v1/namespaces/shop/pods/a".into();
    }
    let base = with_seats(3);
    let metrics = Metrics::default();
    let trace = trace(lines(events), &metrics);
    let hog = Subject::User("hog".to_owned());
    let choices = Choices { only: Some(VerbSet::Lists), ..Choices::default() };
    let simulation = simulation(&base, None, &metrics);

    let suggestion =
        insight::suggest::suggest(Goal::Jail, &hog, choices, &simulation, Some(&trace));
    let text = suggestion.unwrap().to_string();
    assert!(text.starts_with("Limits the lists and watches of hog to "), "{text}");
    assert!(text.contains("no request outside the jail gets a 429, instead of 10"), "{text}");
    assert!(text.contains("Better off: hog."), "{text}");
}

#[test]
fn a_suggestion_begins_with_its_size_and_its_effect() {
    let suggestion = suggested(Goal::Jail, "hog", 3, &hog_and_victim());
    let text = suggestion.to_string();
    let title = format!("Limits hog to {} seat", suggestion.seats);
    let [size, effect, users] = answer(&text)[..] else { panic!("{text}") };
    assert!(size.starts_with(&title) && users.starts_with("Better off: victim."), "{text}");
    assert_eq!(
        effect,
        "With the change, no request outside the jail gets a 429, \
         instead of 10 in the simulation without it."
    );
}

#[test]
fn a_row_counts_the_retries_that_got_its_429s() {
    let text = suggested(Goal::Jail, "hog", 3, &hog_and_victim()).to_string();
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(words.contains("victim shop gains 15 -> 5 10 -> 0 "), "{text}");
}

#[test]
fn a_protected_user_gains_and_is_warned_of_borrowed_seats() {
    let log = random_log(40, 40.0, &["checkout", "batch"].map(str::to_owned), |_| 1.0);
    let suggestion = suggested(Goal::Protect, "checkout", 40, &log);
    let changes = &suggestion.forecast.as_ref().unwrap().changes;
    let own = changes.iter().find(|change| change.user == "checkout").unwrap();
    assert_eq!(own.verdict, Verdict::Gains, "{suggestion}");
    assert!(suggestion.to_string().contains("old level keeps the seats that it has borrowed"));
}

#[test]
fn a_jail_is_trusted_by_the_others_range() {
    // The log does not show whether the hog would wait in a queue, so its own range is wide.
    let flood = (0..2000).map(|number| event("hog", f64::from(number) / 20.0, 0.99));
    let others = (0..50).map(|number| event("ann", f64::from(number * number % 97), 0.01));
    let suggestion = suggested(Goal::Jail, "hog", 40, &Vec::from_iter(flood.chain(others)));
    let forecast = suggestion.forecast.as_ref().unwrap();
    let text = suggestion.to_string();
    let range = forecast.range.unwrap();
    assert!(range.most > 2 * range.least + 100 && forecast.report.distrust.is_empty(), "{text}");
    assert!(text.contains("The 429s inside the jail cannot be predicted."), "{text}");
}

/// Predicts more seats for 24 workers that share three, and sleep for a second after a 429.
fn busy_workers_with(seats: u32) -> Forecast {
    let mut random = Rng::with_seed(1);
    let mut due = BinaryHeap::from_iter((0..24).map(Reverse));
    let mut ends = Vec::new();
    let events = (0..1500).map(|number| {
        let Reverse(now): Reverse<u32> = due.pop().unwrap();
        ends.retain(|end| *end > now);
        let start = f64::from(now) / 1e3;
        let mut event = if ends.len() < 3 {
            let millis = random.u32(100..300);
            ends.push(now + millis);
            due.push(Reverse(now + millis + 2));
            event("ann", start, f64::from(millis) / 1e3)
        } else {
            due.push(Reverse(now + 1002));
            rejected("ann", start)
        };
        event["auditID"] = number.to_string().into();
        event["requestURI"] = format!("/api/v1/namespaces/shop/pods/p{number}").into();
        event["verb"] = "get".into();
        event
    });

    let base = with_seats(3);
    let new = with_seats(seats);
    let metrics = Metrics::default();
    let expectations = &["rejected<5".parse().unwrap()];
    let simulation = Simulation { expectations, ..simulation(&base, Some(&new), &metrics) };
    Forecast::of_log(&simulation, &trace(lines(events), &metrics), Intent::Unknown).unwrap()
}

#[test]
fn a_throughput_far_beyond_the_logged_concurrency_is_not_trusted() {
    let forecast = busy_workers_with(30);
    let doubt = "CANNOT BE TRUSTED: the range of the throughput of ann";
    assert!(forecast.to_string().starts_with(doubt), "{forecast}");
    assert_eq!(forecast.report.distrust.len(), 1);
    // The 429s end whatever the throughput is.
    assert!(forecast.passes(), "{forecast}");

    assert!(!busy_workers_with(4).report.distrust.concat().contains("throughput"));
}
