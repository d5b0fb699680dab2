//! Builds the transaction for a change, and interprets its failure.

use bytes::Bytes;
use prost::Message as _;

use super::layout::{HeadState, KeyLayout};
use super::prefix::MirrorPosition;
use super::wire::{Compare, RequestOp, TxnRequest, TxnResponse};
use crate::backend::{Change, Commit, Error, Revision};

impl Commit {
    /// The operation's name in the metrics.
    pub(super) fn operation(&self) -> &'static str {
        match self.change {
            Change::Create { .. } => "create",
            Change::Update { .. } => "update",
            Change::Delete { .. } => "delete",
        }
    }

    fn expected_revision(&self) -> Option<Revision> {
        match &self.change {
            Change::Create { .. } => None,
            Change::Update { expected, .. } | Change::Delete { expected, .. } => Some(*expected),
        }
    }

    /// Builds the etcd transaction. Pass `may_put: false` to delete without writing `head`, because
    /// a full etcd rejects puts.
    pub(super) fn request(
        &self,
        layout: &KeyLayout,
        known: &MirrorPosition,
        may_put: bool,
    ) -> TxnRequest {
        let key = layout.data_key(self.change.key());
        let mapping = known.mapping;

        let mut compare = vec![
            Compare::modified_at(
                key.clone(),
                self.expected_revision().map_or(0, |revision| mapping.to_etcd(revision)),
            ),
            Compare::modified_at(layout.format_key(), mapping.format_revision),
            Compare::version_at_least(layout.head_key(), known.head.version),
        ];

        let fence = self.fence.map(|fence| (layout.fence_key(fence.name), fence.seen));
        let guard = self.guard.as_ref().map(|guard| (layout.data_key(&guard.key), guard.seen));
        for (key, seen) in fence.iter().cloned().chain(guard) {
            // Also require that the key `format` is unchanged since `seen`. It is rewritten after a
            // restore of etcd, so this rejects writes based on data from before the restore.
            let unmodified = |key| Compare::unmodified_since(key, mapping.to_etcd(seen));
            compare.extend([key, layout.format_key()].map(unmodified));
        }

        let mut success = vec![match self.change.value() {
            Some(value) => RequestOp::put(key.clone(), value.clone()),
            None => RequestOp::delete(key.clone()),
        }];
        success.extend(fence.map(|(key, _)| RequestOp::put(key, Bytes::new())));
        if may_put {
            success.push(RequestOp::put(layout.head_key(), HeadState::new_token()));
            if !known.is_head_current {
                success.push(RequestOp::put(layout.head_whole_key(), Bytes::new()));
            }
        } else {
            success.push(RequestOp::delete(layout.head_whole_key()));
        }

        let failure = [key, layout.format_key(), layout.head_key()].map(RequestOp::get).into();
        TxnRequest { compare, success, failure }
    }

    /// Works out which precondition made the transaction fail. Returns `None` if the cause is that
    /// etcd was restored or replaced.
    pub(super) fn rejection_cause(
        &self,
        known: &MirrorPosition,
        response: TxnResponse,
    ) -> Option<Error> {
        let mut reads = response.responses.into_iter().map(|read| read.range?.kvs.pop());
        let stored = reads.next()?;
        let format = reads.next()??;
        let head = reads.next()??;

        let key = self.change.key().clone();
        let mapping = known.mapping;
        if format.mod_revision != mapping.format_revision || head.version < known.head.version {
            return None;
        }

        let stored = stored.map(|stored| Box::new(mapping.to_store_entry(key.clone(), stored)));
        let conflict =
            |key| Error::Conflict(Box::new(mapping.to_store_entry(key, Default::default())));
        Some(match (self.expected_revision(), stored, &self.guard) {
            (None, Some(stored), _) => Error::KeyExists(stored),
            (Some(_), None, _) => Error::KeyNotFound,
            (Some(expected), Some(stored), _) if stored.modified != expected => {
                Error::Conflict(stored)
            }
            (_, _, Some(guard)) => conflict(guard.key.clone()),
            // The key's own precondition holds and there is no guard, so the `Fence` caused the
            // conflict.
            (_, stored, None) => stored.map_or_else(|| conflict(key), Error::Conflict),
        })
    }
}

/// Builds a transaction of size `bytes` that has no effect, because its comparisons contradict each
/// other. It contains a put, because etcd does not check the size of read-only transactions.
pub(super) fn no_op_txn_of_size(layout: &KeyLayout, bytes: usize) -> TxnRequest {
    let padded = |padding: usize| TxnRequest {
        compare: [0, 1].map(|revision| Compare::modified_at(layout.head_key(), revision)).into(),
        success: vec![RequestOp::put(layout.fence_key("size"), vec![0; padding].into())],
        failure: Vec::new(),
    };
    let overhead = padded(bytes).encoded_len() - bytes;
    padded(bytes.saturating_sub(overhead))
}
