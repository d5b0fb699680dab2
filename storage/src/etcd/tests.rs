//! Against a real etcd, which must be on the `PATH`: `cargo test -- --ignored etcd`.

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::*;
use crate::WatchEnd;
use crate::conformance::{self, create, update};

/// An etcd of one member, which can be started again on its data.
struct Member {
    directory: tempfile::TempDir,
    urls: [String; 2],
    process: Option<Child>,
}

impl Member {
    async fn new() -> Self {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let urls = listeners.map(|listener| format!("http://{}", listener.local_addr().unwrap()));
        let mut member = Self { directory: tempfile::tempdir().unwrap(), urls, process: None };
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
        self.process = Some(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        let prefix = self.raw();
        eventually(async || prefix.get(b"a".to_vec()).await.is_ok()).await;
    }

    fn kill(&mut self) {
        self.process
            .take()
            .into_iter()
            .for_each(|mut process| drop(process.kill().and_then(|()| process.wait())));
    }

    fn settings(&self, prefix: &str) -> Settings {
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::ring::default_provider(),
        ));
        let tls = tls.with_safe_default_protocol_versions().unwrap();
        let tls = tls.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth();
        Settings { members: vec![self.urls[0].parse().unwrap()], prefix: prefix.to_owned(), tls }
    }

    async fn open(&self, prefix: &str) -> Etcd {
        Etcd::open(&self.settings(prefix)).await.unwrap()
    }

    fn raw(&self) -> Prefix {
        Prefix::new(&self.settings("")).unwrap()
    }

    /// Changes a key as etcdctl would, and returns the revision.
    async fn by_hand(&self, operation: RequestOp) -> u64 {
        let request = TxnRequest { success: vec![operation], ..TxnRequest::default() };
        self.raw().txn(request).await.unwrap().header.revision
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

async fn eventually(holds: impl AsyncFn() -> bool) {
    let held = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), held).await.unwrap();
}

async fn value(store: &Etcd, key: &str) -> Option<Bytes> {
    store.get(&Key::new(key), At::Latest).await.unwrap().value.map(|stored| stored.value)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn conforms() {
    let (member, mut stores) = (Member::new().await, 0);
    conformance::run(async || {
        stores += 1;
        Arc::new(member.open(&format!("/{stores}")).await) as _
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn replicas_read_each_others_writes_whatever_other_prefixes_do() {
    let member = Member::new().await;
    let (one, other, stranger) =
        tokio::join!(member.open("/a"), member.open("a/"), member.open("/ab"));
    for round in 0..50 {
        let key = format!("/{round}");
        one.commit(create(&key, "1")).await.unwrap();
        stranger.commit(create(&key, "2")).await.unwrap();
        assert_eq!(value(&other, &key).await.unwrap(), "1");
    }
    assert_eq!(member.open("/a").await.status().revision, one.status().revision);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_fence_admits_one_of_two_changes_decided_on_the_same_state() {
    let member = Member::new().await;
    let (one, other) = (member.open("/a").await, member.open("/a").await);
    let fence = Fence { name: "ports", seen: one.status().revision };
    one.commit(create("/unfenced", "1")).await.unwrap();
    let seen = one.commit_fenced(create("/a", "1"), fence).await.unwrap().revision;
    assert!(matches!(other.commit_fenced(create("/b", "1"), fence).await, Err(Error::Conflict(_))));
    other.commit_fenced(create("/b", "1"), Fence { seen, ..fence }).await.unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn foreign_data_is_refused_and_untouched() {
    let member = Member::new().await;
    let revision =
        member.by_hand(RequestOp::put(b"/registry/pods/a/b".to_vec(), "k8s".into())).await;
    let settings = member.settings("/registry");
    let refused = Etcd::open(&settings).await.unwrap_err().to_string();
    assert!(
        refused.starts_with("the etcd prefix /registry/ holds data that this server did not write"),
        "{refused}"
    );
    assert!(import(&settings, &crate::sled::tools::Contents::default()).await.is_err());
    assert_eq!(member.by_hand(RequestOp::get(b"a".to_vec())).await, revision);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_outage_fails_clearly_and_heals() {
    let mut member = Member::new().await;
    let store = member.open("/a").await;
    let mut watch = store.watch("", Revision::FIRST).unwrap();
    let before = store.commit(create("/a", "1")).await.unwrap().revision;
    member.kill();
    eventually(async || store.status().failure.is_some()).await;
    let failed = store.commit(update("/a", "2", before)).await.unwrap_err().to_string();
    assert!(failed.contains("is unavailable"), "{failed}");
    assert!(store.get(&Key::new("/a"), At::Exact(before)).await.unwrap().value.is_some());
    member.start().await;
    eventually(async || store.status().failure.is_none()).await;
    let after = store.commit(update("/a", "2", before)).await.unwrap().revision;
    for revision in [before, after] {
        assert_eq!(watch.next().await.unwrap().revision(), revision);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_change_by_hand_is_noticed_and_a_deleted_prefix_is_not_written() {
    let member = Member::new().await;
    let store = member.open("/a").await;
    let revision = store.commit(create("/a", "1")).await.unwrap().revision;
    let mut watch = store.watch("", revision).unwrap();
    member.by_hand(RequestOp::delete(b"/a/data:/a".to_vec())).await;
    assert_eq!(watch.next().await.unwrap_err(), WatchEnd::TooSlow);
    assert!(matches!(store.watch("", revision), Err(Error::Compacted { .. })));
    assert_eq!(value(&store, "/a").await, None);
    member.by_hand(RequestOp::delete(b"/a/head".to_vec())).await;
    eventually(async || {
        store.status().failure.is_some_and(|why| why.ends_with("restart the server"))
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_value_that_etcd_does_not_take_is_too_large() {
    let member = Member::new().await;
    let store = member.open("/a").await;
    for bytes in [1600 << 10, 3 << 20] {
        let refused = store.commit(create("/a", &"a".repeat(bytes))).await;
        assert!(matches!(refused, Err(Error::TooLarge { .. })), "{refused:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_import_keeps_all_values_and_never_reuses_a_revision() {
    let member = Member::new().await;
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
