//! Which servers are alive. Each renews a key of its own in the store, and deletes the keys that
//! others have stopped renewing.
//!
//! These leases are plain storage keys, and not Lease objects. Many controllers are allowed to
//! write Leases, and could use that to redirect the traffic of the Service `kubernetes` to any
//! address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use storage::{At, Backend, Change, Error, Key, KeyValue, Page, Revision};
use tokio::time::Instant;

use super::objects::may_be_endpoint;

/// A lease's key is this prefix followed by `ADDRESS:PORT`. Its value is the time of its last
/// renewal, in Unix seconds.
const PREFIX: &str = "server_leases/";
const RENEWED_AFTER: Duration = Duration::from_secs(5);
/// The same as the TTL of kube-apiserver's endpoint leases.
const EXPIRES_AFTER: Duration = Duration::from_secs(15);

#[derive(Clone)]
pub(super) struct ServerLeases {
    backend: Arc<dyn Backend>,
    /// `None` if this server has no address to advertise.
    own: Option<Key>,
    /// Each key's revision, and when this server first saw that revision. Expiry is measured on
    /// this server's monotonic clock, so the servers' clocks need not agree.
    seen: BTreeMap<Key, (Revision, Instant)>,
    renewed: Option<Instant>,
    is_starting: bool,
}

impl ServerLeases {
    pub(super) fn new(backend: Arc<dyn Backend>, own: Option<SocketAddr>) -> Self {
        let own = own.map(|address| Key::new(&format!("{PREFIX}{address}")));
        Self { backend, own, seen: BTreeMap::new(), renewed: None, is_starting: true }
    }

    /// Renews this server's lease if that is due, and deletes the expired ones.
    pub(super) async fn maintain(&mut self, now_unix_seconds: i64) -> Result<(), Error> {
        let maintained = self.renew_and_expire(now_unix_seconds).await;
        if maintained.is_err() {
            // The other servers cannot renew either while etcd is unavailable, so restart their
            // expiry timers.
            self.seen.clear();
        }
        maintained
    }

    async fn renew_and_expire(&mut self, now_unix_seconds: i64) -> Result<(), Error> {
        let stored = self.read().await?;
        let before = std::mem::take(&mut self.seen);
        for lease in &stored {
            let same = before.get(&lease.key).filter(|(revision, _)| *revision == lease.modified);
            let since = same.map_or_else(Instant::now, |(_, since)| *since);
            self.seen.insert(lease.key.clone(), (lease.modified, since));
        }

        let own = stored.iter().find(|lease| Some(&lease.key) == self.own.as_ref());
        let is_due = own.is_none() || self.renewed.is_none_or(|it| it.elapsed() >= RENEWED_AFTER);
        if is_due && let Some(key) = self.own.clone() {
            let value = now_unix_seconds.to_string().into();
            let change = match own {
                None => Change::Create { key, value },
                Some(own) => Change::Update { key, value, expected: own.modified },
            };
            self.commit(change).await?;
            self.renewed = Some(Instant::now());
        }

        for lease in stored.iter().filter(|lease| Some(&lease.key) != self.own.as_ref()) {
            let seen = self.seen.get(&lease.key);
            let has_expired = seen.is_some_and(|(_, since)| since.elapsed() >= EXPIRES_AFTER);
            // In the first pass, trust the time in the lease. Otherwise a restarted cluster would
            // list its former servers until `EXPIRES_AFTER` has passed.
            let was_left_behind = self.is_starting && is_old(lease, now_unix_seconds);
            if has_expired || was_left_behind {
                self.delete(lease).await?;
            }
        }

        self.is_starting = false;
        Ok(())
    }

    /// Deletes this server's lease.
    pub(super) async fn give_up(&self) -> Result<(), Error> {
        let stored = self.read().await?;
        match stored.iter().find(|lease| Some(&lease.key) == self.own.as_ref()) {
            Some(own) => self.delete(own).await,
            None => Ok(()),
        }
    }

    /// The servers that have a lease now, sorted. An address that is not valid in Endpoints is left
    /// out.
    pub(super) async fn servers(&self) -> Result<Vec<SocketAddr>, Error> {
        let address = |lease: &KeyValue| lease.key.as_str().strip_prefix(PREFIX)?.parse().ok();
        let mut servers: Vec<SocketAddr> = self.read().await?.iter().filter_map(address).collect();
        // A replica of an earlier version may advertise an address that is not valid in Endpoints.
        for server in &mut servers {
            server.set_ip(server.ip().to_canonical());
        }
        servers.retain(|server| may_be_endpoint(&server.ip()));
        servers.sort();
        Ok(servers)
    }

    async fn read(&self) -> Result<Vec<KeyValue>, Error> {
        Ok(self.backend.range(PREFIX, At::Latest, Page::default()).await?.value)
    }

    async fn delete(&self, lease: &KeyValue) -> Result<(), Error> {
        self.commit(Change::Delete { key: lease.key.clone(), expected: lease.modified }).await
    }

    async fn commit(&self, change: Change) -> Result<(), Error> {
        match self.backend.commit(change.into()).await {
            // Another server was faster. The next pass sees what it wrote.
            Err(Error::Conflict(_) | Error::KeyExists(_) | Error::KeyNotFound) => Ok(()),
            committed => committed.map(drop),
        }
    }
}

fn is_old(lease: &KeyValue, now_unix_seconds: i64) -> bool {
    let renewed = serde_json::from_slice::<i64>(&lease.value).unwrap_or_default();
    now_unix_seconds.saturating_sub(renewed) >= EXPIRES_AFTER.as_secs().cast_signed()
}

#[cfg(test)]
mod tests {
    use storage::memory::Memory;

    use super::*;

    fn servers() -> [ServerLeases; 2] {
        let backend: Arc<dyn Backend> = Arc::new(Memory::default());
        [1, 2].map(|port| {
            ServerLeases::new(Arc::clone(&backend), Some(([192, 0, 2, 1], port).into()))
        })
    }

    async fn ports(leases: &ServerLeases) -> Vec<u16> {
        leases.servers().await.unwrap().iter().map(SocketAddr::port).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_lasts_while_it_is_renewed_whatever_the_clocks_say() {
        let [mut first, mut second] = servers();
        first.maintain(1_000_000).await.unwrap();
        for _ in 0..10 {
            second.maintain(0).await.unwrap();
            first.maintain(1_000_000).await.unwrap();
            assert_eq!(ports(&first).await, [1, 2]);
            tokio::time::advance(RENEWED_AFTER).await;
        }
        tokio::time::advance(EXPIRES_AFTER).await;
        first.maintain(1_000_000).await.unwrap();
        assert_eq!(ports(&first).await, [1]);

        second.maintain(0).await.unwrap();
        first.give_up().await.unwrap();
        assert_eq!(ports(&first).await, [2]);
    }

    #[tokio::test]
    async fn a_start_removes_the_leases_of_servers_that_are_long_gone() {
        for (now, expected) in [(114, &[1, 2][..]), (115, &[2])] {
            let [mut former, mut starting] = servers();
            former.maintain(100).await.unwrap();
            starting.maintain(now).await.unwrap();
            assert_eq!(ports(&starting).await, expected);
        }
    }
}
