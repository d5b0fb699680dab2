//! Parses and validates an `EncryptionConfiguration`. Validation errors never quote a secret.

use api::Schema;
use api::decode::decode_base64;
use api::decode::null_as_empty;
use api::schema::Json;
use ciphers::Cipher;
use registry::records::layout::ENCRYPTED;
use serde::{Deserialize, Serialize};
use settings::files::{self, Expected};

use super::keys::{EncryptionKeys, EncryptionProvider, EncryptionRule};

const FILE: Expected =
    Expected { versions: &["v1"], ..Expected::of_server("EncryptionConfiguration") };

/// The contents of `--encryption-provider-config`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct EncryptionConfiguration {
    /// `EncryptionConfiguration`
    kind: String,
    /// `apiserver.config.k8s.io/v1`
    api_version: String,
    /// The rules.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    resources: Vec<ResourceConfiguration>,
}

/// The providers of some resources.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct ResourceConfiguration {
    /// Such as `secrets`, `widgets.example.com`, `*.apps`, `*.` or `*.*`.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    resources: Vec<String>,
    /// The first provider encrypts; any of them can decrypt.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    providers: Vec<ProviderConfiguration>,
}

/// A provider. Exactly one field must be set.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct ProviderConfiguration {
    /// AES-GCM.
    #[serde(skip_serializing_if = "Option::is_none")]
    aesgcm: Option<KeyList>,
    /// AES-CBC with PKCS#7 padding.
    #[serde(skip_serializing_if = "Option::is_none")]
    aescbc: Option<KeyList>,
    /// XSalsa20 and Poly1305.
    #[serde(skip_serializing_if = "Option::is_none")]
    secretbox: Option<KeyList>,
    /// No encryption.
    #[serde(skip_serializing_if = "Option::is_none")]
    identity: Option<IdentityConfiguration>,
    /// Not supported.
    #[serde(skip_serializing_if = "Option::is_none")]
    kms: Option<Json>,
}

/// It has no fields, so that a provider that is indented below `identity` is an error.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct IdentityConfiguration {}

/// The keys of a provider.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct KeyList {
    /// The first key encrypts; any of them can decrypt.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    keys: Vec<Key>,
}

/// A key.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct Key {
    /// The key's name, which is stored with each value.
    name: String,
    /// The key, in base64.
    secret: String,
}

pub(super) fn parse(text: &[u8]) -> Result<EncryptionKeys, String> {
    let keys = parse_with_kms(text)?;
    keys.reject_kms()?;
    Ok(keys)
}

/// Also accepts KMS providers, so that a reload can tell which resources they are meant for.
pub(super) fn parse_with_kms(text: &[u8]) -> Result<EncryptionKeys, String> {
    let EncryptionConfiguration { resources: entries, .. } = files::object(text, FILE)?;
    require_non_empty("resources", &entries)?;
    let mut rules: Vec<EncryptionRule> = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let path = format!("resources[{index}]");
        require_non_empty(&format!("{path}.resources"), &entry.resources)?;
        require_non_empty(&format!("{path}.providers"), &entry.providers)?;
        let mut rule = EncryptionRule { resources: Vec::new(), providers: Vec::new() };
        for name in &entry.resources {
            let resource = parse_resource(name, &rules, &rule.resources);
            rule.resources
                .push(resource.map_err(|why| format!("{path}.resources: {name:?}: {why}"))?);
        }
        for (index, given) in entry.providers.iter().enumerate() {
            rule.providers.extend(parse_providers(&format!("{path}.providers[{index}]"), given)?);
        }
        rules.push(rule);
    }
    Ok(EncryptionKeys(rules))
}

fn require_non_empty<T>(path: &str, list: &[T]) -> Result<(), String> {
    if list.is_empty() { Err(format!("{path}: Required value")) } else { Ok(()) }
}

/// Parses a resource name into group and plural, and rejects overlaps. `earlier` are the preceding
/// rules, and `beside` the preceding resources of the same rule.
fn parse_resource(
    name: &str,
    earlier: &[EncryptionRule],
    beside: &[(String, String)],
) -> Result<(String, String), &'static str> {
    let (plural, group) = name.split_once('.').unwrap_or((name, ""));
    let own = (group.to_owned(), plural.to_owned());
    let masks = |wide: &(String, String), other: &(String, String)| {
        wide.1 == "*" && (wide.0 == "*" || wide.0 == other.0)
    };

    Err(match (plural, group) {
        _ if name.contains(char::is_uppercase) => {
            "resource name should not contain capital letters"
        }
        _ if name == "*" => {
            "use '*.' to encrypt all the resources from core API group or *.* to encrypt all resources"
        }
        (_, "events.k8s.io") => "Events are stored in the core group; use 'events'",
        (_, "extensions") => {
            "'extensions' group has been removed and cannot be used for encryption"
        }
        (_, "*") if plural != "*" => "encrypting the same resource across groups is not supported",
        _ if beside.contains(&own) => "the same resource cannot be specified multiple times",
        _ if beside.iter().any(|other| masks(other, &own) || masks(&own, other)) => {
            "it overlaps with another resource of its list"
        }
        _ if earlier.iter().flat_map(|rule| &rule.resources).any(|wide| masks(wide, &own)) => {
            "it is masked by an earlier rule"
        }
        _ => return Ok(own),
    })
}

fn parse_providers(
    path: &str,
    given: &ProviderConfiguration,
) -> Result<Vec<EncryptionProvider>, String> {
    if given.kms.is_some() {
        return Ok(vec![EncryptionProvider::Kms { path: path.to_owned() }]);
    }

    let lists =
        [("aesgcm", &given.aesgcm), ("aescbc", &given.aescbc), ("secretbox", &given.secretbox)];
    let lists: Vec<_> =
        lists.into_iter().filter_map(|(name, list)| Some((name, list.as_ref()?))).collect();
    let (provider, list) = match (&lists[..], &given.identity) {
        ([], Some(_)) => return Ok(vec![EncryptionProvider::Identity]),
        ([one], None) => *one,
        _ => {
            return Err(format!(
                "{path}: needs exactly one of aesgcm, aescbc, secretbox and identity"
            ));
        }
    };

    let path = format!("{path}.{provider}.keys");
    require_non_empty(&path, &list.keys)?;
    let keys = list.keys.iter().enumerate();
    keys.map(|(index, key)| parse_key(&path, index, provider, key)).collect()
}

/// Parses the key at `index` in the list of keys at `path`.
fn parse_key(
    path: &str,
    index: usize,
    provider: &str,
    key: &Key,
) -> Result<EncryptionProvider, String> {
    let Key { name, secret } = key;
    require_non_empty(&format!("{path}[{index}].name"), name.as_bytes())?;

    let wrong = |why: &str| format!("{path}[{index}].secret: {why}");
    let secret = decode_base64(secret).map_err(|_| wrong("secrets must be base64 encoded"))?;
    let cipher = Cipher::new(provider, &secret).ok_or_else(|| {
        let lengths = if provider == "secretbox" { "[32]" } else { "[16 24 32]" };
        let length = secret.len();
        wrong(&format!(
            "secret is not of the expected length, got {length}, expected one of {lengths}"
        ))
    })?;
    Ok(EncryptionProvider::Key { prefix: format!("{ENCRYPTED}{provider}:v1:{name}:"), cipher })
}
