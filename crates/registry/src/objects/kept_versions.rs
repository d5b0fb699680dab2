//! What lists and watches keep of an object in other API versions. It lies in the object, so it is
//! freed with that revision, and with the whole cache when a CRD changes.

use std::sync::OnceLock;

use tokio::sync::Semaphore;

use super::{Object, ObjectEntry, ObjectStore};
use crate::resources::Resource;

/// An object keeps this many versions. It is converted to further ones on each read.
const VERSIONS_MAX: usize = 8;

/// A list that only grows, so that readers can borrow from it without a lock.
#[derive(Debug, Default)]
pub(crate) struct KeptVersions(OnceLock<Box<KeptVersion>>);

/// An object in one API version.
#[derive(Debug)]
pub(crate) struct KeptVersion {
    api_version: Box<str>,
    /// Set for a custom resource.
    pub(crate) conversion: OnceLock<KeptConversion>,
    /// The reader that calls the conversion webhook holds the only permit. The semaphore is closed
    /// once `conversion` is set, which wakes all that wait.
    pub(crate) converting: Semaphore,
    /// Set for a built-in object: its JSON as a list item.
    json: OnceLock<Box<[u8]>>,
    /// Set for a built-in object: its protobuf message.
    message: OnceLock<Box<[u8]>>,
    next: KeptVersions,
}

/// The result of converting a custom resource.
#[derive(Debug)]
pub(crate) enum KeptConversion {
    /// The conversion changes nothing, and needs no webhook.
    Unchanged,
    Changed(ObjectEntry),
}

/// An encoding that is kept for a built-in object outside its storage version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// The JSON of a list item.
    Json,
    /// The protobuf message.
    Protobuf,
}

impl KeptVersions {
    pub(crate) fn find(&self, resource: &Resource) -> Option<&KeptVersion> {
        let mut all = std::iter::successors(self.0.get(), |version| version.next.0.get());
        all.find(|version| *version.api_version == *resource.api_version()).map(Box::as_ref)
    }

    /// Returns `None` if the object has too many other versions.
    pub(crate) fn find_or_add(&self, resource: &Resource) -> Option<&KeptVersion> {
        let mut rest = self;
        for _ in 0..VERSIONS_MAX {
            let version = rest.0.get_or_init(|| Box::new(KeptVersion::new(resource)));
            if *version.api_version == *resource.api_version() {
                return Some(version);
            }
            rest = &version.next;
        }
        None
    }
}

impl KeptVersion {
    fn new(resource: &Resource) -> Self {
        Self {
            api_version: resource.api_version().into(),
            conversion: OnceLock::new(),
            converting: Semaphore::new(1),
            json: OnceLock::new(),
            message: OnceLock::new(),
            next: KeptVersions::default(),
        }
    }

    fn encoded(&self, encoding: Encoding) -> &OnceLock<Box<[u8]>> {
        match encoding {
            Encoding::Json => &self.json,
            Encoding::Protobuf => &self.message,
        }
    }
}

impl Object {
    /// Returns what [`ObjectStore::keep_encoding`] has kept.
    #[must_use]
    pub fn kept_encoding(&self, resource: &Resource, encoding: Encoding) -> Option<&[u8]> {
        self.versions.find(resource)?.encoded(encoding).get().map(Box::as_ref)
    }
}

impl ObjectStore {
    /// Encodes a built-in object in the version of `resource`, which is not the storage version,
    /// and keeps the result for all readers of that revision.
    pub fn keep_encoding(&self, entry: &ObjectEntry, resource: &Resource, encoding: Encoding) {
        let object = &entry.object;
        let Some(version) = object.versions.find_or_add(resource) else { return };
        let kept = version.encoded(encoding);
        if kept.get().is_some() {
            return;
        }

        let encoded = match encoding {
            Encoding::Json => {
                let mut json = Vec::new();
                object.push_item_json(resource, &mut json);
                json
            }
            Encoding::Protobuf => {
                let Some(message) = object.message(resource) else { return };
                message.to_vec()
            }
        };
        if kept.set(Box::from(&*encoded)).is_ok() {
            self.cache.count_derived(entry, encoded.len());
        }
    }
}
