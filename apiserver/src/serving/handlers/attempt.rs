//! A client's write as `--record-writes` notes it.

use api::status::{Reason, Status};
use registry::objects::{Object, ObjectEntry};
use registry::write::Written;

use super::Call;
use crate::telemetry::write_record::WriteRecord;
use crate::telemetry::write_record::fact::{Fact, Names, Outcome, Write, clipped};

const FINALIZERS_MAX: usize = 8;

/// A write that has begun.
pub(super) struct Attempt<'a> {
    call: &'a Call<'a>,
    record: &'a WriteRecord,
    before: Option<ObjectEntry>,
    is_unconditional: bool,
}

impl Call<'_> {
    /// `None` unless the write is to be recorded.
    pub(super) fn attempt(&self, name: &str, dry_run: bool) -> Option<Attempt<'_>> {
        let record = self.server.write_record.as_deref().filter(|_| !dry_run)?;
        let before = self.store.cache.peek(&self.resource.key(&self.namespace, name));
        Some(Attempt { call: self, record, before, is_unconditional: false })
    }

    /// The same for an update or a patch of the object in the path.
    pub(super) fn attempt_change(
        &self,
        dry_run: bool,
        has_version: impl FnOnce() -> bool,
    ) -> Option<Attempt<'_>> {
        let attempt = self.attempt(&self.name, dry_run)?;
        Some(Attempt { is_unconditional: !has_version(), ..attempt })
    }
}

impl Attempt<'_> {
    /// Notes a create, update or patch, with its status code.
    pub(super) fn wrote(&self, result: Result<(u16, &Written), &Status>) {
        let version = self.before.as_ref().map(|it| &it.object.metadata.resource_version);
        match result {
            Err(status) => self.failed(status),
            Ok((201, written)) => self.note(Outcome::Created, written, Vec::new()),
            Ok((_, written)) => {
                let removed = self.removed_finalizers(written);
                let is_same =
                    removed.is_empty() && version == Some(&written.metadata.resource_version);
                self.note(
                    if is_same { Outcome::Unchanged } else { Outcome::Changed },
                    written,
                    removed,
                );
            }
        }
    }

    pub(super) fn deleted(&self, error: Option<&Status>) {
        match (error, &self.before) {
            (Some(status), _) => self.failed(status),
            (None, Some(before)) => self.note(Outcome::Deleted, &before.object, Vec::new()),
            (None, None) => {}
        }
    }

    fn failed(&self, status: &Status) {
        let outcome = match status.reason {
            Some(Reason::Conflict) => Outcome::Conflict,
            Some(Reason::AlreadyExists) => Outcome::AlreadyExists,
            _ => return,
        };
        if let Some(before) = &self.before {
            self.note(outcome, &before.object, Vec::new());
        }
    }

    fn removed_finalizers(&self, written: &Object) -> Vec<String> {
        let Some(before) = &self.before else { return Vec::new() };
        // The response to an update that deletes the object may show its former finalizers.
        let is_gone = self.call.store.cache.peek(before.key.as_str()).is_none();
        let finalizers = before.object.metadata.finalizers.iter().take(FINALIZERS_MAX);
        let removed = finalizers.filter(|it| is_gone || !written.metadata.finalizers.contains(it));
        removed.map(|name| clipped(name)).collect()
    }

    fn note(&self, outcome: Outcome, object: &Object, removed_finalizers: Vec<String>) {
        let Self { call, record, before, is_unconditional } = self;
        record.note(Fact::Write(Write {
            at: record.millis(call.request.record.received),
            verb: call.request.info.verb.clone(),
            subresource: call.subresource.name.to_owned(),
            outcome,
            object: Names::of(&call.store.resource, object),
            unconditional: *is_unconditional,
            terminating: before.iter().any(|it| it.object.metadata.deletion_timestamp.is_some()),
            removed_finalizers,
        }));
    }
}
