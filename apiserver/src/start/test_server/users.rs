//! The users that a test adds while its server runs.

use std::sync::Arc;

use auth::User;
use auth::authenticate::{TokenAuthenticator, TokenFile, TokenUser};
use parking_lot::RwLock;

/// Users with bearer tokens. Clones share them.
#[derive(Clone)]
pub(super) struct TokenUsers(Arc<RwLock<TokenFile>>);

impl TokenUsers {
    pub(super) fn new(api_audiences: Vec<String>) -> Self {
        Self(Arc::new(RwLock::new(TokenFile::empty(api_audiences))))
    }

    /// Adds a user, and returns the token.
    pub(super) fn add(&self, user: User) -> String {
        let token = uuid::Uuid::new_v4().to_string();
        self.0.write().insert(&token, user);
        token
    }
}

impl TokenAuthenticator for TokenUsers {
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Option<TokenUser>, String> {
        self.0.read().authenticate_token(token, audiences, now_unix_seconds)
    }
}
