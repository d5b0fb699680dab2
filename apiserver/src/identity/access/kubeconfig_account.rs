//! The service account `default/default`, for which the generated kubeconfig has a token. With some
//! flags the server does not create that account, and the token must work anyway.

use std::sync::Arc;

use auth::authenticate::service_account::{
    LiveObject, ObjectKind, ObjectLookup, ServiceAccountTokens,
};
use auth::authenticate::{TokenAuthenticator, TokenUser};
use auth::user::ServiceAccountName;
use controllers::Controller;
use registry::catalog::Catalog;
use registry::objects::Stores;
use settings::config::Settings;

use super::stored_objects::live_object;

pub(super) const ACCOUNT: ServiceAccountName<'_> =
    ServiceAccountName { namespace: "default", name: "default" };

/// Returns a placeholder to use if the kubeconfig's service account does not exist. It borrows the
/// uid of its namespace. The token therefore works after a restart and on other replicas, but not
/// in another cluster that uses the same signing key.
pub(super) fn placeholder_account(stores: &Stores) -> Option<LiveObject> {
    live_object(stores, "namespaces", "", ACCOUNT.namespace)
}

/// Whether a standalone server creates the account. It does if the ServiceAccount controller runs,
/// or if the ServiceAccount admission plugin would reject pods without it. But under the name
/// `kube-apiserver` only the controller counts, because scripts for it create the account
/// themselves.
pub(crate) fn is_created_by_server(settings: &Settings) -> bool {
    let is_named_kube_apiserver = settings.ends_with_parent;
    settings.controllers.has(Controller::ServiceAccount)
        || (settings.admission.options.plugins.has("ServiceAccount") && !is_named_kube_apiserver)
}

/// Accepts a kubeconfig token issued for the [`placeholder_account`], even if the real service
/// account has been created since.
pub(super) struct PlaceholderAccountTokens(ServiceAccountTokens);

impl PlaceholderAccountTokens {
    /// Returns `None` if the server creates the real service account, because no placeholder token
    /// is issued in that case.
    pub(super) fn new(
        settings: &Settings,
        usual: &ServiceAccountTokens,
        catalog: &Arc<Catalog>,
    ) -> Option<Self> {
        let objects = Arc::new(PlaceholderAccountLookup(Arc::clone(catalog)));
        (!is_created_by_server(settings))
            .then(|| Self(ServiceAccountTokens { objects, ..usual.clone() }))
    }
}

impl TokenAuthenticator for PlaceholderAccountTokens {
    /// Never returns an error, so that the usual authenticator reports what is wrong with a token.
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Option<TokenUser>, String> {
        Ok(self.0.authenticate_token(token, audiences, now_unix_seconds).ok().flatten())
    }
}

struct PlaceholderAccountLookup(Arc<Catalog>);

impl ObjectLookup for PlaceholderAccountLookup {
    fn find(&self, kind: ObjectKind, namespace: &str, name: &str) -> Option<LiveObject> {
        let is_account = kind == ObjectKind::ServiceAccount
            && namespace == ACCOUNT.namespace
            && name == ACCOUNT.name;
        if is_account { placeholder_account(&self.0.peek().stores) } else { None }
    }
}
