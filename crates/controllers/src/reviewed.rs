//! Keeps a write that a webhook or policy may delay or deny from holding up its controller.
//!
//! Such a write runs as a task. If it fails, its key is due again after a back-off, and the controller
//! then decides anew what to write. Any other write is simply awaited.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use parking_lot::Mutex;
use registry::internal::own_writes::deletion_needs_admission;
use registry::resources::Resource;
use tokio::sync::{Notify, Semaphore};

use crate::Client;
use crate::authorization::is_refusal;

const BACK_OFF_FIRST: Duration = Duration::from_millis(100);
const BACK_OFF_MAX: Duration = Duration::from_secs(10);
/// How many writes of one controller, or the garbage collector's of one resource, wait for admission at a time.
pub(crate) const IN_FLIGHT_MAX: usize = 64;

/// The pause after a failure that followed so many others.
pub(crate) fn back_off(earlier_failures: u32) -> Duration {
    BACK_OFF_FIRST.saturating_mul(2_u32.saturating_pow(earlier_failures)).min(BACK_OFF_MAX)
}

/// Whether admission, a conversion webhook or an authorization webhook may delay or deny a deletion.
pub(crate) fn may_deletion_wait(
    client: &Client,
    resource: &Arc<Resource>,
    object: (&str, &str),
) -> bool {
    let has_conversion_webhook = resource.reviewed.is_some();
    has_conversion_webhook
        || client.authorizer.remote().is_some()
        || deletion_needs_admission(client, resource, object)
}

/// The reviewed writes of one controller. Clones share them.
#[derive(Clone)]
pub(crate) struct ReviewedWrites(Arc<Shared>);

struct Shared {
    client: Client,
    /// For the log.
    resource: &'static str,
    slots: Semaphore,
    state: Mutex<State>,
    became_due: Notify,
}

#[derive(Default)]
struct State {
    /// The keys that are being written or are backing off, and whether a write was skipped for that.
    busy: BTreeMap<String, bool>,
    /// The busy keys that are not backing off.
    in_flight: BTreeSet<String>,
    /// The failures in a row of the keys that are not busy.
    failures: BTreeMap<String, u32>,
    due: BTreeSet<String>,
}

impl ReviewedWrites {
    pub(crate) fn new(client: &Client, resource: &'static str) -> Self {
        Self(Arc::new(Shared {
            client: client.clone(),
            resource,
            slots: Semaphore::new(IN_FLIGHT_MAX),
            state: Mutex::default(),
            became_due: Notify::new(),
        }))
    }

    /// Makes a write. If it is reviewed, this returns `T::default()` without waiting for it.
    pub(crate) async fn run<T: Default + 'static>(
        &self,
        key: &str,
        needs_admission: impl Fn() -> bool,
        write: BoxFuture<'static, Result<T, Status>>,
    ) -> Result<T, Status> {
        self.0.client.rules.catch_up().await?;
        if needs_admission() || self.is_busy(key) {
            self.detach(key, write.map_ok(drop).boxed());
            return Ok(T::default());
        }
        match write.await {
            // A rule has come into force meanwhile, or a permission is missing.
            Err(error) if needs_admission() || is_refusal(&error) => {
                self.detach(key, std::future::ready(Err(error)).boxed());
                Ok(T::default())
            }
            written => written,
        }
    }

    pub(crate) fn is_busy(&self, key: &str) -> bool {
        self.0.state.lock().busy.contains_key(key)
    }

    pub(crate) fn keys_in_flight(&self) -> BTreeSet<String> {
        self.0.state.lock().in_flight.clone()
    }

    /// Waits until there are keys that the controller must look at again, and takes them.
    pub(crate) async fn due(&self) -> BTreeSet<String> {
        loop {
            let due = std::mem::take(&mut self.0.state.lock().due);
            if !due.is_empty() {
                return due;
            }
            self.0.became_due.notified().await;
        }
    }

    fn detach(&self, key: &str, write: BoxFuture<'static, Result<(), Status>>) {
        let mut state = self.0.state.lock();
        if let Some(was_skipped) = state.busy.get_mut(key) {
            *was_skipped = true;
            return;
        }
        state.busy.insert(key.to_owned(), false);
        state.in_flight.insert(key.to_owned());
        let failures = state.failures.remove(key).unwrap_or(0);
        self.0.client.spawn(Arc::clone(&self.0).attempt(key.to_owned(), failures, write));
    }
}

impl Shared {
    async fn attempt(
        self: Arc<Self>,
        key: String,
        earlier_failures: u32,
        write: BoxFuture<'static, Result<(), Status>>,
    ) {
        let slot = self.slots.acquire().await;
        let written = write.await;
        self.state.lock().in_flight.remove(&key);
        let Err(Status { message: error, .. }) = written else {
            return self.release(&key, false);
        };
        drop(slot);
        if earlier_failures == 0 {
            let resource = self.resource;
            tracing::warn!(resource, key, error, "a controller's write failed, and is tried again");
        }
        tokio::time::sleep(back_off(earlier_failures)).await;
        let failures = earlier_failures.saturating_add(1);
        self.state.lock().failures.insert(key.clone(), failures);
        self.release(&key, true);

        // The object may be gone, and then no attempt takes the count.
        tokio::time::sleep(BACK_OFF_MAX).await;
        let mut state = self.state.lock();
        if state.failures.get(&key) == Some(&failures) {
            state.failures.remove(&key);
        }
    }

    fn release(&self, key: &str, has_failed: bool) {
        let mut state = self.state.lock();
        let was_skipped = state.busy.remove(key) == Some(true);
        if was_skipped || has_failed {
            state.due.insert(key.to_owned());
            self.became_due.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use registry::testing::TestCluster;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_denied_write_backs_off_beside_one_that_hangs() {
        let client = Client::new(TestCluster::start().await.registry.into(), Default::default());
        let writes = ReviewedWrites::new(&client, "secrets");
        let hanging = std::future::pending::<Result<(), Status>>();
        writes.run("hanging", || true, hanging.boxed()).await.unwrap();
        let mut waits = Vec::new();
        for _ in 0..9 {
            let begin = Instant::now();
            let denied = async { Err::<(), _>(Status::bad_request("no")) };
            writes.run("denied", || true, denied.boxed()).await.unwrap();
            assert_eq!(Vec::from_iter(writes.due().await), ["denied"]);
            waits.push(begin.elapsed().as_millis() / 100);
        }
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 64, 100, 100]);
        tokio::time::sleep(2 * BACK_OFF_MAX).await;
        assert!(writes.0.state.lock().failures.is_empty());
    }
}
