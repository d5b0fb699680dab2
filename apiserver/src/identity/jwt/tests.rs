//! Tests of key and claim fetching against mock issuers.

use std::path::PathBuf;
use std::sync::Arc;

use auth::authenticate::TokenAuthenticator as _;
use auth::authenticate::jwt::{JwtIssuer, SigningAlgorithm, Source as ClaimSource};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eventually::wait_for;
use parking_lot::Mutex;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};

use super::config::IssuerConfig;
use super::source::{IssuerClient, KeySource, discovery_url};
use super::*;
use crate::telemetry::metrics::ReloadMetricNames;
use crate::telemetry::metrics::tests::metrics;
use https::testing::{Mock, Seen, response};

const NOW: i64 = 1_800_000_000;

/// A mock issuer's signing key. All keys have the same key ID, even after a rotation.
struct IssuerKey(EcdsaKeyPair);

impl IssuerKey {
    fn new() -> Self {
        let curve = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(curve, &random).unwrap();
        Self(EcdsaKeyPair::from_pkcs8(curve, pkcs8.as_ref(), &random).unwrap())
    }

    fn public_key_set(&self) -> Value {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|number| URL_SAFE_NO_PAD.encode(number));
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": "k", "x": x, "y": y }] })
    }

    fn sign(&self, issuer: &str, mut claims: Value) -> String {
        for (name, value) in [
            ("iss", json!(issuer)),
            ("aud", json!("a")),
            ("exp", json!(NOW)),
            ("sub", json!("carol")),
        ] {
            claims[name] = value;
        }
        let parts = [json!({ "alg": "ES256", "kid": "k" }), claims];
        let message = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.0.sign(&SystemRandom::new(), message.as_bytes()).unwrap();
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

/// A mock issuer on a free port. It serves a second issuer with the same key under `/other`.
struct MockIssuer {
    mock: Mock,
    key: Arc<Mutex<IssuerKey>>,
}

fn respond(seen: &Seen, key: &IssuerKey) -> String {
    let url = format!("https://{}", seen.header("Host").unwrap());
    let other = format!("{url}/other");
    let groups = json!({ "groups": ["far"] });
    let discovery = |issuer: &str| json!({ "issuer": issuer, "jwks_uri": format!("{url}/moved") });
    let body = match seen.target() {
        "/.well-known/openid-configuration" => discovery(&url).to_string(),
        "/other/.well-known/openid-configuration" => discovery(&other).to_string(),
        "/moved" => return response("302 Found\r\nLocation: /keys", ""),
        "/keys" => key.public_key_set().to_string(),
        "/large" => "x".repeat(limits::DOCUMENT_BYTES_MAX + 1),
        _ if seen.header("Authorization") != Some("Bearer secret") => {
            return response("401 No", "");
        }
        "/groups" => key.sign(&url, groups),
        "/other/groups" => key.sign(&other, groups),
        "/forged" => IssuerKey::new().sign(&url, groups),
        _ => key.sign(&url, json!({})),
    };
    response("200 OK", &body)
}

impl MockIssuer {
    async fn start() -> Self {
        let key = Arc::new(Mutex::new(IssuerKey::new()));
        let current = Arc::clone(&key);
        Self { mock: Mock::start(move |seen| respond(seen, &current.lock())).await, key }
    }

    fn config(&self) -> IssuerConfig {
        config(&self.mock.url(""), &self.mock.certificate)
    }

    fn token(&self, claims: Value) -> String {
        self.key.lock().sign(&self.mock.url(""), claims)
    }

    fn request_count(&self, target: &str) -> usize {
        self.mock.seen.lock().iter().filter(|seen| seen.target() == target).count()
    }
}

fn config(url: &str, authority: &str) -> IssuerConfig {
    let issuer = JwtIssuer {
        url: url.to_owned(),
        audiences: vec!["a".to_owned()],
        algorithms: SigningAlgorithm::ALL.to_vec(),
        required_claims: Vec::new(),
        claim_rules: Vec::new(),
        username: ClaimSource::claim("sub", ""),
        groups: Some(ClaimSource::claim("groups", "")),
        uid: None,
        extra: Vec::new(),
        user_rules: Vec::new(),
    };
    IssuerConfig {
        discovery_url: discovery_url(url),
        certificate_authority: Some(authority.to_owned()),
        issuer,
    }
}

fn source(config: &IssuerConfig, files: &[(String, PathBuf)]) -> KeySource {
    KeySource::new(config, &IssuerClient::new(config), files)
}

async fn key_fetch_error(config: &IssuerConfig) -> String {
    source(config, &[]).fetch().await.unwrap_err().to_string()
}

/// Authenticates a token as a request would, and returns the user's groups.
async fn authenticated_groups(issuers: &Issuers, token: &str) -> Result<Vec<String>, String> {
    issuers.fetch_keys_and_claims(token, NOW).await;
    issuers.tokens().authenticate_token(token, &[], NOW).map(|found| found.unwrap().user.groups)
}

#[tokio::test]
async fn keys_of_untrusted_issuers_are_not_used() {
    let provider = MockIssuer::start().await;
    let other = MockIssuer::start().await;
    let strange = config(&provider.mock.url(""), &other.mock.certificate);
    assert!(
        key_fetch_error(&strange).await.ends_with("x509: certificate signed by unknown authority")
    );

    let at =
        |path: &str| IssuerConfig { discovery_url: provider.mock.url(path), ..provider.config() };
    assert!(key_fetch_error(&at("/elsewhere")).await.ends_with("401 Unauthorized"));
    assert!(
        key_fetch_error(&at("/large")).await.ends_with("larger than the limit of 1048576 bytes")
    );
    assert!(
        key_fetch_error(&at("/keys"))
            .await
            .starts_with("oidc: failed to decode provider discovery")
    );
    assert_eq!(
        key_fetch_error(&at("/other/.well-known/openid-configuration")).await,
        format!(
            "oidc: issuer did not match the issuer returned by provider, expected {:?} got {:?}",
            provider.mock.url(""),
            provider.mock.url("/other")
        )
    );
}

#[tokio::test]
async fn a_key_file_replaces_discovery() {
    let provider = MockIssuer::start().await;
    let directory = tempfile::tempdir().unwrap();
    let path: PathBuf = directory.path().join("keys.json");
    let mut source = source(&provider.config(), &[(provider.mock.url(""), path.clone())]);
    assert!(source.fetch().await.unwrap_err().to_string().contains("keys.json: "));
    std::fs::write(&path, format!("\u{feff}{}", IssuerKey::new().public_key_set())).unwrap();
    assert_eq!(source.fetch().await.unwrap().len(), 1);
    assert!(provider.mock.seen.lock().is_empty());
}

#[tokio::test]
async fn a_rotated_key_is_used_at_once_even_with_the_same_id() {
    let provider = MockIssuer::start().await;
    let issuers = Issuers::start(vec![provider.config()], Vec::new(), Vec::new());
    let old = provider.token(json!({}));
    assert!(authenticated_groups(&issuers, &old).await.is_ok());
    *provider.key.lock() = IssuerKey::new();
    assert!(authenticated_groups(&issuers, &provider.token(json!({}))).await.is_ok());
    assert!(authenticated_groups(&issuers, &old).await.is_err());
    assert_eq!(provider.request_count("/.well-known/openid-configuration"), 1);
}

#[tokio::test]
async fn forged_tokens_share_one_fetch_of_the_keys_and_call_no_endpoint() {
    let provider = MockIssuer::start().await;
    let issuers = Issuers::start(vec![provider.config()], Vec::new(), Vec::new());
    assert!(issuers.catch_up(&provider.mock.url("")).await);
    let forged = IssuerKey::new()
        .sign(&provider.mock.url(""), distributed_groups_claim(&provider, "/groups"));
    let results =
        futures_util::future::join_all((0..20).map(|_| authenticated_groups(&issuers, &forged)))
            .await;
    assert!(results.iter().all(Result::is_err));
    assert_eq!((provider.request_count("/keys"), provider.request_count("/groups")), (2, 0));
    assert!(!issuers.catch_up("https://unknown").await);
}

fn distributed_groups_claim(provider: &MockIssuer, path: &str) -> Value {
    let source = json!({ "endpoint": provider.mock.url(path), "access_token": "secret" });
    json!({ "_claim_names": { "groups": "s" }, "_claim_sources": { "s": source } })
}

#[tokio::test]
async fn distributed_groups_come_from_a_verified_jwt_or_the_token_fails() {
    let provider = MockIssuer::start().await;
    let issuers = Issuers::start(vec![provider.config()], Vec::new(), Vec::new());
    let from = async |path| {
        authenticated_groups(&issuers, &provider.token(distributed_groups_claim(&provider, path)))
            .await
    };
    for path in ["/groups", "/other/groups"] {
        assert_eq!(from(path).await.unwrap(), ["far"]);
    }
    assert!(from("/forged").await.unwrap_err().ends_with("failed to verify id token signature"));
    assert!(from("/none").await.unwrap_err().ends_with("did not contain claim: groups"));
    let mut both = distributed_groups_claim(&provider, "/unasked");
    both["groups"] = json!(["near"]);
    assert_eq!(authenticated_groups(&issuers, &provider.token(both)).await.unwrap(), ["near"]);
    assert_eq!(provider.request_count("/unasked"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_request_does_not_wait_long_for_an_unresponsive_issuer() {
    // The listener never accepts, so the TLS handshake hangs.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", silent.local_addr().unwrap());
    let issuers = Issuers::start(vec![config(&url, "")], Vec::new(), Vec::new());
    let begin = tokio::time::Instant::now();
    assert!(!issuers.catch_up(&url).await);
    assert!(begin.elapsed() <= limits::CATCH_UP_MAX * 2);
}

#[tokio::test]
async fn fetching_an_unsupported_key_set_drops_the_old_keys() {
    let check = async |changed: String, is_kept: bool| {
        let key = IssuerKey::new();
        let set = Arc::new(Mutex::new(key.public_key_set().to_string()));
        let served = Arc::clone(&set);
        let unused = IssuerKey::new();
        let mock = Mock::start(move |seen| match seen.target() {
            "/keys" => response("200 OK", served.lock().as_str()),
            _ => respond(seen, &unused),
        })
        .await;
        let url = mock.url("");
        let configs = vec![config(&url, &mock.certificate)];
        let issuers = Issuers::start(configs.clone(), Vec::new(), Vec::new());
        let token = key.sign(&url, json!({}));
        assert!(authenticated_groups(&issuers, &token).await.is_ok());

        *set.lock() = changed;
        assert!(issuers.catch_up(&url).await);
        assert_eq!(
            authenticated_groups(&issuers, &token).await.is_ok(),
            is_kept,
            "{:.20}",
            set.lock()
        );
        assert_eq!(issuers.replace(configs).await, Ok(()), "discovery is enough for a reload");
    };

    futures_util::future::join_all([
        check("{}".to_owned(), false),
        check(json!({ "keys": null }).to_string(), false),
        check(json!({ "keys": vec![json!({}); 257] }).to_string(), false),
        check(" ".repeat(limits::DOCUMENT_BYTES_MAX) + "{}", false),
        check(json!({ "keys": 5 }).to_string(), true),
        check("{".to_owned(), true),
    ])
    .await;
}

#[tokio::test]
async fn an_oversized_configuration_file_drops_the_issuers() {
    let provider = MockIssuer::start().await;
    let issuers = Issuers::start(vec![provider.config()], Vec::new(), Vec::new());
    let token = provider.token(json!({}));
    assert!(authenticated_groups(&issuers, &token).await.is_ok());

    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(api::text::FILE_BYTES_MAX + 1).unwrap();
    let reload = AuthenticationReload {
        path: file.path().to_owned(),
        disallowed: Vec::new(),
        anonymous: None,
        release: features::Release::default(),
        text: Vec::new(),
    };
    let counts = metrics().reloads(
        ReloadMetricNames::AUTHENTICATION,
        None,
        Arc::new(api::time::SystemClock),
    );
    let user = async || issuers.tokens().authenticate_token(&token, &[], NOW);
    let dropped =
        wait_for("an unknown issuer").until_async(user, |result| matches!(result, Ok(None)));
    tokio::select! {
        () = issuers.keep_reloading(reload, false, counts) => panic!("the reloading has ended"),
        _ = dropped => {}
    }
}
