//! Records clients' writes for `--record-writes`.

use registry::objects::{Object, ObjectEntry};
use registry::records::writes::{Fact, Names, Outcome, Write, clipped};
use registry::write::Written;

use super::ResourceRequest;
use crate::telemetry::write_record::WriteRecord;

const FINALIZERS_MAX: usize = 8;

/// Remembers an object's state before a write, to record what the write changed.
pub(super) struct WriteRecorder<'a> {
    call: &'a ResourceRequest,
    record: &'a WriteRecord,
    before: Option<ObjectEntry>,
}

impl ResourceRequest {
    /// Starts recording a write for the `stale-check` command. Returns `None` in a dry run, or
    /// without `--record-writes`.
    pub(super) fn write_recorder(&self, name: &str, dry_run: bool) -> Option<WriteRecorder<'_>> {
        if dry_run {
            return None;
        }
        let record = self.server.write_record.as_deref()?;
        let before = self.store.cache.peek(&self.resource.key(&self.namespace, name));
        Some(WriteRecorder { call: self, record, before })
    }
}

impl WriteRecorder<'_> {
    /// Records a create, update or patch that succeeded with this status code, unless it changed
    /// nothing.
    pub(super) fn record_write(&self, code: u16, written: &Written) {
        if code == 201 {
            return self.record_outcome(Outcome::Created, written, Vec::new());
        }
        let version = self.before.as_ref().map(|entry| &entry.object.metadata.resource_version);
        let removed = self.removed_finalizers(written);
        if !removed.is_empty() || version != Some(&written.metadata.resource_version) {
            self.record_outcome(Outcome::Changed, written, removed);
        }
    }

    pub(super) fn record_deletion(&self) {
        if let Some(before) = &self.before {
            self.record_outcome(Outcome::Deleted, &before.object, Vec::new());
        }
    }

    fn removed_finalizers(&self, written: &Object) -> Vec<String> {
        let Some(before) = &self.before else { return Vec::new() };
        // The response to an update that deletes the object may show its former finalizers.
        let is_gone = self.call.store.cache.peek(before.key.as_str()).is_none();
        let finalizers = before.object.metadata.finalizers.iter().take(FINALIZERS_MAX);
        let removed =
            finalizers.filter(|name| is_gone || !written.metadata.finalizers.contains(name));
        removed.map(|name| clipped(name)).collect()
    }

    fn record_outcome(&self, outcome: Outcome, object: &Object, removed_finalizers: Vec<String>) {
        let Self { call, record, before } = self;
        record.note(Fact::Write(Write {
            at: record.millis(call.request.record.received),
            outcome,
            object: Names::of(&call.store.resource, object),
            terminating: before
                .iter()
                .any(|entry| entry.object.metadata.deletion_timestamp.is_some()),
            removed_finalizers,
        }));
    }
}
