//! Decides whether `--etcd-servers` is used although no flag says `--storage-backend=etcd`.

use settings::config::{EtcdChoice, EtcdFlags, EtcdRole, OBJECTS, Settings};
use settings::files::outgoing;

use super::store::{OpenStoreError, has_sled_store};

/// Returns settings that store in etcd, unless the flags rule that out, the server already has a
/// sled store, or the etcd stub answers. Fails if both sled and etcd have a store, because either
/// choice would hide the objects of the other.
///
/// An address that does not answer counts as a real etcd, which may still be starting. Storing
/// elsewhere would lose the objects at the next start.
pub(crate) async fn choose(settings: &Settings) -> Result<Option<Settings>, OpenStoreError> {
    let Some(EtcdChoice {
        flags: etcd,
        role: role @ (EtcdRole::Implied | EtcdRole::ImpliedByEnvtest { .. }),
    }) = &settings.storage.etcd_choice
    else {
        return Ok(None);
    };
    let Some(server) = etcd.servers.first().cloned() else { return Ok(None) };
    if settings.storage.is_in_sled() && has_sled_store(settings) {
        // The stub would answer an etcd call by telling the user to get a real etcd.
        let is_stub = *role != EtcdRole::Implied
            && tokio::task::spawn_blocking(move || commands::is_running_stub(&server)).await?;
        if !is_stub && is_store_found_in(etcd).await {
            return Err(OpenStoreError::TwoStores(settings.storage.data_dir.join(OBJECTS)));
        }
        return Ok(None);
    }

    let is_stub = tokio::task::spawn_blocking(move || commands::is_stub(&server)).await?;
    Ok((!is_stub).then(|| settings.clone().with_real_etcd()))
}

/// A failure is only logged, because a server with a sled store needs no etcd.
async fn is_store_found_in(etcd: &EtcdFlags) -> bool {
    let asked =
        async { Ok::<_, OpenStoreError>(storage::etcd::has_store(&outgoing::etcd(etcd)?).await?) };
    asked.await.unwrap_or_else(|error| {
        tracing::warn!(%error, "serving the sled store, without knowing whether etcd has one too");
        false
    })
}
