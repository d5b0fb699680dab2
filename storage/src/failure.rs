//! Holds the reason why a store is read-only, and lets tasks wait until there is such a reason.

use tokio::sync::watch;

use crate::backend::BoxFuture;

#[derive(Debug, Default)]
pub(crate) struct ReadOnlyCause(watch::Sender<Option<String>>);

impl ReadOnlyCause {
    pub(crate) fn get(&self) -> Option<String> {
        self.0.borrow().clone()
    }

    pub(crate) fn set(&self, why: &str) {
        self.0.send_replace(Some(why.to_owned()));
    }

    pub(crate) fn clear(&self) {
        self.0.send_replace(None);
    }

    /// Completes once there is a failure, or the store is dropped.
    pub(crate) fn wait_until_set(&self) -> BoxFuture<'static, ()> {
        let mut failure = self.0.subscribe();
        Box::pin(async move { drop(failure.wait_for(Option::is_some).await) })
    }
}
