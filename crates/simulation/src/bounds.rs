//! How much one object may make its controller plan, create and keep.
//!
//! Sizes are in units. An ordinary pod is one, and a large object counts as several.

use serde_json::Value;

use crate::cluster::{Cluster, Index};
use crate::object::Resource;
use crate::{Millis, node};

/// The model tests reach each bound with a fiftieth of the pods.
pub(crate) const SCALE: usize = if cfg!(test) { 50 } else { 1 };

const UNIT_BYTES: usize = 32 << 10;
/// The memory of a parsed JSON value beside its text.
const VALUE_BYTES: usize = 100;
/// Text counts several times, because the store keeps a pod's earlier versions.
const TEXT_COPIES: usize = 3;

/// The most writes in one plan. The next plan follows at once, and sees any change of the spec.
pub(crate) const PLAN_MAX: usize = 250 / SCALE;
/// The ended pods that an owner keeps while it creates more.
pub(crate) const ENDED_MAX: usize = 1000 / SCALE;
/// What an object may create in each second, once it has created [`held_max`] in a row.
pub(crate) const CREATED_PER_SECOND: usize = 10;
pub(crate) const MILLIS_PER_UNIT: Millis = 1000 / CREATED_PER_SECOND as Millis;

/// In a cluster with more pods than this, routine steps of a pod get no Normal events, which would
/// double the writes and the memory.
pub(crate) const PODS_WITH_EVENTS_MAX: usize = 1000;

/// In a cluster with more pods than this, batches grow faster, because each batch costs a write of
/// the status and of the endpoints.
const PODS_WITH_SMALL_BATCHES_MAX: usize = 250;

/// How many objects one plan creates for an owner that has `held`: 1, 2, 4 and so on, or 1, 11, 121.
/// That follows from what exists, so a restart does not disturb it.
pub(crate) fn batch(pods_in_cluster: usize, held: usize) -> usize {
    let factor = if pods_in_cluster > PODS_WITH_SMALL_BATCHES_MAX { 10 } else { 1 };
    held * factor + 1
}

/// The most units of pods, claims and EndpointSlices that one object may own. The limit grows with
/// the number of nodes.
pub(crate) fn held_max(cluster: &Cluster) -> usize {
    let nodes = cluster.find(&Index::Orphans(Resource::Node, "".into())).len();
    (node::PODS_MAX * nodes).clamp(5000, 40_000) / SCALE
}

/// The size of a value in units, at least 1.
pub(crate) fn units(value: &Value) -> usize {
    bytes(value).div_ceil(UNIT_BYTES)
}

fn bytes(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => TEXT_COPIES * text.len(),
        Value::Array(items) => items.iter().map(bytes).sum(),
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| TEXT_COPIES * name.len() + bytes(field)).sum()
        }
        _ => 0,
    };
    VALUE_BYTES + content
}
