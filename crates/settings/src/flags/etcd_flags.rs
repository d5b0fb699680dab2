//! The flags of etcd.

use super::flag::{Flag, Kind, STORAGE, flag};
use super::persona::Persona;
use super::reader::{Mode, Reader};
use crate::config::{EtcdChoice, EtcdFlags, EtcdRole, Settings};

pub(super) static ETCD_FLAGS: &[Flag] = &[
    flag(
        STORAGE,
        "etcd-servers",
        Kind::List,
        "",
        "The URLs of etcd's members, with --storage-backend=etcd or etcd3, or under the name kube-apiserver",
    ),
    flag(STORAGE, "etcd-prefix", Kind::Text, EtcdFlags::PREFIX, "The prefix of all keys in etcd"),
    flag(STORAGE, "etcd-cafile", Kind::Text, "", "The CA of etcd's certificates"),
    flag(STORAGE, "etcd-certfile", Kind::Text, "", "The client certificate for etcd"),
    flag(STORAGE, "etcd-keyfile", Kind::Text, "", "The key of --etcd-certfile"),
];

/// Whether this flag configures the connection to etcd, which needs `--storage-backend=etcd`.
pub(crate) fn needs_etcd(name: &str) -> bool {
    ETCD_FLAGS.iter().any(|flag| flag.name == name)
}

/// What the flags say that `--etcd-servers` is for; `None` if it has no effect.
fn role(reader: &Reader<'_>) -> Option<EtcdRole> {
    let backend = reader.given("storage-backend").last().copied();
    if reader.mode == Mode::Cluster || backend == Some("etcd") {
        return Some(EtcdRole::Required);
    }
    if reader.list("etcd-servers").is_empty() {
        return None;
    }

    let is_envtest = reader.mode == Mode::Program(Persona::KubeApiserver);
    match backend {
        None if is_envtest => Some(EtcdRole::ImpliedByEnvtest { stub_keeps_objects: true }),
        Some("etcd3" | "") if is_envtest => {
            let stub_keeps_objects = reader.given("data-dir").is_empty();
            Some(EtcdRole::ImpliedByEnvtest { stub_keeps_objects })
        }
        Some("etcd3" | "") if reader.writes_to("data-dir") => Some(EtcdRole::Implied),
        // Without a data directory, the server could store nowhere else.
        Some("etcd3" | "") => Some(EtcdRole::Required),
        _ => is_envtest.then_some(EtcdRole::OnlyRequestLimit),
    }
}

/// The flags of `ETCD_FLAGS` that were given although etcd is not used. envtest, for example,
/// always passes `--etcd-servers`.
pub(super) fn without_effect(reader: &Reader<'_>) -> impl Iterator<Item = &'static str> {
    let is_used = role(reader) == Some(EtcdRole::Required);
    let names = ETCD_FLAGS.iter().map(|flag| flag.name);
    names.filter(move |name| !is_used && reader.has_meaningful_value(name))
}

pub(super) fn read(reader: &mut Reader<'_>) -> Option<EtcdChoice> {
    let role = role(reader)?;
    let flags = EtcdFlags {
        servers: reader.list("etcd-servers").into_iter().map(str::to_owned).collect(),
        prefix: reader.text("etcd-prefix").to_owned(),
        ca_file: reader.path("etcd-cafile"),
        cert_file: reader.path("etcd-certfile"),
        key_file: reader.path("etcd-keyfile"),
    };
    if flags.servers.is_empty() {
        reader.add_error("--etcd-servers must be specified");
    }
    Some(EtcdChoice { flags, role })
}

impl Settings {
    /// Stores in the implied etcd, as if `--storage-backend=etcd` had been given.
    #[must_use]
    pub fn with_real_etcd(mut self) -> Self {
        if let Some(etcd) = &mut self.storage.etcd_choice {
            etcd.role = EtcdRole::Found;
            self.without_effect.retain(|flag| !needs_etcd(flag));
        }
        self
    }

    /// Whether these settings are the result of [`Self::with_real_etcd`].
    #[must_use]
    pub fn has_found_real_etcd(&self) -> bool {
        self.storage.etcd_if(|role| role == EtcdRole::Found).is_some()
    }
}
