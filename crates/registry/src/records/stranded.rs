//! Finds and migrates stranded custom resources. An object is stranded if it is stored in a version
//! that its CRD no longer has, which early releases of this server allowed.

use api::json::Fields as _;
use bytes::Bytes;
use features::Release;
use openapi::recorded;
use serde_json::Value;
use storage::{KeyValue, Revision};

use super::layout::{CRDS, ENCRYPTED, EVENTS_EXPIRE_SINCE, INSTALLATION_KEY, RELEASES};

/// The field of the installation record that lists the CRDs whose objects are still to be migrated.
pub const UNMIGRATED: &str = "unmigrated";

/// The part of a store that is still to be migrated.
#[derive(Debug)]
pub struct Scope {
    /// Objects modified at or after this revision cannot be stranded, because the release that
    /// wrote them does not serve removed versions. `None` if the revision is unknown.
    end: Option<Revision>,
    /// The names of the CRDs that are still to be migrated; `None` means all CRDs.
    crds: Option<Vec<String>>,
}

impl Scope {
    /// Reads the installation record; `None` if nothing is to be migrated.
    pub fn of(stored: Option<&KeyValue>) -> Option<Self> {
        let note = stored.and_then(|stored| api::json::parse(&stored.value)).unwrap_or_default();
        // Early releases write neither `RELEASES` nor `EVENTS_EXPIRE_SINCE`. If both exist, and the
        // second equals the creation time, a later release created the store, so it needs no
        // migration.
        let since = note.int(EVENTS_EXPIRE_SINCE);
        let is_recent = note.has(RELEASES) && since.is_some() && since == note.int("unixSeconds");
        let crds = note.has(UNMIGRATED).then(|| note.texts(UNMIGRATED));
        if is_recent || crds.as_ref().is_some_and(Vec::is_empty) {
            return None;
        }

        // Only later releases update the installation record, so older objects have a lower
        // revision. That does not hold if the record was created with `since` already set, as by an
        // import into etcd.
        let amended = stored.filter(|stored| since.is_some() && stored.modified > stored.created);
        Some(Self { end: amended.map(|stored| stored.modified), crds })
    }

    /// Parses a stored CRD, if its objects are still to be migrated.
    pub fn crd(&self, stored: &KeyValue) -> Option<Crd> {
        let name = stored.key.as_str().strip_prefix(CRDS)?.to_owned();
        let (plural, group) = name.split_once('.')?;
        if self.crds.as_ref().is_some_and(|crds| !crds.contains(&name))
            || is_built_in(group, plural)
        {
            return None;
        }

        let crd = api::json::parse(&stored.value)?;
        let spec = crd.member("spec");
        let api_version = |version: &Value| format!("{group}/{}", version.text("name"));
        let versions = spec.items("versions");
        Some(Crd {
            name: name.clone(),
            prefix: format!("/registry/{group}/{plural}/"),
            storage: api_version(versions.iter().find(|version| version.flag("storage"))?),
            versions: versions.iter().map(api_version).collect(),
            has_webhook: spec.member("conversion").text("strategy") == "Webhook",
            end: self.end,
        })
    }
}

/// Whether a built-in resource has this name. A CRD can have the same name, but the objects under
/// that key prefix are not custom resources.
fn is_built_in(group: &str, plural: &str) -> bool {
    let versions = recorded::group_versions().iter().filter(|it| it.group_version().group == group);
    versions.flat_map(|version| version.resources(Release::LATEST)).any(|it| it.plural == plural)
}

/// A CRD whose objects may be stranded.
#[derive(Debug)]
pub struct Crd {
    /// The CRD's name, such as `widgets.example.com`.
    pub name: String,
    /// The prefix of its objects' keys.
    pub prefix: String,
    /// Whether a webhook converts its objects.
    pub has_webhook: bool,
    /// The `apiVersion` of the storage version.
    storage: String,
    versions: Vec<String>,
    end: Option<Revision>,
}

impl Crd {
    fn lacks_version_of(&self, holder: &Value) -> bool {
        let api_version = holder.text("apiVersion");
        !api_version.is_empty() && self.versions.iter().all(|known| known != api_version)
    }

    /// Whether an early release may have written the object.
    pub fn covers(&self, stored: &KeyValue) -> bool {
        self.end.is_none_or(|end| stored.modified < end)
    }

    /// The object, if it is stored in a removed version.
    fn stranded(&self, stored: &[u8]) -> Option<Value> {
        api::json::parse(stored).filter(|object| self.lacks_version_of(object))
    }

    /// Rewrites a stranded object in the storage version; `None` if it is not stranded. Nothing is
    /// pruned or defaulted, because reads do that.
    pub fn migrated(&self, stored: &[u8]) -> Option<Bytes> {
        let mut object = self.stranded(stored)?;
        object.set("apiVersion", &*self.storage);
        if let Some(Value::Array(managers)) = object.pointer_mut("/metadata/managedFields") {
            // A managedFields entry in a removed version would make every server-side apply fail.
            for manager in managers.iter_mut().filter(|it| self.lacks_version_of(it)) {
                manager.set("apiVersion", &*self.storage);
            }
            // A manager that wrote through several versions has an entry for each, so merge them.
            *managers = patch::managed::join_updates(std::mem::take(managers));
        }
        // Copied, so that the store does not retain the buffer's spare capacity.
        Some(Bytes::copy_from_slice(&codec::json::to_vec(&object)))
    }

    /// A stranded object's namespace, name and version, such as `shop/one (example.com/v1beta1)`.
    pub fn describe(&self, stored: &KeyValue) -> Option<String> {
        let name =
            stored.key.as_str().strip_prefix(&self.prefix).filter(|_| self.covers(stored))?;
        Some(format!("{name} ({})", self.stranded(&stored.value)?.text("apiVersion")))
    }

    /// What an administrator has to do for objects that only the conversion webhook can convert.
    pub fn remedy(&self, objects: &[String]) -> String {
        format!(
            "{}: objects in a removed version cannot be read, and only the conversion webhook can \
             migrate them: {}. Add the version to the CRD's spec.versions again, run \
             `kubectl get {} -A -o json | kubectl replace -f -`, then remove the version",
            self.name,
            objects.join(", "),
            self.name,
        )
    }
}

/// The lines that `storage check` prints about objects that the server cannot migrate when it
/// starts.
pub fn findings(entries: &[KeyValue]) -> Vec<String> {
    let note = entries.iter().find(|entry| entry.key.as_str() == INSTALLATION_KEY);
    let Some(scope) = Scope::of(note) else { return Vec::new() };
    let below = |prefix: &str| {
        Vec::from_iter(entries.iter().filter(|entry| entry.key.as_str().starts_with(prefix)))
    };
    let is_encrypted = |entry: &&KeyValue| entry.value.starts_with(ENCRYPTED.as_bytes());

    let crds = below(CRDS);
    let mut lines = Vec::new();
    let mut has_encrypted = crds.iter().any(is_encrypted);
    for crd in crds.into_iter().filter_map(|stored| scope.crd(stored)).filter(|crd| crd.has_webhook)
    {
        let objects = below(&crd.prefix);
        has_encrypted |= objects.iter().any(is_encrypted);
        let names = Vec::from_iter(objects.into_iter().filter_map(|stored| crd.describe(stored)));
        if !names.is_empty() {
            lines.push(crd.remedy(&names));
        }
    }

    if has_encrypted {
        let line = "encrypted custom resources are not checked for removed versions; a start logs those that it cannot migrate";
        lines.push(line.to_owned());
    }
    lines
}
