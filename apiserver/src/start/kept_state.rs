//! The state that a server holds only in memory, and can hand to its successor in the same process.

use std::sync::Arc;

use settings::config::Settings;
use storage::memory::Memory;

use super::StartError;
use crate::identity::pki::ClusterKeys;

/// Servers that start one after the other with clones of this have the same objects, and accept the
/// same credentials. The default is for a server without a successor.
#[derive(Clone, Default)]
pub(crate) struct KeptState {
    /// The store of `--storage-backend=memory`.
    pub(super) memory: Arc<Memory>,
    /// The CA and the token key, if no directory has them.
    pub(super) keys: Option<ClusterKeys>,
}

impl KeptState {
    pub(crate) fn new(settings: &Settings) -> Result<Self, StartError> {
        let keys = (!settings.serving.keeps_pki).then(|| ClusterKeys::load_or_generate(settings));
        let keys = keys.transpose().map_err(StartError::certificate)?;
        Ok(Self { memory: Arc::default(), keys })
    }
}
