//! Isolation, fairness and metrics of priority levels.
//!
//! No scenario here measures a rate. A request's last byte is held back until the scenario finishes
//! it, so it keeps its seat or its place in a queue, and the results do not depend on the machine's
//! speed.

pub(super) mod borrowing;

use std::collections::VecDeque;
use std::time::Duration;

use serde_json::{Value, json};

use super::Scenario;
use super::checker::{Checker, Outcome, Reply, ScenarioStop, fail, includes, unanswered};
use crate::case::Call;
use crate::clock::Deadline;
use crate::replay::partial::PartialRequest;

const LEVELS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";
const FLOW_SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
const DUMP: &str = "/debug/api_priority_and_fairness/dump_requests";

/// How often a server may write the status of one FlowSchema in a minute.
const STATUS_WRITES: usize = 6;
const MINUTE: Duration = Duration::from_secs(60);

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new("a-full-level-leaves-another-level-free", full_level_beside_another),
        Scenario::new("a-light-flow-overtakes-a-heavy-flow", light_flow_overtakes),
        Scenario::new("equal-levels-dispatch-equally", equal_levels_dispatch_equally),
        Scenario::new("seat-utilization-is-measured", seat_utilization_is_measured),
        Scenario::new("a-disputed-status-is-written-six-times-a-minute", disputed_status),
    ]
}

fn full_level_beside_another(checker: &Checker<'_>) -> Outcome {
    let reject = json!({ "type": "Reject" });
    add_level(checker, "reject-heavy", 1, &reject)?;
    add_level(checker, "reject-light", 10, &reject)?;
    let mut heavy = Flow::new(checker, "reject-heavy", "heavy");
    heavy.hold(seats(checker, "reject-heavy")?)?;
    for _ in 0..20 {
        checker.send(&heavy.call)?.code(429)?;
        checker.send(&request("reject-light", "light"))?.code(201)?;
    }
    Ok(())
}

/// The level queues, because in a level that rejects, flows have no protection from each other.
fn light_flow_overtakes(checker: &Checker<'_>) -> Outcome {
    const BACKLOG: usize = 40;
    const LIGHT_REQUESTS: usize = 3;
    let level = "two-flows";
    add_level(checker, level, 1, &queue(BACKLOG))?;
    let seats = seats(checker, level)?;
    let mut heavy = Flow::new(checker, level, "heavy");
    heavy.hold(seats + BACKLOG)?;
    checker.send(&heavy.call)?.code(429)?;

    let light = Flow::new(checker, level, "light");
    let send = |_| {
        let target = checker.target.clone();
        let call = light.call.clone();
        std::thread::spawn(move || target.call(&call))
    };
    let senders: Vec<_> = (0..LIGHT_REQUESTS).map(send).collect();
    light.wait_until(Load { executing: 0, waiting: LIGHT_REQUESTS })?;

    while light.load()?.waiting > 0 {
        if heavy.held.len() == seats + 1 {
            let expected = "the light flow gets seats while the heavy flow has a backlog";
            return fail(format!("GET {DUMP}"), expected, "the heavy flow's backlog went first");
        }
        heavy.finish_oldest()?;
        // The light flow's requests are complete and end by themselves. Wait until the heavy flow
        // has all seats again.
        heavy.wait_until(Load { executing: seats, waiting: heavy.held.len() - seats })?;
    }

    for response in senders.into_iter().filter_map(|sender| sender.join().ok()) {
        Reply::new(&light.call, response.map_err(unanswered(&light.call))?).code(201)?;
    }
    Ok(())
}

/// In each round, every request that has a seat ends, and its client sends the next one.
fn equal_levels_dispatch_equally(checker: &Checker<'_>) -> Outcome {
    const ROUNDS: usize = 3;
    let [crowded, quiet] = ["equal-crowded", "equal-quiet"];
    add_level(checker, crowded, 1, &queue(50))?;
    add_level(checker, quiet, 1, &queue(50))?;
    let seats = seats(checker, quiet)?;
    let before = [dispatched(checker, crowded)?, dispatched(checker, quiet)?];

    let mut flows = [(crowded, 10 * seats), (quiet, seats)]
        .map(|(level, clients)| (Flow::new(checker, level, "client"), clients));

    for _ in 0..ROUNDS {
        for (flow, clients) in &mut flows {
            flow.hold(*clients - flow.held.len())?;
            flow.wait_until(Load { executing: seats, waiting: *clients - seats })?;
        }
        for (flow, _) in &mut flows {
            for _ in 0..seats {
                flow.finish_oldest()?;
            }
        }
    }

    for (flow, clients) in &mut flows {
        flow.hold(*clients - flow.held.len())?;
    }

    let expected = ((ROUNDS + 1) * seats) as f64;
    checker.eventually(|| {
        let counts =
            [dispatched(checker, crowded)? - before[0], dispatched(checker, quiet)? - before[1]];
        if counts == [expected; 2] {
            return Ok(());
        }
        fail("GET /metrics", format!("each level dispatched {expected}"), format!("{counts:?}"))
    })
}

fn seat_utilization_is_measured(checker: &Checker<'_>) -> Outcome {
    const LIGHT_CLIENTS: usize = 3;
    let [full, light] = ["used-fully", "used-lightly"];
    add_level(checker, full, 1, &queue(50))?;
    add_level(checker, light, 4, &queue(50))?;

    let mut flows = [Flow::new(checker, full, "heavy"), Flow::new(checker, light, "light")];
    flows[0].hold(seats(checker, full)? + 5)?;
    flows[1].hold(LIGHT_CLIENTS)?;

    let share = LIGHT_CLIENTS as f64 / seats(checker, light)? as f64;
    for (level, expected) in [(full, 1.0), (light, share)] {
        // The histogram's count is in nanoseconds and its sum is weighted by them, so their ratio
        // is the mean utilization.
        let read = || {
            let metrics = checker.get("/metrics")?;
            let part = |suffix| {
                metric_value(&metrics, &format!("priority_level_seat_utilization_{suffix}"), level)
            };
            Ok((part("sum")?, part("count")?))
        };
        let (sum_before, count_before) = read()?;
        checker.eventually(|| {
            let (sum, count) = read()?;
            let measured = (sum - sum_before) / (count - count_before);
            if (measured / expected - 1.0).abs() <= 0.05 {
                return Ok(());
            }
            let expected = format!("a seat utilization of {expected:.3} in {level}");
            fail("GET /metrics", expected, format!("{measured:.3}"))
        })?;
    }
    Ok(())
}

/// The scenario acts as a second server that disagrees about the condition `Dangling`.
fn disputed_status(checker: &Checker<'_>) -> Outcome {
    let dangling = |status: &str| json!({ "status": { "conditions": [{ "type": "Dangling", "status": status }] } });
    let add = |name: &str| {
        let spec = json!({ "priorityLevelConfiguration": { "name": "catch-all" } });
        checker.create(FLOW_SCHEMAS, &json!({ "metadata": { "name": name }, "spec": spec }))?;
        checker.wait_for(&format!("{FLOW_SCHEMAS}/{name}"), &dangling("False"))
    };

    let path = format!("{FLOW_SCHEMAS}/disputed");
    let minute = Deadline::after(MINUTE);
    add("disputed")?;

    let mut writes = 1;
    while writes <= STATUS_WRITES {
        checker.patch(&format!("{path}/status"), &dangling("True"))?;
        // Once two later FlowSchemas have a status, the controller has finished the sync in which
        // it saw the patch.
        add(&format!("marker-{writes}-a"))?;
        add(&format!("marker-{writes}-b"))?;
        if !includes(&checker.get(&path)?.json, &dangling("False")) {
            break;
        }
        writes += 1;
    }

    if writes > STATUS_WRITES && minute.passed() {
        return Err(ScenarioStop::Skipped(
            "the machine is too slow for seven writes in a minute".into(),
        ));
    }
    if (2..=STATUS_WRITES).contains(&writes) {
        return Ok(());
    }
    fail(
        format!("PATCH {path}/status, each time that the server has corrected it"),
        format!("the server writes the status 2 to {STATUS_WRITES} times, and then pauses"),
        format!("it wrote the status {writes} times"),
    )
}

/// A `limitResponse` that gives each flow one queue, so that its requests are dispatched in order.
fn queue(length: usize) -> Value {
    let queuing = json!({ "queues": 128, "handSize": 1, "queueLengthLimit": length });
    json!({ "type": "Queue", "queuing": queuing })
}

/// A request that needs no permissions. It impersonates `user` in the group `level`, which selects
/// the priority level of that name.
fn request(level: &str, user: &str) -> Call {
    let review = json!({ "spec": { "nonResourceAttributes": { "path": "/", "verb": "get" } } });
    Call::json("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", &review)
        .with_header("Impersonate-User", user)
        .with_header("Impersonate-Group", level)
}

/// Adds a level that neither lends nor borrows.
fn add_level(checker: &Checker<'_>, name: &str, shares: u32, response: &Value) -> Outcome {
    let limited = json!({
        "nominalConcurrencyShares": shares,
        "borrowingLimitPercent": 0,
        "limitResponse": response,
    });
    add_limited_level(checker, name, &limited)
}

/// Adds a level, and waits until requests reach it. Levels are never deleted, because that would
/// change the seats of the others at an unknown time.
fn add_limited_level(checker: &Checker<'_>, name: &str, limited: &Value) -> Outcome {
    let spec = json!({ "type": "Limited", "limited": limited });
    let level = checker.create(LEVELS, &json!({ "metadata": { "name": name }, "spec": spec }))?;

    let spec = json!({
        "matchingPrecedence": 500,
        "priorityLevelConfiguration": { "name": name },
        "distinguisherMethod": { "type": "ByUser" },
        "rules": [{
            "subjects": [{ "kind": "Group", "group": { "name": name } }],
            "resourceRules": [
                { "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "clusterScope": true },
            ],
        }],
    });
    checker.create(FLOW_SCHEMAS, &json!({ "metadata": { "name": name }, "spec": spec }))?;

    checker.eventually(|| {
        let reply = checker.send(&request(name, "probe"))?;
        let uid = reply.head.header("x-kubernetes-pf-prioritylevel-uid");
        reply.equal("UID of the priority level", &level.json["metadata"]["uid"], &json!(uid))
    })?;
    // A seat is released a moment after the response.
    Flow::new(checker, name, "probe").wait_until(Load { executing: 0, waiting: 0 })
}

/// The value of a flowcontrol metric for a level that has one series of it.
fn metric_value(metrics: &Reply, metric: &str, level: &str) -> Outcome<f64> {
    let name = format!("apiserver_flowcontrol_{metric}{{");
    let label = format!("priority_level=\"{level}\"");
    let line = metrics.text.lines().find(|line| line.starts_with(&name) && line.contains(&label));
    match line.and_then(|line| line.rsplit(' ').next()?.parse().ok()) {
        Some(value) => Ok(value),
        None => fail("GET /metrics", format!("{name}{label}}}"), "no such series"),
    }
}

fn seats(checker: &Checker<'_>, level: &str) -> Outcome<usize> {
    /// No level in these scenarios gets more seats than this, out of the default 600.
    const MOST: usize = 30;
    let seats = metric_value(&checker.get("/metrics")?, "nominal_limit_seats", level)? as usize;
    if (1..=MOST).contains(&seats) {
        return Ok(seats);
    }
    fail("GET /metrics", format!("1 to {MOST} seats in {level}"), format!("{seats} seats"))
}

fn dispatched(checker: &Checker<'_>, level: &str) -> Outcome<f64> {
    metric_value(&checker.get("/metrics")?, "dispatched_requests_total", level)
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct Load {
    executing: usize,
    waiting: usize,
}

/// One user's requests in one priority level. Dropping the flow closes their connections.
struct Flow<'a> {
    checker: &'a Checker<'a>,
    level: &'a str,
    user: &'a str,
    call: Call,
    /// The unfinished requests, oldest first.
    held: VecDeque<PartialRequest>,
}

impl<'a> Flow<'a> {
    fn new(checker: &'a Checker<'a>, level: &'a str, user: &'a str) -> Self {
        Self { checker, level, user, call: request(level, user), held: VecDeque::new() }
    }

    /// Sends `count` more requests without their last byte. Each has reached the level before the
    /// next is sent.
    fn hold(&mut self, count: usize) -> Outcome {
        self.wait_until_all_are_known()?;
        for _ in 0..count {
            let begun = PartialRequest::begin(self.checker.target, &self.call);
            self.held.push_back(begun.map_err(unanswered(&self.call))?);
            self.wait_until_all_are_known()?;
        }
        Ok(())
    }

    fn finish_oldest(&mut self) -> Outcome {
        let Some(oldest) = self.held.pop_front() else { return Ok(()) };
        Reply::new(&self.call, oldest.finish()).code(201).map(drop)
    }

    /// Counts this flow's executing and waiting requests in the server's `dump_requests`.
    fn load(&self) -> Outcome<Load> {
        let mut load = Load::default();
        for row in self.checker.get(DUMP)?.text.lines() {
            let cells: Vec<_> = row.split(',').map(str::trim).collect();
            let [level, _, _, place_in_queue, user, ..] = cells[..] else { continue };
            // A level without queues does not tell its flows apart.
            if level == self.level && (user == self.user || user.is_empty()) {
                match place_in_queue {
                    "-1" => load.executing += 1,
                    _ => load.waiting += 1,
                }
            }
        }
        Ok(load)
    }

    fn wait_until_all_are_known(&self) -> Outcome {
        let count = self.held.len();
        self.wait(&format!("{count} requests"), |load| load.executing + load.waiting == count)
    }

    fn wait_until(&self, expected: Load) -> Outcome {
        self.wait(&format!("{expected:?}"), |load| load == expected)
    }

    fn wait(&self, expected: &str, holds: impl Fn(Load) -> bool) -> Outcome {
        self.checker.eventually(|| match self.load()? {
            load if holds(load) => Ok(()),
            load => {
                let expected = format!("{expected} of {} in {}", self.user, self.level);
                fail(format!("GET {DUMP}"), expected, format!("{load:?}"))
            }
        })
    }
}
