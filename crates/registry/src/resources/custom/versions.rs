//! All versions of a CRD, served or not. Stored objects and their managedFields may name any of
//! them.

use std::sync::Arc;

use api::json::Fields as _;
use api::schema::TypeDef;
use crds::definition::Scale;
use serde_json::Value;

use super::convert::set_api_version;
use super::review::VersionSchema;

/// The error for an API version that has been removed from the CRD.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RemovedVersion {
    #[error("request to convert CR from an invalid group/version: {0}")]
    Stored(String),
    #[error("request to convert CR to an invalid group/version: {0}")]
    Wanted(String),
}

/// All versions of a CRD with their schemas; empty for built-in resources.
#[derive(Debug, Clone, Default)]
pub(crate) struct CrdVersions(pub(super) Arc<[VersionSchema]>);

impl CrdVersions {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has_multiple_versions(&self) -> bool {
        self.0.len() > 1
    }

    /// Whether both come from the same compilation of one CRD.
    pub(crate) fn is_same_definition(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(super) fn find(&self, api_version: &str) -> Option<&VersionSchema> {
        self.0.iter().find(|version| version.api_version == api_version)
    }

    pub(crate) fn type_def(&self, api_version: &str) -> Result<&TypeDef, RemovedVersion> {
        let version =
            self.find(api_version).ok_or_else(|| RemovedVersion::Wanted(api_version.to_owned()))?;
        Ok(version.schema.type_def())
    }

    pub(crate) fn scales(&self) -> impl Iterator<Item = (&str, Option<&Scale>)> {
        self.0.iter().map(|version| (&*version.api_version, version.scale.as_ref()))
    }

    /// Prunes and defaults an object, using the schema of the version that it is stored in.
    pub(crate) fn decode(&self, stored: &mut Value) -> Result<(), RemovedVersion> {
        let api_version = stored.text("apiVersion");
        let own =
            self.find(api_version).ok_or_else(|| RemovedVersion::Stored(api_version.to_owned()))?;
        own.schema.read_stored(stored);
        Ok(())
    }

    /// Converts with strategy `None`.
    pub(crate) fn convert(&self, object: &mut Value, api_version: &str) {
        set_api_version(object, api_version);
        if let Some(wanted) = self.find(api_version) {
            wanted.schema.coerce(object);
        }
    }
}
