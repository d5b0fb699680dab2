//! Converts custom resources that are only read, and shares the results between readers.
//!
//! A result is kept in the object that it came from. A failure is never kept, and never passed on
//! to another reader.

use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use storage::cache::{Entry, Event};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};
use tuning::Tunable;

use super::{convert, is_needed};
use crate::Registry;
use crate::objects::{KeptConversion, KeptVersion, Object, ObjectEntry, ObjectStore};
use crate::resources::Resource;
use crate::resources::custom::BatchSize;
use crate::work::{self, CpuCost};

/// The total stored size of the objects in one conversion batch. Parsed into JSON values, they take
/// about twenty times as much memory.
const BATCH_BYTES: Tunable = Tunable::new(256 * 1024);
/// The batch size for a conversion webhook. It is larger, because each batch waits for a call.
const WEBHOOK_BATCH_BYTES: usize = 4 << 20;

/// How long a read waits in total for the webhook calls of other readers, before it makes its own.
/// The other reader may have a large batch, a call that hangs, or a client that has stalled.
const WAIT_FOR_OTHERS_MAX: Duration = Duration::from_secs(2);

/// Whether a read shares the results of conversions with other reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharing {
    /// It calls the webhook itself, as kube-apiserver does when it reads from etcd.
    None,
    /// Each revision is converted once for each version, as in kube-apiserver's watch cache.
    WithListsAndWatches,
}

/// Converts the objects of `store` to the version of `resource`.
#[derive(Clone, Copy)]
pub struct ConvertingReader<'a> {
    /// Resolves the webhook's Service.
    pub registry: &'a Registry,
    /// The store that the objects come from.
    pub store: &'a ObjectStore,
    /// The version to convert to.
    pub resource: &'a Resource,
    /// Whether results are shared.
    pub sharing: Sharing,
}

impl ConvertingReader<'_> {
    /// Like [`super::as_served`], but converts in batches, and reuses earlier results.
    pub async fn read(self, entries: Vec<ObjectEntry>) -> Result<Vec<ObjectEntry>, Status> {
        if !is_needed(self.resource, &entries) {
            return Ok(entries);
        }
        Box::pin(self.read_in_batches(entries)).await
    }

    /// Converts both states of a watch event.
    pub async fn read_event(self, event: Arc<Event<Object>>) -> Result<Arc<Event<Object>>, Status> {
        // Check the previous state too. An update rewrites the object in the storage version, so the
        // previous state may need conversion even if the current state does not.
        if !is_needed(self.resource, std::slice::from_ref(&event.current))
            && !is_needed(self.resource, event.previous.as_slice())
        {
            return Ok(event);
        }
        let both = std::iter::once(&event.current).chain(&event.previous).map(Arc::clone).collect();
        let mut both = self.read(both).await?.into_iter();
        let Some(current) = both.next() else { return Ok(event) };
        Ok(Arc::new(Event { kind: event.kind, current, previous: both.next() }))
    }

    async fn read_in_batches(
        self,
        mut entries: Vec<ObjectEntry>,
    ) -> Result<Vec<ObjectEntry>, Status> {
        let bytes_max =
            if self.resource.reviewed.is_some() { WEBHOOK_BATCH_BYTES } else { BATCH_BYTES.get() };
        let stop_waiting = Instant::now() + WAIT_FOR_OTHERS_MAX;
        let mut call_size = BatchSize::new();
        let mut next = 0;

        loop {
            while next < entries.len() && self.reuse(&mut entries[next]) {
                next += 1;
            }
            // Readers that want the same objects begin their batches with the same one. So it is
            // enough to claim that object, and no reader waits while it holds a claim.
            let Some(first) = entries.get(next).map(Arc::clone) else { return Ok(entries) };
            let claim = self.claim(&first.object, stop_waiting).await;

            let mut batch = Vec::new();
            let mut bytes = 0;
            while next < entries.len() && bytes < bytes_max {
                let is_reused = self.reuse(&mut entries[next]);
                if !is_reused {
                    bytes += entries[next].bytes;
                    batch.push(next);
                }
                next += 1;
                // Another reader has converted `first` meanwhile, so a new claim is needed.
                if is_reused && batch.is_empty() {
                    break;
                }
            }
            if batch.is_empty() {
                continue;
            }

            work::announce(CpuCost::parsing(bytes)).await;
            let stored = batch.iter().map(|index| Arc::clone(&entries[*index])).collect();
            let converted = tokio::select! {
                biased;
                // The reader that this one has stopped waiting for may still finish first.
                () = self.converted_by_another(&first.object), if claim.is_none() => {
                    next = batch[0];
                    continue;
                }
                own = convert(self.registry, self.resource, stored, &mut call_size) => own?,
            };
            for (index, converted) in batch.into_iter().zip(converted) {
                self.keep(&entries[index], &converted);
                entries[index] = converted;
            }
        }
    }

    /// Returns false if `entry` has yet to be converted. Otherwise it is now in the served version.
    fn reuse(self, entry: &mut ObjectEntry) -> bool {
        if !is_needed(self.resource, std::slice::from_ref(entry)) {
            return true;
        }
        let version = entry.object.versions.find(self.resource);
        match version.filter(|_| self.has_definition_of_store()).and_then(|it| it.conversion.get())
        {
            Some(KeptConversion::Unchanged) => true,
            Some(KeptConversion::Changed(converted)) if self.sharing != Sharing::None => {
                *entry = Arc::clone(converted);
                true
            }
            Some(KeptConversion::Changed(_)) | None => false,
        }
    }

    /// Waits while another reader calls the webhook for `object`. If that reader fails or is
    /// cancelled, this one gets the permit, and others wait for it in turn.
    async fn claim<'o>(self, object: &'o Object, until: Instant) -> Option<SemaphorePermit<'o>> {
        timeout_at(until, self.shared_call(object)?.acquire()).await.ok()?.ok()
    }

    /// Completes only if another reader keeps a conversion of `object` that this one can reuse.
    async fn converted_by_another(self, object: &Object) {
        let is_kept = match self.shared_call(object) {
            Some(converting) => converting.acquire().await.is_err(),
            None => false,
        };
        if !is_kept {
            std::future::pending::<()>().await;
        }
    }

    /// The permit for the webhook call that readers of `object` share. It is closed once the result
    /// is kept.
    fn shared_call(self, object: &Object) -> Option<&Semaphore> {
        if self.sharing == Sharing::None || !self.may_call_webhook(object) {
            return None;
        }
        Some(&self.place_in(object)?.converting)
    }

    fn keep(self, stored: &ObjectEntry, converted: &ObjectEntry) {
        let is_unchanged = !self.may_call_webhook(&stored.object)
            && converted.object.has_same_json_as(&stored.object);
        if !is_unchanged && self.sharing == Sharing::None {
            return;
        }
        let Some(version) = self.place_in(&stored.object) else { return };

        if is_unchanged {
            version.conversion.get_or_init(|| KeptConversion::Unchanged);
        } else if version.conversion.set(KeptConversion::Changed(Arc::clone(converted))).is_ok() {
            let bytes = size_of::<Entry<Object>>() + converted.object.item_len();
            self.store.cache.count_derived(stored, bytes);
        }
        version.converting.close();
    }

    fn place_in(self, object: &Object) -> Option<&KeptVersion> {
        self.has_definition_of_store().then(|| object.versions.find_or_add(self.resource))?
    }

    /// A request that overlaps a change of the CRD can have its resource from one definition and its
    /// store from another. Its results then hold for no other reader.
    fn has_definition_of_store(self) -> bool {
        self.resource.crd_versions.is_same_definition(&self.store.resource.crd_versions)
    }

    fn may_call_webhook(self, object: &Object) -> bool {
        let is_other_version = self.resource.api_version() != self.store.resource.api_version();
        self.resource.reviewed.is_some() && (is_other_version || object.is_of_former_version)
    }
}

#[cfg(test)]
mod tests;
