//! Decides whether the program is the API server of a real cluster (cluster mode), and applies the
//! defaults and checks of that mode.
//!
//! In cluster mode, the server generates no CA, keys or users, and no roles for such users.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use clap::ArgMatches;

use super::persona::Persona;
use super::reader::{Mode, Reader};
use crate::config::{ClusterMode, Settings};

/// The flag that indicates cluster mode: kubeadm passes it, and test frameworks do not.
const SWITCH: &str = "kubelet-client-certificate";

/// The flags that kube-apiserver requires besides `--etcd-servers`, each with its error message.
const REQUIRED: [(&str, &str); 3] = [
    ("service-account-issuer", "service-account-issuer is a required flag"),
    (
        "service-account-key-file",
        "either `--service-account-key-file` or `--service-account-signing-endpoint` must be set",
    ),
    (
        "service-account-signing-key-file",
        "--service-account-signing-key-file and --service-account-issuer are required flags",
    ),
];

/// Decides whether the program runs in cluster mode. No other code makes this decision.
///
/// Only the command line counts, because `APISERVER_FLAGS` also applies to every test's server.
/// `is_stub` tells whether an item of `--etcd-servers` points to this program's etcd stub.
pub fn mode_of_program(
    persona: Persona,
    command_line: &ArgMatches,
    is_stub: fn(&str) -> bool,
) -> Mode {
    let usual = Mode::Program(persona);
    let sources = [command_line];
    let reader = Reader::new(&sources, usual);
    let is_cluster = persona == Persona::KubeApiserver
        && reader.optional(SWITCH).is_some()
        // A test suite may add `--kubelet-client-certificate`, but test frameworks pass
        // `--cert-dir` instead of `--tls-cert-file`.
        && reader.optional("tls-cert-file").is_some()
        && !matches!(reader.given("storage-backend").last(), Some(&("memory" | "sled")))
        && reader.list("etcd-servers").into_iter().next().is_some_and(|first| !is_stub(first));
    if is_cluster { Mode::Cluster } else { usual }
}

/// Reads the flags that kubeadm would pass to a real cluster's server, so that they can be checked
/// on another machine.
pub fn parse_real_cluster(flags: Vec<OsString>) -> Result<Settings, Vec<String>> {
    let matches =
        super::parser().no_binary_name(true).try_get_matches_from(super::canonical(flags));
    let matches = matches.map_err(|error| vec![system::exit::describe(&error)])?;
    match mode_of_program(Persona::KubeApiserver, &matches, |_| false) {
        Mode::Cluster => super::interpret::interpret(&[&matches], Mode::Cluster),
        _ => Err(vec![format!(
            "a real cluster needs --{SWITCH}, --tls-cert-file and --etcd-servers, and no other \
             --storage-backend than etcd"
        )]),
    }
}

/// The default of a flag in cluster mode; `None` if it is the usual default.
pub fn default(flag: &str) -> Option<&'static str> {
    match flag {
        "bind-address" => Some("0.0.0.0"),
        "storage-backend" => Some("etcd"),
        "data-dir" => Some(""),
        "allow-privileged" => Some("false"),
        "controllers" => Persona::KubeApiserver.default(flag),
        _ => None,
    }
}

/// Checks the flags of cluster mode, and completes `settings` as kube-apiserver would.
pub(super) fn complete(reader: &mut Reader<'_>, settings: &mut Settings) {
    if reader.mode != Mode::Cluster {
        return;
    }

    for (flag, error) in REQUIRED {
        if reader.optional(flag).is_none() {
            reader.add_error(error);
        }
    }

    let backend = reader.text("storage-backend");
    let only_etcd = "objects are stored in --etcd-servers";
    for (flag, is_set, why) in [
        ("storage-backend", !["etcd", "etcd3", ""].contains(&backend), only_etcd),
        ("data-dir", reader.path("data-dir").is_some(), only_etcd),
        ("kubeconfig-out", settings.output.writes_kubeconfig, "no certificate or key is generated"),
        ("simulate-nodes", settings.simulation.is_some(), "the nodes are real"),
    ] {
        if is_set {
            reader.add_error(format!(
                "--{flag}: with --{SWITCH} this is a real cluster, where {why}; \
                 for a test, put --storage-backend=memory on the command line"
            ));
        }
    }

    // kube-apiserver also listens on IPv6 if it binds to 0.0.0.0, and kubeadm relies on that.
    if settings.serving.bind_address == IpAddr::V4(Ipv4Addr::UNSPECIFIED)
        && settings.generic.advertise_address.is_some_and(|address| address.is_ipv6())
    {
        settings.serving.bind_address = Ipv6Addr::UNSPECIFIED.into();
    }

    let names_release = !reader.given("emulated-version").is_empty();
    settings.cluster_mode = Some(ClusterMode { names_release });
}
