//! Keeps a controller from fighting another writer.
//!
//! If a controller has to make the same write to the same object again and again, another writer is
//! undoing it. In such a *hot loop*, the controller pauses before each repetition, with exponential
//! back-off, and logs a warning once. Other objects, other writes to the same object, and the
//! correction of an occasional change are not delayed.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Once;
use std::time::Duration;

use parking_lot::Mutex;
use registry::write::WriteContext;
use tasks::Backoff;
use tokio::time::Instant;

/// How many times the same write is made before the pauses begin.
const FREE_WRITES: u32 = 5;
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// A write that is not undone for this long is forgotten, and its pause ends. This must exceed the
/// 2 s between two passes of the endpoint reconciler, or its hot loops would go unnoticed.
const SETTLED_AFTER: Duration = Duration::from_secs(3);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The longest pause for writes that requests depend on, and for recreating a deleted object. Test
/// suites delete such objects in their clean-up, and the next test needs them back.
const SHORT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Detects and slows down the hot loops of one controller.
pub(crate) struct HotLoops {
    /// The advice in the warning, which tells the user how to end the hot loop.
    remedy: String,
    pause_max: Duration,
    state: Mutex<WriteHistory>,
}

#[derive(Default)]
struct WriteHistory {
    /// The last write to each object, by storage key.
    written: BTreeMap<String, LastWrite>,
    /// The size of `written` at which its forgotten entries are removed.
    sweep_at: usize,
    has_warned: bool,
}

/// The last write to an object.
struct LastWrite {
    fingerprint: u64,
    count: u32,
    paused_until: Instant,
    forgotten_at: Instant,
}

impl HotLoops {
    /// For the controller with this name in `--controllers`.
    pub(crate) fn of_optional(controller: &str) -> Self {
        Self::with_remedy(remedy_for(controller))
    }

    /// For a controller that every API server has.
    pub(crate) fn of_server() -> Self {
        Self::with_remedy("The server maintains this itself, so stop the other writer".to_owned())
    }

    pub(crate) fn with_remedy(remedy: String) -> Self {
        Self { remedy, pause_max: PAUSE_MAX, state: Mutex::default() }
    }

    /// Caps the pauses at `SHORT_PAUSE_MAX`, for writes that requests depend on.
    pub(crate) fn with_short_pauses(self) -> Self {
        Self { pause_max: SHORT_PAUSE_MAX, ..self }
    }

    /// Runs a write to the object of `context`, or returns `None` if a hot loop's pause is not
    /// over. `wanted` identifies repetitions of the same write, so it must not include a timestamp.
    pub(crate) async fn write<T, E>(
        &self,
        context: &WriteContext<'_>,
        wanted: impl Hash,
        write: impl Future<Output = Result<T, E>>,
    ) -> Result<Option<T>, E> {
        let key = context.resource.key(context.namespace, context.name);
        let before = context.store.cache.peek(&key);
        let uid = before.as_ref().map(|entry| entry.object.metadata.uid.as_str());
        let fingerprint = fingerprint((uid, wanted));

        if self.state.lock().holds_back(&key, fingerprint) {
            return Ok(None);
        }

        let written = write.await?;
        let after = context.store.cache.peek(&key).map(|entry| entry.modified);
        match before {
            None => self.count(key, fingerprint, SHORT_PAUSE_MAX),
            Some(before) if Some(before.modified) != after => {
                self.count(key, fingerprint, self.pause_max);
            }
            Some(_unchanged) => {}
        }
        Ok(Some(written))
    }

    /// The end of the pause for the object of `context`.
    pub(crate) fn paused_until(&self, context: &WriteContext<'_>) -> Instant {
        let key = context.resource.key(context.namespace, context.name);
        self.state.lock().written.get(&key).map_or_else(Instant::now, |last| last.paused_until)
    }

    /// Call this when the controller itself has deleted an object, so that recreating the object
    /// does not count as a repetition.
    pub(crate) fn forget(&self, key: &str) {
        self.state.lock().written.remove(key);
    }

    fn count(&self, key: String, fingerprint: u64, pause_max: Duration) {
        let mut state = self.state.lock();
        let now = Instant::now();
        let last = state.written.get(&key);
        let last = last.filter(|last| last.fingerprint == fingerprint && now < last.forgotten_at);
        let count = last.map_or(1, |last| last.count.saturating_add(1));

        if count > FREE_WRITES && !std::mem::replace(&mut state.has_warned, true) {
            warn(&key, &self.remedy);
        }

        let pause = count.checked_sub(FREE_WRITES).map_or(Duration::ZERO, |doublings| {
            Backoff { first: FIRST_PAUSE, max: pause_max }.pause(doublings)
        });
        let paused_until = now + pause;
        let forgotten_at = now + SETTLED_AFTER;

        if state.written.len() >= state.sweep_at {
            state.written.retain(|_, last| now < last.forgotten_at);
            state.sweep_at = 2 * state.written.len();
        }
        state.written.insert(key, LastWrite { fingerprint, count, paused_until, forgotten_at });
    }
}

impl WriteHistory {
    fn holds_back(&mut self, key: &str, fingerprint: u64) -> bool {
        let Some(last) = self.written.get_mut(key) else { return false };
        let held_until = last.paused_until.min(last.forgotten_at);
        if last.fingerprint == fingerprint && Instant::now() < held_until {
            // The last write was undone quickly. Remember it beyond the pause, so that the next
            // write counts as a repetition.
            last.forgotten_at = last.paused_until + SETTLED_AFTER;
            return true;
        }
        false
    }
}

pub(crate) fn fingerprint(wanted: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    wanted.hash(&mut hasher);
    hasher.finish()
}

/// The advice for ending a hot loop of the controller with this name in `--controllers`.
pub(crate) fn remedy_for(controller: &str) -> String {
    format!(
        "If that is kube-controller-manager, run it with --leader-elect=true, which stops the \
         built-in controllers. To turn off only this one, add -{controller} to the server's \
         --controllers, as in --controllers=*,-{controller}"
    )
}

pub(crate) fn warn(object: &str, remedy: &str) {
    tracing::warn!(
        object,
        "another writer keeps undoing what a built-in controller writes, so the controller backs \
         off. {remedy}"
    );
}

/// Logs, once, a hot loop on the `Dangling` condition of a FlowSchema. Those writes do not use
/// `HotLoops`, because they are rate-limited as in kube-apiserver.
pub(crate) fn warn_of_flow_schemas() {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(
            "the condition Dangling of a FlowSchema had to be written again and again, so the \
             server backs off. Another writer may be changing its status"
        );
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Repeats a write as soon as it is allowed, and returns the pause before each in milliseconds.
    async fn pauses(hot_loops: &HotLoops, writes: usize, pause_max: Duration) -> Vec<u128> {
        let mut pauses = Vec::new();
        for _ in 0..writes {
            let begin = Instant::now();
            if hot_loops.state.lock().holds_back("a", 1) {
                let until = hot_loops.state.lock().written["a"].paused_until;
                tokio::time::sleep_until(until).await;
            }
            pauses.push(begin.elapsed().as_millis());
            hot_loops.count("a".to_owned(), 1, pause_max);
        }
        pauses
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_up_to_a_limit_and_end_once_a_write_lasts() {
        let hot_loops = HotLoops::of_server();
        let found = pauses(&hot_loops, 15, PAUSE_MAX).await;
        assert_eq!(found[..8], [0, 0, 0, 0, 0, 250, 500, 1000]);
        assert_eq!(found[13..], [60_000; 2]);
        tokio::time::advance(2 * PAUSE_MAX).await;
        assert_eq!(pauses(&hot_loops, 5, PAUSE_MAX).await, [0; 5]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_occasional_change_is_corrected_at_once_even_after_a_fight() {
        let hot_loops = HotLoops::of_server();
        for _ in 0..20 {
            assert_eq!(pauses(&hot_loops, 1, PAUSE_MAX).await, [0]);
            tokio::time::advance(SETTLED_AFTER).await;
        }
        assert!(!hot_loops.state.lock().has_warned);

        assert_eq!(pauses(&hot_loops, 15, PAUSE_MAX).await[14], 60_000);
        tokio::time::advance(SETTLED_AFTER).await;
        assert_eq!(pauses(&hot_loops, 5, PAUSE_MAX).await, [0; 5]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_deleted_object_is_recreated_within_a_second() {
        let found = pauses(&HotLoops::of_server(), 10, SHORT_PAUSE_MAX).await;
        assert_eq!(found[7..], [1000; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_object_that_the_controller_deletes_itself_is_no_hot_loop() {
        let hot_loops = HotLoops::of_server();
        for _ in 0..10 {
            assert_eq!(pauses(&hot_loops, 1, SHORT_PAUSE_MAX).await, [0]);
            hot_loops.forget("a");
        }
        assert!(!hot_loops.state.lock().has_warned);
    }

    #[tokio::test(start_paused = true)]
    async fn other_objects_and_other_writes_are_not_held_back() {
        let hot_loops = HotLoops::of_server();
        pauses(&hot_loops, 10, PAUSE_MAX).await;
        let mut state = hot_loops.state.lock();
        assert!(state.holds_back("a", 1));
        assert!(!state.holds_back("b", 1));
        assert!(!state.holds_back("a", 2));
    }
}
