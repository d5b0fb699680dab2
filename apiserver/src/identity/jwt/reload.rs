//! Reloads the authentication configuration file when it changes.

use std::io;
use std::path::{Path, PathBuf};

use auth::authenticate::Anonymous;
use features::Release;

use super::config::Occasion;
use super::{AuthenticationConfig, Issuers, limits};
use crate::settings::files::exceeds_own_limit;
use crate::telemetry::metrics::ReloadMetrics;

/// The file to reload, and the settings that a reload must not change.
#[derive(Debug, Clone)]
pub(crate) struct Reload {
    /// The file.
    pub(crate) path: PathBuf,
    /// The issuers of service account tokens.
    pub(crate) disallowed: Vec<String>,
    /// The anonymous authentication settings at startup.
    pub(crate) anonymous: Option<Anonymous>,
    /// The Kubernetes version, which decides how expressions read claims.
    pub(crate) release: Release,
    /// The file's last known content.
    pub(crate) text: Vec<u8>,
}

impl Issuers {
    /// Polls the file. An invalid configuration is logged once, and the old one stays in use.
    /// `has_egress` is whether kube-apiserver would accept an `egressSelectorType`.
    pub(crate) async fn keep_reloading(
        &self,
        mut reload: Reload,
        has_egress: bool,
        metrics: ReloadMetrics,
    ) {
        let mut is_beyond_limit = false;
        loop {
            storage::internal::next_tick(limits::RELOAD_INTERVAL).await;
            let content = read(&reload.path).await;
            if content.as_ref().is_ok_and(|text| *text == reload.text) {
                continue;
            }
            // kube-apiserver may load it, so the former issuers must not stay.
            if exceeds_own_limit(content.as_deref()) {
                if !is_beyond_limit {
                    tracing::error!(
                        "the authentication configuration is too large or deep, so no issuer is trusted"
                    );
                }
                is_beyond_limit = true;
                self.clear();
                reload.text = content.unwrap_or_default();
                metrics.count(false);
                continue;
            }
            is_beyond_limit = false;
            let Ok(text) = content else {
                metrics.count(false);
                continue;
            };
            match reload.configuration(&text, has_egress) {
                Err(why) => {
                    metrics.count(false);
                    tracing::error!(why, "the authentication configuration is not used");
                }
                Ok(config) => {
                    let replaced = self.replace(config.issuers).await;
                    metrics.count(replaced.is_ok());
                    if let Err(why) = replaced {
                        tracing::error!(why, "the authentication configuration is not used yet");
                        continue;
                    }
                    tracing::info!("reloaded the authentication configuration");
                }
            }
            reload.text = text;
        }
    }
}

impl Reload {
    fn configuration(&self, text: &[u8], has_egress: bool) -> Result<AuthenticationConfig, String> {
        let config = AuthenticationConfig::from_text_in(
            text,
            &self.path,
            &self.disallowed,
            self.release,
            Occasion::Reload { has_egress },
        )
        .map_err(|error| error.to_string())?;
        if config.anonymous != self.anonymous {
            return Err("anonymous: Forbidden: changed from initial configuration file".to_owned());
        }
        Ok(config)
    }
}

/// Fails if the file cannot be read, for example while it is being replaced.
async fn read(path: &Path) -> io::Result<Vec<u8>> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || api::text::read(&path)).await?.map(String::into_bytes)
}
