//! Pauses for controllers that read many objects for one change.
//!
//! Without pauses, N changes among N objects would cost N² reads. All changes during a pause are
//! handled by the next pass, so the passes take only a fixed share of the time, unless they are so
//! slow that the pause reaches `PAUSE_MAX`.

use std::time::Duration;

use registry::objects::ObjectStore;

/// A pause is this many times as long as the pass before it.
const FACTOR: u32 = 9;

/// The longest pause, which bounds how late a change is acted on.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The pause that follows a pass of this duration.
pub(crate) fn pause_after(pass: Duration) -> Duration {
    pass.saturating_mul(FACTOR).min(PAUSE_MAX)
}

/// Sleeps briefly if a client's watch is far behind, so that the watch is not ended and the client
/// need not relist. A client that has stopped reading cannot cause pauses forever, because its
/// watch is ended once its buffer is full.
pub(crate) async fn let_watchers_catch_up(store: &ObjectStore) {
    // The simulation plans at least eight writes between two calls, so the pause costs at most
    // 10 ms for each write.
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
