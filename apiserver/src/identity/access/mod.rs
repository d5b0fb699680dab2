//! Builds authentication and authorization from the flags, using the parts of [`auth`].

mod authorization_file;
mod authorizers;
mod files;
pub(crate) mod kubeconfig_account;
mod replaceable;
mod secret_tokens;
mod stored_objects;
mod token_reports;
mod waiting;

use std::sync::Arc;

use auth::authenticate::service_account::{
    LegacyTokens, ObjectRef, PublicKey, ServiceAccountTokens, SigningKey, TokenIssuer, TokenSpec,
    public_keys,
};
use auth::authenticate::{
    Anonymous, AuthenticationError, Authenticator, BootstrapTokens, Known, TokenAuthenticator,
    TokenFile,
};
use auth::authorize::node::NodeAuthorizer;
use auth::authorize::rbac::RbacAuthorizer;
use auth::authorize::{Authorizer, Union};
use auth::impersonate::ConstrainedImpersonation;
use auth::user::ServiceAccountName;
use delegation::Endpoint;
use delegation::TokenWebhook;
use features::Gate;
use serde_json::{Value, json};
use settings::config::{IssuerFlags, Settings};

use self::authorization_file::AuthorizationFile;
use self::authorizers::{Authorizers, WEBHOOK_TIMEOUT};
pub(crate) use self::files::{AccessError, AccessFiles};
use self::kubeconfig_account::{ACCOUNT, PlaceholderAccountTokens};
use self::secret_tokens::SecretTokens;
use self::stored_objects::StoredObjects;
use self::token_reports::CountingAuthenticator;
pub(crate) use self::token_reports::token_annotations;
use self::waiting::AccessWaitPools;
pub(crate) use self::waiting::PoolFull;
use crate::identity::jwt::{AuthenticationConfig, AuthenticationReload, ConfigError, Issuers};
use crate::identity::pki::{self, Pki};
use crate::telemetry::metrics::TokenMetrics;
use registry::catalog::Catalog;
use registry::objects::Stores;
use storage::cache::Freshness;

const RBAC: &str = "rbac.authorization.k8s.io";
/// How long the token in the generated kubeconfig is valid.
const TOKEN_SECONDS: i64 = 365 * 86_400;

/// The server's authentication, impersonation and authorization.
pub(crate) struct Access {
    /// Identifies the user of a request.
    pub authenticator: Authenticator,
    /// Decides whether a request is allowed.
    pub authorizer: Union,
    /// The RBAC authorizer, if enabled.
    pub rbac: Option<Arc<RbacAuthorizer>>,
    /// The Node authorizer, if enabled.
    pub node: Option<Arc<NodeAuthorizer>>,
    /// Checks the permissions to impersonate a user.
    pub impersonation: ConstrainedImpersonation,
    /// The external JWT issuers.
    pub issuers: Arc<Issuers>,
    /// The state for reloading `--authentication-config`, if it is set.
    pub(crate) reload: Option<AuthenticationReload>,
    /// The state for reloading `--authorization-config`, if that flag is set.
    pub(crate) authorization_file: Option<Arc<AuthorizationFile>>,
    /// Like `authorizer`, but calls webhooks asynchronously through `Authorizer::remote`.
    pub(crate) chain: Arc<dyn Authorizer>,
    pub(crate) waiting: AccessWaitPools,
    token_webhook: Option<TokenWebhook>,
    /// Looks up the Secrets of legacy tokens. `None` with `--service-account-lookup=false`.
    pub(crate) secret_tokens: Option<Arc<SecretTokens>>,
    catalog: Arc<Catalog>,
}

impl Access {
    /// Builds the authenticators and authorizers from files that were already read. If
    /// `has_kubeconfig` is true, the generated kubeconfig's token is accepted even if it was issued
    /// for the placeholder service account.
    pub(crate) fn from_files(
        files: AccessFiles,
        settings: &Settings,
        keys: &TokenKeys,
        catalog: &Arc<Catalog>,
        metrics: &Arc<TokenMetrics>,
        has_kubeconfig: bool,
    ) -> Self {
        let constrained = settings.features.on(Gate::ConstrainedImpersonation);
        let AccessFiles { authorizers, external, reload, anonymous, tokens, token_webhook } = files;
        let Authorizers { chain, union, rbac, node, file: authorization_file } = authorizers;

        let files = settings.authentication.issuer_key_files.clone();
        let issuers =
            Issuers::start(external.issuers, files, settings.authentication.api_audiences.clone());
        let secret_tokens = settings
            .authentication
            .service_account_lookup
            .then(|| Arc::new(SecretTokens::new(catalog, Arc::clone(metrics))));
        let authenticator = Authenticator {
            external: Some(issuers.tokens()),
            anonymous,
            ..build_authenticator(
                settings,
                keys,
                catalog,
                tokens,
                secret_tokens.clone(),
                metrics,
                has_kubeconfig,
            )
        };

        Self {
            authenticator,
            secret_tokens,
            issuers: Arc::new(issuers),
            reload,
            authorization_file,
            authorizer: union,
            chain,
            waiting: AccessWaitPools::default(),
            token_webhook,
            catalog: Arc::clone(catalog),
            rbac,
            node,
            impersonation: if constrained {
                ConstrainedImpersonation::Enabled
            } else {
                ConstrainedImpersonation::Disabled
            },
        }
    }

    /// Authenticates a token. If necessary, this waits for the caches to catch up, fetches the
    /// issuer's keys, or calls the token webhook. If `audiences` is empty, the server's own
    /// audiences are used.
    pub(crate) async fn review_token(
        &self,
        token: &str,
        audiences: &[String],
        now: i64,
    ) -> Result<Known, AuthenticationError> {
        let review = || self.authenticator.review_token(token, audiences, now);
        let mut error = match review() {
            Ok(known) => return Ok(known),
            Err(error) => error,
        };

        // An unknown token yields one error. More errors mean that an authenticator recognized the
        // token and rejected it, perhaps because of a stale cache.
        let is_recognized = error.errors.len() > 1;
        if self.issuers.fetch_keys_and_claims(token, now).await
            || (is_recognized && self.wait_for_service_account_cache().await)
        {
            error = match review() {
                Ok(known) => return Ok(known),
                Err(error) => error,
            };
        }

        let Some(webhook) = &self.token_webhook else { return Err(error) };
        match webhook.review(token, audiences).await {
            Ok(Some(known)) => return Ok(known),
            Ok(None) => {}
            Err(why) => error.errors.push(why),
        }
        Err(error)
    }

    /// Waits for the service account cache, since another replica may just have created the token's
    /// account. Returns whether a retry may help.
    async fn wait_for_service_account_cache(&self) -> bool {
        let accounts = self.catalog.peek().stores.find("", "serviceaccounts").cloned();
        let Some(accounts) = accounts.filter(|accounts| accounts.is_shared()) else { return false };
        accounts.cache.wait_until(Freshness::Consistent).await.is_ok()
    }
}

fn token_webhook(settings: &Settings) -> Result<Option<TokenWebhook>, String> {
    let Some(flags) = &settings.authentication.token_webhook else { return Ok(None) };
    let reloads_ca = settings.features.on(Gate::ClientsAllowCARotation);
    let endpoint = Endpoint::read(&flags.file, flags.version, WEBHOOK_TIMEOUT, reloads_ca);
    let endpoint =
        endpoint.map_err(|error| format!("--authentication-token-webhook-config-file {error}"))?;
    Ok(Some(TokenWebhook::new(endpoint, flags.ttl, settings.authentication.api_audiences.clone())))
}

fn build_authenticator(
    settings: &Settings,
    keys: &TokenKeys,
    catalog: &Arc<Catalog>,
    file: Option<TokenFile>,
    secret_tokens: Option<Arc<SecretTokens>>,
    metrics: &Arc<TokenMetrics>,
    has_kubeconfig: bool,
) -> Authenticator {
    let audiences = || settings.authentication.api_audiences.clone();
    let mut tokens: Vec<Box<dyn TokenAuthenticator>> = Vec::new();
    tokens.extend(file.map(|file| Box::new(file) as _));

    let authenticator = ServiceAccountTokens {
        issuers: settings.authentication.service_account_issuers.clone(),
        keys: keys.verifying.clone(),
        api_audiences: audiences(),
        objects: Arc::new(StoredObjects(Arc::clone(catalog))),
    };
    let unstored = PlaceholderAccountTokens::new(settings, &authenticator, catalog);
    if has_kubeconfig && let Some(unstored) = unstored {
        tokens.push(Box::new(unstored));
    }
    tokens.push(Box::new(CountingAuthenticator {
        authenticator,
        secrets: None,
        metrics: Arc::clone(metrics),
    }));

    let authenticator = LegacyTokens {
        keys: keys.verifying.clone(),
        api_audiences: audiences(),
        objects: secret_tokens.clone().map(|secrets| secrets as _),
    };
    tokens.push(Box::new(CountingAuthenticator {
        authenticator,
        secrets: secret_tokens,
        metrics: Arc::clone(metrics),
    }));

    if settings.authentication.bootstrap_tokens {
        let secrets = StoredObjects(Arc::clone(catalog));
        tokens.push(Box::new(BootstrapTokens { secrets, api_audiences: audiences() }));
    }

    Authenticator {
        front_proxy: settings.authentication.front_proxy.as_ref().map(|flags| flags.proxy.clone()),
        client_certificates: true,
        tokens,
        api_audiences: audiences(),
        ..Authenticator::default()
    }
}

/// Reads the external JWT issuers from flags or a file, with the state for reloading the file.
fn read_jwt_config(
    settings: &Settings,
) -> Result<(AuthenticationConfig, Option<AuthenticationReload>), AccessError> {
    let disallowed = &settings.authentication.service_account_issuers;
    let path = match &settings.authentication.issuers {
        IssuerFlags::None => return Ok((AuthenticationConfig::default(), None)),
        IssuerFlags::Oidc(flags) => {
            return match AuthenticationConfig::from_flags(flags, disallowed) {
                Ok(external) => Ok((external, None)),
                Err(error @ ConfigError::Invalid(_)) => Err(AccessError::Flags(error.to_string())),
                Err(error) => Err(AccessError::File(error.to_string())),
            };
        }
        IssuerFlags::File(path) => path,
    };

    let release = settings.features.release();
    let (external, text) = AuthenticationConfig::from_file(path, disallowed, release)
        .map_err(|error| AccessError::File(error.to_string()))?;
    let reload = AuthenticationReload {
        path: path.clone(),
        disallowed: disallowed.clone(),
        anonymous: external.anonymous.clone(),
        release,
        text,
    };
    Ok((external, Some(reload)))
}

/// The anonymous authentication setting, from the file or the flag. Setting both is an error.
fn anonymous_auth_setting(
    settings: &Settings,
    external: &AuthenticationConfig,
) -> Result<Anonymous, String> {
    match &external.anonymous {
        Some(_) if !settings.features.on(Gate::AnonymousAuthConfigurableEndpoints) => {
            Err("anonymous: Forbidden: anonymous is not supported when \
                 AnonymousAuthConfigurableEndpoints feature gate is disabled"
                .to_owned())
        }
        Some(_) if settings.authentication.anonymous_auth_given => {
            Err("anonymous: Forbidden: --anonymous-auth flag \
             cannot be set when anonymous field is configured in authentication configuration file"
                .to_owned())
        }
        Some(anonymous) => Ok(anonymous.clone()),
        None if settings.authentication.anonymous_auth => Ok(Anonymous::Enabled),
        None => Ok(Anonymous::Disabled),
    }
}

/// The keys of service account tokens.
#[derive(Clone)]
pub(crate) struct TokenKeys {
    pub(crate) issuer: TokenIssuer,
    /// The keys that verify tokens, and that the server publishes.
    pub verifying: Vec<PublicKey>,
    /// The cap on a TokenRequest's `expirationSeconds`. It does not limit the extended lifetime of
    /// a token that is mounted into a pod.
    pub seconds_max: Option<i64>,
}

impl TokenKeys {
    /// Reads the keys.
    ///
    /// # Errors
    ///
    /// A one-line message that names the invalid key.
    pub(crate) fn new(settings: &Settings, pki: &Pki) -> Result<Self, String> {
        let named = |file: &pki::PemFile, error: &dyn std::fmt::Display| {
            format!("service account key {}: {error}", file.path.display())
        };
        let key = SigningKey::from_pem(pki.signing_key.text.as_bytes())
            .map_err(|error| named(&pki.signing_key, &error))?;

        // If --service-account-key-file is set, a signing key from a flag is trusted only if it is
        // listed there, so that an operator can revoke it. A generated key is always trusted: no
        // flag names it, and the generated kubeconfig depends on it.
        let is_generated = settings.authentication.service_account_signing_key_file.is_none();
        let mut verifying = Vec::new();
        if is_generated || pki.token_keys.is_empty() {
            verifying.push(key.public().clone());
        }
        for file in &pki.token_keys {
            for key in public_keys(file.text.as_bytes()).map_err(|error| named(file, &error))? {
                if verifying.iter().all(|known| known.id() != key.id()) {
                    verifying.push(key);
                }
            }
        }

        if verifying.iter().all(|known| known.id() != key.public().id()) {
            let context = if settings.output.writes_kubeconfig {
                ", including that of the context service-account in its kubeconfig"
            } else {
                ""
            };
            tracing::warn!(
                "no --service-account-key-file has the public key of \
                 --service-account-signing-key-file, so this server rejects the tokens that it \
                 issues{context}"
            );
        }

        let issuer =
            settings.authentication.service_account_issuers.first().cloned().unwrap_or_default();
        Ok(Self {
            issuer: TokenIssuer { issuer, key },
            verifying,
            seconds_max: settings.authentication.token_seconds_max,
        })
    }

    /// The `iss` claim of new tokens.
    #[must_use]
    pub(crate) fn issuer(&self) -> &str {
        &self.issuer.issuer
    }

    /// Issues a token that is valid from `now`.
    ///
    /// # Errors
    ///
    /// If signing fails.
    pub(crate) fn issue(&self, spec: &TokenSpec, now: i64) -> Result<Issued, String> {
        let id = uuid::Uuid::new_v4().to_string();
        let token = self.issuer.issue(spec, &id, now).map_err(|error| error.to_string())?;
        Ok(Issued { token, id })
    }

    /// Issues a token for the kubeconfig's service account.
    ///
    /// # Errors
    ///
    /// If neither the account nor a placeholder for it exists, or if signing fails.
    pub(crate) fn kubeconfig_token(
        &self,
        settings: &Settings,
        stores: &Stores,
        now: i64,
    ) -> Result<String, String> {
        let ServiceAccountName { namespace, name } = ACCOUNT;
        let uid = stored_objects::live_object(stores, "serviceaccounts", namespace, name)
            .or_else(|| {
                if kubeconfig_account::is_created_by_server(settings) {
                    None
                } else {
                    kubeconfig_account::placeholder_account(stores)
                }
            })
            .map(|found| found.uid)
            .ok_or("the service account of the kubeconfig is not there")?;

        let spec = TokenSpec {
            namespace: namespace.to_owned(),
            account: ObjectRef { name: name.to_owned(), uid },
            bound: None,
            audiences: settings.authentication.api_audiences.clone(),
            lifetime_seconds: TOKEN_SECONDS,
            warn_after_seconds: None,
        };
        self.issue(&spec, now).map(|issued| issued.token)
    }
}

impl registry::documents::PublishedIssuer for TokenKeys {
    fn issuer(&self) -> &str {
        self.issuer()
    }

    fn public_keys(&self) -> &[PublicKey] {
        &self.verifying
    }
}

/// A new token.
pub(crate) struct Issued {
    /// The token itself.
    pub token: String,
    /// The token's ID, which identifies it in logs without revealing it.
    pub id: String,
}

/// The RBAC objects for the kubeconfig's users. Readers get their own role, because only highly
/// privileged default roles can read flow control objects.
pub(crate) fn kubeconfig_policy() -> [Value; 4] {
    let binding = |name: &str, role: &str, group: &str| {
        json!({
            "kind": "ClusterRoleBinding",
            "metadata": { "name": name },
            "roleRef": { "apiGroup": RBAC, "kind": "ClusterRole", "name": role },
            "subjects": [{ "apiGroup": RBAC, "kind": "Group", "name": group }],
        })
    };
    [
        json!({
            "kind": "ClusterRole",
            "metadata": { "name": pki::READERS },
            "rules": [{
                "verbs": ["get", "list", "watch"],
                "apiGroups": ["flowcontrol.apiserver.k8s.io"],
                "resources": ["*"],
            }],
        }),
        binding(pki::ADMINISTRATORS, "cluster-admin", pki::ADMINISTRATORS),
        binding(pki::READERS, pki::READERS, pki::READERS),
        binding("apiserver:readers:view", "view", pki::READERS),
    ]
}

#[cfg(test)]
mod tests {
    use auth::User;
    use auth::authorize::rbac::{PolicyObjects, RbacIndex, bootstrap};
    use auth::authorize::{Attributes, ResourceTarget, Target};
    use features::Features;

    use super::*;

    fn allows(group: &str, verb: &str, api_group: &str, resource: &str, namespace: &str) -> bool {
        let user = User::new("somebody").with_groups([group]);
        let target = ResourceTarget { group: api_group, resource, namespace, ..Default::default() };
        let attributes = Attributes { user: &user, verb, target: Target::Resource(target) };
        let mut policy = PolicyObjects::default();
        let defaults = bootstrap::objects(Features::default()).map(Result::unwrap);
        for object in defaults.chain(kubeconfig_policy()) {
            policy.add(&object).unwrap();
        }
        RbacIndex::build(&policy).authorize(&attributes).is_allowed()
    }

    #[test]
    fn administrators_may_do_everything() {
        assert!(allows(pki::ADMINISTRATORS, "delete", "flowcontrol.apiserver.k8s.io", "x", ""));
    }

    #[test]
    fn readers_have_the_view_role_and_can_read_flow_control() {
        let flow_control = "flowcontrol.apiserver.k8s.io";
        assert!(allows(pki::READERS, "list", flow_control, "flowschemas", ""));
        assert!(!allows(pki::READERS, "delete", flow_control, "flowschemas", ""));
        assert!(allows(pki::READERS, "list", "", "pods", "ns1"));
        assert!(!allows(pki::READERS, "delete", "", "pods", "ns1"));
    }
}
