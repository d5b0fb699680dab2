//! Freed memory returns to the system. This depends on the allocator, which only the server binary
//! sets, so an in-process server cannot test it.

use e2e::server::Backend;
use e2e::usage;
use eventually::wait_for;
use serde_json::json;

use crate::support::{CONFIG_MAPS, Requests as _, Running};

#[test]
fn an_idle_server_returns_the_memory_of_a_large_request() {
    let server = Running::new();
    let kilobytes = |line| usage::kilobytes(server.pid(), line).unwrap();
    let before = kilobytes("VmRSS");

    // The unknown field is parsed and then dropped, so the server keeps none of it.
    let object = json!({"metadata": {"name": "a"}, "unknown": vec![[[0]]; 150_000]});
    server.create(CONFIG_MAPS, object);
    let growth = kilobytes("VmHWM") - before;
    assert!(growth > 20_000, "{growth} kB are too few to measure");

    wait_for("half of the memory to be returned")
        .until(|| kilobytes("VmRSS"), |now| *now < before + growth / 2);
}

#[test]
fn a_start_on_an_existing_store_keeps_no_more_memory_than_the_first_start() {
    let private_kilobytes = |server: &Running| usage::kilobytes(server.pid(), "RssAnon").unwrap();
    let first = Running::on(Backend::Sled);
    let limit = private_kilobytes(&first) + 3_000;

    // The store is opened twice, first as a copy, and sled's tables have 10 MB that it never touches.
    let second = first.restarted();
    wait_for("the memory of the start to be returned")
        .until(|| private_kilobytes(&second), |now| *now < limit);
}
