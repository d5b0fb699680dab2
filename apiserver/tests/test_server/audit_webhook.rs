//! The audit webhook.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use apiserver::TestServer;
use eventually::wait_for;
use https::testing::{Mock, response};
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Client, file, flag, kubeconfig_of, reviews, start};

/// A server that audits the creation of ConfigMaps, and its webhook, whose first `failures` calls
/// fail.
async fn audited(failures: usize, flags: &[&str]) -> (TestServer, Client, Mock) {
    let calls = AtomicUsize::new(0);
    let mock = Mock::start(move |_| {
        if calls.fetch_add(1, Ordering::Relaxed) < failures {
            response("503 Service Unavailable", "")
        } else {
            response("200 OK", "")
        }
    });
    let mock = mock.await;
    let rule = json!({"level": "Request", "verbs": ["create"], "resources": [{"resources": ["configmaps"]}]});
    let policy = file(&json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]}));
    let kubeconfig = kubeconfig_of(&mock);
    let own = [flag("audit-policy-file", &policy), flag("audit-webhook-config-file", &kubeconfig)];
    let (server, admin) = start(&[&[&*own[0], &*own[1]], flags].concat()).await;
    (server, admin, mock)
}

async fn create(admin: &mut Client, bytes: usize) -> u16 {
    let object = json!({"metadata": {"generateName": "a"}, "data": {"a": "a".repeat(bytes)}});
    admin.call("POST", CONFIG_MAPS, &object).await.0
}

fn items(list: &Value) -> &[Value] {
    list["items"].as_array().unwrap()
}

/// Stops the server without blocking the thread that the mock webhook runs on.
async fn stop(server: TestServer) {
    tokio::task::spawn_blocking(|| drop(server)).await.unwrap();
}

#[tokio::test]
async fn only_the_strict_mode_rejects_a_request_after_five_failed_calls() {
    for (mode, backoff, first_code) in [
        ("blocking-strict", "--audit-webhook-initial-backoff=1ms", 500),
        ("blocking", "--audit-webhook-batch-initial-backoff=1ms", 201),
    ] {
        let flags = [&format!("--audit-webhook-mode={mode}"), backoff];
        let (_server, mut admin, mock) = audited(7, &flags).await;
        assert_eq!(create(&mut admin, 1).await, first_code);
        assert_eq!(create(&mut admin, 1).await, 201);
        let lists = reviews(&mock);
        assert!(lists[0] == lists[4] && lists[4] != lists[5]);
        let last = lists.last().unwrap();
        assert_eq!(last["kind"], "EventList");
        assert_eq!(items(last)[0]["stage"], "ResponseComplete");
        assert_eq!(items(last)[0].get("kind"), None);
        assert_eq!(mock.seen.lock()[0].header("Authorization"), Some("Bearer server"));
    }
}

#[tokio::test]
async fn batches_keep_their_size_and_the_last_is_sent_at_shutdown_as_is_the_log() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let flags = [
        "--audit-webhook-batch-max-size=4",
        "--audit-webhook-batch-max-wait=1h",
        &flag("audit-log-path", &log),
    ];
    let (server, mut admin, mock) = audited(0, &flags).await;
    for _ in 0..5 {
        create(&mut admin, 1).await;
    }
    stop(server).await;
    let mut sizes = Vec::from_iter(reviews(&mock).iter().map(|list| items(list).len()));
    sizes.sort_unstable();
    assert_eq!(sizes, [2, 4, 4]);
    assert_eq!(std::fs::read_to_string(log).unwrap().lines().count(), 10);
}

#[tokio::test]
async fn the_throttle_holds_back_the_calls_after_a_burst() {
    for (is_enabled, calls) in [(true, 3), (false, 6)] {
        let flags = [
            &format!("--audit-webhook-batch-throttle-enable={is_enabled}"),
            "--audit-webhook-batch-throttle-qps=0.0001",
            "--audit-webhook-batch-throttle-burst=3",
            "--audit-webhook-batch-max-size=1",
        ];
        let (_server, mut admin, mock) = audited(0, &flags).await;
        for _ in 0..3 {
            create(&mut admin, 1).await;
        }

        let count = async || mock.seen.lock().len();
        wait_for("the calls").until_async(count, |count| *count >= calls).await;
        // Sleep to show that no further call comes: a later event cannot serve as a marker, because
        // it would be throttled too. At the default rate, three throttled calls would follow.
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert_eq!(mock.seen.lock().len(), calls);
    }
}

#[tokio::test]
async fn large_events_lose_their_objects_and_large_batches_are_split() {
    let flags = [
        "--audit-webhook-truncate-enabled",
        "--audit-webhook-truncate-max-event-size=3000",
        "--audit-webhook-truncate-max-batch-size=3000",
    ];
    let (server, mut admin, mock) = audited(0, &flags).await;
    for _ in 0..5 {
        create(&mut admin, 5000).await;
    }
    stop(server).await;
    assert!(mock.seen.lock().iter().all(|seen| seen.body.len() <= 3100));
    let lists = reviews(&mock);
    let truncated = |event: &&Value| event["annotations"]["audit.k8s.io/truncated"] == "true";
    assert_eq!(lists.iter().flat_map(items).filter(truncated).count(), 5);
}

#[tokio::test]
async fn a_large_event_reaches_a_blocking_webhook_whole_and_in_order() {
    const BYTES: usize = 200_000;
    let (server, mut admin, mock) = audited(0, &["--audit-webhook-mode=blocking"]).await;
    assert_eq!(create(&mut admin, BYTES).await, 201);
    stop(server).await;

    let lists = reviews(&mock);
    let events = Vec::from_iter(lists.iter().flat_map(items));
    let stages = Vec::from_iter(events.iter().map(|event| &event["stage"]));
    assert_eq!(stages, ["RequestReceived", "ResponseComplete"]);
    assert_eq!(events[1]["requestObject"]["data"]["a"].as_str().map(str::len), Some(BYTES));
}

#[tokio::test]
async fn a_dead_webhook_holds_up_no_request_and_what_has_no_room_is_lost() {
    let flags = [
        "--audit-webhook-batch-max-size=1",
        "--audit-webhook-batch-buffer-size=2",
        "--audit-webhook-initial-backoff=1h",
    ];
    let (server, mut admin, mock) = audited(usize::MAX, &flags).await;
    for _ in 0..20 {
        assert_eq!(create(&mut admin, 1).await, 201);
    }
    stop(server).await;
    // At most 11 batches are kept: eight in calls, one waiting for a call, and two in the buffer.
    let tried = std::collections::BTreeSet::from_iter(reviews(&mock).iter().map(Value::to_string));
    assert!((1..=11).contains(&tried.len()), "{}", tried.len());
}
