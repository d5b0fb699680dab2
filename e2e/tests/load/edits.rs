//! Continuous changes to the APF configuration do not disturb requests.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use e2e::case::Call;
use e2e::clock::{Deadline, now};
use eventually::wait_for;
use serde_json::{Value, json};

use crate::loaded::{
    LoadedServer, PROMPT_TIMEOUT, StopFlag, as_user, at_full_size, flow_schema, level,
};
use crate::support::{FLOW_SCHEMAS, LEVELS, Requests as _, json_call};

/// The interval between edits.
const PERIOD: Duration = Duration::from_millis(50);
/// The default duration of the edits; `LOAD_TEST_SECONDS` overrides it.
const SECONDS: u64 = 10;
const NAMES: u64 = 4;

fn edit_time() -> Duration {
    let configured = std::env::var("LOAD_TEST_SECONDS").ok().and_then(|text| text.parse().ok());
    Duration::from_secs(configured.unwrap_or(SECONDS))
}

/// A seeded RNG (linear congruential).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

/// Creates, updates or deletes a random priority level or FlowSchema.
fn edit(loaded: &LoadedServer, random: &mut Random) {
    let (path, name, spec) = if random.below(2) == 0 {
        let queues = [0, 1, 8, 64][random.below(4) as usize];
        let shares = random.below(40) as u32;
        (LEVELS, format!("level-{}", random.below(NAMES)), level(shares, queues))
    } else {
        let level = format!("level-{}", random.below(NAMES));
        let users: Vec<_> = (0..=random.below(3)).map(|_| user(random.below(NAMES))).collect();
        let users: Vec<_> = users.iter().map(String::as_str).collect();
        let precedence = 500 + random.below(10) as u32;
        (
            FLOW_SCHEMAS,
            format!("schema-{}", random.below(NAMES)),
            flow_schema(&users, &level, precedence),
        )
    };

    let object = format!("{path}/{name}");
    if random.below(4) == 0 {
        let (status, body) = loaded.server.delete(&object);
        assert!([200, 404].contains(&status), "{body}");
        return;
    }

    let body = json!({ "metadata": { "name": name }, "spec": spec });
    let put = json_call("PUT", object, body.clone());
    let (status, response) = loaded.server.call(&put);
    if status == 404 {
        assert_eq!(loaded.server.send("POST", path, body).0, 201);
    } else {
        assert_eq!(status, 200, "{response}");
    }
}

fn user(number: u64) -> String {
    format!("user-{number}")
}

/// A random request for the load.
fn request(random: &mut Random) -> Call {
    // Some levels have no seats. Requests wait there for a quarter of this timeout.
    let timeout = "timeout=4s";
    let call = match random.below(8) {
        0 => Call::of("GET", format!("{FLOW_SCHEMAS}?watch=1&timeoutSeconds=1")),
        1..=3 => Call::of("GET", format!("/version?{timeout}")),
        4 | 5 => Call::of("GET", format!("{FLOW_SCHEMAS}?{timeout}")),
        _ => json_call(
            "POST",
            format!("{FLOW_SCHEMAS}?dryRun=All&{timeout}"),
            json!({
                "metadata": { "name": "dry" },
                "spec": flow_schema(&["nobody"], "exempt", 9999),
            }),
        ),
    };
    as_user(call, &user(random.below(NAMES)))
}

#[test]
fn random_edits_under_load_leave_no_request_stuck() {
    let mut loaded =
        LoadedServer::start(&["--max-requests-inflight=30", "--max-mutating-requests-inflight=10"]);
    let stop = StopFlag::default();
    let responses = AtomicUsize::new(0);
    let clients = if at_full_size() { 64 } else { 16 };
    let mut edits = 0;

    std::thread::scope(|scope| {
        let _stop = stop.at_end();
        let loaded = &loaded;
        let stop = &stop;
        let responses = &responses;
        for seed in 1..=clients {
            scope.spawn(move || {
                let mut client = loaded.client();
                let mut random = Random(seed);
                while !stop.is_set() {
                    let status = client.call(&request(&mut random)).head.status;
                    assert!([200, 201, 429].contains(&status), "answered with {status}");
                    responses.fetch_add(1, Ordering::Relaxed);
                }
            });
        }

        let deadline = Deadline::after(edit_time());
        let mut random = Random(0);
        // Go on past the deadline if a busy machine has made too few edits.
        while !deadline.passed() || edits <= 20 {
            let begin = now();
            edit(loaded, &mut random);
            edits += 1;
            std::thread::sleep(PERIOD.saturating_sub(begin.elapsed()));
        }
        wait_for("100 responses").until(|| responses.load(Ordering::Relaxed), |count| *count > 100);
    });

    println!("{edits} edits, {} answers", responses.load(Ordering::Relaxed));
    loaded.assert_idle();

    // Deleted levels must disappear from the debug dump.
    for number in 0..NAMES {
        loaded.server.delete(&format!("{FLOW_SCHEMAS}/schema-{number}"));
        loaded.server.delete(&format!("{LEVELS}/level-{number}"));
    }
    let dump = Call::of("GET", "/debug/api_priority_and_fairness/dump_priority_levels");
    let dump = || String::from_utf8(loaded.server.response(&dump).body).unwrap();
    wait_for("the deleted levels to go")
        .within(PROMPT_TIMEOUT)
        .until(dump, |dump| !dump.contains("level-"));
}

/// The UID of the FlowSchema that matched a request.
fn matched_schema(loaded: &LoadedServer, call: &Call) -> Option<String> {
    let response = loaded.server.response(call);
    response.head.header("x-kubernetes-pf-flowschema-uid").map(str::to_owned)
}

#[test]
fn an_edit_applies_to_the_next_request() {
    let loaded = LoadedServer::start(&[]);
    // Add FlowSchemas that each reconfiguration has to process too.
    for number in 0..if at_full_size() { 500 } else { 50 } {
        let spec = flow_schema(&["nobody"], "exempt", 9000);
        loaded.create(FLOW_SCHEMAS, &format!("other-{number}"), &spec);
    }
    let probe = as_user(Call::of("GET", "/version"), "somebody");
    for number in 0..5 {
        let name = format!("fresh-{number}");
        let spec = flow_schema(&["somebody"], "global-default", 900 - number);
        let object = json!({ "metadata": { "name": name }, "spec": spec });
        let create = json_call("POST", FLOW_SCHEMAS, object);
        let (status, created): (u16, Value) = loaded.server.call(&create);
        assert_eq!(status, 201);
        let uid = created["metadata"]["uid"].as_str().map(str::to_owned);
        assert_eq!(matched_schema(&loaded, &probe), uid);
    }
}
