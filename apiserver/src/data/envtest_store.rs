//! Opens the store when the server runs under envtest. Test suites restart the API server and
//! expect their objects to survive, so the store is kept in the data directory of the `etcd` stub.
//! envtest removes that directory when the suite ends, so the store is not synced.

use std::path::PathBuf;

use commands::{Console, Parent, StubDirectoryError, stub_directory};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use settings::config::{EtcdStubFlags, OBJECTS};
use storage::sled::Sled;

const NOT_KEPT: &str = "objects will not outlast this API server, and no other shares them";

#[derive(Debug, thiserror::Error)]
enum EnvtestStoreError {
    #[error("no etcd stub with a --data-dir answers at --etcd-servers")]
    NoStub,
    #[error(transparent)]
    Directory(#[from] StubDirectoryError),
    #[error(transparent)]
    Store(#[from] storage::Error),
}

/// Opens or creates the store, and returns it with its directory. A failure is only a warning,
/// because most suites never restart their server.
pub(super) fn open_or_warn(flags: &EtcdStubFlags) -> Option<(Sled, PathBuf)> {
    open(flags).inspect_err(warn).ok()
}

fn open(flags: &EtcdStubFlags) -> Result<(Sled, PathBuf), EnvtestStoreError> {
    let stores = stub_directory(&flags.server)?.ok_or(EnvtestStoreError::NoStub)?;
    // Each etcd key prefix gets its own directory, because prefixes separate clusters in etcd.
    let prefix = utf8_percent_encode(flags.prefix.trim_matches('/'), NON_ALPHANUMERIC);
    let directory = stores.join(format!("prefix-{prefix}")).join(OBJECTS);
    Ok((Sled::open_unsynced(&directory)?, directory))
}

fn warn(error: &EnvtestStoreError) {
    let warning = if matches!(error, EnvtestStoreError::NoStub) {
        format!(
            "{NOT_KEPT}: {error}; add --storage-backend=etcd to use a real etcd, or \
             --storage-backend=memory to hide this warning"
        )
    } else {
        format!(
            "{NOT_KEPT}, because etcd's --data-dir cannot be used: {error}; to use a real etcd, \
             set TEST_ASSET_ETCD and add --storage-backend=etcd"
        )
    };
    tracing::warn!("{warning}");
    if let Some(console) = Console::if_hidden(Parent::now()) {
        console.show(&warning);
    }
}
