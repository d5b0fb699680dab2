//! Selects the encryption keys for a stored value.

use std::fmt;

use bytes::Bytes;
use ciphers::Cipher;
use registry::records::layout::ENCRYPTED;
use storage::Backend;
use storage::compressed::{decompress, is_compressed};

use crate::data::store::CLUSTER_KEYS_KEY;

/// The API groups whose names contain no dot. They are listed because, in a storage key, they could
/// be mistaken for the name of a core resource.
const PLAIN_GROUPS: [&str; 4] = ["apps", "autoscaling", "batch", "policy"];

/// One way to encode stored values: a configured key, or `identity` for no encryption.
pub(super) enum EncryptionProvider {
    Identity,
    Key {
        prefix: String,
        cipher: Cipher,
    },
    /// It can neither read nor write. `path` is its place in the file.
    Kms {
        path: String,
    },
}

impl EncryptionProvider {
    /// Decrypts a stored value. Returns `None` if this provider cannot read it.
    fn read(&self, key: &str, stored: &Bytes) -> Option<Bytes> {
        match self {
            Self::Identity => (!is_encrypted(stored)).then(|| stored.clone()),
            Self::Key { prefix, cipher } => {
                let plain = cipher.decrypt(key, stored.strip_prefix(prefix.as_bytes())?)?;
                // With AES-CBC, one wrong key in 256 yields valid padding, so also check the
                // content.
                (is_compressed(&plain) || str::from_utf8(&plain).is_ok()).then(|| plain.into())
            }
            Self::Kms { .. } => None,
        }
    }
}

/// Whether a stored value is encrypted. Checking the prefix is not enough: for compatibility with
/// earlier versions of this server, compressed values start with the same prefix.
fn is_encrypted(stored: &[u8]) -> bool {
    stored.starts_with(ENCRYPTED.as_bytes()) && !is_compressed(stored)
}

/// One entry of `resources` in the configuration file: some resources and their providers.
pub(super) struct EncryptionRule {
    /// Pairs of API group and plural resource name. Either may be `*`.
    pub(super) resources: Vec<(String, String)>,
    pub(super) providers: Vec<EncryptionProvider>,
}

/// An `EncryptionConfiguration`. The default encrypts nothing.
#[derive(Default)]
pub(super) struct EncryptionKeys(pub(super) Vec<EncryptionRule>);

impl EncryptionKeys {
    pub(super) fn reject_kms(&self) -> Result<(), String> {
        for provider in self.0.iter().flat_map(|rule| &rule.providers) {
            if let EncryptionProvider::Kms { path } = provider {
                return Err(format!("{path}.kms: KMS providers are not supported"));
            }
        }
        Ok(())
    }

    /// The providers for a storage key. The first one is used for writes.
    fn providers(&self, key: &str) -> Vec<&EncryptionProvider> {
        let naming = |group: &str, plural: &str| {
            let names = |rule: &&EncryptionRule| {
                rule.resources.iter().any(|resource| resource.0 == group && resource.1 == plural)
            };
            let providers =
                Vec::from_iter(self.0.iter().filter(names).flat_map(|rule| &rule.providers));
            (!providers.is_empty()).then_some(providers)
        };
        let found = resource_of(key).and_then(|(group, plural)| {
            naming(group, plural).or_else(|| naming(group, "*")).or_else(|| naming("*", "*"))
        });
        let mut providers = found.unwrap_or_default();
        // Always accept the server's own private keys in plaintext, even if the file lists no
        // `identity` provider. They are not an API object, so an administrator cannot get them
        // encrypted by updating them.
        if providers.is_empty() || key == CLUSTER_KEYS_KEY {
            providers.push(&EncryptionProvider::Identity);
        }
        providers
    }

    /// Encrypts a value for storage, using the first provider that is configured for `key`.
    pub(super) fn store(&self, key: &str, value: &Bytes) -> Result<Bytes, String> {
        let stored = match self.providers(key).first() {
            None | Some(EncryptionProvider::Identity) => Some(value.clone()),
            Some(EncryptionProvider::Key { prefix, cipher }) => {
                cipher.encrypt(key, value).map(|text| [prefix.as_bytes(), &text].concat().into())
            }
            Some(EncryptionProvider::Kms { .. }) => None,
        };
        stored.ok_or_else(|| format!("{key} cannot be encrypted"))
    }

    /// Decrypts and decompresses a stored value.
    pub(super) fn read(&self, key: &str, stored: &Bytes) -> Result<Bytes, String> {
        decompress(key, self.decrypt(key, stored)?).map_err(|error| error.to_string())
    }

    fn decrypt(&self, key: &str, stored: &Bytes) -> Result<Bytes, String> {
        let read = self.providers(key).into_iter().find_map(|provider| provider.read(key, stored));
        read.ok_or_else(|| {
            if !is_encrypted(stored) {
                return format!(
                    "{key} is not encrypted, and --encryption-provider-config lacks the provider identity for it"
                );
            }
            let rest = &stored[ENCRYPTED.len()..];
            let head = String::from_utf8_lossy(&rest[..rest.len().min(256)]);
            let mut parts = head.split(':');
            let provider = parts.next().unwrap_or_default();
            let name = parts.nth(1).unwrap_or_default();
            format!(
                "{key} is encrypted with the {provider} key {name:?}, which \
                 --encryption-provider-config lacks for it or gives with another secret"
            )
        })
    }

    /// Decrypts a stored value and encrypts it again with [`Self::store`]. A compressed value stays
    /// compressed if the backend is etcd, and is decompressed otherwise.
    pub(super) fn reencrypt(
        &self,
        raw: &dyn Backend,
        key: &str,
        stored: &Bytes,
    ) -> Result<Bytes, String> {
        let value =
            if raw.is_shared() { self.decrypt(key, stored) } else { self.read(key, stored) };
        self.store(key, &value?)
    }

    /// Whether a value needs re-encrypting, because the provider used for writes cannot read it.
    pub(super) fn is_stale(&self, key: &str, stored: &Bytes) -> bool {
        self.providers(key).first().is_some_and(|first| first.read(key, stored).is_none())
    }
}

/// Prints no key material.
impl fmt::Debug for EncryptionKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|rule| &rule.resources)).finish()
    }
}

/// Returns the API group and plural resource name for a storage key. The entry with the server's
/// private keys is treated as a Secret. Returns `None` for other internal entries.
pub(crate) fn resource_of(key: &str) -> Option<(&str, &str)> {
    if key == CLUSTER_KEYS_KEY {
        return Some(("", "secrets"));
    }
    let (first, rest) = key.strip_prefix("/registry/")?.split_once('/')?;
    if first == "apiserver" {
        return None;
    }
    if first.contains('.') || PLAIN_GROUPS.contains(&first) {
        return Some((first, rest.split_once('/')?.0));
    }
    Some(("", first))
}
