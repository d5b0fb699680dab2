//! Compares the state with a model that keeps the whole history.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::cache::versions::ObjectVersion;

type NumberEntry = Arc<Entry<u64>>;

fn entry(key: u8, revision: u64) -> NumberEntry {
    let key = Key::new(&format!("/{key}"));
    Arc::new(Entry::new(key, Revision(revision), 1, revision))
}

impl<T> CacheState<T> {
    /// Like `resume`, for a history without packed events.
    pub(super) fn subscribe(
        &mut self,
        wanted: EventFilter<T>,
        after: Revision,
        progress: Revision,
    ) -> Result<Subscription<T>, ReadError> {
        let (subscription, backlog) = self.resume(wanted, after, progress)?;
        let whole = |version: &ObjectVersion<T>| Arc::clone(version.whole().unwrap());
        let backlog = backlog.events.iter().map(|PastEvent { kind, current, previous, .. }| {
            let previous = previous.as_ref().map(whole);
            Arc::new(Event { kind: *kind, current: whole(current), previous })
        });
        Ok(Subscription { backlog: backlog.collect(), ..subscription })
    }
}

fn whole_entries(entries: &PastEntries<u64>) -> &[NumberEntry] {
    let PastEntries::Whole(entries) = entries else { panic!("an object is packed") };
    entries
}

/// Generates changes as (key, true for a put or false for a delete, revision increment).
fn arbitrary_changes() -> impl Strategy<Value = Vec<(u8, bool, u64)>> {
    proptest::collection::vec((0..5u8, proptest::bool::weighted(0.7), 1..4u64), 1..40)
}

/// The keys of a list with the revisions of their last changes.
fn keys_and_revisions<'a>(
    entries: impl IntoIterator<Item = &'a NumberEntry>,
) -> Vec<(String, u64)> {
    let show = |entry: &NumberEntry| (entry.key.as_str().to_owned(), entry.object);
    entries.into_iter().map(show).collect()
}

fn list_at(state: &mut CacheState<u64>, revision: Revision) -> Option<Vec<(String, u64)>> {
    match state.list_at(revision) {
        ListLookup::Cached(entries) => Some(keys_and_revisions(whole_entries(&entries))),
        ListLookup::Rollback(rollback) => {
            let list = rollback.list();
            let entries = keys_and_revisions(whole_entries(&list.entries));
            state.cache_snapshot(list);
            Some(entries)
        }
        ListLookup::TooOld => None,
    }
}

proptest! {
    #[test]
    fn earlier_lists_match_the_model(
        steps in arbitrary_changes(),
        asked in proptest::collection::vec(any::<proptest::sample::Index>(), 0..30),
    ) {
        let mut state = CacheState::new(vec![entry(0, 1)], Revision(1));
        let mut objects = BTreeMap::from([("/0".to_owned(), 1)]);
        // `states[n]` is the expected state at revision `n + 1`.
        let mut states = vec![objects.clone()];
        let mut asked = asked.into_iter();

        for (key, put, skipped) in steps {
            states.extend((1..skipped).map(|_| objects.clone()));
            let current = entry(key, states.len() as u64 + 1);
            let name = current.key.as_str().to_owned();
            let existed = objects.remove(&name).is_some();
            if put {
                objects.insert(name, current.object);
                state.apply([(EventKind::Put, current)], Revision(1));
            } else if existed {
                state.apply([(EventKind::Delete, current)], Revision(1));
            }
            states.push(objects.clone());

            // Listing now caches snapshots, which the later reads then use.
            if let Some(asked) = asked.next() {
                let at = asked.index(states.len());
                let expected: Vec<_> = states[at].clone().into_iter().collect();
                prop_assert_eq!(list_at(&mut state, Revision(at as u64 + 1)), Some(expected));
            }
        }

        for (at, expected) in states.iter().enumerate() {
            let expected: Vec<_> = expected.clone().into_iter().collect();
            let below = state.rollback_for_prefix("/1", Revision(at as u64 + 1)).unwrap().list();
            prop_assert!(keys_and_revisions(whole_entries(&below.entries)).iter().eq(expected.iter().filter(|(key, _)| key == "/1")));
            prop_assert_eq!(list_at(&mut state, Revision(at as u64 + 1)), Some(expected));
        }
        prop_assert!(list_at(&mut state, Revision(0)).is_none());
        prop_assert_eq!(state.size(), (objects.len(), objects.len() as u64));
    }

    #[test]
    fn initial_state_plus_events_gives_the_final_state(steps in arbitrary_changes(), start in 0..40usize) {
        let mut state = CacheState::new(vec![entry(0, 1)], Revision(1));
        let mut revision = 1;
        let mut watches = Vec::new();

        for (at, (key, put, skipped)) in steps.into_iter().enumerate() {
            if at == start {
                watches.push(state.subscribe_with_state(EventFilter::All, Revision(revision)));
                watches.push(state.subscribe(EventFilter::All, Revision(1), Revision(revision)).unwrap());
            }
            revision += skipped;
            let current = entry(key, revision);
            let kind = if put { EventKind::Put } else { EventKind::Delete };
            if put || state.get(current.key.as_str()).is_some() {
                state.apply([(kind, current)], Revision(1));
            }
        }

        for mut watch in watches {
            let initial = match &watch.initial {
                Some(list) => keys_and_revisions(&*list.entries),
                None => vec![("/0".to_owned(), 1)],
            };
            let mut objects: BTreeMap<_, _> = initial.into_iter().collect();

            let live = std::iter::from_fn(|| watch.events.try_recv().ok());
            for event in watch.backlog.into_iter().chain(live) {
                let key = event.current.key.as_str().to_owned();
                let previous = event.previous.as_ref().map(|previous| previous.object);
                prop_assert_eq!(objects.remove(&key), previous);
                if event.kind == EventKind::Put {
                    objects.insert(key, event.current.object);
                }
            }

            let now = state.list(Revision(revision));
            prop_assert_eq!(objects.into_iter().collect::<Vec<_>>(), keys_and_revisions(&*now.entries));
        }
    }
}

#[test]
fn history_is_bounded_by_age_and_count() {
    let mut state = CacheState::new(Vec::new(), Revision(1));
    let kept = HISTORY_EVENTS_KEPT as u64;
    let most = HISTORY_EVENTS_MAX as u64;
    for revision in 2..2 + kept + 10 {
        state.apply([(EventKind::Put, entry(0, revision))], Revision(revision));
    }
    assert_eq!(state.oldest, Revision(11), "ten are more than are kept of old ones");
    for revision in state.newest.0 + 1..12 + most {
        state.apply([(EventKind::Put, entry(0, revision))], Revision(11));
    }
    assert_eq!((state.oldest, state.history.len() as u64), (Revision(11), most));
    state.apply([(EventKind::Put, entry(0, 12 + most))], Revision(11));
    assert_eq!((state.oldest, state.history.len() as u64), (Revision(12), most));
    let error = state.subscribe(EventFilter::All, Revision(11), state.newest).unwrap_err();
    assert_eq!(error, ReadError::TooOld { requested: Revision(11), oldest: Revision(12) });
    assert!(matches!(state.list_at(Revision(11)), ListLookup::TooOld));
    assert!(matches!(state.list_at(Revision(12)), ListLookup::Rollback(_)));
}

#[test]
fn history_is_bounded_by_size() {
    let mut state = CacheState::new(Vec::new(), Revision(1));
    let bytes = usize::try_from(HISTORY_BYTES_MAX / 8).unwrap();
    for revision in 2..=100 {
        let key = Key::new("/large");
        let entry = Entry::new(key, Revision(revision), bytes, revision);
        state.apply([(EventKind::Put, Arc::new(entry))], Revision(1));
    }
    assert!(state.subscribe(EventFilter::All, Revision(91), Revision(100)).is_err());
    assert_eq!(
        state.subscribe(EventFilter::All, Revision(92), Revision(100)).unwrap().backlog.len(),
        8
    );
}
