//! Clients that disconnect release their queue positions and seats.

use std::time::Duration;

use e2e::case::Call;
use eventually::wait_for;

use crate::loaded::{Loaded, as_user, level};
use crate::support::{FLOW_SCHEMAS, LEVELS};

/// Much shorter than the queue wait limit.
const AT_ONCE: Duration = Duration::from_secs(5);
const WAITING: usize = 30;

#[test]
fn a_disconnect_releases_the_queue_position_and_seat_immediately() {
    let mut loaded = Loaded::start(&[]);
    loaded.create(LEVELS, "narrow", &level(1, 8));
    loaded.route("anybody", &["*"], "narrow", 500);
    let of_level = [("priority_level", "narrow")];
    let gauge = |loaded: &Loaded, name: &str| {
        loaded.metrics().sum(&format!("apiserver_flowcontrol_{name}"), &of_level)
    };
    let becomes = |name: &str, value: f64| {
        wait_for(&format!("{name} to be {value}"))
            .within(AT_ONCE)
            .until(|| gauge(&loaded, name), |found| *found == value);
    };
    let seats = gauge(&loaded, "current_limit_seats");
    let mut holders: Vec<_> = (0..seats as usize).map(|_| loaded.client()).collect();
    for holder in &mut holders {
        // The request keeps its seat while the server waits for its body.
        assert!(holder.begin("holder").is_ok());
    }
    becomes("current_executing_seats", seats);

    let list = as_user(Call::of("GET", FLOW_SCHEMAS), "leaver");
    let mut leavers: Vec<_> = (0..WAITING).map(|_| loaded.client()).collect();
    leavers.iter_mut().for_each(|leaver| leaver.send(&list));
    becomes("current_inqueue_requests", WAITING as f64);
    drop(leavers);
    becomes("current_inqueue_requests", 0.0);
    let timed_out = [("priority_level", "narrow"), ("reason", "time-out")];
    let rejected =
        loaded.metrics().sum("apiserver_flowcontrol_rejected_requests_total", &timed_out);
    assert_eq!(rejected, WAITING as f64);
    let counted = || loaded.metrics().sum("apiserver_request_total", &[("code", "429")]);
    wait_for("those who left to count as 429")
        .within(AT_ONCE)
        .until(counted, |count| *count == rejected);

    drop(holders.pop());
    becomes("current_executing_seats", seats - 1.0);
    assert_eq!(loaded.client().call(&list).head.status, 200);
    drop(holders);
    becomes("current_executing_seats", 0.0);
    loaded.assert_idle();
}
