//! The `imageID` and the `volumeMounts` in a container's status.
//!
//! Both are set when a container starts with an image, and are kept afterwards. So a status that
//! an earlier version has stored, or that a test has written, stays as it is.

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::hash;
use crate::kubelet::container_events::has_run;

/// Completes a container's new `status`, given its `old` one.
pub(super) fn set(status: &mut Value, spec: &Value, old: &Value) {
    let has_same_image = old["image"] == status["image"];
    let ran_before = has_same_image && (has_run(old) || old["lastState"].has("terminated"));
    let starts = has_run(status) && !ran_before;

    let id = match status.text("image") {
        image if starts => image_id(image),
        _ if has_same_image => old.text("imageID").to_owned(),
        _ => String::new(),
    };
    status.set("imageID", id);

    let mounts = if starts || old.is_null() {
        spec.items("volumeMounts").iter().map(mount_status).collect()
    } else {
        old.items("volumeMounts").to_vec()
    };
    if !mounts.is_empty() {
        status.set("volumeMounts", mounts);
    }
}

/// `REPOSITORY@DIGEST`, with the image's own digest, or else a hash of its name and tag.
pub(super) fn image_id(image: &str) -> String {
    let (tagged, digest) = match image.split_once('@') {
        Some((tagged, digest)) => (tagged, digest.to_owned()),
        None => {
            let parts = (0..8).map(|part| format!("{:08x}", hash(&format!("{part} {image}"))));
            (image, format!("sha256:{}", String::from_iter(parts)))
        }
    };
    // A colon before a slash belongs to the registry's port.
    let untagged = tagged.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
    format!("{}@{digest}", untagged.map_or(tagged, |(repository, _)| repository))
}

/// Simulated nodes support recursive read-only mounts.
fn mount_status(mount: &Value) -> Value {
    let mut status = json!({ "name": mount.text("name"), "mountPath": mount.text("mountPath") });
    if mount.flag("readOnly") {
        let is_recursive = matches!(mount.text("recursiveReadOnly"), "Enabled" | "IfPossible");
        status.set("readOnly", true);
        status.set("recursiveReadOnly", if is_recursive { "Enabled" } else { "Disabled" });
    }
    status
}
