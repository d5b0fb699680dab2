//! Keeps a copy of a request, so that the server can retry a write.

use std::sync::Arc;

use super::AuthorizedRequest;

/// A request as it was before its handler ran.
pub(crate) struct ReplayableRequest {
    request: AuthorizedRequest,
    /// How many warnings the request had before its handler ran.
    warnings: usize,
}

impl ReplayableRequest {
    pub(crate) fn of(original: &mut AuthorizedRequest) -> Self {
        let request = AuthorizedRequest {
            record: Arc::clone(&original.record),
            parts: original.parts.clone(),
            query: original.query.clone(),
            info: Arc::clone(&original.info),
            user: Arc::clone(&original.user),
            body: original.body.share_for_retry(),
            deadline: original.deadline,
            connection: Arc::clone(&original.connection),
            _proof: original._proof.clone(),
        };
        Self { warnings: original.record.warnings.lock().len(), request }
    }

    pub(crate) fn request(&self) -> &AuthorizedRequest {
        &self.request
    }

    /// Returns the request for a retry, and discards the warnings that the failed attempt added.
    /// Returns `None` if that attempt dropped the body without reading it.
    pub(crate) fn rewind(self) -> Option<AuthorizedRequest> {
        self.request.body.buffered_content()?;
        self.request.record.warnings.lock().truncate(self.warnings);
        Some(self.request)
    }
}
