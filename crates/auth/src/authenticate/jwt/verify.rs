//! Authenticates JWTs of external issuers.

use std::sync::Arc;

use api::quote::go_quote;
use arc_swap::ArcSwap;
use serde_json::Value;

use super::claims::Claims;
use super::distributed::{ClaimSource, FetchedClaims};
use super::{IssuerKeys, JwtIssuer, Source};
use crate::authenticate::jws::{Header, decode_unverified};
use crate::authenticate::token::{TokenAuthenticator, TokenUser, implicit_audiences, quote_list};

/// The clock skew allowed for the `nbf` claim.
const NOT_BEFORE_LEEWAY_SECONDS: i64 = 60;

/// The unverified `iss` claim of a token.
#[must_use]
pub fn claimed_issuer(token: &str) -> Option<String> {
    let (_, claims) = decode_unverified::<Claims>(token)?;
    claims.text("iss").ok().map(str::to_owned)
}

/// Verifies the tokens of one issuer.
#[derive(Debug, Clone)]
pub struct JwtTokens {
    /// The issuer's configuration.
    pub issuer: JwtIssuer,
    /// The issuer's keys.
    pub keys: Arc<IssuerKeys>,
}

impl JwtTokens {
    /// The value of a distributed claim in the JWT that its endpoint returned.
    ///
    /// # Errors
    ///
    /// A message, if the JWT is not a valid token of this issuer or lacks the claim.
    pub fn distributed_claim(
        &self,
        source: &ClaimSource,
        jwt: &str,
        now_unix_seconds: i64,
    ) -> Result<Value, String> {
        let own = decode_unverified::<Claims>(jwt);
        let own = own.filter(|(_, claims)| claims.text("iss") == Ok(&self.issuer.url));
        let (header, claims) = own.ok_or("verify distributed claim token: oidc: malformed jwt")?;
        self.verify(&header, &claims, jwt, now_unix_seconds)
            .map_err(|why| format!("verify distributed claim token: {why}"))?;
        claims.get(&source.claim).cloned().ok_or_else(|| {
            format!(
                "jwt returned by distributed claim endpoint {} did not contain claim: {}",
                go_quote(&source.endpoint),
                source.claim
            )
        })
    }

    /// Checks a token's time claims, algorithm, signature and audience.
    fn verify(
        &self,
        header: &Header,
        claims: &Claims,
        token: &str,
        now: i64,
    ) -> Result<(), String> {
        check_times(claims, now)?;
        self.check_algorithm(&header.alg)?;
        self.check_signature(header, token)?;

        let own = claims.texts("aud").unwrap_or_default();
        let audiences = &self.issuer.audiences;
        if !audiences.iter().any(|audience| own.contains(&audience.as_str())) {
            let mut sorted = audiences.clone();
            sorted.sort_unstable();
            let own: Vec<String> = own.into_iter().map(str::to_owned).collect();
            return Err(format!(
                "oidc: expected audience in {} got {}",
                quote_list(&sorted),
                quote_list(&own)
            ));
        }
        Ok(())
    }

    fn check_algorithm(&self, name: &str) -> Result<(), String> {
        let allowed = self.issuer.algorithms.iter().map(|algorithm| algorithm.name());
        if allowed.clone().any(|allowed| allowed == name) {
            return Ok(());
        }
        Err(format!(
            "oidc: id token signed with unsupported algorithm, expected {} got {}",
            quote_list(&allowed.map(str::to_owned).collect::<Vec<_>>()),
            go_quote(name)
        ))
    }

    fn check_signature(&self, header: &Header, token: &str) -> Result<(), String> {
        self.keys.current().ok_or("oidc: authenticator not initialized")?.verify(token, header)
    }

    /// Returns where to fetch the user's groups, if they are a distributed claim.
    fn groups_source(&self, claims: &Claims) -> Result<Option<ClaimSource>, String> {
        match &self.issuer.groups {
            Some(Source::Claim(groups)) => ClaimSource::of(claims, &groups.claim),
            Some(Source::Expression(_)) | None => Ok(None),
        }
    }
}

/// Checks `exp` and `nbf` against `now`. The `iat` claim only has to be well formed.
fn check_times(claims: &Claims, now: i64) -> Result<(), String> {
    claims.seconds("iat")?;
    match claims.seconds("exp")? {
        Some(expires) if now <= expires => {}
        Some(expires) => {
            return Err(format!("oidc: token is expired (Token Expiry: {expires})"));
        }
        None => return Err("oidc: token is expired (Token Expiry: none)".to_owned()),
    }
    match claims.seconds("nbf")? {
        Some(not_before) if now.saturating_add(NOT_BEFORE_LEEWAY_SECONDS) < not_before => {
            Err(format!("oidc: current time {now} before the nbf (not before) time: {not_before}"))
        }
        _ => Ok(()),
    }
}

/// Authenticates tokens of all currently trusted issuers. Clones share the issuers.
#[derive(Debug, Clone, Default)]
pub struct ExternalTokens {
    current: Arc<ArcSwap<Vec<JwtTokens>>>,
    fetched: Arc<FetchedClaims>,
    api_audiences: Vec<String>,
}

impl ExternalTokens {
    /// Starts without issuers. `api_audiences` are the implicit audiences of the tokens.
    #[must_use]
    pub fn new(api_audiences: Vec<String>) -> Self {
        Self { api_audiences, ..Self::default() }
    }

    /// Replaces the trusted issuers.
    pub fn replace(&self, issuers: Vec<JwtTokens>) {
        self.current.store(Arc::new(issuers));
    }

    /// Returns the URL of the token's issuer if the token uses an accepted algorithm, but none of
    /// that issuer's known keys signed it. The issuer may have rotated its keys, so the caller
    /// should fetch them again.
    #[must_use]
    pub fn issuer_to_ask(&self, token: &str) -> Option<String> {
        let (header, claims) = decode_unverified(token)?;
        let issuers = self.current.load();
        let issuer = issuer_of(&issuers, &claims)?;
        issuer.check_algorithm(&header.alg).ok()?;
        issuer.check_signature(&header, token).is_err().then(|| issuer.issuer.url.clone())
    }

    /// Returns where to fetch the token's distributed claim, unless a recent fetch succeeded. The
    /// token is verified first, so that a forged token cannot make the server call a URL.
    #[must_use]
    pub fn claim_to_fetch(&self, token: &str, now_unix_seconds: i64) -> Option<ClaimSource> {
        let (header, claims) = decode_unverified(token)?;
        let issuers = self.current.load();
        let issuer = issuer_of(&issuers, &claims)?;
        let source = issuer.groups_source(&claims).ok()??;
        issuer.verify(&header, &claims, token, now_unix_seconds).ok()?;
        (!matches!(self.fetched.get(token, now_unix_seconds), Some(Ok(_)))).then_some(source)
    }

    /// Stores the result of fetching a token's distributed claim.
    pub fn supply_claim(&self, token: &str, value: Result<Value, String>, now_unix_seconds: i64) {
        self.fetched.put(token, value, now_unix_seconds);
    }
}

fn issuer_of<'i>(issuers: &'i [JwtTokens], claims: &Claims) -> Option<&'i JwtTokens> {
    issuers.iter().find(|known| claims.text("iss") == Ok(&known.issuer.url))
}

impl TokenAuthenticator for ExternalTokens {
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Option<TokenUser>, String> {
        let Some((header, mut claims)) = decode_unverified(token) else { return Ok(None) };
        let issuers = self.current.load();
        let Some(issuer) = issuer_of(&issuers, &claims) else { return Ok(None) };
        let Some(audiences) = implicit_audiences(&self.api_audiences, audiences) else {
            return Ok(None);
        };

        issuer
            .verify(&header, &claims, token, now_unix_seconds)
            .map_err(|why| format!("oidc: verify token: {why}"))?;

        let not_expanded = |why| format!("oidc: could not expand distributed claims: {why}");
        if let Some(source) = issuer.groups_source(&claims).map_err(not_expanded)? {
            let value = self.fetched.get(token, now_unix_seconds);
            let value = value.unwrap_or_else(|| Err("they were not fetched".to_owned()));
            claims.insert(source.claim, value.map_err(not_expanded)?);
        }

        Ok(Some(TokenUser { user: issuer.issuer.user(&claims)?, audiences }))
    }
}
