//! What `controllers` needs beyond the released items. It may change at any time.

use std::sync::Arc;

use serde_json::Value;

pub use crate::affected::Affected;
pub use crate::credentials::{Signed, Signer, TOKEN_TYPE};
pub use crate::node::named_node;
pub use crate::rules::Rules;
pub use crate::run::{Memory, Recorded, Refusal, Run, Step};
pub use crate::state::StateError;
pub use crate::volume::new_local_path_class;
use crate::{Cluster, Id, Plan, Resource};

/// Sets the rules for all pods, and the keys without which nothing is signed.
pub fn configure(cluster: &mut Cluster, rules: Rules, signer: Option<Arc<dyn Signer>>) {
    (cluster.rules, cluster.signer.0) = (rules, signer);
}

/// Whether the simulation also runs if this resource is not served.
#[must_use]
pub fn is_optional(resource: Resource) -> bool {
    resource >= Resource::ReplicationController
}

/// [`Cluster::set`], which leaves it to the caller when to try the unscheduled pods again.
pub fn set(cluster: &mut Cluster, id: &Id, value: Option<Value>) -> Affected {
    cluster.replace(id, value)
}

/// [`Cluster::release`]. Returns whether unscheduled pods may fit now.
pub fn release(cluster: &mut Cluster, id: &Id, plan: &Plan) -> bool {
    cluster.end_reservation(id, plan)
}

/// The pods that wait for a node.
pub fn waiting(cluster: &Cluster) -> impl Iterator<Item = &Id> {
    cluster.unscheduled().map(|pod| &pod.id)
}
