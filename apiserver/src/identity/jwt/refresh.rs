//! Keeps an issuer's keys fresh in the background.

use std::sync::Arc;

use auth::authenticate::jwt::{IssuerKeys, KeySet};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::limits;
use super::source::{KeySource, KeySourceError};

/// The progress of one issuer's key fetches, which are numbered from 1.
#[derive(Debug, Clone, Copy, Default)]
struct KeyFetchProgress {
    /// The number of the latest fetch that some request is waiting for.
    wanted: u64,
    begun: u64,
    ended: u64,
    /// Keys were fetched at least once.
    has_keys: bool,
    /// Whether kube-apiserver might consider the issuer healthy. It only requires OIDC discovery to
    /// succeed, even if no keys were fetched.
    is_ready: bool,
}

/// Refetches one issuer's keys periodically, until it is dropped.
pub(super) struct KeyRefresher {
    /// The issuer's current public keys.
    pub(super) keys: Arc<IssuerKeys>,
    progress: watch::Sender<KeyFetchProgress>,
    _task: AbortOnDropHandle<()>,
}

impl KeyRefresher {
    /// Spawns the fetch task.
    pub(super) fn start(issuer: String, source: KeySource) -> Self {
        let keys = Arc::new(IssuerKeys::default());
        let progress = watch::Sender::new(KeyFetchProgress::default());
        let task = tokio::spawn(keep_fetching(issuer, source, Arc::clone(&keys), progress.clone()));
        Self { keys, progress, _task: AbortOnDropHandle::new(task) }
    }

    /// Requests a new key fetch and waits for it, because a fetch that is already running may miss
    /// a new key. Concurrent callers share the new fetch. If the issuer has no keys yet, the wait
    /// also ends if the running fetch succeeds. Returns `false` on a timeout.
    pub(super) async fn catch_up(&self) -> bool {
        let mut asked = KeyFetchProgress::default();
        self.progress.send_modify(|progress| {
            progress.wanted = progress.begun + 1;
            asked = *progress;
        });
        let mut progress = self.progress.subscribe();
        let done =
            progress.wait_for(|now| now.ended >= asked.wanted || now.has_keys != asked.has_keys);
        let limit = if asked.has_keys { limits::FETCH_MAX } else { limits::CATCH_UP_MAX };
        timeout(limit, done).await.is_ok()
    }

    /// Waits until the issuer has responded, so that a reload may start to use it.
    pub(super) async fn ready(&self) {
        // The wait cannot fail, because `self` owns the sender.
        drop(self.progress.subscribe().wait_for(|progress| progress.is_ready).await);
    }
}

async fn keep_fetching(
    issuer: String,
    mut source: KeySource,
    keys: Arc<IssuerKeys>,
    progress: watch::Sender<KeyFetchProgress>,
) {
    let mut asked = progress.subscribe();
    loop {
        progress.send_modify(|progress| progress.begun += 1);
        let fetched = source.fetch().await;
        let is_fetched = fetched.is_ok();
        let is_restricted = fetched.as_ref().is_err_and(KeySourceError::is_restriction);

        // Drop the old keys if kube-apiserver might read the new key set but this server cannot:
        // the new set may have revoked any of them.
        if is_restricted
            && progress.borrow().has_keys
            && let Ok(none) = KeySet::from_json(br#"{"keys":[]}"#)
        {
            tracing::warn!(issuer, "the former keys are dropped");
            keys.replace(none);
        }
        match fetched {
            Ok(fetched) => {
                tracing::debug!(issuer, keys = fetched.len(), "fetched keys");
                keys.replace(fetched);
            }
            Err(why) => tracing::warn!(issuer, %why, "cannot fetch keys"),
        }

        progress.send_modify(|progress| {
            progress.ended = progress.begun;
            progress.has_keys |= is_fetched;
            progress.is_ready |= is_fetched || is_restricted || source.is_discovered();
        });

        sleep(limits::ASK_INTERVAL).await;
        let pause = if is_fetched { limits::REFRESH_INTERVAL } else { limits::RETRY_INTERVAL };
        drop(timeout(pause, asked.wait_for(|progress| progress.wanted > progress.ended)).await);
    }
}
