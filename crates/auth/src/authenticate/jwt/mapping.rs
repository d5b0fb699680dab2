//! Maps verified claims to a user.

use api::quote::go_quote;
use expressions::authentication::{Expression, Seen};

use super::claims::Claims;
use super::issuer::{JwtIssuer, PrefixedClaim, Rule, Source};
use crate::user::{CREDENTIAL_ID_KEY, User};

impl JwtIssuer {
    pub(super) fn user(&self, claims: &Claims) -> Result<User, String> {
        let mut user = User::new(self.name(claims)?);
        user.groups = self.groups(claims)?;
        user.uid = self.uid(claims)?;
        if let Some(token) = claims.text("jti").ok().filter(|token| !token.is_empty()) {
            user.extra.insert(CREDENTIAL_ID_KEY.to_owned(), vec![format!("JTI={token}")]);
        }
        self.add_extra(claims, &mut user)?;

        self.check_required(claims)?;
        if !self.claim_rules.is_empty() {
            check(&self.claim_rules, claims.cel_value()).map_err(|why| {
                format!("oidc: error evaluating claim validation expression: {why}")
            })?;
        }

        if !self.user_rules.is_empty() {
            let cel_value = Seen::user(&user.name, &user.uid, &user.groups, &user.extra);
            check(&self.user_rules, &cel_value).map_err(|why| {
                format!("oidc: error evaluating user info validation rule: {why}")
            })?;
        }

        Ok(user)
    }

    fn name(&self, claims: &Claims) -> Result<String, String> {
        match &self.username {
            Source::Claim(claim) => name_claim(claim, claims),
            Source::Expression(expression) => {
                let name = one_text(expression, claims, "username")?;
                if name.is_empty() {
                    let why = "oidc: empty username via CEL expression is not allowed";
                    return Err(why.to_owned());
                }
                Ok(name)
            }
        }
    }

    fn groups(&self, claims: &Claims) -> Result<Vec<String>, String> {
        match &self.groups {
            None => Ok(Vec::new()),
            Some(Source::Claim(groups)) if claims.has(&groups.claim) => {
                let names = claims.texts(&groups.claim).map_err(|why| {
                    format!("oidc: parse groups claim {}: {why}", go_quote(&groups.claim))
                })?;
                Ok(names.into_iter().map(|name| groups.prefixed(name)).collect())
            }
            Some(Source::Claim(_)) => Ok(Vec::new()),
            Some(Source::Expression(expression)) => {
                let groups = expression.texts(claims.cel_value());
                groups
                    .map_err(|why| format!("oidc: error evaluating group claim expression: {why}"))
            }
        }
    }

    fn uid(&self, claims: &Claims) -> Result<String, String> {
        match &self.uid {
            None => Ok(String::new()),
            Some(Source::Claim(PrefixedClaim { claim, .. })) => {
                let uid = claims.text(claim);
                let uid =
                    uid.map_err(|why| format!("oidc: parse uid claim {}: {why}", go_quote(claim)));
                Ok(uid?.to_owned())
            }
            Some(Source::Expression(expression)) => one_text(expression, claims, "uid"),
        }
    }

    fn add_extra(&self, claims: &Claims, user: &mut User) -> Result<(), String> {
        for (key, expression) in &self.extra {
            let values = expression.texts(claims.cel_value()).map_err(|why| {
                let text = expression.text();
                format!("oidc: error evaluating extra claim expression: {text}: {why}")
            })?;
            if !values.is_empty() {
                user.extra.insert(key.clone(), values);
            }
        }
        Ok(())
    }

    fn check_required(&self, claims: &Claims) -> Result<(), String> {
        for (claim, wanted) in &self.required_claims {
            if !claims.has(claim) {
                return Err(format!("oidc: required claim {claim} not present in ID token"));
            }
            let found = claims.text(claim);
            let found = found.map_err(|why| format!("oidc: parse claim {claim}: {why}"))?;
            if found != wanted {
                return Err(format!(
                    "oidc: required claim {claim} value does not match. Got = {found}, want = \
                     {wanted}"
                ));
            }
        }
        Ok(())
    }
}

/// The user name from a claim. An email address that is marked as unverified is rejected.
fn name_claim(username: &PrefixedClaim, claims: &Claims) -> Result<String, String> {
    let name = claims.text(&username.claim).map_err(|why| {
        format!("oidc: parse username claims {}: {why}", go_quote(&username.claim))
    })?;
    if username.claim == "email" && claims.has("email_verified") {
        let verified = claims.boolean("email_verified");
        if !verified.map_err(|why| format!("oidc: parse 'email_verified' claim: {why}"))? {
            return Err("oidc: email not verified".to_owned());
        }
    }
    Ok(username.prefixed(name))
}

fn one_text(expression: &Expression, claims: &Claims, what: &str) -> Result<String, String> {
    let text = expression.one_text(claims.cel_value(), what);
    text.map_err(|why| format!("oidc: error evaluating {what} claim expression: {why}"))
}

fn check(rules: &[Rule], cel_value: &Seen) -> Result<(), String> {
    for Rule { condition, message } in rules {
        if !condition.holds(cel_value)? {
            let text = condition.text();
            return Err(format!("validation expression '{text}' failed: {message}"));
        }
    }
    Ok(())
}
