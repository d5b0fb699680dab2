//! Priority levels whose requests wait although the server is idle.

use e2e::case::Call;
use eventually::wait_for;
use serde_json::json;

use crate::loaded::{LoadedServer, as_user, level};
use crate::support::LEVELS;

#[test]
fn the_log_says_once_why_a_level_has_no_seats() {
    let loaded = LoadedServer::start(&[]);
    let mut lender = level(10, 1);
    lender["limited"]["lendablePercent"] = json!(100);
    for (name, spec, cause) in
        [("lender", lender, "has lent all its seats"), ("jail", level(0, 1), "has no seats")]
    {
        loaded.create(LEVELS, name, &spec);
        loaded.route(name, &[name], name, 100);
        assert!(!loaded.server.log_tail().contains(cause), "no request waits yet");
        let mut clients = [loaded.client(), loaded.client()];
        for client in &mut clients {
            client.send(&as_user(Call::of("GET", "/version"), name));
        }
        let log = wait_for(cause).until(|| loaded.server.log_tail(), |log| log.contains(cause));
        let lines: Vec<_> = log.lines().filter(|line| line.contains(cause)).collect();
        assert!(matches!(lines[..], [line] if line.contains(name)), "{log}");
    }
}
