//! Tokens that others issue: OpenID Connect and its like.
//!
//! [`JwtIssuer`] says whom to trust and how claims become a user, [`IssuerKeys`] holds the issuer's
//! keys as somebody else fetched them last, and [`ExternalTokens`] tells users by tokens.

mod algorithm;
mod claims;
mod distributed;
mod issuer;
mod keys;
mod mapping;
#[cfg(test)]
mod tests;
mod verify;

pub use algorithm::{SigningAlgorithm, UnknownAlgorithm};
pub use distributed::ClaimSource;
pub use issuer::{JwtIssuer, PrefixedClaim, Rule, Source};
pub use keys::{IssuerKeys, KeySet, KeySetError};
pub use verify::{ExternalTokens, JwtTokens, claimed_issuer};
