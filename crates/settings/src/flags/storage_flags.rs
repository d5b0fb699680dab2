//! The flags of storage. Those of etcd are in `etcd_flags`.

use std::path::PathBuf;

use super::etcd_flags;
use super::flag::{Flag, Kind, STORAGE, flag};
use super::persona::Persona;
use super::reader::{Mode, Reader};
use crate::config::{
    EncryptionFlags, EtcdRole, Lag, Lags, LocalStore, ManifestSource, StorageSettings,
};

const ENCRYPTION: &str = "encryption-provider-config";
const RELOAD: &str = "encryption-provider-config-automatic-reload";

pub(super) static STORAGE_FLAGS: &[Flag] = &[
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
        "Where objects are stored: sled (on disk), memory (lost at exit) or etcd. etcd3 means etcd if --etcd-servers is given, and otherwise sled. With etcd3 and --etcd-servers, an existing sled store is an error. Under envtest, objects are stored in the etcd stub's data directory, or in a real etcd",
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
    ),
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
    ),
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
        "How long a deleted CRD, or a pod that is deleted with no grace period, stays after getting its deletionTimestamp",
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
];

pub(super) fn read(reader: &mut Reader<'_>) -> StorageSettings {
    let etcd_choice = etcd_flags::read(reader);
    let requires_etcd = etcd_choice.as_ref().is_some_and(|etcd| etcd.role == EtcdRole::Required);
    StorageSettings {
        data_dir: data_dir(reader),
        local_store: if requires_etcd { LocalStore::Memory } else { local_store(reader) },
        etcd_choice,
        compaction_interval: reader.duration("etcd-compaction-interval"),
        count_objects_period: reader.duration("etcd-count-metric-poll-period"),
        load: load(reader),
        event_ttl: reader.duration("event-ttl"),
        collects_garbage: reader.boolean("enable-garbage-collector"),
        encryption: encryption(reader),
        pod_deletion_pause: reader.duration("pod-deletion-pause"),
        write_response_pause: reader.duration("write-response-pause"),
        watch_lag: watch_lag(reader),
    }
}

/// The flag that reloads the encryption's file, if it is on without such a file.
pub(super) fn without_effect(reader: &Reader<'_>) -> Option<&'static str> {
    let reloads = api::strconv::parse_bool(reader.text(RELOAD)).unwrap_or_default();
    (reloads && reader.path(ENCRYPTION).is_none()).then_some(RELOAD)
}

/// Returns the data directory. Under envtest it defaults to `--cert-dir`, because a test does not
/// expect kube-apiserver to write into the working directory.
fn data_dir(reader: &Reader<'_>) -> PathBuf {
    cert_dir_as_data_dir(reader).unwrap_or_else(|| PathBuf::from(reader.text("data-dir")))
}

pub(super) fn cert_dir_as_data_dir(reader: &Reader<'_>) -> Option<PathBuf> {
    reader.path("cert-dir").filter(|_| {
        reader.mode == Mode::Program(Persona::KubeApiserver) && reader.given("data-dir").is_empty()
    })
}

fn local_store(reader: &mut Reader<'_>) -> LocalStore {
    match reader.text("storage-backend") {
        // `etcd3` and the empty value are kube-apiserver's. A start may still choose etcd for them.
        "sled" | "etcd3" | "" => {
            if !reader.writes_to("data-dir") {
                reader.add_error("a temporary server needs --data-dir to store objects on disk");
            }
            LocalStore::Sled
        }
        "memory" => LocalStore::Memory,
        name => {
            reader.reject_value("storage-backend", name, "must be sled, memory or etcd");
            LocalStore::Memory
        }
    }
}

fn encryption(reader: &mut Reader<'_>) -> Option<EncryptionFlags> {
    let reloads = reader.boolean(RELOAD);
    reader.path(ENCRYPTION).map(|file| EncryptionFlags { file, reloads })
}

fn load(reader: &mut Reader<'_>) -> Vec<ManifestSource> {
    let paths = reader.given("load");
    // An empty path most likely comes from an unset shell variable.
    if paths.contains(&"") {
        reader.reject_value("load", "", "must name a file or directory");
    }
    paths.into_iter().map(|path| ManifestSource::Path(path.into())).collect()
}

fn watch_lag(reader: &mut Reader<'_>) -> Lags {
    const FLAG: &str = "watch-lag";
    // An empty item is an error, because it most likely comes from an unset shell variable.
    let items = reader.given(FLAG).into_iter().flat_map(|value| value.split(',')).map(str::trim);
    let read =
        |item| Lag::parse(item).map_err(|why| reader.reject_value(FLAG, item, &why.to_string()));
    Lags(items.map(read).filter_map(Result::ok).collect())
}
