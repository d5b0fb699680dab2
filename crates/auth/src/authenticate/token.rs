//! The types shared by all token authenticators.

use std::sync::Arc;

use api::quote::go_quote;

use crate::user::User;

/// The user that a token authenticates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenUser {
    /// The user.
    pub user: User,
    /// The requested audiences that the token is valid for; may be empty.
    pub audiences: Vec<String>,
}

impl TokenUser {
    pub(super) fn without_audiences(user: User) -> Self {
        Self { user, audiences: Vec::new() }
    }
}

/// An authenticated user with the credential's audiences. It is cheap to clone, so requests with
/// the same token share it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Known {
    /// The user. It is put in group `system:authenticated`, unless it is `system:anonymous` or in
    /// group `system:unauthenticated`.
    pub user: Arc<User>,
    /// The same as [`TokenUser::audiences`].
    pub audiences: Arc<[String]>,
}

impl From<TokenUser> for Known {
    fn from(TokenUser { mut user, audiences }: TokenUser) -> Self {
        user.ensure_authenticated();
        Self { user: Arc::new(user), audiences: audiences.into() }
    }
}

/// Authenticates one kind of token.
pub trait TokenAuthenticator: Send + Sync {
    /// The token's user; `None` if the token is unknown or of another kind. An invalid bootstrap
    /// token counts as unknown. Tokens other than service account tokens have the server's
    /// audiences, and also give `None` if `audiences` lists only other audiences.
    ///
    /// # Errors
    /// A message, if the token is of this kind but invalid. For a service account token, that
    /// includes being meant for none of `audiences`.
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Option<TokenUser>, String>;
}

/// The intersection of two lists of audiences, in the order of the first.
pub(super) fn intersect(own: &[String], asked: &[String]) -> Vec<String> {
    own.iter().filter(|audience| asked.contains(audience)).cloned().collect()
}

/// Returns the audiences of a token that names none itself: the server's `own` audiences that are
/// also in `asked`. Returns `None` if `asked` has only other audiences.
pub(super) fn implicit_audiences(own: &[String], asked: &[String]) -> Option<Vec<String>> {
    let shared = intersect(own, asked);
    (asked.is_empty() || !shared.is_empty()).then_some(shared)
}

/// A list as Go's `%q` prints it.
pub(super) fn quote_list(texts: &[String]) -> String {
    let quoted: Vec<String> = texts.iter().map(|text| go_quote(text)).collect();
    format!("[{}]", quoted.join(" "))
}
