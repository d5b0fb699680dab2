//! Encryption at rest with local keys: `--encryption-provider-config`.
//!
//! A configuration is applied only if it can decrypt every served object. Otherwise a controller
//! could mistake an unreadable object for a missing one, and act on that. While a valid
//! configuration is refused, the writes that it would store differently fail.

mod file;
mod keys;
mod leftovers;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use controllers::storage_migration::{KeyReloadRequests, KeyState};
use registry::objects::ObjectStore;
use settings::config::EncryptionFlags;
use settings::files;
use storage::transformed::{Transformed, Transformer};
use storage::{At, Backend, Change, Key, KeyValue, Page};
use tokio::sync::Mutex;

use self::keys::EncryptionKeys;
pub(crate) use self::keys::resource_of;
pub(crate) use self::leftovers::UndecryptableObjects;
use crate::data::store::CLUSTER_KEYS_KEY;
use crate::identity::reloading::{self, ReloadedFiles};

/// How long a reload waits for the watch caches, which may themselves be waiting for a new key.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// Encrypts and decrypts stored values, using the currently loaded keys.
#[derive(Debug, Default)]
pub(crate) struct StoreEncryption {
    flags: Option<EncryptionFlags>,
    keys: ArcSwap<EncryptionKeys>,
    refused: ArcSwapOption<RefusedConfiguration>,
}

/// The last valid configuration, if it could not be applied. kube-apiserver would write with it, so
/// the administrator expects no more writes in plain text or with a former key.
#[derive(Debug)]
struct RefusedConfiguration {
    /// These are only compared with values, and never encrypt one.
    keys: Arc<EncryptionKeys>,
    why: String,
}

impl Transformer for StoreEncryption {
    fn store(&self, key: &Key, value: &Bytes) -> Result<Bytes, String> {
        // A reload sets the keys before it lifts the refusal, so read them in the opposite order.
        let refused = self.refused.load();
        let stored = self.keys.load().store(key.as_str(), value)?;
        match &*refused {
            Some(refused) if refused.keys.is_stale(key.as_str(), &stored) => {
                Err(format!("{}: {}", EncryptionConfigFile::FAILURE, refused.why))
            }
            _ => Ok(stored),
        }
    }

    fn read(&self, key: &Key, stored: &Bytes) -> Result<Bytes, String> {
        self.keys.load().read(key.as_str(), stored)
    }

    fn marks_transformed_values(&self) -> bool {
        true
    }

    fn is_stale(&self, key: &Key, stored: &Bytes) -> bool {
        // Rewriting an unchanged object must not seem to have applied a refused configuration.
        self.keys.load().is_stale(key.as_str(), stored)
            || self.refused.load().as_ref().is_some_and(|it| it.keys.is_stale(key.as_str(), stored))
    }
}

impl StoreEncryption {
    /// Reads the keys from `--encryption-provider-config`. Without that flag, nothing is encrypted.
    pub(crate) fn from_flags(flags: Option<&EncryptionFlags>) -> Result<Arc<Self>, String> {
        let Some(flags) = flags else { return Ok(Arc::default()) };
        let keys = file::parse(&read(&flags.file)?).map_err(in_file(&flags.file))?;
        Ok(Arc::new(Self {
            flags: Some(flags.clone()),
            keys: ArcSwap::from_pointee(keys),
            refused: ArcSwapOption::empty(),
        }))
    }

    /// Checks that the stored values can be decrypted, without writing. Undecryptable objects of
    /// deleted CRDs are returned; any other undecryptable value is an error.
    pub(crate) async fn check(&self, raw: &dyn Backend) -> Result<UndecryptableObjects, String> {
        check_readable(raw, self.keys.load_full()).await
    }

    /// Wraps `raw` to encrypt and decrypt values.
    pub(crate) fn wrap(self: &Arc<Self>, raw: &Arc<dyn Backend>) -> Arc<dyn Backend> {
        // etcd is wrapped even without a configuration, because another replica may store an
        // encrypted value.
        if self.flags.is_none() && !raw.is_shared() {
            return Arc::clone(raw);
        }
        Arc::new(Transformed::new(Arc::clone(raw), Arc::clone(self) as _))
    }

    /// If automatic reloading is enabled, polls the configuration file, and reloads it at once for
    /// each of `requests`. Otherwise these only compare the file with the loaded keys. `followed`
    /// can be the object store of any resource. It is used only to wait until the watch caches have
    /// caught up with `raw`.
    pub(crate) async fn keep_reloading(
        self: Arc<Self>,
        raw: Weak<dyn Backend>,
        followed: Weak<ObjectStore>,
        requests: KeyReloadRequests,
    ) {
        let Some(flags) = self.flags.as_ref().filter(|flags| flags.reloads) else {
            let compare = |storage_key: String| {
                let this = Arc::clone(&self);
                let state =
                    tokio::task::spawn_blocking(move || this.compare_with_file(&storage_key));
                async { state.await.unwrap_or(KeyState::NotReloaded) }
            };
            return requests.answer_with(compare).await;
        };
        let path = flags.file.clone();
        let file =
            EncryptionConfigFile { encryption: self, path, in_use: Arc::default(), raw, followed };

        let polling = reloading::keep_reloading(file.clone(), None);
        let answering = requests.answer_with(|_| {
            let mut file = file.clone();
            async move { file.reload().await.map_or(KeyState::NotReloaded, |_| KeyState::Current) }
        });
        tokio::join!(polling, answering);
    }

    /// Tells whether a restart would write `storage_key` with another key or provider. A file that
    /// cannot be read again blocks nothing, because some users delete it after the start.
    fn compare_with_file(&self, storage_key: &str) -> KeyState {
        // Opening a named pipe again would hang.
        let path = self.flags.as_ref().map(|flags| &flags.file).filter(|path| path.is_file());
        let in_file = path.and_then(|path| file::parse_with_kms(&read(path).ok()?).ok());
        let sample = self.keys.load().store(storage_key, &Bytes::from_static(b"{}"));
        match (in_file, sample) {
            (Some(keys), Ok(sample)) if keys.is_stale(storage_key, &sample) => {
                KeyState::NeedsRestart
            }
            _ => KeyState::Current,
        }
    }

    /// Reloads the keys from the file, unless its content equals `in_use`. Returns whether the keys
    /// were reloaded.
    async fn reload(
        &self,
        path: &Path,
        in_use: &mut Vec<u8>,
        raw: &dyn Backend,
        caught_up: impl Future<Output = ()>,
    ) -> Result<bool, String> {
        let owned = path.to_owned();
        let text = tokio::task::spawn_blocking(move || read(&owned)).await;
        let text = text.map_err(|error| error.to_string())??;
        if text == *in_use && !text.is_empty() {
            self.refused.store(None);
            return Ok(false);
        }

        // An invalid file changes nothing, as in kube-apiserver.
        let keys = Arc::new(file::parse_with_kms(&text).map_err(in_file(path))?);
        let prepared = async {
            keys.reject_kms().map_err(in_file(path))?;
            check_readable(raw, Arc::clone(&keys)).await?.quarantine(raw).await
        };
        if let Err(why) = prepared.await {
            self.refused.store(Some(Arc::new(RefusedConfiguration { keys, why: why.clone() })));
            return Err(why);
        }
        // Wait for the watch caches before switching keys. They still need the old keys to decrypt
        // the last state of objects that were just deleted.
        caught_up.await;

        self.keys.store(keys);
        self.refused.store(None);
        *in_use = text;
        tracing::info!("loaded the encryption configuration");

        self.restore_quarantined(raw).await;
        self.reencrypt_internal_values(raw).await;
        Ok(true)
    }

    /// Restores the quarantined objects of deleted CRDs whose encryption key is configured again.
    pub(crate) async fn restore_quarantined(&self, raw: &dyn Backend) {
        if let Err(error) = leftovers::restore(raw, &self.keys.load_full()).await {
            tracing::warn!(%error, "objects of deleted CRDs stay set aside");
        }
    }

    /// Re-encrypts the values that cannot be updated through the API: the server's private keys,
    /// and the objects of deleted CRDs. After this, a replica that lacks the new encryption key can
    /// no longer keep its caches up to date.
    pub(crate) async fn reencrypt_internal_values(&self, raw: &dyn Backend) {
        let keys = self.keys.load_full();
        let rewritten = async {
            let own = raw.get(&Key::new(CLUSTER_KEYS_KEY), At::Latest).await?.value;
            if let Some(own) = own {
                reencrypt_if_stale(raw, &keys, &own).await?;
            }
            if self.flags.is_some() { leftovers::reencrypt_all(raw, &keys).await } else { Ok(()) }
        };
        if let Err(error) = rewritten.await {
            tracing::warn!(%error, "values that no client can rewrite keep their former encryption");
        }
    }
}

#[derive(Clone)]
struct EncryptionConfigFile {
    encryption: Arc<StoreEncryption>,
    path: PathBuf,
    /// The content that was applied last. Its lock lets one reload run at a time.
    in_use: Arc<Mutex<Vec<u8>>>,
    raw: Weak<dyn Backend>,
    followed: Weak<ObjectStore>,
}

impl ReloadedFiles for EncryptionConfigFile {
    const INTERVAL: Duration = Duration::from_secs(5);
    const FAILURE: &str = "the encryption configuration is not reloaded";

    async fn reload(&mut self) -> Result<bool, String> {
        let (Some(raw), Some(followed)) = (self.raw.upgrade(), self.followed.upgrade()) else {
            return Ok(false);
        };
        let caught_up = async {
            let reached = followed.cache.wait_for(raw.status().revision);
            drop(tokio::time::timeout(CATCH_UP_MAX, reached).await);
        };
        let mut in_use = self.in_use.lock().await;
        self.encryption.reload(&self.path, &mut in_use, &*raw, caught_up).await
    }
}

/// Re-encrypts a stored value with the current write key, unless it already uses that key.
async fn reencrypt_if_stale(
    raw: &dyn Backend,
    keys: &EncryptionKeys,
    stored: &KeyValue,
) -> Result<(), storage::Error> {
    let KeyValue { key, value, modified, .. } = stored;
    if !keys.is_stale(key.as_str(), value) {
        return Ok(());
    }
    let value = keys.reencrypt(raw, key.as_str(), value).map_err(storage::Error::Corrupt)?;
    match raw.commit(Change::Update { key: key.clone(), value, expected: *modified }.into()).await {
        // A conflict or a missing key means that another replica changed the value first.
        Ok(_) | Err(storage::Error::Conflict(_) | storage::Error::KeyNotFound) => Ok(()),
        Err(error) => Err(error),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    files::read(path).map_err(|error| format!("--encryption-provider-config {error}"))
}

/// Returns a function for `map_err` that names the configuration file.
fn in_file(path: &Path) -> impl Fn(String) -> String {
    move |why| format!("--encryption-provider-config {}: {why}", path.display())
}

async fn check_readable(
    raw: &dyn Backend,
    keys: Arc<EncryptionKeys>,
) -> Result<UndecryptableObjects, String> {
    let stored =
        raw.range("", At::Latest, Page::default()).await.map_err(|error| error.to_string())?;
    let checked = tokio::task::spawn_blocking(move || UndecryptableObjects::find(&stored, &keys));
    checked.await.map_err(|error| error.to_string())?
}
