//! Telling users by tokens of others.

use std::sync::Arc;

use arc_swap::ArcSwap;
use serde_json::Value;
use validation::text::go_quote;

use super::claims::Claims;
use super::distributed::{ClaimSource, Fetched};
use super::{IssuerKeys, JwtIssuer, Source};
use crate::authenticate::jws::{Header, unverified};
use crate::authenticate::token::{TokenAuthenticator, TokenUser, implicit_audiences, quote_list};

/// How much earlier than its time a token may come.
const NOT_BEFORE_LEEWAY_SECONDS: i64 = 60;

/// The issuer that a token names, which nobody has verified.
#[must_use]
pub fn claimed_issuer(token: &str) -> Option<String> {
    let (_, claims) = unverified::<Claims>(token)?;
    claims.text("iss").ok().map(str::to_owned)
}

/// The tokens of one issuer.
#[derive(Debug, Clone)]
pub struct JwtTokens {
    /// Who issues them.
    pub issuer: JwtIssuer,
    /// Their keys.
    pub keys: Arc<IssuerKeys>,
}

impl JwtTokens {
    /// The value of a distributed claim in the JWT that its endpoint returned.
    ///
    /// # Errors
    ///
    /// Why that is no valid token of this issuer with that claim.
    pub fn distributed_claim(
        &self,
        source: &ClaimSource,
        jwt: &str,
        now_unix_seconds: i64,
    ) -> Result<Value, String> {
        let own = unverified::<Claims>(jwt);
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

    /// Checks times, signature and audience.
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

    /// Where the groups are, if the token leaves them to an endpoint.
    fn groups_source(&self, claims: &Claims) -> Result<Option<ClaimSource>, String> {
        match &self.issuer.groups {
            Some(Source::Claim(groups)) => ClaimSource::of(claims, &groups.claim),
            Some(Source::Expression(_)) | None => Ok(None),
        }
    }
}

/// Times are checked here, by the caller's clock.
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

/// The tokens of all issuers that are trusted now. Clones see the same issuers.
#[derive(Debug, Clone, Default)]
pub struct ExternalTokens {
    current: Arc<ArcSwap<Vec<JwtTokens>>>,
    fetched: Arc<Fetched>,
    api_audiences: Vec<String>,
}

impl ExternalTokens {
    /// Trusts nobody yet; tokens count as meant for these audiences.
    #[must_use]
    pub fn new(api_audiences: Vec<String>) -> Self {
        Self { api_audiences, ..Self::default() }
    }

    /// Trusts these issuers from now on, and no others.
    pub fn replace(&self, issuers: Vec<JwtTokens>) {
        self.current.store(Arc::new(issuers));
    }

    /// The issuer of a token that none of its known keys signed, so that they may have changed.
    #[must_use]
    pub fn issuer_to_ask(&self, token: &str) -> Option<String> {
        let (header, claims) = unverified(token)?;
        let issuers = self.current.load();
        let issuer = issuer_of(&issuers, &claims)?;
        issuer.check_algorithm(&header.alg).ok()?;
        issuer.check_signature(&header, token).is_err().then(|| issuer.issuer.url.clone())
    }

    /// The distributed claim that a valid token still lacks. A forged token names none, so it
    /// cannot make the server call a URL.
    #[must_use]
    pub fn claim_to_fetch(&self, token: &str, now_unix_seconds: i64) -> Option<ClaimSource> {
        let (header, claims) = unverified(token)?;
        let issuers = self.current.load();
        let issuer = issuer_of(&issuers, &claims)?;
        let source = issuer.groups_source(&claims).ok()??;
        issuer.verify(&header, &claims, token, now_unix_seconds).ok()?;
        (!matches!(self.fetched.get(token, now_unix_seconds), Some(Ok(_)))).then_some(source)
    }

    /// Hands over what came of fetching a token's distributed claim.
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
        let Some((header, mut claims)) = unverified(token) else { return Ok(None) };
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
