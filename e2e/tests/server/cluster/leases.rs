//! The built-in and simulated controllers stop while a real kube-controller-manager or
//! kube-scheduler renews its Lease, whatever the Lease's `renewTime` is.

use std::path::Path;

use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{NAMESPACES, Requests as _, Running, launch, manifest, named, with_flags};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const PROGRAMS: [&str; 2] = ["kube-scheduler", "kube-controller-manager"];
const FLAGS: [&str; 2] = ["-v=1", "--simulate-nodes=1"];

fn lease(name: &str, year: u32, seconds: u32) -> Value {
    let renewed = format!("{year}-01-01T00:00:00.000000Z");
    json!({
        "metadata": { "name": name, "namespace": "kube-system" },
        "spec": { "holderIdentity": "a", "leaseDurationSeconds": seconds, "renewTime": renewed },
    })
}

/// Shows that the built-in controllers, the simulated controllers and the simulated scheduler all
/// run, because the workload's pod needs all three to become ready.
fn wait_until_a_new_workload_is_ready(server: &Running) {
    server.create(NAMESPACES, named("n"));
    server.wait_until_found(&format!("{NAMESPACES}/n/serviceaccounts/default"));
    let template = json!({
        "metadata": { "labels": { "a": "a" } },
        "spec": { "containers": [{ "name": "a", "image": "a" }] },
    });
    let workloads = format!("{NAMESPACES}/n/replicationcontrollers");
    let workload = json!({ "metadata": { "name": "a" }, "spec": { "template": template } });
    server.create(&workloads, workload);
    server.wait_for_object(&format!("{workloads}/a"), |it| it["status"]["readyReplicas"] == 1);
}

fn renew_until_the_controllers_stop(server: &Running) {
    let mut seconds = 3600;
    let renew = || {
        seconds += 1;
        for name in PROGRAMS {
            let (code, body) =
                server.patch(&format!("{LEASES}/{name}"), lease(name, 2001, seconds));
            assert_eq!(code, 200, "{body}");
        }
        server.log_tail()
    };
    wait_for("the controllers to stop")
        .until(renew, |log| log.contains("the built-in controllers stop"));
}

#[test]
fn a_renewed_lease_from_the_past_is_live_and_one_from_the_future_runs_out() {
    let server = Running::with(&FLAGS);
    for name in PROGRAMS {
        server.create(LEASES, lease(name, 2001, 3600));
    }
    renew_until_the_controllers_stop(&server);

    for name in PROGRAMS {
        assert_eq!(server.patch(&format!("{LEASES}/{name}"), lease(name, 2999, 1)).0, 200);
    }
    wait_until_a_new_workload_is_ready(&server);
}

#[test]
fn a_lease_that_lasts_long_is_named_in_a_warning() {
    let server = Running::with(&["--simulate-nodes=1"]);
    for name in PROGRAMS {
        server.create(LEASES, lease(name, 2999, i32::MAX.unsigned_abs()));
        let warning = format!("the Lease kube-system/{name} keeps this server from");
        wait_for("the warning").until(|| server.log_tail(), |log| log.contains(&warning));
        assert_eq!(server.delete(&format!("{LEASES}/{name}")).0, 200);
    }
    wait_until_a_new_workload_is_ready(&server);
}

#[test]
fn a_start_does_not_wait_for_old_leases_in_its_store() {
    let server = Running::launched(|folder| with_flags(launch(folder, Backend::Sled), &FLAGS));
    for name in PROGRAMS {
        server.create(LEASES, lease(name, 2001, 3600));
    }
    wait_until_a_new_workload_is_ready(&server.restarted());
}

/// Writes a dump of both Leases, and returns the flag that loads it.
fn dump_leases(folder: &Path, year: u32) -> String {
    let path = folder.join("leases.yaml");
    let leases = PROGRAMS
        .map(|name| manifest("coordination.k8s.io/v1", "Lease", name, lease(name, year, 3600)));
    std::fs::write(&path, leases.join("\n---\n")).unwrap();
    format!("--load={}", path.display())
}

#[test]
fn old_leases_that_a_newer_dump_changes_stop_nothing_until_they_are_renewed() {
    let server = Running::launched(|folder| {
        with_flags(launch(folder, Backend::Sled), &FLAGS).flag(dump_leases(folder, 2001))
    });
    dump_leases(server.folder(), 2002);
    let server = server.restarted();
    wait_until_a_new_workload_is_ready(&server);
    assert!(!server.log_tail().contains("the built-in controllers stop"));
    renew_until_the_controllers_stop(&server);
}

#[test]
fn a_start_does_not_wait_for_old_leases_in_its_manifests() {
    let server = Running::launched(|folder| {
        with_flags(launch(folder, Backend::Memory), &FLAGS).flag(dump_leases(folder, 2001))
    });
    assert!(server.find(&format!("{LEASES}/kube-controller-manager")).is_some());
    wait_until_a_new_workload_is_ready(&server);
    assert!(!server.log_tail().contains("the built-in controllers stop"));
}
