//! Limits on how many objects a controller may write, create and keep for one owner.
//!
//! Sizes are measured in *units* of 32 KiB of estimated memory. An ordinary pod is one unit, and a
//! large object is several.

use serde_json::Value;

use crate::Millis;
use crate::cluster::object::Resource;
use crate::cluster::{Cluster, Index};
use crate::nodes::node;

/// Divides the limits in this crate's tests, so that the tests reach them with few pods.
pub(crate) const SCALE: usize = if cfg!(test) { 50 } else { 1 };

const UNIT_BYTES: usize = 32 << 10;
/// The estimated memory overhead of each parsed JSON value, not counting its strings.
const VALUE_BYTES: usize = 100;
/// The size estimate multiplies string lengths by this factor, because the server's storage also
/// keeps the earlier versions of a pod.
const TEXT_COPIES: usize = 3;

/// The limit on the writes in one plan, in size units. If more are needed, the controller runs
/// again immediately, so it notices a spec change between two batches.
pub(crate) const PLAN_MAX: usize = 250 / SCALE;
/// How many succeeded or failed pods (in size units) an owner keeps when old pods are trimmed.
pub(crate) const ENDED_MAX: usize = 1000 / SCALE;
/// The rate limit on creates for one owner, in size units. It applies after an initial burst of
/// [`max_units_per_owner`] units.
pub(crate) const CREATED_PER_SECOND: usize = 10;
pub(crate) const MILLIS_PER_UNIT: Millis = 1000 / CREATED_PER_SECOND as Millis;
/// The longest pause before a failed run is retried.
pub(crate) const RETRY_MAX: Millis = 10_000;

/// If the cluster has more pods than this, routine pod events such as `Scheduled` and `Started` are
/// recorded only with `--simulate-pod-events`. They double the number of writes and the memory use.
pub(crate) const PODS_WITH_EVENTS_MAX: usize = 1000;

/// If the cluster has more pods than this, `create_batch_size` grows faster. Fewer batches are
/// cheaper, because each batch causes a status update and an endpoints update.
const PODS_WITH_SMALL_BATCHES_MAX: usize = 250;

/// How many objects one plan may create for an owner that already has `held` objects. Batches grow
/// as 1, 2, 4, or as 1, 11, 121 in a large cluster. The size depends only on existing objects, so a
/// restart of the server does not reset it.
pub(crate) fn create_batch_size(pods_in_cluster: usize, held: usize) -> usize {
    let factor = if pods_in_cluster > PODS_WITH_SMALL_BATCHES_MAX { 10 } else { 1 };
    held * factor + 1
}

/// The most units of pods, claims and EndpointSlices that one object may own. The limit grows with
/// the number of nodes, between a fixed minimum and maximum.
pub(crate) fn max_units_per_owner(cluster: &Cluster) -> usize {
    let nodes = cluster.find(&Index::Orphans(Resource::Node, "".into())).len();
    (node::PODS_MAX * nodes).clamp(5000, 40_000) / SCALE
}

/// The size of a value in units, at least 1.
pub(crate) fn units(value: &Value) -> usize {
    estimated_bytes(value).div_ceil(UNIT_BYTES)
}

fn estimated_bytes(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => TEXT_COPIES * text.len(),
        Value::Array(items) => items.iter().map(estimated_bytes).sum(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| TEXT_COPIES * name.len() + estimated_bytes(field))
            .sum(),
        _ => 0,
    };
    VALUE_BYTES + content
}
