//! A manifest that is not applied yet.

use std::collections::BTreeSet;

use registry::objects::metadata;

use super::apply::ObjectChange;
use super::{Manifest, ManifestFault, ManifestLoader};

pub(super) const WAY_OUT: &str =
    "Start the webhook if it is down, or change the webhook, policy or role that holds it up";

pub(super) struct PendingManifest {
    pub(super) manifest: Manifest,
    /// The change that was predicted at the last attempt to apply the manifest.
    pub(super) change: Option<ObjectChange>,
    /// The webhooks that did not answer in the last attempt.
    pub(super) webhooks: BTreeSet<String>,
    /// Why the manifest is not applied yet.
    pub(super) cause: Option<ManifestFault>,
    /// Whether the manifest's object, namespace and kind existed at the last check.
    existed: [bool; 3],
}

impl PendingManifest {
    pub(super) const fn new(manifest: Manifest) -> Self {
        Self { manifest, change: None, webhooks: BTreeSet::new(), cause: None, existed: [false; 3] }
    }

    /// Records why the manifest must wait, and logs the cause if it has changed.
    pub(super) fn record_wait_cause(&mut self, cause: ManifestFault) {
        if self.cause.as_ref() != Some(&cause) {
            let location = &self.manifest.location;
            let object = format!("{} {:?}", self.manifest.kind(), self.manifest.name());
            tracing::warn!(
                "{location}: not ready until the {object} is loaded: {cause}. {WAY_OUT}"
            );
            self.cause = Some(cause);
        }
    }

    /// Returns whether the object, its namespace or its CRD was deleted since the last call. If so,
    /// logs that the manifest will not be applied.
    pub(super) fn check_for_deletion(&mut self, loader: &ManifestLoader<'_>) -> bool {
        let manifest = &self.manifest;
        let has_object = loader.stored_uid(manifest).is_some();
        let namespace = loader.find("v1", "Namespace", "", manifest.namespace());
        // Treat a terminating namespace as existing while it still contains the object, because the
        // object remains in effect until it is deleted.
        let has_namespace = loader.is_namespaced(manifest.api_version(), manifest.kind())
            && namespace
                .is_some_and(|namespace| has_object || !metadata::is_being_deleted(&namespace));
        let served = loader.catalog.now();
        let has_kind = served.resources.of_kind(manifest.api_version(), manifest.kind()).is_some();
        let exists = [has_object, has_namespace, has_kind];
        let is_deleted = self.existed.into_iter().zip(exists).any(|(then, now)| then && !now);
        self.existed = exists;
        if is_deleted {
            let location = &manifest.location;
            tracing::warn!("{location}: not loaded, because it was deleted while it waited");
        }
        is_deleted
    }
}
