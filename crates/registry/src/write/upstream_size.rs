//! The size of the transaction in which kube-apiserver would send an object to etcd.
//!
//! The estimate can be off by a few dozen bytes: kube-apiserver stores a CRD with a few more
//! fields, and encryption is not counted.

use api::json::Fields as _;
use codec::json::to_vec;
use codec::protobuf;
use codec::raw::RawTexts;
use serde_json::Value;
use storage::Revision;

use crate::resources::Resource;

/// Returns the size of the transaction that stores `object` under this server's `key`. `expected`
/// is the revision that an update replaces.
pub(super) fn put_bytes(
    resource: &Resource,
    key: &str,
    object: &Value,
    raw: &RawTexts,
    expected: Option<Revision>,
) -> usize {
    transaction_bytes(key_bytes(resource, key), value_bytes(resource, object, raw), expected)
}

/// Returns the size of the value that kube-apiserver would store in etcd. `object` must be in the
/// storage version, without a resourceVersion.
fn value_bytes(resource: &Resource, object: &Value, raw: &RawTexts) -> usize {
    // Go's encoder ends with a newline.
    let json_bytes = || to_vec(object).len() + 1;
    if !resource.is_typed() {
        return json_bytes();
    }
    match (resource.kind.group.as_str(), protobuf::known::wire_type(&resource.kind)) {
        ("apiextensions.k8s.io", _) => json_bytes() - bytes_saved_by_v1beta1(object),
        ("apiregistration.k8s.io", _) | (_, None) => json_bytes(),
        (_, Some(type_def)) => {
            protobuf::seal(&resource.kind, &protobuf::message(type_def, object, Some(raw)).into())
                .len()
        }
    }
}

/// Returns how many bytes kube-apiserver saves by storing a CRD as `v1beta1`, which has only one
/// copy of the fields that are equal in all versions.
fn bytes_saved_by_v1beta1(crd: &Value) -> usize {
    let [first, others @ ..] = crd.member("spec").items("versions") else { return 0 };
    let mut bytes = 0;
    for name in ["schema", "subresources", "additionalPrinterColumns", "selectableFields"] {
        if let Some(field) = first.get(name)
            && others.iter().all(|version| version[name] == *field)
        {
            bytes += others.len() * (r#","":"#.len() + name.len() + to_vec(field).len());
        }
    }
    bytes
}

/// Returns the length of kube-apiserver's etcd key. Unlike this server's `key`, it omits the API
/// group for most built-in kinds.
fn key_bytes(resource: &Resource, key: &str) -> usize {
    let group = resource.kind.group.as_str();
    if !resource.is_typed()
        || matches!(group, "" | "apiextensions.k8s.io" | "apiregistration.k8s.io")
    {
        return key.len();
    }
    key.len().saturating_sub(group.len() + "/".len())
}

/// Returns the size of the etcd transaction, which compares the key's revision and puts the value.
/// An update also reads the key if the comparison fails. Upstream: `OptimisticPut`.
fn transaction_bytes(key_bytes: usize, value_bytes: usize, expected: Option<Revision>) -> usize {
    const TARGET_BYTES: usize = 2;
    let key_field = field_bytes(key_bytes);
    let revision_bytes = 1 + varint_bytes(expected.map_or(0, |revision| revision.0));
    let compare = field_bytes(TARGET_BYTES + key_field + revision_bytes);
    let put = field_bytes(field_bytes(key_field + field_bytes(value_bytes)));
    let read = if expected.is_some() { field_bytes(field_bytes(key_field)) } else { 0 };
    compare + put + read
}

/// The length of a protobuf field with its tag and its length prefix.
fn field_bytes(content_bytes: usize) -> usize {
    1 + varint_bytes(content_bytes as u64) + content_bytes
}

fn varint_bytes(number: u64) -> usize {
    number.max(1).ilog2() as usize / 7 + 1
}
