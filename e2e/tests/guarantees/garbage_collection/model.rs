//! What Kubernetes' garbage collector may delete, and what it must.
//!
//! The collector runs at its own pace. So an object may go if it was garbage at any moment since
//! the last check, even if it has been adopted since. It must go if it is garbage now.

use std::collections::BTreeMap;

use serde_json::Value;

/// The index of an object in [`Model::objects`].
pub(super) type ObjectId = usize;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Kind {
    pub(super) group: String,
    pub(super) name: &'static str,
    pub(super) plural: &'static str,
    pub(super) is_namespaced: bool,
}

impl Kind {
    pub(super) fn api_version(&self, version: &str) -> String {
        match self.group.as_str() {
            "" => version.to_owned(),
            group => format!("{group}/{version}"),
        }
    }

    pub(super) fn collection(&self, namespace: &str) -> String {
        let root = if self.group.is_empty() { "api" } else { "apis" };
        let within =
            if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
        format!("/{root}/{}{within}/{}", self.api_version("v1"), self.plural)
    }
}

#[derive(Debug)]
pub(super) struct Reference {
    pub(super) owner: ObjectId,
    pub(super) is_version_served: bool,
    pub(super) blocks: bool,
    /// Whether the collector will remove the reference before its owner goes.
    pub(super) is_orphaned: bool,
}

/// An object's state at the last read.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
enum State {
    #[default]
    Live,
    WaitsForDependents,
    OrphansDependents,
    Terminating,
    Gone,
}

#[derive(Debug)]
pub(super) struct Object {
    pub(super) kind: Kind,
    /// Empty if the kind is cluster-scoped.
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) references: Vec<Reference>,
    fate: Fate,
}

#[derive(Debug, Default)]
struct Fate {
    state: State,
    /// Whether a deletion is known to have begun.
    is_deleted: bool,
    is_deleted_with_orphan: bool,
    may_go: bool,
}

impl Object {
    pub(super) fn new(kind: Kind, created: &Value, references: Vec<Reference>) -> Self {
        let text = |field| created["metadata"][field].as_str().unwrap_or_default().to_owned();
        Self {
            kind,
            namespace: text("namespace"),
            name: text("name"),
            uid: text("uid"),
            references,
            fate: Fate::default(),
        }
    }

    pub(super) fn path(&self) -> String {
        format!("{}/{}", self.kind.collection(&self.namespace), self.name)
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.fate.is_deleted
    }
}

/// What the collector finds if it follows a reference while the owner exists.
#[derive(PartialEq)]
enum Lookup {
    Owner,
    /// The owner is in another namespace, and counts as deleted.
    Nothing,
    /// The lookup fails, and the dependent stays whatever its other owners are.
    Error,
}

/// Every object that one client has created.
#[derive(Default)]
pub(super) struct Model {
    pub(super) objects: Vec<Object>,
    deleted_kinds: Vec<Kind>,
    /// How many objects have gone without a client's request.
    pub(super) collected: usize,
}

impl Model {
    pub(super) fn delete(&mut self, id: ObjectId, policy: &str) {
        // If the collector may have deleted the owner first, it may have deleted its dependents.
        if policy == "Orphan" && !self.objects[id].fate.may_go {
            let references = self.objects.iter_mut().flat_map(|it| &mut it.references);
            for reference in references.filter(|it| it.owner == id) {
                reference.is_orphaned = true;
            }
        }
        let fate = &mut self.objects[id].fate;
        fate.is_deleted = true;
        fate.is_deleted_with_orphan = policy == "Orphan";
    }

    pub(super) fn delete_kind(&mut self, kind: Kind) {
        for object in self.objects.iter_mut().filter(|it| it.kind == kind) {
            object.fate.is_deleted = true;
        }
        self.deleted_kinds.push(kind);
    }

    /// Marks the objects that may go now. Call this after each write.
    pub(super) fn mark_possible_garbage(&mut self) {
        let is_newly_marked = |model: &Self, object: &Object| {
            !object.fate.may_go && (object.fate.is_deleted || model.may_be_garbage(object))
        };
        while let Some(id) = self.objects.iter().position(|it| is_newly_marked(self, it)) {
            self.objects[id].fate.may_go = true;
        }
    }

    /// Takes over the stored objects, which are given by uid. Returns the objects and references
    /// that are gone although Kubernetes keeps them.
    pub(super) fn observe(&mut self, stored: &BTreeMap<String, Value>) -> Vec<String> {
        let uids = Vec::from_iter(self.objects.iter().map(|object| object.uid.clone()));
        let mut lost = self.lost_references(stored);
        for object in &mut self.objects {
            let metadata = stored.get(&object.uid).map(|it| &it["metadata"]);
            object.fate.state = metadata.map_or(State::Gone, state_of);
            if object.fate.state != State::Live && !object.fate.is_deleted {
                if !object.fate.may_go {
                    lost.push(format!("{object:?}"));
                }
                object.fate.is_deleted = true;
                self.collected += 1;
            }

            object.references.retain(|reference| {
                metadata.is_some_and(|metadata| refers_to(metadata, &uids[reference.owner]))
            });
        }
        lost
    }

    fn lost_references(&self, stored: &BTreeMap<String, Value>) -> Vec<String> {
        let mut lost = Vec::new();
        for object in &self.objects {
            let Some(found) = stored.get(&object.uid) else { continue };
            for reference in &object.references {
                let owner = &self.objects[reference.owner];
                let may_go =
                    owner.fate.may_go || self.look_up(object, reference) == Lookup::Nothing;
                if !may_go && !refers_to(&found["metadata"], &owner.uid) {
                    lost.push(format!("{reference:?} of {object:?}"));
                }
            }
        }
        lost
    }

    /// The objects for which the collector still had work at the last read.
    pub(super) fn unfinished(&self) -> Vec<String> {
        let is_blocked = |id| {
            let mut references = self.objects.iter().flat_map(|it| &it.references);
            references.any(|it| it.owner == id && it.blocks)
        };
        let unfinished = self.objects.iter().enumerate().filter(|(id, it)| match it.fate.state {
            State::Live => self.is_garbage(it),
            State::WaitsForDependents => !is_blocked(*id),
            State::OrphansDependents => true,
            State::Terminating | State::Gone => false,
        });
        unfinished.map(|(_, object)| format!("{object:?}")).collect()
    }

    /// Once the collector is idle, an object that was garbage only for a moment is safe again.
    pub(super) fn forget_past_garbage(&mut self) {
        for object in &mut self.objects {
            object.fate.may_go = false;
        }
        self.mark_possible_garbage();
    }

    fn look_up(&self, dependent: &Object, reference: &Reference) -> Lookup {
        let owner = &self.objects[reference.owner];
        if !reference.is_version_served {
            Lookup::Error
        } else if !owner.kind.is_namespaced || owner.namespace == dependent.namespace {
            Lookup::Owner
        } else if dependent.kind.is_namespaced {
            Lookup::Nothing
        } else {
            Lookup::Error
        }
    }

    fn may_be_garbage(&self, object: &Object) -> bool {
        let fate_of_owner = |reference: &Reference| &self.objects[reference.owner].fate;
        let may_dangle = |reference: &Reference| match self.look_up(object, reference) {
            Lookup::Owner => fate_of_owner(reference).may_go && !reference.is_orphaned,
            Lookup::Nothing => true,
            Lookup::Error => false,
        };
        // Orphaning removes references by uid, including those that cannot be looked up.
        let mut references = object.references.iter();
        references.clone().any(may_dangle)
            && references.all(|it| may_dangle(it) || fate_of_owner(it).is_deleted_with_orphan)
    }

    /// Garbage may stay if the CRD of an owner is gone, because the owner cannot be looked up.
    fn is_garbage(&self, object: &Object) -> bool {
        let dangles = |reference: &Reference| {
            let owner = &self.objects[reference.owner];
            match self.look_up(object, reference) {
                _ if self.deleted_kinds.contains(&owner.kind) => false,
                Lookup::Owner => {
                    matches!(owner.fate.state, State::Gone | State::WaitsForDependents)
                }
                Lookup::Nothing => true,
                Lookup::Error => false,
            }
        };
        !object.references.is_empty() && object.references.iter().all(dangles)
    }
}

fn refers_to(metadata: &Value, uid: &str) -> bool {
    metadata["ownerReferences"].as_array().into_iter().flatten().any(|it| it["uid"] == uid)
}

fn state_of(metadata: &Value) -> State {
    let has =
        |name: &str| metadata["finalizers"].as_array().into_iter().flatten().any(|it| it == name);
    match metadata["deletionTimestamp"] {
        Value::Null => State::Live,
        _ if has("orphan") => State::OrphansDependents,
        _ if has("foregroundDeletion") => State::WaitsForDependents,
        _ => State::Terminating,
    }
}
