//! Tests with slow or broken connections, unix sockets and learners.

use std::sync::atomic::{AtomicU64, Ordering};

use eventually::wait_for;
use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::*;

/// A TCP proxy in front of an etcd member, which can throttle or cut its connections.
pub(super) struct ThrottlingProxy {
    url: http::Uri,
    /// How many bytes a second etcd may send; 0 cuts all connections.
    rate: watch::Sender<u64>,
    received: Arc<AtomicU64>,
}

impl ThrottlingProxy {
    pub(super) async fn start_for(member: &EtcdProcess) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let relay = Self { url, rate: watch::Sender::new(u64::MAX), received: Arc::default() };
        let target = member.urls[0].replace("http://", "");
        let rate = relay.rate.subscribe();
        let received = Arc::clone(&relay.received);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(forward(near, target.clone(), rate.clone(), Arc::clone(&received)));
            }
        });
        relay
    }

    fn settings(&self, member: &EtcdProcess) -> Settings {
        Settings { members: vec![self.url.clone()], ..member.settings("/a") }
    }

    pub(super) async fn open(&self, member: &EtcdProcess) -> Etcd {
        Etcd::open(&self.settings(member)).await.unwrap()
    }

    pub(super) fn set_rate(&self, rate: u64) {
        self.rate.send_replace(rate);
    }

    fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }
}

async fn forward(
    mut near: TcpStream,
    target: String,
    rate: watch::Receiver<u64>,
    received: Arc<AtomicU64>,
) -> std::io::Result<()> {
    let mut far = TcpStream::connect(target).await?;
    let mut cut = rate.clone();
    near.set_nodelay(true).and(far.set_nodelay(true))?;
    let (mut from_near, mut to_near) = near.split();
    let (mut from_far, mut to_far) = far.split();

    let down = async {
        let mut buffer = vec![0; 16 << 10];
        while let count @ 1.. = from_far.read(&mut buffer).await? {
            let millis = 1000 * count as u64 / (*rate.borrow()).max(1);
            if millis > 0 {
                sleep(Duration::from_millis(millis)).await;
            }
            received.fetch_add(count as u64, Ordering::Relaxed);
            to_near.write_all(&buffer[..count]).await?;
        }
        Ok(())
    };

    tokio::select! {
        biased;
        _ = cut.wait_for(|rate| *rate == 0) => Ok(()),
        up = tokio::io::copy(&mut from_near, &mut to_far) => up.map(drop),
        down = down => down,
    }
}

async fn all_entries(store: &Etcd) -> Vec<KeyValue> {
    store.range("/", At::Latest, Page::default()).await.unwrap().value
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_watch_backlog_is_transferred_only_once_over_a_slow_connection() {
    let member = EtcdProcess::new().await;
    let relay = ThrottlingProxy::start_for(&member).await;
    let writer = member.open("/a").await;
    let behind = relay.open(&member).await;
    let mut watch = behind.watch("", Revision::FIRST).unwrap();
    relay.set_rate(0);
    for number in 0..20 {
        writer.commit(create(&format!("/{number}"), &"a".repeat(200_000)).into()).await.unwrap();
    }
    // At this rate, one fragment of a watch response takes longer than the idle timeout.
    relay.set_rate(600_000);
    for revision in 2..22 {
        assert_eq!(watch.next().await.unwrap().revision(), Revision(revision));
    }
    assert!(relay.received() < 5_000_000, "{}", relay.received());
    wait_until_caught_up(&behind).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_load_survives_compactions() {
    let member = EtcdProcess::new().await;
    let writer = member.open("/a").await;
    let relay = ThrottlingProxy::start_for(&member).await;
    for number in 0..100 {
        writer.commit(create(&format!("/{number:03}"), &"a".repeat(20_000)).into()).await.unwrap();
    }

    let stored = all_entries(&writer).await;
    let settings = relay.settings(&member);
    relay.set_rate(1_000_000);

    let disturb = async {
        wait_for("the first bytes of the export")
            .until_async(async || relay.received(), |bytes| *bytes > 250_000)
            .await;
        let key = stored[0].key.clone();
        let expected = stored[0].modified;
        writer.commit(Change::Delete { key, expected }.into()).await.unwrap();
        writer.commit(update("/010", "changed", stored[10].modified).into()).await.unwrap();
        writer.commit(create("/010a", "new").into()).await.unwrap();
        member.compact().await;
    };
    let (exported, ()) = tokio::join!(export(&settings), disturb);
    let exported = exported.unwrap();

    // On a busy machine the export may end before the last of the changes.
    let then = writer.range("/", At::Exact(exported.revision), Page::default()).await.unwrap();
    assert!(exported.entries == then.value);
    assert!(relay.received() < 2_400_000, "{}", relay.received());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn large_values_after_small_ones_are_read_in_smaller_pages() {
    let member = EtcdProcess::new().await;
    let entry = |number: usize| KeyValue {
        key: Key::new(&format!("/{number:04}")),
        value: vec![b'a'; if number < 300 { 1 } else { 1 << 20 }].into(),
        created: Revision(2),
        modified: Revision(2),
    };
    let entries = (0..324).map(entry).collect();
    let contents = crate::sled::tools::Contents { revision: Revision(2), entries };
    import(&member.settings("/a"), &contents).await.unwrap();
    let values = |entries: Vec<KeyValue>| entries.into_iter().map(|entry| (entry.key, entry.value));
    assert!(values(all_entries(&member.open("/a").await).await).eq(values(contents.entries)));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn operations_wait_for_etcd_only_while_the_waiting_guard_is_held() {
    let member = EtcdProcess::new().await;
    let relay = ThrottlingProxy::start_for(&member).await;
    let mut store = relay.open(&member).await;
    let waiting = store.wait_out_outages();
    relay.set_rate(0);
    let heal = async {
        wait_for_failure(&store).await;
        relay.set_rate(u64::MAX);
    };
    let (written, read, ()) =
        tokio::join!(store.commit(create("/a", "1").into()), store.catch_up(), heal);
    assert_eq!((written.unwrap().revision, read), (Revision(2), Ok(())));
    drop(waiting);
    relay.set_rate(0);
    assert!(matches!(
        store.commit(create("/b", "1").into()).await,
        Err(Error::ReadOnly(_) | Error::NotMade(_))
    ));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_is_reached_by_a_unix_socket() {
    let mut member = EtcdProcess::new().await;
    member.kill().await;
    member.flags.push(format!("--listen-client-urls={},unix://etcd:0", member.urls[0]));
    member.start().await;
    let socket = socket_member(member.directory.path().join("etcd:0").to_str().unwrap(), false);
    let settings = Settings { members: vec![socket.unwrap()], ..member.settings("/a") };
    Etcd::open(&settings).await.unwrap().commit(create("/a", "1").into()).await.unwrap();
    assert_eq!(value(&member.open("/a").await, "/a").await.unwrap(), "1");
}

/// Starts a fake etcd 3.6 learner (non-voting member) that rejects every call, and returns its URL.
async fn start_fake_learner() -> http::Uri {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    let reject = hyper::service::service_fn(|_| async {
        let status =
            tonic::Status::failed_precondition("etcdserver: rpc not supported for learner");
        Ok::<_, std::convert::Infallible>(status.into_http::<tonic::body::Body>())
    });
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let server =
                hyper::server::conn::http2::Builder::new(hyper_util::rt::TokioExecutor::new());
            tokio::spawn(server.serve_connection(hyper_util::rt::TokioIo::new(socket), reject));
        }
    });
    url
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_client_skips_an_etcd_learner_member() {
    let mut member = EtcdProcess::new().await;
    let learner = start_fake_learner().await;
    let mut settings = member.settings("/a");
    settings.members.push(learner);
    let one = Etcd::open(&settings).await.unwrap();
    settings.members.reverse();
    let other = Etcd::open(&settings).await.unwrap();
    member.kill().await;
    member.start().await;
    for (store, key) in [(one, "/a"), (other, "/b")] {
        wait_until_caught_up(&store).await;
        store.commit(create(key, "1").into()).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_reported_database_size_matches_the_etcd_file() {
    let mut member = EtcdProcess::new().await;
    let settings = member.settings("/a");
    let file = member.directory.path().join("data/member/snap/db");
    let bytes = database_bytes(&settings).await.unwrap();
    // The file may be larger than the reported size, because space is preallocated.
    assert!(
        bytes >= 4096 && bytes % 4096 == 0 && bytes <= file.metadata().unwrap().len(),
        "{bytes}"
    );
    member.kill().await;
    assert!(database_bytes(&settings).await.is_err());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_outage_error_names_the_etcd_member_even_if_a_read_delays_the_health_check() {
    let mut member = EtcdProcess::new().await;
    let store = member.open("/a").await;
    store.catch_up().await.unwrap();
    member.kill().await;
    store.catch_up().await.unwrap_err();
    let failure = wait_for_failure(&store).await;
    assert!(failure.starts_with("etcd at 127.0.0.1:"), "{failure}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_retried_write_succeeds_if_its_value_was_stored_during_the_outage() {
    let member = EtcdProcess::new().await;
    let relay = ThrottlingProxy::start_for(&member).await;
    let mut store = relay.open(&member).await;
    let other = member.open("/a").await;
    relay.set_rate(0);
    wait_for_failure(&store).await;
    let _waiting = store.wait_out_outages();
    let mut retried = store.commit(create("/a", "1").into());
    assert!(retried.as_mut().now_or_never().is_none());
    // This stands in for an attempt that reached etcd, but whose response was lost.
    let stored = other.commit(create("/a", "1").into()).await.unwrap();
    relay.set_rate(u64::MAX);
    assert_eq!(retried.await, Ok(stored));
}
