//! Decides whether `--etcd-servers` is used although no flag says `--storage-backend=etcd`.

use settings::config::{EtcdRole, OBJECTS, Settings};

use super::store::{OpenStoreError, has_sled_store};

/// Returns settings that store in etcd, unless the flags rule that out or the etcd stub answers.
/// Fails if the server also has a sled store, because either choice could hide the objects of the
/// other.
///
/// An address that does not answer counts as a real etcd, which may still be starting. Storing
/// elsewhere would lose the objects at the next start.
pub(crate) async fn choose(settings: &Settings) -> Result<Option<Settings>, OpenStoreError> {
    let is_implied = |role| matches!(role, EtcdRole::Implied | EtcdRole::ImpliedByEnvtest { .. });
    let etcd = settings.storage.etcd_if(is_implied);
    let Some(server) = etcd.and_then(|etcd| etcd.servers.first()).cloned() else { return Ok(None) };
    if tokio::task::spawn_blocking(move || commands::is_stub(&server)).await? {
        return Ok(None);
    }

    if settings.storage.is_in_sled() && has_sled_store(settings) {
        return Err(OpenStoreError::SledBesideEtcd(settings.storage.data_dir.join(OBJECTS)));
    }
    Ok(Some(settings.clone().with_real_etcd()))
}
