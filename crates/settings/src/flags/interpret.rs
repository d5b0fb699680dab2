//! Turns the parsed flags into settings.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use admission::AdmissionPlugins;
use auth::authorize::AuthorizationMode;
use clap::ArgMatches;
use controllers::Controllers;
use controllers::internal::SimulationOptions;
use features::internal::with_compatibility;
use features::{Features, Release};
use kinds::admission::TolerationSeconds;
use kinds::services::{Network, NodePorts, RangeError};
use registry::RuntimeConfig;
use registry::internal::with_later_versions;
use storage::BackendKind;
use validation::text::go_quote;

use super::persona::Persona;
use super::reader::{Mode, Reader};
use super::{
    audit_flags, beyond_config, cluster_mode, delegation_flags, etcd_flags, identity_flags,
    serving_flags, shutdown_flags,
};
use crate::config::{Config, FeatureGates, ManifestSource, Settings};

/// The issuer of service account tokens if no flag names one.
const ISSUER: &str = "https://kubernetes.default.svc";

/// The maximum of `--goaway-chance`.
const GOAWAY_CHANCE_MAX: f64 = 0.02;

/// Builds the settings from the flags of all sources. Later sources override or add to earlier
/// ones.
///
/// # Errors
///
/// One message for each invalid flag or combination of flags.
pub(super) fn interpret(sources: &[&ArgMatches], mode: Mode) -> Result<Settings, Vec<String>> {
    let mut reader = Reader::new(sources, mode);
    let mut config = config(&mut reader);
    let cluster_mode = cluster_mode::complete(&mut reader, &mut config);

    if config.storage_backend != BackendKind::Memory && !reader.writes_to("data-dir") {
        reader.add_error("a temporary server needs --data-dir to store objects on disk");
    }
    if config.priority_and_fairness && config.server_concurrency() == 0 && reader.errors.is_empty()
    {
        reader.add_error(
            "invalid configuration: MaxRequestsInFlight=0 and MaxMutatingRequestsInFlight=0; \
             they must add up to something positive",
        );
    }

    let settings = Settings { cluster_mode, ..beyond_config::settings(&mut reader, config) };
    if reader.errors.is_empty() { Ok(settings) } else { Err(reader.errors) }
}

fn config(reader: &mut Reader<'_>) -> Config {
    let data_dir = data_dir(reader);
    let issuers = list_or_default(reader.array("service-account-issuer"), ISSUER);
    let audiences: Vec<_> =
        reader.exact_list("api-audiences").into_iter().map(str::to_owned).collect();
    let modes = authorization_modes(reader);
    let admission = admission(reader);
    let service_networks = service_networks(reader);

    let bare = !admission.plugins.has("ServiceAccount");
    let feature_gates = feature_gates(reader);
    let release = feature_gates.features.release();

    Config {
        storage_backend: storage_backend(reader),
        etcd: etcd_flags::etcd(reader),
        compaction_interval: reader.duration("etcd-compaction-interval"),
        count_objects_period: reader.duration("etcd-count-metric-poll-period"),
        bind_address: reader.address("bind-address").unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        secure_port: secure_port(reader),
        tls: tls(reader),
        tls_protocol: serving_flags::protocol(reader),
        connections: serving_flags::bounds(reader),
        advertise_address: reader.address("advertise-address"),
        external_hostname: reader.optional("external-hostname"),
        service_address: service_networks.first().map(|network| network.first()),
        service_networks,
        service_node_ports: service_node_ports(reader),
        request_timeout: reader.duration("request-timeout"),
        min_request_timeout: Duration::from_secs(reader.count("min-request-timeout")),
        max_requests_inflight: reader.count("max-requests-inflight"),
        max_mutating_requests_inflight: reader.count("max-mutating-requests-inflight"),
        priority_and_fairness: reader.boolean("enable-priority-and-fairness"),
        feature_gates,
        runtime_config: runtime_config(reader),
        goaway_chance: goaway_chance(reader),
        rehearsal: reader.boolean("enable-rehearsal"),
        profiling: reader.boolean("profiling"),
        // Like kube-apiserver, disable anonymous requests with the AlwaysAllow authorizer.
        anonymous_auth: reader.boolean("anonymous-auth")
            && !modes.contains(&AuthorizationMode::AlwaysAllow),
        anonymous_auth_given: !reader.given("anonymous-auth").is_empty(),
        issuers: identity_flags::issuers(reader),
        issuer_key_files: identity_flags::key_files(reader),
        front_proxy: identity_flags::front_proxy(reader),
        client_ca_file: reader.path("client-ca-file"),
        bootstrap_tokens: reader.boolean("enable-bootstrap-token-auth"),
        token_auth_file: reader.path("token-auth-file"),
        service_account_key_files: paths(reader.array("service-account-key-file")),
        service_account_signing_key_file: reader.path("service-account-signing-key-file"),
        api_audiences: if audiences.is_empty() { issuers.clone() } else { audiences },
        service_account_issuers: issuers,
        token_seconds_max: token_seconds_max(reader),
        service_account_lookup: reader.boolean("service-account-lookup"),
        token_webhook: delegation_flags::token_webhook(reader),
        authorization_modes: modes,
        access_webhook: delegation_flags::access_webhook(reader),
        aggregation: delegation_flags::aggregation(reader),
        controllers: controllers(reader, bare),
        restricts_nodes: admission.plugins.has("NodeRestriction"),
        admission,
        admission_config: reader.path("admission-control-config-file"),
        authorization_config: identity_flags::authorization_config(reader),
        audit: audit_flags::audit(reader, release),
        shutdown: shutdown_flags::shutdown(reader),
        logging_format: shutdown_flags::logging_format(reader),
        verbosity: reader.count("v"),
        ends_with_parent: matches!(reader.mode, Mode::Program(persona) if persona.ends_with_parent()),
        load: load(reader),
        keeps_pki: reader.writes_to("cert-dir"),
        writes_kubeconfig: writes_kubeconfig(reader),
        without_effect: reader
            .without_effect()
            .into_iter()
            .chain(etcd_flags::without_effect(reader))
            .chain(delegation_flags::without_effect(reader))
            .collect(),
        cert_dir: reader.path("cert-dir").unwrap_or_else(|| data_dir.join("pki")),
        kubeconfig_out: reader
            .path("kubeconfig-out")
            .unwrap_or_else(|| data_dir.join("kubeconfig")),
        data_dir,
    }
}

fn load(reader: &mut Reader<'_>) -> Vec<ManifestSource> {
    let paths = reader.given("load");
    // An empty path most likely comes from an unset shell variable.
    if paths.contains(&"") {
        reader.reject_value("load", "", "must name a file or directory");
    }
    paths.into_iter().map(|path| ManifestSource::Path(path.into())).collect()
}

fn token_seconds_max(reader: &mut Reader<'_>) -> Option<i64> {
    let name = "service-account-max-token-expiration";
    let given = Some(reader.duration(name)).filter(|given| !given.is_zero())?;
    if !(3600..=1 << 32).contains(&given.as_secs()) {
        reader.add_error(format!("the {name} must be between 1 hour and 2^32 seconds"));
    }
    Some(given.as_secs().cast_signed())
}

/// Returns the data directory. Under envtest it defaults to `--cert-dir`, because a test does not
/// expect kube-apiserver to write into the working directory.
fn data_dir(reader: &Reader<'_>) -> PathBuf {
    cert_dir_as_data_dir(reader).unwrap_or_else(|| PathBuf::from(reader.text("data-dir")))
}

fn cert_dir_as_data_dir(reader: &Reader<'_>) -> Option<PathBuf> {
    reader.path("cert-dir").filter(|_| {
        reader.mode == Mode::Program(Persona::KubeApiserver) && reader.given("data-dir").is_empty()
    })
}

/// Whether the server writes a kubeconfig. It does not write one into a read-only `--cert-dir`,
/// because kube-apiserver, which writes no kubeconfig, starts with such a directory.
fn writes_kubeconfig(reader: &Reader<'_>) -> bool {
    let is_read_only = cert_dir_as_data_dir(reader).is_some_and(|it| system::os::is_read_only(&it));
    reader.path("kubeconfig-out").is_some() || reader.writes_to("kubeconfig-out") && !is_read_only
}

fn list_or_default(list: Vec<String>, default: &str) -> Vec<String> {
    if list.is_empty() { vec![default.to_owned()] } else { list }
}

fn paths(list: Vec<String>) -> Vec<PathBuf> {
    list.into_iter().map(PathBuf::from).collect()
}

fn secure_port(reader: &mut Reader<'_>) -> u16 {
    let port = reader.integer("secure-port");
    u16::try_from(port).unwrap_or_else(|_| {
        reader.add_error(format!("--secure-port {port} must be between 0 and 65535, inclusive"));
        0
    })
}

/// Reads the service CIDRs. The first one contains the address of the Service `kubernetes`.
fn service_networks(reader: &mut Reader<'_>) -> Vec<Network> {
    const FLAG: &str = "service-cluster-ip-range";
    let mut networks = Vec::new();
    for text in reader.text(FLAG).split(',').map(str::trim).filter(|text| !text.is_empty()) {
        match text.parse::<Network>() {
            Ok(network) => networks.push(network),
            Err(why) => reader.reject_value(FLAG, text, &why.to_string()),
        }
    }
    let why = match networks[..] {
        [first, second] if first.family() == second.family() => {
            format!("--{FLAG}[0] and --{FLAG}[1] must be of different IP family")
        }
        [_, _, _, ..] => format!("--{FLAG} must not contain more than two entries"),
        _ => return networks,
    };
    reader.add_error(why);
    networks
}

fn service_node_ports(reader: &mut Reader<'_>) -> NodePorts {
    const FLAG: &str = "service-node-port-range";
    let text = reader.text(FLAG);
    if text.is_empty() {
        return NodePorts::default();
    }
    text.parse().unwrap_or_else(|why: RangeError| {
        reader.reject_value(FLAG, text, &why.to_string());
        NodePorts::default()
    })
}

fn tls(reader: &mut Reader<'_>) -> Option<(PathBuf, PathBuf)> {
    match (reader.path("tls-cert-file"), reader.path("tls-private-key-file")) {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => None,
        _ => {
            reader.add_error("--tls-cert-file and --tls-private-key-file go together");
            None
        }
    }
}

fn storage_backend(reader: &mut Reader<'_>) -> BackendKind {
    match reader.text("storage-backend") {
        // With etcd, this server stores no objects on its own disk.
        _ if etcd_flags::uses_etcd(reader) => BackendKind::Memory,
        // These are kube-apiserver's values for its own backend, which sled replaces here.
        "etcd3" | "" => BackendKind::Sled,
        name => BackendKind::from_name(name).unwrap_or_else(|| {
            reader.reject_value("storage-backend", name, "must be sled, memory or etcd");
            BackendKind::Memory
        }),
    }
}

fn feature_gates(reader: &mut Reader<'_>) -> FeatureGates {
    let features = Release::from_flag(reader.given_last("emulated-version")).and_then(|release| {
        let features =
            Features::from_flag(release.unwrap_or_default(), reader.given("feature-gates"))?;
        Ok(reader.list("min-compatibility-version").into_iter().fold(features, with_compatibility))
    });
    FeatureGates {
        features: features
            .inspect_err(|error| reader.add_error(error.to_string()))
            .unwrap_or_default(),
    }
}

fn runtime_config(reader: &mut Reader<'_>) -> RuntimeConfig {
    let config = RuntimeConfig::parse(reader.list("runtime-config")).unwrap_or_else(|errors| {
        for error in errors {
            reader.add_error(error);
        }
        RuntimeConfig::default()
    });
    let of_beta = reader.boolean("emulation-forward-compatible");
    let by_name = reader.boolean("runtime-config-emulation-forward-compatible");
    with_later_versions(config, of_beta, by_name)
}

fn admission(reader: &mut Reader<'_>) -> admission::Config {
    let tolerations = TolerationSeconds {
        not_ready: reader.integer("default-not-ready-toleration-seconds"),
        unreachable: reader.integer("default-unreachable-toleration-seconds"),
    };
    admission::Config {
        plugins: admission_plugins(reader),
        tolerations,
        ..admission::Config::default()
    }
}

fn admission_plugins(reader: &mut Reader<'_>) -> AdmissionPlugins {
    let [enabled, disabled] =
        ["enable-admission-plugins", "disable-admission-plugins"].map(|flag| reader.list(flag));
    let parsed = if reader.given("admission-control").is_empty() {
        AdmissionPlugins::parse(&enabled, &disabled)
    } else if enabled.is_empty() && disabled.is_empty() {
        AdmissionPlugins::only(&reader.list("admission-control"))
            .map_err(|name| vec![format!("admission-control plugin {} is unknown", go_quote(name))])
    } else {
        let why = "admission-control and enable-admission-plugins/disable-admission-plugins flags \
                   are mutually exclusive";
        Err(vec![why.to_owned()])
    };
    parsed.unwrap_or_else(|errors| {
        for error in errors {
            reader.add_error(error);
        }
        AdmissionPlugins::default()
    })
}

/// How many nodes are simulated, and how.
fn simulation(reader: &mut Reader<'_>) -> (u32, SimulationOptions) {
    let count = reader.count("simulate-nodes");
    let names = reader.list("simulate-node-names");
    let named = u32::try_from(names.len()).unwrap_or(u32::MAX);
    if count > 0 && named > 0 && count != named {
        reader.add_error(format!(
            "--simulate-nodes is {count}, but --simulate-node-names has {named}"
        ));
    }

    for (index, name) in names.iter().enumerate() {
        // The name is also the value of the label kubernetes.io/hostname.
        let mut faults = validation::format::dns_subdomain(name, validation::format::Unit::Bytes);
        faults.extend(validation::format::label_value(name));
        if names[..index].contains(name) {
            faults.push("it is given twice".to_owned());
        }
        if let Some(why) = faults.first() {
            reader.reject_value("simulate-node-names", name, why);
        }
    }

    let options = SimulationOptions {
        node_names: names.into_iter().map(str::to_owned).collect(),
        rules: reader.array("simulate-state").join(";"),
        has_heartbeats: reader.boolean("simulate-heartbeats"),
        has_pod_events: reader.boolean("simulate-pod-events"),
        has_local_paths: false,
    };
    if let Err(why) = options.rules.parse::<simulation::internal::Rules>() {
        reader.add_error(format!("--simulate-state: {why}"));
    }

    let nodes = named.max(count);
    if nodes == 0 && options.has_pod_events {
        reader.add_error("--simulate-pod-events needs --simulate-nodes");
    } else if nodes == 0 && options != SimulationOptions::default() {
        reader.add_error("--simulate-state and --simulate-heartbeats need --simulate-nodes");
    }
    (nodes, options)
}

fn controllers(reader: &mut Reader<'_>, bare: bool) -> Controllers {
    let (nodes, options) = simulation(reader);
    let parsed = match nodes {
        // `--controllers=""` means no controllers. An empty list would select the default ones, so
        // pass a list that only excludes a controller.
        0 if reader.given("controllers") == [""] => Controllers::parse(&["-namespace"], bare),
        0 => Controllers::parse(&reader.list("controllers"), bare),
        nodes if nodes > simulation::NODES_MAX => {
            Err(vec![format!("--simulate-nodes must be at most {}", simulation::NODES_MAX)])
        }
        // Ignore the default of `--controllers`. Under envtest it runs no controller, so PVCs and
        // namespaces could not be deleted.
        nodes if reader.given("controllers").is_empty() => Controllers::simulating(nodes, &[]),
        nodes => Controllers::simulating(nodes, &reader.list("controllers")),
    };
    parsed.map(|controllers| options.apply_to(controllers)).unwrap_or_else(|errors| {
        for error in errors {
            reader.add_error(error);
        }
        Controllers::usual(bare)
    })
}

fn goaway_chance(reader: &mut Reader<'_>) -> f64 {
    let chance = reader.float("goaway-chance");
    if !(0.0..=GOAWAY_CHANCE_MAX).contains(&chance) {
        reader.add_error("--goaway-chance can not be less than 0 or greater than 0.02");
    }
    chance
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
