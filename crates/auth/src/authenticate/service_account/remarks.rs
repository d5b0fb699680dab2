//! The claims of a service account token that audit annotations and metrics report.

use super::claims::Claims;
use crate::authenticate::jws::decode_unverified;

/// The facts about a token that audit annotations and metrics need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRemarks {
    /// The `sub` claim.
    pub subject: String,
    /// Whether the token has no audience, which marks it as a legacy token.
    pub is_legacy: bool,
    /// The seconds since the token's `warnafter` time, by which the client should have replaced it.
    /// Negative before that time, and `None` unless the token's lifetime was extended.
    pub overdue_seconds: Option<i64>,
}

impl TokenRemarks {
    /// Reads a token without verifying it.
    #[must_use]
    pub fn of(token: &str, now_unix_seconds: i64) -> Option<Self> {
        let (_, Claims { sub, aud, kubernetes, .. }) = decode_unverified(token)?;
        let warn_after = kubernetes.warnafter.filter(|time| *time != 0);
        Some(Self {
            subject: sub,
            is_legacy: aud.0.is_empty(),
            overdue_seconds: warn_after.map(|time| now_unix_seconds.saturating_sub(time)),
        })
    }
}
