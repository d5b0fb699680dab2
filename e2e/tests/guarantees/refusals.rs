//! A refused request or a dry run changes no object, except where it also does on Kubernetes.
//!
//! Each valid write in [`writes`] is tried with each obstacle in [`obstacles`] that applies to it.
//! [`particular`] has the refusals that need a certain kind or state of an object, and those that
//! leave a change behind on Kubernetes.

mod cluster;
mod fixtures;
mod obstacles;
mod particular;
mod writes;

use self::cluster::Cluster;

#[test]
fn a_refused_request_or_a_dry_run_changes_no_object() {
    let mut cluster = Cluster::start();
    let mut failures = Vec::new();
    for row in particular::rows() {
        cluster.prepare(row.fixtures);
        if let Err(why) = cluster.check(&row.call, row.status, row.changes) {
            failures.push(format!("{}: {why}", row.name));
        }
    }

    for write in writes::rows() {
        cluster.prepare(write.fixtures);
        for (obstacle, call, status) in obstacles::rows(&write) {
            if let Err(why) = cluster.check(&call, status, &[]) {
                failures.push(format!("{}, {obstacle}: {why}", write.name));
            }
        }

        // The plain write must succeed. That shows that only the obstacles stopped it, and that the
        // refused requests left nothing reserved.
        let outcome = cluster.observe(&write.call);
        if outcome.status != write.status || outcome.changes.is_empty() {
            failures.push(format!("{}, no obstacle: {outcome}", write.name));
        }
    }

    assert!(failures.is_empty(), "failed rows:\n{}", failures.join("\n"));
}
