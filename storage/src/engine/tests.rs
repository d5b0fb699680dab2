use bytes::Bytes;
use futures_util::FutureExt as _;

use super::*;
use crate::backend::WatchEnd;

const MEGABYTE: usize = 1 << 20;

/// Puts a value, or deletes the key, at the next revision.
fn put_or_delete(engine: &StoreEngine, key: &str, value: Option<&Bytes>) {
    engine.apply_at_revision(engine.revision().next(), Key::new(key), value.cloned());
}

fn engine() -> StoreEngine {
    StoreEngine::new(Index::default(), Options::default())
}

#[test]
fn overwrites_and_deletions_of_any_size_keep_the_history_within_its_limit() {
    const LIMIT: u64 = 1 << 20;
    for (bytes, deletes) in [(10, false), (10, true), (100_000, false), (100_000, true)] {
        let engine = engine();
        let value = Bytes::from(vec![0; bytes]);
        engine.history_bytes_max.store(LIMIT, Ordering::Relaxed);

        // Live data does not count towards the history's limit. Create enough keys that trimming
        // needs several steps to get past them.
        for number in 0..3 * STEP.get() {
            put_or_delete(&engine, &format!("/live/{number}"), Some(&value));
        }
        let live_bytes = engine.status().bytes;
        assert_eq!(engine.oldest(), Revision::FIRST);

        let version_bytes = stored_bytes(&Key::new("/hot/00000"), Some(&value));
        for round in 0..2 * LIMIT / version_bytes {
            let key = format!("/hot/{:05}", if deletes { round } else { 0 });
            put_or_delete(&engine, &key, Some(&value));
            if deletes {
                put_or_delete(&engine, &key, None);
            }
            assert!(
                engine.status().bytes <= live_bytes + version_bytes + LIMIT,
                "{bytes} {deletes}"
            );
        }
        assert!(engine.status().bytes > live_bytes + LIMIT / 10 * 8, "too much is dropped");

        let oldest = engine.oldest();
        let all = Page::default();
        assert_eq!(
            engine.range("/live/", At::Exact(oldest), &all).unwrap().value.len(),
            3 * STEP.get()
        );
        let dropped = Revision(oldest.0 - 1);
        assert_eq!(engine.range("/", At::Exact(dropped), &all), Err(Error::Compacted { oldest }));
        assert_eq!(engine.watch("/", dropped).unwrap_err(), Error::Compacted { oldest });
    }
}

#[test]
fn an_open_watch_survives_trimming_but_its_backlog_is_bounded_on_etcd() {
    let value = Bytes::from(vec![0; MEGABYTE]);
    let kept = HISTORY_BYTES_MAX as usize / MEGABYTE;
    for (engine, expected) in
        [(engine(), 3 * kept), (StoreEngine::for_etcd_mirror(Index::default()), kept)]
    {
        let mut watch = engine.watch("", Revision::FIRST).unwrap();
        (0..3 * kept).for_each(|_| put_or_delete(&engine, "/a", Some(&value)));
        assert!(engine.status().bytes < HISTORY_BYTES_MAX + 2 * MEGABYTE as u64);
        assert_eq!(std::iter::from_fn(|| watch.try_next()).count(), expected);
        let end = watch.next().now_or_never().map(Result::unwrap_err);
        assert_eq!(end, (expected == kept).then_some(WatchEnd::TooSlow));
    }
}

#[tokio::test]
async fn ranges_watches_and_compactions_are_complete_when_split_into_batches() {
    let engine = engine();
    let value = Bytes::from_static(b"1");
    let count = 4 * STEP.get() + 1;
    let key = |number: usize| format!("/{number:05}");
    (0..count).for_each(|number| put_or_delete(&engine, &key(number), Some(&value)));
    let full = engine.revision();
    (1..=2 * STEP.get()).for_each(|number| put_or_delete(&engine, &key(number), None));

    for limit in [None, Some(0), Some(1), Some(STEP.get()), Some(STEP.get() + 1)] {
        for (at, gone) in [(At::Exact(full), 0), (At::Latest, 2 * STEP.get())] {
            let read = engine.range("/", at, &Page { from: None, limit }).unwrap().value;
            let expected = (0..1).chain(gone + 1..count).take(limit.unwrap_or(count)).map(key);
            assert!(
                read.iter().map(|entry| entry.key.as_str().to_owned()).eq(expected),
                "{limit:?}"
            );
        }
    }
    let mut watch = engine.watch("/", Revision::FIRST).unwrap();
    put_or_delete(&engine, "/live", Some(&value));
    let revisions = std::iter::from_fn(|| watch.try_next()).map(|event| event.revision().0);
    assert!(revisions.eq(2..=engine.revision().0));

    let mut compaction = Box::pin(engine.compact(engine.revision()));
    assert_eq!((&mut compaction).now_or_never(), None);
    assert_eq!(engine.oldest(), Revision(1 + STEP.get() as u64), "the lock is free after one step");
    compaction.await.unwrap();
    assert_eq!(engine.index.read().history_bytes(), 0);
    assert_eq!(engine.status().compacted, engine.revision());
}
