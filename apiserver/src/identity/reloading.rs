//! The loop that reloads certificates, keys and access rules while the server runs.

use std::time::Duration;

use crate::telemetry::metrics::ReloadMetrics;

/// Files that are read again at intervals.
pub(crate) trait ReloadedFiles {
    const INTERVAL: Duration;
    /// The log message for a failed reload.
    const FAILURE: &str;

    /// Applies the files if they have changed, and returns whether it did.
    fn reload(&mut self) -> impl Future<Output = Result<bool, String>> + Send;
}

/// Polls the files forever. A repeated failure is counted each time, but logged only once.
pub(crate) async fn keep_reloading<F: ReloadedFiles>(mut files: F, metrics: Option<ReloadMetrics>) {
    let mut last_failure = None;
    loop {
        tasks::next_tick(F::INTERVAL).await;
        let reloaded = files.reload().await;
        if let Some(metrics) = &metrics
            && reloaded != Ok(false)
        {
            metrics.count(reloaded.is_ok());
        }
        let failure = reloaded.err();
        if failure != last_failure
            && let Some(why) = &failure
        {
            tracing::error!(why, "{}", F::FAILURE);
        }
        last_failure = failure;
    }
}
