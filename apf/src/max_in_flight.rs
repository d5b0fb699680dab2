//! The request limiter used when APF is off. Upstream: `WithMaxInFlightLimit`.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::digest::RequestKind;
use crate::moment::Moment;
use crate::ratios::{InFlight, Phase};

/// Members of this group are served even when the limit is reached.
const PRIVILEGED_GROUP: &str = "system:masters";
/// The `Retry-After` of rejected requests.
pub const RETRY_AFTER_SECONDS: u64 = 1;

/// Limits the numbers of concurrent read-only and mutating requests. Long-running requests,
/// including watches, bypass it.
#[derive(Debug)]
pub struct MaxInFlight {
    /// One semaphore per [`RequestKind`]; `None` if that kind is unlimited.
    limits: [Option<Arc<Semaphore>>; 2],
    in_flight: Arc<InFlight>,
}

/// The in-flight limit for the request's kind is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("too many requests of this kind")]
pub struct TooManyRequests;

/// An in-flight slot, which is freed on drop.
#[must_use = "dropping it frees the slot"]
#[derive(Debug)]
pub struct Permit {
    /// The semaphore permit and the gauge to decrement on drop. It is `None` if the request does
    /// not count against a limit.
    counted: Option<(OwnedSemaphorePermit, Arc<InFlight>, RequestKind)>,
}

impl MaxInFlight {
    /// Creates a limiter with these limits, where 0 is unlimited. Returns `None` if both are 0.
    #[must_use]
    pub fn new(read_only: u32, mutating: u32, in_flight: Arc<InFlight>) -> Option<Self> {
        if read_only == 0 && mutating == 0 {
            return None;
        }
        let now = Moment::now();
        let limit = |kind, limit: u32| {
            in_flight.set_denominator(now, Phase::Executing, kind, u64::from(limit));
            (limit > 0).then(|| Arc::new(Semaphore::new(limit as usize)))
        };
        let limits =
            [limit(RequestKind::ReadOnly, read_only), limit(RequestKind::Mutating, mutating)];
        Some(Self { limits, in_flight })
    }

    /// Acquires a slot for a request of `kind` from a user in `groups`.
    ///
    /// # Errors
    ///
    /// [`TooManyRequests`] if the limit is reached and the user is not in `system:masters`.
    pub fn try_acquire(
        &self,
        kind: RequestKind,
        groups: &[String],
    ) -> Result<Permit, TooManyRequests> {
        let Some(semaphore) = &self.limits[kind.index()] else {
            return Ok(Permit { counted: None });
        };
        match Arc::clone(semaphore).try_acquire_owned() {
            Ok(permit) => {
                let in_flight = Arc::clone(&self.in_flight);
                in_flight.increment(Moment::now(), Phase::Executing, kind);
                Ok(Permit { counted: Some((permit, in_flight, kind)) })
            }
            Err(_) if groups.iter().any(|group| group == PRIVILEGED_GROUP) => {
                Ok(Permit { counted: None })
            }
            Err(_) => Err(TooManyRequests),
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some((permit, in_flight, kind)) = self.counted.take() {
            in_flight.decrement(Moment::now(), Phase::Executing, kind);
            drop(permit);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_limiter(read_only: u32, mutating: u32) -> (MaxInFlight, Arc<InFlight>) {
        let in_flight = Arc::new(InFlight::new(Moment::now()));
        (MaxInFlight::new(read_only, mutating, Arc::clone(&in_flight)).unwrap(), in_flight)
    }

    #[test]
    fn permits_are_limited_by_kind_and_freed_on_drop() {
        let (limits, in_flight) = new_limiter(1, 2);
        let first = limits.try_acquire(RequestKind::ReadOnly, &[]).unwrap();
        assert!(limits.try_acquire(RequestKind::ReadOnly, &[]).is_err());
        let other = limits.try_acquire(RequestKind::Mutating, &[]).unwrap();
        assert_eq!(in_flight.current(Phase::Executing, RequestKind::ReadOnly), 1);
        drop(first);
        assert!(limits.try_acquire(RequestKind::ReadOnly, &[]).is_ok());
        drop(other);
        for kind in RequestKind::ALL {
            assert_eq!(in_flight.current(Phase::Executing, kind), 0);
        }
    }

    #[test]
    fn system_masters_bypass_the_limit_and_zero_is_unlimited() {
        let (limits, in_flight) = new_limiter(1, 0);
        let _first = limits.try_acquire(RequestKind::ReadOnly, &[]).unwrap();
        let masters = ["system:masters".to_owned()];
        let _second = limits.try_acquire(RequestKind::ReadOnly, &masters).unwrap();
        assert_eq!(in_flight.current(Phase::Executing, RequestKind::ReadOnly), 1);
        let _many: Vec<Permit> =
            (0..100).map(|_| limits.try_acquire(RequestKind::Mutating, &[]).unwrap()).collect();
        assert_eq!(in_flight.current(Phase::Executing, RequestKind::Mutating), 0);
        assert!(MaxInFlight::new(0, 0, in_flight).is_none());
    }
}
