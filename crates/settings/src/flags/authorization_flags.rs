//! The flags of authorization.

use std::path::PathBuf;

use api::quote::go_quote;
use auth::authorize::AuthorizationMode;

use super::flag::{AUTHORIZATION, Flag, Kind, flag};
use super::reader::Reader;
use crate::config::{AccessWebhookFlags, AuthorizationSettings};

pub(super) static AUTHORIZATION_FLAGS: &[Flag] = &[
    flag(
        AUTHORIZATION,
        "authorization-mode",
        Kind::List,
        "RBAC",
        "The authorizers, in order: RBAC, Node, Webhook, AlwaysAllow, AlwaysDeny",
    ),
    flag(
        AUTHORIZATION,
        "authorization-config",
        Kind::Text,
        "",
        "A file with an AuthorizationConfiguration, instead of --authorization-mode; reloaded when it changes",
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
];

pub(super) fn read(reader: &mut Reader<'_>) -> AuthorizationSettings {
    AuthorizationSettings {
        modes: authorization_modes(reader),
        webhook: access_webhook(reader),
        config_file: authorization_config(reader),
    }
}

/// The `--authorization-webhook-*` flags that were given without the mode `Webhook`.
pub(super) fn without_effect(reader: &Reader<'_>) -> impl Iterator<Item = &'static str> {
    let is_off = webhook_position(reader).is_none();
    let names = AUTHORIZATION_FLAGS.iter().map(|flag| flag.name);
    names.filter(move |name| {
        is_off && name.starts_with("authorization-webhook-") && reader.has_meaningful_value(name)
    })
}

fn authorization_modes(reader: &mut Reader<'_>) -> Vec<AuthorizationMode> {
    let names = reader.list("authorization-mode");
    if names.is_empty() {
        reader.add_error("at least one authorization-mode must be passed");
    }

    let mut modes = Vec::new();
    let mut repeated = false;
    for name in &names {
        match name.parse::<AuthorizationMode>() {
            Ok(mode) => {
                repeated |= modes.contains(&mode);
                modes.push(mode);
            }
            Err(_) if *name == "Webhook" => {
                repeated |= names.iter().filter(|other| *other == name).count() > 1;
            }
            Err(_) if *name == "ABAC" => {
                reader.add_error(format!(
                    "authorization-mode {name} is not supported by this server"
                ));
            }
            Err(unknown) => reader.add_error(unknown.to_string()),
        }
    }

    if repeated {
        let names: Vec<_> = names.iter().map(|name| go_quote(name)).collect();
        let names = names.join(" ");
        reader.add_error(format!("authorization-mode [{names}] has mode specified more than once"));
    }
    modes
}

fn webhook_position(reader: &Reader<'_>) -> Option<usize> {
    reader.list("authorization-mode").iter().position(|mode| *mode == "Webhook")
}

fn access_webhook(reader: &mut Reader<'_>) -> Option<AccessWebhookFlags> {
    let authorized_ttl = reader.duration("authorization-webhook-cache-authorized-ttl");
    let unauthorized_ttl = reader.duration("authorization-webhook-cache-unauthorized-ttl");
    let position = webhook_position(reader)?;
    let file = reader.path("authorization-webhook-config-file");
    if file.is_none() {
        reader.add_error("authorization-mode Webhook's authorization config file not passed");
    }
    let version = reader.review_version("authorization-webhook-version")?;
    Some(AccessWebhookFlags { position, file: file?, version, authorized_ttl, unauthorized_ttl })
}

/// The flags that `--authorization-config` replaces, and so cannot be combined with.
const REPLACED_BY_FILE: [&str; 5] = [
    "authorization-mode",
    "authorization-webhook-config-file",
    "authorization-webhook-version",
    "authorization-webhook-cache-authorized-ttl",
    "authorization-webhook-cache-unauthorized-ttl",
];

fn authorization_config(reader: &mut Reader<'_>) -> Option<PathBuf> {
    let path = reader.path("authorization-config")?;
    if REPLACED_BY_FILE.into_iter().any(|name| !reader.given(name).is_empty()) {
        reader.add_error(
            "--authorization-config can not be specified when --authorization-mode or \
             --authorization-webhook-* flags are defined",
        );
    }
    Some(path)
}
