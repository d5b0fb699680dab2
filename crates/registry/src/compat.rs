//! Deprecated items, which are kept for programs that use an earlier version of this crate.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use custom::DefinitionError;
use features::{Features, Release};
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::resources::Resources;
use crate::resources::custom::Compiled;
use crate::{RuntimeConfig, blocking};

impl Resources {
    /// Calls [`Self::for_features`] with the default Kubernetes version.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `registry::resources::Resources::for_features`"
    )]
    pub fn built_in(config: &RuntimeConfig) -> Self {
        Self::for_features(Features::default(), config)
    }
}

impl Compiled {
    /// Calls [`Self::in_release`] with the default Kubernetes version.
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `registry::resources::custom::Compiled::in_release`"
    )]
    pub fn new(crd: &Value) -> Result<Self, DefinitionError> {
        Self::in_release(crd, Release::default())
    }
}

/// Work on JSON of at least this size counts as long-running, since it takes a few milliseconds.
#[deprecated(since = "0.1.5", note = "pass your own estimate to `registry::blocking::run`")]
pub const LONG_BYTES_MIN: usize = 256 * 1024;
/// Work on at least this many objects counts as long-running.
#[deprecated(since = "0.1.5", note = "pass your own estimate to `registry::blocking::run`")]
pub const LONG_OBJECTS_MIN: usize = 200;

/// Awaits a future whose polls may block, such as the write of a large object. At most two are
/// polled at a time, since a poll may need a hundred times the object's size in memory.
#[deprecated(since = "0.1.5", note = "call `registry::blocking::run` for the part that blocks")]
pub async fn drive<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    static PERMITS: Semaphore = Semaphore::const_new(2);
    loop {
        let mut permit = Some(PERMITS.acquire().await);
        let step = poll_fn(|context| match permit.take() {
            Some(_permit) => blocking::run(true, || future.as_mut().poll(context)).map(Some),
            // The future was woken. Go round the loop to acquire a new permit before polling it
            // again.
            None => Poll::Ready(None),
        });
        if let Some(output) = step.await {
            return output;
        }
    }
}
