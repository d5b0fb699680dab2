//! API group `scheduling.k8s.io`.

mod pod_group;
mod priority_class;
pub(crate) mod workload;

use crate::kind::Kind;

pub(super) const KINDS: &[Kind] = &[pod_group::KIND, priority_class::KIND, workload::KIND];
