//! The flags of the served API, of requests and of shutdown.

use std::time::Duration;

use features::{Features, Release};
use kinds::services::{Network, NodePorts, RangeError};
use registry::RuntimeConfig;

use super::flag::{Flag, GENERIC, Kind, flag};
use super::reader::Reader;
use crate::config::{GenericSettings, ShutdownFlags};

/// The maximum of `--goaway-chance`.
const GOAWAY_CHANCE_MAX: f64 = 0.02;

pub(super) static GENERIC_FLAGS: &[Flag] = &[
    flag(
        GENERIC,
        "advertise-address",
        Kind::Address,
        "",
        "The address in the endpoints of the kubernetes Service and, in cluster mode, in discovery",
    ),
    flag(
        GENERIC,
        "endpoint-reconciler-type",
        Kind::Text,
        "lease",
        "With none, the server leaves the endpoints of the Service kubernetes alone",
    ),
    flag(
        GENERIC,
        "external-hostname",
        Kind::Text,
        "",
        "An additional host name for the generated serving certificate",
    ),
    flag(
        GENERIC,
        "service-cluster-ip-range",
        Kind::Text,
        "10.0.0.0/24",
        "The CIDRs of cluster IPs; the first address is that of the Service kubernetes",
    ),
    flag(GENERIC, "service-node-port-range", Kind::Text, "30000-32767", "The range of node ports"),
    flag(
        GENERIC,
        "request-timeout",
        Kind::Duration,
        "1m0s",
        "The timeout of requests that are not long-running",
    ),
    flag(
        GENERIC,
        "min-request-timeout",
        Kind::Integer,
        "1800",
        "The minimum duration in seconds of a watch without timeoutSeconds",
    ),
    flag(
        GENERIC,
        "max-requests-inflight",
        Kind::Integer,
        "400",
        "The number of seats; without API Priority and Fairness, those for read-only requests",
    ),
    flag(
        GENERIC,
        "max-mutating-requests-inflight",
        Kind::Integer,
        "200",
        "Additional seats; without API Priority and Fairness, those for mutating requests",
    ),
    flag(
        GENERIC,
        "enable-priority-and-fairness",
        Kind::Bool,
        "true",
        "Queue and limit requests by API Priority and Fairness",
    ),
    flag(
        GENERIC,
        "emulated-version",
        Kind::List,
        "",
        concat!(
            "The Kubernetes version to serve, such as 1.34; 1.",
            features::default_minor!(),
            " by default"
        ),
    )
    .common("The Kubernetes version, such as 1.34"),
    flag(GENERIC, "feature-gates", Kind::List, "", "Feature gates to set, as name=true|false"),
    flag(
        GENERIC,
        "runtime-config",
        Kind::List,
        "",
        "API versions and resources to serve or not, as group/version[/resource]=true|false",
    ),
    flag(
        GENERIC,
        "emulation-forward-compatible",
        Kind::Bool,
        "false",
        "Apply failurePolicy if an admission rule matches only in a later version of a beta resource",
    ),
    flag(
        GENERIC,
        "runtime-config-emulation-forward-compatible",
        Kind::Bool,
        "false",
        "Apply failurePolicy if an admission rule matches only in a later version that --runtime-config names",
    ),
    flag(
        GENERIC,
        "goaway-chance",
        Kind::Float,
        "0",
        "The probability that a request closes its HTTP/2 connection, up to 0.02",
    ),
    flag(
        GENERIC,
        "enable-rehearsal",
        Kind::Bool,
        "false",
        "Serve the kind Fault, which makes requests fail on demand",
    ),
    flag(
        GENERIC,
        "profiling",
        Kind::Bool,
        "true",
        "No effect: the flow control dumps are always served",
    ),
    flag(
        GENERIC,
        "shutdown-delay-duration",
        Kind::Duration,
        "0s",
        "How long the server keeps serving after SIGTERM, while /readyz fails",
    ),
    flag(
        GENERIC,
        "shutdown-send-retry-after",
        Kind::Bool,
        "false",
        "During shutdown, keep listening until running requests end, and reject new ones with 429",
    ),
    flag(
        GENERIC,
        "shutdown-watch-termination-grace-period",
        Kind::Duration,
        "0s",
        "The period over which watches are closed during shutdown, at least 200 in a second; \
         0 closes all at once",
    ),
];

pub(super) fn read(reader: &mut Reader<'_>) -> GenericSettings {
    // This flag has no effect, but an invalid value is an error.
    reader.boolean("profiling");

    GenericSettings {
        advertise_address: reader.address("advertise-address"),
        keeps_endpoints: reader.text("endpoint-reconciler-type") != "none",
        external_hostname: reader.optional("external-hostname"),
        service_networks: service_networks(reader),
        service_node_ports: service_node_ports(reader),
        request_timeout: reader.duration("request-timeout"),
        min_request_timeout: Duration::from_secs(reader.count("min-request-timeout")),
        max_requests_inflight: reader.count("max-requests-inflight"),
        max_mutating_requests_inflight: reader.count("max-mutating-requests-inflight"),
        priority_and_fairness: reader.boolean("enable-priority-and-fairness"),
        runtime_config: runtime_config(reader),
        goaway_chance: goaway_chance(reader),
        rehearsal: reader.boolean("enable-rehearsal"),
        shutdown: shutdown(reader),
    }
}

/// `--endpoint-reconciler-type`, if its value is unknown.
pub(super) fn without_effect(reader: &Reader<'_>) -> Option<&'static str> {
    const FLAG: &str = "endpoint-reconciler-type";
    (!matches!(reader.text(FLAG), "lease" | "master-count" | "none" | "")).then_some(FLAG)
}

pub(super) fn features(reader: &mut Reader<'_>) -> Features {
    let features = Release::from_flag(reader.given_last("emulated-version")).and_then(|release| {
        let features =
            Features::from_flag(release.unwrap_or_default(), reader.given("feature-gates"))?;
        Ok(reader
            .list("min-compatibility-version")
            .into_iter()
            .fold(features, Features::with_compatibility))
    });
    features.inspect_err(|error| reader.add_error(error.to_string())).unwrap_or_default()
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

fn runtime_config(reader: &mut Reader<'_>) -> RuntimeConfig {
    let config = RuntimeConfig::parse(reader.list("runtime-config")).unwrap_or_else(|errors| {
        for error in errors {
            reader.add_error(error);
        }
        RuntimeConfig::default()
    });
    let of_beta = reader.boolean("emulation-forward-compatible");
    let by_name = reader.boolean("runtime-config-emulation-forward-compatible");
    config.with_later_versions(of_beta, by_name)
}

fn goaway_chance(reader: &mut Reader<'_>) -> f64 {
    let chance = reader.float("goaway-chance");
    if !(0.0..=GOAWAY_CHANCE_MAX).contains(&chance) {
        reader.add_error("--goaway-chance can not be less than 0 or greater than 0.02");
    }
    chance
}

fn shutdown(reader: &mut Reader<'_>) -> ShutdownFlags {
    ShutdownFlags {
        delay: reader.duration("shutdown-delay-duration"),
        send_retry_after: reader.boolean("shutdown-send-retry-after"),
        watch_grace: reader.duration("shutdown-watch-termination-grace-period"),
    }
}
