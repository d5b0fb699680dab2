//! Applies changes of single objects to a controller. The result is that of
//! [`FlowController::digest`], but a change to a FlowSchema does not visit the other FlowSchemas.
//!
//! Requests read the published snapshot without a lock, so it cannot be edited, and copying it would
//! visit every FlowSchema. Two snapshots therefore take turns: the unpublished one is edited and
//! published, and the other one receives the same edit once no request reads it.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;

use api::flowcontrol::v1::{FlowSchema, FlowSchemaStatus, PriorityLevelConfiguration};

use super::FlowController;
use super::snapshot::{ActiveConfig, SnapshotEdit};
use crate::config::{self, ConditionUpdate, LevelInUse};

/// The stored FlowSchemas and priority levels of one controller. Changes take effect together, in
/// [`Self::apply`].
pub struct IncrementalConfig {
    controller: Arc<FlowController>,
    schemas: BTreeMap<String, StoredSchema>,
    /// The stored priority levels that are valid.
    levels: BTreeMap<String, LevelInUse>,
    pending: PendingChanges,
    spare: Option<SpareSnapshot>,
}

/// The previously published snapshot.
struct SpareSnapshot {
    snapshot: Arc<ActiveConfig>,
    missed_edit: Option<SnapshotEdit>,
}

impl SpareSnapshot {
    /// Applies the missed edit, unless a request still reads the snapshot.
    fn try_catch_up(&mut self) {
        if let Some(snapshot) = Arc::get_mut(&mut self.snapshot)
            && let Some(edit) = self.missed_edit.take()
        {
            snapshot.apply(&edit);
        }
    }
}

/// The status is kept apart from the object, so that a status write needs no new snapshot.
struct StoredSchema {
    object: Arc<FlowSchema>,
    status: FlowSchemaStatus,
}

/// The changes since the last [`IncrementalConfig::apply`]. The sets hold object names.
#[derive(Default)]
struct PendingChanges {
    schemas: BTreeSet<String>,
    schema_statuses: BTreeSet<String>,
    added_or_removed_levels: BTreeSet<String>,
    has_changed_levels: bool,
}

impl IncrementalConfig {
    /// Starts without objects. The first [`Self::apply`] replaces the controller's configuration.
    #[must_use]
    pub fn new(controller: Arc<FlowController>) -> Self {
        let schemas = controller.in_use.load().schema_names().cloned().collect();
        let pending =
            PendingChanges { schemas, has_changed_levels: true, ..PendingChanges::default() };
        Self { controller, schemas: BTreeMap::new(), levels: BTreeMap::new(), pending, spare: None }
    }

    /// The controller that receives the changes.
    #[must_use]
    pub fn controller(&self) -> &FlowController {
        &self.controller
    }

    /// Records the new state of a FlowSchema, or its deletion.
    pub fn set_schema(&mut self, name: String, schema: Option<FlowSchema>) {
        let Some(mut schema) = schema else {
            self.schemas.remove(&name);
            self.pending.schemas.insert(name);
            return;
        };
        let status = take(&mut schema.status);
        if let Some(stored) = self.schemas.get_mut(&name)
            && stored.object.metadata.uid == schema.metadata.uid
            && stored.object.spec == schema.spec
        {
            if stored.status != status {
                stored.status = status;
                self.pending.schema_statuses.insert(name);
            }
            return;
        }
        self.schemas.insert(name.clone(), StoredSchema { object: Arc::new(schema), status });
        self.pending.schemas.insert(name);
    }

    /// Records the new state of a priority level, or its deletion.
    pub fn set_level(&mut self, name: String, level: Option<PriorityLevelConfiguration>) {
        if let Some((stored, level)) = self.levels.get(&name).zip(level.as_ref())
            && stored.object.metadata.uid == level.metadata.uid
            && stored.object.spec == level.spec
        {
            return;
        }
        let existed = self.levels.remove(&name).is_some();
        self.levels.extend(config::parse_valid_levels(level.into_iter().map(Arc::new).collect()));
        self.pending.has_changed_levels = true;
        if existed != self.levels.contains_key(&name) {
            self.pending.added_or_removed_levels.insert(name);
        }
    }

    /// Records the deletion of all FlowSchemas.
    pub fn clear_schemas(&mut self) {
        self.pending.schemas.extend(take(&mut self.schemas).into_keys());
    }

    /// Records the deletion of all priority levels.
    pub fn clear_levels(&mut self) {
        self.pending.added_or_removed_levels.extend(take(&mut self.levels).into_keys());
        self.pending.has_changed_levels = true;
    }

    /// Whether a change was recorded since the last [`Self::apply`]. Changes to metadata other than
    /// the UID do not count, nor do changes to the status of a priority level.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        let PendingChanges { schemas, schema_statuses, has_changed_levels, .. } = &self.pending;
        *has_changed_levels || !schemas.is_empty() || !schema_statuses.is_empty()
    }

    /// Puts the recorded changes in force, and removes deleted levels that have become idle. Returns
    /// the names of the FlowSchemas that may need a [`Self::condition_update`].
    pub fn apply(&mut self) -> BTreeSet<String> {
        let mut pending = take(&mut self.pending);
        if !pending.added_or_removed_levels.is_empty() {
            for (name, stored) in &self.schemas {
                let level = &stored.object.spec.priority_level_configuration.name;
                if pending.added_or_removed_levels.contains(level) {
                    pending.schemas.insert(name.clone());
                }
            }
        }
        let schemas = pending.schemas.iter().map(|name| (name.clone(), self.active_schema(name)));
        let mut edit = SnapshotEdit { schemas: schemas.collect(), levels: None };

        let controller = Arc::clone(&self.controller);
        let mut running = controller.levels.lock();
        let level_count = running.in_use.len();
        if pending.has_changed_levels || running.in_use.values().any(|level| level.quiescing) {
            controller.activate(&mut running, Vec::new(), self.levels.clone());
        } else {
            // As in kube-apiserver, every configuration change triggers a borrowing adjustment.
            controller.adjust_levels(&mut running);
        }
        if pending.has_changed_levels || running.in_use.len() != level_count {
            edit.levels = Some(controller.active_levels(&running));
        }
        if edit.levels.is_some() || !edit.schemas.is_empty() {
            self.publish(edit);
        }
        drop(running);

        pending.schemas.extend(pending.schema_statuses);
        pending.schemas
    }

    /// The `Dangling` condition to write, if the FlowSchema exists and its condition is outdated.
    #[must_use]
    pub fn condition_update(&self, name: &str) -> Option<ConditionUpdate> {
        let stored = self.schemas.get(name)?;
        config::condition_update(&stored.object, &stored.status, &self.levels)
    }

    /// The FlowSchema that classification must use under this name, if any.
    fn active_schema(&self, name: &str) -> Option<Arc<FlowSchema>> {
        let stored = self.schemas.get(name).map(|stored| &stored.object);
        let usable = stored.filter(|schema| config::priority_level_exists(schema, &self.levels));
        usable.or_else(|| config::fallback_schema(name)).cloned()
    }

    fn publish(&mut self, edit: SnapshotEdit) {
        let mut next = self.unpublished_snapshot();
        next.apply(&edit);
        let snapshot = self.controller.in_use.swap(Arc::new(next));
        let mut spare = SpareSnapshot { snapshot, missed_edit: Some(edit) };
        // Update the spare snapshot now if possible. Otherwise the next change, however small,
        // would have to apply this edit, which can be as large as the initial list.
        spare.try_catch_up();
        self.spare = Some(spare);
    }

    /// Returns a snapshot that equals the published one. In the rare case that a request still reads
    /// the spare snapshot, this makes a copy instead of waiting.
    fn unpublished_snapshot(&mut self) -> ActiveConfig {
        let published = self.controller.in_use.load();
        if let Some(mut spare) = self.spare.take() {
            spare.try_catch_up();
            if spare.snapshot.generation == published.generation {
                return Arc::unwrap_or_clone(spare.snapshot);
            }
        }
        ActiveConfig::clone(&published)
    }
}
