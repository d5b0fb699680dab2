//! Reads the authentication and authorization config files, before startup writes to the store.

use std::path::Path;
use std::sync::Arc;

use auth::authenticate::{Anonymous, TokenFile};
use auth::authorize::Union;
use delegation::TokenWebhook;
use settings::config::Settings;

use super::authorizers::Authorizers;
use crate::identity::jwt::{AuthenticationConfig, AuthenticationReload};

/// An error in the authentication or authorization settings.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AccessError {
    #[error("{0}")]
    Flags(String),
    #[error("{0}")]
    File(String),
}

/// The parts of [`super::Access`] whose configuration can be invalid. They are read and checked
/// before the server writes anything.
pub(crate) struct AccessFiles {
    pub(super) authorizers: Authorizers,
    pub(super) external: AuthenticationConfig,
    pub(super) reload: Option<AuthenticationReload>,
    pub(super) anonymous: Anonymous,
    pub(super) tokens: Option<TokenFile>,
    pub(super) token_webhook: Option<TokenWebhook>,
}

impl AccessFiles {
    pub(crate) fn read(settings: &Settings) -> Result<Self, AccessError> {
        let authorizers = Authorizers::new(settings).map_err(AccessError::File)?;
        let (external, reload) = super::read_jwt_config(settings)?;
        let anonymous =
            super::anonymous_auth_setting(settings, &external).map_err(AccessError::File)?;
        let tokens = settings
            .authentication
            .token_auth_file
            .as_ref()
            .map(|path| read_tokens(path, settings));
        let tokens = tokens.transpose().map_err(AccessError::File)?;
        let token_webhook = super::token_webhook(settings).map_err(AccessError::File)?;
        Ok(Self { authorizers, external, reload, anonymous, tokens, token_webhook })
    }

    /// Returns the settings for the trial server, which does a dry run of startup. It creates the
    /// same default roles, but authorizes only `system:masters` and makes no outgoing calls.
    pub(crate) fn for_trial_server(&self) -> Self {
        let union = Union::new(Vec::new());
        let chain = Arc::new(union.clone());
        let rbac = self.authorizers.rbac.is_some().then(Arc::default);
        Self {
            authorizers: Authorizers { chain, union, rbac, node: None, file: None },
            external: AuthenticationConfig::default(),
            reload: None,
            anonymous: Anonymous::Disabled,
            tokens: None,
            token_webhook: None,
        }
    }
}

fn read_tokens(path: &Path, settings: &Settings) -> Result<TokenFile, String> {
    let flag = format!("--token-auth-file {}", path.display());
    let file = TokenFile::read(path, settings.authentication.api_audiences.clone())
        .map_err(|error| format!("{flag}: {error}"))?;
    for warning in &file.warnings {
        tracing::warn!("{flag}: {warning}");
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use settings::flags::parse_temporary;

    use super::*;

    fn read(flags: &[&str]) -> Result<AccessFiles, AccessError> {
        AccessFiles::read(&parse_temporary(flags.iter().map(OsString::from).collect()).unwrap())
    }

    #[test]
    fn the_authentication_file_cannot_overrule_the_flag_anonymous_auth() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "{apiVersion: apiserver.config.k8s.io/v1, kind: AuthenticationConfiguration, \
                    anonymous: {enabled: true}}";
        std::fs::write(&file, text).unwrap();
        let flag = format!("--authentication-config={}", file.path().display());

        assert_eq!(read(&[&flag]).unwrap().anonymous, Anonymous::Enabled);
        let error = read(&[&flag, "--anonymous-auth=false"]).err().unwrap().to_string();
        assert!(error.contains("--anonymous-auth flag cannot be set"), "{error}");
    }
}
