//! A request that is refused, or is a dry run, changes no object, unless it does on Kubernetes.
//!
//! Each write of [`writes`] meets each obstacle of [`obstacles`]. [`particular`] has the refusals
//! of single kinds, and those after which Kubernetes has changed an object.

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

        // This shows that only the obstacles stopped the write, and that they left nothing reserved.
        let outcome = cluster.observe(&write.call);
        if outcome.status != write.status || outcome.changes.is_empty() {
            failures.push(format!("{}, no obstacle: {outcome}", write.name));
        }
    }

    assert!(failures.is_empty(), "failed rows:\n{}", failures.join("\n"));
}
