//! The configuration of a JWT issuer: validation rules and claim mappings.

use expressions::authentication::Expression;

use super::SigningAlgorithm;

/// A trusted JWT issuer. The caller has validated these settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JwtIssuer {
    /// The expected `iss` claim. Tokens of other issuers are skipped.
    pub url: String,
    /// A token must have one of these audiences.
    pub audiences: Vec<String>,
    /// The accepted signing algorithms.
    pub algorithms: Vec<SigningAlgorithm>,
    /// Claims that must be present with exactly these values.
    pub required_claims: Vec<(String, String)>,
    /// Validation rules for the claims.
    pub claim_rules: Vec<Rule>,
    /// The source of the user name.
    pub username: Source,
    /// The source of the groups, which is a string or a list of strings. A token may omit the
    /// claim.
    pub groups: Option<Source>,
    /// The source of the UID. If this is a claim, a token must have it.
    pub uid: Option<Source>,
    /// The user's `extra` attributes: each key with the expression for its values.
    pub extra: Vec<(String, Expression)>,
    /// Validation rules for the mapped user.
    pub user_rules: Vec<Rule>,
}

/// The source of a user attribute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A claim.
    Claim(PrefixedClaim),
    /// A CEL expression, which can read all claims.
    Expression(Expression),
}

impl Source {
    /// A claim whose values get a prefix.
    #[must_use]
    pub fn claim(claim: &str, prefix: &str) -> Self {
        Self::Claim(PrefixedClaim { claim: claim.to_owned(), prefix: prefix.to_owned() })
    }
}

/// A CEL validation rule with its error message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The expression that must be true.
    pub condition: Expression,
    /// The error message; may be empty.
    pub message: String,
}

/// A claim and the prefix for its values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrefixedClaim {
    /// The claim's name.
    pub claim: String,
    /// The prefix; may be empty.
    pub prefix: String,
}

impl PrefixedClaim {
    pub(super) fn prefixed(&self, text: &str) -> String {
        format!("{}{text}", self.prefix)
    }
}
