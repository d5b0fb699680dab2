//! Commits a change to etcd. If a put seems to have failed after a `NoSpace` error or after retries
//! during an outage, checks whether it was stored nevertheless.

use tokio::time::Instant;

use super::allowance::TimeoutBudget;
use super::client::RETRY_TIMEOUT;
use super::failed::WriteError;
use super::mirror::{CatchUpTarget, EtcdMirror, VerifiedConnection, abandon_as_diverged};
use super::transaction::no_op_txn_of_size;
use super::wire;
use crate::backend::{At, Change, Commit, Committed, Error, Key, KeyValue, Revision};
use crate::engine::RELOADING;

impl EtcdMirror {
    pub(super) async fn write(&self, write: Commit) -> Result<Committed, Error> {
        let begin = Instant::now();
        let before = self.engine.revision();
        let first = Box::pin(self.send(&write, true)).await;
        let was_rejected = matches!(first, Err(WriteError::Rejected(_)));
        let mut outcome = first.map_err(Error::from);

        // `NoSpace` is ambiguous: etcd applies the write that exceeds its quota, but reports it as
        // rejected.
        let mut is_uncertain = outcome == Err(Error::NoSpace);
        if is_uncertain && write.change.value().is_none() {
            outcome = Box::pin(self.send(&write, false)).await.map_err(Error::from);
            if let (Err(Error::NoSpace), Change::Delete { key, expected }) =
                (&outcome, &write.change)
            {
                outcome = Box::pin(self.delete_without_transaction(key, *expected)).await;
            }
        }

        while self.should_retry(&outcome, begin).await {
            // At most one attempt succeeds, because all have the same precondition.
            outcome = Box::pin(self.send(&write, true)).await.map_err(Error::from);
            is_uncertain = true;
        }

        if outcome.is_err()
            && is_uncertain
            && let Some(stored) = self.latest(write.change.key()).await?
            && stored.modified > before
            && Some(&stored.value) == write.change.value()
        {
            outcome = Ok(stored.modified);
        }

        if let Err(Error::ReadOnly(why)) = &outcome
            && !is_uncertain
            && was_rejected
        {
            return Err(Error::NotMade(why.clone()));
        }

        let revision = outcome?;
        let before = self.engine.get(write.change.key(), At::Exact(Revision(revision.0 - 1)));
        Ok(Committed { revision, previous: before.ok().and_then(|before| before.value) })
    }

    /// etcd does not report its request size limit, so this sends a transaction of `bytes` that has
    /// no effect.
    pub(super) async fn takes_request_of(&self, bytes: usize) -> Result<bool, Error> {
        let begin = Instant::now();
        loop {
            let sent = async {
                self.check_available()?;
                let link = self.verified_connection().await?;
                link.etcd.txn(no_op_txn_of_size(&self.prefix.layout, bytes)).await
            };
            let outcome = match Box::pin(sent).await {
                Ok(_) => Ok(true),
                Err(WriteError::Rejected(Error::TooLarge { .. })) => Ok(false),
                Err(WriteError::InDoubt(why) | WriteError::Rejected(Error::ReadOnly(why))) => {
                    Err(Error::NotMade(why))
                }
                Err(WriteError::Rejected(error)) => Err(error),
            };
            if !self.should_retry(&outcome, begin).await {
                return outcome;
            }
        }
    }

    async fn latest(&self, key: &Key) -> Result<Option<KeyValue>, Error> {
        self.catch_up().await?;
        Ok(self.engine.get(key, At::Latest)?.value)
    }

    async fn send(&self, write: &Commit, may_put: bool) -> Result<Revision, WriteError> {
        self.check_available()?;
        let asked = Instant::now();
        let decided_on = self.position.borrow().mapping;
        let mut retries = TimeoutBudget(RETRY_TIMEOUT);

        let (VerifiedConnection { etcd, mapping }, known, response) = loop {
            let link = retries.run_and_deduct_time(self.verified_connection()).await?;
            let known = *self.position.borrow();
            if known.mapping != link.mapping || decided_on != link.mapping {
                return Err(Error::ReadOnly(RELOADING.to_owned()).into());
            }
            let call = self.calls.begin(write.operation(), Some(write.change.key()));
            let sent = Box::pin(link.etcd.txn(write.request(&self.prefix.layout, &known, may_put)));
            match call.end(retries.run_and_deduct_time(sent).await) {
                // This member has not applied the change, so retry on the next connection.
                Err(WriteError::Rejected(Error::ReadOnly(_))) if !retries.is_used_up() => {}
                response => break (link, known, response?),
            }
        };

        if !response.succeeded {
            let rejection = write.rejection_cause(&known, response);
            return Err(rejection.unwrap_or_else(|| abandon_as_diverged(&etcd).into()).into());
        }

        // Check for a restore of etcd here too: behind a gRPC proxy, a restore does not break the
        // connection.
        if response.header.cluster_id != known.cluster_id {
            drop(abandon_as_diverged(&etcd));
        }

        // Ignore an error such as a timeout: the change is committed even if the in-memory copy has
        // not received it yet.
        drop(
            self.catch_up_to(CatchUpTarget::at_revision(mapping, response.header.revision), asked)
                .await,
        );
        Ok(mapping.to_store(response.header.revision))
    }

    /// Deletes a key from a full etcd with a plain read and delete. Before 3.4.20 and 3.5.7, etcd
    /// rejects every transaction while its file exceeds the quota. It also rejects puts until the
    /// alarm is disarmed, so the key cannot be overwritten after the read here.
    async fn delete_without_transaction(
        &self,
        key: &Key,
        expected: Revision,
    ) -> Result<Revision, Error> {
        let VerifiedConnection { etcd, mapping } = self.verified_connection().await?;
        let layout = &self.prefix.layout;
        let asked = Instant::now();
        etcd.delete(layout.head_whole_key()).await?;
        let stored = etcd.read(wire::RangeRequest::for_key(layout.data_key(key))).await?.kvs.pop();
        let stored = mapping.to_store_entry(key.clone(), stored.ok_or(Error::KeyNotFound)?);
        if stored.modified != expected {
            return Err(Error::Conflict(Box::new(stored)));
        }
        let call = self.calls.begin("delete", Some(key));
        let revision =
            call.end(etcd.delete(layout.data_key(key)).await)?.ok_or(Error::KeyNotFound)?;
        drop(self.catch_up_to(CatchUpTarget::at_revision(mapping, revision), asked).await);
        Ok(mapping.to_store(revision))
    }
}
