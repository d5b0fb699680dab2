//! Gives code access to the API request that the current future is handling.
//!
//! The context is a task-local value, like a tracing span. That way it also reaches the server's
//! own writes that a request triggers and waits for, such as the update of a quota's status. These
//! writes have no [`crate::admission::Recorder`].

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

tokio::task_local! {
    static CONTEXT: Arc<dyn RequestContext>;
}

/// Something that a write waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteDependency {
    /// A call to a mutating webhook.
    MutatingWebhook,
    /// A call to a validating webhook.
    ValidatingWebhook,
    /// A commit to the store.
    Storage,
}

/// Lets a write report timings and audit annotations to its request, and check the request's
/// deadline.
pub trait RequestContext: Send + Sync {
    /// Records how long the write waited for a webhook or for storage.
    fn waited(&self, on: WriteDependency, took: Duration);
    /// Adds an audit annotation that contains data from the object. It is added only if the audit
    /// level is `Request` or higher.
    fn annotate_content(&self, key: String, value: &dyn Fn() -> String);
    /// Whether the request's deadline has passed. When a future is dropped, this distinguishes a
    /// timeout from a client that disconnected.
    fn has_timed_out(&self) -> bool;
}

/// Runs a future with the given request context, which `current_context` then returns.
pub fn in_context<F: Future>(
    context: Arc<dyn RequestContext>,
    future: F,
) -> impl Future<Output = F::Output> {
    CONTEXT.scope(context, future)
}

/// The context of the current request; `None` outside a request, as in a controller.
#[must_use]
pub fn current_context() -> Option<Arc<dyn RequestContext>> {
    CONTEXT.try_with(Arc::clone).ok()
}

/// Measures a wait. When it is dropped, it reports the duration to the current request.
#[must_use]
pub struct DependencyWait {
    context: Option<Arc<dyn RequestContext>>,
    on: WriteDependency,
    since: Instant,
}

impl DependencyWait {
    /// Starts timing a wait for the given dependency.
    pub fn on(on: WriteDependency) -> Self {
        Self { context: current_context(), on, since: Instant::now() }
    }
}

impl Drop for DependencyWait {
    fn drop(&mut self) {
        if let Some(context) = &self.context {
            context.waited(self.on, self.since.elapsed());
        }
    }
}
