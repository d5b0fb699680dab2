//! The flags that kubeadm would give kube-apiserver, as flags of this server.

use std::path::Path;

use settings::flags;

use super::error::FileError;
use super::kubeadm::{self, Flags};
use super::mounts::{FileFormat, Mounts};
use super::{ConfigError, Warnings};
use crate::state::Cluster;

/// Flags that say where kube-apiserver listens and stores inside its node, and how it reaches
/// kubelets. They are ignored, because here they would open a port of this machine, use its etcd
/// and its files, or make the server connect to kubelets.
const NODE_ONLY_FLAGS: [&str; 13] = [
    "bind-address",
    "secure-port",
    "cert-dir",
    "debug-socket-path",
    "peer-ca-file",
    "storage-backend",
    "etcd-servers",
    "etcd-cafile",
    "etcd-certfile",
    "etcd-keyfile",
    "kubelet-client-certificate",
    "kubelet-client-key",
    "kubelet-certificate-authority",
];

/// Each flag for a key or certificate, with the file that kubeadm generates for it. If that file is
/// not mounted, the flag is left out. The server then uses its own keys, and trusts no front proxy.
pub(super) const KEYS: [(&str, &str); 8] = [
    ("client-ca-file", "ca.crt"),
    ("tls-cert-file", "apiserver.crt"),
    ("tls-private-key-file", "apiserver.key"),
    ("service-account-key-file", "sa.pub"),
    ("service-account-signing-key-file", "sa.key"),
    ("proxy-client-cert-file", "front-proxy-client.crt"),
    ("proxy-client-key-file", "front-proxy-client.key"),
    (FRONT_PROXY_CA, "front-proxy-ca.crt"),
];

/// The system CA bundle of a node. Without `--oidc-ca-file`, the server uses this machine's CAs.
const SYSTEM_CAS: &str = "/etc/ssl/certs/ca-certificates.crt";

const FRONT_PROXY_CA: &str = "requestheader-client-ca-file";
pub(super) const FRONT_PROXY: [(&str, &str); 4] = [
    ("requestheader-allowed-names", "front-proxy-client"),
    ("requestheader-username-headers", "X-Remote-User"),
    ("requestheader-group-headers", "X-Remote-Group"),
    ("requestheader-extra-headers-prefix", "X-Remote-Extra-"),
];

/// `keys` is kubeadm's `certificatesDir`. A flag of `extra` replaces the `usual` one of its name.
pub(super) fn server_flags(
    usual: &[(&'static str, &str)],
    extra: &Flags,
    keys: &Path,
    cluster: &Cluster,
    mounts: &mut Mounts,
    warnings: &mut Warnings,
) -> Result<Vec<String>, ConfigError> {
    let is_usual = |name: &str| kubeadm::last(extra, name).is_none();
    let mut given = Vec::new();
    for (name, file) in KEYS.into_iter().filter(|(name, _)| is_usual(name)) {
        given.push((name, keys.join(file).to_string_lossy().into_owned()));
    }
    for (name, value) in extra {
        // Accept only kube-apiserver's flags. This server's own flags, such as `--data-dir`, would
        // let a project's config file write anywhere.
        let known = flags::upstream::name(name);
        given.push((known.ok_or_else(|| ConfigError::UnknownFlag(name.clone()))?, value.clone()));
    }

    let mut flags = Vec::new();
    for (name, value) in given {
        let failed = |error| ConfigError::File(format!("--{name}"), error);
        match (name, format(name)) {
            _ if NODE_ONLY_FLAGS.contains(&name) => {
                warnings
                    .without_effect(&format!("ClusterConfiguration.apiServer.extraArgs.{name}"));
            }
            _ if value.is_empty() || (name, &*value) == ("audit-log-path", "-") => {
                flags.push((name, value));
            }
            ("audit-log-path", _) => {
                flags.extend(audit_log(Path::new(&value), mounts, warnings).map_err(failed)?);
            }
            ("oidc-ca-file", _) if value == SYSTEM_CAS && is_missing(&value, mounts) => {}
            (_, Some(_))
                if key_flags(&value, keys).next().is_some() && is_missing(&value, mounts) =>
            {
                if !key_flags(&value, keys).any(|flag| flag == name) {
                    return Err(failed(FileError::Generated(value.into())));
                }
            }
            (_, Some(format)) => {
                flags.push((
                    name,
                    mounts.readable(Path::new(&value), format, cluster).map_err(failed)?,
                ));
            }
            (_, None) => flags.push((name, value)),
        }
    }
    // The last flag of a name wins, so move the `audit-log-maxsize=0` of `audit_log` to the end.
    flags.sort_by_key(|(name, value)| *name == "audit-log-maxsize" && value == "0");

    let has = |name| flags.iter().any(|flag| flag.0 == name);
    let of_proxy = FRONT_PROXY.iter().filter(|_| has(FRONT_PROXY_CA));
    let has_authorizers =
        has("authorization-config") || flags::variable::sets("authorization-config");
    let usual =
        usual.iter().chain(of_proxy).copied().filter(|(name, _)| {
            is_usual(name) && !(has_authorizers && *name == "authorization-mode")
        });
    let all = usual.chain(flags.iter().map(|(name, value)| (*name, value.as_str())));
    Ok(all.map(|(name, value)| format!("--{name}={value}")).collect())
}

/// The format of the file that a flag names. `None` for flags without a file, and for a few whose
/// file the server does not read, such as `--log-creates`. Most flags are recognized by their
/// suffix, so that flags which are added to the server later are covered too.
pub(super) fn format(name: &str) -> Option<FileFormat> {
    match name {
        "runtime-config" => None,
        "load" => Some(FileFormat::Plain),
        "admission-control-config-file" => Some(FileFormat::Admission),
        "authorization-config" => Some(FileFormat::Webhooks),
        _ if name.ends_with("-webhook-config-file") => Some(FileFormat::Kubeconfig),
        _ => ["file", "-config", "-path", "-dir", "-certificate", "-client-key", "-authority"]
            .iter()
            .any(|end| name.ends_with(end))
            .then_some(FileFormat::Plain),
    }
}

/// The flags for which `path` is kubeadm's generated file. They can be left out if it is missing.
fn key_flags(path: &str, keys: &Path) -> impl Iterator<Item = &'static str> {
    let all = KEYS.into_iter().chain([("service-account-key-file", "sa.key")]);
    all.filter(move |(_, file)| Path::new(path) == keys.join(file)).map(|(flag, _)| flag)
}

/// Whether no mount provides the file, so that only the node's image or kubeadm could.
fn is_missing(path: &str, mounts: &mut Mounts) -> bool {
    match mounts.in_container(Path::new(path)) {
        Ok(on_host) => !on_host.is_mount_point && on_host.path.try_exists().is_ok_and(|is| !is),
        Err(error) => matches!(error, FileError::NoMount(_)),
    }
}

fn audit_log(
    path: &Path,
    mounts: &mut Mounts,
    warnings: &mut Warnings,
) -> Result<Vec<(&'static str, String)>, FileError> {
    match mounts.in_container(path) {
        Ok(on_host) if on_host.is_read_only => Err(FileError::ReadOnly(path.to_owned())),
        Ok(on_host) => {
            // If only the log file is mounted, rotation must not create or delete files beside it.
            let unrotated = on_host.is_mount_point.then(|| ("audit-log-maxsize", "0".to_owned()));
            Ok(unrotated
                .into_iter()
                .chain([("audit-log-path", mounts.log(on_host.path)?)])
                .collect())
        }
        Err(FileError::NoVolume(_) | FileError::NoMount(_)) => {
            warnings.add(format!(
                "{} is not mounted, so audit events go to the log that `kind export logs` copies",
                path.display()
            ));
            Ok(vec![("audit-log-path", "-".to_owned())])
        }
        Err(error) => Err(error),
    }
}
