//! An index key of bounded length for the name of a role or binding.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};

const KEPT_BYTES: usize = 256;

/// The names of roles and bindings have no length limit, and an index compares a name for each
/// subject or label of its object. So everything after `KEPT_BYTES` is replaced by its SHA-256
/// hash. Shorter names keep their sort order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NameKey(Arc<[u8]>);

impl NameKey {
    pub(super) fn of(name: &str) -> Self {
        Self(match name.as_bytes().split_at_checked(KEPT_BYTES) {
            Some((start, end)) => start.iter().copied().chain(Sha256::digest(end)).collect(),
            None => name.as_bytes().into(),
        })
    }
}
