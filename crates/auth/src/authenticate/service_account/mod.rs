//! Service account tokens: issuing, verification and the OpenID discovery documents.

mod claims;
mod discovery;
mod issue;
mod keys;
pub(crate) mod legacy;
pub(crate) mod remarks;
mod signer;
#[cfg(test)]
mod tests;
mod verify;

pub use claims::ObjectRef;
pub use discovery::{JsonWebKey, JsonWebKeySet, OpenIdConfiguration};
pub use issue::{BoundObject, IssueError, TokenIssuer, TokenSpec};
pub use keys::{KeyError, PublicKey, SigningKey, public_keys};
pub use legacy::issue_secret_token;
pub use legacy::{INVALID_SINCE, LegacyTokens, SecretClaims, TokenSecret, TokenSecrets};
pub use remarks::TokenRemarks;
pub use verify::{LiveObject, ObjectKind, ObjectLookup, ServiceAccountTokens};
