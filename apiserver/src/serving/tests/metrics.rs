//! Tests the metrics of flow control and validation, under a load whose effects can be calculated.
//!
//! The priority level `busy` has 2 of 100 seats, may lend 1 and borrow 2, and has one queue of
//! length 3. Its requests are watches whose initial events are not read, so each keeps its seat.
//!
//! | second | what happens |
//! | --- | --- |
//! | 5 | Six watches arrive: two run, three wait, and one is rejected. |
//! | 10 | The level borrows two seats, and two more watches run. |
//! | 20 | The last watch has waited too long. Then the clients leave. |
//! | 23 | A valid and an invalid write were sent. |
//! | 24 | The level has grown, and was nearly full for centuries. |

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::{FLOW_SCHEMAS, LEVELS, PausedServer, named, sample, sleep_seconds};
use crate::telemetry::metrics::tests::registered_names;

/// The second of a scrape, the metric, a part of its labels or `-`, and its value or range. A name
/// that does not begin with `apiserver_` has the prefix of flow control, and belongs to `busy`.
///
/// A watermark is visible for only one second, starting at an unknown time. So its row lists two
/// scrapes, and the higher value counts.
const ROWS: &str = r#"
    5.9,6.4  apiserver_current_inflight_requests        readOnly            2..3
    5.9,6.4  apiserver_current_inqueue_requests         readOnly            3..4

    8   nominal_limit_seats                             -                   2
    8   lower_limit_seats                               -                   1
    8   upper_limit_seats                               -                   4
    8   current_limit_seats                             -                   2
    8   work_estimated_seats_sum                        -                   6
    8   dispatched_requests_total                       -                   2
    8   current_executing_requests                      -                   2
    8   current_executing_seats                         -                   2
    8   current_inqueue_requests                        -                   3
    8   current_inqueue_seats                           -                   3
    8   request_queue_length_after_enqueue_sum          -                   8
    8   rejected_requests_total                         queue-full          1
    8   demand_seats_sum                                -                   7.5e9
    8   priority_level_seat_utilization_sum             executing           3e9
    8   priority_level_request_utilization_sum          executing           3e9
    8   priority_level_request_utilization_sum          waiting             3e9
    8   apiserver_flowcontrol_read_vs_write_current_requests_sum  executing",request_kind="readOnly  6e7

    12  demand_seats_high_watermark                     -                   5
    12  demand_seats_average                            -                   2.5
    12  demand_seats_stdev                              -                   2.5
    12  demand_seats_smoothed                           -                   5
    12  target_seats                                    -                   5
    12  apiserver_flowcontrol_seat_fair_frac            -                   2.26
    12  current_limit_seats                             -                   4
    12  current_executing_seats                         -                   4
    12  current_inqueue_requests                        -                   1
    12  request_wait_duration_seconds_sum               execute="true"      10
    12  current_r                                       -                   10
    12  latest_s                                        -                   0.009
    12  dispatch_r                                      -                   10

    22  rejected_requests_total                         time-out            1
    22  request_wait_duration_seconds_count             execute="false"     1
    22  request_execution_seconds_sum                   -                   50
    22  current_executing_requests                      -                   0
    22  current_executing_seats                         -                   0
    22  current_inqueue_requests                        -                   0
    22  current_inqueue_seats                           -                   0
    22  apiserver_request_total                         code="429"          2
    22  apiserver_request_terminations_total            code="429"          2
    22  apiserver_current_inqueue_requests              readOnly            0

    23  next_s_bounds                                   min                 50
    23  next_s_bounds                                   max                 50
    23  next_discounted_s_bounds                        min                 50
    23  next_discounted_s_bounds                        max                 50
    23  watch_count_samples_sum                         -                   1
    23  apiserver_request_sli_duration_seconds_count    "limitranges"       1
    23  apiserver_request_filter_duration_seconds_sum   priorityandfairness 10..25
    23  apiserver_validation_declarative_validation_mismatch_total              -   1
    23  apiserver_validation_declarative_validation_parity_discrepancies_total  -   1

    24  request_dispatch_no_accommodation_total         -                   1..3
    24  epoch_advance_total                             -                   1
"#;

/// These count bugs of the server, so no request can reach them, and only
/// `telemetry::metrics::validation` tests them. No declared rule has a panic that depends on its
/// input. Duplicates are counted only in updates of flow control objects, whose handwritten errors
/// are made distinct first, and each enforced declared error replaces its handwritten twin.
const WITHOUT_A_TRIGGER: [&str; 3] = [
    "apiserver_validation_duplicate_validation_error_total",
    "apiserver_validation_declarative_validation_panic_total",
    "apiserver_validation_declarative_validation_panics_total",
];

const LIMIT_RANGES: &str = "/api/v1/namespaces/default/limitranges";
const WATCH: &str = "/api/v1/namespaces?watch=1";

struct Row {
    text: &'static str,
    seconds: Vec<&'static str>,
    name: String,
    labels: Vec<&'static str>,
    lowest: f64,
    highest: f64,
}

impl Row {
    fn parse(text: &'static str) -> Self {
        let [seconds, name, label, value] = Vec::from_iter(text.split_whitespace())[..] else {
            panic!("{text}")
        };
        let mut labels = Vec::from_iter(Some(label).filter(|label| *label != "-"));
        let name = if name.starts_with("apiserver_") {
            name.to_owned()
        } else {
            labels.push("priority_level=\"busy\"");
            format!("apiserver_flowcontrol_{name}")
        };

        // Allow a margin of 2%, because startup and tokio's timers can add a few milliseconds.
        let (lowest, highest) = value.split_once("..").unwrap_or((value, value));
        let lowest = lowest.parse::<f64>().unwrap() * 0.98;
        let highest = highest.parse::<f64>().unwrap() * 1.02;
        Self { text, seconds: seconds.split(',').collect(), name, labels, lowest, highest }
    }

    fn all() -> impl Iterator<Item = Self> {
        ROWS.lines().filter(|line| !line.is_empty()).map(Self::parse)
    }

    /// Describes the difference, if the scrapes have another value.
    fn mismatch(&self, scrapes: &[(&str, String)]) -> Option<String> {
        let own = scrapes.iter().filter(|(second, _)| self.seconds.contains(second));
        let found = own.filter_map(|(_, text)| sample(text, &self.name, &self.labels));
        let found = found.reduce(f64::max);
        let is_expected = found.is_some_and(|found| (self.lowest..=self.highest).contains(&found));
        (!is_expected).then(|| format!("{} is {found:?}", self.text))
    }
}

fn level(shares: u32, lendable_percent: u32, borrowing_percent: u32) -> Value {
    let queuing = json!({"queues": 1, "handSize": 1, "queueLengthLimit": 3});
    let limited = json!({"nominalConcurrencyShares": shares, "lendablePercent": lendable_percent,
        "borrowingLimitPercent": borrowing_percent,
        "limitResponse": {"type": "Queue", "queuing": queuing}});
    json!({"metadata": {"name": "busy"}, "spec": {"type": "Limited", "limited": limited}})
}

fn schema() -> Value {
    let all = json!({"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"],
        "clusterScope": true});
    let user = json!({"kind": "User", "user": {"name": "user"}});
    let spec = json!({"priorityLevelConfiguration": {"name": "busy"}, "matchingPrecedence": 100,
        "rules": [{"subjects": [user], "resourceRules": [all]}]});
    json!({"metadata": {"name": "busy"}, "spec": spec})
}

/// Sends a write that one watch sees, and an invalid write.
async fn write(server: &PausedServer) {
    let _watch =
        server.send("admin", "GET", &format!("{LIMIT_RANGES}?watch=1"), &Value::Null).await;
    assert_eq!(server.send("user", "POST", LIMIT_RANGES, &named("a")).await.status(), 201);

    // If the type is unknown, only the declared rules check `limited`. That counts as a mismatch
    // with the handwritten rules.
    let mut unknown_type = level(5, 0, 0);
    unknown_type["spec"]["type"] = json!("Unknown");
    assert_eq!(server.call("POST", LEVELS, &unknown_type).await.0, 422);
}

/// Gives the level 24 seats, and occupies 23 of them until its virtual time must be set back.
async fn occupy_for_an_epoch(server: &PausedServer) {
    const YEAR: Duration = Duration::from_secs(365 * 86_400);
    server.succeed("PUT", &format!("{LEVELS}/busy"), &level(75, 0, 0)).await;
    sleep_seconds(1).await;

    // An epoch is longer than the largest step that virtual time can take.
    for is_first_step in [true, false] {
        let mut watches = Vec::new();
        for _ in 0..23 {
            let path = format!("{LIMIT_RANGES}?watch=1");
            watches.push(server.send("user", "GET", &path, &Value::Null).await);
        }
        if is_first_step {
            // A write that notifies so many watches needs more than the one free seat.
            let path = format!("{LIMIT_RANGES}?timeout=4s");
            assert_eq!(server.send("user", "POST", &path, &named("b")).await.status(), 429);
        }
        tokio::time::advance(110 * YEAR).await;
        drop(watches);
        sleep_seconds(1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn each_metric_follows_the_load() {
    let flags = ["--max-requests-inflight=60", "--max-mutating-requests-inflight=40"];
    let server = PausedServer::start(&flags).await;
    let start = Instant::now();
    let at = |second: f64| sleep_until(start + Duration::from_secs_f64(second));
    server.create(LEVELS, &level(5, 50, 100)).await;
    server.create(FLOW_SCHEMAS, &schema()).await;

    let mut scrapes = Vec::new();
    let clients = async {
        at(5.0).await;
        let watches = (0..6).map(|_| server.send("user", "GET", WATCH, &Value::Null));
        drop(join_all(watches).await);
    };
    let scraper = async {
        for second in ["5.9", "6.4", "8", "12", "22"] {
            at(second.parse().unwrap()).await;
            scrapes.push((second, server.metrics().await));
        }
    };
    tokio::join!(clients, scraper);
    write(&server).await;
    scrapes.push(("23", server.metrics().await));
    occupy_for_an_epoch(&server).await;
    scrapes.push(("24", server.metrics().await));

    let mismatches = Vec::from_iter(Row::all().filter_map(|row| row.mismatch(&scrapes)));
    assert!(mismatches.is_empty(), "\n{}", mismatches.join("\n"));
}

#[test]
fn every_metric_of_flow_control_and_validation_has_a_row() {
    let rows = Row::all().filter(|row| row.highest > 0.0);
    let family = |name: &str| name.trim_end_matches("_sum").trim_end_matches("_count").to_owned();
    let mut tested = BTreeSet::from_iter(rows.map(|row| family(&row.name)));
    tested.extend(WITHOUT_A_TRIGGER.map(str::to_owned));

    let validation = registered_names().filter(|name| name.starts_with("apiserver_validation_"));
    let flow_control = apf::metrics::METRICS.iter().map(|metric| metric.name);
    let missing = flow_control.chain(validation).filter(|name| !tested.contains(*name));
    assert_eq!(Vec::from_iter(missing), [""; 0]);
}
