//! Objects are written as a whole, or one part of them through a subresource of its own.

use patch::fieldset::{FieldSet, Path};
use serde_json::{Value, json};

use crate::objects::metadata;
use crate::resources::Resource;

/// What of an object a request reads or writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subresource {
    /// The subresource; empty for the object itself.
    pub name: &'static str,
    /// The members that are written, as a path of names.
    path: &'static [&'static str],
}

impl Subresource {
    /// The object itself.
    pub const NONE: Self = Self { name: "", path: &[] };
    /// `status`
    pub const STATUS: Self = Self { name: "status", path: &["status"] };
    /// `finalize`: a namespace's own finalizers.
    pub const FINALIZE: Self = Self { name: "finalize", path: &["spec", "finalizers"] };
    /// `approval`: what was decided about a request for a certificate.
    pub(crate) const APPROVAL: Self = Self { name: "approval", path: &["status", "conditions"] };
    /// `ephemeralcontainers`: what is put into a running pod for debugging.
    pub(crate) const EPHEMERAL_CONTAINERS: Self =
        Self { name: "ephemeralcontainers", path: &["spec", "ephemeralContainers"] };

    /// `resize`: the resources of a pod's containers.
    pub(crate) const RESIZE: Self = Self { name: "resize", path: &[] };

    /// `scale`: how many there are to be. The object is written as a whole; only managedFields tell.
    pub const SCALE: Self = Self { name: "scale", path: &[] };
    /// `binding`: the node of a pod, and what its status says of it.
    pub const BINDING: Self = Self { name: "binding", path: &[] };
    /// `eviction`: what a pod's status says of its end.
    pub const EVICTION: Self = Self { name: "eviction", path: &[] };

    const ALL: [Self; 5] =
        [Self::STATUS, Self::FINALIZE, Self::APPROVAL, Self::EPHEMERAL_CONTAINERS, Self::RESIZE];

    /// The part that a subresource stands for.
    pub fn find(subresource: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name == subresource)
    }

    /// The way to what is written, by names; empty for the object as a whole.
    pub fn names(self) -> &'static [&'static str] {
        self.path
    }

    /// Whether managedFields record the object as it was sent, not what is taken of it.
    pub(crate) fn tracks_fields_as_sent(self) -> bool {
        self == Self::RESIZE
    }

    /// Whether this is the main resource.
    pub fn is_none(self) -> bool {
        self == Self::NONE
    }

    pub(crate) fn is_status(self) -> bool {
        self == Self::STATUS
    }

    /// The stored object with this part of another, its managed fields and these members of its
    /// metadata included.
    pub fn put(self, from: &mut Value, live: &Value, with: &[&str]) -> Value {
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
        let mut object = live.clone();
        metadata::set(&mut object, "managedFields", managed_fields);
        for (name, value) in with.iter().zip(also) {
            metadata::set(&mut object, name, value);
        }
        if let Some((last, outer)) = self.path.split_last() {
            let mut place = &mut object;
            for name in outer {
                place = &mut as_object(place)[*name];
            }
            match taken {
                Some(taken) => as_object(place)[*last] = taken,
                None => remove(place, last),
            }
        }
        object
    }

    /// The members of the metadata that are written with this part.
    pub fn metadata(self, resource: &Resource) -> &'static [&'static str] {
        match self {
            Self::STATUS | Self::APPROVAL => resource.strategy.metadata_with_status(),
            _ => &[],
        }
    }

    /// The fields that a write of this part takes nothing of.
    pub(crate) fn reset_fields(self, resource: &Resource) -> FieldSet {
        if let Some(unnoted) = resource.strategy.unnoted_members(self.name) {
            return unnoted.iter().map(|name| Path::of_fields(&[*name])).collect();
        }
        match self {
            Self::NONE if resource.has_status => patch::managed::reset_on_main(),
            Self::NONE | Self::RESIZE => FieldSet::default(),
            // Documents lose their metadata only after managedFields are kept.
            Self::STATUS if !resource.is_typed() => {
                [Path::of_fields(&["spec"])].into_iter().collect()
            }
            Self::STATUS => match self.metadata(resource) {
                [] => patch::managed::reset_on_status(),
                taken => reset_but(taken),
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

/// The members of the metadata that clients decide about.
const DECIDED: [&str; 4] = ["annotations", "finalizers", "labels", "ownerReferences"];

/// What a write of the status takes nothing of, where it takes these members of the metadata.
fn reset_but(taken: &[&str]) -> FieldSet {
    let left = DECIDED.into_iter().filter(|name| !taken.contains(name));
    let left = left.map(|name| Path::of_fields(&["metadata", name]));
    left.chain([Path::of_fields(&["spec"])]).collect()
}

/// The value, made an object if it is none.
fn as_object(value: &mut Value) -> &mut Value {
    if !value.is_object() {
        *value = json!({});
    }
    value
}

fn remove(from: &mut Value, member: &str) {
    if let Value::Object(fields) = from {
        fields.shift_remove(member);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_but_the_part_is_taken() {
        let live = json!({ "metadata": { "name": "a" }, "spec": { "x": 1, "finalizers": ["k"] } });
        let mut asked = json!({ "metadata": { "name": "b" }, "spec": { "x": 2 } });
        let object = Subresource::FINALIZE.put(&mut asked, &live, &[]);
        assert_eq!(object["metadata"]["name"], "a");
        assert_eq!(object["spec"], json!({ "x": 1 }));
    }

    #[test]
    fn a_status_brings_the_metadata_that_the_kind_lets_it_bring() {
        let live = json!({ "metadata": { "labels": { "a": "1" }, "annotations": { "b": "1" } } });
        let asked = json!({ "metadata": { "labels": { "a": "2" } }, "status": { "x": 1 } });
        let object = Subresource::STATUS.put(&mut asked.clone(), &live, &["annotations"]);
        assert_eq!(object["metadata"], json!({ "labels": { "a": "1" } }));
        assert_eq!(object["status"], asked["status"]);
        let object = Subresource::STATUS.put(&mut asked.clone(), &live, &[]);
        assert_eq!(object["metadata"], live["metadata"]);
    }

    #[test]
    fn what_a_status_does_not_bring_is_not_noted_either() {
        let fields = reset_but(&["annotations", "finalizers", "ownerReferences"]);
        let holds = |names: &[&str]| fields.contains(&Path::of_fields(names).0);
        assert!(holds(&["metadata", "labels"]) && holds(&["spec"]));
        assert!(!holds(&["metadata", "annotations"]));
    }

    #[test]
    fn parts_are_found_by_their_subresource() {
        assert_eq!(Subresource::find("status"), Some(Subresource::STATUS));
        assert_eq!(Subresource::find("approval"), Some(Subresource::APPROVAL));
        assert_eq!(Subresource::find("exec"), None);
    }
}
