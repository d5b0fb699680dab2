//! Items for this crate's program and tests. They may change in any commit.

pub use crate::bench::cluster::comparison::Comparison;
pub use crate::bench::cluster::real::Phases;
pub use crate::bench::cluster::real::kubeadm::measure_inside as measure_inside_kubeadm;
pub use crate::bench::cluster::sender::serve_floor;
pub use crate::bench::kind::measure as measure_kind;
pub use crate::bench::shapes::{Mode, Shapes};
pub use crate::crash::rewrites::RewriteKills;
pub use crate::diff::admission::Reviews;
pub use crate::diff::applies::run as diff_applies;
pub use crate::diff::oracle::Oracle;
pub use crate::harness::{
    Folder, Registration, etcd_version, halt_if_interrupted, handle_interrupts, on_interrupt,
    stdout_of,
};

/// `e2e conformance`.
pub mod conformance {
    pub use crate::conformance::{Area, Plan, Progress, Subject, Summary, Version, record, run};
}

/// `e2e diff --metrics`.
pub mod metrics {
    pub use crate::diff::metrics::{Comparison, FLAGS, Observed, launch};
}

/// `e2e robustness`.
pub mod robustness {
    pub use crate::robustness::{Plan, run};
}

/// Removes a default flag from `launch`, for a test whose own flags conflict with it.
#[must_use]
pub fn without_flag(launch: crate::server::Launch, flag: &str) -> crate::server::Launch {
    launch.without_flag(flag)
}
