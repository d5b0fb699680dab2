//! The versions of objects that a cache's history holds.
//!
//! A version is either whole, or "packed": then only its [`Outline`] and a reference to the store's
//! own copy are kept, which is usually a small diff. Readers apply their selectors to the outline,
//! and unpack only the versions that they may return.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tasks::run_blocking;

use super::fill::{INLINE_DECODE_BYTES_MAX, SharedEntry};
use super::filter::{Attribute, AttributeReader};
use super::{Cache, Decoder, Entry};
use crate::backend::{Key, KeyValue, Revision};
use crate::mvcc::shared_change::SharedVersion;

/// An unpacked version is kept, so that later readers share that work. A larger one is kept only
/// from its second watch on. Otherwise a single watch from an old revision would bring a history of
/// large objects back to its full size. A list has only one version of each object.
const KEPT_AT_FIRST_READ_BYTES_MAX: usize = 32 << 10;

/// What selectors need of an object. It must be much smaller than the object.
pub trait Outline<T>: Debug + Send + Sync {
    /// The value of a selectable field; `None` if the outline lacks it.
    fn field(&self, name: &str) -> Option<&str>;

    /// The value of a label, if the object has it.
    fn label(&self, key: &str) -> Option<&str>;

    /// Builds the object again from its stored value, if that takes less work than decoding it.
    fn restore(&self, stored: &KeyValue) -> Option<T>;
}

/// Returns false for the outline of an object that a reader certainly leaves out.
pub type OutlineFilter<'a, T> = &'a (dyn Fn(&dyn Outline<T>) -> bool + Sync);

#[derive(Debug)]
pub(super) enum ObjectVersion<T> {
    Whole(Arc<Entry<T>>),
    Packed(Arc<PackedVersion<T>>),
}

#[derive(Debug)]
pub(super) struct PackedVersion<T> {
    stored: SharedVersion,
    bytes: usize,
    outline: Box<dyn Outline<T>>,
    kept: OnceLock<Arc<Entry<T>>>,
    reads: Mutex<VersionReads<T>>,
}

#[derive(Debug)]
struct VersionReads<T> {
    was_previous_object: bool,
    was_current_object: bool,
    /// The last result, which its reader may still hold.
    last: Weak<Entry<T>>,
}

impl<T> VersionReads<T> {
    /// Records a read, and returns whether a large version is now worth keeping.
    fn record(&mut self, role: VersionRole) -> bool {
        match role {
            VersionRole::Listed => true,
            VersionRole::PreviousObject => std::mem::replace(&mut self.was_previous_object, true),
            VersionRole::CurrentObject => std::mem::replace(&mut self.was_current_object, true),
        }
    }
}

/// What a version is read as. A single watch reads most versions twice: as the current object of an
/// event, and as the previous object of the key's next event.
#[derive(Clone, Copy)]
pub(super) enum VersionRole {
    Listed,
    PreviousObject,
    CurrentObject,
}

impl<T> Clone for ObjectVersion<T> {
    fn clone(&self) -> Self {
        match self {
            Self::Whole(entry) => Self::Whole(Arc::clone(entry)),
            Self::Packed(packed) => Self::Packed(Arc::clone(packed)),
        }
    }
}

impl<T> ObjectVersion<T> {
    pub(super) fn packed(stored: SharedVersion, outline: Box<dyn Outline<T>>) -> Self {
        Self::Packed(Arc::new(PackedVersion {
            bytes: stored.bytes(),
            stored,
            outline,
            kept: OnceLock::new(),
            reads: Mutex::new(VersionReads {
                was_previous_object: false,
                was_current_object: false,
                last: Weak::new(),
            }),
        }))
    }

    pub(super) fn whole(&self) -> Option<&Arc<Entry<T>>> {
        match self {
            Self::Whole(entry) => Some(entry),
            Self::Packed(_) => None,
        }
    }

    pub(super) fn key(&self) -> &Key {
        match self {
            Self::Whole(entry) => &entry.key,
            Self::Packed(packed) => &packed.stored.key,
        }
    }

    pub(super) fn modified(&self) -> Revision {
        match self {
            Self::Whole(entry) => entry.modified,
            Self::Packed(packed) => packed.stored.modified,
        }
    }

    /// The full size of the stored value.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Whole(entry) => entry.bytes,
            Self::Packed(packed) => packed.bytes,
        }
    }

    /// The size of what readers have derived from the version, as far as this keeps it in memory.
    pub(super) fn derived_bytes(&self) -> usize {
        match self {
            Self::Whole(entry) => entry.derived_bytes(),
            Self::Packed(packed) => packed.kept.get().map_or(0, |kept| kept.derived_bytes()),
        }
    }

    /// How many bytes [`Cache::unpack`] may have to rebuild.
    pub(super) fn bytes_to_unpack(&self) -> usize {
        match self {
            Self::Packed(packed) if packed.kept.get().is_none() => packed.bytes,
            Self::Packed(_) | Self::Whole(_) => 0,
        }
    }

    pub(super) fn attribute(
        &self,
        attribute: &Attribute,
        read: AttributeReader<T>,
    ) -> Option<&str> {
        match (self, attribute) {
            (Self::Whole(entry), _) => read(&entry.object, attribute),
            (Self::Packed(packed), Attribute::Field(name)) => packed.outline.field(name),
            (Self::Packed(packed), Attribute::Label(key)) => packed.outline.label(key),
        }
    }

    /// Whether the version is packed, and `may_select` rejects its outline.
    pub(super) fn is_left_out(&self, may_select: OutlineFilter<'_, T>) -> bool {
        matches!(self, Self::Packed(packed) if !may_select(&*packed.outline))
    }
}

impl<D: Decoder> Cache<D> {
    /// Returns the whole object of a version. The cache's lock must not be held.
    pub(super) fn unpack(
        &self,
        version: &ObjectVersion<D::Object>,
        role: VersionRole,
    ) -> SharedEntry<D> {
        let packed = match version {
            ObjectVersion::Whole(entry) => return Arc::clone(entry),
            ObjectVersion::Packed(packed) => packed,
        };
        if let Some(kept) = packed.kept.get() {
            return Arc::clone(kept);
        }
        let newest = self.peek(packed.stored.key.as_str());
        if let Some(newest) = newest.filter(|newest| newest.modified == packed.stored.modified) {
            return newest;
        }

        let last = packed.reads.lock().last.upgrade();
        let entry = last.unwrap_or_else(|| {
            let stored = packed.stored.clone().into_key_value();
            let object = packed.outline.restore(&stored);
            Entry::with_object(&stored, object.unwrap_or_else(|| self.decoder.decode(&stored)))
        });

        let mut reads = packed.reads.lock();
        if reads.record(role) || packed.bytes <= KEPT_AT_FIRST_READ_BYTES_MAX {
            return Arc::clone(packed.kept.get_or_init(|| entry));
        }
        reads.last = Arc::downgrade(&entry);
        entry
    }

    /// Unpacks the objects of an earlier list.
    pub(super) fn unpack_listed<'a>(
        &self,
        versions: impl Iterator<Item = &'a ObjectVersion<D::Object>> + Clone,
    ) -> Vec<SharedEntry<D>> {
        let bytes: usize = versions.clone().map(ObjectVersion::bytes_to_unpack).sum();
        run_blocking(bytes > INLINE_DECODE_BYTES_MAX.get(), || {
            versions.map(|version| self.unpack(version, VersionRole::Listed)).collect()
        })
    }
}
