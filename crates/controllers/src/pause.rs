//! Pauses for controllers that read many objects for one change.
//!
//! Without them, N changes among N objects would cost N² reads. The changes during a pause share the
//! next pass, so the passes take a fixed share of the time that the changes take.

use std::time::Duration;

use registry::objects::ObjectStore;

/// How many times as long as a pass the pause after it is.
const FACTOR: u32 = 9;

/// The longest pause, which bounds how late a change is acted on.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The pause after a pass that took so long.
pub(super) fn pause_after(pass: Duration) -> Duration {
    pass.saturating_mul(FACTOR).min(PAUSE_MAX)
}

/// Slows a controller down while a client's watch is far behind, so that its informer need not list again.
/// If the client has stopped reading, that lasts until its buffer is full and its watch is ended.
pub(super) async fn let_watchers_catch_up(store: &ObjectStore) {
    // Callers make between eight and a few dozen writes from one pause to the next.
    const PAUSE: Duration = Duration::from_millis(80);
    if store.cache.has_lagging_watcher() {
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_take_a_tenth_of_the_time_and_pauses_are_bounded() {
        assert_eq!(pause_after(Duration::from_millis(10)), Duration::from_millis(90));
        assert_eq!(pause_after(Duration::from_secs(60)), PAUSE_MAX);
    }
}
