//! An authorizer that can be replaced while requests use it.

use std::sync::Arc;

use arc_swap::ArcSwap;
use auth::User;
use auth::authorize::{
    Attributes, Authorization, Authorizer, RemoteAuthorizer, UserRules, Verdict, decide,
};
use futures_util::future::BoxFuture;

/// An authorizer that can be swapped atomically. A decision in progress finishes with the
/// authorizer that it began with.
pub(super) struct ReplaceableAuthorizer(ArcSwap<Arc<dyn Authorizer>>);

impl ReplaceableAuthorizer {
    pub(super) fn new(first: Arc<dyn Authorizer>) -> Self {
        Self(ArcSwap::from_pointee(first))
    }

    pub(super) fn replace(&self, next: Arc<dyn Authorizer>) {
        self.0.store(Arc::new(next));
    }
}

impl Authorizer for ReplaceableAuthorizer {
    fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
        self.0.load().authorize(attributes)
    }

    fn rules_for(&self, user: &User, namespace: &str) -> UserRules {
        self.0.load().rules_for(user, namespace)
    }

    /// Always `Some`, because a reload may add a webhook in the middle of a check.
    fn remote(&self) -> Option<&dyn RemoteAuthorizer> {
        Some(self)
    }
}

impl RemoteAuthorizer for ReplaceableAuthorizer {
    fn decide<'a>(&'a self, attributes: &'a Attributes<'a>) -> BoxFuture<'a, Verdict> {
        let current = self.0.load_full();
        Box::pin(async move { decide(&**current, attributes).await })
    }
}
