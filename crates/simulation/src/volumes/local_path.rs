//! Simulates the local-path provisioner of kind clusters, whose volumes are directories on one
//! node.

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::Object;

pub(crate) const PROVISIONER: &str = "rancher.io/local-path";
const HOSTNAME: &str = "kubernetes.io/hostname";

/// Why the local-path provisioner refuses this file system claim, if it does.
pub(crate) fn unsupported_reason(claim: &Object) -> Option<&'static str> {
    let spec = claim.spec();
    let is_shared = |mode: &Value| mode != "ReadWriteOnce" && mode != "ReadWriteOncePod";
    if spec.has("selector") {
        Some("claim.Spec.Selector is not supported")
    } else if spec.items("accessModes").iter().any(is_shared) {
        Some("NodePath only supports ReadWriteOnce and ReadWriteOncePod (1.22+) access modes")
    } else {
        None
    }
}

/// Makes a new volume a `hostPath` volume with affinity to `node`.
pub(crate) fn pin_volume_to_node(volume: &mut Value, claim: &Object, node: &Object) {
    let path = format!(
        "/var/local-path-provisioner/{}_{}_{}",
        volume["metadata"].text("name"),
        claim.id.namespace,
        claim.name()
    );
    let term = match node.labels().value_of(HOSTNAME) {
        Some(host) => json!({ "matchExpressions": [equals_requirement(HOSTNAME, host)] }),
        None => json!({ "matchFields": [equals_requirement("metadata.name", node.name())] }),
    };
    volume["metadata"]["annotations"].set("local.path.provisioner/selected-node", node.name());
    volume["spec"].set("hostPath", json!({ "path": path, "type": "DirectoryOrCreate" }));
    volume["spec"].set("nodeAffinity", json!({ "required": { "nodeSelectorTerms": [term] } }));
}

fn equals_requirement(key: &str, value: &str) -> Value {
    json!({ "key": key, "operator": "In", "values": [value] })
}
