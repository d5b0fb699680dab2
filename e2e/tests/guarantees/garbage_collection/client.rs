//! A client that creates, adopts, releases, recreates and deletes objects at random. Each client
//! has its own objects, namespaces and CRDs, so its model sees the writes in the server's order.

use std::collections::BTreeMap;
use std::time::Duration;

use e2e::rng::SeededRng;
use e2e::server::Server;
use eventually::wait_for;
use serde_json::{Value, json};

use super::model::{Kind, Model, Object, ObjectId, Reference};
use super::references::{UNSERVED_VERSION, define};
use crate::support::{CRDS, NAMESPACES, Requests as _, named};

/// Few names, so that objects are often recreated.
const NAMES: u64 = 8;
/// A step chooses among this many of the newest objects.
const RECENT: usize = 12;
/// Shorter than the collector's periodic recheck, which would hide a missed event.
const PROMPTLY: Duration = Duration::from_secs(25);

pub(super) struct Client {
    pub(super) model: Model,
    name: String,
    seed: u64,
    rng: SeededRng,
    namespaces: [String; 2],
    /// The kinds that can be created.
    kinds: Vec<Kind>,
    /// The kinds that were ever defined.
    all_kinds: Vec<Kind>,
}

impl Client {
    pub(super) fn new(server: &Server, number: u64, seed: u64) -> Self {
        let name = format!("client{number}");
        let namespaces = ["a", "b"].map(|suffix| format!("{name}-{suffix}"));
        for namespace in &namespaces {
            server.create(NAMESPACES, named(namespace));
        }

        let built_in = [
            ("", "ConfigMap", "configmaps", true),
            ("", "Namespace", "namespaces", false),
            ("rbac.authorization.k8s.io", "ClusterRole", "clusterroles", false),
        ];
        let kinds = Vec::from(built_in.map(|(group, name, plural, is_namespaced)| Kind {
            group: group.to_owned(),
            name,
            plural,
            is_namespaced,
        }));
        let rng = SeededRng::new(seed ^ ((number + 1) << 32));
        Self {
            model: Model::default(),
            name,
            seed,
            rng,
            namespaces,
            all_kinds: kinds.clone(),
            kinds,
        }
    }

    pub(super) fn write(&mut self, server: &Server, steps: u64) {
        self.define_missing_kinds(server);
        for _ in 0..steps {
            match (self.rng.below(100), self.pick_live()) {
                (0..16, Some(id)) => self.adopt(server, id),
                (16..24, Some(id)) => self.release(server, id),
                (24..46, Some(id)) => self.delete(server, id),
                (46..48, _) => self.delete_crd(server),
                _ => self.create(server),
            }
            self.model.mark_possible_garbage();
        }
    }

    /// Waits until the collector has finished, and fails if it has deleted too much.
    pub(super) fn check(&mut self, server: &Server) {
        let seed = self.seed;
        let mut previous = BTreeMap::new();
        let read = || {
            let stored = self.list(server);
            let lost = self.model.observe(&stored);
            assert!(lost.is_empty(), "seed {seed}: Kubernetes keeps {lost:#?}");
            // The lists are not of one moment, unless two reads in a row are equal.
            let is_stable = stored == previous;
            previous = stored;
            (is_stable, self.model.unfinished())
        };
        wait_for(&format!("the garbage of seed {seed} to go"))
            .within(PROMPTLY)
            .with_log(&|| server.log_tail())
            .until(read, |(is_stable, unfinished)| *is_stable && unfinished.is_empty());
        self.model.forget_past_garbage();
    }

    /// The client's objects, by uid.
    fn list(&self, server: &Server) -> BTreeMap<String, Value> {
        let mut stored = BTreeMap::new();
        for kind in &self.all_kinds {
            let path = format!("{}?labelSelector=client={}", kind.collection(""), self.name);
            let (status, list) = server.get(&path);
            assert!(
                status == 200 || (status == 404 && !self.kinds.contains(kind)),
                "{path}: {list}"
            );
            for item in list["items"].as_array().into_iter().flatten() {
                stored.insert(item["metadata"]["uid"].as_str().unwrap().to_owned(), item.clone());
            }
        }
        stored
    }

    /// A deleted CRD is replaced by one in a new group, because its deletion may never end.
    fn define_missing_kinds(&mut self, server: &Server) {
        for (name, plural, is_namespaced) in
            [("Tenant", "tenants", true), ("Region", "regions", false)]
        {
            if self.kinds.iter().all(|kind| kind.name != name) {
                let group = format!("{}-{}.example.com", self.name, self.all_kinds.len());
                let kind = Kind { group, name, plural, is_namespaced };
                define(server, &kind);
                self.kinds.push(kind.clone());
                self.all_kinds.push(kind);
            }
        }
    }

    fn delete_crd(&mut self, server: &Server) {
        let at = self.rng.index(self.kinds.len());
        if is_custom(&self.kinds[at]) {
            let kind = self.kinds.remove(at);
            server.call_ok("DELETE", &format!("{CRDS}/{}.{}", kind.plural, kind.group), json!({}));
            self.model.delete_kind(kind);
        }
    }

    fn pick_live(&mut self) -> Option<ObjectId> {
        let newest_first = self.model.objects.iter().enumerate().rev();
        let live = newest_first.filter(|(_, object)| !object.is_deleted()).take(RECENT);
        let live = Vec::from_iter(live.map(|(id, _)| id));
        (!live.is_empty()).then(|| *self.rng.pick(&live))
    }

    /// A reference to a live owner, or sometimes to any that ever existed.
    fn pick_reference(&mut self) -> Option<(Reference, Value)> {
        let live = self.pick_live()?;
        let id = if self.rng.percent(10) { self.rng.index(self.model.objects.len()) } else { live };
        let owner = &self.model.objects[id];
        let version = match self.rng.below(10) {
            0 | 1 => UNSERVED_VERSION,
            2 | 3 if is_custom(&owner.kind) => "v2",
            _ => "v1",
        };
        let blocks = self.rng.percent(50);
        let sent = json!({
            "apiVersion": owner.kind.api_version(version),
            "kind": owner.kind.name,
            "name": owner.name,
            "uid": owner.uid,
            "blockOwnerDeletion": blocks,
        });
        let is_version_served = version != UNSERVED_VERSION;
        Some((Reference { owner: id, is_version_served, blocks, is_orphaned: false }, sent))
    }

    fn create(&mut self, server: &Server) {
        let kind = self.rng.pick(&self.kinds).clone();
        let name = format!("{}-{}", self.name, self.rng.below(NAMES) + self.first_name());
        let owned = if self.rng.percent(75) { self.pick_reference() } else { None };
        let (references, sent): (Vec<_>, Vec<_>) = owned.into_iter().unzip();
        let namespace = match kind.is_namespaced {
            true => &self.namespaces[usize::from(self.rng.percent(20))],
            false => "",
        };

        let object = json!({
            "apiVersion": kind.api_version("v1"),
            "kind": kind.name,
            "metadata": {"name": name, "labels": {"client": self.name}, "ownerReferences": sent},
        });
        match server.send("POST", &kind.collection(namespace), object) {
            (201, created) => self.model.objects.push(Object::new(kind, &created, references)),
            (status, response) => assert_eq!(status, 409, "{response}"),
        }
    }

    /// The names move on slowly, so that objects which stay do not use them all up.
    fn first_name(&self) -> u64 {
        u64::try_from(self.model.objects.len() / 8).unwrap()
    }

    fn adopt(&mut self, server: &Server, id: ObjectId) {
        let Some((reference, sent)) = self.pick_reference() else { return };
        let object = &mut self.model.objects[id];
        if object.references.iter().all(|it| it.owner != reference.owner)
            && edit_references(server, object, |references| references.push(sent))
        {
            object.references.push(reference);
        }
    }

    fn release(&mut self, server: &Server, id: ObjectId) {
        let Some(first) = self.model.objects[id].references.first() else { return };
        let uid = self.model.objects[first.owner].uid.clone();
        let object = &mut self.model.objects[id];
        if edit_references(server, object, |references| references.retain(|it| it["uid"] != uid)) {
            object.references.remove(0);
        }
    }

    fn delete(&mut self, server: &Server, id: ObjectId) {
        let policy = *self.rng.pick(&["Background", "Foreground", "Orphan"]);
        let object = &self.model.objects[id];
        let options = json!({"propagationPolicy": policy, "preconditions": {"uid": object.uid}});
        match server.send("DELETE", &object.path(), options) {
            (200 | 202, _) => self.model.delete(id, policy),
            (status, response) => assert!(matches!(status, 404 | 409), "{response}"),
        }
    }
}

fn is_custom(kind: &Kind) -> bool {
    kind.group.ends_with("example.com")
}

/// Returns `false` if the collector has changed or deleted the object first.
fn edit_references(server: &Server, object: &Object, edit: impl FnOnce(&mut Vec<Value>)) -> bool {
    let (_, stored) = server.get(&object.path());
    let metadata = &stored["metadata"];
    if metadata["uid"] != object.uid {
        return false;
    }

    let mut references = metadata["ownerReferences"].as_array().cloned().unwrap_or_default();
    edit(&mut references);
    let changed =
        json!({"resourceVersion": metadata["resourceVersion"], "ownerReferences": references});
    let (status, response) = server.patch(&object.path(), json!({"metadata": changed}));
    assert!(matches!(status, 200 | 404 | 409), "{response}");
    status == 200
}
