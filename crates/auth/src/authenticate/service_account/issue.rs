//! Issuing tokens, for `TokenRequest`s.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use serde_json::json;

use super::claims::{Audiences, Claims, ObjectRef, PrivateClaims};
use super::keys::SigningKey;
use crate::user::ServiceAccountName;

/// The error for a token that could not be signed.
#[derive(Debug, thiserror::Error)]
#[error("the token could not be signed: {0}")]
pub struct IssueError(#[from] jsonwebtoken::errors::Error);

/// Signs service account tokens for one issuer.
#[derive(Debug, Clone)]
pub struct TokenIssuer {
    /// The first `--service-account-issuer`.
    pub issuer: String,
    /// The key of `--service-account-signing-key-file`, or a generated one.
    pub key: SigningKey,
}

/// The contents of a token to issue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenSpec {
    /// The service account's namespace.
    pub namespace: String,
    /// The service account.
    pub account: ObjectRef,
    /// The object that the token is bound to. Deleting it invalidates the token.
    pub bound: Option<BoundObject>,
    /// The token's audiences; never empty.
    pub audiences: Vec<String>,
    /// How long the token is valid.
    pub lifetime_seconds: i64,
    /// The seconds from now by which the client should have replaced the token (`warnafter`).
    pub warn_after_seconds: Option<i64>,
}

/// The object that a token is bound to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BoundObject {
    /// A pod in the service account's namespace.
    Pod {
        /// The pod.
        pod: ObjectRef,
        /// The pod's node; `None` until the pod is scheduled.
        node: Option<ObjectRef>,
    },
    /// A Secret in the service account's namespace.
    Secret(ObjectRef),
    /// A node.
    Node(ObjectRef),
}

impl TokenIssuer {
    /// Signs a token that is valid from `now_unix_seconds`. `id` is a fresh UUID.
    ///
    /// # Errors
    /// [`IssueError`] if signing fails.
    pub fn issue(
        &self,
        spec: &TokenSpec,
        id: &str,
        now_unix_seconds: i64,
    ) -> Result<String, IssueError> {
        self.sign(&self.claims(spec, id, now_unix_seconds))
    }

    pub(super) fn sign(&self, claims: &impl Serialize) -> Result<String, IssueError> {
        let public = self.key.public();
        let header = json!({ "alg": public.signing_algorithm().name(), "kid": public.id() });
        let message = format!("{}.{}", encode(&header)?, encode(claims)?);
        let signature = self.key.signer.sign(message.as_bytes())?;
        Ok(format!("{message}.{signature}"))
    }

    fn claims(&self, spec: &TokenSpec, id: &str, now: i64) -> Claims {
        let name = ServiceAccountName { namespace: &spec.namespace, name: &spec.account.name };
        let mut kubernetes = PrivateClaims {
            namespace: spec.namespace.clone(),
            serviceaccount: spec.account.clone(),
            warnafter: spec.warn_after_seconds.map(|seconds| now.saturating_add(seconds)),
            ..PrivateClaims::default()
        };

        match spec.bound.clone() {
            Some(BoundObject::Pod { pod, node }) => {
                kubernetes.pod = Some(pod);
                kubernetes.node = node;
            }
            Some(BoundObject::Secret(secret)) => kubernetes.secret = Some(secret),
            Some(BoundObject::Node(node)) => kubernetes.node = Some(node),
            None => {}
        }

        Claims {
            aud: Audiences(spec.audiences.clone()),
            exp: Some(now.saturating_add(spec.lifetime_seconds)),
            iat: Some(now),
            iss: self.issuer.clone(),
            jti: id.to_owned(),
            kubernetes,
            nbf: Some(now),
            sub: name.user_name(),
        }
    }
}

/// Encodes the header or payload of a JWT.
fn encode(part: &impl Serialize) -> Result<String, jsonwebtoken::errors::Error> {
    Ok(URL_SAFE_NO_PAD.encode(serde_json::to_vec(part)?))
}
