//! What drivers for storage say of themselves, and what they attach where.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format::{self, Unit};

use super::volume_source::driver_name;
use super::{checks, selector, storage};
use crate::internal;

const METADATA_BYTES_MAX: usize = 256 * 1024;
const MESSAGE_BYTES_MAX: usize = 1024;
const NODE_ID_BYTES_MAX: usize = 256;
const GROUP_POLICIES: [&str; 3] = ["File", "None", "ReadWriteOnceWithFSType"];
const LIFECYCLES: [&str; 2] = ["Persistent", "Ephemeral"];
const UPDATE_SECONDS_MIN: i64 = 10;
const TOKEN_SECONDS_MIN: i64 = 600;
const TOKEN_SECONDS_MAX: i64 = 1 << 32;

/// The rules of a driver.
pub(crate) fn create_driver(driver: &Value, errors: &mut ErrorList) {
    let (spec, path) = (driver.member("spec"), Path::new("spec"));
    // The names in errors are kube-apiserver's, also where they are not those of the members.
    for (member, told) in [
        ("attachRequired", "attachedRequired"),
        ("podInfoOnMount", "podInfoOnMount"),
        ("storageCapacity", "storageCapacity"),
    ] {
        if !spec.has(member) {
            errors.push(Error::required(&path.child(told), ""));
        }
    }
    checks::one_of_if_any(errors, spec, &path, "fsGroupPolicy", &GROUP_POLICIES);
    validate_tokens(errors, spec, &path.child("tokenRequests"));
    let modes_path = path.child("volumeLifecycleModes");
    for mode in spec.items("volumeLifecycleModes") {
        if !LIFECYCLES.iter().any(|known| mode == known) {
            errors.push(Error::not_supported(&modes_path, Shown::json(mode), &LIFECYCLES));
        }
    }
    if !spec.has("seLinuxMount") {
        errors.push(Error::required(&path.child("seLinuxMount"), ""));
    }
    let period = "nodeAllocatableUpdatePeriodSeconds";
    if let Some(seconds) = spec.int(period).filter(|seconds| *seconds < UPDATE_SECONDS_MIN) {
        let detail = "must be greater than or equal to 10 seconds";
        errors.push(Error::invalid(&path.child(period), seconds, detail));
    }
    let in_secrets = "serviceAccountTokenInSecrets";
    if spec.has(in_secrets) && spec.is_blank("tokenRequests") {
        let shown = Shown::json(spec.member(in_secrets));
        let detail = "serviceAccountTokenInSecrets is set but no tokenRequests are specified";
        errors.push(Error::invalid(&path.child(in_secrets), shown, detail));
    }
}

fn validate_tokens(errors: &mut ErrorList, spec: &Value, path: &Path) {
    let mut audiences = BTreeSet::new();
    for (index, request) in spec.items("tokenRequests").iter().enumerate() {
        let (path, audience) = (path.index(index), request.text("audience"));
        if !audiences.insert(audience) {
            errors.push(Error::duplicate(&path.child("audience"), audience));
            continue;
        }
        let path = path.child("expirationSeconds");
        match request.int("expirationSeconds") {
            Some(seconds) if seconds < TOKEN_SECONDS_MIN => {
                let detail = "may not specify a duration less than 10 minutes";
                errors.push(Error::invalid(&path, seconds, detail));
            }
            Some(seconds) if seconds > TOKEN_SECONDS_MAX => {
                let detail = "may not specify a duration larger than 2^32 seconds";
                errors.push(Error::invalid(&path, seconds, detail));
            }
            _ => {}
        }
    }
}

/// The rules of a changed driver: how it attaches stays.
pub(crate) fn update_driver(driver: &Value, old: &Value, errors: &mut ErrorList) {
    create_driver(driver, errors);
    let (spec, before, path) = (driver.member("spec"), old.member("spec"), Path::new("spec"));
    for (member, told) in
        [("attachRequired", "attachedRequired"), ("volumeLifecycleModes", "volumeLifecycleModes")]
    {
        if spec.member(member) != before.member(member) {
            let shown = Shown::json(spec.member(member));
            errors.push(Error::invalid(&path.child(told), shown, checks::IMMUTABLE));
        }
    }
}

/// The rules of a CSINode: each driver is there once and knows the node by a name.
pub(crate) fn create_node(node: &Value, errors: &mut ErrorList) {
    let (drivers, path) =
        (node.member("spec").items("drivers"), Path::new("spec").child("drivers"));
    let mut seen = BTreeSet::new();
    for (index, driver) in drivers.iter().enumerate() {
        let (path, name) = (path.index(index), driver.text("name"));
        driver_name(errors, driver, &path, "name");
        let id = driver.text("nodeID");
        if checks::required(errors, driver, &path, "nodeID") && id.len() > NODE_ID_BYTES_MAX {
            let detail = format!("must be {NODE_ID_BYTES_MAX} characters or less");
            errors.push(Error::invalid(&path.child("nodeID"), id, detail));
        }
        let allocatable = driver.member("allocatable");
        checks::not_negative(errors, allocatable, &path.child("allocatable"), &["count"]);
        if !seen.insert(name) {
            errors.push(Error::duplicate(&path.child("name"), name));
        }
        validate_topology(errors, driver, &path);
    }
}

/// The rules of a changed CSINode: a driver may come and go, and change only its `allocatable`.
pub(crate) fn update_node(node: &Value, old: &Value, errors: &mut ErrorList) {
    create_node(node, errors);
    let fixed = |driver: &Value| {
        let mut driver = driver.clone();
        driver.take_member("allocatable");
        internal::kept("CSINodeDriver", &driver)
    };
    let before = old.member("spec").items("drivers").iter();
    let before: BTreeMap<_, _> = before.map(|driver| (driver.text("name"), driver)).collect();
    for driver in node.member("spec").items("drivers") {
        if before.get(driver.text("name")).is_some_and(|had| fixed(had) != fixed(driver)) {
            let path = Path::new("spec").child("drivers");
            errors.push(Error::invalid(&path, Shown::json(&fixed(driver)), checks::IMMUTABLE));
        }
    }
}

/// kube-apiserver tells of keys as if they were the driver.
fn validate_topology(errors: &mut ErrorList, driver: &Value, path: &Path) {
    let mut keys = BTreeSet::new();
    for key in driver.items("topologyKeys").iter().filter_map(Value::as_str) {
        if key.is_empty() {
            errors.push(Error::required(path, ""));
        }
        if !keys.insert(key) {
            errors.push(Error::duplicate(path, key));
        }
        checks::each_message(errors, path, key, format::qualified_name(key));
    }
}

/// The rules of what a driver says of room.
pub(crate) fn create_capacity(capacity: &Value, errors: &mut ErrorList) {
    let topology = "nodeTopology";
    selector::validate(errors, capacity.member(topology), &Path::new(topology));
    let class = capacity.text("storageClassName");
    let wrong = format::dns_subdomain(class, Unit::Characters);
    checks::each_message(errors, &Path::new("storageClassName"), class, wrong);
    let amount = capacity.member("capacity");
    if !amount.is_null() && Quantity::of(amount).sign() == Ordering::Less {
        let shown = Quantity::of(amount).to_string();
        errors.push(Error::invalid(&Path::new("capacity"), &shown, checks::NOT_NEGATIVE));
    }
}

/// The rules of a change of that: whose room it is stays.
pub(crate) fn update_capacity(capacity: &Value, old: &Value, errors: &mut ErrorList) {
    create_capacity(capacity, errors);
    for member in ["nodeTopology", "storageClassName"] {
        if capacity.member(member) != old.member(member) {
            let shown = Shown::json(capacity.member(member));
            errors.push(Error::invalid(&Path::new(member), shown, checks::IMMUTABLE));
        }
    }
}

/// The rules of an attachment.
pub(crate) fn create_attachment(attachment: &Value, errors: &mut ErrorList) {
    let (spec, path) = (attachment.member("spec"), Path::new("spec"));
    validate_source(errors, spec.member("source"), &path.child("source"));
    let node = spec.text("nodeName");
    let wrong = format::dns_subdomain(node, Unit::Characters);
    checks::each_message(errors, &path.child("nodeName"), node, wrong);
    let name = "persistentVolumeName";
    if spec.member("source").has(name) {
        let (text, path) = (spec.member("source").text(name), path.child("source").child(name));
        checks::each_message(errors, &path, text, format::dns_subdomain(text, Unit::Characters));
    }
    // Found by declared rules, which kube-apiserver looks at last.
    driver_name(errors, spec, &path, "attacher");
}

fn validate_source(errors: &mut ErrorList, source: &Value, path: &Path) {
    let detail = "must specify exactly one of inlineVolumeSpec and persistentVolumeName";
    let name = "persistentVolumeName";
    match (source.has("inlineVolumeSpec"), source.has(name)) {
        (false, false) => errors.push(Error::required(path, detail)),
        (true, true) => errors.push(Error::forbidden(path, detail)),
        (false, true) if source.is_blank(name) => {
            let detail = "must specify non empty persistentVolumeName";
            errors.push(Error::required(&path.child(name), detail));
        }
        (false, true) => {}
        (true, false) => {
            let inline = source.member("inlineVolumeSpec");
            storage::validate_inline_volume(errors, inline, &path.child("inlineVolumeSpec"));
        }
    }
}

/// The status of an attachment.
pub(super) fn attachment_status(errors: &mut ErrorList, status: &Value, path: &Path) {
    let size = |(key, value): (&String, &Value)| key.len() + value.as_str().map_or(0, str::len);
    if status.entries("attachmentMetadata").map(size).sum::<usize>() > METADATA_BYTES_MAX {
        errors.push(Error::too_long(&path.child("attachmentMetadata"), METADATA_BYTES_MAX));
    }
    for member in ["attachError", "detachError"] {
        if status.member(member).text("message").len() > MESSAGE_BYTES_MAX {
            // kube-apiserver names the other limit.
            errors.push(Error::too_long(&path.child(member).child("message"), METADATA_BYTES_MAX));
        }
    }
}

/// The rules of a changed attachment.
pub(crate) fn update_attachment(attachment: &Value, old: &Value, errors: &mut ErrorList) {
    create_attachment(attachment, errors);
    let spec = ("spec", "VolumeAttachmentSpec");
    checks::immutable_of_type(errors, attachment, old, &Path::default(), spec);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::rules::checks::texts;

    #[test]
    fn drivers_say_how_they_work() {
        let driver = json!({"spec": {"attachRequired": true, "storageCapacity": false,
            "seLinuxMount": false, "fsGroupPolicy": "x", "volumeLifecycleModes": ["y"],
            "tokenRequests": [{"audience": "a", "expirationSeconds": 5}, {"audience": "a"}]}});
        assert_eq!(
            texts(create_driver, &driver),
            [
                "spec.podInfoOnMount: Required value",
                "spec.fsGroupPolicy: Unsupported value: \"x\": supported values: \"File\", \
                 \"None\", \"ReadWriteOnceWithFSType\"",
                "spec.tokenRequests[0].expirationSeconds: Invalid value: 5: may not specify a \
                 duration less than 10 minutes",
                "spec.tokenRequests[1].audience: Duplicate value: \"a\"",
                "spec.volumeLifecycleModes: Unsupported value: \"y\": supported values: \
                 \"Persistent\", \"Ephemeral\"",
            ]
        );
    }

    #[test]
    fn an_attachment_says_what_is_attached_where_and_by_whom() {
        let told = texts(create_attachment, &json!({"spec": {"nodeName": "n"}}));
        assert_eq!(
            told,
            [
                "spec.source: Required value: must specify exactly one of inlineVolumeSpec and \
                 persistentVolumeName",
                "spec.attacher: Required value",
            ]
        );
        let inline = json!({"spec": {"nodeName": "n", "attacher": "a.b", "source":
            {"inlineVolumeSpec": {"hostPath": {"path": "/"}}}}});
        assert_eq!(
            texts(create_attachment, &inline),
            [
                "spec.source.inlineVolumeSpec.csi: Required value: has to be specified in the \
                 context of inline volumes",
                "spec.source.inlineVolumeSpec.accessModes: Required value",
            ]
        );
    }
}
