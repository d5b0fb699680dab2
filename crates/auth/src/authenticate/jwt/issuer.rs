//! Whom to trust, and how claims become a user.

use expressions::authentication::Expression;

use super::SigningAlgorithm;

/// An issuer of tokens. What is in here was validated by whoever read it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JwtIssuer {
    /// What the claim `iss` says; tokens with another are not looked at.
    pub url: String,
    /// A token must be meant for one of these.
    pub audiences: Vec<String>,
    /// How tokens may be signed.
    pub algorithms: Vec<SigningAlgorithm>,
    /// Claims that must be there with exactly this text.
    pub required_claims: Vec<(String, String)>,
    /// What must hold for the claims.
    pub claim_rules: Vec<Rule>,
    /// The user's name.
    pub username: Source,
    /// The user's groups: a text or a list of texts. A claim may be missing.
    pub groups: Option<Source>,
    /// The user's uid, which must not be missing.
    pub uid: Option<Source>,
    /// The user's extras, by their keys.
    pub extra: Vec<(String, Expression)>,
    /// What must hold for the user.
    pub user_rules: Vec<Rule>,
}

/// Where something about a user comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A claim.
    Claim(PrefixedClaim),
    /// An expression over all claims.
    Expression(Expression),
}

impl Source {
    /// A claim and what comes in front of its texts.
    #[must_use]
    pub fn claim(claim: &str, prefix: &str) -> Self {
        Self::Claim(PrefixedClaim { claim: claim.to_owned(), prefix: prefix.to_owned() })
    }
}

/// What must hold, and what to say if it does not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// What must hold.
    pub condition: Expression,
    /// What to say; may be empty.
    pub message: String,
}

/// A claim, and what is put in front of its texts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrefixedClaim {
    /// The claim's name.
    pub claim: String,
    /// What comes in front; may be empty.
    pub prefix: String,
}

impl PrefixedClaim {
    pub(super) fn prefixed(&self, text: &str) -> String {
        format!("{}{text}", self.prefix)
    }
}
