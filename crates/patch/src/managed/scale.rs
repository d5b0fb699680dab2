//! Field ownership for the `scale` subresource. A write is tracked on the Scale object, whose
//! managedFields are derived from the owners of the parent's replicas field and then copied back.
//!
//! Upstream: `ScaleHandler`.

use serde_json::Value;

use super::entries::{Entries, OwnedFields};
use super::metadata::managed_fields;
use crate::fieldset::{FieldSet, Path};

/// The managedFields of a scalable object.
#[derive(Debug)]
pub struct ScaleParent {
    /// The entries that own the replicas, each with only that field.
    owners: Entries,
    entries: Entries,
}

impl ScaleParent {
    /// Reads the parent's managedFields. `replicas` returns the path of the replicas field in an
    /// API version, or `None` if that version is not scalable.
    pub fn of(parent: &Value, replicas: impl Fn(&str) -> Option<Path>) -> Self {
        let entries = Entries::decode(managed_fields(parent)).unwrap_or_default();
        let owners = entries.0.iter().filter_map(|(identity, owned)| {
            let path =
                replicas(&owned.group_version).filter(|path| owned.fields.contains(&path.0))?;
            Some((
                identity.clone(),
                OwnedFields { time: owned.time, ..owning_only(path, "autoscaling/v1") },
            ))
        });
        Self { owners: Entries(owners.collect()), entries }
    }

    /// Drops the entries of the API versions that no longer exist.
    pub fn retain_versions(&mut self, exists: impl Fn(&str) -> bool) {
        self.entries.0.retain(|_, owned| exists(&owned.group_version));
    }

    /// The managedFields of the Scale before the write.
    #[must_use]
    pub fn scale_entries(&self) -> Vec<Value> {
        let mut owners = self.owners.clone();
        for owned in owners.0.values_mut() {
            owned.fields = FieldSet::from_iter([scale_replicas_path()]);
        }
        owners.encode()
    }

    /// The managedFields of the parent after a write in `group_version` has resulted in `scale`.
    ///
    /// The identity of an `Update` entry includes its API version, so the Scale's `Update` entries
    /// do not match the parent's. As in kube-apiserver, an updater that still owns the replicas
    /// after the write therefore gets a second entry for them.
    #[must_use]
    pub fn entries_after(
        mut self,
        scale: &Value,
        group_version: &str,
        replicas: &Path,
    ) -> Vec<Value> {
        let Entries(mut written) = Entries::decode(managed_fields(scale)).unwrap_or_default();
        for (identity, owned) in &mut self.entries.0 {
            if let Some(former) = self.owners.0.get(identity)
                && written.remove(identity).is_none()
            {
                owned.fields.remove(&former.fields);
            }
        }

        written.retain(|_, owned| owned.fields.contains(&scale_replicas_path().0));
        let gained = written
            .into_keys()
            .map(|identity| (identity, owning_only(replicas.clone(), group_version)));
        self.entries.0.extend(gained);

        self.entries.0.retain(|_, owned| !owned.fields.is_empty());
        self.entries.encode()
    }
}

fn scale_replicas_path() -> Path {
    Path::of_fields(&["spec", "replicas"])
}

fn owning_only(path: Path, group_version: &str) -> OwnedFields {
    OwnedFields {
        fields: FieldSet::from_iter([path]),
        group_version: group_version.to_owned(),
        time: None,
    }
}
