//! The result and error types of patching.

use serde_json::Value;

/// A patched document, not yet decoded.
#[derive(Debug, Clone, PartialEq)]
pub struct Patched {
    /// The document.
    pub value: Value,
    /// Strict decoding errors found in the patch, such as duplicate fields. They are reported
    /// before the errors from decoding the patched document.
    pub problems: Vec<String>,
}

/// Why a patch cannot be applied. The variant determines the HTTP status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PatchError {
    /// 400 with this message.
    #[error("{0}")]
    BadRequest(String),
    /// 422. The response to a PATCH request has a generic message instead of this one.
    #[error("{0}")]
    Unprocessable(String),
    /// Like [`Self::Unprocessable`], for a failed `test` operation.
    #[error("{0}")]
    TestFailed(String),
    /// 500 with this message and no reason.
    #[error("{0}")]
    Internal(String),
    /// 413 with this message.
    #[error("{0}")]
    TooLarge(String),
}
