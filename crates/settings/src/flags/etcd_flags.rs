//! The flags of etcd.

use super::flag::{Flag, Kind, STORAGE, flag};
use super::persona::Persona;
use super::reader::{Mode, Reader};
use crate::config::{EtcdFlags, EtcdStubFlags, Settings, Storage};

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

fn uses_etcd(reader: &Reader<'_>) -> bool {
    reader.mode == Mode::Cluster
        || reader.text("storage-backend") == "etcd"
        // Without a data directory, the server could store nowhere else.
        || (implies_etcd(reader) && !reader.writes_to("data-dir"))
}

/// Whether kube-apiserver would take these flags to mean that objects go to `--etcd-servers`.
fn implies_etcd(reader: &Reader<'_>) -> bool {
    let is_upstreams_backend = match reader.given("storage-backend").last() {
        Some(backend) => matches!(*backend, "etcd3" | ""),
        None => reader.mode == Mode::Program(Persona::KubeApiserver),
    };
    is_upstreams_backend && !reader.list("etcd-servers").is_empty()
}

/// The flags of `ETCD_FLAGS` that were given although etcd is not used. envtest, for example,
/// always passes `--etcd-servers`.
pub(super) fn without_effect(reader: &Reader<'_>) -> impl Iterator<Item = &'static str> {
    let names = ETCD_FLAGS.iter().map(|flag| flag.name);
    names.filter(|name| !uses_etcd(reader) && reader.has_meaningful_value(name))
}

pub(super) fn etcd(reader: &mut Reader<'_>) -> Option<EtcdFlags> {
    if !uses_etcd(reader) {
        return None;
    }
    if reader.list("etcd-servers").is_empty() {
        reader.add_error("--etcd-servers must be specified");
    }
    Some(connection(reader))
}

pub(super) fn etcd_unless_stub(reader: &Reader<'_>) -> Option<EtcdFlags> {
    (implies_etcd(reader) && !uses_etcd(reader)).then(|| connection(reader))
}

impl Settings {
    /// Stores in `storage.etcd_unless_stub`, as if `--storage-backend=etcd` had been given.
    #[must_use]
    pub fn with_real_etcd(mut self) -> Self {
        if let Some(etcd) = &self.storage.etcd_unless_stub {
            self.storage.backend = Storage::Etcd(etcd.clone());
            self.storage.etcd_stub = None;
            self.without_effect.retain(|flag| !needs_etcd(flag));
        }
        self
    }

    /// Whether these settings are the result of [`Self::with_real_etcd`].
    #[must_use]
    pub fn has_found_real_etcd(&self) -> bool {
        self.storage.etcd_unless_stub.is_some() && self.storage.etcd().is_some()
    }
}

fn connection(reader: &Reader<'_>) -> EtcdFlags {
    EtcdFlags {
        servers: reader.list("etcd-servers").into_iter().map(str::to_owned).collect(),
        prefix: reader.text("etcd-prefix").to_owned(),
        ca_file: reader.path("etcd-cafile"),
        cert_file: reader.path("etcd-certfile"),
        key_file: reader.path("etcd-keyfile"),
    }
}

/// Reads the flags that lead to the etcd stub. Returns `None` outside envtest, or if
/// `--etcd-servers` is not given.
pub(super) fn stub(reader: &Reader<'_>) -> Option<EtcdStubFlags> {
    let keeps_objects = match reader.given("storage-backend").last().copied() {
        None => true,
        Some("etcd3" | "") => reader.given("data-dir").is_empty(),
        Some(_) => false,
    };
    if reader.mode != Mode::Program(Persona::KubeApiserver) {
        return None;
    }
    let server = reader.list("etcd-servers").into_iter().next()?;
    Some(EtcdStubFlags {
        server: server.to_owned(),
        prefix: reader.text("etcd-prefix").to_owned(),
        keeps_objects,
    })
}
