//! Rewrites uid references between objects dumped with `kubectl get -o yaml`, because the objects
//! get new uids when they are loaded.
//!
//! The old uids cannot be kept. Copied manifests would produce duplicate uids, and reloading a
//! deleted service account would make its tokens valid again.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use registry::objects::metadata;
use serde_json::Value;

use super::{Manifest, ManifestLoader};

/// The number of passes that compute the depths. It is limited so that cycles terminate. An object
/// with a longer chain of references may be sorted too early, and is then applied a second time.
const DEPTH_MAX: usize = 8;

/// A field that refers to a loaded object by the uid that it had in its original cluster.
#[derive(Debug, Clone)]
pub(super) struct UidReference {
    /// The location of the field, as a JSON pointer.
    field: String,
    /// The index of the referenced object among the manifests, before they are sorted.
    pub(super) target: usize,
    pub(super) api_version: String,
    pub(super) kind: String,
    pub(super) namespace: String,
    pub(super) name: String,
}

/// Finds the fields that hold the old uid of a loaded object, and stores them in `references`.
pub(super) fn find(manifests: &mut [Manifest]) {
    let mut by_uid = BTreeMap::<_, Vec<_>>::new();
    for (position, manifest) in manifests.iter().enumerate() {
        if let Some(uid) = manifest.old_uid.as_deref() {
            by_uid.entry(uid).or_default().push((position, manifest));
        }
    }
    if by_uid.is_empty() {
        return;
    }
    let index = ManifestIndex { by_uid, names: manifests.iter().map(Manifest::name).collect() };
    let found = Vec::from_iter(manifests.iter().map(|manifest| index.references(manifest)));
    for (manifest, references) in manifests.iter_mut().zip(found) {
        manifest.references = references;
    }
}

struct ManifestIndex<'a> {
    /// The manifests and their indexes, by old uid. A uid repeats if a user has copied a manifest.
    by_uid: BTreeMap<&'a str, Vec<(usize, &'a Manifest)>>,
    names: BTreeSet<&'a str>,
}

impl ManifestIndex<'_> {
    fn references(&self, manifest: &Manifest) -> Vec<UidReference> {
        let mut references = Vec::new();
        let mut unvisited = vec![(String::new(), &manifest.object, &manifest.object)];
        while let Some((field, value, parent)) = unvisited.pop() {
            match value {
                Value::Object(members) => unvisited.extend(members.iter().map(|(key, member)| {
                    let key = key.replace('~', "~0").replace('/', "~1");
                    (format!("{field}/{key}"), member, value)
                })),
                Value::Array(items) => unvisited.extend(
                    items
                        .iter()
                        .enumerate()
                        .map(|(at, item)| (format!("{field}/{at}"), item, value)),
                ),
                Value::String(text) => {
                    references.extend(self.detect_reference(manifest, field, text, parent));
                }
                _ => {}
            }
        }
        references
    }

    fn detect_reference(
        &self,
        from: &Manifest,
        field: String,
        text: &str,
        parent: &Value,
    ) -> Option<UidReference> {
        let candidates = self.by_uid.get(text)?;
        let name = if field.ends_with("/uid") { parent["name"].as_str() } else { None };
        let namespace = parent["namespace"].as_str().unwrap_or(from.namespace());
        let &(target, to) = candidates.iter().max_by_key(|(_, candidate)| {
            (candidate.namespace() == namespace, candidate.name() == name.unwrap_or(from.name()))
        })?;

        // Ignore an owner in another namespace, as happens if a manifest was copied. The garbage
        // collector would delete an object with such a reference.
        if field.starts_with("/metadata/ownerReferences/")
            && !["", namespace].contains(&metadata::text(&to.object, "namespace"))
        {
            return None;
        }

        let is_reference = match name {
            Some(name) => name == to.name(),
            None if field.ends_with("controller-uid") => true,
            // There is no sibling `name` field to confirm the match, so require a real UUID: a
            // handwritten uid such as "1" could match by chance. Also leave the value alone if it
            // is an object's name.
            None => uuid::Uuid::try_parse(text).is_ok() && !self.names.contains(text),
        };

        let [api_version, kind, namespace, name] =
            [to.api_version(), to.kind(), to.namespace(), to.name()].map(str::to_owned);
        is_reference.then_some(UidReference { field, target, api_version, kind, namespace, name })
    }
}

/// Returns each manifest's depth: the length of the longest chain of uid references starting at it.
pub(super) fn depths(manifests: &[Manifest]) -> Vec<usize> {
    let mut depths = vec![0; manifests.len()];
    for _ in 0..DEPTH_MAX {
        for (position, manifest) in manifests.iter().enumerate() {
            // Ignore references in `status`, which often point to dependents, as in a CronJob.
            let references = manifest.references.iter();
            let needed = references.filter(|reference| {
                reference.target != position && !reference.field.starts_with("/status/")
            });
            // Give a dumped object with owners a depth of at least 1. If the owner's manifest has
            // no uid, no reference to it was detected, but the owner must still be applied first.
            let least = usize::from(manifest.old_uid.is_some() && !manifest.owners().is_empty());
            depths[position] =
                needed.map(|reference| depths[reference.target] + 1).max().unwrap_or(least);
        }
    }
    depths
}

/// Returns a copy of the manifest whose references have the current uids of the stored objects.
pub(super) fn resolve(loader: &ManifestLoader<'_>, manifest: &Manifest) -> Manifest {
    let mut resolved = manifest.clone();
    let mut uids = BTreeMap::new();
    for UidReference { field, api_version, kind, namespace, name, .. } in &manifest.references {
        let uid = live_uid(loader.find(api_version, kind, namespace, name));
        if let Some((value, uid)) = resolved.object.pointer_mut(field).zip(uid.as_deref()) {
            *value = uid.into();
        }
        uids.insert(field.as_str(), uid);
    }

    if manifest.owners().is_empty() {
        return resolved;
    }

    let mut owners = Vec::new();
    for (at, owner) in resolved.owners().iter().enumerate() {
        owners.extend(match uids.get(format!("/metadata/ownerReferences/{at}/uid").as_str()) {
            // Leave out an owner that is not loaded yet; the second apply adds it.
            Some(uid) => uid.is_some().then(|| owner.clone()),
            None if manifest.old_uid.is_some() => resolve_owner_from_store(loader, manifest, owner),
            None => Some(owner.clone()),
        });
    }
    let owners = if owners.is_empty() { Value::Null } else { owners.into() };
    metadata::set(&mut resolved.object, "ownerReferences", owners);
    resolved
}

/// Resolves an owner reference that was not matched to a manifest. Returns `None` if the owner is
/// not in the store, because the reference would get the dependent garbage-collected. A reference
/// to an owner on an aggregated server is kept unchanged.
fn resolve_owner_from_store(
    loader: &ManifestLoader<'_>,
    dependent: &Manifest,
    owner: &Value,
) -> Option<Value> {
    let [api_version, kind, name] = ["apiVersion", "kind", "name"].map(|field| owner.text(field));
    let mut owner = owner.clone();
    if let Some(uid) = live_uid(loader.find(api_version, kind, dependent.namespace(), name)) {
        owner.set("uid", uid);
    } else if loader.api_service_of(api_version, kind).is_none() {
        let location = &dependent.location;
        tracing::warn!(
            "{location}: loaded without its owner, because the {kind} {name:?} is missing"
        );
        return None;
    }
    Some(owner)
}

fn live_uid(object: Option<Value>) -> Option<String> {
    metadata::uid(&object.filter(|object| !metadata::is_being_deleted(object))?)
}
