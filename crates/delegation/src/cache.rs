//! A cache of webhook responses. Concurrent equal requests share one call.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use api::time::{Clock as _, SystemClock};
use parking_lot::Mutex;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::sync::OnceCell;
use tokio::time::Instant;

const ENTRIES_MAX: usize = 8192;

/// A result with its expiry. The cell is empty while the call is running.
type Entry<T> = Arc<OnceCell<(Expiry, Result<T, String>)>>;

/// An entry expires as soon as the monotonic clock or the wall clock says so. Neither is enough
/// alone: the wall clock can step back, and the monotonic clock stops while the machine sleeps.
struct Expiry {
    monotonic: Instant,
    wall: SystemTime,
}

impl Expiry {
    fn after(ttl: Duration) -> Self {
        Self { monotonic: Instant::now() + ttl, wall: SystemClock.now() + ttl }
    }

    fn is_in_future(&self) -> bool {
        Instant::now() < self.monotonic && SystemClock.now() < self.wall
    }
}

/// Webhook responses. The key is only a hash of the request, because that may contain a token.
pub(crate) struct Cache<T> {
    entries: Mutex<BTreeMap<[u8; 32], Entry<T>>>,
    sharing: ResultSharing,
}

/// Which results of a call are shared with the equal requests that waited for it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResultSharing {
    /// Every result, including errors.
    All,
    /// Only a result that is cached. After any other result, each request makes its own call.
    OnlyCached,
}

impl<T: Clone> Cache<T> {
    pub(crate) fn new(sharing: ResultSharing) -> Self {
        Self { entries: Mutex::default(), sharing }
    }

    /// Returns the cached result for `question`, or runs `call`, which returns a value and its TTL.
    /// Errors and values without a TTL are not cached.
    pub(crate) async fn get(
        &self,
        question: &Value,
        call: impl Future<Output = Result<(T, Option<Duration>), String>>,
    ) -> Result<T, String> {
        let key = Sha256::digest(question.to_string()).into();
        let entry = self.entry(key);

        let mut call = pin!(call);
        let mut has_called = false;
        let first = async {
            has_called = true;
            // A caller that cannot wait polls this future only once. Yield first, so that such a
            // poll opens no connection.
            tokio::task::yield_now().await;
            let called = call.as_mut().await;
            let ttl = called.as_ref().ok().and_then(|(_, ttl)| *ttl);
            if ttl.is_none() {
                self.entries.lock().remove(&key);
            }
            (Expiry::after(ttl.unwrap_or_default()), called.map(|(value, _)| value))
        };

        let (end, result) = entry.get_or_init(|| first).await;
        if has_called || self.sharing == ResultSharing::All || end.is_in_future() {
            return result.clone();
        }
        call.await.map(|(value, _)| value)
    }

    fn entry(&self, key: [u8; 32]) -> Entry<T> {
        let mut entries = self.entries.lock();
        if let Some(entry) =
            entries.get(&key).filter(|entry| entry.get().is_none_or(|(end, _)| end.is_in_future()))
        {
            return Arc::clone(entry);
        }

        if entries.len() >= ENTRIES_MAX {
            // Evicts the entry that follows the new key. Keys are hashes, so that is as good as a
            // random choice.
            let victim = entries.range(key..).chain(&*entries).next().map(|(key, _)| *key);
            if let Some(victim) = victim {
                entries.remove(&victim);
            }
        }

        let entry = Entry::default();
        entries.insert(key, Arc::clone(&entry));
        entry
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_result_that_is_not_cached_need_not_be_shared() {
        for (sharing, first, expected) in [
            (ResultSharing::All, Err(String::new()), Err(String::new())),
            (ResultSharing::OnlyCached, Err(String::new()), Ok(2)),
            (ResultSharing::OnlyCached, Ok((1, Some(Duration::ZERO))), Ok(2)),
            (ResultSharing::OnlyCached, Ok((1, Some(Duration::from_secs(3600)))), Ok(1)),
        ] {
            let cache = Cache::<u8>::new(sharing);
            let question = Value::Null;
            let get = |result| cache.get(&question, std::future::ready(result));
            let (_, second) = tokio::join!(get(first), get(Ok((2, None))));
            assert_eq!(second, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_is_shared_until_it_expires_and_an_error_is_not_kept() {
        let cache = Cache::new(ResultSharing::All);
        let calls = AtomicU32::new(0);
        let get = async || {
            let call = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                match calls.fetch_add(1, Ordering::Relaxed) {
                    0 => Err("down".to_owned()),
                    number => Ok((number, Some(Duration::from_secs(10)))),
                }
            };
            cache.get(&Value::Null, call).await
        };
        assert_eq!(get().await, Err("down".to_owned()));
        assert_eq!(tokio::join!(get(), get()), (Ok(1), Ok(1)));
        tokio::time::sleep(Duration::from_secs(9)).await;
        assert_eq!(get().await, Ok(1));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(get().await, Ok(2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_also_expires_while_the_machine_sleeps() {
        let cache = Cache::new(ResultSharing::All);
        let hour = Duration::from_secs(3600);
        let get = async |value| {
            cache.get(&Value::Null, std::future::ready(Ok((value, Some(hour))))).await
        };
        assert_eq!([get(1).await, get(2).await], [Ok(1), Ok(1)]);

        for entry in cache.entries.lock().values_mut() {
            Arc::get_mut(entry).unwrap().get_mut().unwrap().0.wall -= 2 * hour;
        }
        assert_eq!(get(3).await, Ok(3));
    }
}
