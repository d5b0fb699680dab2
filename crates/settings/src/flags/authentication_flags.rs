//! The flags of authentication.

use std::path::PathBuf;

use auth::authenticate::FrontProxy;
use auth::authenticate::jwt::SigningAlgorithm;
use auth::authorize::AuthorizationMode;

use super::flag::{AUTHENTICATION, Flag, Kind, flag};
use super::reader::Reader;
use crate::config::{
    AuthenticationSettings, FrontProxyFlags, IssuerFlags, OidcFlags, TokenWebhookFlags,
};

/// The issuer of service account tokens if no flag names one.
const ISSUER: &str = "https://kubernetes.default.svc";

pub(super) static AUTHENTICATION_FLAGS: &[Flag] = &[
    flag(
        AUTHENTICATION,
        "anonymous-auth",
        Kind::Bool,
        "true",
        "Authenticate requests without credentials as system:anonymous",
    ),
    flag(
        AUTHENTICATION,
        "client-ca-file",
        Kind::Text,
        "",
        "CAs of client certificates, in addition to the generated CA",
    ),
    flag(
        AUTHENTICATION,
        "token-auth-file",
        Kind::Text,
        "",
        "A file of bearer tokens: token,user,uid,\"group1,group2\"",
    ),
    flag(
        AUTHENTICATION,
        "service-account-key-file",
        Kind::Array,
        "",
        "Public or private keys that verify service account tokens",
    ),
    flag(
        AUTHENTICATION,
        "service-account-signing-key-file",
        Kind::Text,
        "",
        "The key that signs service account tokens, instead of a generated one",
    ),
    flag(
        AUTHENTICATION,
        "service-account-issuer",
        Kind::Array,
        "",
        "The issuer of service account tokens; https://kubernetes.default.svc by default",
    ),
    flag(
        AUTHENTICATION,
        "service-account-max-token-expiration",
        Kind::Duration,
        "0s",
        "The maximum lifetime of a requested token; 0 means no limit",
    ),
    flag(
        AUTHENTICATION,
        "service-account-extend-token-expiration",
        Kind::Bool,
        "true",
        "Let the tokens that kubelets mount into pods last a year, for programs that never reload them",
    ),
    flag(
        AUTHENTICATION,
        "service-account-jwks-uri",
        Kind::Text,
        "",
        "The jwks_uri of the OpenID configuration; a path on this server by default",
    ),
    flag(
        AUTHENTICATION,
        "api-audiences",
        Kind::List,
        "",
        "The audiences of which a token must have one; all service account issuers by default",
    ),
    flag(
        AUTHENTICATION,
        "authentication-config",
        Kind::Text,
        "",
        "A file with an AuthenticationConfiguration: JWT issuers and anonymous access; reloaded when it changes",
    ),
    flag(
        AUTHENTICATION,
        "oidc-issuer-url",
        Kind::Text,
        "",
        "The https URL of an OpenID Connect issuer",
    ),
    flag(AUTHENTICATION, "oidc-client-id", Kind::Text, "", "The audience of the issuer's tokens"),
    flag(
        AUTHENTICATION,
        "oidc-username-claim",
        Kind::Text,
        "sub",
        "The claim with the user's name",
    ),
    flag(
        AUTHENTICATION,
        "oidc-username-prefix",
        Kind::Text,
        "",
        "The prefix of user names; <issuer># by default, or no prefix if the claim is email; - turns it off",
    ),
    flag(AUTHENTICATION, "oidc-groups-claim", Kind::Text, "", "The claim with the user's groups"),
    flag(AUTHENTICATION, "oidc-groups-prefix", Kind::Text, "", "The prefix of group names"),
    flag(
        AUTHENTICATION,
        "oidc-required-claim",
        Kind::Array,
        "",
        "A claim that must have a value, as name=value; repeat the flag for several",
    ),
    flag(
        AUTHENTICATION,
        "oidc-signing-algs",
        Kind::List,
        "RS256",
        "The accepted signing algorithms: RS, ES or PS with 256, 384 or 512",
    ),
    flag(
        AUTHENTICATION,
        "oidc-ca-file",
        Kind::Text,
        "",
        "The CA of the issuer's certificate; the system's CAs by default",
    ),
    flag(
        AUTHENTICATION,
        "oidc-jwks-file",
        Kind::Array,
        "",
        "An issuer's keys from a file instead of its URL, as issuer=file",
    ),
    flag(
        AUTHENTICATION,
        "enable-bootstrap-token-auth",
        Kind::Bool,
        "false",
        "Accept tokens from Secrets of type bootstrap.kubernetes.io/token in kube-system",
    ),
    flag(
        AUTHENTICATION,
        "requestheader-client-ca-file",
        Kind::Text,
        "",
        "The CA of front proxies, which name the user in headers",
    ),
    flag(
        AUTHENTICATION,
        "requestheader-allowed-names",
        Kind::List,
        "",
        "The common names that front proxies may have; any by default",
    ),
    flag(
        AUTHENTICATION,
        "requestheader-username-headers",
        Kind::List,
        "",
        "Headers that may name the user, such as X-Remote-User",
    ),
    flag(
        AUTHENTICATION,
        "requestheader-uid-headers",
        Kind::List,
        "",
        "Headers that may hold the user's uid, such as X-Remote-Uid",
    ),
    flag(
        AUTHENTICATION,
        "requestheader-group-headers",
        Kind::List,
        "",
        "Headers that hold the user's groups, such as X-Remote-Group",
    ),
    flag(
        AUTHENTICATION,
        "requestheader-extra-headers-prefix",
        Kind::List,
        "",
        "The prefixes of headers with the user's extras, such as X-Remote-Extra-",
    ),
    flag(
        AUTHENTICATION,
        "service-account-lookup",
        Kind::Bool,
        "true",
        "Accept the token of a Secret only while that Secret exists",
    ),
    flag(
        AUTHENTICATION,
        "authentication-token-webhook-config-file",
        Kind::Text,
        "",
        "The kubeconfig of a webhook that reviews bearer tokens",
    ),
    flag(
        AUTHENTICATION,
        "authentication-token-webhook-version",
        Kind::Text,
        "v1beta1",
        "The version of its TokenReviews: v1 or v1beta1",
    ),
    flag(
        AUTHENTICATION,
        "authentication-token-webhook-cache-ttl",
        Kind::Duration,
        "2m0s",
        "How long its responses are cached",
    ),
];

pub(super) fn read(reader: &mut Reader<'_>, modes: &[AuthorizationMode]) -> AuthenticationSettings {
    let mut own_issuers = reader.array("service-account-issuer");
    if own_issuers.is_empty() {
        own_issuers.push(ISSUER.to_owned());
    }
    let audiences: Vec<_> =
        reader.exact_list("api-audiences").into_iter().map(str::to_owned).collect();
    let public_keys = reader.array("service-account-key-file");

    AuthenticationSettings {
        // Like kube-apiserver, disable anonymous requests with the AlwaysAllow authorizer.
        anonymous_auth: reader.boolean("anonymous-auth")
            && !modes.contains(&AuthorizationMode::AlwaysAllow),
        anonymous_auth_given: !reader.given("anonymous-auth").is_empty(),
        issuers: issuers(reader),
        issuer_key_files: key_files(reader),
        front_proxy: front_proxy(reader),
        client_ca_file: reader.path("client-ca-file"),
        bootstrap_tokens: reader.boolean("enable-bootstrap-token-auth"),
        token_auth_file: reader.path("token-auth-file"),
        service_account_key_files: public_keys.into_iter().map(PathBuf::from).collect(),
        service_account_signing_key_file: reader.path("service-account-signing-key-file"),
        api_audiences: if audiences.is_empty() { own_issuers.clone() } else { audiences },
        service_account_issuers: own_issuers,
        token_seconds_max: token_seconds_max(reader),
        extends_tokens: reader.boolean("service-account-extend-token-expiration"),
        jwks_uri: reader.optional("service-account-jwks-uri"),
        service_account_lookup: reader.boolean("service-account-lookup"),
        token_webhook: token_webhook(reader),
    }
}

/// The flags that configure an OIDC issuer.
const OIDC: [&str; 9] = [
    "oidc-issuer-url",
    "oidc-client-id",
    "oidc-username-claim",
    "oidc-username-prefix",
    "oidc-groups-claim",
    "oidc-groups-prefix",
    "oidc-required-claim",
    "oidc-signing-algs",
    "oidc-ca-file",
];

fn issuers(reader: &mut Reader<'_>) -> IssuerFlags {
    let given = OIDC.into_iter().any(|name| !reader.given(name).is_empty());
    match reader.path("authentication-config") {
        Some(path) => {
            if given {
                reader.add_error(
                    "authentication-config file and oidc-* flags are mutually exclusive",
                );
            }
            IssuerFlags::File(path)
        }
        None if given => IssuerFlags::Oidc(Box::new(oidc(reader))),
        None => IssuerFlags::None,
    }
}

fn oidc(reader: &mut Reader<'_>) -> OidcFlags {
    let text = |name: &str| reader.text(name).to_owned();
    let mut flags = OidcFlags {
        issuer_url: text("oidc-issuer-url"),
        client_id: text("oidc-client-id"),
        username_claim: text("oidc-username-claim"),
        username_prefix: text("oidc-username-prefix"),
        groups_claim: text("oidc-groups-claim"),
        groups_prefix: text("oidc-groups-prefix"),
        ca_file: reader.path("oidc-ca-file"),
        ..OidcFlags::default()
    };

    if flags.issuer_url.is_empty() || flags.client_id.is_empty() {
        reader.add_error(
            "oidc-issuer-url and oidc-client-id must be specified together when any oidc-* flags \
             are set",
        );
    }

    flags.required_claims = pairs(reader, "oidc-required-claim");

    for name in reader.list("oidc-signing-algs") {
        match name.parse::<SigningAlgorithm>() {
            Ok(algorithm) => flags.signing_algorithms.push(algorithm),
            Err(unknown) => reader.add_error(unknown.to_string()),
        }
    }

    flags
}

/// Reads `--oidc-jwks-file`: pairs of an issuer and the file with its key set.
fn key_files(reader: &mut Reader<'_>) -> Vec<(String, PathBuf)> {
    let pairs = pairs(reader, "oidc-jwks-file");
    pairs.into_iter().map(|(issuer, path)| (issuer, PathBuf::from(path))).collect()
}

/// Parses `name=value` pairs. If a name is repeated, its last value counts.
fn pairs(reader: &mut Reader<'_>, flag: &str) -> Vec<(String, String)> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    for text in reader.given(flag) {
        let Some((name, value)) = text.split_once('=') else {
            reader.reject_value(flag, text, "malformed pair, expect string=string");
            continue;
        };
        let name = name.trim();
        let value = value.trim();
        pairs.retain(|(known, _)| known != name);
        pairs.push((name.to_owned(), value.to_owned()));
    }
    pairs
}

fn front_proxy(reader: &mut Reader<'_>) -> Option<FrontProxyFlags> {
    let mut list = |name: &str| -> Vec<String> {
        let blank = |value: &&str| value.split(',').any(|item| item.trim().is_empty());
        if reader.given(name).iter().any(|value| !value.is_empty() && blank(value)) {
            reader.add_error(format!("empty value in \"{name}\""));
        }
        reader.exact_list(name).into_iter().map(str::to_owned).collect()
    };
    let proxy = FrontProxy {
        username_headers: list("requestheader-username-headers"),
        uid_headers: list("requestheader-uid-headers"),
        group_headers: list("requestheader-group-headers"),
        extra_header_prefixes: list("requestheader-extra-headers-prefix"),
        allowed_names: list("requestheader-allowed-names"),
    };
    let client_ca_file = reader.path("requestheader-client-ca-file")?;
    Some(FrontProxyFlags { client_ca_file, proxy })
}

fn token_seconds_max(reader: &mut Reader<'_>) -> Option<i64> {
    let name = "service-account-max-token-expiration";
    let given = Some(reader.duration(name)).filter(|given| !given.is_zero())?;
    if !(3600..=1 << 32).contains(&given.as_secs()) {
        reader.add_error(format!("the {name} must be between 1 hour and 2^32 seconds"));
    }
    Some(given.as_secs().cast_signed())
}

fn token_webhook(reader: &mut Reader<'_>) -> Option<TokenWebhookFlags> {
    let ttl = reader.duration("authentication-token-webhook-cache-ttl");
    let file = reader.path("authentication-token-webhook-config-file")?;
    Some(TokenWebhookFlags {
        file,
        version: reader.review_version("authentication-token-webhook-version")?,
        ttl,
    })
}
