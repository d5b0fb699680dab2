//! Reports calls to etcd for the server's metrics: writes, catch-up reads, reconnects and reloads.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::Instant;

use crate::backend::Key;

/// A call to etcd that has ended.
#[derive(Debug, Clone, Copy)]
pub struct EtcdCall<'a> {
    /// The operation's name in the metrics. Operations that kube-apiserver also has use its names.
    pub operation: &'static str,
    /// The key that the call tried to change; `None` for calls that are not about one key.
    pub key: Option<&'a Key>,
    /// How long it took.
    pub took: Duration,
    /// Whether the call failed or was cancelled. A conflict is not a failure.
    pub has_failed: bool,
}

type CallObserver = Box<dyn Fn(EtcdCall<'_>) + Send + Sync>;

/// Reports one store's etcd calls to an observer.
#[derive(Clone, Default)]
pub struct EtcdCalls(Arc<OnceLock<CallObserver>>);

impl EtcdCalls {
    /// Sets the observer that later calls are reported to, unless the store has one already.
    pub fn report_to(&self, observer: impl Fn(EtcdCall<'_>) + Send + Sync + 'static) {
        self.0.get_or_init(|| Box::new(observer));
    }

    pub(super) fn begin<'a>(
        &'a self,
        operation: &'static str,
        key: Option<&'a Key>,
    ) -> CallInFlight<'a> {
        CallInFlight { calls: self, operation, key, at: Instant::now(), has_failed: true }
    }
}

impl fmt::Debug for EtcdCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EtcdCalls").finish_non_exhaustive()
    }
}

/// A call in flight. If it is dropped before its end, it counts as failed.
pub(super) struct CallInFlight<'a> {
    calls: &'a EtcdCalls,
    operation: &'static str,
    key: Option<&'a Key>,
    at: Instant,
    has_failed: bool,
}

impl CallInFlight<'_> {
    pub(super) fn end<T, E>(mut self, outcome: Result<T, E>) -> Result<T, E> {
        self.has_failed = outcome.is_err();
        outcome
    }
}

impl Drop for CallInFlight<'_> {
    fn drop(&mut self) {
        let Self { operation, key, has_failed, .. } = *self;
        if let Some(observer) = self.calls.0.get() {
            observer(EtcdCall { operation, key, took: self.at.elapsed(), has_failed });
        }
    }
}
