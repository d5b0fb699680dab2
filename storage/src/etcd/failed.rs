//! Classifies the errors of etcd calls.
//!
//! etcd and gRPC give several causes the same code, so some can only be told apart by their text.

use std::error::Error as _;

use tonic::{Code, Status};

use super::member::EtcdMember;
use super::transport::NotReceived;
use crate::backend::Error;

/// The default of etcd's `--max-request-bytes`.
pub const ETCD_REQUEST_BYTES_MAX: usize = 1536 * 1024;

#[derive(Debug, thiserror::Error)]
pub(super) enum WriteError {
    /// etcd may have received the change, and may still commit it.
    #[error("{0}; the change may or may not have been made")]
    InDoubt(String),
    #[error(transparent)]
    Rejected(#[from] Error),
}

impl From<WriteError> for Error {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::InDoubt(_) => Self::ReadOnly(error.to_string()),
            WriteError::Rejected(error) => error,
        }
    }
}

/// A call that failed.
#[derive(Debug, Clone)]
pub(super) struct CallError {
    member: String,
    status: Box<Status>,
}

impl CallError {
    pub(super) fn new(member: &EtcdMember, status: Status) -> Self {
        Self { member: member.to_string(), status: Box::new(status) }
    }

    /// Whether the call might succeed on another etcd member. Besides connection errors, this
    /// covers `FailedPrecondition`, which a learner returns since etcd 3.6, and `DataLoss`, which a
    /// member with corrupt data returns.
    pub(super) fn is_member_specific(&self) -> bool {
        use Code::{Cancelled, DataLoss, DeadlineExceeded, FailedPrecondition};
        use Code::{Internal, Unavailable, Unknown};
        let code = self.status.code();
        matches!(code, Unavailable | DeadlineExceeded | Cancelled | Unknown | Internal)
            || matches!(code, FailedPrecondition | DataLoss)
    }

    pub(super) fn is_timeout(&self) -> bool {
        self.status.code() == Code::DeadlineExceeded
    }

    pub(super) fn cause(&self) -> String {
        let innermost =
            std::iter::successors(self.status.source(), |error| (*error).source()).last();
        innermost.map_or_else(|| self.status.message().to_owned(), ToString::to_string)
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.status.message().ends_with("required revision has been compacted")
    }

    /// Whether the response was larger than the call allowed, or than etcd can send.
    pub(super) fn is_too_large(&self) -> bool {
        let message = self.status.message();
        message.contains("message length too large") || message.contains("message larger than max")
    }

    pub(super) fn into_write_error(self) -> WriteError {
        let message = self.status.message();
        if message.ends_with("database space exceeded") {
            Error::NoSpace.into()
        } else if message.ends_with("request is too large") || self.is_too_large() {
            Error::TooLarge { limit_bytes: ETCD_REQUEST_BYTES_MAX }.into()
        } else if self.had_no_effect() {
            WriteError::Rejected(self.into())
        } else {
            WriteError::InDoubt(self.to_string())
        }
    }

    /// Whether the call certainly changed nothing: either etcd never received it, or a member
    /// without a leader rejected it before making a Raft proposal.
    fn had_no_effect(&self) -> bool {
        self.status.source().is_some_and(|source| source.is::<NotReceived>())
            || self.status.message() == "etcdserver: no leader"
    }
}

impl std::fmt::Display for CallError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "etcd at {} is unavailable: {}", self.member, self.cause())
    }
}

impl From<CallError> for Error {
    fn from(failed: CallError) -> Self {
        Self::ReadOnly(failed.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call_error(message: &str) -> CallError {
        CallError { member: "a".to_owned(), status: Box::new(Status::unknown(message)) }
    }

    #[test]
    fn the_outcome_of_a_failed_write_is_unknown_unless_etcd_clearly_rejected_it() {
        let too_large = || Some(Error::TooLarge { limit_bytes: ETCD_REQUEST_BYTES_MAX });
        for (message, expected) in [
            ("etcdserver: mvcc: database space exceeded", Some(Error::NoSpace)),
            ("etcdserver: request is too large", too_large()),
            ("grpc: received message larger than max (3 vs. 2)", too_large()),
            ("etcdserver: no leader", Some(call_error("etcdserver: no leader").into())),
            ("etcdserver: leader changed", None),
            ("etcdserver: request timed out", None),
        ] {
            let rejection = match call_error(message).into_write_error() {
                WriteError::Rejected(error) => Some(error),
                WriteError::InDoubt(_) => None,
            };
            assert_eq!(rejection, expected, "{message}");
        }
    }

    #[test]
    fn a_future_revision_error_is_not_classified_as_compacted() {
        assert!(
            call_error("etcdserver: mvcc: required revision has been compacted").is_compacted()
        );
        assert!(
            !call_error("etcdserver: mvcc: required revision is a future revision").is_compacted()
        );
    }

    #[test]
    fn a_write_with_unknown_outcome_is_never_reported_as_safe_to_retry() {
        let error = call_error("down; the change was not made").into_write_error();
        assert!(matches!(Error::from(error), Error::ReadOnly(_)));
    }
}
