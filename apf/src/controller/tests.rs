use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use api::time::SystemClock;
use futures_util::future::join_all;

use super::*;
use crate::bootstrap;
use crate::config::CATCH_ALL;
use crate::digest::RequestKind;
use crate::dump::Detail;
use crate::queueset::RejectReason;
use crate::ratios::Phase;
use crate::test_support::{
    ControllerHarness, RequestInfo, TestRequest, load_test_vectors, queue_level, reject_level,
    schema_for_user, strings,
};

fn controller_with_bootstrap_objects(options: Options) -> FlowController {
    let controller = FlowController::new(options, &SystemClock);
    let schemas = bootstrap::flow_schemas(Release::default())
        .map(|object| Arc::new(object.build()))
        .collect();
    let levels = bootstrap::priority_levels().map(|object| Arc::new(object.build())).collect();
    let updates = controller.digest(schemas, levels);
    assert_eq!(updates.len(), 11);
    controller
}

fn poll_once<F: Future>(future: std::pin::Pin<&mut F>) -> bool {
    future.poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

#[test]
fn request_classification_matches_upstream() {
    let controller = controller_with_bootstrap_objects(Options::default());
    let recorded = load_test_vectors("classification");
    for case in recorded["defaultConfig"].as_array().unwrap() {
        let info =
            RequestInfo::read(case["method"].as_str().unwrap(), case["url"].as_str().unwrap());
        let digest = RequestDigest {
            user_name: case["user"].as_str().unwrap(),
            groups: &strings(&case["groups"]),
            target: info.target(),
        };
        let classification = controller.classify(&digest).unwrap();
        assert_eq!(classification.flow_schema_name(), case["flowSchema"], "{case}");
        assert_eq!(classification.priority_level_name(), case["priorityLevel"], "{case}");
        let crate::classify::Route { distinguished, flow_hash: hash, .. } =
            classification.precedent().route;
        assert_eq!(distinguished.distinguisher(&digest), case["flowDistinguisher"], "{case}");
        let queued = !matches!(classification.priority_level_name(), "exempt" | "catch-all");
        assert_eq!(hash != 0, queued, "{case}");
    }
}

#[test]
fn a_built_in_level_is_tight_once_its_spec_is_edited() {
    let controller = controller_with_bootstrap_objects(Options::default());
    let groups = ["system:authenticated".to_owned()];
    let info = RequestInfo::read("GET", "/api/v1/nodes/a");
    let digest = RequestDigest { user_name: "alice", groups: &groups, target: info.target() };

    for (queue_length_limit, is_tight) in [(50, false), (10, true), (50, false)] {
        let mut levels: Vec<_> = bootstrap::priority_levels().map(|level| level.build()).collect();
        let edited = levels.iter_mut().find(|it| it.metadata.name == "global-default").unwrap();
        let response = &mut edited.spec.limited.as_mut().unwrap().limit_response;
        response.queuing.as_mut().unwrap().queue_length_limit = queue_length_limit;
        let schemas = bootstrap::flow_schemas(Release::default())
            .map(|schema| Arc::new(schema.build()))
            .collect();
        let _updates = controller.digest(schemas, levels.into_iter().map(Arc::new).collect());

        let classification = controller.classify(&digest).unwrap();
        assert_eq!(classification.priority_level_name(), "global-default");
        assert_eq!(classification.is_level_tight(), is_tight, "{queue_length_limit}");
    }
}

/// Classifies a request, optionally with a cached classification.
fn classify_with_cache(
    controller: &FlowController,
    digest: &RequestDigest<'_>,
    earlier: Option<Precedent>,
) -> Precedent {
    controller.in_use.load().classify(digest, earlier).unwrap().1.precedent()
}

#[test]
fn a_cached_classification_never_changes_the_result() {
    let controller = controller_with_bootstrap_objects(Options::default());
    let recorded = load_test_vectors("classification");
    let cases = recorded["defaultConfig"].as_array().unwrap();
    let read = |case: &serde_json::Value| {
        RequestInfo::read(case["method"].as_str().unwrap(), case["url"].as_str().unwrap())
    };
    let infos: Vec<_> = cases.iter().map(read).collect();

    for case in cases {
        let user_name = case["user"].as_str().unwrap();
        let groups = &strings(&case["groups"]);
        let digests =
            || infos.iter().map(|info| RequestDigest { user_name, groups, target: info.target() });
        let alone: Vec<_> =
            digests().map(|digest| classify_with_cache(&controller, &digest, None)).collect();

        let mut distinct = Vec::new();
        for precedent in &alone {
            if !distinct.contains(precedent) {
                distinct.push(*precedent);
            }
        }

        for (digest, expected) in digests().zip(&alone) {
            for earlier in &distinct {
                assert_eq!(
                    classify_with_cache(&controller, &digest, Some(*earlier)),
                    *expected,
                    "{digest:?}"
                );
            }
        }
    }
}

#[test]
fn a_configuration_change_invalidates_cached_classifications() {
    let controller = ControllerHarness::with_one_seat(1, &["alice"]).controller;
    let input = TestRequest::by("alice");
    let earlier = classify_with_cache(&controller, &input.digest(), None);
    let schemas = ["aaron", "alice"].map(|user| schema_for_user(user, "narrow"));
    drop(controller.digest(schemas.into(), vec![reject_level("narrow", 5)]));
    let expected = classify_with_cache(&controller, &input.digest(), None);
    assert_eq!(classify_with_cache(&controller, &input.digest(), Some(earlier)), expected);
}

#[test]
fn a_new_controller_has_only_the_two_mandatory_levels() {
    let controller = FlowController::new(Options::default(), &SystemClock);
    let limits = controller.limits();
    assert_eq!(limits.keys().collect::<Vec<_>>(), ["catch-all", "exempt"]);
    assert_eq!(limits[CATCH_ALL].current, 600);
    let input = RequestDigest {
        user_name: "ghost",
        groups: &[],
        target: crate::digest::Target::NonResource { verb: "get", path: "/" },
    };
    let classification = controller.classify(&input).unwrap();
    assert_eq!(classification.flow_schema_name(), CATCH_ALL);
    assert_eq!(classification.flow_schema_uid(), "");
}

#[test]
fn default_level_limits_match_kube_apiserver() {
    let limits = controller_with_bootstrap_objects(Options::default()).limits();
    let current = |name: &str| limits[name].current;
    let levels = ["exempt", "node-high", "system", "leader-election", "workload-high"];
    assert_eq!(levels.map(current), [0, 170, 117, 58, 114]);
    assert_eq!(["workload-low", "global-default", "catch-all"].map(current), [56, 56, 30]);
}

#[tokio::test(start_paused = true)]
async fn levels_borrow_according_to_demand() {
    let harness = ControllerHarness::new(20);
    let schemas = vec![schema_for_user("a", "busy"), schema_for_user("b", "lazy")];
    let lender = |name| {
        let mut level = Arc::unwrap_or_clone(queue_level(name, 20, (4, 1, 50)));
        level.spec.limited.as_mut().unwrap().lendable_percent = Some(50);
        Arc::new(level)
    };
    drop(harness.controller.digest(schemas, vec![lender("busy"), lender("lazy")]));

    let before = harness.controller.limits()["busy"].current;
    let input = TestRequest::by("a");
    let mut admissions: Vec<_> = (0..40).map(|_| Box::pin(harness.admit(&input))).collect();
    let mut admitted = Vec::new();
    for input in &mut admissions {
        if let std::task::Poll::Ready(result) =
            input.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        {
            admitted.push(result.unwrap());
        }
    }
    assert_eq!(admitted.len() as u64, before);

    tokio::time::advance(ADJUSTMENT_PERIOD).await;
    harness.controller.adjust();
    let after = harness.controller.limits()["busy"].current;
    assert!(after > before, "{after} after {before}");
    assert_eq!(harness.observer.metric_value("executing_seats").unsigned_abs(), after);

    drop((admissions, admitted));
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn raising_the_limit_dispatches_waiting_requests() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input = TestRequest::by("a");
    let mut second = pin!(harness.admit(&input));
    assert!(!poll_once(second.as_mut()));
    let level = queue_level("narrow", 500, (1, 1, 5));
    drop(harness.controller.digest(vec![schema_for_user("a", "narrow")], vec![level]));
    assert_eq!(harness.controller.limits()["narrow"].current, 2);
    let second = second.await.unwrap();
    drop((first, second));
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_level_switched_to_reject_still_serves_its_queued_requests() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input = TestRequest::by("a");
    let mut second = pin!(harness.admit(&input));
    assert!(!poll_once(second.as_mut()));
    let level = reject_level("narrow", 5);
    drop(harness.controller.digest(vec![schema_for_user("a", "narrow")], vec![level]));
    let rejected = harness.admit(&input).await.unwrap_err();
    assert_eq!(rejected.reason, RejectReason::ConcurrencyLimit);
    drop(first);
    drop(second.await.unwrap());
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_deleted_level_drains_and_is_then_removed() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input = TestRequest::by("a");
    let mut second = pin!(harness.admit(&input));
    assert!(!poll_once(second.as_mut()));
    let updates = harness.controller.digest(vec![schema_for_user("a", "narrow")], vec![]);
    assert_eq!(updates[0].status, "True");
    assert!(
        harness
            .controller
            .dump_priority_levels()
            .contains("narrow,            1,            false,  true,")
    );
    let elsewhere = harness.admit(&input).await.unwrap();
    assert_eq!(elsewhere.classification.priority_level_name(), CATCH_ALL);

    let mut idle = pin!(harness.controller.unwanted_level_idle());
    assert!(!poll_once(idle.as_mut()));
    drop(first);
    drop(second.await.unwrap());
    idle.await;
    drop(harness.controller.digest(vec![schema_for_user("a", "narrow")], vec![]));
    assert!(!harness.controller.limits().contains_key("narrow"));
    drop(elsewhere);
    harness.assert_no_leaks();
    // The removed level's histograms are still reported.
    assert!(harness.controller.level_ratios().iter().any(|level| level.priority_level == "narrow"));
}

#[tokio::test(start_paused = true)]
async fn a_level_recreated_while_draining_keeps_its_queues() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let schemas = || vec![schema_for_user("a", "narrow")];
    drop(harness.controller.digest(schemas(), vec![]));
    drop(harness.controller.digest(schemas(), vec![queue_level("narrow", 5, (1, 1, 5))]));
    let input = TestRequest::by("a");
    let mut second = pin!(harness.admit(&input));
    assert!(!poll_once(second.as_mut()));
    drop(first);
    drop(second.await.unwrap());
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn dumps_show_waiting_and_executing_requests() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input = TestRequest::by("a");
    let mut second = pin!(harness.admit(&input));
    assert!(!poll_once(second.as_mut()));
    let queues = harness.controller.dump_queues();
    let queue = queues.lines().nth(1).unwrap().replace(' ', "");
    assert_eq!(queue, "narrow,0,1,1,1,0.00300000ss,1,1,0.00300000ss");
    let requests = harness.controller.dump_requests(Detail::Included);
    let rows: Vec<Vec<&str>> =
        requests.lines().skip(1).map(|row| row.split(',').map(str::trim).collect()).collect();
    assert_eq!(rows.len(), 2);
    assert_eq!(rows[0][..5], ["narrow", "of-a", "0", "0", ""]);
    assert_eq!(rows[0][9], "0001-01-01T00:00:00Z");
    assert_eq!(rows[1][..4], ["narrow", "of-a", "0", "-1"]);
    assert_eq!(rows[1][5], rows[1][9]);
    assert_eq!(rows[1][10..12], ["a", "get"]);
    let levels = harness.controller.dump_priority_levels();
    let narrow = levels.lines().last().unwrap().replace(' ', "");
    assert_eq!(narrow, "narrow,1,false,false,1,1,1,0,0,0");
    drop(first);
    drop(second.await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn rejections_raise_the_retry_after_of_their_level() {
    let harness = ControllerHarness::new(2);
    let schemas = vec![schema_for_user("a", "strict")];
    drop(harness.controller.digest(schemas, vec![reject_level("strict", 5)]));
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let mut waits = Vec::new();
    for _ in 0..4 {
        for _ in 0..10 {
            waits.push(harness.admit(&TestRequest::by("a")).await.unwrap_err().retry_after_seconds);
        }
        tokio::time::advance(Duration::from_secs(1)).await;
    }
    assert!(waits.is_sorted());
    assert_eq!((waits[0], waits[39]), (1, 4));
    drop(first);
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn exempt_and_rejected_requests_emit_metric_events_in_upstream_order() {
    let harness = ControllerHarness::new(2);
    let schemas = vec![schema_for_user("a", "strict"), schema_for_user("root", "exempt")];
    let exempt = bootstrap::priority_levels().find(|object| object.name == "exempt").unwrap();
    let levels = vec![reject_level("strict", 5), Arc::new(exempt.build())];
    drop(harness.controller.digest(schemas, levels));
    let observer = &harness.observer;
    let exempt = harness.admit(&TestRequest::by("root")).await.unwrap();
    assert_eq!(exempt.classification.priority_level_name(), "exempt");
    assert_eq!(observer.take_events(), ["estimated 1", "dispatched 1"]);
    drop(exempt);
    assert_eq!(observer.take_events(), ["executed regular 0ns", "freed 1"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    assert_eq!(observer.take_events(), ["estimated 1", "waited 0ns true", "dispatched 1"]);
    assert!(harness.admit(&TestRequest::by("a")).await.is_err());
    let rejected = ["estimated 1", "rejected concurrency-limit", "waited 0ns false"];
    assert_eq!(observer.take_events(), rejected);
    drop(first);
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_heavy_flow_delays_a_light_flow_by_only_about_one_request() {
    const SERVICE: Duration = Duration::from_millis(100);
    let harness = Arc::new(ControllerHarness::new(8));
    let schemas = vec![schema_for_user("elephant", "shared"), schema_for_user("mouse", "shared")];
    drop(harness.controller.digest(schemas, vec![queue_level("shared", 5, (64, 6, 50))]));
    assert_eq!(harness.controller.limits()["shared"].current, 4);

    let herd: Vec<_> = (0..200)
        .map(|_| {
            let harness = Arc::clone(&harness);
            tokio::spawn(async move {
                let input =
                    TestRequest { wait: Duration::from_secs(60), ..TestRequest::by("elephant") };
                loop {
                    let admitted = harness.admit(&input).await.unwrap();
                    tokio::time::sleep(SERVICE).await;
                    drop(admitted);
                }
            })
        })
        .collect();
    tokio::time::sleep(SERVICE * 10).await;

    for _ in 0..50 {
        let admitted = harness.admit(&TestRequest::by("mouse")).await.unwrap();
        assert!(admitted.waited <= SERVICE * 2, "{:?}", admitted.waited);
        tokio::time::sleep(SERVICE).await;
    }

    for task in herd {
        task.abort();
        assert!(task.await.unwrap_err().is_cancelled());
    }
    harness.assert_no_leaks();
}

/// Admits requests on several threads while the configuration keeps changing.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn no_request_is_lost_during_configuration_changes() {
    const USERS: [&str; 3] = ["a", "b", "c"];
    let harness = Arc::new(ControllerHarness::new(8));

    let editor = tokio::spawn({
        let harness = Arc::clone(&harness);
        async move {
            for edit in 0..400_i32 {
                let schemas = USERS.iter().map(|user| schema_for_user(user, "moving")).collect();
                let levels = match edit % 5 {
                    0 => vec![queue_level("moving", 1 + edit % 40, (4, 2, 3))],
                    1 => vec![reject_level("moving", 1 + edit % 40)],
                    2 => vec![queue_level("moving", 10, (1, 1, 50))],
                    3 => vec![],
                    _ => vec![queue_level("moving", 30, (16, 3, 50))],
                };
                drop(harness.controller.digest(schemas, levels));
                harness.controller.adjust();
                tokio::task::yield_now().await;
            }
            // End with a configuration that lets the waiting requests finish.
            let schemas = USERS.iter().map(|user| schema_for_user(user, "moving")).collect();
            drop(harness.controller.digest(schemas, vec![queue_level("moving", 30, (16, 3, 50))]));
        }
    });

    let clients = (0..64_usize).map(|client| {
        let harness = Arc::clone(&harness);
        tokio::spawn(async move {
            let input = TestRequest::by(USERS[client % 3]);
            let mut served = 0_i64;
            for _ in 0..200 {
                if let Ok(admitted) = harness.admit(&input).await {
                    tokio::task::yield_now().await;
                    drop(admitted);
                    served += 1;
                }
            }
            served
        })
    });

    let served: i64 = join_all(clients).await.into_iter().map(Result::unwrap).sum();
    editor.await.unwrap();
    harness.assert_no_leaks();

    let observer = &harness.observer;
    assert_eq!(observer.metric_value("dispatched"), served);
    assert_eq!(observer.metric_value("dispatched") + observer.metric_value("rejected"), 64 * 200);
}

#[tokio::test(start_paused = true)]
async fn utilization_is_relative_to_the_seat_limit_and_queue_capacity() {
    // `two` and `catch-all` have equal shares, so each gets 2 seats. Only `two` has queues.
    let harness = ControllerHarness::new(4);
    let input = TestRequest::by("a");
    let controller = &harness.controller;
    let level = queue_level("two", 5, (2, 1, 4));
    drop(controller.digest(vec![schema_for_user("a", "two")], vec![level]));
    let _executing = [harness.admit(&input).await.unwrap(), harness.admit(&input).await.unwrap()];
    let mut third = pin!(harness.admit(&input));
    assert!(!poll_once(third.as_mut()));
    tokio::time::advance(Duration::from_secs(1)).await;

    let level =
        controller.level_ratios().into_iter().find(|level| level.priority_level == "two").unwrap();
    let [waiting, executing] = Phase::ALL
        .map(|phase| controller.in_flight().snapshot(Moment::now(), phase, RequestKind::ReadOnly));
    let means = [level.seats, level.demand_seats, waiting, executing]
        .map(|histogram| histogram.sum / histogram.count as f64);
    assert_eq!(means, [1.0, 3.0 / 2.0, 1.0 / 8.0, 2.0 / 4.0]);
}
