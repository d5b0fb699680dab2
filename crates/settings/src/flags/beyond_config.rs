//! Reads the flags for the settings that have no field in [`Config`].

use super::flag::Kind;
use super::reader::Reader;
use super::{audit_flags, etcd_flags, kubelet_flags, table, values};
use crate::config::{Config, EncryptionFlags, Lag, Lags, Settings};

const ENCRYPTION: &str = "encryption-provider-config";
const RELOAD: &str = "encryption-provider-config-automatic-reload";

pub(super) fn settings(reader: &mut Reader<'_>, mut config: Config) -> Settings {
    config.without_effect.extend(audit_flags::without_effect(reader));
    config.without_effect.extend(kubelet_flags::without_effect(reader));
    // Use `only`, which discards errors, so that an invalid boolean is reported once, by `read`.
    if reader.only(RELOAD).boolean(RELOAD) && reader.path(ENCRYPTION).is_none() {
        config.without_effect.push(RELOAD);
    }
    if !matches!(reader.text("endpoint-reconciler-type"), "lease" | "master-count" | "none" | "") {
        config.without_effect.push("endpoint-reconciler-type");
    }

    let beyond_config = beyond_config(reader, &config);
    // This is computed here and not in `read`, because a flag that changes the result of `read`
    // counts as one that `Config` cannot hold. `into_config` would then report
    // `--oidc-required-claim` as having no effect.
    let splits_required_claim =
        reader.given("oidc-required-claim").iter().any(|claim| claim.contains(','));
    // `-v` is skipped, because kube-apiserver also reads it as decimal.
    let integers = table::ours().filter(|flag| flag.kind == Kind::Integer && flag.name != "v");
    let with_leading_zero = integers
        .map(|flag| flag.name)
        .filter(|name| values::looks_octal(reader.text(name)))
        .collect();

    Settings {
        beyond_config,
        splits_required_claim,
        with_leading_zero,
        etcd_stub: etcd_flags::stub(reader),
        names_kubeconfig: reader.path("kubeconfig-out").is_some(),
        ..read(reader, config)
    }
}

fn read(reader: &mut Reader<'_>, config: Config) -> Settings {
    let reloads = reader.boolean(RELOAD);
    let directives = reader.list("strict-transport-security-directives");

    Settings {
        names_kubeconfig: config.kubeconfig_out != config.data_dir.join("kubeconfig"),
        config,
        beyond_config: Vec::new(),
        cluster_mode: None,
        etcd_stub: None,
        splits_required_claim: false,
        with_leading_zero: Vec::new(),
        keeps_endpoints: reader.text("endpoint-reconciler-type") != "none",
        renews_identity: true,
        collects_garbage: reader.boolean("enable-garbage-collector"),
        simulates_webhooks: reader.boolean("simulate-webhooks"),
        event_ttl: reader.duration("event-ttl"),
        pod_deletion_pause: reader.duration("pod-deletion-pause"),
        write_response_pause: reader.duration("write-response-pause"),
        kubelet: kubelet_flags::kubelet(reader),
        watch_lag: watch_lag(reader),
        create_log: reader.path("log-creates"),
        write_record: reader.path("record-writes"),
        audit_webhook: audit_flags::webhook(reader),
        encryption: reader.path(ENCRYPTION).map(|file| EncryptionFlags { file, reloads }),
        allows_privileged: reader.boolean("allow-privileged"),
        strict_transport_security: directives.into_iter().map(str::to_owned).collect(),
        serves_http2: !reader.boolean("disable-http2-serving"),
        routes_to_endpoints: reader.boolean("enable-aggregator-routing"),
        server_names: Vec::new(),
        jwks_uri: reader.optional("service-account-jwks-uri"),
        extends_tokens: reader.boolean("service-account-extend-token-expiration"),
        egress_selectors: reader.path("egress-selector-config-file"),
    }
}

fn watch_lag(reader: &mut Reader<'_>) -> Lags {
    const FLAG: &str = "watch-lag";
    // An empty item is an error, because it most likely comes from an unset shell variable.
    let items = reader.given(FLAG).into_iter().flat_map(|value| value.split(',')).map(str::trim);
    let read =
        |item| Lag::parse(item).map_err(|why| reader.reject_value(FLAG, item, &why.to_string()));
    Lags(items.map(read).filter_map(Result::ok).collect())
}

/// Returns the flags that change a setting outside `Config` from its default. Each flag is read
/// alone and the result is compared with the defaults. That way a new flag need not be listed
/// anywhere, and `--event-ttl=60m` counts as the default.
fn beyond_config(reader: &Reader<'_>, config: &Config) -> Vec<&'static str> {
    let defaults = Settings::from(config.clone());
    let set = table::ours().map(|flag| flag.name).filter(|name| reader.is_set(name));
    set.filter(|name| read(&mut reader.only(name), config.clone()) != defaults).collect()
}

impl From<Config> for Settings {
    /// Uses the flags' defaults for all settings that `Config` lacks.
    fn from(config: Config) -> Self {
        read(&mut Reader::without_flags(), config)
    }
}

/// Reduces the settings to their `Config`. The flags that it cannot hold are added to
/// `without_effect`. Startup then fails if one of them is marked with `Flag::restricting`.
pub fn into_config(settings: Settings) -> Config {
    let Settings { mut config, beyond_config, .. } = settings;
    config.without_effect.extend(beyond_config);
    config
}
