//! Reports the use of legacy and stale service account tokens: audit annotations and counters.

use std::sync::Arc;

use auth::authenticate::service_account::{SecretClaims, TokenRemarks};
use auth::authenticate::{Outcome, TokenAuthenticator, TokenUser, bearer_token};
use auth::user::ServiceAccountName;
use http::HeaderMap;

use super::secret_tokens::SecretTokens;
use crate::telemetry::metrics::{TokenKind, TokenMetrics};

const LEGACY: &str = "authentication.k8s.io/legacy-token";
const STALE: &str = "authentication.k8s.io/stale-token";

/// The audit annotations for the token that authenticated a request.
pub(crate) fn token_annotations(
    headers: &HeaderMap,
    outcome: &Outcome,
    now: i64,
) -> Vec<(String, String)> {
    let Outcome::Authenticated(user) = outcome else { return Vec::new() };
    let token = ServiceAccountName::from_user_name(&user.name).and_then(|_| bearer_token(headers));
    let remarks = token.and_then(|token| TokenRemarks::of(&token, now));
    let Some(TokenRemarks { subject, is_legacy, overdue_seconds }) =
        remarks.filter(|remarks| remarks.subject == user.name)
    else {
        return Vec::new();
    };
    let stale = overdue_seconds.filter(|seconds| *seconds >= 0).map(|seconds| {
        (
            STALE.to_owned(),
            format!("subject: {subject}, seconds after warning threshold: {seconds}"),
        )
    });
    stale.into_iter().chain(is_legacy.then(|| (LEGACY.to_owned(), subject))).collect()
}

/// Counts the tokens that an authenticator accepts. Hits in the token cache do not reach it, so a
/// token in constant use is counted once every ten seconds, as in kube-apiserver.
pub(super) struct CountingAuthenticator<A> {
    pub(super) authenticator: A,
    pub(super) secrets: Option<Arc<SecretTokens>>,
    pub(super) metrics: Arc<TokenMetrics>,
}

impl<A: TokenAuthenticator> TokenAuthenticator for CountingAuthenticator<A> {
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        now: i64,
    ) -> Result<Option<TokenUser>, String> {
        let Some(user) = self.authenticator.authenticate_token(token, audiences, now)? else {
            return Ok(None);
        };

        if let Some(remarks) = TokenRemarks::of(token, now) {
            if remarks.is_legacy {
                self.metrics.count(TokenKind::Legacy);
            }
            if let Some(seconds) = remarks.overdue_seconds {
                self.metrics.count(if seconds >= 0 { TokenKind::Stale } else { TokenKind::Valid });
            }
        }

        if let Some(secrets) = &self.secrets
            && let Some(claims) = SecretClaims::of(token)
        {
            let is_generated = secrets.is_generated(&claims);
            self.metrics.count(if is_generated { TokenKind::Generated } else { TokenKind::Manual });
        }
        Ok(Some(user))
    }
}
