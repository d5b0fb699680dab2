//! Carries a restriction out of nested work.
//!
//! A webhook behind the Service `default/kubernetes` gets an ordinary HTTP error if this server cannot
//! pass the review on. Its caller learns the cause here, where no other server can forge it.

use std::fmt::Display;
use std::sync::{Arc, OnceLock};

tokio::task_local! {
    static CURRENT: NestedRestriction;
}

/// The message of the first restriction that some work has met. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct NestedRestriction(Arc<OnceLock<String>>);

impl NestedRestriction {
    /// That of the enclosing scope, for work that goes on in another task.
    #[must_use]
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Tells the enclosing scope, if there is one.
    pub fn report(why: &dyn Display) {
        Self::current().0.get_or_init(|| why.to_string());
    }

    /// Receives what `work` reports.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// What was reported first.
    #[must_use]
    pub fn message(&self) -> Option<String> {
        self.0.get().cloned()
    }
}
