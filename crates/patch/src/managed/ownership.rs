//! Updates field ownership after a write.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use super::conflict::{Conflict, Conflicts};
use super::entries::{Entries, EntryIdentity, Operation, OwnedFields};
use super::metadata::managed_fields;
use super::versions::{ObjectChange, converted};
use super::{ANCIENT_CHANGES, Endpoint, UPDATE_ENTRIES_MAX, Writer};
use crate::fieldset::{FieldSet, Path};
use crate::typed::{Comparison, are_valid, with_whole_atomics};

use api::json::Fields as _;
use serde_json::Value;

/// The limit on the total size of the paths in a conflict error.
const CONFLICT_BYTES_MAX: usize = 4 << 20;

/// Fields that no manager owns.
pub(super) static NEVER_OWNED: LazyLock<FieldSet> = LazyLock::new(|| {
    let of_metadata = [
        "name",
        "namespace",
        "creationTimestamp",
        "selfLink",
        "uid",
        "clusterName",
        "generation",
        "managedFields",
        "resourceVersion",
    ];
    ["apiVersion", "kind", "metadata"]
        .iter()
        .map(|name| Path::of_fields(&[name]))
        .chain(of_metadata.iter().map(|name| Path::of_fields(&["metadata", name])))
        .collect()
});

impl Entries {
    /// Adapts the entries of a custom resource to its current schema. A CRD change can make a map
    /// or list atomic, and managers that owned a part of it then own all of it.
    pub(super) fn reconcile_with_schema(&mut self, endpoint: &Endpoint<'_>, live: &Value) {
        let versions = endpoint.versions;
        let mut tried = BTreeSet::new();
        for owned in self.0.values_mut().filter(|_| !versions.is_typed()) {
            // The result is not needed, but `versions` records a failed conversion. As in
            // kube-apiserver, an apply fails if the live object does not fit a manager's version.
            if tried.insert(&owned.group_version) {
                drop(converted(versions, "", live, endpoint.group_version, &owned.group_version));
            }
            if let Some(type_def) = versions.type_def(&owned.group_version) {
                owned.fields = with_whole_atomics(type_def, &owned.fields);
            }
        }
    }

    /// Removes the changed and deleted fields from all other managers. Drops entries that become
    /// empty, or whose version is unknown or cannot be converted to.
    ///
    /// # Errors
    ///
    /// [`Conflicts`] if another manager's field was changed without `force`.
    pub(super) fn take_over(
        &mut self,
        change: &mut ObjectChange<'_>,
        writer: Option<&EntryIdentity>,
        force: bool,
    ) -> Result<(), Conflicts> {
        self.0.retain(|identity, owned| {
            Some(identity) == writer || change.in_version(&owned.group_version).is_some()
        });

        if !force {
            let conflicts = self.conflicts(change, writer);
            if !conflicts.is_empty() {
                return Err(Conflicts::new(conflicts));
            }
        }

        for (_, owned) in self.0.iter_mut().filter(|(identity, _)| Some(*identity) != writer) {
            if let Some(Comparison { added, modified, removed }) =
                change.in_version(&owned.group_version)
            {
                for set in [added, modified, removed] {
                    owned.fields.remove(set);
                }
            }
        }

        self.0.retain(|_, owned| !owned.fields.is_empty());
        Ok(())
    }

    fn conflicts(
        &self,
        change: &mut ObjectChange<'_>,
        writer: Option<&EntryIdentity>,
    ) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        let mut room_bytes = CONFLICT_BYTES_MAX;
        for (identity, owned) in self.0.iter().filter(|(identity, _)| Some(*identity) != writer) {
            let Some(comparison) = change.in_version(&owned.group_version) else { continue };
            let [added, modified] =
                [&comparison.added, &comparison.modified].map(|set| owned.fields.intersection(set));
            for path in added.union(&modified).first_paths(&mut room_bytes) {
                conflicts.push(Conflict { identity: identity.clone(), path });
            }
        }
        conflicts
    }

    /// Records an update from `old` to `new`. Returns false and changes nothing if the endpoint's
    /// version is unknown or an object does not fit the schema; rejecting the write is left to
    /// validation.
    pub(super) fn track_update(
        &mut self,
        endpoint: &Endpoint<'_>,
        old: &Value,
        new: &Value,
        writer: Writer<'_>,
    ) -> bool {
        let Some(type_def) = endpoint.versions.type_def(endpoint.group_version) else {
            return false;
        };
        if !are_valid(type_def, old, new) {
            return false;
        }

        self.reconcile_with_schema(endpoint, old);
        let mut change = ObjectChange::new(endpoint, old, new);
        // Updates are always forced, so this cannot fail.
        let _unused = self.take_over(&mut change, None, true);

        let Comparison { mut added, modified, .. } = change.into_comparison();
        added.add(modified);
        self.add_to_writer(endpoint, writer, added);
        self.cap_updates(UPDATE_ENTRIES_MAX, ANCIENT_CHANGES);
        true
    }

    /// Adds fields to the writer's entry; nothing happens if there are none.
    fn add_to_writer(&mut self, endpoint: &Endpoint<'_>, writer: Writer<'_>, mut fields: FieldSet) {
        fields.remove(&NEVER_OWNED);
        if fields.is_empty() {
            return;
        }

        let identity = EntryIdentity::new(
            writer.name(),
            Operation::Update,
            endpoint.group_version,
            endpoint.subresource,
        );
        if let Some(before) = self.0.remove(&identity) {
            fields.add(before.fields);
        }
        let group_version = endpoint.group_version.to_owned();
        self.0.insert(identity, OwnedFields { fields, group_version, time: Some(writer.now) });
    }
}

/// The entries that an update starts from: the request's if it has any and they are valid, none if
/// it clears them, and otherwise the live object's. Subresources always use the live object's.
pub(super) fn base_of_update(endpoint: &Endpoint<'_>, live: &Value, new: &Value) -> Entries {
    let sent = managed_fields(new);
    // An explicit `[]` or `[{}]` clears the entries; an omitted field keeps them.
    let resets = match sent {
        [] => new["metadata"]["managedFields"].is_array(),
        [Value::Object(entry)] => entry.is_empty(),
        _ => false,
    };

    if endpoint.subresource.is_empty() {
        if resets {
            return Entries::default();
        }
        match Entries::decode(sent) {
            Ok(entries) if !entries.0.is_empty() => return entries,
            _ => {}
        }
    }
    Entries::decode(managed_fields(live)).unwrap_or_default()
}

/// Whether the object is not stored yet.
pub(super) fn is_new(live: &Value) -> bool {
    live.member("metadata").text("uid").is_empty()
}
