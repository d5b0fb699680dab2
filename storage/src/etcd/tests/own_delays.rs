//! Tests that delays inside this server do not count as etcd timeouts.

use futures_util::FutureExt as _;
use parking_lot::Mutex;

use super::super::client::IDLE_TIMEOUT_MIN;
use super::*;

#[tokio::test]
#[ignore = "needs etcd"]
async fn unpolled_writes_complete_and_block_no_other_call() {
    let member = EtcdProcess::new().await;
    let store = member.open("/a").await;
    store.commit(create("/a", &"a".repeat(1 << 20)).into()).await.unwrap();
    let ended = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&ended);
    store.calls().report_to(move |call| {
        noted.lock().extend(call.key.map(|_| (call.operation, call.has_failed)));
    });
    // Each rejection returns the stored 1 MiB value. Together they exceed the HTTP/2 flow control
    // window.
    let mut parked: Vec<_> = (0..12).map(|_| store.commit(create("/a", "1").into())).collect();
    for write in &mut parked {
        assert_eq!(write.now_or_never(), None);
    }
    let all_ended = |calls: &Vec<_>| calls.len() == 12;
    let calls = wait_for("the calls").until_async(async || ended.lock().clone(), all_ended).await;
    assert_eq!(calls, [("create", false); 12]);
    store.commit(create("/b", "1").into()).await.unwrap();
    for write in parked {
        assert!(matches!(write.await, Err(Error::KeyExists(_))));
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_stalled_thread_does_not_cause_an_etcd_idle_timeout() {
    let member = EtcdProcess::new().await;
    let prefix = member.root_prefix();
    let etcd = prefix.connect().await.unwrap();
    let mut read = Box::pin(prefix.read_head(&etcd, 0));
    assert!((&mut read).now_or_never().is_none());
    // The connection's task shares this thread, so the call is not even sent yet.
    std::thread::sleep(IDLE_TIMEOUT_MIN + IDLE_TIMEOUT_MIN / 10);
    read.await.unwrap();
    assert!(!etcd.is_abandoned());
}
