//! A burst of cheap requests exceeds the limit of a small priority level, and gets 429s.

use super::clients::PROTOCOLS;
use super::cluster::{Cluster, get_as, queuing, rejecting};
use super::table::{TestTable, wait_briefly_for};

const BURST: usize = 64;
const CHEAP_PATH: &str = "/api/v1/namespaces/default";

fn count(statuses: &[u16], status: u16) -> usize {
    statuses.iter().filter(|it| **it == status).count()
}

#[test]
fn a_burst_of_gets_fills_a_small_level_and_no_default_level() {
    let cluster = Cluster::start(&[]);
    let mut table = TestTable::default();

    for protocol in PROTOCOLS {
        // The first request caches the authorization webhook's decision, so the burst never waits
        // for the webhook.
        let burst_as = |user: &str| {
            let get = get_as(user, CHEAP_PATH);
            assert_eq!(protocol.burst(&cluster.server, &get, 1), [200]);
            protocol.burst(&cluster.server, &get, BURST)
        };

        // A level with one share gets three seats.
        for (reason, limited) in
            [("concurrency-limit", rejecting(1)), ("queue-full", queuing(1, 1, 1))]
        {
            table.row(&format!("{reason}, {protocol:?}"), || {
                let level = cluster.unique_name();
                cluster.add_level(&level, &limited);

                let statuses = wait_briefly_for("a burst with many 429s")
                    .until(|| burst_as(&level), |statuses| count(statuses, 429) >= BURST / 4);
                assert!(count(&statuses, 200) >= 3, "{statuses:?}");
                assert_eq!(count(&statuses, 200) + count(&statuses, 429), BURST);

                let rejected =
                    cluster.metric_sum("flowcontrol_rejected_requests_total", &[&level, reason]);
                assert!(rejected >= BURST as u64 / 4, "{rejected}");
            });
        }

        table.row(&format!("the default level, {protocol:?}"), || {
            assert_eq!(burst_as("anybody"), [200; BURST]);
        });
    }

    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}
