//! Legacy service account tokens, which kube-controller-manager writes into Secrets. They have no
//! expiry time. A token is revoked by deleting its Secret or its ServiceAccount, or by marking the
//! Secret as invalid, unless `--service-account-lookup` is off.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::claims::Audiences;
use super::issue::{IssueError, TokenIssuer};
use super::keys::PublicKey;
use super::verify::{ObjectKind, ObjectLookup, shared_audiences, verify_signature};
use crate::authenticate::jws::decode_unverified;
use crate::authenticate::token::{TokenAuthenticator, TokenUser};
use crate::user::{ServiceAccountName, User};

const ISSUER: &str = "kubernetes/serviceaccount";

/// kube-controller-manager sets this label on the Secret of a token that has long been unused.
pub const INVALID_SINCE: &str = "kubernetes.io/legacy-token-invalid-since";

/// The Secret and the service account that a legacy token names in its claims.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretClaims {
    /// The namespace of the Secret and the service account.
    pub namespace: String,
    /// The Secret's name.
    pub secret: String,
    /// The service account's name.
    pub account: String,
}

impl SecretClaims {
    /// Reads a token's claims without verifying it; `None` if it is not a legacy token.
    #[must_use]
    pub fn of(token: &str) -> Option<Self> {
        let (_, Claims { iss, namespace, secret, name, .. }) = decode_unverified(token)?;
        (iss == ISSUER).then_some(Self { namespace, secret, account: name })
    }
}

/// The Secret that holds a legacy token.
pub struct TokenSecret {
    /// The Secret's `data.token`.
    pub token: Vec<u8>,
    /// Whether the Secret is being deleted, or its token is revoked for another reason.
    pub is_revoked: bool,
}

/// Looks up the Secrets and service accounts of legacy tokens.
pub trait TokenSecrets: ObjectLookup {
    /// Returns the Secret, if it exists.
    fn token_secret(&self, namespace: &str, name: &str) -> Option<TokenSecret>;

    /// Whether the Secret has the label [`INVALID_SINCE`] with a non-empty value.
    fn is_marked_invalid(&self, _namespace: &str, _name: &str) -> bool {
        false
    }

    /// Records a use of the Secret's token. This is also called for a token that is then rejected
    /// because its Secret is marked invalid.
    fn note_use(&self, _namespace: &str, _name: &str, _now_unix_seconds: i64) {}
}

/// Authenticates legacy, Secret-based service account tokens.
pub struct LegacyTokens {
    /// The keys that verify tokens, such as those of `--service-account-key-file`.
    pub keys: Vec<PublicKey>,
    /// `--api-audiences`, the implicit audiences of these tokens.
    pub api_audiences: Vec<String>,
    /// Looks up a token's Secret and service account; `None` with `--service-account-lookup=false`.
    pub objects: Option<Arc<dyn TokenSecrets>>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Claims {
    #[serde(skip_serializing)]
    aud: Audiences,
    iss: String,
    sub: String,
    #[serde(rename = "kubernetes.io/serviceaccount/namespace")]
    namespace: String,
    #[serde(rename = "kubernetes.io/serviceaccount/secret.name")]
    secret: String,
    #[serde(rename = "kubernetes.io/serviceaccount/service-account.name")]
    name: String,
    #[serde(rename = "kubernetes.io/serviceaccount/service-account.uid")]
    uid: String,
}

/// Signs a legacy token for the Secret named `secret`. `uid` is the service account's UID.
pub fn issue_secret_token(
    issuer: &TokenIssuer,
    account: ServiceAccountName<'_>,
    uid: &str,
    secret: &str,
) -> Result<String, IssueError> {
    issuer.sign(&Claims {
        aud: Audiences::default(),
        iss: ISSUER.to_owned(),
        sub: account.user_name(),
        namespace: account.namespace.to_owned(),
        secret: secret.to_owned(),
        name: account.name.to_owned(),
        uid: uid.to_owned(),
    })
}

impl TokenAuthenticator for LegacyTokens {
    fn authenticate_token(
        &self,
        token: &str,
        asked: &[String],
        now_unix_seconds: i64,
    ) -> Result<Option<TokenUser>, String> {
        if SecretClaims::of(token).is_none() {
            return Ok(None);
        }

        let claims: Claims = verify_signature(&self.keys, token)?;
        let audiences = shared_audiences(&claims.aud, &self.api_audiences, asked)?;

        let Claims { sub, namespace, secret, name, uid, .. } = &claims;
        let required = [
            ("sub", sub),
            ("namespace", namespace),
            ("secretName", secret),
            ("serviceAccountName", name),
            ("serviceAccountUID", uid),
        ];
        if let Some((claim, _)) = required.iter().find(|(_, value)| value.is_empty()) {
            return Err(format!("{claim} claim is missing"));
        }

        let account = ServiceAccountName { namespace, name };
        if ServiceAccountName::from_user_name(sub) != Some(account) {
            return Err("sub claim is invalid".to_owned());
        }

        if let Some(objects) = &self.objects {
            look_up(&**objects, &claims, token)?;
            objects.note_use(namespace, secret, now_unix_seconds);
            if objects.is_marked_invalid(namespace, secret) {
                return Err(format!(
                    "the token in secret {namespace}/{secret} for service account {namespace}/{name} \
                     has been marked invalid. Use tokens from the TokenRequest API or manually created \
                     secret-based tokens, or remove the '{INVALID_SINCE}' label from the secret to \
                     temporarily allow use of this token"
                ));
            }
        }

        let user = User { uid: claims.uid.clone(), ..User::new(sub).with_groups(account.groups()) };
        Ok(Some(TokenUser { user, audiences }))
    }
}

fn look_up(objects: &dyn TokenSecrets, claims: &Claims, token: &str) -> Result<(), String> {
    let Claims { namespace, secret, name, uid, .. } = claims;
    let secret = objects.token_secret(namespace, secret).filter(|secret| !secret.is_revoked);
    let secret = secret.ok_or("Token has been invalidated")?;
    aws_lc_rs::constant_time::verify_slices_are_equal(&secret.token, token.as_bytes())
        .map_err(|_| "Token does not match server's copy")?;
    match objects.find(ObjectKind::ServiceAccount, namespace, name) {
        None => Err(format!("serviceaccounts {name:?} not found")),
        Some(found) if found.deleted_unix_seconds.is_some() => {
            Err(format!("ServiceAccount {namespace}/{name} has been deleted"))
        }
        Some(found) if found.uid != *uid => {
            Err(format!("ServiceAccount UID ({}) does not match claim ({uid})", found.uid))
        }
        Some(_) => Ok(()),
    }
}
