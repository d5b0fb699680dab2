//! The tokens that kube-controller-manager writes into Secrets. They never expire, and last as long
//! as their Secret and their ServiceAccount.

use std::sync::Arc;

use serde::Deserialize;

use super::keys::PublicKey;
use super::verify::{ObjectKind, ObjectLookup, verify_signature};
use crate::authenticate::jws::unverified;
use crate::authenticate::token::{TokenAuthenticator, TokenUser, implicit_audiences, quote_list};
use crate::user::{ServiceAccountName, User};

const ISSUER: &str = "kubernetes/serviceaccount";

/// A Secret of a service account token.
pub struct TokenSecret {
    /// Its `data.token`.
    pub token: Vec<u8>,
    /// Whether it is being deleted, or has the label `kubernetes.io/legacy-token-invalid-since`.
    pub is_revoked: bool,
}

/// Finds the Secrets of tokens, and their accounts.
pub trait TokenSecrets: ObjectLookup {
    /// The Secret, if it exists now.
    fn token_secret(&self, namespace: &str, name: &str) -> Option<TokenSecret>;
}

/// Tells service accounts by the tokens of their Secrets.
pub struct LegacyTokens {
    /// Keys of `--service-account-key-file`.
    pub keys: Vec<PublicKey>,
    /// `--api-audiences`, for which these tokens count as meant.
    pub api_audiences: Vec<String>,
    /// `None` with `--service-account-lookup=false`.
    pub objects: Option<Arc<dyn TokenSecrets>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Claims {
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

impl TokenAuthenticator for LegacyTokens {
    fn authenticate_token(
        &self,
        token: &str,
        asked: &[String],
        _: i64,
    ) -> Result<Option<TokenUser>, String> {
        if unverified(token).is_none_or(|(_, Claims { iss, .. })| iss != ISSUER) {
            return Ok(None);
        }
        let claims: Claims = verify_signature(&self.keys, token)?;
        let Some(audiences) = implicit_audiences(&self.api_audiences, asked) else {
            let (own, asked) = (quote_list(&self.api_audiences), quote_list(asked));
            return Err(format!(
                "token audiences {own} is invalid for the target audiences {asked}"
            ));
        };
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
