use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ciphers::Cipher;
use registry::RuntimeConfig;
use registry::resources::Resources;
use serde_json::{Value, json};
use storage::memory::Memory;

use super::*;
use crate::data::guarded_memory::GuardedMemory;

const SECRET: &[u8] = b"0123456789abcdef0123456789abcdef";
const A_SECRET: &str = "/registry/secrets/default/a";
const PLAIN: Bytes = Bytes::from_static(b"{\"data\":\"hidden\"}");

fn provider_with_key(provider: &str, name: &str, secret: &[u8]) -> Value {
    json!({provider: {"keys": [{"name": name, "secret": STANDARD.encode(secret)}]}})
}

fn config_file(rules: &[(&[&str], &[Value])]) -> Vec<u8> {
    let rules = rules
        .iter()
        .map(|(resources, providers)| json!({"resources": resources, "providers": providers}));
    let file = json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": Vec::from_iter(rules)});
    file.to_string().into()
}

fn keys_for_secrets(providers: &[Value]) -> EncryptionKeys {
    file::parse(&config_file(&[(&["secrets"], providers)])).unwrap()
}

/// The cases are values that kube-apiserver 1.34.3 stored in etcd, with each object's UID.
#[test]
fn values_encrypted_by_kube_apiserver_can_be_decrypted() {
    for (provider, plural, uid, stored) in [
        (
            "aescbc",
            "secrets",
            "03ed50e4-bf8e",
            "azhzOmVuYzphZXNjYmM6djE6YToM6nPjyXA3oHdQWdmnOZu7GJtl/mtX2RG4nk/uRMRk3y73fec2v/CMl5DJ6mJxg6aI/ZR/idmOVMG2vdl2irK1zq10nWg9JPPmqWdIzKWmQ3PgoUdKf5RblFBfkrGwffinAhWNG5gAT9pLUvsu4TYcMQ4+zSE2HPPyLDxvsOu3pPZmpTJ7uQFaTybFzpifNVJt2AZpEdrNjSg1OeJa088wjK/pvsTFY1OR0se8Kg8oB2L275ddSuWPrc2mmfoItyo=",
        ),
        (
            "aesgcm",
            "configmaps",
            "d443d573-f78a",
            "azhzOmVuYzphZXNnY206djE6YTrp7y74XtCS+DnkTtp5i/3phKShTQzslkOnOGI2liZUJgjzrRqDAgNH6hSJoILMtYR4UZmKfvObXLao/ZTvSfOEc84lqS7GeDjm//VgVbfJt8i0mocxRqoR/y1EGpOsYTJoFIORKCZ0zrzEAcW7j9Jr5aJqjEel1n7j9bz2FA==",
        ),
        (
            "secretbox",
            "serviceaccounts",
            "db02b77a-aeb5",
            "azhzOmVuYzpzZWNyZXRib3g6djE6YTr4EK2r1SHBvPouoV10wAg3uyjdWH07yQ3zmEBaQRtpl5z6EQcxXACfGMhyApfNXhwLeI02Mf1yNcg8E+C8IOR11qefrlyvhYqDVa7jouJhOIDAfkGjImorM6IU1Aov+599byzdJkjUU2odZwSWIuw3iG+8OdwBeYBOijGZeYL6RJCyHj6NpZNOrRtDho24",
        ),
    ] {
        let stored = STANDARD.decode(stored).unwrap();
        let stored = stored.strip_prefix(format!("k8s:enc:{provider}:v1:a:").as_bytes()).unwrap();
        let cipher = Cipher::new(provider, SECRET).unwrap();
        let place = format!("/registry/{plural}/default/a");
        assert!(String::from_utf8_lossy(&cipher.decrypt(&place, stored).unwrap()).contains(uid));
        assert!(
            (0..stored.len()).all(|length| cipher.decrypt(&place, &stored[..length]).is_none()
                || provider == "aescbc")
        );
    }
}

#[test]
fn the_first_key_encrypts_and_every_key_decrypts() {
    for (provider, bytes) in
        [("aescbc", 16), ("aescbc", 24), ("aesgcm", 16), ("aesgcm", 32), ("secretbox", 32)]
    {
        let old = provider_with_key(provider, "old", &SECRET[..bytes]);
        let keys = keys_for_secrets(std::slice::from_ref(&old));
        let stored = keys.store(A_SECRET, &PLAIN).unwrap();
        assert!(stored.starts_with(format!("k8s:enc:{provider}:v1:old:").as_bytes()));
        assert_ne!(stored, keys.store(A_SECRET, &PLAIN).unwrap());
        assert!(!keys.is_stale(A_SECRET, &stored));
        assert!(keys.read(A_SECRET, &PLAIN).unwrap_err().contains("lacks the provider identity"));

        let same_name = provider_with_key(provider, "old", &[7; 32]);
        let rotated = keys_for_secrets(&[same_name.clone(), json!({"identity": {}}), old]);
        for former in [&stored, &PLAIN] {
            assert_eq!(rotated.read(A_SECRET, former), Ok(PLAIN));
            assert!(rotated.is_stale(A_SECRET, former));
        }
        let wrong = keys_for_secrets(&[same_name]);
        for _ in 0..1000 {
            let error = wrong.read(A_SECRET, &keys.store(A_SECRET, &PLAIN).unwrap()).unwrap_err();
            assert!(error.contains(&format!("the {provider} key \"old\"")), "{error}");
        }
    }
}

#[test]
fn the_most_specific_rule_wins() {
    let keys = file::parse(&config_file(&[
        (&["events"], &[json!({"identity": {}})]),
        (&["*.apps", "widgets.example.com"], &[provider_with_key("aesgcm", "some", SECRET)]),
        (&["*."], &[provider_with_key("aesgcm", "core", SECRET)]),
        (&["*.*"], &[provider_with_key("aesgcm", "rest", SECRET)]),
    ]));
    let keys = keys.unwrap();
    for (key, start) in [
        ("/registry/events/a/a", "{"),
        ("/registry/apps/deployments/a/a", "k8s:enc:aesgcm:v1:some:"),
        ("/registry/example.com/widgets/a", "k8s:enc:aesgcm:v1:some:"),
        ("/registry/namespaces/apps", "k8s:enc:aesgcm:v1:core:"),
        (CLUSTER_KEYS_KEY, "k8s:enc:aesgcm:v1:core:"),
        ("/registry/example.com/secrets/a/a", "k8s:enc:aesgcm:v1:rest:"),
        ("/registry/apiserver/installation", "{"),
        ("/registry/apiserver/quota-barriers/a", "{"),
        ("compact_rev_key", "{"),
    ] {
        assert!(keys.store(key, &PLAIN).unwrap().starts_with(start.as_bytes()), "{key}");
    }
}

#[test]
fn every_built_in_resource_is_identified_by_its_storage_key() {
    let all = RuntimeConfig::parse(vec!["api/all=true"]).unwrap();
    for resource in Resources::built_in(features::Features::default(), &all)
        .iter()
        .filter(|resource| resource.is_stored_as_served())
    {
        let expected = (&*resource.kind.group, &*resource.described.plural);
        assert_eq!(resource_of(&resource.key("a", "a")), Some(expected));
    }
}

#[test]
fn an_invalid_file_is_rejected_with_its_cause() {
    let good = [provider_with_key("aescbc", "a", SECRET)];
    let secrets = |provider: Value| config_file(&[(&["secrets"], &[provider])]);

    for (text, cause) in [
        (config_file(&[]), "resources: Required value"),
        (config_file(&[(&["secrets"], &[])]), "providers: Required value"),
        (config_file(&[(&["Secrets"], &good)]), "capital letters"),
        (config_file(&[(&["*"], &good)]), "use '*.'"),
        (config_file(&[(&["secrets.*"], &good)]), "across groups"),
        (config_file(&[(&["secrets", "*."], &good)]), "overlaps"),
        (config_file(&[(&["*.*"], &good), (&["secrets"], &good)]), "masked"),
        (secrets(json!({"kms": {"name": "a"}})), "KMS providers are not supported"),
        (secrets(json!({})), "exactly one"),
        (secrets(json!({"aesgcm": {}})), "keys: Required value"),
        (secrets(json!({"aes": {}})), "unknown field"),
        (secrets(provider_with_key("aesgcm", "", SECRET)), "name: Required value"),
        (
            secrets(provider_with_key("secretbox", "a", &SECRET[..16])),
            "got 16, expected one of [32]",
        ),
        (
            secrets(provider_with_key("aescbc", "a", &SECRET[..17])),
            "got 17, expected one of [16 24 32]",
        ),
    ] {
        let error = file::parse(&text).unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[tokio::test]
async fn a_reload_rewrites_the_cluster_keys_and_never_drops_a_key_in_use() {
    let raw = Memory::default();
    let encryption = StoreEncryption::default();
    let own = Key::new(CLUSTER_KEYS_KEY);
    raw.commit(Change::Create { key: own.clone(), value: PLAIN }.into()).await.unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut in_use = Vec::new();
    let [a, b] = ["a", "b"].map(|name| provider_with_key("aescbc", name, SECRET));
    for (providers, is_taken, name) in [
        (vec![a.clone()], true, "a"),
        (vec![b.clone()], false, "a"),
        (vec![b.clone(), a], true, "b"),
        (vec![b], true, "b"),
    ] {
        std::fs::write(&file, config_file(&[(&["secrets"], &providers)])).unwrap();
        let reloaded = encryption.reload(file.path(), &mut in_use, &raw, async {}).await;
        assert_eq!(reloaded.is_ok(), is_taken);
        let stored = raw.get(&own, At::Latest).await.unwrap().value.unwrap().value;
        assert!(stored.starts_with(format!("k8s:enc:aescbc:v1:{name}:").as_bytes()));
        assert_eq!(encryption.read(&own, &stored), Ok(PLAIN));
    }
}

#[tokio::test]
async fn while_a_reload_is_refused_the_writes_that_it_would_store_differently_fail() {
    let identity = json!({"identity": {}});
    let kms = json!({"kms": {"name": "a"}});
    let [old, new] = ["old", "new"].map(|name| provider_with_key("aescbc", name, SECRET));
    let other_secret = provider_with_key("aescbc", "old", &[7; 32]);
    let too_short = provider_with_key("aescbc", "new", &SECRET[..5]);

    for (before, after, is_written) in [
        (vec![&identity], vec![&new], false),
        (vec![&identity], vec![&kms, &identity], false),
        (vec![&old], vec![&new], false),
        (vec![&old], vec![&other_secret], false),
        (vec![&old], vec![&identity], false),
        (vec![&old], vec![&new, &old, &kms], false),
        (vec![&old], vec![&old, &kms], true),
        (vec![&old], vec![&too_short, &old], true),
    ] {
        let raw = Memory::default();
        let encryption = StoreEncryption::default();
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut in_use = Vec::new();
        let mut reload = async |providers: &[&Value]| {
            let providers = Vec::from_iter(providers.iter().copied().cloned());
            std::fs::write(&file, config_file(&[(&["secrets"], &providers)])).unwrap();
            encryption.reload(file.path(), &mut in_use, &raw, async {}).await
        };
        let secret = Key::new(A_SECRET);
        let write = || encryption.store(&secret, &PLAIN);
        reload(&before).await.unwrap();
        let stored = write().unwrap();
        create(&raw, A_SECRET, stored.clone()).await;

        // The refusal ends when the former file is back, or when another one is applied.
        for remedy in [before.clone(), [vec![&new], before].concat()] {
            let why = reload(&after).await.unwrap_err();
            // An invalid file does not end it.
            reload(&[]).await.unwrap_err();
            match write() {
                Ok(_) => assert!(is_written, "{after:?}"),
                Err(error) => assert!(!is_written && error.ends_with(&why), "{after:?}: {error}"),
            }
            assert_eq!(encryption.is_stale(&secret, &stored), !is_written, "{after:?}");
            assert_eq!(encryption.read(&secret, &stored), Ok(PLAIN));
            assert_eq!(encryption.store(&Key::new(A_WIDGET), &PLAIN), Ok(PLAIN));

            reload(&remedy).await.unwrap();
            assert!(!encryption.is_stale(&secret, &write().unwrap()));
        }
    }
}

#[tokio::test]
async fn a_reload_quarantines_only_objects_of_deleted_crds() {
    const CRD: &str = "/registry/apiextensions.k8s.io/customresourcedefinitions/as.example.com";
    let [old, new] = ["old", "new"]
        .map(|name| config_file(&[(&["*.*"], &[provider_with_key("aesgcm", name, SECRET)])]));

    for (place, is_crd_deleted) in [
        ("/registry/example.com/bs/a", true),
        ("/registry/gateway.networking.k8s.io/gateways/default/a", true),
        ("/registry/example.com/as/a", false),
        ("/registry/rbac.authorization.k8s.io/clusterroles/a", false),
        ("/registry/flowcontrol.apiserver.k8s.io/flowschemas/a", false),
        ("/registry/apiregistration.k8s.io/apiservices/a", false),
        ("/registry/apps/deployments/default/a", false),
        (A_SECRET, false),
    ] {
        let raw = Memory::default();
        let encryption = StoreEncryption::default();
        for (key, text) in [(CRD, &new), (place, &old)] {
            let value = file::parse(text).unwrap().store(key, &PLAIN).unwrap();
            raw.commit(Change::Create { key: Key::new(key), value }.into()).await.unwrap();
        }

        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, &new).unwrap();
        let reloaded = encryption.reload(file.path(), &mut Vec::new(), &raw, async {}).await;
        assert_eq!(reloaded.is_ok(), is_crd_deleted, "{place}");
        let found = raw.get(&Key::new(place), At::Latest).await.unwrap().value;
        assert_eq!((found.is_none(), raw.status().keys), (is_crd_deleted, 2), "{place}");
    }
}

const WIDGET_CRD: &str =
    "/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";
const A_WIDGET: &str = "/registry/example.com/widgets/a";

fn keys_for_widgets(name: &str) -> EncryptionKeys {
    let providers = [provider_with_key("aesgcm", name, SECRET)];
    file::parse(&config_file(&[(&["widgets.example.com"], &providers)])).unwrap()
}

async fn create(raw: &Memory, key: &str, value: Bytes) {
    raw.commit(Change::Create { key: Key::new(key), value }.into()).await.unwrap();
}

async fn stored_at(raw: &Memory, key: &str) -> Option<KeyValue> {
    raw.get(&Key::new(key), At::Latest).await.unwrap().value
}

async fn quarantined(raw: &Memory) -> Vec<KeyValue> {
    raw.range("leftovers:", At::Latest, Page::default()).await.unwrap().value
}

/// A store with [`A_WIDGET`], encrypted with the key `old`, and without its CRD.
async fn store_with_leftover() -> Memory {
    let raw = Memory::default();
    create(&raw, A_WIDGET, keys_for_widgets("old").store(A_WIDGET, &PLAIN).unwrap()).await;
    raw
}

async fn undecryptable_without_the_old_key(raw: &Memory) -> UndecryptableObjects {
    check_readable(raw, Arc::new(keys_for_widgets("new"))).await.unwrap()
}

#[tokio::test]
async fn two_replicas_can_quarantine_the_same_object() {
    let raw = store_with_leftover().await;
    let first = undecryptable_without_the_old_key(&raw).await;
    let second = undecryptable_without_the_old_key(&raw).await;

    assert_eq!(first.quarantine(&raw).await, Ok(()));
    assert_eq!(second.quarantine(&raw).await, Ok(()));
    assert_eq!(quarantined(&raw).await.len(), 1);
    assert_eq!(stored_at(&raw, A_WIDGET).await, None);
}

#[tokio::test]
async fn quarantine_deletes_an_object_only_if_an_existing_copy_equals_it() {
    for is_equal in [true, false] {
        let raw = store_with_leftover().await;
        let original = stored_at(&raw, A_WIDGET).await.unwrap();
        let copied = if is_equal { original.value } else { PLAIN };
        let key = format!("leftovers:{}{A_WIDGET}", original.modified);
        create(&raw, &key, [b"leftover:".as_slice(), &copied].concat().into()).await;

        let result = undecryptable_without_the_old_key(&raw).await.quarantine(&raw).await;
        assert_eq!(result.is_ok(), is_equal, "{result:?}");
        assert_eq!(stored_at(&raw, A_WIDGET).await.is_none(), is_equal);
    }
}

#[tokio::test]
async fn quarantine_leaves_an_object_whose_crd_another_replica_has_just_recreated() {
    let raw = GuardedMemory(store_with_leftover().await);
    let undecryptable = undecryptable_without_the_old_key(&raw.0).await;
    create(&raw.0, WIDGET_CRD, Bytes::from_static(b"{}")).await;

    let error = undecryptable.quarantine(&raw).await.unwrap_err();
    assert!(error.contains("cannot be set aside"), "{error}");
    assert!(stored_at(&raw.0, A_WIDGET).await.is_some());
}

#[tokio::test]
async fn a_quarantined_object_keeps_its_copy_until_it_is_restored() {
    let keys = keys_for_widgets("old");

    // A recreated CRD, or a newer object with the same name, prevents the restore.
    for obstacle in [None, Some(WIDGET_CRD), Some(A_WIDGET)] {
        let raw = store_with_leftover().await;
        undecryptable_without_the_old_key(&raw).await.quarantine(&raw).await.unwrap();
        if let Some(key) = obstacle {
            create(&raw, key, Bytes::from_static(b"{}")).await;
        }
        let before = stored_at(&raw, A_WIDGET).await;

        leftovers::restore(&raw, &keys).await.unwrap();
        let after = stored_at(&raw, A_WIDGET).await;
        assert_eq!(quarantined(&raw).await.is_empty(), obstacle.is_none(), "{obstacle:?}");
        match obstacle {
            None => assert_eq!(keys.read(A_WIDGET, &after.unwrap().value), Ok(PLAIN)),
            Some(_) => assert_eq!(after, before),
        }
    }
}

#[test]
fn the_legacy_kind_encryption_config_is_accepted_only_with_api_version_v1() {
    let mut file: Value = serde_json::from_slice(&config_file(&[(
        &["secrets"],
        &[provider_with_key("aescbc", "a", SECRET)],
    )]))
    .unwrap();
    // `is_read` is whether kube-apiserver 1.34.3 accepts this `apiVersion` and `kind`.
    for (api_version, kind, is_read) in [
        ("v1", "EncryptionConfig", true),
        ("v1", "EncryptionConfiguration", false),
        ("apiserver.config.k8s.io/v1", "EncryptionConfig", false),
    ] {
        (file["apiVersion"], file["kind"]) = (api_version.into(), kind.into());
        let keys = file::parse(file.to_string().as_bytes());
        let encrypts = keys.is_ok_and(|keys| keys.store(A_SECRET, &PLAIN).unwrap() != PLAIN);
        assert_eq!(encrypts, is_read, "{api_version} {kind}");
    }
}

#[test]
fn a_key_may_have_unused_bits_in_its_last_digit() {
    let parse = |secret: &str| {
        let provider = json!({"aescbc": {"keys": [{"name": "typed", "secret": secret}]}});
        file::parse(&config_file(&[(&["secrets"], &[provider])]))
    };
    assert!(parse("ThisIsATestKeyThatSomebodyTypedInByHand1235=").is_ok());
    assert!(parse("ThisIsATestKeyThatSomebodyTypedInByHand123ü=").is_err());
}
