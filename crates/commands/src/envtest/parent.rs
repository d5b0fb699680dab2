//! Detects the exit of the parent process.

use std::os::unix::process::parent_id;
use std::time::Duration;

/// How often the parent's process ID is polled.
const PERIOD: Duration = Duration::from_millis(250);

/// The process that started this one.
#[derive(Debug, Clone, Copy)]
pub struct Parent(u32);

impl Parent {
    /// The current parent. Call this first at startup: an earlier exit is not detected.
    #[must_use]
    pub fn now() -> Self {
        Self(parent_id())
    }

    pub(super) fn is_running(self) -> bool {
        parent_id() == self.0
    }

    /// Waits until the parent has exited. The kernel's parent-death signal is not used, because it
    /// is sent when the spawning thread exits.
    pub async fn ended(self) {
        while self.is_running() {
            tokio::time::sleep(PERIOD).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_exited_parent_is_detected_at_once() {
        // No process is its own parent.
        Parent(std::process::id()).ended().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_running_parent_is_not_reported_as_exited() {
        let ended = tokio::time::timeout(PERIOD * 40, Parent::now().ended()).await;
        assert!(ended.is_err());
    }
}
