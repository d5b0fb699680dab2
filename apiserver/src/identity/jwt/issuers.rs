//! The currently trusted JWT issuers.

use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwap;
use auth::authenticate::jwt::{ExternalTokens, JwtTokens, claimed_issuer};

use super::config::IssuerConfig;
use super::refresh::KeyRefresher;
use super::source::{IssuerClient, KeySource};
use super::{claims, limits};

/// The currently trusted issuers, and the tasks that fetch their keys.
pub(crate) struct Issuers {
    tokens: ExternalTokens,
    running: ArcSwap<Vec<RunningIssuer>>,
    /// Pairs of an issuer URL and the local file from which that issuer's keys are read.
    files: Vec<(String, PathBuf)>,
}

struct RunningIssuer {
    config: IssuerConfig,
    fetcher: IssuerClient,
    refresher: KeyRefresher,
}

impl Issuers {
    /// Starts fetching the issuers' keys. An issuer listed in `files` gets its keys from that file.
    #[must_use]
    pub(crate) fn start(
        configs: Vec<IssuerConfig>,
        files: Vec<(String, PathBuf)>,
        api_audiences: Vec<String>,
    ) -> Self {
        let issuers =
            Self { tokens: ExternalTokens::new(api_audiences), running: ArcSwap::default(), files };
        issuers.set_trusted_issuers(issuers.start_key_refreshers(configs));
        issuers
    }

    /// The authenticator for the issuers' tokens.
    #[must_use]
    pub(crate) fn tokens(&self) -> ExternalTokens {
        self.tokens.clone()
    }

    /// Replaces the issuers once all new ones have responded.
    ///
    /// # Errors
    ///
    /// On a timeout; the old issuers then stay in use.
    pub(super) async fn replace(&self, configs: Vec<IssuerConfig>) -> Result<(), &'static str> {
        let running = self.start_key_refreshers(configs);
        let ready = async {
            for issuer in &running {
                issuer.refresher.ready().await;
            }
        };
        tokio::time::timeout(limits::RELOAD_MAX, ready)
            .await
            .map_err(|_| "not every issuer responded in time")?;
        self.set_trusted_issuers(running);
        Ok(())
    }

    /// Fetches the issuer's newest keys and the token's distributed claim, as needed. Returns
    /// whether authentication should be retried.
    pub(crate) async fn fetch_keys_and_claims(&self, token: &str, now: i64) -> bool {
        let running = self.running.load_full();
        let url = claimed_issuer(token);
        let issuer = running.iter().find(|known| Some(&known.config.issuer.url) == url.as_ref());
        let Some(RunningIssuer { config, fetcher, refresher }) = issuer else { return false };
        if self.tokens.issuer_to_ask(token).is_some() {
            refresher.catch_up().await;
        }
        if let Some(source) = self.tokens.claim_to_fetch(token, now) {
            let value = claims::fetch(&source, &config.issuer, refresher, fetcher, now).await;
            self.tokens.supply_claim(token, value, now);
        }
        // Retry even if nothing was fetched: another request may just have fetched it.
        true
    }

    /// Triggers a fetch of an issuer's keys, and returns whether it finished in time. Returns
    /// `false` for an unknown issuer.
    #[cfg(test)]
    pub(super) async fn catch_up(&self, issuer: &str) -> bool {
        let running = self.running.load_full();
        match running.iter().find(|running| running.config.issuer.url == issuer) {
            Some(running) => running.refresher.catch_up().await,
            None => false,
        }
    }

    fn start_key_refreshers(&self, configs: Vec<IssuerConfig>) -> Vec<RunningIssuer> {
        let run = |config: IssuerConfig| {
            let fetcher = IssuerClient::new(&config);
            let source = KeySource::new(&config, &fetcher, &self.files);
            let refresher = KeyRefresher::start(config.issuer.url.clone(), source);
            RunningIssuer { config, fetcher, refresher }
        };
        configs.into_iter().map(run).collect()
    }

    /// Removes all trusted issuers.
    pub(super) fn clear(&self) {
        self.set_trusted_issuers(Vec::new());
    }

    fn set_trusted_issuers(&self, running: Vec<RunningIssuer>) {
        let tokens = |running: &RunningIssuer| JwtTokens {
            issuer: running.config.issuer.clone(),
            keys: Arc::clone(&running.refresher.keys),
        };
        self.tokens.replace(running.iter().map(tokens).collect());
        self.running.store(Arc::new(running));
    }
}
