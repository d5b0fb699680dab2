//! Verifies service account tokens: issuer, signature, audience, times and bound objects.

use std::sync::Arc;

use api::quote::go_quote;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::claims::{Audiences, Claims, ObjectRef};
use super::keys::PublicKey;
use crate::authenticate::jws::decode_unverified;
use crate::authenticate::token::{TokenAuthenticator, TokenUser, intersect, quote_list};
use crate::user::{
    CREDENTIAL_ID_KEY, NODE_NAME_KEY, NODE_UID_KEY, POD_NAME_KEY, POD_UID_KEY, ServiceAccountName,
    User,
};

/// The allowed clock skew. A token also stays valid this long after the `deletionTimestamp` of its
/// service account or bound object.
const LEEWAY_SECONDS: i64 = 60;
const WRONG_SIGNATURE: &str = "go-jose/go-jose: error in cryptographic primitive";
const INVALIDATED: &str = "service account token has been invalidated";

/// The metadata of an existing object that a token depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveObject {
    /// The object's UID.
    pub uid: String,
    /// The object's `deletionTimestamp`, in Unix seconds.
    pub deleted_unix_seconds: Option<i64>,
}

/// The kinds of objects that a token can depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectKind {
    /// The token's service account.
    ServiceAccount,
    /// A pod in the service account's namespace.
    Pod,
    /// A Secret in the service account's namespace.
    Secret,
    /// A node.
    Node,
}

impl ObjectKind {
    fn name(self) -> &'static str {
        match self {
            Self::ServiceAccount => "service account",
            Self::Pod => "pod",
            Self::Secret => "secret",
            Self::Node => "node",
        }
    }
}

/// Finds the objects that tokens depend on.
pub trait ObjectLookup: Send + Sync {
    /// The object, if it exists now. The namespace is empty for nodes.
    fn find(&self, kind: ObjectKind, namespace: &str, name: &str) -> Option<LiveObject>;
}

/// Authenticates service account tokens.
#[derive(Clone)]
pub struct ServiceAccountTokens {
    /// `--service-account-issuer`. Tokens of other issuers are skipped.
    pub issuers: Vec<String>,
    /// The keys that verify tokens, such as those of `--service-account-key-file`.
    pub keys: Vec<PublicKey>,
    /// `--api-audiences`
    pub api_audiences: Vec<String>,
    /// Looks up service accounts and the objects that tokens are bound to.
    pub objects: Arc<dyn ObjectLookup>,
}

impl TokenAuthenticator for ServiceAccountTokens {
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Option<TokenUser>, String> {
        if !self.is_own_issuer(token) {
            return Ok(None);
        }
        let claims: Claims = verify_signature(&self.keys, token)?;
        let audiences = shared_audiences(&claims.aud, &self.api_audiences, audiences)?;
        check_times(&claims, now_unix_seconds)?;
        self.check_objects(&claims, now_unix_seconds)?;
        Ok(Some(TokenUser { user: user(&claims), audiences }))
    }
}

impl ServiceAccountTokens {
    /// Whether the unverified `iss` claim is one of this server's issuers.
    fn is_own_issuer(&self, token: &str) -> bool {
        #[derive(Deserialize)]
        struct Issuer {
            iss: String,
        }
        decode_unverified(token).is_some_and(|(_, Issuer { iss })| self.issuers.contains(&iss))
    }

    fn check_objects(&self, claims: &Claims, now: i64) -> Result<(), String> {
        let kubernetes = &claims.kubernetes;
        let account = &kubernetes.serviceaccount;
        let namespace = kubernetes.namespace.as_str();

        let name = go_quote(&account.name);
        let found = self
            .objects
            .find(ObjectKind::ServiceAccount, namespace, &account.name)
            .ok_or_else(|| format!("serviceaccounts {name} not found"))?;

        if is_gone(&found, now) {
            return Err(format!("service account {namespace}/{} has been deleted", account.name));
        }
        if found.uid != account.uid {
            let found = &found.uid;
            let claimed = &account.uid;
            return Err(format!("service account UID ({found}) does not match claim ({claimed})"));
        }

        // With a pod, the node claim is informational: the token is bound only to the pod.
        let node = kubernetes.node.as_ref().filter(|_| kubernetes.pod.is_none());
        self.check_bound(ObjectKind::Secret, namespace, kubernetes.secret.as_ref(), now)?;
        self.check_bound(ObjectKind::Pod, namespace, kubernetes.pod.as_ref(), now)?;
        self.check_bound(ObjectKind::Node, "", node, now)
    }

    fn check_bound(
        &self,
        kind: ObjectKind,
        namespace: &str,
        bound: Option<&ObjectRef>,
        now: i64,
    ) -> Result<(), String> {
        let Some(bound) = bound else { return Ok(()) };
        let found = self.objects.find(kind, namespace, &bound.name);
        let found = found.filter(|found| !is_gone(found, now)).ok_or(INVALIDATED)?;
        if found.uid != bound.uid {
            let kind = kind.name();
            return Err(format!(
                "{kind} UID ({}) does not match service account {kind} ref claim ({})",
                found.uid, bound.uid
            ));
        }
        Ok(())
    }
}

/// Returns the `asked` audiences that the token has. If `claimed` or `asked` is empty, the server's
/// audiences are used in its place.
pub(super) fn shared_audiences(
    claimed: &Audiences,
    of_server: &[String],
    asked: &[String],
) -> Result<Vec<String>, String> {
    let [own, asked] = [&claimed.0[..], asked].map(|it| if it.is_empty() { of_server } else { it });
    let shared = intersect(asked, own);
    if shared.is_empty() && !of_server.is_empty() {
        let own = quote_list(own);
        let asked = quote_list(asked);
        return Err(format!("token audiences {own} is invalid for the target audiences {asked}"));
    }
    Ok(shared)
}

/// Verifies a token's signature and returns its claims. If no key matches the token's `kid`, all
/// keys are tried.
pub(super) fn verify_signature<T: DeserializeOwned>(
    keys: &[PublicKey],
    token: &str,
) -> Result<T, String> {
    let (header, claims) = decode_unverified(token).ok_or("the token's claims are malformed")?;
    if keys.is_empty() {
        return Err("invalid signature, no keys found".to_owned());
    }

    let is_named = |key: &PublicKey| Some(key.id()) == header.kid.as_deref();
    let names_one = keys.iter().any(is_named);
    let is_signed = keys
        .iter()
        .filter(|key| !names_one || is_named(key))
        .any(|key| key.material.has_signed(token, &header));
    if is_signed { Ok(claims) } else { Err(WRONG_SIGNATURE.to_owned()) }
}

fn check_times(claims: &Claims, now: i64) -> Result<(), &'static str> {
    let early = now.saturating_add(LEEWAY_SECONDS);
    let late = now.saturating_sub(LEEWAY_SECONDS);
    if claims.nbf.is_some_and(|not_before| early < not_before) {
        return Err("service account token is not valid yet");
    }
    if claims.exp.is_some_and(|expires| late > expires) {
        return Err("service account token has expired");
    }
    if claims.iat.is_some_and(|issued| early < issued) {
        return Err("service account token is issued in the future");
    }
    Ok(())
}

fn is_gone(object: &LiveObject, now: i64) -> bool {
    object.deleted_unix_seconds.is_some_and(|deleted| deleted < now.saturating_sub(LEEWAY_SECONDS))
}

fn user(claims: &Claims) -> User {
    let kubernetes = &claims.kubernetes;
    let account = &kubernetes.serviceaccount;
    let name = ServiceAccountName { namespace: &kubernetes.namespace, name: &account.name };
    let mut user = User::new(name.user_name()).with_groups(name.groups());
    user.uid.clone_from(&account.uid);

    let mut add = |key: &str, value: &str| {
        user.extra.insert(key.to_owned(), vec![value.to_owned()]);
    };
    if !claims.jti.is_empty() {
        add(CREDENTIAL_ID_KEY, &format!("JTI={}", claims.jti));
    }
    if let Some(pod) = &kubernetes.pod {
        add(POD_NAME_KEY, &pod.name);
        add(POD_UID_KEY, &pod.uid);
    }
    if let Some(node) = &kubernetes.node {
        add(NODE_NAME_KEY, &node.name);
        if !node.uid.is_empty() {
            add(NODE_UID_KEY, &node.uid);
        }
    }

    user
}
