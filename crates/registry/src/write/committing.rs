//! Marks the part of a write that should finish even if its request ends. Take the guard
//! around reservations, and around writes that belong together, as in an eviction.

use std::ops::Deref;

use crate::admission::Recorder;

/// While this guard is held, a write whose request is abandoned continues in the background, for a
/// limited time. Guards may be nested.
#[must_use]
pub struct UncancellableWrite<R: Deref<Target: Recorder>>(R);

impl<R: Deref<Target: Recorder>> UncancellableWrite<R> {
    /// Tells the request's recorder that the write has begun to commit.
    pub fn begin(recorder: R) -> Self {
        recorder.set_committing(true);
        Self(recorder)
    }
}

impl<R: Deref<Target: Recorder>> Drop for UncancellableWrite<R> {
    fn drop(&mut self) {
        self.0.set_committing(false);
    }
}
