use std::sync::Arc;

use aws_lc_rs::encoding::{AsDer as _, Pkcs8V1Der};
use aws_lc_rs::rsa::{KeyPair, KeySize};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use expressions::authentication::{Expression, Subject, Wanted};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, encode};
use serde_json::{Value, json};

use super::*;
use crate::authenticate::service_account::SigningKey;
use crate::authenticate::token::{TokenAuthenticator, TokenUser};

const ISSUER: &str = "https://issuer.example.com";
const NOW: i64 = 1_800_000_000;

/// A signing key of the test issuer.
struct Pair {
    id: &'static str,
    algorithm: Algorithm,
    encoding: EncodingKey,
}

impl Pair {
    fn ec(id: &'static str) -> Self {
        let pem = SigningKey::generate_pem().unwrap();
        let encoding = EncodingKey::from_ec_pem(pem.as_bytes()).unwrap();
        Self { id, algorithm: Algorithm::ES256, encoding }
    }

    fn rsa(id: &'static str, algorithm: Algorithm) -> Self {
        let pkcs8: Pkcs8V1Der<'_> = KeyPair::generate(KeySize::Rsa2048).unwrap().as_der().unwrap();
        let pem = format!(
            "-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n",
            STANDARD.encode(pkcs8.as_ref())
        );
        Self { id, algorithm, encoding: EncodingKey::from_rsa_pem(pem.as_bytes()).unwrap() }
    }

    fn jwk(&self) -> Value {
        let mut jwk = Jwk::from_encoding_key(&self.encoding, self.algorithm).unwrap();
        jwk.common.key_id = Some(self.id.to_owned());
        serde_json::to_value(jwk).unwrap()
    }

    fn sign(&self, claims: &Value) -> String {
        let mut header = jsonwebtoken::Header::new(self.algorithm);
        header.kid = Some(self.id.to_owned());
        encode(&header, claims, &self.encoding).unwrap()
    }
}

fn issuer() -> JwtIssuer {
    JwtIssuer {
        url: ISSUER.to_owned(),
        audiences: vec!["cluster".to_owned(), "another".to_owned()],
        algorithms: SigningAlgorithm::ALL.to_vec(),
        required_claims: Vec::new(),
        claim_rules: Vec::new(),
        username: Source::claim("sub", "ext:"),
        groups: Some(Source::claim("groups", "g:")),
        uid: None,
        extra: Vec::new(),
        user_rules: Vec::new(),
    }
}

fn key_set(pairs: &[&Pair]) -> KeySet {
    let keys: Vec<Value> = pairs.iter().map(|pair| pair.jwk()).collect();
    KeySet::from_json(json!({ "keys": keys }).to_string().as_bytes()).unwrap()
}

fn tokens(issuer: JwtIssuer, pairs: &[&Pair]) -> ExternalTokens {
    let keys = IssuerKeys::default();
    keys.replace(key_set(pairs));
    let tokens = ExternalTokens::new(vec!["api".to_owned()]);
    tokens.replace(vec![JwtTokens { issuer, keys: Arc::new(keys) }]);
    tokens
}

fn claims(more: Value) -> Value {
    let mut claims =
        json!({ "iss": ISSUER, "aud": "cluster", "exp": NOW + 60, "sub": "alice", "jti": "1" });
    let Value::Object(more) = more else { panic!("claims are objects") };
    claims.as_object_mut().unwrap().extend(more);
    claims
}

fn ask(tokens: &ExternalTokens, token: &str) -> Result<Option<TokenUser>, String> {
    tokens.authenticate_token(token, &[], NOW)
}

/// Authenticates a token with these extra claims, signed by a known key.
fn user_of(issuer: JwtIssuer, more: Value) -> Result<crate::user::User, String> {
    let pair = Pair::ec("k1");
    let token = pair.sign(&claims(more));
    ask(&tokens(issuer, &[&pair]), &token).map(|found| found.unwrap().user)
}

#[test]
fn claims_become_a_user() {
    let user = user_of(issuer(), json!({ "groups": ["dev", "ops"], "aud": ["x", "another"] }));
    let user = user.unwrap();
    assert_eq!(user.name, "ext:alice");
    assert_eq!(user.groups, ["g:dev", "g:ops"]);
    assert!(user.uid.is_empty());
    assert_eq!(user.extra[crate::user::CREDENTIAL_ID_KEY], ["JTI=1"]);
}

#[test]
fn the_groups_claim_may_be_a_string_or_missing() {
    assert_eq!(user_of(issuer(), json!({ "groups": "dev" })).unwrap().groups, ["g:dev"]);
    assert!(user_of(issuer(), json!({})).unwrap().groups.is_empty());
    assert!(user_of(issuer(), json!({ "groups": null })).unwrap().groups.is_empty());
    assert_eq!(
        user_of(issuer(), json!({ "groups": 5 })).unwrap_err(),
        "oidc: parse groups claim \"groups\": json: cannot unmarshal number into Go value of type \
         string"
    );
}

#[test]
fn tokens_of_every_algorithm_are_verified() {
    use Algorithm::{PS256, PS384, PS512, RS256, RS384, RS512};

    let mut pair = Pair::rsa("r", RS256);
    for algorithm in [RS256, RS384, RS512, PS256, PS384, PS512] {
        pair.algorithm = algorithm;
        let found = ask(&tokens(issuer(), &[&pair]), &pair.sign(&claims(json!({}))));
        assert_eq!(found.unwrap().unwrap().user.name, "ext:alice", "{algorithm:?}");
    }
}

#[test]
fn tokens_of_other_issuers_are_skipped() {
    let pair = Pair::ec("k1");
    let tokens = tokens(issuer(), &[&pair]);
    for token in
        [pair.sign(&claims(json!({ "iss": "https://other" }))), "a.b.c".to_owned(), String::new()]
    {
        assert_eq!(ask(&tokens, &token), Ok(None));
    }
}

#[test]
fn invalid_tokens_get_kube_apiservers_messages() {
    for (more, error) in [
        (
            json!({ "aud": "elsewhere" }),
            "oidc: verify token: oidc: expected audience in [\"another\" \"cluster\"] got \
             [\"elsewhere\"]",
        ),
        (
            json!({ "exp": NOW - 1 }),
            "oidc: verify token: oidc: token is expired (Token Expiry: 1799999999)",
        ),
        (json!({ "exp": null }), "oidc: verify token: oidc: token is expired (Token Expiry: none)"),
        (
            json!({ "sub": 7 }),
            "oidc: parse username claims \"sub\": json: cannot unmarshal number \
                               into Go value of type string",
        ),
    ] {
        assert_eq!(user_of(issuer(), more).unwrap_err(), error);
    }
}

#[test]
fn a_token_may_come_one_minute_early_and_have_its_times_in_quotes() {
    for (times, is_valid) in [
        (json!({ "nbf": NOW + 60 }), true),
        (json!({ "nbf": NOW + 61 }), false),
        (json!({ "nbf": (NOW + 61).to_string() }), false),
        (json!({ "nbf": "soon" }), false),
        (json!({ "nbf": null, "exp": format!("{NOW}.5") }), true),
    ] {
        assert_eq!(user_of(issuer(), times.clone()).is_ok(), is_valid, "{times}");
    }
}

#[test]
fn keys_are_read_in_the_forms_that_issuers_publish() {
    let pair = Pair::rsa("r", Algorithm::RS256);
    let token = pair.sign(&claims(json!({})));
    let modulus = pair.jwk()["n"].clone();
    let modulus = URL_SAFE_NO_PAD.decode(modulus.as_str().unwrap()).unwrap();

    let with = |field: &str, value: Value| {
        let mut key = pair.jwk();
        key[field] = value;
        let keys = Arc::new(IssuerKeys::default());
        keys.replace(KeySet::from_json(json!({ "keys": [key] }).to_string().as_bytes()).unwrap());
        let tokens = ExternalTokens::default();
        tokens.replace(vec![JwtTokens { issuer: issuer(), keys }]);
        ask(&tokens, &token).map(drop)
    };

    for (field, value) in [
        ("n", json!(URL_SAFE_NO_PAD.encode([&[0], modulus.as_slice()].concat()))),
        ("n", json!(STANDARD.encode(&modulus))),
        ("e", json!("AAEAAQ")),
        ("alg", json!("RSA")),
        ("use", json!("")),
        ("key_ops", json!("verify")),
        ("x5t", json!(null)),
    ] {
        assert_eq!(with(field, value), Ok(()), "{field}");
    }

    let short = with("n", json!(URL_SAFE_NO_PAD.encode(&modulus[..128]))).unwrap_err();
    assert!(short.ends_with("the issuer's RSA key has 1024 bits, and at least 2048 are required"));
}

#[test]
fn forged_tokens_are_rejected() {
    let pair = Pair::ec("k1");
    let forger = Pair::ec("k1");
    let error = ask(&tokens(issuer(), &[&pair]), &forger.sign(&claims(json!({})))).unwrap_err();
    let wrong = "oidc: verify token: failed to verify signature: failed to verify id token \
                 signature";
    assert_eq!(error, wrong);

    // Combine the claims of one token with the signature of another.
    let one = pair.sign(&claims(json!({})));
    let other = pair.sign(&claims(json!({ "sub": "root" })));
    let cut = |token: &str, at: usize| token.split('.').nth(at).unwrap().to_owned();
    let mixed = format!("{}.{}.{}", cut(&one, 0), cut(&other, 1), cut(&one, 2));
    assert_eq!(ask(&tokens(issuer(), &[&pair]), &mixed).unwrap_err(), wrong);
}

#[test]
fn unsigned_tokens_and_unlisted_algorithms_are_rejected() {
    let pair = Pair::ec("k1");
    let token = pair.sign(&claims(json!({})));
    let none = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
    let unsigned = format!("{none}.{}.", token.split('.').nth(1).unwrap());
    let only_rs256 = JwtIssuer { algorithms: vec![SigningAlgorithm::Rs256], ..issuer() };
    for (token, found) in [(unsigned, "none"), (token, "ES256")] {
        assert_eq!(
            ask(&tokens(only_rs256.clone(), &[&pair]), &token).unwrap_err(),
            format!(
                "oidc: verify token: oidc: id token signed with unsupported algorithm, expected \
                 [\"RS256\"] got \"{found}\""
            )
        );
    }
}

#[test]
fn a_token_with_a_critical_header_extension_is_rejected() {
    let pair = Pair::ec("k1");
    let tokens = tokens(issuer(), &[&pair]);
    let part = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
    for (critical, is_valid) in [(json!([]), true), (json!(["x"]), false)] {
        let header = json!({ "alg": "ES256", "crit": critical, "x": 1 });
        let message = format!("{}.{}", part(header), part(claims(json!({}))));
        let signature =
            jsonwebtoken::crypto::sign(message.as_bytes(), &pair.encoding, pair.algorithm).unwrap();
        assert_eq!(ask(&tokens, &format!("{message}.{signature}")).is_ok(), is_valid, "{critical}");
    }
}

#[test]
fn an_rsa_key_verifies_no_token_that_names_an_elliptic_curve_algorithm() {
    let tokens = tokens(issuer(), &[&Pair::rsa("k1", Algorithm::RS256)]);
    let error = ask(&tokens, &Pair::ec("k1").sign(&claims(json!({})))).unwrap_err();
    assert!(error.ends_with("failed to verify id token signature"), "{error}");
}

#[test]
fn a_token_is_valid_only_for_the_servers_own_audiences() {
    let pair = Pair::ec("k1");
    let tokens = tokens(issuer(), &[&pair]);
    let token = pair.sign(&claims(json!({})));
    let review = |audience: &str| tokens.authenticate_token(&token, &[audience.to_owned()], NOW);
    assert_eq!(review("api").unwrap().unwrap().audiences, ["api"]);
    assert_eq!(review("vault"), Ok(None));
}

#[test]
fn required_claims_must_be_there_with_their_value() {
    let strict =
        JwtIssuer { required_claims: vec![("tenant".to_owned(), "blue".to_owned())], ..issuer() };
    assert!(user_of(strict.clone(), json!({ "tenant": "blue" })).is_ok());
    assert_eq!(
        user_of(strict.clone(), json!({ "tenant": "red" })).unwrap_err(),
        "oidc: required claim tenant value does not match. Got = red, want = blue"
    );
    assert_eq!(
        user_of(strict, json!({})).unwrap_err(),
        "oidc: required claim tenant not present in ID token"
    );
}

#[test]
fn email_addresses_are_accepted_unless_marked_unverified() {
    let by_mail = JwtIssuer {
        username: Source::claim("email", ""),
        uid: Some(Source::claim("sub", "")),
        ..issuer()
    };
    let user = user_of(by_mail.clone(), json!({ "email": "a@b.c" })).unwrap();
    assert_eq!((user.name.as_str(), user.uid.as_str()), ("a@b.c", "alice"));

    for (verified, error) in [
        (json!(false), "oidc: email not verified"),
        (Value::Null, "oidc: email not verified"),
        (
            json!("false"),
            "oidc: parse 'email_verified' claim: json: cannot unmarshal string into Go value of \
             type bool",
        ),
    ] {
        let more = json!({ "email": "a@b.c", "email_verified": verified });
        assert_eq!(user_of(by_mail.clone(), more).unwrap_err(), error);
    }
}

#[test]
fn keys_are_fetched_again_only_for_an_unknown_key() {
    let known = Pair::ec("k1");
    let new = Pair::ec("k2");
    let tokens = tokens(issuer(), &[&known]);
    assert_eq!(tokens.issuer_to_ask(&known.sign(&claims(json!({})))), None);
    assert_eq!(tokens.issuer_to_ask(&new.sign(&claims(json!({})))).as_deref(), Some(ISSUER));
    assert_eq!(tokens.issuer_to_ask(&new.sign(&claims(json!({ "iss": "x" })))), None);
}

#[test]
fn keys_of_other_kinds_and_uses_are_left_out() {
    let pair = Pair::ec("k1");
    let mut for_encryption = pair.jwk();
    for_encryption["use"] = json!("enc");
    let keys = json!({ "keys": [
        { "kty": "oct", "k": "c2VjcmV0", "kid": "secret" },
        { "kty": "EC", "crv": "P-256", "x": "!", "y": "!", "kid": "broken" },
        { "kty": "AKP" },
        for_encryption,
        pair.jwk(),
    ]});
    assert_eq!(KeySet::from_json(keys.to_string().as_bytes()).unwrap().len(), 1);
    for wrong in ["", "[]", "{}", "{\"keys\":5}"] {
        assert!(KeySet::from_json(wrong.as_bytes()).is_err(), "{wrong}");
    }
}

fn expression(text: &str) -> Expression {
    Expression::compile(text, Subject::Claims, Wanted::Texts, features::Release::default()).unwrap()
}

fn rule(text: &str, subject: Subject) -> Rule {
    let condition =
        Expression::compile(text, subject, Wanted::Condition, features::Release::default())
            .unwrap();
    Rule { condition, message: "not you".to_owned() }
}

#[test]
fn expressions_map_claims_to_a_user() {
    let issuer = JwtIssuer {
        username: Source::Expression(expression("'x:' + claims.sub")),
        groups: Some(Source::Expression(expression("claims.roles.split(',')"))),
        uid: Some(Source::Expression(expression("claims.?id.orValue('')"))),
        extra: vec![
            ("example.org/tenant".to_owned(), expression("claims.tenant")),
            ("example.org/none".to_owned(), expression("claims.?none.orValue('')")),
        ],
        ..issuer()
    };

    let user =
        user_of(issuer.clone(), json!({ "roles": "dev,ops", "tenant": ["a", "b"] })).unwrap();
    assert_eq!((user.name.as_str(), user.uid.as_str()), ("x:alice", ""));
    assert_eq!(user.groups, ["dev", "ops"]);
    assert_eq!(user.extra["example.org/tenant"], ["a", "b"]);
    assert!(!user.extra.contains_key("example.org/none"));

    assert_eq!(
        user_of(issuer.clone(), json!({ "roles": 5, "tenant": "a" })).unwrap_err(),
        "oidc: error evaluating group claim expression: expression 'claims.roles.split(',')' \
         resulted in error: no such overload"
    );
    assert_eq!(
        user_of(issuer, json!({ "roles": "a", "tenant": 5 })).unwrap_err(),
        "oidc: error evaluating extra claim expression: claims.tenant: expression must return a \
         string or a list of strings"
    );

    let nameless = JwtIssuer { username: Source::Expression(expression("''")), ..self::issuer() };
    assert_eq!(
        user_of(nameless, json!({})).unwrap_err(),
        "oidc: empty username via CEL expression is not allowed"
    );
}

#[test]
fn rules_about_claims_and_users_must_hold() {
    let claims =
        JwtIssuer { claim_rules: vec![rule("claims.level > 2", Subject::Claims)], ..issuer() };
    assert!(user_of(claims.clone(), json!({ "level": 3 })).is_ok());
    assert_eq!(
        user_of(claims, json!({ "level": 2 })).unwrap_err(),
        "oidc: error evaluating claim validation expression: validation expression 'claims.level > \
         2' failed: not you"
    );
    let user = JwtIssuer {
        user_rules: vec![rule("!user.username.startsWith('ext:')", Subject::User)],
        ..issuer()
    };
    assert_eq!(
        user_of(user, json!({})).unwrap_err(),
        "oidc: error evaluating user info validation rule: validation expression \
         '!user.username.startsWith('ext:')' failed: not you"
    );
}

#[test]
fn keys_on_p521_verify_es512() {
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};

    let random = SystemRandom::new();
    let signing = &ECDSA_P521_SHA512_FIXED_SIGNING;
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(signing, &random).unwrap();
    let pair = EcdsaKeyPair::from_pkcs8(signing, pkcs8.as_ref()).unwrap();
    let point = pair.public_key().as_ref();
    let coordinate = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    let jwk = json!({ "kty": "EC", "crv": "P-521", "kid": "k", "alg": "ES512", "use": "sig",
        "x": coordinate(&point[1..67]), "y": coordinate(&point[67..]) });

    let sign = |claims: Value| {
        let part = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let text = format!("{}.{}", part(json!({ "alg": "ES512", "kid": "k" })), part(claims));
        let signature = pair.sign(&random, text.as_bytes()).unwrap();
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
    };

    let keys = IssuerKeys::default();
    let set = json!({ "keys": [jwk] }).to_string();
    keys.replace(KeySet::from_json(set.as_bytes()).unwrap());
    let tokens = ExternalTokens::new(vec!["api".to_owned()]);
    tokens.replace(vec![JwtTokens { issuer: issuer(), keys: Arc::new(keys) }]);

    let token = sign(claims(json!({})));
    assert_eq!(ask(&tokens, &token).unwrap().unwrap().user.name, "ext:alice");

    let (head, _) = token.rsplit_once('.').unwrap();
    let other = sign(claims(json!({ "sub": "bob" })));
    let forged = format!("{head}.{}", other.rsplit_once('.').unwrap().1);
    assert!(ask(&tokens, &forged).is_err());
}
