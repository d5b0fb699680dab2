//! Large numbers of connections and requests that are each harmless.

use std::collections::BTreeSet;

use e2e::case::Sender;
use eventually::wait_for;

use super::*;

/// The number of connections per wave, and the number of waves.
const WAVE: usize = 200;
const WAVES: usize = 10;

/// The allowed memory growth between the warm-up waves and the last one.
const GROWTH_MAX_KIB: u64 = 16 << 10;

#[test]
#[ignore = "slow: needs many connections to show a leak"]
fn closed_connections_leak_no_memory() {
    let victim = Victim::start();
    let wave = || {
        // Write to each connection as soon as it is open: on a loaded machine, the server may time
        // out the first connection before the last is open.
        let half = |mut connection: Connection| {
            let _sent = connection.write_all(b"GET /readyz HTTP/1.1\r\nHost: a\r\nX: ");
            connection
        };
        let _connections: Vec<_> = (0..WAVE).map(|_| half(victim.connect())).collect();
    };

    // Warm up: the allocator keeps the memory that the first waves use.
    wave();
    wave();

    let before = victim.memory_kib();
    for _ in 0..WAVES {
        wave();
    }
    let after = victim.memory_kib();
    assert!(after < before + GROWTH_MAX_KIB, "{before} KiB, then {after} KiB");
    victim.assert_healthy();
}

#[test]
fn connections_per_address_are_limited() {
    let victim = Victim::start_with(&["--max-connections-per-address=5"]);
    let request = |mut connection: Connection| {
        connection.write_all(b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n")?;
        connection.flush()?;
        let mut connection = BufReader::new(connection);
        read_response(&mut connection, "GET").map_err(std::io::Error::other)?;
        std::io::Result::Ok(connection)
    };
    let held: Vec<_> = (0..5).filter_map(|_| request(victim.connect()).ok()).collect();
    assert_eq!(held.len(), 5);

    let rejected = victim.tcp();
    assert_eq!(read_until_closed(rejected), b"");

    drop(held);
    // The server notices the closed connections asynchronously.
    wait_for("a free connection")
        .within(Duration::from_secs(30))
        .until(|| request(victim.connect()).map(drop), Result::is_ok)
        .unwrap();
    victim.assert_healthy();
}

/// The names and labels of all metrics.
fn series(victim: &Victim) -> BTreeSet<String> {
    let text = victim.server.metrics();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| Some(line.rsplit_once(' ')?.0.to_owned())).collect()
}

#[test]
fn anonymous_requests_cannot_create_metric_series() {
    // Turn off the server's identity Lease, whose first renewal would add series during the test.
    let victim = Victim::start_with(&["--feature-gates=APIServerIdentity=false"]);

    let send_unknown = |word: &str| {
        for (method, path) in [
            ("GET", format!("/{word}")),
            ("GET", format!("/healthz/{word}")),
            (word, "/".to_owned()),
            ("GET", format!("/api/v1/{word}")),
            ("POST", format!("/apis/{word}/v1/{word}s")),
            ("GET", format!("/apis/apps/{word}/deployments")),
            ("GET", format!("/apis/apps/v1/namespaces/{word}/deployments/{word}/{word}")),
            ("DELETE", format!("/api/v1/namespaces/{word}/pods/{word}?dryRun={word}")),
            ("GET", format!("/api/v1/watch/{word}?{word}={word}&watch={word}")),
        ] {
            let call = Call::of(method, path).sent_by(Sender::Anonymous);
            let call = call.with_header("User-Agent", word).with_header("Audit-ID", word);
            victim.server.response(&call);
            let token = format!("Bearer {word}");
            let call = call.with_header("Authorization", &token);
            assert_eq!(victim.server.status(&call), 401);
        }
    };

    send_unknown("once");
    // The metrics request creates series of its own.
    series(&victim);
    let before = series(&victim);

    for word in ["apple", "pear", "PLUM", "a.b", "x-y"] {
        send_unknown(word);
    }
    let new: Vec<_> = series(&victim).difference(&before).cloned().collect();
    assert!(new.is_empty(), "{new:#?}");
    victim.assert_healthy();
}
