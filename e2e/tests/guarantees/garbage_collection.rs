//! The garbage collector deletes nothing that Kubernetes keeps, and garbage goes in the end.
//!
//! In each round of the random test, clients write without waiting for the collector, and the
//! server may be restarted. Each client then compares what is left with its `model`.
//! `$E2E_RANDOM_SEED` sets the seed, which fixes the clients' random numbers but not the timing.

mod client;
mod model;
mod references;

use e2e::rng::SeededRng;
use e2e::server::{Backend, Server};
use serde_json::json;

use self::client::Client;
use crate::support::{CONFIG_MAPS, Requests as _, launch, start};

const SEED: u64 = 20_270_104;
const CLIENTS: u64 = 3;
const ROUNDS: u64 = 8;
const STEPS_PER_ROUND: u64 = 40;

/// Returns once the collector has deleted a new ConfigMap whose owner does not exist.
fn wait_for_collector(server: &Server) {
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "none"});
    server.create(CONFIG_MAPS, json!({"metadata": {"name": "marker", "ownerReferences": [owner]}}));
    server.wait_for_status(&format!("{CONFIG_MAPS}/marker"), 404);
}

fn in_parallel(clients: &mut [Client], act: impl Fn(&mut Client) + Sync) {
    std::thread::scope(|scope| {
        for client in clients {
            scope.spawn(|| act(client));
        }
    });
}

#[test]
fn random_writes_and_restarts_leave_what_kubernetes_keeps_and_no_garbage() {
    let seed = std::env::var("E2E_RANDOM_SEED").map_or(SEED, |text| text.parse().unwrap());
    let mut rng = SeededRng::new(seed);
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled).flag("--controllers=*");
    let mut server = start(&launch);
    let mut clients = Vec::from_iter((0..CLIENTS).map(|at| Client::new(&server, at, seed)));

    for _ in 0..ROUNDS {
        in_parallel(&mut clients, |client| client.write(&server, STEPS_PER_ROUND));
        if rng.percent(35) {
            // This kills the server, often in the middle of a cascade.
            drop(server);
            server = start(&launch);
        }
        wait_for_collector(&server);
        in_parallel(&mut clients, |client| client.check(&server));
    }

    let collected: usize = clients.iter().map(|client| client.model.collected).sum();
    assert!(collected >= 20, "seed {seed}: the collector has deleted only {collected} objects");
}
