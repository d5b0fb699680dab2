//! Opens the store when the server runs under envtest. Test suites restart the API server and
//! expect their objects to survive, so the store is kept in the data directory of the `etcd` stub.
//! envtest removes that directory when the suite ends, so the store is not synced.

use std::path::PathBuf;

use commands::{Console, Parent, StubDirectoryError, stub_directory};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use settings::config::{EtcdFlags, OBJECTS};
use storage::sled::{Sled, UnsyncedOpenError};

const NOT_KEPT: &str = "objects will not outlast this API server, and no other shares them";

#[derive(Debug, thiserror::Error)]
enum EnvtestStoreError {
    #[error("no etcd stub with a --data-dir answers at --etcd-servers")]
    NoStub,
    #[error(transparent)]
    Directory(#[from] StubDirectoryError),
    #[error(transparent)]
    Store(#[from] UnsyncedOpenError),
}

/// Opens or creates the store, and returns it with its directory. If there is no place for one,
/// that is only a warning, because most suites never restart their server.
///
/// Fails if an existing store does not open, so that a test does not go on without its objects.
pub(super) fn open_if_possible(
    flags: &EtcdFlags,
) -> Result<Option<(Sled, PathBuf)>, storage::Error> {
    match open(flags) {
        Ok(opened) => Ok(Some(opened)),
        Err(EnvtestStoreError::Store(UnsyncedOpenError::Store(error))) => Err(error),
        Err(error) => {
            warn(&error);
            Ok(None)
        }
    }
}

fn open(flags: &EtcdFlags) -> Result<(Sled, PathBuf), EnvtestStoreError> {
    let server = flags.servers.first().ok_or(EnvtestStoreError::NoStub)?;
    let stores = stub_directory(server)?.ok_or(EnvtestStoreError::NoStub)?;
    // Each etcd key prefix gets its own directory, because prefixes separate clusters in etcd.
    let prefix = utf8_percent_encode(flags.prefix.trim_matches('/'), NON_ALPHANUMERIC);
    let directory = stores.join(format!("prefix-{prefix}")).join(OBJECTS);
    Ok((Sled::open_unsynced(&directory)?, directory))
}

fn warn(error: &EnvtestStoreError) {
    let warning = format!(
        "{NOT_KEPT}, because etcd's --data-dir cannot be used: {error}; to use a real etcd, set \
         TEST_ASSET_ETCD"
    );
    tracing::warn!("{warning}");
    if let Some(console) = Console::if_hidden(Parent::now()) {
        console.show(&warning);
    }
}
