//! A burst of cheap requests exceeds the limit that a user has set, and gets 429s.

use super::clients::{PROTOCOLS, Protocol};
use super::cluster::{Cluster, get_as, queuing, rejecting};
use super::table::{TestTable, wait_briefly_for};

const BURST: usize = 64;
const CHEAP_PATH: &str = "/api/v1/namespaces/default";

fn count(statuses: &[u16], status: u16) -> usize {
    statuses.iter().filter(|it| **it == status).count()
}

fn burst_as(user: &str, cluster: &Cluster, protocol: Protocol) -> Vec<u16> {
    // The first request caches the authorization webhook's decision, so the burst never waits for
    // the webhook.
    let get = get_as(user, CHEAP_PATH);
    assert_eq!(protocol.burst(&cluster.server, &get, 1), [200]);
    protocol.burst(&cluster.server, &get, BURST)
}

/// Repeats a burst until many of its requests are rejected.
fn assert_limit_is_met(user: &str, seats: usize, cluster: &Cluster, protocol: Protocol) {
    let statuses = wait_briefly_for("a burst with many 429s")
        .until(|| burst_as(user, cluster, protocol), |statuses| count(statuses, 429) >= BURST / 4);
    assert!(count(&statuses, 200) >= seats, "{statuses:?}");
    assert_eq!(count(&statuses, 200) + count(&statuses, 429), BURST);
}

#[test]
fn a_burst_of_gets_fills_a_users_level_and_no_default_level() {
    let cluster = Cluster::start(&[]);
    let mut table = TestTable::default();

    for protocol in PROTOCOLS {
        // A share is worth a little more than two seats.
        for (reason, limited, seats) in [
            ("concurrency-limit", rejecting(1), 3),
            ("queue-full", queuing(1, 1, 1), 3),
            ("queue-full", queuing(10, 1, 1), 22),
        ] {
            table.row(&format!("{reason}, {seats} seats, {protocol:?}"), || {
                let level = cluster.unique_name();
                cluster.add_level(&level, &limited);
                assert_limit_is_met(&level, seats, &cluster, protocol);

                let rejected =
                    cluster.metric_sum("flowcontrol_rejected_requests_total", &[&level, reason]);
                assert!(rejected >= BURST as u64 / 4, "{rejected}");
            });
        }

        table.row(&format!("the default level, {protocol:?}"), || {
            assert_eq!(burst_as("anybody", &cluster, protocol), [200; BURST]);
        });
    }

    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}

#[test]
fn a_burst_of_gets_meets_a_lowered_limit_without_priority_and_fairness() {
    let cluster =
        Cluster::start(&["--enable-priority-and-fairness=false", "--max-requests-inflight=24"]);
    let mut table = TestTable::default();
    for protocol in PROTOCOLS {
        table.row(&format!("{protocol:?}"), || {
            assert_limit_is_met("anybody", 24, &cluster, protocol);
        });
    }
    table.assert_all_passed();
}
