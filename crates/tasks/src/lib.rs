//! Shared timers and blocking work on tokio.
//!
//! This crate is only for the other crates of the workspace, and may change in any commit.

mod ticks;

use tokio::runtime::{Handle, RuntimeFlavor};

pub use self::ticks::{next_tick, tick_after};

/// Runs `work` on this thread. If it is long, the thread's other tasks move to another one.
pub fn run_blocking<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    let threads = || Handle::try_current().map(|handle| handle.runtime_flavor());
    match is_long.then(threads) {
        Some(Ok(RuntimeFlavor::MultiThread)) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Delays a background step, if a test has asked for that. See [`tuning`].
pub async fn delay_in_tests() {
    if let Some(delay) = tuning::next_delay() {
        tokio::time::sleep(delay).await;
    }
}
