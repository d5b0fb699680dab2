//! Freed memory returns to the system. This depends on the allocator, which only the server binary
//! sets, so an in-process server cannot test it.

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
