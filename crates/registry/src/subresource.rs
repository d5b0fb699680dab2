//! Subresources, and the fields that a write to each one changes.

use features::{Change, Features};
use patch::fieldset::{FieldSet, Path};
use serde_json::{Value, json};

use crate::objects::metadata;
use crate::resources::Resource;

/// The subresource that a request reads or writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subresource {
    /// Its name; empty for the main resource.
    pub name: &'static str,
    /// The path of the field that it writes.
    path: &'static [&'static str],
}

impl Subresource {
    /// The main resource.
    pub const NONE: Self = Self { name: "", path: &[] };
    /// `status`
    pub const STATUS: Self = Self { name: "status", path: &["status"] };
    /// `finalize`: a Namespace's `spec.finalizers`.
    pub const FINALIZE: Self = Self { name: "finalize", path: &["spec", "finalizers"] };
    /// `approval`: the conditions of a CertificateSigningRequest.
    pub const APPROVAL: Self = Self { name: "approval", path: &["status", "conditions"] };
    /// `ephemeralcontainers`: the debug containers of a running pod.
    pub(crate) const EPHEMERAL_CONTAINERS: Self =
        Self { name: "ephemeralcontainers", path: &["spec", "ephemeralContainers"] };

    /// `resize`: the resources of a pod's containers.
    pub(crate) const RESIZE: Self = Self { name: "resize", path: &[] };

    /// `scale`: the replica count. Writes the whole object; only managedFields name the
    /// subresource.
    pub const SCALE: Self = Self { name: "scale", path: &[] };
    /// `binding`: a pod's node and its `PodScheduled` condition.
    pub const BINDING: Self = Self { name: "binding", path: &[] };
    /// `eviction`: a pod's `DisruptionTarget` condition.
    pub const EVICTION: Self = Self { name: "eviction", path: &[] };

    const ALL: [Self; 5] =
        [Self::STATUS, Self::FINALIZE, Self::APPROVAL, Self::EPHEMERAL_CONTAINERS, Self::RESIZE];

    /// Finds a subresource by name, except `scale`, `binding` and `eviction`.
    pub fn find(subresource: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name == subresource)
    }

    /// The path of the field that it writes; empty for the whole object.
    pub(crate) fn names(self) -> &'static [&'static str] {
        self.path
    }

    /// Whether this is the main resource.
    pub fn is_none(self) -> bool {
        self == Self::NONE
    }

    pub(crate) fn is_status(self) -> bool {
        self == Self::STATUS
    }

    /// `live` with this subresource's fields, managedFields and the metadata fields `with` taken
    /// from `from`.
    pub(crate) fn put(self, from: &mut Value, live: &Value, with: &[&str]) -> Value {
        if self == Self::RESIZE {
            return kinds::defaults::resized(from, live);
        }
        if self.path.is_empty() {
            return from.take();
        }
        let managed_fields = from["metadata"]["managedFields"].take();
        let also: Vec<Value> = with.iter().map(|name| from["metadata"][name].take()).collect();
        let taken = self.path.iter().try_fold(from, |value, name| value.get_mut(*name));
        let taken = taken.map(Value::take);
        let mut object = patch::managed::copy_without_managed_fields(live);
        metadata::set(&mut object, "managedFields", managed_fields);
        for (name, value) in with.iter().zip(also) {
            metadata::set(&mut object, name, value);
        }
        if let Some((last, outer)) = self.path.split_last() {
            let mut parent = &mut object;
            for name in outer {
                parent = &mut as_object(parent)[*name];
            }
            match taken {
                Some(taken) => as_object(parent)[*last] = taken,
                None => remove(parent, last),
            }
        }
        object
    }

    /// The metadata fields that this subresource also writes.
    pub(crate) fn metadata(self, resource: &Resource) -> &'static [&'static str] {
        match self {
            Self::STATUS | Self::APPROVAL | Self::FINALIZE => {
                resource.strategy.metadata_with_status()
            }
            _ => &[],
        }
    }

    /// The fields that managedFields ignore in a write to this subresource.
    pub(crate) fn reset_fields(self, resource: &Resource, features: &Features) -> FieldSet {
        if let Some(ignored) = resource.strategy.unnoted_members(self.name) {
            return ignored
                .iter()
                .map(|name| Path::of_fields(&name.split('.').collect::<Vec<_>>()))
                .collect();
        }
        match self {
            Self::NONE if resource.protects_status() => patch::managed::reset_on_main(),
            Self::FINALIZE => patch::managed::reset_on_main(),
            Self::NONE | Self::RESIZE | Self::EPHEMERAL_CONTAINERS => FieldSet::default(),
            Self::STATUS
                if !resource.is_typed() && !features.has(Change::UnownedStatusMetadata) =>
            {
                [Path::of_fields(&["spec"])].into_iter().collect()
            }
            Self::STATUS => match self.metadata(resource) {
                [] => patch::managed::reset_on_status(),
                taken => status_reset_fields(taken),
            },
            Self::APPROVAL => {
                let kept =
                    [Path::of_fields(&["spec"]), Path::of_fields(&["status", "certificate"])];
                kept.into_iter().collect()
            }
            _ => [Path::of_fields(&["metadata"])].into_iter().collect(),
        }
    }
}

/// The metadata fields that clients control.
const CLIENT_METADATA: [&str; 4] = ["annotations", "finalizers", "labels", "ownerReferences"];

/// The reset fields of a status update that also writes the metadata fields `taken`.
fn status_reset_fields(taken: &[&str]) -> FieldSet {
    let left = CLIENT_METADATA.into_iter().filter(|name| !taken.contains(name));
    let left = left.map(|name| Path::of_fields(&["metadata", name]));
    left.chain([Path::of_fields(&["spec"])]).collect()
}

/// Replaces a non-object value with `{}`.
fn as_object(value: &mut Value) -> &mut Value {
    if !value.is_object() {
        *value = json!({});
    }
    value
}

fn remove(from: &mut Value, field: &str) {
    if let Value::Object(fields) = from {
        fields.shift_remove(field);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_subresource_fields_are_written() {
        let live = json!({ "metadata": { "name": "a" }, "spec": { "x": 1, "finalizers": ["k"] } });
        let mut sent = json!({ "metadata": { "name": "b" }, "spec": { "x": 2 } });
        let object = Subresource::FINALIZE.put(&mut sent, &live, &[]);
        assert_eq!(object["metadata"]["name"], "a");
        assert_eq!(object["spec"], json!({ "x": 1 }));
    }

    #[test]
    fn a_status_update_writes_only_the_allowed_metadata() {
        let live = json!({ "metadata": { "labels": { "a": "1" }, "annotations": { "b": "1" } } });
        let sent = json!({ "metadata": { "labels": { "a": "2" } }, "status": { "x": 1 } });
        let object = Subresource::STATUS.put(&mut sent.clone(), &live, &["annotations"]);
        assert_eq!(object["metadata"], json!({ "labels": { "a": "1" } }));
        assert_eq!(object["status"], sent["status"]);
        let object = Subresource::STATUS.put(&mut sent.clone(), &live, &[]);
        assert_eq!(object["metadata"], live["metadata"]);
    }

    #[test]
    fn managed_fields_ignore_what_a_status_update_does_not_write() {
        let fields = status_reset_fields(&["annotations", "finalizers", "ownerReferences"]);
        let holds = |names: &[&str]| fields.contains(&Path::of_fields(names).0);
        assert!(holds(&["metadata", "labels"]) && holds(&["spec"]));
        assert!(!holds(&["metadata", "annotations"]));
    }

    #[test]
    fn subresources_are_found_by_name() {
        assert_eq!(Subresource::find("status"), Some(Subresource::STATUS));
        assert_eq!(Subresource::find("approval"), Some(Subresource::APPROVAL));
        assert_eq!(Subresource::find("exec"), None);
    }
}
