//! The ignored tests run against a real etcd, which must be on the `PATH`: `cargo test -- --ignored
//! etcd`.

mod links;
mod own_delays;
mod restores;

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use eventually::wait_for;
use tokio::time::sleep;

use super::wire::{RequestOp, TxnRequest};
use super::*;
use crate::WatchEnd;
use crate::conformance::{self, create, update};
use crate::{Change, Fence, Guard};

/// A single-member etcd that can be restarted on its data.
struct EtcdProcess {
    directory: tempfile::TempDir,
    urls: [String; 2],
    flags: Vec<String>,
    process: Option<Child>,
}

impl EtcdProcess {
    async fn new() -> Self {
        Self::with_flags(&[]).await
    }

    async fn with_flags(flags: &[&str]) -> Self {
        let flags = flags.iter().map(ToString::to_string).collect();
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let urls = listeners.map(|listener| format!("http://{}", listener.local_addr().unwrap()));
        let mut member =
            Self { directory: tempfile::tempdir().unwrap(), urls, flags, process: None };
        member.start().await;
        member
    }

    async fn start(&mut self) {
        let [client, peer] = &self.urls;
        let mut command = Command::new("etcd");
        command.arg("--data-dir").arg(self.directory.path().join("data"));
        command.args([
            "--listen-client-urls",
            client,
            "--advertise-client-urls",
            client,
            "--listen-peer-urls",
            peer,
        ]);
        command.args(["--heartbeat-interval=20", "--election-timeout=100"]).args(&self.flags);
        command.current_dir(self.directory.path());
        self.process = Some(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        let prefix = self.root_prefix();
        wait_for("etcd to start")
            .until_async(async || prefix.connect().await.map(drop), Result::is_ok)
            .await
            .unwrap();
    }

    /// Kills etcd once its writes are on disk. Before 3.4.21 and 3.5.5, a single member
    /// acknowledges a write before it has saved it. `connect` makes a linearizable read, which etcd
    /// serves only once those writes are saved.
    async fn kill(&mut self) {
        self.root_prefix().connect().await.unwrap();
        self.kill_immediately();
    }

    fn kill_immediately(&mut self) {
        self.process
            .take()
            .into_iter()
            .for_each(|mut process| drop(process.kill().and_then(|()| process.wait())));
    }

    fn settings(&self, prefix: &str) -> Settings {
        settings_of(&self.urls[..1], prefix)
    }

    async fn open(&self, prefix: &str) -> Etcd {
        Etcd::open(&self.settings(prefix)).await.unwrap()
    }

    fn root_prefix(&self) -> EtcdPrefix {
        EtcdPrefix::new(&self.settings("")).unwrap()
    }

    /// Changes a key as etcdctl would, and returns the revision.
    async fn write_directly(&self, operation: RequestOp) -> u64 {
        let request = TxnRequest { success: vec![operation], ..TxnRequest::default() };
        self.root_prefix().connect().await.unwrap().txn(request).await.unwrap().header.revision
    }

    /// Advances etcd's revision by writing an unrelated key, then compacts up to that revision.
    async fn compact(&self) {
        let revision =
            self.write_directly(RequestOp::put(b"elsewhere".to_vec(), Bytes::new())).await;
        self.root_prefix().connect().await.unwrap().compact(revision).await.unwrap();
    }
}

impl Drop for EtcdProcess {
    fn drop(&mut self) {
        self.kill_immediately();
    }
}

fn settings_of(urls: &[String], prefix: &str) -> Settings {
    let tls = rustls::ClientConfig::builder_with_provider(Arc::new(
        rustls::crypto::aws_lc_rs::default_provider(),
    ));
    let tls = tls.with_safe_default_protocol_versions().unwrap();
    let tls = tls.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth();
    let members = urls.iter().map(|url| url.parse().unwrap()).collect();
    Settings { members, prefix: prefix.to_owned(), tls }
}

async fn wait_until_caught_up(store: &Etcd) {
    wait_for("the store to catch up")
        .until_async(async || store.catch_up().await, Result::is_ok)
        .await
        .unwrap();
}

async fn wait_for_failure(store: &Etcd) -> String {
    wait_for("the store to fail")
        .until_async(async || store.status(), |status| status.failure.is_some())
        .await
        .failure
        .unwrap()
}

async fn value(store: &Etcd, key: &str) -> Option<Bytes> {
    store.get(&Key::new(key), At::Latest).await.unwrap().value.map(|stored| stored.value)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_passes_the_conformance_suite() {
    let member = EtcdProcess::new().await;
    let mut stores = 0;
    conformance::run(async || {
        stores += 1;
        Arc::new(member.open(&format!("/{stores}")).await) as _
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn replicas_see_each_others_writes_despite_writes_to_other_prefixes() {
    let member = EtcdProcess::new().await;
    let (one, other, stranger) =
        tokio::join!(member.open("/a"), member.open("a/"), member.open("/ab"));
    for round in 0..50 {
        let key = format!("/{round}");
        one.commit(create(&key, "1").into()).await.unwrap();
        stranger.commit(create(&key, "2").into()).await.unwrap();
        assert_eq!(value(&other, &key).await.unwrap(), "1");
    }
    let late = member.open("/a").await;
    one.catch_up().await.unwrap();
    assert_eq!(late.status().revision, one.status().revision);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_read_that_is_not_polled_blocks_no_other() {
    let member = EtcdProcess::new().await;
    let store = member.open("/a").await;
    let mut parked = store.catch_up();
    assert!(futures_util::FutureExt::now_or_never(&mut parked).is_none());
    store.catch_up().await.unwrap();
    parked.await.unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_second_fenced_commit_from_the_same_revision_conflicts() {
    let member = EtcdProcess::new().await;
    let one = member.open("/a").await;
    let other = member.open("/a").await;
    let fence = Fence { name: "ports", seen: one.status().revision };
    one.commit(create("/unfenced", "1").into()).await.unwrap();
    let seen = one
        .commit(Commit { fence: Some(fence), ..create("/a", "1").into() })
        .await
        .unwrap()
        .revision;
    assert!(matches!(
        other.commit(Commit { fence: Some(fence), ..create("/b", "1").into() }).await,
        Err(Error::Conflict(_))
    ));
    other
        .commit(Commit { fence: Some(Fence { seen, ..fence }), ..create("/b", "1").into() })
        .await
        .unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn foreign_data_is_rejected_and_untouched() {
    let member = EtcdProcess::new().await;
    let revision =
        member.write_directly(RequestOp::put(b"/registry/pods/a/b".to_vec(), "k8s".into())).await;
    let settings = member.settings("/registry");
    let rejected = Etcd::open(&settings).await.unwrap_err().to_string();
    assert!(
        rejected
            .starts_with("the etcd prefix /registry/ holds data that this server did not write"),
        "{rejected}"
    );
    assert!(import(&settings, &crate::sled::tools::Contents::default()).await.is_err());
    assert_eq!(member.write_directly(RequestOp::get(b"a".to_vec())).await, revision);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn writes_fail_during_an_etcd_outage_and_succeed_after_it() {
    let mut member = EtcdProcess::new().await;
    let store = member.open("/a").await;
    let mut watch = store.watch("", Revision::FIRST).unwrap();
    let before = store.commit(create("/a", "1").into()).await.unwrap().revision;
    let mut failing = store.failing();
    assert_eq!(futures_util::FutureExt::now_or_never(&mut failing), None);
    member.kill().await;
    wait_for_failure(&store).await;
    tokio::time::timeout(Duration::from_secs(60), failing).await.unwrap();
    let failed = store.commit(update("/a", "2", before).into()).await.unwrap_err().to_string();
    assert!(failed.contains("is unavailable"), "{failed}");
    assert!(store.get(&Key::new("/a"), At::Exact(before)).await.unwrap().value.is_some());
    member.start().await;
    wait_for("the store to recover")
        .until_async(async || store.status(), |status| status.failure.is_none())
        .await;
    let after = store.commit(update("/a", "2", before).into()).await.unwrap().revision;
    for revision in [before, after] {
        assert_eq!(watch.next().await.unwrap().revision(), revision);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn changes_made_directly_in_etcd_are_noticed() {
    let member = EtcdProcess::new().await;
    let store = member.open("/a").await;
    let revision = store.commit(create("/a", "1").into()).await.unwrap().revision;
    let mut watch = store.watch("", revision).unwrap();
    member.write_directly(RequestOp::delete(b"/a/data:/a".to_vec())).await;
    assert_eq!(watch.next().await.unwrap().kind, crate::EventKind::Delete);
    member.write_directly(RequestOp::put(b"/a/data:/b".to_vec(), "2".into())).await;
    assert_eq!(watch.next().await.unwrap_err(), WatchEnd::TooSlow);
    assert!(matches!(store.watch("", revision), Err(Error::Compacted { .. })));
    assert_eq!((value(&store, "/a").await, value(&store, "/b").await), (None, Some("2".into())));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_guarded_commit_conflicts_once_the_guard_key_is_written() {
    let member = EtcdProcess::new().await;
    let one = member.open("/a").await;
    let other = member.open("/a").await;
    let guard = Guard::new(Key::new("/barrier"), one.status().revision);
    for key in ["/a", "/b"] {
        one.commit(Commit { guard: Some(guard.clone()), ..create(key, "1").into() }).await.unwrap();
    }
    let raised = other.commit(create("/barrier", "").into()).await.unwrap().revision;
    let barred =
        one.commit(Commit { guard: Some(guard.clone()), ..create("/c", "1").into() }).await;
    assert!(matches!(barred, Err(Error::Conflict(with)) if with.key == guard.key));
    one.commit(Commit { guard: Some(Guard::new(guard.key, raised)), ..create("/c", "1").into() })
        .await
        .unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_full_etcd_accepts_deletions_and_all_replicas_see_them() {
    delete_from_full_etcd(false).await;
    delete_from_full_etcd(true).await;
}

async fn delete_from_full_etcd(exceeds_quota: bool) {
    let mut member = EtcdProcess::with_flags(&["--quota-backend-bytes=1000000"]).await;
    let one = member.open("/a").await;
    let other = member.open("/a").await;
    let mut stored = Vec::new();
    for key in (0..20).map(|number| format!("/{number}")) {
        stored.push((one.commit(create(&key, "1").into()).await.unwrap().revision, key));
    }

    if exceeds_quota {
        member.kill().await;
        member.flags = vec!["--quota-backend-bytes=1000".to_owned()];
        member.start().await;
        wait_until_caught_up(&one).await;
        wait_until_caught_up(&other).await;
    }

    // The first value exceeds the quota and raises etcd's NOSPACE alarm, after which every put is
    // rejected.
    for value in ["a".repeat(1_100_000), "a".to_owned()] {
        assert_eq!(one.commit(create("/more", &value).into()).await, Err(Error::NoSpace));
    }

    other.catch_up().await.unwrap();
    let mut watch = other.watch("", other.status().revision).unwrap();
    for (expected, key) in stored {
        let stale = one
            .commit(Change::Delete { key: Key::new(&key), expected: Revision::FIRST }.into())
            .await;
        assert!(matches!(stale, Err(Error::Conflict(_))), "{stale:?}");
        let deleted =
            one.commit(Change::Delete { key: Key::new(&key), expected }.into()).await.unwrap();
        assert_eq!(value(&other, &key).await, None);
        assert_eq!(watch.next().await.unwrap().revision(), deleted.revision);
    }

    assert_eq!(member.open("/a").await.status().revision, one.status().revision);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_write_to_a_full_etcd_fails_even_if_the_same_value_is_already_stored() {
    let member = EtcdProcess::with_flags(&["--quota-backend-bytes=1000000"]).await;
    let store = member.open("/a").await;
    let revision = store.commit(create("/a", "1").into()).await.unwrap().revision;
    for change in [create("/large", &"a".repeat(1_100_000)), update("/a", "1", revision)] {
        assert_eq!(store.commit(change.into()).await, Err(Error::NoSpace));
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn history_that_etcd_has_compacted_is_freed() {
    let member = EtcdProcess::new().await;
    let store = member.open("/a").await;
    let mut revisions = vec![store.commit(create("/a", "1").into()).await.unwrap().revision];
    for round in 0..20 {
        revisions
            .push(store.commit(update("/a", "2", revisions[round]).into()).await.unwrap().revision);
    }
    store.mirror.compact_to_match_etcd(revisions[20]).await.unwrap();
    assert_eq!(store.status().compacted, Revision::FIRST);
    let link = store.mirror.verified_connection().await.unwrap();
    link.etcd.compact(link.mapping.to_etcd(revisions[13])).await.unwrap();
    for (at_most, expected) in [(5, 5), (20, 13)] {
        store.mirror.compact_to_match_etcd(revisions[at_most]).await.unwrap();
        assert_eq!(store.status().compacted, revisions[expected]);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn watches_see_writes_of_older_servers_that_leave_the_head_key_empty() {
    let member = EtcdProcess::new().await;
    let etcd = member.root_prefix().connect().await.unwrap();
    let write = async |key: &str, value: &'static str| {
        let puts = [(key, value), ("/a/head", "")];
        let success = puts.map(|(key, value)| RequestOp::put(key.into(), value.into())).into();
        etcd.txn(TxnRequest { success, ..TxnRequest::default() }).await.unwrap();
    };
    write("/a/format", "apiserver objects 1 1").await;
    write("/a/data:/a", "1").await;
    let store = member.open("/a").await;
    let mut watch = store.watch("", Revision(2)).unwrap();
    store.commit(update("/a", "2", Revision(2)).into()).await.unwrap();
    write("/a/data:/a", "3").await;
    for expected in ["2", "3"] {
        assert_eq!(watch.next().await.unwrap().current.value, expected);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_value_over_the_etcd_request_limit_fails_with_too_large() {
    let member = EtcdProcess::new().await;
    let store = member.open("/a").await;
    for bytes in [1600 << 10, 3 << 20] {
        let rejected = store.commit(create("/a", &"a".repeat(bytes)).into()).await;
        assert!(matches!(rejected, Err(Error::TooLarge { .. })), "{rejected:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_import_keeps_all_values_and_never_reuses_a_revision() {
    let member = EtcdProcess::new().await;
    let entry = |number: u64| KeyValue {
        key: Key::new(&format!("/{number:04}")),
        value: number.to_string().into(),
        created: Revision(number + 2),
        modified: Revision(number + 2),
    };
    let contents = crate::sled::tools::Contents {
        revision: Revision(9000),
        entries: (0..2500).map(entry).collect(),
    };
    let revision = import(&member.settings("/a"), &contents).await.unwrap();
    let exported = export(&member.settings("/a")).await.unwrap();
    assert_eq!((exported.revision, exported.entries.len()), (revision, 2500));
    for (before, after) in contents.entries.iter().zip(&exported.entries) {
        assert_eq!((&before.key, &before.value), (&after.key, &after.value));
        assert!(after.created > contents.revision);
    }
    crate::sled::tools::import(&member.directory.path().join("sled"), &exported).unwrap();
}

/// A store whose only value is `start`, followed by 20 kB that compress well.
fn contents_with_large_value(start: &str) -> crate::sled::tools::Contents {
    let revision = Revision(2);
    let value = format!("{start}{}", "a".repeat(20_000)).into();
    let entry = KeyValue { key: Key::new("/large"), value, created: revision, modified: revision };
    crate::sled::tools::Contents { revision, entries: vec![entry] }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_import_compresses_json_that_is_too_large_and_an_export_restores_it() {
    let member = EtcdProcess::with_flags(&["--max-request-bytes=10000"]).await;
    let contents = contents_with_large_value("{");
    import(&member.settings("/a"), &contents).await.unwrap();
    let exported = export(&member.settings("/a")).await.unwrap();
    assert_eq!(exported.entries[0].value, contents.entries[0].value);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_import_stops_at_an_encrypted_value_that_is_too_large_and_is_never_served() {
    let member = EtcdProcess::with_flags(&["--max-request-bytes=10000"]).await;
    let settings = member.settings("/a");
    let contents = contents_with_large_value("k8s:enc:aesgcm:v1:key:");
    let error = import(&settings, &contents).await.unwrap_err().to_string();
    assert!(error.contains("is left incomplete at /large"), "{error}");
    assert!(error.contains("cannot be compressed while it is encrypted"), "{error}");

    for error in [Etcd::open(&settings).await.unwrap_err(), export(&settings).await.unwrap_err()] {
        assert!(error.to_string().contains("holds an import that is not complete"), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn asking_for_the_request_limit_writes_nothing() {
    let member = EtcdProcess::with_flags(&["--max-request-bytes=10000"]).await;
    let store = member.open("/a").await;
    let revision = async || member.write_directly(RequestOp::get(b"a".to_vec())).await;
    let before = revision().await;
    assert_eq!(store.takes_request_of(9_900).await, Ok(true));
    assert_eq!(store.takes_request_of(10_100).await, Ok(false));
    assert_eq!(revision().await, before);
}
