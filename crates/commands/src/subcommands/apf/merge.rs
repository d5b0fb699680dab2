//! Merges a manifest into the stored object, as `kubectl apply` does.
//!
//! A field that the manifest omits keeps its stored value, unless the previous `kubectl apply` had
//! set it. `null` removes a field, and a list is replaced as a whole.
//!
//! This holds for built-in objects, and for those that kubectl has applied. Any other object is
//! replaced: a tool such as Helm has set all its fields, and removes those that a manifest drops.

use std::collections::BTreeMap;

use api::decode::Tree;
use api::meta::ObjectMeta;
use features::Release;
use insight::Objects;
use registry::resources::Resource;
use serde_json::{Value, json};

use super::objects::{LEVEL, SCHEMA};

const AUTOUPDATE: &str = "apf.kubernetes.io/autoupdate-spec";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The objects that manifests are merged into, by kind and name.
#[derive(Default)]
pub(super) struct StoredObjects(BTreeMap<(String, String), Stored>);

struct Stored {
    object: Value,
    /// The manifest of the previous `kubectl apply`; null if there was none.
    last_applied: Value,
}

impl StoredObjects {
    pub(super) fn of(base: &Objects, release: Release) -> Self {
        let built_in = Objects::bootstrap(release);
        let mut this = Self::default();
        for (name, entry) in &base.schemas {
            let has_built_in_name = built_in.schemas.contains_key(name);
            this.add(SCHEMA, &entry.object.metadata, json!(*entry.object), has_built_in_name);
        }
        for (name, entry) in &base.levels {
            let has_built_in_name = built_in.levels.contains_key(name);
            this.add(LEVEL, &entry.object.metadata, json!(*entry.object), has_built_in_name);
        }
        this
    }

    fn add(&mut self, kind: &str, metadata: &ObjectMeta, object: Value, has_built_in_name: bool) {
        let annotation = |name: &str| metadata.annotations.get(name).map(String::as_str);
        // Another release or a vendor has built-in objects with other names.
        let is_built_in = has_built_in_name || annotation(AUTOUPDATE) == Some("true");
        let last_applied =
            annotation(LAST_APPLIED).and_then(|text| api::json::parse(text.as_bytes()));
        if is_built_in || last_applied.is_some() {
            let stored = Stored { object, last_applied: last_applied.unwrap_or_default() };
            self.0.insert((kind.to_owned(), metadata.name.clone()), stored);
        }
    }

    /// Copies the stored spec fields that apply would keep into the manifest, and returns their
    /// paths.
    pub(super) fn merge_into(&self, manifest: &mut Tree, resource: &Resource) -> Vec<String> {
        let mut kept = Vec::new();
        if let Some(Stored { object, last_applied }) = self.0.get(&key(manifest)) {
            let stored = json!({ "spec": resource.to_served(object.clone())["spec"] });
            keep_omitted(manifest, &stored, last_applied, "", &mut kept);
        }
        kept
    }

    /// Stores the result of applying a manifest, for a later manifest of the same object.
    pub(super) fn update(&mut self, manifest: Tree, object: &Value) {
        if let Some(stored) = self.0.get_mut(&key(&manifest)) {
            *stored = Stored { object: object.clone(), last_applied: manifest.into_value() };
        }
    }
}

fn key(manifest: &Tree) -> (String, String) {
    let name = manifest.member("metadata").and_then(|it| it.text_member("name"));
    let kind = manifest.text_member("kind");
    (kind.unwrap_or_default().to_owned(), name.unwrap_or_default().to_owned())
}

fn keep_omitted(
    manifest: &mut Tree,
    stored: &Value,
    last_applied: &Value,
    prefix: &str,
    kept: &mut Vec<String>,
) {
    let (Tree::Object(fields), Value::Object(stored)) = (manifest, stored) else { return };
    for (name, value) in stored {
        let path = format!("{prefix}{name}");
        if let Some((_, given)) = fields.iter_mut().rfind(|(field, _)| field == name) {
            keep_omitted(given, value, &last_applied[name], &format!("{path}."), kept);
        } else if last_applied.get(name).is_none() {
            fields.push((name.clone(), value.clone().into()));
            kept.push(path);
        }
    }
}
