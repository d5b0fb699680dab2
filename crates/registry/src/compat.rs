//! Released functions that the product does not call; `clippy.toml` bans them.

use custom::DefinitionError;
use features::{Features, Release};
use serde_json::Value;

use crate::RuntimeConfig;
use crate::resources::Resources;
use crate::resources::custom::Compiled;

impl Resources {
    /// [`Self::for_features`] for the default release.
    #[must_use]
    pub fn built_in(config: &RuntimeConfig) -> Self {
        Self::for_features(Features::default(), config)
    }
}

impl Compiled {
    /// [`Self::in_release`] for the default release.
    pub fn new(crd: &Value) -> Result<Self, DefinitionError> {
        Self::in_release(crd, Release::default())
    }
}
