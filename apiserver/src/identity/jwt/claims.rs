//! Fetches a distributed claim from the endpoint that a token names.

use std::sync::Arc;

use auth::authenticate::jwt::{ClaimSource, IssuerKeys, JwtIssuer, JwtTokens, claimed_issuer};
use serde_json::Value;

use super::refresh::KeyRefresher;
use super::source::{IssuerClient, discovery_url};

/// Fetches the value of an OIDC distributed claim. The endpoint returns it in a JWT, which may come
/// from any issuer but must have one of the audiences of `trusted`.
pub(super) async fn fetch(
    source: &ClaimSource,
    trusted: &JwtIssuer,
    refresher: &KeyRefresher,
    fetcher: &IssuerClient,
    now: i64,
) -> Result<Value, String> {
    let failed = |why| format!("while getting distributed claim {:?}: {why}", source.claim);
    let jwt = fetcher.get(&source.endpoint, &source.access_token).await.map_err(failed)?;
    let jwt = String::from_utf8_lossy(jwt.trim_ascii());

    let url = claimed_issuer(&jwt).ok_or("getting untrusted issuer from endpoint failed")?;
    let is_own = url == trusted.url;
    let keys = if is_own {
        Arc::clone(&refresher.keys)
    } else {
        let keys = IssuerKeys::default();
        let jwks_uri = fetcher.discover(&url, &discovery_url(&url)).await.map_err(failed)?;
        keys.replace(fetcher.keys(&jwks_uri).await.map_err(failed)?);
        Arc::new(keys)
    };

    let tokens = JwtTokens { issuer: JwtIssuer { url, ..trusted.clone() }, keys };
    match tokens.distributed_claim(source, &jwt, now) {
        Err(_) if is_own && refresher.catch_up().await => {
            tokens.distributed_claim(source, &jwt, now)
        }
        result => result,
    }
}
