//! Tests in which etcd is restored or replaced while a replica runs.

use eventually::wait_for;

use super::links::ThrottlingProxy;
use super::*;
use crate::cache::{Cache, CacheSet, Decoder, Freshness, ReadError};

struct BytesDecoder;

impl Decoder for BytesDecoder {
    type Object = Bytes;

    fn decode(&self, stored: &KeyValue) -> Bytes {
        stored.value.clone()
    }
}

impl EtcdProcess {
    /// Replaces the directory `to` with a copy of `from` while etcd is down.
    async fn copy_data_dir(&mut self, from: &str, to: &str) {
        self.kill().await;
        let [from, to] = [from, to].map(|name| self.directory.path().join(name));
        drop(std::fs::remove_dir_all(&to));
        assert!(Command::new("cp").arg("-R").args([from, to]).status().unwrap().success());
        self.start().await;
    }
}

/// A replica that is disconnected from etcd. It has two keys: `/kept` was written before the
/// backup, and `/lost` after it.
struct RestoreFixture {
    member: EtcdProcess,
    relay: ThrottlingProxy,
    store: Arc<Etcd>,
    cache: Arc<Cache<BytesDecoder>>,
    lost: Revision,
}

impl RestoreFixture {
    async fn new() -> Self {
        let mut member = EtcdProcess::new().await;
        member.open("/a").await.commit(create("/kept", "1").into()).await.unwrap();
        member.copy_data_dir("data", "backup").await;
        let relay = ThrottlingProxy::start_for(&member).await;
        let store = Arc::new(relay.open(&member).await);
        let caches = CacheSet::new(Arc::clone(&store) as _).unwrap();
        let cache = caches.cache("/", BytesDecoder).await.unwrap();
        tokio::spawn(caches.feed().0.run());
        let lost = store.commit(create("/lost", "old").into()).await.unwrap().revision;
        cache.wait_for(lost).await.unwrap();
        relay.set_rate(0);
        Self { member, relay, store, cache, lost }
    }

    /// Recreates `/lost` at the same revision, then writes another key.
    async fn write_past_lost_revision(&self) -> Etcd {
        let other = self.member.open("/a").await;
        assert_eq!(other.commit(create("/lost", "new").into()).await.unwrap().revision, self.lost);
        other.commit(create("/more", "2").into()).await.unwrap();
        other
    }

    async fn values(&self) -> Result<Vec<Bytes>, ReadError> {
        let list = self.cache.list(Freshness::Consistent).await?;
        Ok(list.entries.iter().map(|entry| entry.object.clone()).collect())
    }

    async fn values_when_readable(&self) -> Vec<Bytes> {
        wait_for("a readable cache")
            .until_async(async || self.values().await, Result::is_ok)
            .await
            .unwrap()
    }

    async fn assert_reloads_to(&self, expected: &[&str]) {
        let mut watch = self.cache.subscribe_with_state();
        let resets = self.cache.resets();
        let fence = Fence { name: "ports", seen: self.lost };
        self.relay.set_rate(u64::MAX);
        assert!(self.store.commit(update("/lost", "stale", self.lost).into()).await.is_err());
        assert!(watch.events.recv().await.is_none() && self.cache.resets() > resets);
        assert_eq!(self.values_when_readable().await, expected);
        assert!(matches!(self.cache.subscribe(self.lost), Err(ReadError::TooOld { .. })));
        let stale =
            self.store.commit(Commit { fence: Some(fence), ..create("/port", "1").into() }).await;
        assert!(matches!(stale, Err(Error::Conflict(_))), "{stale:?}");
        assert!(self.store.commit(update("/lost", "stale", self.lost).into()).await.is_err());
        assert!(
            self.store.commit(create("/later", "1").into()).await.unwrap().revision > self.lost
        );
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_store_reloads_after_each_restore_of_etcd() {
    let mut scene = RestoreFixture::new().await;
    for _ in 0..2 {
        scene.member.copy_data_dir("backup", "data").await;
        scene.assert_reloads_to(&["1"]).await;
        scene.lost = scene.store.status().revision;
        scene.cache.wait_for(scene.lost).await.unwrap();
        scene.relay.set_rate(0);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn no_operation_succeeds_across_a_restore() {
    let mut scene = RestoreFixture::new().await;
    scene.member.copy_data_dir("backup", "data").await;
    let store = &scene.store;
    let (read, write, ()) = tokio::join!(biased; store.catch_up(), store.commit(create("/a", "1").into()), async {
        scene.relay.set_rate(u64::MAX);
    });
    assert!(matches!(
        (read, write),
        (Err(Error::ReadOnly(_)), Err(Error::ReadOnly(_) | Error::NotMade(_)))
    ));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_is_detected_even_if_etcd_has_passed_its_pre_restore_revision() {
    for is_compacted in [false, true] {
        let mut scene = RestoreFixture::new().await;
        scene.member.copy_data_dir("backup", "data").await;
        let other = scene.write_past_lost_revision().await;
        if is_compacted {
            scene.member.compact().await;
        }
        scene.assert_reloads_to(&["1", "new", "2"]).await;
        wait_until_caught_up(&other).await;
        assert_eq!(other.status().revision, scene.store.status().revision);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_with_a_revision_bump_expires_old_revisions_on_all_replicas() {
    let mut scene = RestoreFixture::new().await;
    scene.member.copy_data_dir("backup", "data").await;
    for _ in 0..3 {
        scene.member.compact().await;
    }
    assert!(scene.member.open("/a").await.status().revision > scene.lost);
    scene.assert_reloads_to(&["1"]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_store_reloads_when_etcd_is_replaced_by_another_cluster() {
    let mut scene = RestoreFixture::new().await;
    scene.member.kill().await;
    std::fs::remove_dir_all(scene.member.directory.path().join("data")).unwrap();
    scene.member.flags.push("--initial-cluster-token=other".to_owned());
    scene.member.start().await;
    scene.member.open("/a").await.commit(create("/kept", "3").into()).await.unwrap();
    scene.write_past_lost_revision().await;
    scene.assert_reloads_to(&["3", "new", "2"]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn reads_and_writes_fail_after_the_prefix_is_deleted_until_it_is_recreated() {
    let scene = RestoreFixture::new().await;
    scene.relay.set_rate(u64::MAX);
    wait_until_caught_up(&scene.store).await;
    let keys = ["format", "head", "head:whole", "data:/kept", "data:/lost"];
    let success = keys.map(|key| RequestOp::delete(format!("/a/{key}").into())).into();
    let etcd = scene.member.root_prefix().connect().await.unwrap();
    etcd.txn(TxnRequest { success, ..TxnRequest::default() }).await.unwrap();
    assert!(scene.store.commit(create("/b", "1").into()).await.is_err());
    let count = async || scene.cache.list(Freshness::Any).await.map(|list| list.entries.len());
    wait_for("the cache to refuse reads").until_async(count, Result::is_err).await.unwrap_err();
    assert!(scene.store.status().failure.unwrap().contains("was emptied"));
    import(&scene.member.settings("/a"), &Default::default()).await.unwrap();
    scene.assert_reloads_to(&[]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn missed_changes_are_not_mistaken_for_a_restore() {
    let scene = RestoreFixture::new().await;
    let other = scene.member.open("/a").await;
    let revision = other.commit(create("/more", "2").into()).await.unwrap().revision;
    scene.member.compact().await;
    scene.relay.set_rate(u64::MAX);
    assert_eq!(scene.values_when_readable().await, ["1", "old", "2"]);
    assert_eq!(scene.store.status().revision, revision);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_compaction_during_an_outage_ends_no_watch_if_nothing_has_changed() {
    let scene = RestoreFixture::new().await;
    let mut watch = scene.store.watch("", scene.lost).unwrap();
    wait_for_failure(&scene.store).await;
    scene.member.compact().await;
    scene.relay.set_rate(u64::MAX);
    wait_until_caught_up(&scene.store).await;
    let revision = scene.store.commit(create("/more", "2").into()).await.unwrap().revision;
    assert_eq!(watch.next().await.unwrap().revision(), revision);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_value_that_was_edited_in_etcd_and_compacted_during_an_outage_is_noticed() {
    let scene = RestoreFixture::new().await;
    wait_for_failure(&scene.store).await;
    // This changes neither the key `head` nor the number of keys.
    scene.member.write_directly(RequestOp::put(b"/a/data:/lost".to_vec(), "edited".into())).await;
    scene.member.compact().await;
    scene.relay.set_rate(u64::MAX);
    assert_eq!(scene.values_when_readable().await, ["1", "edited"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_change_that_is_compacted_between_the_load_and_the_watch_is_not_missed() {
    let member = EtcdProcess::new().await;
    let prefix = EtcdPrefix::new(&member.settings("/a")).unwrap();
    let etcd = prefix.connect().await.unwrap();
    let (position, contents) = prefix.open(&etcd).await.unwrap();
    let mirror = EtcdMirror::new(prefix, position, contents);
    let revision = member.open("/a").await.commit(create("/a", "1").into()).await.unwrap().revision;
    member.compact().await;

    let mirror = Arc::new(mirror);
    let followed = Arc::clone(&mirror);
    tokio::spawn(async move { MirrorUpdater::new(&followed).run(etcd).await });
    wait_for("the change")
        .until_async(async || mirror.engine.revision(), |reached| *reached == revision)
        .await;
    assert_eq!(mirror.engine.get(&Key::new("/a"), At::Latest).unwrap().value.unwrap().value, "1");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_write_that_is_sent_before_a_restore_is_noticed_fails_and_is_not_a_conflict() {
    // Two signs of a restore: another replica has raised the base revision in the key `format`, or
    // the key `head` has a lower version than before.
    for (key, value) in [("/a/format", Some("apiserver objects 1 1000")), ("/a/head", None)] {
        let member = EtcdProcess::new().await;
        member.open("/a").await.commit(create("/a", "1").into()).await.unwrap();
        let prefix = EtcdPrefix::new(&member.settings("/a")).unwrap();
        let etcd = prefix.connect().await.unwrap();
        let (known, _) = prefix.open(&etcd).await.unwrap();
        if value.is_none() {
            member.write_directly(RequestOp::delete(key.into())).await;
        }
        member.write_directly(RequestOp::put(key.into(), value.unwrap_or_default().into())).await;

        let write = Commit::from(create("/b", "1"));
        let response = etcd.txn(write.request(&prefix.layout, &known, true)).await.unwrap();
        assert!(!response.succeeded, "{key}");
        assert_eq!(write.rejection_cause(&known, response), None, "{key}");
    }
}
