//! Distributed claims (OpenID Connect Core 1.0, 5.6.2): instead of the user's groups, a token has a
//! URL from which they can be fetched.
//!
//! The caller fetches the URL and supplies the result. Authentication only reads that result.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::claims::Claims;
use crate::authenticate::recent::RecentValues;

/// The endpoint from which a distributed claim is fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimSource {
    /// The claim's name.
    pub claim: String,
    /// The URL, which responds with a JWT that contains the claim.
    pub endpoint: String,
    /// The bearer token for that URL; may be empty.
    pub access_token: String,
}

impl ClaimSource {
    /// Returns where to fetch `claim`, or `None` if the token contains the claim itself or names no
    /// endpoint for it.
    pub(super) fn of(claims: &Claims, claim: &str) -> Result<Option<Self>, String> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Endpoint {
            endpoint: String,
            access_token: String,
        }

        let Some(names) = claims.get("_claim_names").filter(|_| !claims.has(claim)) else {
            return Ok(None);
        };

        let names = Option::<BTreeMap<String, String>>::deserialize(names)
            .map_err(|why| format!("oidc: error parsing distributed claim names: {why}"))?;
        let sources = claims.get("_claim_sources").ok_or("oidc: no claim sources")?;
        let sources = Option::<BTreeMap<String, Endpoint>>::deserialize(sources)
            .map_err(|why| format!("oidc: could not parse claim sources: {why}"))?;

        let Some(name) = names.unwrap_or_default().remove(claim) else { return Ok(None) };
        let source = sources.unwrap_or_default().remove(&name);
        let Endpoint { endpoint, access_token } = source.ok_or("oidc: source does not exist")?;
        // A source without an endpoint is an aggregated claim, which Kubernetes ignores.
        Ok((!endpoint.is_empty()).then(|| Self { claim: claim.to_owned(), endpoint, access_token }))
    }
}

/// The recently fetched distributed claims and fetch errors, keyed by the hash of the token.
#[derive(Debug, Default)]
pub(super) struct FetchedClaims(RecentValues<Result<Value, String>>);

impl FetchedClaims {
    pub(super) fn get(&self, token: &str, now: i64) -> Option<Result<Value, String>> {
        self.0.get(&Sha256::digest(token).into(), now)
    }

    pub(super) fn put(&self, token: &str, value: Result<Value, String>, now: i64) {
        self.0.put(Sha256::digest(token).into(), value, now);
    }
}
