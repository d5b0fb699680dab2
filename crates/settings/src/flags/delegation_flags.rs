//! The flags of authentication and authorization webhooks, and of aggregated API servers.

use delegation::Version;

use super::flag::{AUTHENTICATION, AUTHORIZATION, Flag, Kind, flag};
use super::reader::Reader;
use crate::config::{AccessWebhookFlags, AggregationFlags, TokenWebhookFlags};

const AGGREGATION: &str = "Aggregated API servers";

pub(super) static DELEGATION_FLAGS: &[Flag] = &[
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
    flag(
        AUTHORIZATION,
        "authorization-webhook-config-file",
        Kind::Text,
        "",
        "The kubeconfig of the authorization webhook, for the mode Webhook",
    ),
    flag(
        AUTHORIZATION,
        "authorization-webhook-version",
        Kind::Text,
        "v1beta1",
        "The version of its SubjectAccessReviews: v1 or v1beta1",
    ),
    flag(
        AUTHORIZATION,
        "authorization-webhook-cache-authorized-ttl",
        Kind::Duration,
        "5m0s",
        "How long a response of the webhook that allows a request is cached",
    ),
    flag(
        AUTHORIZATION,
        "authorization-webhook-cache-unauthorized-ttl",
        Kind::Duration,
        "30s",
        "How long any other response of the webhook is cached",
    ),
    flag(
        AGGREGATION,
        "proxy-client-cert-file",
        Kind::Text,
        "",
        "The client certificate with which this server authenticates to aggregated API servers as a front proxy",
    ),
    flag(
        AGGREGATION,
        "proxy-client-key-file",
        Kind::Text,
        "",
        "The key of --proxy-client-cert-file",
    ),
    flag(
        AGGREGATION,
        "aggregator-reject-forwarding-redirect",
        Kind::Bool,
        "true",
        "Respond with 502 instead of forwarding their redirects",
    ),
    flag(
        AGGREGATION,
        "enable-aggregator-routing",
        Kind::Bool,
        "false",
        "Ask HTTPS_PROXY for an endpoint of a Service instead of its cluster IP",
    ),
];

fn webhook_position(reader: &Reader<'_>) -> Option<usize> {
    reader.list("authorization-mode").iter().position(|mode| *mode == "Webhook")
}

/// The flags that were given but have no effect: `--authorization-webhook-*` without the mode
/// `Webhook`, and either `--proxy-client-*` flag without the other.
pub(super) fn without_effect(reader: &Reader<'_>) -> impl Iterator<Item = &'static str> {
    let is_off = |name: &str| {
        (name.starts_with("authorization-webhook-") && webhook_position(reader).is_none())
            || (name.starts_with("proxy-client-") && proxy_client(reader).is_none())
    };
    DELEGATION_FLAGS
        .iter()
        .map(|flag| flag.name)
        .filter(move |name| is_off(name) && reader.has_meaningful_value(name))
}

pub(super) fn token_webhook(reader: &mut Reader<'_>) -> Option<TokenWebhookFlags> {
    let ttl = reader.duration("authentication-token-webhook-cache-ttl");
    let file = reader.path("authentication-token-webhook-config-file")?;
    Some(TokenWebhookFlags {
        file,
        version: version(reader, "authentication-token-webhook-version")?,
        ttl,
    })
}

pub(super) fn access_webhook(reader: &mut Reader<'_>) -> Option<AccessWebhookFlags> {
    let authorized_ttl = reader.duration("authorization-webhook-cache-authorized-ttl");
    let unauthorized_ttl = reader.duration("authorization-webhook-cache-unauthorized-ttl");
    let position = webhook_position(reader)?;
    let file = reader.path("authorization-webhook-config-file");
    if file.is_none() {
        reader.add_error("authorization-mode Webhook's authorization config file not passed");
    }
    let version = version(reader, "authorization-webhook-version")?;
    Some(AccessWebhookFlags { position, file: file?, version, authorized_ttl, unauthorized_ttl })
}

fn version(reader: &mut Reader<'_>, flag: &str) -> Option<Version> {
    let name = reader.text(flag);
    let version = Version::named(name);
    if version.is_none() {
        reader.reject_value(flag, name, "must be v1 or v1beta1");
    }
    version
}

fn proxy_client(reader: &Reader<'_>) -> Option<(std::path::PathBuf, std::path::PathBuf)> {
    reader.path("proxy-client-cert-file").zip(reader.path("proxy-client-key-file"))
}

pub(super) fn aggregation(reader: &mut Reader<'_>) -> AggregationFlags {
    AggregationFlags {
        proxy_client: proxy_client(reader),
        rejects_redirects: reader.boolean("aggregator-reject-forwarding-redirect"),
    }
}
