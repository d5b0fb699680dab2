//! The flags of the audit log.

use std::path::Path;
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{CONFIG_MAPS, PausedServer, file, flag, named, sample, sleep_seconds, testing};

/// Starts a server that logs one event for each ConfigMap that is created.
async fn start(log: &Path, flags: &[&str]) -> PausedServer {
    let rule = json!({"level": "Request", "verbs": ["create"], "omitStages": ["RequestReceived"],
        "resources": [{"resources": ["configmaps"]}]});
    let policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]});
    let policy = file(&policy.to_string());
    let own = [flag("audit-policy-file", &policy), format!("--audit-log-path={}", log.display())];
    PausedServer::start(&[&[&*own[0], &*own[1]], flags].concat()).await
}

async fn create(server: &PausedServer, bytes: usize) {
    let object = json!({"metadata": {"generateName": "a"}, "data": {"a": "a".repeat(bytes)}});
    server.create(CONFIG_MAPS, &object).await;
    // The paused clock advances only when the log's writer has done all that it can.
    tokio::time::sleep(Duration::from_millis(1)).await;
}

#[tokio::test(start_paused = true)]
async fn events_are_truncated_batched_throttled_and_dropped() {
    let log = file("");
    let flags = [
        "--audit-log-mode=batch",
        "--audit-log-batch-max-size=2",
        "--audit-log-batch-max-wait=5s",
        "--audit-log-batch-buffer-size=4",
        "--audit-log-batch-throttle-enable",
        "--audit-log-batch-throttle-qps=0.1",
        "--audit-log-batch-throttle-burst=3",
        "--audit-log-truncate-enabled",
        "--audit-log-truncate-max-event-size=3000",
    ];
    let server = start(log.path(), &flags).await;
    let logged = || std::fs::read_to_string(&log).unwrap();

    // The number of new events, the seconds that pass, and the length of the log after that.
    for (events, seconds, lines) in [
        // A batch that is only half full is written after the maximum wait.
        (1, 4, 0),
        (0, 2, 1),
        (0, 60, 1),
        // Three batches are the burst, one waits for the throttle, and two fill the buffer.
        (15, 9, 7),
        (0, 2, 9),
        (0, 10, 11),
        (0, 60, 13),
    ] {
        for _ in 0..events {
            create(&server, 5000).await;
        }
        sleep_seconds(seconds).await;
        assert_eq!(logged().lines().count(), lines, "{events} events and {seconds}s");
    }

    let lost = sample(&server.metrics().await, "apiserver_audit_error_total", &["buffered"]);
    assert_eq!(lost, Some(3.0));
    assert_eq!(logged().matches("audit.k8s.io/truncated").count(), 13);
}

#[tokio::test(start_paused = true)]
async fn a_rotation_removes_the_backups_beyond_either_limit_and_compresses_the_rest() {
    const AGES_IN_HOURS: [i64; 3] = [1, 2, 48];
    for (limit, expected) in [
        ("--audit-log-maxage=1", [true, true, false]),
        ("--audit-log-maxbackup=2", [true, false, false]),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("audit.log");
        std::fs::write(&log, "\n".repeat((1 << 20) - 1)).unwrap();
        let server = start(&log, &[limit, "--audit-log-maxsize=1", "--audit-log-compress"]).await;
        let now = Timestamp::try_from(server.ready.server.registry.clock.now()).unwrap();
        let backups = AGES_IN_HOURS.map(|hours| {
            let time = (now - SignedDuration::from_hours(hours)).strftime("%Y-%m-%dT%H-%M-%S.%3f");
            let path = folder.path().join(format!("audit-{time}.log"));
            std::fs::write(&path, "").unwrap();
            path
        });

        create(&server, 1).await;
        // This waits for the thread that cleans up.
        server.ready.server.audit.as_ref().unwrap().close().await;

        assert!(backups.iter().all(|path| !path.exists()), "{limit}");
        assert_eq!(backups.map(|path| path.with_extension("log.gz").exists()), expected, "{limit}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_that_is_sent_as_protobuf_is_logged_as_json() {
    const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";
    let rule = json!({"level": "RequestResponse", "verbs": ["list"], "users": ["admin"],
        "omitStages": ["RequestReceived"]});
    let policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]});
    let policy = file(&policy.to_string());
    let log = file("");
    let server =
        PausedServer::start(&[&flag("audit-policy-file", &policy), &flag("audit-log-path", &log)])
            .await;
    let created = server.create(CONFIG_MAPS, &named("a")).await;

    let mut request = testing::request("admin", "GET", CONFIG_MAPS, &Value::Null);
    request.headers_mut().insert("accept", PROTOBUF.parse().unwrap());
    assert!(testing::succeed(&server.ready, request).await.starts_with(b"k8s\0"));
    server.ready.server.audit.as_ref().unwrap().close().await;

    let event: Value = serde_json::from_str(&std::fs::read_to_string(&log).unwrap()).unwrap();
    assert_eq!(event["responseObject"]["items"][0]["metadata"], created["metadata"], "{event}");
}

#[tokio::test(start_paused = true)]
async fn the_event_of_a_large_response_covers_its_sending_even_if_the_client_leaves() {
    let one_object = format!("{CONFIG_MAPS}/large");
    // At the level `RequestResponse`, a list is encoded whole instead of being streamed.
    for (level, path, leaves) in [
        ("Metadata", CONFIG_MAPS, false),
        ("Metadata", CONFIG_MAPS, true),
        ("RequestResponse", CONFIG_MAPS, false),
        ("RequestResponse", CONFIG_MAPS, true),
        ("Metadata", &one_object, false),
    ] {
        let rule = json!({"level": level, "verbs": ["get", "list"], "users": ["user"],
            "omitStages": ["RequestReceived"]});
        let policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]});
        let policy = file(&policy.to_string());
        let log = file("");
        let flags = [flag("audit-policy-file", &policy), flag("audit-log-path", &log)];
        let server = PausedServer::start(&[&flags[0], &flags[1]]).await;
        let large = json!({"metadata": {"name": "large"}, "data": {"a": "a".repeat(300_000)}});
        server.create(CONFIG_MAPS, &large).await;

        let mut body = server.send("user", "GET", path, &Value::Null).await.into_body();
        let length = body.size_hint().exact();
        assert_eq!(length.is_none(), level == "Metadata" && path == CONFIG_MAPS);
        sleep_seconds(4).await;
        if leaves {
            drop(body);
            server.ready.server.audit.as_ref().unwrap().close().await;
        } else {
            // A client that knows the length does not wait for more.
            let mut received = 0;
            while Some(received) != length
                && let Some(frame) = body.frame().await
            {
                received += frame.unwrap().into_data().unwrap().len() as u64;
            }
        }

        let event: Value = serde_json::from_str(&std::fs::read_to_string(&log).unwrap()).unwrap();
        let [received, completed] = ["requestReceivedTimestamp", "stageTimestamp"]
            .map(|field| event[field].as_str().unwrap().parse::<Timestamp>().unwrap());
        assert_eq!(completed.duration_since(received).as_secs(), 4, "{level} {path} {leaves}");
        assert_eq!(event["stage"], "ResponseComplete");
        assert_eq!(event["responseStatus"]["code"], 200);
    }
}
