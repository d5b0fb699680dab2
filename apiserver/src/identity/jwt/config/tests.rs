use std::path::Path;

use super::*;

const HEAD: &str = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\n";
const SERVICE_ACCOUNTS: &str = "https://kubernetes.default.svc";

fn read(text: &str) -> Result<AuthenticationConfig, String> {
    AuthenticationConfig::from_text(
        text.as_bytes(),
        Path::new("authn.yaml"),
        &[SERVICE_ACCOUNTS.to_owned()],
        Release::RECORDED,
        ConfigLoadReason::Start,
    )
    .map_err(|error| error.to_string())
}

/// The error for a configuration with these lines under `jwt`.
fn validation_error(lines: &str) -> String {
    let error = read(&format!("{HEAD}jwt:\n{lines}")).unwrap_err();
    let prefix = "invalid authentication configuration: ";
    error.strip_prefix(prefix).unwrap_or_else(|| panic!("{error}")).to_owned()
}

#[test]
fn a_file_configures_issuers_and_claim_mappings() {
    let config = read(&format!(
        "{HEAD}
jwt:
- issuer:
    url: https://one.example.com/
    audiences: [a, b]
    audienceMatchPolicy: MatchAny
  claimValidationRules:
  - {{ claim: tenant, requiredValue: blue }}
  claimMappings:
    username: {{ claim: sub, prefix: 'one:' }}
    groups: {{ claim: roles, prefix: '' }}
    uid: {{ claim: id }}
- issuer:
    url: https://two.example.com
    discoveryURL: https://discovery.example.com/two
    audiences: [c]
  claimMappings:
    username: {{ claim: email, prefix: '' }}
anonymous:
  enabled: true
  conditions: [{{ path: /livez }}]
"
    ))
    .unwrap();

    let [one, two] = config.issuers.as_slice() else { panic!("{config:?}") };
    assert_eq!(one.discovery_url, "https://one.example.com/.well-known/openid-configuration");
    assert_eq!(one.issuer.audiences, ["a", "b"]);
    assert_eq!(one.issuer.required_claims, [("tenant".to_owned(), "blue".to_owned())]);
    assert_eq!(one.issuer.username, Source::claim("sub", "one:"));
    assert_eq!(one.issuer.groups, Some(Source::claim("roles", "")));
    assert_eq!(one.issuer.uid, Some(Source::claim("id", "")));
    assert_eq!(one.issuer.algorithms, SigningAlgorithm::ALL);

    assert_eq!(two.discovery_url, "https://discovery.example.com/two");
    assert_eq!((two.issuer.groups.as_ref(), two.issuer.uid.as_ref()), (None, None));
    assert_eq!(config.anonymous, Some(Anonymous::OnPaths(vec!["/livez".to_owned()])));
}

#[test]
fn json_older_versions_and_no_issuers_are_accepted() {
    let text = r#"{"apiVersion":"apiserver.config.k8s.io/v1beta1","kind":"AuthenticationConfiguration","anonymous":{"enabled":false}}"#;
    let config = read(text).unwrap();
    assert_eq!((config.issuers.len(), config.anonymous), (0, Some(Anonymous::Disabled)));
    assert_eq!(read(HEAD).unwrap(), AuthenticationConfig::default());
}

#[test]
fn malformed_files_are_rejected() {
    for (text, error) in [
        ("", "empty config data"),
        ("jwt: []", "Object 'Kind' is missing"),
        (
            "apiVersion: v1\nkind: Pod",
            "no kind \"Pod\" is registered for version \"v1\" in scheme \"apiserver\"",
        ),
        (
            &format!("{HEAD}jwt:\n- issuer: {{ uri: x }}\n  foo: 1\n"),
            "strict decoding error: unknown field \"jwt[0].foo\", unknown field \
             \"jwt[0].issuer.uri\"",
        ),
    ] {
        let expected = format!("--authentication-config authn.yaml: {error}");
        assert_eq!(read(text).unwrap_err(), expected);
    }
    assert!(read(&format!("{HEAD}jwt: 5")).is_err());
}

#[test]
fn errors_match_kube_apiserver() {
    let username = "  claimMappings: { username: { claim: sub, prefix: '' } }\n";
    let issuer = "- issuer: { url: 'https://x', audiences: [a] }\n";

    for (lines, error) in [
        (
            "- issuer: {}\n",
            "[jwt[0].issuer.url: Required value, jwt[0].issuer.audiences: Required value: at \
             least one jwt[0].issuer.audiences is required, jwt[0].claimMappings.username: \
             Required value: claim or expression is required]",
        ),
        (
            &format!("- issuer: {{ url: 'http://x', audiences: [a] }}\n{username}"),
            "jwt[0].issuer.url: Invalid value: \"http://x\": URL scheme must be https",
        ),
        (
            &format!("- issuer: {{ url: '{SERVICE_ACCOUNTS}', audiences: [a] }}\n{username}"),
            "jwt[0].issuer.url: Invalid value: \"https://kubernetes.default.svc\": URL must not \
             overlap with disallowed issuers: [https://kubernetes.default.svc]",
        ),
        (
            &format!(
                "- issuer: {{ url: 'https://x/', discoveryURL: 'https://x', audiences: [a] }}\n\
                 {username}"
            ),
            "jwt[0].issuer.discoveryURL: Invalid value: \"https://x\": discoveryURL must be \
             different from URL",
        ),
        (
            &format!("- issuer: {{ url: 'https://x', audiences: [a, a] }}\n{username}"),
            "[jwt[0].issuer.audiences[1]: Duplicate value: \"a\", \
             jwt[0].issuer.audienceMatchPolicy: Invalid value: \"\": audienceMatchPolicy must be \
             MatchAny for multiple audiences]",
        ),
        (
            &format!(
                "- issuer: {{ url: 'https://x', audiences: [a], certificateAuthority: x }}\n\
                 {username}"
            ),
            "jwt[0].issuer.certificateAuthority: Invalid value: \"<omitted>\": data does not \
             contain any valid RSA or ECDSA certificates",
        ),
        (
            &format!("{issuer}{username}{issuer}{username}"),
            "jwt[1].issuer.url: Duplicate value: \"https://x\"",
        ),
        (
            &format!("{issuer}  claimMappings: {{ username: {{ claim: sub }} }}\n"),
            "jwt[0].claimMappings.username.prefix: Required value: prefix is required when claim \
             is set. It can be set to an empty string to disable prefixing",
        ),
        (
            &format!(
                "{issuer}{username}  claimValidationRules: [{{ claim: a, message: m }}, {{}}]\n"
            ),
            "[jwt[0].claimValidationRules[0].message: Invalid value: \"m\": may not be specified \
             when claim is set, jwt[0].claimValidationRules[1]: Required value: claim or \
             expression is required]",
        ),
    ] {
        assert_eq!(validation_error(lines), error);
    }

    let anonymous = "anonymous: { enabled: false, conditions: [{ path: /x }] }\n";
    assert_eq!(
        read(&format!("{HEAD}{anonymous}")).unwrap_err(),
        "invalid authentication configuration: anonymous.conditions: Invalid value: \
         [{\"path\":\"/x\"}]: enabled should be set to true when conditions are defined"
    );
}

#[test]
fn an_empty_audience_an_unknown_match_policy_and_an_ambiguous_claim_rule_are_rejected() {
    let username = "  claimMappings: { username: { claim: sub, prefix: '' } }\n";

    for (audiences, rules, error) in [
        ("['']", "[]", "jwt[0].issuer.audiences[0]: Required value"),
        (
            "[a], audienceMatchPolicy: MatchAll",
            "[]",
            "jwt[0].issuer.audienceMatchPolicy: Invalid value: \"MatchAll\": audienceMatchPolicy \
             must be empty or MatchAny for single audience",
        ),
        (
            "[a]",
            "[{ claim: hd, expression: 'false' }]",
            "jwt[0].claimValidationRules[0]: Invalid value: \"hd\": claim and expression can't \
             both be set",
        ),
    ] {
        let lines = format!(
            "- issuer: {{ url: 'https://x', audiences: {audiences} }}\n\
             {username}  claimValidationRules: {rules}\n"
        );
        assert_eq!(validation_error(&lines), error);
    }
}

/// Otherwise the system's CAs would be trusted for the issuer.
#[test]
fn an_empty_oidc_ca_file_is_rejected() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let flags = OidcFlags {
        issuer_url: "https://x".to_owned(),
        client_id: "cluster".to_owned(),
        username_claim: "sub".to_owned(),
        ca_file: Some(file.path().to_owned()),
        ..OidcFlags::default()
    };
    assert_eq!(
        AuthenticationConfig::from_flags(&flags, &[]).unwrap_err().to_string(),
        format!("--oidc-ca-file {}: {}", file.path().display(), validate::NO_CERTIFICATES)
    );
}

#[test]
fn oidc_flags_configure_one_issuer() {
    let flags = OidcFlags {
        issuer_url: "https://x".to_owned(),
        client_id: "cluster".to_owned(),
        username_claim: "sub".to_owned(),
        signing_algorithms: vec![SigningAlgorithm::Rs256],
        ..OidcFlags::default()
    };
    let prefix = |flags: &OidcFlags| {
        let config = AuthenticationConfig::from_flags(flags, &[]).unwrap();
        let Source::Claim(claim) = &config.issuers[0].issuer.username else { panic!("no claim") };
        claim.prefix.clone()
    };
    assert_eq!(prefix(&flags), "https://x#");
    assert_eq!(prefix(&OidcFlags { username_prefix: "-".to_owned(), ..flags.clone() }), "");
    assert_eq!(prefix(&OidcFlags { username_prefix: "p:".to_owned(), ..flags.clone() }), "p:");
    assert_eq!(prefix(&OidcFlags { username_claim: "email".to_owned(), ..flags.clone() }), "");
    let wrong = OidcFlags { issuer_url: "http://x".to_owned(), ..flags };
    assert_eq!(
        AuthenticationConfig::from_flags(&wrong, &[]).unwrap_err().to_string(),
        "invalid authentication configuration: jwt[0].issuer.url: Invalid value: \"http://x\": URL \
         scheme must be https"
    );
}

/// Each line of `authentication-expressions.jsonl` holds a `jwt` entry and the error of Kubernetes
/// 1.37.2 for it, if any.
#[test]
fn expression_errors_match_kube_apiserver() {
    let lines = include_str!("../../../../tests/data/authentication-expressions.jsonl").lines();
    for line in lines {
        let case: serde_json::Value = serde_json::from_str(line).unwrap();
        let text = serde_json::json!({
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "AuthenticationConfiguration",
            "jwt": [case["jwt"]],
        });
        let expected = case["error"].as_str();
        let expected =
            expected.map(|error| format!("invalid authentication configuration: {error}"));
        assert_eq!(read(&text.to_string()).err(), expected, "{line}");
    }
}

#[test]
fn expressions_are_read_from_the_file() {
    let config = read(&format!(
        "{HEAD}
jwt:
- issuer: {{ url: 'https://x', audiences: [a] }}
  claimValidationRules:
  - {{ claim: hd, requiredValue: x }}
  - {{ expression: claims.level > 1, message: too low }}
  claimMappings:
    username: {{ expression: claims.sub }}
    extra: [{{ key: a.b/c, valueExpression: claims.c }}]
  userValidationRules: [{{ expression: user.username != '' }}]
"
    ))
    .unwrap();
    let issuer = &config.issuers[0].issuer;
    assert_eq!(issuer.required_claims, [("hd".to_owned(), "x".to_owned())]);
    let [rule] = issuer.claim_rules.as_slice() else { panic!("{issuer:?}") };
    assert_eq!((rule.condition.text(), rule.message.as_str()), ("claims.level > 1", "too low"));
    let Source::Expression(name) = &issuer.username else { panic!("{issuer:?}") };
    assert_eq!(name.text(), "claims.sub");
    assert_eq!((issuer.extra[0].0.as_str(), issuer.user_rules.len()), ("a.b/c", 1));
    assert_eq!((&issuer.groups, &issuer.uid), (&None, &None));
}

#[test]
fn a_reload_leaves_out_an_issuer_that_only_this_server_rejects() {
    let deep = format!("user.username.matches('{}a{}')", "(".repeat(300), ")".repeat(300));
    let issuer = |url: &str, egress: &str, rule: &str| {
        serde_json::json!({"issuer": {"url": url, "audiences": ["a"], "egressSelectorType": egress},
            "claimMappings": {"username": {"claim": "sub", "prefix": ""}},
            "userValidationRules": [{"expression": rule}]})
    };

    for (egress, has_egress, rule, is_loaded) in [
        ("cluster", true, "true", true),
        ("", false, deep.as_str(), true),
        ("cluster", false, "true", false),
        ("other", true, "true", false),
        ("cluster", true, "1 +", false),
    ] {
        let first = issuer("https://a", egress, rule);
        let second = issuer("https://b", "", "true");
        let text = format!("{HEAD}jwt: [{first}, {second}]");
        assert!(read(&text).is_err());

        let config = AuthenticationConfig::from_text(
            text.as_bytes(),
            Path::new("authn.yaml"),
            &[],
            Release::RECORDED,
            ConfigLoadReason::Reload { has_egress },
        );
        let urls = config.map(|config| {
            config.issuers.into_iter().map(|entry| entry.issuer.url).collect::<String>()
        });
        assert_eq!(urls.ok().as_deref(), is_loaded.then_some("https://b"), "{text}");
    }
}
