//! The stages of a shutdown, and the signals that begin it.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The stages of shutdown. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Shutdown {
    /// Shutdown was requested; requests are still served normally.
    pub initiated: CancellationToken,
    /// New requests are rejected.
    pub refusing: CancellationToken,
    /// No new connections are accepted. Open connections are closed at the latest
    /// `limits::DRAIN_MAX` after the running requests have finished or timed out.
    pub graceful: CancellationToken,
    /// Everything ends at once.
    pub immediate: CancellationToken,
}

impl Shutdown {
    /// Lets these signals initiate the shutdown too, except those that are ignored, as SIGHUP is
    /// under `nohup`.
    ///
    /// # Errors
    ///
    /// The OS error.
    pub fn initiate_on(&self, signals: impl IntoIterator<Item = i32>) -> io::Result<()> {
        for number in crate::os::not_ignored(signals) {
            let mut arrivals = signal(SignalKind::from_raw(number))?;
            let initiated = self.initiated.clone();
            tokio::spawn(async move {
                arrivals.recv().await;
                initiated.cancel();
            });
        }
        Ok(())
    }
}

/// Handles SIGTERM and SIGINT: the first signal starts a graceful shutdown, and the second an
/// immediate one.
///
/// # Errors
///
/// The OS error.
pub fn shutdown_on_signal() -> io::Result<Shutdown> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // Catch SIGXFSZ, so that a file size limit fails the write instead of killing the process.
    drop(signal(SignalKind::from_raw(crate::os::SIGXFSZ))?);
    let shutdown = Shutdown::default();
    let stages = shutdown.clone();
    tokio::spawn(async move {
        received(&mut terminate, &mut interrupt).await;
        stages.initiated.cancel();
        received(&mut terminate, &mut interrupt).await;
        stages.immediate.cancel();
    });
    Ok(shutdown)
}

async fn received(terminate: &mut Signal, interrupt: &mut Signal) {
    tokio::select! {
        _one = terminate.recv() => {}
        _one = interrupt.recv() => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(signal: &str) {
        let process = std::process::id().to_string();
        let sent = std::process::Command::new("kill").args([signal, &process]).status();
        assert!(sent.unwrap().success());
    }

    #[tokio::test]
    async fn the_first_signal_is_graceful_and_the_second_is_not() {
        let shutdown = shutdown_on_signal().unwrap();
        assert!(!shutdown.initiated.is_cancelled());
        send("-TERM");
        shutdown.initiated.cancelled().await;
        assert!(!shutdown.immediate.is_cancelled());
        send("-INT");
        shutdown.immediate.cancelled().await;
    }
}
