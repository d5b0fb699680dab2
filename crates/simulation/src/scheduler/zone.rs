//! Restricts a pod to nodes that match the zone and region labels of its volumes.

use api::json::Fields;

use crate::cluster::Cluster;
use crate::cluster::labels::TextMap;
use crate::cluster::object::{Object, Resource};
use crate::volumes::volume;

/// The zone and region label keys, each paired with its deprecated equivalent.
const LABELS: [[&str; 2]; 2] = [
    ["topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone"],
    ["topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region"],
];

/// Whether the node is in the zones and regions of the pod's volumes. Like upstream's
/// `VolumeZone.Filter`, this skips ephemeral volumes and claims that have no volume yet.
pub(crate) fn node_matches_volumes(cluster: &Cluster, pod: &Object, node: &Object) -> bool {
    let has_label = |key: &&str| node.labels().value_of(key).is_some();
    if pod.pod.claims.is_empty() || !LABELS.as_flattened().iter().any(has_label) {
        return true;
    }
    let mut volumes = pod.spec().items("volumes").iter().filter_map(|source| {
        let name = source.get("persistentVolumeClaim")?.text("claimName");
        volume::bound_or_prebound_volume(
            cluster,
            cluster.get(Resource::Claim, &pod.id.namespace, name)?,
        )
    });
    volumes.all(|volume| zone_labels_match(volume.labels(), node.labels()))
}

fn zone_labels_match(volume: &TextMap, node: &TextMap) -> bool {
    LABELS.into_iter().all(|[key, old_key]| {
        let place = node.text(key);
        list_allows(volume.text(key), place)
            && list_allows(volume.text(old_key), node.value_of(old_key).unwrap_or(place))
    })
}

/// Whether a `__`-separated list of zones or regions contains `place`. A list that is empty or has
/// an empty item allows any place.
fn list_allows(list: &str, place: &str) -> bool {
    list.split("__").any(|item| item.is_empty() || item == place)
}
