//! Validates an `AuthenticationConfiguration`, with kube-apiserver's messages and error order.

use std::collections::{BTreeMap, BTreeSet};

use expressions::authentication::{Expression, Subject};
use expressions::own_limit::is_compile_limit;
use https::restriction::is_certificate_restriction;
use validation::field::{Detail, Error, ErrorList, Path, Shown};
use validation::format::{Unit, dns_subdomain};

use super::compile::{CompileResult, ExpressionCache};
use super::types::{
    AuthenticationConfiguration, ClaimMappings, ClaimValidationRule, ExtraMapping, Issuer,
    JwtAuthenticator, PrefixedClaimOrExpression, UserValidationRule,
};
use super::{ConfigLoadReason, url};
use crate::identity::pki::{Certificate, certificates};

const ISSUERS_MAX: usize = 64;
const EMAIL_VERIFIED: &str = "email_verified";
const MATCH_ANY: &str = "MatchAny";
const BOTH: &str = "claim and expression can't both be set";
const EMAIL_UNVERIFIED: &str = "claims.email_verified must be used in \
    claimMappings.username.expression or claimMappings.extra[*].valueExpression or \
    claimValidationRules[*].expression when claims.email is used in claimMappings.username.expression";
/// The characters allowed after the domain in an extra mapping's key, besides letters and digits.
const PATH_CHARACTERS: &str = "/-._~%!$&'()*+,;=:";

/// Validates a configuration. `disallowed` lists the service account issuers, which it must not
/// use. During a reload, errors caused only by this server's limitations do not fail validation.
/// They are returned separately, keyed by the issuer's index.
pub(super) fn validate(
    configuration: &AuthenticationConfiguration,
    disallowed: &[String],
    expressions: &ExpressionCache,
    occasion: ConfigLoadReason,
) -> (ErrorList, BTreeMap<usize, String>) {
    let errors = ErrorList::default();
    let restrictions = ErrorList::default();
    let mut rules = JwtConfigValidator { errors, restrictions, occasion, disallowed, expressions };
    let mut unsupported = BTreeMap::new();

    let root = Path::new("jwt");
    if configuration.jwt.len() > ISSUERS_MAX {
        rules.errors.push(Error::too_many(&root, configuration.jwt.len(), ISSUERS_MAX));
        return (rules.errors, unsupported);
    }

    let mut urls = BTreeSet::new();
    let mut discovery_urls = BTreeSet::new();
    for (index, authenticator) in configuration.jwt.iter().enumerate() {
        let path = root.index(index);
        rules.validate_authenticator(authenticator, &path);
        if let Some(why) = std::mem::take(&mut rules.restrictions).aggregate() {
            unsupported.insert(index, why);
        }

        let Issuer { url, discovery_url, .. } = &authenticator.issuer;
        let path = path.child("issuer");
        rules.check_unique(&mut urls, url, &path.child("url"));
        if !discovery_url.is_empty() {
            rules.check_unique(&mut discovery_urls, discovery_url, &path.child("discoveryURL"));
        }
    }

    if let Some(anonymous) = &configuration.anonymous
        && !anonymous.enabled
        && !anonymous.conditions.is_empty()
    {
        rules.errors.push(Error::invalid(
            &Path::new("anonymous").child("conditions"),
            Shown::json(&anonymous.conditions),
            "enabled should be set to true when conditions are defined",
        ));
    }
    (rules.errors, unsupported)
}

struct JwtConfigValidator<'a> {
    errors: ErrorList,
    /// The current issuer's errors that are caused only by this server's limitations.
    /// kube-apiserver would not report them.
    restrictions: ErrorList,
    occasion: ConfigLoadReason,
    disallowed: &'a [String],
    expressions: &'a ExpressionCache,
}

impl JwtConfigValidator<'_> {
    fn report_invalid(&mut self, path: &Path, value: &str, detail: impl Into<Detail>) {
        self.errors.push(Error::invalid(path, value, detail));
    }

    /// Records an error. `is_restriction` means that kube-apiserver would accept the value. During
    /// a reload, such an error only disables the current issuer.
    fn record_error(&mut self, error: Error, is_restriction: bool) {
        match self.occasion {
            ConfigLoadReason::Reload { .. } if is_restriction => self.restrictions.push(error),
            _ => self.errors.push(error),
        }
    }

    fn report_required(&mut self, path: &Path, detail: impl Into<Detail>) {
        self.errors.push(Error::required(path, detail));
    }

    /// Returns whether `value` is new, and reports a duplicate otherwise.
    fn check_unique<'v>(
        &mut self,
        seen: &mut BTreeSet<&'v str>,
        value: &'v str,
        path: &Path,
    ) -> bool {
        let first = seen.insert(value);
        if !first {
            self.errors.push(Error::duplicate(path, value));
        }
        first
    }

    fn validate_authenticator(&mut self, authenticator: &JwtAuthenticator, path: &Path) {
        self.validate_issuer(&authenticator.issuer, &path.child("issuer"));
        let rules = path.child("claimValidationRules");
        let verifies = self.validate_claim_rules(&authenticator.claim_validation_rules, &rules);
        self.validate_mappings(
            &authenticator.claim_mappings,
            verifies,
            &path.child("claimMappings"),
        );
        let rules = path.child("userValidationRules");
        self.validate_user_rules(&authenticator.user_validation_rules, &rules);
    }

    fn validate_issuer(&mut self, issuer: &Issuer, path: &Path) {
        let url = path.child("url");
        if issuer.url.is_empty() {
            self.report_required(&url, "");
        } else {
            if self.disallowed.contains(&issuer.url) {
                let mut names = self.disallowed.to_vec();
                names.sort_unstable();
                let names = names.join(" ");
                let detail = format!("URL must not overlap with disallowed issuers: [{names}]");
                self.report_invalid(&url, &issuer.url, detail);
            }
            self.validate_url(&issuer.url, &url);
        }

        self.validate_discovery_url(issuer, &path.child("discoveryURL"));
        self.validate_audiences(issuer, path);

        let authority = &issuer.certificate_authority;
        if !authority.is_empty() && !holds_certificates(authority) {
            let all = certificates(authority);
            let is_restriction = !all.is_empty()
                && all
                    .iter()
                    .all(|der| Certificate::parse(der).is_ok() || is_certificate_restriction(der));
            let at = path.child("certificateAuthority");
            self.record_error(Error::invalid(&at, "<omitted>", NO_CERTIFICATES), is_restriction);
        }

        if !issuer.egress_selector_type.is_empty() {
            let detail = "egress selectors are not supported by this server";
            let at = path.child("egressSelectorType");
            let kind = issuer.egress_selector_type.as_str();
            let is_restriction = matches!(kind, "controlplane" | "cluster")
                && matches!(self.occasion, ConfigLoadReason::Reload { has_egress: true });
            self.record_error(Error::invalid(&at, kind, detail), is_restriction);
        }
    }

    fn validate_url(&mut self, url: &str, path: &Path) {
        for problem in url::validation_errors(url) {
            self.report_invalid(path, url, problem);
        }
    }

    fn validate_discovery_url(&mut self, issuer: &Issuer, path: &Path) {
        let Issuer { url, discovery_url, .. } = issuer;
        if discovery_url.is_empty() {
            return;
        }
        if !url.is_empty() && url.trim_end_matches('/') == discovery_url.trim_end_matches('/') {
            self.report_invalid(path, discovery_url, "discoveryURL must be different from URL");
        }
        self.validate_url(discovery_url, path);
    }

    fn validate_audiences(&mut self, issuer: &Issuer, path: &Path) {
        let audiences = path.child("audiences");
        let policy = path.child("audienceMatchPolicy");
        let count = issuer.audiences.len();
        if count == 0 {
            return self
                .report_required(&audiences, format!("at least one {audiences} is required"));
        }

        let mut seen = BTreeSet::new();
        for (index, audience) in issuer.audiences.iter().enumerate() {
            let path = audiences.index(index);
            if audience.is_empty() {
                self.report_required(&path, "");
            }
            self.check_unique(&mut seen, audience, &path);
        }

        let given = &issuer.audience_match_policy;
        if count > 1 && given != MATCH_ANY {
            let detail = "audienceMatchPolicy must be MatchAny for multiple audiences";
            self.errors.push(Error::invalid(&policy, Shown::json(given), detail));
        }
        if count == 1 && !given.is_empty() && given != MATCH_ANY {
            let detail = "audienceMatchPolicy must be empty or MatchAny for single audience";
            self.errors.push(Error::invalid(&policy, Shown::json(given), detail));
        }
    }

    /// Returns the expression, or reports its compilation error.
    fn expression_or_report_error(
        &mut self,
        compiled: CompileResult,
        text: &str,
        path: &Path,
    ) -> Option<Expression> {
        match compiled {
            Ok(expression) => Some(expression),
            Err(why) => {
                let is_restriction = is_compile_limit(&why);
                self.record_error(Error::invalid(path, text, why), is_restriction);
                None
            }
        }
    }

    /// Validates the rules, and returns whether the expression of one uses `email_verified`.
    fn validate_claim_rules(&mut self, rules: &[ClaimValidationRule], path: &Path) -> bool {
        let mut claims = BTreeSet::new();
        let mut expressions = BTreeSet::new();
        let mut verifies = false;

        for (index, rule) in rules.iter().enumerate() {
            let path = path.index(index);
            match (rule.claim.is_empty(), rule.expression.is_empty()) {
                (false, false) => self.report_invalid(&path, &rule.claim, BOTH),
                (true, true) => self.report_required(&path, "claim or expression is required"),
                (false, true) => {
                    if !rule.message.is_empty() {
                        let detail = "may not be specified when claim is set";
                        self.report_invalid(&path.child("message"), &rule.message, detail);
                    }
                    self.check_unique(&mut claims, &rule.claim, &path.child("claim"));
                }
                (true, false) => {
                    if !rule.required_value.is_empty() {
                        let detail = "may not be specified when expression is set";
                        self.report_invalid(
                            &path.child("requiredValue"),
                            &rule.required_value,
                            detail,
                        );
                    }
                    let path = path.child("expression");
                    let text = &rule.expression;
                    if self.check_unique(&mut expressions, text, &path) {
                        let compiled = self.expressions.condition(text, Subject::Claims);
                        let expression = self.expression_or_report_error(compiled, text, &path);
                        verifies |= expression.is_some_and(|each| each.names(EMAIL_VERIFIED));
                    }
                }
            }
        }
        verifies
    }

    /// Validates the mappings. `verifies` is whether a claim rule uses `email_verified`.
    fn validate_mappings(&mut self, mappings: &ClaimMappings, verifies: bool, path: &Path) {
        let ClaimMappings { username, groups, uid, extra } = mappings;
        if username.claim.is_empty() && username.expression.is_empty() {
            self.report_required(&path.child("username"), "claim or expression is required");
        }
        let name = self.validate_claim_or_expression(username, &path.child("username"));
        self.validate_claim_or_expression(groups, &path.child("groups"));

        let at = path.child("uid");
        if !uid.claim.is_empty() && !uid.expression.is_empty() {
            self.report_invalid(&at, "", BOTH);
        } else if !uid.expression.is_empty() {
            let compiled = self.expressions.mapping(&uid.expression);
            self.expression_or_report_error(compiled, &uid.expression, &at.child("expression"));
        }

        let verifies = self.validate_extra_mappings(extra, &path.child("extra")) || verifies;
        // An unsupported issuer may have an expression that exceeds this server's limits and so was
        // not compiled. Assume that such an expression checks `email_verified`.
        let verifies = verifies || !self.restrictions.is_empty();
        if let Some(name) = name
            && name.names("email")
            && !name.names(EMAIL_VERIFIED)
            && !verifies
        {
            let at = path.child("username").child("expression");
            self.report_invalid(&at, &username.expression, EMAIL_UNVERIFIED);
        }
    }

    /// Validates a mapping. If it is valid and has an expression, returns that expression.
    fn validate_claim_or_expression(
        &mut self,
        mapping: &PrefixedClaimOrExpression,
        path: &Path,
    ) -> Option<Expression> {
        let PrefixedClaimOrExpression { claim, prefix, expression } = mapping;
        if !claim.is_empty() && !expression.is_empty() {
            self.report_invalid(path, "", BOTH);
        } else if !expression.is_empty() {
            if let Some(prefix) = prefix {
                let detail = "may not be specified when expression is set";
                self.report_invalid(&path.child("prefix"), prefix, detail);
            }
            let compiled = self.expressions.mapping(expression);
            let compiled =
                self.expression_or_report_error(compiled, expression, &path.child("expression"));
            return if prefix.is_none() { compiled } else { None };
        } else if !claim.is_empty() && prefix.is_none() {
            let detail = "prefix is required when claim is set. It can be set to an empty string \
                          to disable prefixing";
            self.report_required(&path.child("prefix"), detail);
        }
        None
    }

    /// Validates the extra mappings, and returns whether one of them uses `email_verified`.
    fn validate_extra_mappings(&mut self, extra: &[ExtraMapping], path: &Path) -> bool {
        let mut keys = BTreeSet::new();
        let mut verifies = false;
        for (index, mapping) in extra.iter().enumerate() {
            let path = path.index(index);

            let at = path.child("key");
            let key = &mapping.key;
            self.validate_domain_prefixed_path(key, &at);
            if *key != key.to_lowercase() {
                self.report_invalid(&at, key, "must be lowercase");
            }
            if is_reserved(key) {
                let detail = "k8s.io, kubernetes.io and their subdomains are reserved for \
                              Kubernetes use";
                self.report_invalid(&at, key, detail);
            }
            if !self.check_unique(&mut keys, key, &at) {
                continue;
            }

            let at = path.child("valueExpression");
            let text = &mapping.value_expression;
            if text.is_empty() {
                self.report_required(&at, "");
            } else {
                let compiled = self.expressions.mapping(text);
                let expression = self.expression_or_report_error(compiled, text, &at);
                verifies |= expression.is_some_and(|each| each.names(EMAIL_VERIFIED));
            }
        }
        verifies
    }

    /// Validates a domain-prefixed path, such as `acme.io/foo`.
    fn validate_domain_prefixed_path(&mut self, text: &str, path: &Path) {
        if text.is_empty() {
            return self.report_required(path, "");
        }
        let parts =
            text.split_once('/').filter(|(domain, rest)| !domain.is_empty() && !rest.is_empty());
        let Some((domain, rest)) = parts else {
            let detail = "must be a domain-prefixed path (such as \"acme.io/foo\")";
            return self.report_invalid(path, text, detail);
        };
        for problem in dns_subdomain(domain, Unit::Characters) {
            self.report_invalid(path, domain, problem);
        }
        let is_known = |c: char| c.is_ascii_alphanumeric() || PATH_CHARACTERS.contains(c);
        if !rest.chars().all(is_known) {
            let detail = "Invalid path (regex used for validation is \
                          '[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+')";
            self.report_invalid(path, rest, detail);
        }
    }

    fn validate_user_rules(&mut self, rules: &[UserValidationRule], path: &Path) {
        let mut expressions = BTreeSet::new();
        for (index, rule) in rules.iter().enumerate() {
            let path = path.index(index).child("expression");
            if rule.expression.is_empty() {
                self.report_required(&path, "");
            } else if self.check_unique(&mut expressions, &rule.expression, &path) {
                let compiled = self.expressions.condition(&rule.expression, Subject::User);
                self.expression_or_report_error(compiled, &rule.expression, &path);
            }
        }
    }
}

/// Whether a key is in a domain reserved for Kubernetes.
fn is_reserved(key: &str) -> bool {
    let Some((domain, _)) = key.split_once('/') else { return false };
    ["kubernetes.io", "k8s.io"].into_iter().any(|own| {
        domain.strip_suffix(own).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    })
}

pub(super) const NO_CERTIFICATES: &str =
    "data does not contain any valid RSA or ECDSA certificates";

/// Whether `pem` holds at least one certificate, and all of them parse.
pub(super) fn holds_certificates(pem: &str) -> bool {
    let certificates = certificates(pem);
    !certificates.is_empty() && certificates.iter().all(|der| Certificate::parse(der).is_ok())
}
