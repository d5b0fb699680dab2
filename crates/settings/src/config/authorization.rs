//! The settings of authorization.

use std::path::PathBuf;

use auth::authorize::AuthorizationMode;

use super::AccessWebhookFlags;

/// Which authorizers decide, and in which order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthorizationSettings {
    /// The authorizers in order, excluding the webhook.
    pub modes: Vec<AuthorizationMode>,
    /// The authorization webhook and its position among the authorizers.
    pub webhook: Option<AccessWebhookFlags>,
    /// A file that configures the authorizers, instead of `modes`.
    pub config_file: Option<PathBuf>,
}
