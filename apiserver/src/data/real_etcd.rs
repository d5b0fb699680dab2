//! Decides whether `--etcd-servers` is used although no flag says `--storage-backend=etcd`.

use settings::config::{Settings, Storage};

use super::store::{OpenStoreError, has_sled_store};

/// Returns settings that store in etcd, unless the flags rule that out, the server already has a
/// sled store, or the etcd stub answers.
///
/// An address that does not answer counts as a real etcd, which may still be starting. Storing
/// elsewhere would lose the objects at the next start.
pub(crate) async fn choose(settings: &Settings) -> Result<Option<Settings>, OpenStoreError> {
    let first = settings.storage.etcd_unless_stub.as_ref().and_then(|etcd| etcd.servers.first());
    let Some(server) = first.cloned() else { return Ok(None) };
    if settings.storage.backend == Storage::Sled && has_sled_store(settings) {
        return Ok(None);
    }

    let is_stub = tokio::task::spawn_blocking(move || commands::is_stub(&server)).await?;
    Ok((!is_stub).then(|| settings.clone().with_real_etcd()))
}
