//! The general flags, and the parser's arguments from all flag tables.

use clap::{Arg, ArgAction, ArgMatches, ValueHint};

use super::audit_flags::AUDIT_FLAGS;
use super::delegation_flags::DELEGATION_FLAGS;
use super::etcd_flags::ETCD_FLAGS;
use super::flag::{
    ACCEPTED, ADMISSION, AUTHENTICATION, AUTHORIZATION, CONTROLLERS, Flag, GENERIC, Kind, OUTPUT,
    SERVING, STORAGE, accepted, flag,
};
use super::identity_flags::IDENTITY_FLAGS;
use super::kubelet_flags::KUBELET_FLAGS;
use super::serving_flags::SERVING_FLAGS;
use super::shutdown_flags::SHUTDOWN_FLAGS;

/// The general flags. An empty default means that the feature is off, or that the code which reads
/// the flag supplies the value, often from other flags.
static FLAGS: &[Flag] = &[
    flag(
        STORAGE,
        "data-dir",
        Kind::Text,
        "data",
        "The directory for objects, certificates and keys",
    ).common("Where objects and keys are kept"),
    flag(
        STORAGE,
        "storage-backend",
        Kind::Text,
        "sled",
        "Where objects are stored: sled (on disk), memory (lost at exit) or etcd; etcd3 means sled. Under envtest, they are in the etcd stub's data directory",
    ).common("sled (on disk), memory or etcd"),
    flag(
        STORAGE,
        "etcd-compaction-interval",
        Kind::Duration,
        "5m0s",
        "How long old revisions stay readable",
    ),
    flag(
        STORAGE,
        "etcd-count-metric-poll-period",
        Kind::Duration,
        "1m0s",
        "How often stored objects are counted, for metrics and the seats of lists; 0 for never",
    ),
    flag(
        STORAGE,
        "load",
        Kind::Array,
        "",
        "A manifest file or directory to apply before the server is ready; - is standard input",
    ).common("Manifests to apply at the start"),
    flag(
        STORAGE,
        "event-ttl",
        Kind::Duration,
        "1h0m0s",
        "How long an Event is kept after its last write; 0 keeps it forever",
    ).restricting(),
    flag(
        STORAGE,
        "enable-garbage-collector",
        Kind::Bool,
        "true",
        "With false, a delete sets no finalizer for the garbage collector, and the built-in one does not run",
    ),
    flag(
        STORAGE,
        "encryption-provider-config",
        Kind::Text,
        "",
        "A file with an EncryptionConfiguration: which resources are stored encrypted, and with which keys",
    ).restricting(),
    flag(
        STORAGE,
        "encryption-provider-config-automatic-reload",
        Kind::Bool,
        "false",
        "Reload --encryption-provider-config when it changes",
    ),
    flag(
        STORAGE,
        "pod-deletion-pause",
        Kind::Duration,
        "0s",
        "How long a pod that is deleted with no grace period stays after getting its deletionTimestamp",
    ),
    flag(
        STORAGE,
        "write-response-pause",
        Kind::Duration,
        "0s",
        "How long the response to a write waits, so that informers get its event first. A get or \
         list waits as long, up to 1ms",
    ),
    flag(
        STORAGE,
        "watch-lag",
        Kind::List,
        "",
        "Delay watch events, to find bugs caused by stale caches. Examples: 300ms, owned=300ms, builtin=300ms or pods=1s,widgets.example.com=0; at most 10s",
    ),
    flag(SERVING, "bind-address", Kind::Address, "127.0.0.1", "The address to listen on"),
    flag(
        SERVING,
        "secure-port",
        Kind::Integer,
        "6443",
        "The port to listen on; 0 takes any free one",
    ).common("The port; 0 takes any free one"),
    flag(
        SERVING,
        "cert-dir",
        Kind::Text,
        "",
        "The directory for generated certificates and keys; <data-dir>/pki by default",
    ),
    flag(
        SERVING,
        "tls-cert-file",
        Kind::Text,
        "",
        "The serving certificate, instead of a generated one",
    ),
    flag(SERVING, "tls-private-key-file", Kind::Text, "", "The key of --tls-cert-file"),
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
        "The Kubernetes version to serve, such as 1.34; 1.37 by default",
    ).common("The Kubernetes version, such as 1.34"),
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
    flag(GENERIC, "profiling", Kind::Bool, "true", "No effect: the flow control dumps are always served"),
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
    ).restricting(),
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
        AUTHORIZATION,
        "authorization-mode",
        Kind::List,
        "RBAC",
        "The authorizers, in order: RBAC, Node, Webhook, AlwaysAllow, AlwaysDeny",
    ),
    flag(
        ADMISSION,
        "enable-admission-plugins",
        Kind::List,
        "",
        "Admission plugins to enable in addition to the default ones",
    ),
    flag(
        ADMISSION,
        "disable-admission-plugins",
        Kind::List,
        "",
        "Default admission plugins to disable",
    ),
    flag(
        ADMISSION,
        "admission-control",
        Kind::List,
        "",
        "The only admission plugins to enable; replaces the two flags above",
    ),
    flag(
        ADMISSION,
        "admission-control-config-file",
        Kind::Text,
        "",
        "A file with an AdmissionConfiguration",
    ),
    flag(ADMISSION, "allow-privileged", Kind::Bool, "true", "Accept privileged containers").restricting(),
    flag(
        ADMISSION,
        "default-not-ready-toleration-seconds",
        Kind::Integer,
        "300",
        "The default tolerationSeconds of pods for the taint node.kubernetes.io/not-ready",
    ),
    flag(
        ADMISSION,
        "default-unreachable-toleration-seconds",
        Kind::Integer,
        "300",
        "The default tolerationSeconds of pods for the taint node.kubernetes.io/unreachable",
    ),
    flag(
        CONTROLLERS,
        "controllers",
        Kind::List,
        "",
        "Controllers to run: * for all, name for one, -name to exclude one. The names are namespace, serviceaccount, root-ca-certificate-publisher, clusterrole-aggregation, resourcequota, pvc-protection, pv-protection, vac-protection, podgroup-protection, validatingadmissionpolicy-status and garbage-collector. By default all but garbage-collector run; with the admission plugin ServiceAccount disabled, only namespace; under envtest, none",
    ),
    flag(
        CONTROLLERS,
        "simulate-nodes",
        Kind::Integer,
        "0",
        "Start with this many simulated nodes, on which workloads roll out without containers. Admission webhooks behind simulated pods allow every request",
    ).common("Simulated nodes for workloads"),
    flag(
        CONTROLLERS,
        "simulate-node-names",
        Kind::List,
        "",
        "Start with simulated nodes of these names, instead of node-0 and on",
    ),
    flag(
        CONTROLLERS,
        "simulate-state",
        Kind::Array,
        "",
        "Rules for the state of simulated pods that have no state annotation, such as 'exit 1 if image~*:broken'; shell-commands stands for rules about sleep, exit and false",
    ),
    flag(
        CONTROLLERS,
        "simulate-webhooks",
        Kind::Bool,
        "true",
        "With false, a call to an admission webhook behind simulated pods fails, and its failurePolicy decides",
    ).restricting(),
    flag(
        CONTROLLERS,
        "simulate-heartbeats",
        Kind::Bool,
        "false",
        "Renew the Leases of simulated nodes every 10 seconds",
    ),
    flag(
        CONTROLLERS,
        "simulate-pod-events",
        Kind::Bool,
        "false",
        "Record the Normal events of every simulated pod, such as Scheduled and Started, also in large clusters and workloads",
    ),
    flag(
        OUTPUT,
        "kubeconfig-out",
        Kind::Text,
        "",
        "Where to write the kubeconfig; <data-dir>/kubeconfig by default",
    ),
    flag(
        OUTPUT,
        "log-creates",
        Kind::Text,
        "",
        "Append a line to this file for each object that a client creates, with the name of its resource",
    ),
    flag(
        OUTPUT,
        "record-writes",
        Kind::Text,
        "",
        "Record clients' writes, and the events that --watch-lag delays, in this directory; stale-check sets this flag",
    ),
    flag(OUTPUT, "v", Kind::Integer, "0", "The log verbosity, from 0 to 10"),
];

/// The flags of all flag tables. They exclude the flags of `accepted.txt`.
pub fn ours() -> impl Iterator<Item = &'static Flag> {
    let groups = [
        FLAGS,
        SHUTDOWN_FLAGS,
        SERVING_FLAGS,
        IDENTITY_FLAGS,
        ETCD_FLAGS,
        DELEGATION_FLAGS,
        KUBELET_FLAGS,
        AUDIT_FLAGS,
    ];
    groups.into_iter().flatten()
}

/// All flags for the parser. `other_default` overrides the defaults that `--help` shows.
pub fn arguments(other_default: fn(&str) -> Option<&'static str>) -> impl Iterator<Item = Arg> {
    let ours = ours().map(move |flag| {
        let help = match (other_default(flag.name), flag.envtest_default()) {
            (None, Some(other)) => {
                format!("{} [{}; {other} under envtest]", flag.help, flag.default)
            }
            (other, _) => with_default(flag.help, other.unwrap_or(flag.default)),
        };
        argument(flag.name, flag.kind).help_heading(flag.section).help(help)
    });
    ours.chain(accepted().map(|(name, kind)| argument(name, kind).help_heading(ACCEPTED)))
}

/// Formats the list of common flags for `-h`. It is built by hand, because clap would put each flag
/// under the heading of its section.
pub fn summary(other_default: fn(&str) -> Option<&'static str>) -> String {
    let lines = ours().filter_map(|flag| {
        let text = with_default(flag.summary?, other_default(flag.name).unwrap_or(flag.default));
        let usage = format!("--{} <{}>", flag.name, flag.kind.value_name());
        Some(format!("  {usage:28}  {text}\n"))
    });
    format!("Common flags (--help lists all flags):\n{}", lines.collect::<String>())
}

fn with_default(text: &str, default: &str) -> String {
    if default.is_empty() { text.to_owned() } else { format!("{text} [{default}]") }
}

fn argument(name: &'static str, kind: Kind) -> Arg {
    let arg = Arg::new(name).long(name).value_name(kind.value_name()).action(ArgAction::Append);
    let arg = arg.short((name == "v").then_some('v')).hide_short_help(true);
    match kind {
        Kind::Bool => arg.num_args(0..=1).require_equals(true).default_missing_value("true"),
        Kind::Text | Kind::Array => arg.allow_hyphen_values(true).value_hint(ValueHint::AnyPath),
        _ => arg.allow_hyphen_values(true),
    }
}

/// The kind of the server's flag of this name, with or without effect.
pub(super) fn kind(name: &str) -> Option<Kind> {
    let mut all = ours().map(|flag| (flag.name, flag.kind)).chain(accepted());
    all.find(|(known, _)| *known == name).map(|(_, kind)| kind)
}

/// The default of a flag.
pub(super) fn default(name: &str) -> &'static str {
    ours().find(|flag| flag.name == name).map_or("", |flag| flag.default)
}

/// Returns each given flag with a single value that is equivalent to all its occurrences. The error
/// is the name of a repeated array flag, whose values cannot be joined.
pub fn one_value_each(matches: &ArgMatches) -> Result<Vec<(String, String)>, String> {
    let given = matches.ids().filter_map(|id| Some((id.as_str(), kind(id.as_str())?)));
    let joined = given.map(|(name, kind)| {
        let values: Vec<_> =
            matches.get_many::<String>(name).into_iter().flatten().cloned().collect();
        match kind {
            Kind::List => Ok((name.to_owned(), values.join(","))),
            Kind::Array if values.len() > 1 => Err(name.to_owned()),
            _ => Ok((name.to_owned(), values.last().cloned().unwrap_or_default())),
        }
    });
    joined.collect()
}

/// Whether the server takes a flag of this name.
pub fn is_flag(name: &str) -> bool {
    kind(name).is_some()
}

/// Whether the flag is marked with `Flag::restricting`: `Config` cannot hold it, and it must not be
/// ignored.
pub fn restricts(name: &str) -> bool {
    ours().any(|row| row.name == name && row.restricts)
}
