//! JWTs: `MODE HEADER \0 CLAIMS`. The first byte selects how the token is built: with a trusted
//! signature, an empty one or a wrong one, or from the two parts without encoding them.
//!
//! What must hold: only a signed, unexpired token for this server authenticates.

use std::sync::{Arc, LazyLock};

use api::json::Members;
use auth::authenticate::jwt::{
    ExternalTokens, IssuerKeys, JwtIssuer, JwtTokens, KeySet, SigningAlgorithm, Source,
};
use auth::authenticate::service_account::{
    JsonWebKeySet, LiveObject, ObjectKind, ObjectLookup, ServiceAccountTokens, SigningKey,
};
use auth::authenticate::{TokenAuthenticator, TokenUser};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, EncodingKey};
use serde_json::Value;

use crate::seeds::jwt::{AUDIENCE, ISSUER, NOW_UNIX_SECONDS};
use crate::{bounded, choice_and_texts, json};

struct Known {
    key: EncodingKey,
    external: ExternalTokens,
    accounts: ServiceAccountTokens,
}

/// An object lookup in which every object that a token names exists, with an empty UID.
struct Everything;

impl ObjectLookup for Everything {
    fn find(&self, _: ObjectKind, _: &str, _: &str) -> Option<LiveObject> {
        Some(LiveObject { uid: String::new(), deleted_unix_seconds: None })
    }
}

static KNOWN: LazyLock<Known> = LazyLock::new(|| {
    let pem = SigningKey::generate_pem().expect("there is entropy");
    let key = SigningKey::from_pem(pem.as_bytes()).expect("it was just written");
    let public = vec![key.public().clone()];
    let set = serde_json::to_vec(&JsonWebKeySet::new(&public)).expect("keys are JSON");
    let keys = IssuerKeys::default();
    keys.replace(KeySet::from_json(&set).expect("it was just written"));
    let issuer = JwtIssuer {
        url: ISSUER.to_owned(),
        audiences: vec![AUDIENCE.to_owned()],
        algorithms: SigningAlgorithm::ALL.to_vec(),
        required_claims: vec![("tenant".to_owned(), "blue".to_owned())],
        claim_rules: Vec::new(),
        username: Source::claim("sub", "ext:"),
        groups: Some(Source::claim("groups", "g:")),
        uid: Some(Source::claim("uid", "")),
        extra: Vec::new(),
        user_rules: Vec::new(),
    };
    let external = ExternalTokens::new(Vec::new());
    external.replace(vec![JwtTokens { issuer, keys: Arc::new(keys) }]);
    Known {
        key: EncodingKey::from_ec_pem(pem.as_bytes()).expect("it was just written"),
        external,
        accounts: ServiceAccountTokens {
            issuers: vec![ISSUER.to_owned()],
            keys: public,
            api_audiences: vec![AUDIENCE.to_owned()],
            objects: Arc::new(Everything),
        },
    }
});

pub(super) fn run(data: &[u8]) {
    let Some((mode, [header, claims])) = choice_and_texts(data) else { return };
    let known = &*KNOWN;

    bounded(|| {
        let encode = |text: &str| URL_SAFE_NO_PAD.encode(text);
        let signed = format!("{}.{}", encode(header), encode(claims));
        let token = match mode % 4 {
            0 => {
                let signature =
                    jsonwebtoken::crypto::sign(signed.as_bytes(), &known.key, Algorithm::ES256);
                format!("{signed}.{}", signature.expect("the key signs"))
            }
            1 => format!("{signed}."),
            2 => format!("{signed}.{}", encode(header)),
            _ => format!("{header}.{claims}"),
        };

        drop(KeySet::from_json(claims.as_bytes()));
        drop(known.external.issuer_to_ask(&token));

        let external = known.external.authenticate_token(&token, &[], NOW_UNIX_SECONDS);
        let account = known.accounts.authenticate_token(&token, &[], NOW_UNIX_SECONDS);
        for user in [external, account].into_iter().flatten().flatten() {
            check(mode, header, claims, &user);
        }
    });
}

/// Asserts that an accepted token was signed with the trusted key and has the trusted issuer. For
/// an external token, also checks the expiry, the required claim and the mapped user and groups.
fn check(mode: u8, header: &str, claims: &str, user: &TokenUser) {
    assert_eq!(mode % 4, 0, "nobody signed {header} {claims}");
    // As in Go, an unused claim may hold a number that is out of range.
    let claims = Members::parse(claims).expect("they were read");
    let claims: Value = claims.iter().map(|(name, text)| (name, json(text))).collect();
    assert_eq!(claims["iss"], ISSUER);
    let name = &user.user.name;
    assert!(name.starts_with("ext:") || name.starts_with("system:serviceaccount:"), "{name}");
    if name.starts_with("ext:") {
        assert!(claims["exp"].as_f64().is_some_and(|exp| exp >= NOW_UNIX_SECONDS as f64 - 1.0));
        assert_eq!(claims["tenant"], "blue");
        assert_eq!(claims["sub"].as_str(), name.strip_prefix("ext:"));
        assert!(user.user.groups.iter().all(|group| group.starts_with("g:")));
    }
}
