//! Limits how many requests can wait for a webhook or token issuer without holding APF seats.
//!
//! Flow control cannot limit them: authentication and impersonation run before it, and some
//! requests never get seats. Yet each waiting request holds its headers, its body and a socket.

use futures_util::FutureExt as _;
use tokio::sync::Semaphore;

use auth::User;
use auth::user::UNAUTHENTICATED_GROUP;

/// How many requests may wait in each [`AccessWaitPool`].
const WAITING_MAX: usize = 256;

/// Limits how many requests wait for authentication or authorization. The pools are separate, so
/// that anonymous clients cannot starve authenticated users.
#[derive(Default)]
pub(crate) struct AccessWaitPools {
    /// The pool for requests whose bearer token is not known yet and must be reviewed.
    pub(crate) tokens: AccessWaitPool,
    /// The pool for anonymous requests that wait for authorization.
    anonymous: AccessWaitPool,
    /// The pool for authenticated requests that wait for authorization.
    authenticated: AccessWaitPool,
}

impl AccessWaitPools {
    /// Returns the pool in which this user's requests wait for authorization.
    pub(crate) fn of(&self, user: &User) -> &AccessWaitPool {
        if user.is_in(UNAUTHENTICATED_GROUP) { &self.anonymous } else { &self.authenticated }
    }
}

/// The error for a request that would have to wait while too many others are waiting.
#[derive(Debug, PartialEq)]
pub(crate) struct PoolFull;

pub(crate) struct AccessWaitPool(Semaphore);

impl Default for AccessWaitPool {
    fn default() -> Self {
        Self(Semaphore::new(WAITING_MAX))
    }
}

impl AccessWaitPool {
    /// Awaits `work`. If the pool is full, `work` is polled once and fails unless it is ready. So
    /// cached decisions are served under any load.
    pub(crate) async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, PoolFull> {
        match self.0.try_acquire() {
            Ok(_permit) => Ok(work.await),
            Err(_) => tokio::task::unconstrained(work).now_or_never().ok_or(PoolFull),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_full_pool_rejects_pending_work_but_returns_ready_results() {
        let pool = AccessWaitPool::default();
        let mut waiting: Vec<_> =
            (0..WAITING_MAX).map(|_| Box::pin(pool.run(pending::<()>()))).collect();
        assert!(waiting.iter_mut().all(|request| request.now_or_never().is_none()));
        assert_eq!(pool.run(pending::<()>()).await, Err(PoolFull));
        assert_eq!(pool.run(ready(7)).await, Ok(7));
        waiting.pop();
        assert!(pool.run(tokio::task::yield_now()).await.is_ok());
    }
}
