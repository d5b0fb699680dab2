//! Marks the part of a write that must finish even if its request ends.

use std::ops::Deref;

use crate::admission::Recorder;

/// While this is held, a write that is abandoned goes on. Guards may be nested.
#[must_use]
pub struct Committing<R: Deref<Target: Recorder>>(R);

impl<R: Deref<Target: Recorder>> Committing<R> {
    /// Tells the request's recorder.
    pub fn begin(recorder: R) -> Self {
        recorder.set_committing(true);
        Self(recorder)
    }
}

impl<R: Deref<Target: Recorder>> Drop for Committing<R> {
    fn drop(&mut self) {
        self.0.set_committing(false);
    }
}
