//! Finds the custom resources that an early release left in a version which their CRD no longer has.

use api::json::Fields as _;
use bytes::Bytes;
use features::Release;
use openapi::recorded;
use serde_json::Value;
use storage::{KeyValue, Revision};

use crate::data::store::{CRDS, EVENTS_EXPIRE_SINCE, RELEASES};

/// The field of the installation note that lists the CRDs whose objects are still to be migrated.
pub(super) const UNMIGRATED: &str = "unmigrated";

/// The part of a store that is still to be migrated.
#[derive(Debug)]
pub(super) struct Scope {
    /// Objects from this revision on were written by a release that does not serve removed versions.
    end: Option<Revision>,
    /// `None` for all CRDs.
    crds: Option<Vec<String>>,
}

impl Scope {
    /// Reads the installation note; `None` if nothing is to be migrated.
    pub(super) fn of(stored: Option<&KeyValue>) -> Option<Self> {
        let note = stored.and_then(|stored| api::json::parse(&stored.value)).unwrap_or_default();
        // A store is recent if it had both fields from its creation. Early releases write neither.
        let since = note.int(EVENTS_EXPIRE_SINCE);
        let is_recent = note.has(RELEASES) && since.is_some() && since == note.int("unixSeconds");
        let crds = note.has(UNMIGRATED).then(|| note.texts(UNMIGRATED));
        if is_recent || crds.as_ref().is_some_and(Vec::is_empty) {
            return None;
        }
        // Only later releases amend the note. If it was created with `since`, as by an import into
        // etcd, its revision does not tell which objects are older.
        let amended = stored.filter(|stored| since.is_some() && stored.modified > stored.created);
        Some(Self { end: amended.map(|stored| stored.modified), crds })
    }

    /// A stored CRD, if it is in scope.
    pub(super) fn crd(&self, stored: &KeyValue) -> Option<Crd> {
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

/// A CRD can have the name of a built-in resource, whose objects are not its own.
fn is_built_in(group: &str, plural: &str) -> bool {
    let versions = recorded::group_versions().iter().filter(|it| it.group_version().group == group);
    versions.flat_map(|version| version.resources_in(Release::LATEST)).any(|it| it.plural == plural)
}

#[derive(Debug)]
pub(super) struct Crd {
    pub(super) name: String,
    /// The prefix of its objects' keys.
    pub(super) prefix: String,
    pub(super) has_webhook: bool,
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
    pub(super) fn covers(&self, stored: &KeyValue) -> bool {
        self.end.is_none_or(|end| stored.modified < end)
    }

    /// The object, if it is stored in a removed version.
    fn stranded(&self, stored: &[u8]) -> Option<Value> {
        api::json::parse(stored).filter(|object| self.lacks_version_of(object))
    }

    /// A stranded object in the storage version. Nothing is pruned or defaulted: reads do that.
    pub(super) fn migrated(&self, stored: &[u8]) -> Option<Bytes> {
        let mut object = self.stranded(stored)?;
        object.set("apiVersion", &*self.storage);
        if let Some(Value::Array(managers)) = object.pointer_mut("/metadata/managedFields") {
            // A manager in a removed version would make every apply fail.
            for manager in managers.iter_mut().filter(|it| self.lacks_version_of(it)) {
                manager.set("apiVersion", &*self.storage);
            }
            // One that wrote through several versions has an entry for each.
            *managers = patch::internal::join_updates(std::mem::take(managers));
        }
        // Copied, so that the store does not retain the buffer's spare capacity.
        Some(Bytes::copy_from_slice(&codec::json::to_vec(&object)))
    }

    /// A stranded object's namespace, name and version, such as `shop/one (example.com/v1beta1)`.
    pub(super) fn describe(&self, stored: &KeyValue) -> Option<String> {
        let name =
            stored.key.as_str().strip_prefix(&self.prefix).filter(|_| self.covers(stored))?;
        Some(format!("{name} ({})", self.stranded(&stored.value)?.text("apiVersion")))
    }

    /// What an administrator has to do for objects that only the conversion webhook can convert.
    pub(super) fn remedy(&self, objects: &[String]) -> String {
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
