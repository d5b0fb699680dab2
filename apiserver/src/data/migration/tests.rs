use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use registry::records::layout::ENCRYPTED;
use registry::records::stranded::findings;
use serde_json::json;
use storage::Options;
use storage::memory::Memory;
use storage::transformed::{Transformed, Transformer};

use super::*;
use crate::data::guarded_memory::GuardedMemory;

const EARLY_NOTE: &str = r#"{"version":"0.1.0","unixSeconds":10}"#;

async fn put(store: &dyn Backend, key: &str, value: String) {
    let key = Key::new(key);
    let value = value.into();
    let change = match store.get(&key, At::Latest).await.unwrap().value {
        Some(stored) => Change::Update { key, value, expected: stored.modified },
        None => Change::Create { key, value },
    };
    store.commit(change.into()).await.unwrap();
}

/// Stores a CRD that has only `v2`.
async fn store_v2_crd(store: &dyn Backend, name: &str, strategy: &str) {
    let (plural, group) = name.split_once('.').unwrap();
    let crd = json!({ "metadata": { "name": name }, "spec": {
        "group": group,
        "names": { "plural": plural },
        "versions": [{ "name": "v2", "storage": true }],
        "conversion": { "strategy": strategy },
    } });
    put(store, &format!("{CRDS}{name}"), crd.to_string()).await;
}

/// Stores an object in `v1` under a key such as `a.b/things/one`.
async fn store_v1_object(store: &dyn Backend, key: &str) {
    let group = key.split('/').next().unwrap();
    let object = json!({ "apiVersion": format!("{group}/v1"), "kind": "Thing" });
    put(store, &format!("/registry/{key}"), object.to_string()).await;
}

async fn entries(store: &dyn Backend) -> Vec<KeyValue> {
    store.range("", At::Latest, Page::default()).await.unwrap().value
}

/// The names of the objects that are still in `v1`.
async fn unmigrated_names(store: &dyn Backend) -> Vec<String> {
    let entries = entries(store).await.into_iter();
    let old = entries.filter(|entry| entry.value.ends_with(br#"/v1","kind":"Thing"}"#));
    old.map(|entry| entry.key.as_str().rsplit('/').next().unwrap().to_owned()).collect()
}

async fn store_with_installation_record(record: &str) -> Memory {
    let store = Memory::default();
    put(&store, INSTALLATION_KEY, record.to_owned()).await;
    store_v2_crd(&store, "things.a.b", "None").await;
    store_v1_object(&store, "a.b/things/early").await;
    store
}

/// Reads the arguments of `migrate` for the first stored CRD.
async fn read_migration_inputs(store: &dyn Backend) -> (Crd, Guard, Vec<KeyValue>) {
    let stored = store.range(CRDS, At::Latest, Page::default()).await.unwrap().value.remove(0);
    let crd = Scope::of(None).unwrap().crd(&stored).unwrap();
    let objects = store.range(&crd.prefix, At::Latest, Page::default()).await.unwrap().value;
    (crd, Guard::new(stored.key, stored.modified), objects)
}

/// A fake encryption that reverses each value's bytes, and counts write attempts.
#[derive(Debug, Default)]
struct ReversingTransformer(AtomicUsize);

impl Transformer for ReversingTransformer {
    fn store(&self, key: &Key, value: &Bytes) -> Result<Bytes, String> {
        self.0.fetch_add(1, Ordering::Relaxed);
        self.read(key, value)
    }

    fn read(&self, _: &Key, stored: &Bytes) -> Result<Bytes, String> {
        Ok(stored.iter().rev().copied().collect())
    }

    fn is_stale(&self, _: &Key, _: &Bytes) -> bool {
        false
    }
}

#[tokio::test]
async fn objects_are_migrated_once_even_if_replicas_start_together() {
    let store = store_with_installation_record(EARLY_NOTE).await;
    let before = store.status().revision;
    tokio::join!(run(&store), run(&store));
    assert!(unmigrated_names(&store).await.is_empty());
    assert_eq!(store.status().revision, before.next().next(), "the object and the note");
    store_v1_object(&store, "a.b/things/late").await;
    run(&store).await;
    assert_eq!(unmigrated_names(&store).await, ["late"]);
}

#[tokio::test]
async fn migration_preserves_managed_fields_from_every_api_version() {
    let entry = |manager: &str, version: &str, day: u8, fields: &[&str]| {
        let fields = Value::from_iter(fields.iter().map(|name| (format!("f:{name}"), json!({}))));
        json!({ "manager": manager, "operation": "Update", "apiVersion": format!("a.b/{version}"),
            "time": format!("2025-01-0{day}T00:00:00Z"), "fieldsType": "FieldsV1", "fieldsV1": fields })
    };
    let of_status = |version| {
        let mut entry = entry("one", version, 1, &["status"]);
        entry["subresource"] = json!("status");
        entry
    };
    let object = |version: &str, entries: &[Value]| json!({ "apiVersion": format!("a.b/{version}"), "metadata": { "managedFields": entries } });

    let before = [
        entry("one", "v0", 1, &["a"]),
        entry("other", "v0", 1, &["b"]),
        of_status("v1"),
        entry("one", "v1", 3, &["c"]),
        entry("one", "v2", 2, &["d"]),
    ];
    let after =
        [entry("one", "v2", 3, &["a", "c", "d"]), entry("other", "v2", 1, &["b"]), of_status("v2")];

    let store = store_with_installation_record(EARLY_NOTE).await;
    put(&store, "/registry/a.b/things/early", object("v1", &before).to_string()).await;
    run(&store).await;
    let migrated = api::json::parse(&read_migration_inputs(&store).await.2[0].value);
    assert_eq!(migrated, Some(object("v2", &after)));
}

#[tokio::test]
async fn objects_written_by_a_later_server_version_are_not_migrated() {
    let store = store_with_installation_record(
        r#"{"unixSeconds":10,"eventsExpireSince":10,"releases":["1.37"]}"#,
    )
    .await;
    let before = entries(&store).await;
    run(&store).await;
    assert_eq!(entries(&store).await, before);

    let store = store_with_installation_record(EARLY_NOTE).await;
    installation::get_or_init_event_expiry_start(&store, 20).await;
    store_v1_object(&store, "a.b/things/late").await;
    run(&store).await;
    assert_eq!(unmigrated_names(&store).await, ["late"]);
}

#[tokio::test]
async fn an_imported_store_or_a_store_without_an_installation_record_is_migrated() {
    let imported =
        store_with_installation_record(r#"{"unixSeconds":10,"eventsExpireSince":20}"#).await;
    let shared = Memory::default();
    store_v2_crd(&shared, "things.a.b", "None").await;
    store_v1_object(&shared, "a.b/things/early").await;
    for store in [imported, shared] {
        run(&store).await;
        assert!(unmigrated_names(&store).await.is_empty());
    }
}

#[tokio::test]
async fn the_next_start_finishes_a_migration_that_was_cut_short() {
    let store = store_with_installation_record(EARLY_NOTE).await;
    store_v1_object(&store, "a.b/things/second").await;
    let (crd, guard, objects) = read_migration_inputs(&store).await;
    assert_eq!(migrate(&store, &crd, &guard, &objects[..1]).await, Ok(true));
    installation::get_or_init_event_expiry_start(&store, 20).await;
    assert_eq!(unmigrated_names(&store).await, ["second"]);
    run(&store).await;
    assert!(unmigrated_names(&store).await.is_empty());
}

#[tokio::test]
async fn migration_skips_built_in_resources_and_crds_with_a_conversion_webhook() {
    let store = store_with_installation_record(EARLY_NOTE).await;
    store_v2_crd(&store, "others.a.b", "Webhook").await;
    store_v1_object(&store, "a.b/others/hooked").await;
    store_v2_crd(&store, "ingresses.networking.k8s.io", "None").await;
    store_v1_object(&store, "networking.k8s.io/ingresses/default/web").await;
    run(&store).await;
    store_v1_object(&store, "a.b/things/late").await;
    run(&store).await;
    assert_eq!(unmigrated_names(&store).await, ["hooked", "late", "web"]);
    let [line] = &findings(&entries(&store).await)[..] else { panic!("not one line") };
    assert!(line.starts_with("others.a.b: ") && line.contains(": hooked (a.b/v1). "), "{line}");

    put(&store, "/registry/a.b/others/hooked", format!("{ENCRYPTED}aesgcm:v1:key:")).await;
    assert!(findings(&entries(&store).await)[0].starts_with("encrypted custom resources are not"));
}

#[tokio::test]
async fn an_object_that_another_replica_writes_meanwhile_is_migrated_with_that_change() {
    let store = store_with_installation_record(EARLY_NOTE).await;
    let (crd, guard, objects) = read_migration_inputs(&store).await;
    let marked = |version| format!(r#"{{"apiVersion":"a.b/{version}","marked":true}}"#);
    put(&store, objects[0].key.as_str(), marked("v1")).await;
    assert_eq!(migrate(&store, &crd, &guard, &objects).await, Ok(true));
    assert_eq!(read_migration_inputs(&store).await.2[0].value, marked("v2"));
}

#[tokio::test]
async fn a_migration_stops_unfinished_if_another_replica_changes_the_crd() {
    let store = GuardedMemory(store_with_installation_record(EARLY_NOTE).await);
    let (crd, guard, objects) = read_migration_inputs(&store).await;
    store_v2_crd(&store, "things.a.b", "Webhook").await;
    assert_eq!(migrate(&store, &crd, &guard, &objects).await, Ok(false));
    assert_eq!(unmigrated_names(&store).await, ["early"]);
}

#[tokio::test]
async fn a_full_store_ends_the_migration_at_once_and_the_next_start_finishes_it() {
    const BYTES_MAX: u64 = 1 << 20;
    let options = Options { total_bytes_max: BYTES_MAX, ..Options::default() };
    let writes = Arc::new(ReversingTransformer::default());
    let store = Transformed::new(Arc::new(Memory::new(options)), Arc::clone(&writes) as _);
    for plural in ["others", "things"] {
        store_v2_crd(&store, &format!("{plural}.a.b"), "None").await;
        for index in 0..3 * CONCURRENCY.get() {
            store_v1_object(&store, &format!("a.b/{plural}/{index}")).await;
        }
    }
    let room = usize::try_from(BYTES_MAX - store.status().bytes).unwrap();
    put(&store, "filler", " ".repeat(room - 1000)).await;
    writes.0.store(0, Ordering::Relaxed);
    run(&store).await;
    assert_eq!(writes.0.load(Ordering::Relaxed), CONCURRENCY.get());

    let filler = store.get(&Key::new("filler"), At::Latest).await.unwrap().value.unwrap();
    let filler = Change::Delete { key: filler.key, expected: filler.modified };
    store.compact(store.commit(filler.into()).await.unwrap().revision).await.unwrap();
    assert!(!unmigrated_names(&store).await.is_empty());
    run(&store).await;
    assert!(unmigrated_names(&store).await.is_empty());
}

#[tokio::test]
async fn a_malformed_or_oversized_object_is_skipped_without_blocking_the_migration() {
    let store = Memory::new(Options { value_bytes_max: 500, ..Options::default() });
    store_v2_crd(&store, "things.a.b", "None").await;
    let oversized = format!(r#"{{"apiVersion":"a.b/v","pad":"{}"}}"#, "x".repeat(469));
    for (index, value) in [&*oversized, "{", "[]", r#"{"apiVersion":1}"#].into_iter().enumerate() {
        put(&store, &format!("/registry/a.b/things/{index}"), value.to_owned()).await;
    }
    put(&store, &format!("{CRDS}broken.c.d"), "{".to_owned()).await;
    let before = entries(&store).await;
    store_v1_object(&store, "a.b/things/last").await;
    run(&store).await;
    assert!(unmigrated_names(&store).await.is_empty());
    let after = entries(&store).await;
    assert!(before.iter().all(|entry| after.contains(entry)));
    run(&store).await;
    assert_eq!(entries(&store).await, after);
}
