//! The simulator decides as the server's `FlowController` does under paused time.

use std::sync::Arc;
use std::time::Duration;

use apf::controller::{ADJUSTMENT_PERIOD, FlowController, Options, Request};
use apf::digest::{RequestDigest, ResourceTarget, Target};
use apf::gate::RequestDescription;
use apf::queue_wait_limit::QueueWaitLimit;
use features::Release;
use insight::{Metrics, simulate};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use crate::support::{SMALL, level, objects, on_bootstrap, schema, simulation, trace};

/// The user, and the arrival and service time in milliseconds.
type Planned = (&'static str, u64, u64);

/// The wait, if the request is served.
async fn send(
    controller: Arc<FlowController>,
    start: Instant,
    planned: Planned,
) -> Option<Duration> {
    let (user_name, at, service) = planned;
    sleep_until(start + Duration::from_millis(at)).await;
    let target = ResourceTarget { verb: "get", resource: "nodes", ..ResourceTarget::default() };
    let request = Request {
        digest: RequestDigest {
            user_name,
            groups: &["dev".to_owned()],
            target: Target::Resource(target),
        },
        precedent: None,
        query: "",
        arrived: Instant::now().into_std(),
        wait_limit: QueueWaitLimit::without_deadline(SMALL.request_timeout / 4),
        details: Arc::new(RequestDescription::default()),
    };
    let admitted = controller.admit(&request).await.ok()?;
    sleep(Duration::from_millis(service)).await;
    Some(admitted.waited)
}

fn event((user, at, service): Planned) -> String {
    let time = |millis: u64| jiff::Timestamp::from_millisecond(millis.cast_signed()).unwrap();
    let event = json!({
        "auditID": at.to_string(), "stage": "ResponseComplete", "verb": "get",
        "requestURI": "/api/v1/nodes/a", "user": { "username": user, "groups": ["dev"] },
        "requestReceivedTimestamp": time(at), "stageTimestamp": time(at + service),
        "annotations": { "apiserver.latency.k8s.io/apf-queue-wait": "0s" },
    });
    format!("{event}\n")
}

#[tokio::test(start_paused = true)]
async fn rejections_and_waits_equal_the_servers() {
    // The load needs about nine seats. The level has three, and can borrow three more.
    let plan: Vec<Planned> = (0..200)
        .map(|number| {
            (
                ["ann", "ann", "ben"][number as usize % 3],
                number * 203,
                1400 + number * number * 37 % 911,
            )
        })
        .collect();
    let items = [level("tight", 20, 100), schema("tight", "tight", "*")];
    let all = insight::Objects::bootstrap(Release::default()).with(&objects(&items));
    let options = Options { server_concurrency_limit: 30, ..Options::default() };
    let controller = Arc::new(FlowController::new(options, &api::time::SystemClock));
    let schemas = all.schemas.into_values().map(|entry| entry.object).collect();
    controller.digest(schemas, all.levels.into_values().map(|entry| entry.object).collect());
    let start = Instant::now();
    let adjusted = Arc::clone(&controller);
    tokio::spawn(async move {
        sleep(ADJUSTMENT_PERIOD / 2).await;
        loop {
            adjusted.adjust();
            sleep(ADJUSTMENT_PERIOD).await;
        }
    });
    let tasks: Vec<_> =
        plan.iter().map(|it| tokio::spawn(send(Arc::clone(&controller), start, *it))).collect();
    let mut outcomes = Vec::new();
    for task in tasks {
        outcomes.push(task.await.unwrap());
    }

    let configuration = on_bootstrap(&items, SMALL);
    let metrics = Metrics::default();
    let trace = trace(plan.iter().copied().map(event).collect::<String>(), &metrics);
    let report = simulate::log(&simulation(&configuration, None, &metrics), &trace).unwrap();
    assert!(report.total.base.queue_full > 0 && report.flows.len() == 2, "{report}");
    for flow in &report.flows {
        let own = plan.iter().zip(&outcomes).filter(|(planned, _)| planned.0 == flow.distinguisher);
        let mut waits: Vec<_> = own.filter_map(|(_, wait)| *wait).collect();
        waits.sort();
        assert_eq!(flow.base.requests - flow.base.rejected, waits.len() as u64, "{report}");
        assert_eq!(Duration::from_secs_f64(flow.base.median_wait_seconds), waits[waits.len() / 2]);
    }
}
