//! Hides the messages of two kinds of panic that are not bugs in this program.
//!
//! A runtime that shuts down does not wait for tasks that do long work in `block_in_place`. If such
//! a task then polls a timer, tokio panics. The task was about to be dropped anyway.
//!
//! sled panics on some damaged files, and the store turns that into an error.

use std::any::Any;

/// Installs a panic hook that skips the expected panics, and passes all others to the earlier hook.
pub(super) fn hide() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !is_late_timer(panic.payload()) && !storage::sled::is_catching_damage() {
            print(panic);
        }
    }));
}

fn is_late_timer(payload: &dyn Any) -> bool {
    let message = payload.downcast_ref::<String>();
    message.is_some_and(|text| text.ends_with("context was found, but it is being shutdown."))
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::time::Duration;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_the_panic_of_a_timer_after_shutdown_is_hidden() {
        let sleep = || tokio::time::sleep(Duration::from_secs(1)).now_or_never();
        let without_runtime = catch_unwind(AssertUnwindSafe(sleep)).unwrap_err();
        assert!(!is_late_timer(&*without_runtime));

        let stopped = tokio::runtime::Runtime::new().unwrap().handle().clone();
        let _context = stopped.enter();
        let after_shutdown = catch_unwind(AssertUnwindSafe(sleep)).unwrap_err();
        assert!(is_late_timer(&*after_shutdown));
    }
}
