//! Marks the part of a write that must finish even if its request ends.

use std::ops::Deref;

use crate::admission::Recorder;

/// While this guard is held, a write continues even if its request is abandoned. Guards may be
/// nested.
#[must_use]
pub struct UncancellableWrite<R: Deref<Target: Recorder>>(R);

impl<R: Deref<Target: Recorder>> UncancellableWrite<R> {
    /// Tells the request's recorder that the write must now run to its end.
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
