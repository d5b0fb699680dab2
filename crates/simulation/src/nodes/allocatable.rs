//! Makes a node's `allocatable` follow its `capacity` for extended resources.
//!
//! An amount follows only if it was equal to the capacity before that changed. Any other amount was
//! written by hand, and stays.

use api::json::Fields;
use serde_json::Value;

use crate::cluster::object::Object;

/// The extended resources whose allocatable amount is left over from an earlier capacity. `former`
/// is the version of the node before this one.
pub(crate) fn find_outdated(former: &Object, node: &Object) -> Box<[String]> {
    let before = former.status();
    let outdated = node.status().entries("allocatable").filter(|&(name, amount)| {
        let is_extended = name.contains('/') && !name.contains("kubernetes.io/");
        let was_following = before["capacity"][name] == *amount
            || former.outdated_allocatable.binary_search(name).is_ok();
        is_extended
            && was_following
            && before["allocatable"][name] == *amount
            && node.status()["capacity"][name] != *amount
    });

    let mut names: Box<[_]> = outdated.map(|(name, _)| name.clone()).collect();
    names.sort();
    names
}

/// Removes the outdated amounts from `status`, so that they are filled in from the capacity.
pub(crate) fn remove_outdated(node: &Object, status: &mut Value) {
    if let Some(amounts) = status.get_mut("allocatable").and_then(Value::as_object_mut) {
        amounts.retain(|name, _| node.outdated_allocatable.binary_search(name).is_err());
    }
}
