//! Tests that filtered lists and watches give the same results as a full scan, without visiting
//! unrelated objects.

use std::cell::Cell;

use proptest::prelude::*;

use super::*;
use crate::cache::Attribute;
use crate::cache::indexes::LABEL_INDEXES_MAX;
use crate::cache::selection::select;

/// A test object, as (value of any field, value of any label).
type Object = (String, Option<String>);

thread_local!(static READS: Cell<usize> = const { Cell::new(0) });

fn read<'a>(object: &'a Object, attribute: &Attribute) -> Option<&'a str> {
    READS.set(READS.get() + 1);
    match attribute {
        Attribute::Field(_) => Some(&object.0),
        Attribute::Label(_) => object.1.as_deref(),
    }
}

fn entry(number: u64, node: u64, label: Option<u64>, revision: u64) -> Arc<Entry<Object>> {
    let key = Key::new(&format!("/{}/{number}", number % 2));
    let object = (node.to_string(), label.map(|label| label.to_string()));
    Arc::new(Entry::new(key, Revision(revision), 1, object))
}

fn filter(prefix: &str, node: Option<u64>, label: Option<u64>) -> Filter {
    let node = node.map(|node| (Attribute::Field("node".into()), node.to_string()));
    let label = label.map(|label| (Attribute::Label("app".into()), label.to_string()));
    Filter { prefix: prefix.to_owned(), values: node.into_iter().chain(label).collect() }
}

fn state_with_objects(objects: u64, nodes: u64) -> Mutex<CacheState<Object>> {
    let entries = (0..objects).map(|number| entry(number, number % nodes, Some(number % 3), 1));
    Mutex::new(CacheState::new(entries.collect(), Revision(1)))
}

fn list(state: &Mutex<CacheState<Object>>, filter: &Filter) -> SortedEntries<Object> {
    select(state, filter, read, |_| ()).0
}

fn watch(state: &Mutex<CacheState<Object>>, filter: &Filter) -> mpsc::Receiver<Arc<Event<Object>>> {
    let wanted = EventFilter::Matching(filter.clone(), read);
    select(state, filter, read, |state| state.add_watcher(wanted)).1
}

fn keys<'a>(entries: impl IntoIterator<Item = &'a Arc<Entry<Object>>>) -> Vec<(Key, Revision)> {
    entries.into_iter().map(|entry| (entry.key.clone(), entry.modified)).collect()
}

fn filters() -> impl Strategy<Value = Filter> {
    let value = || proptest::option::of(0..3u64);
    (prop_oneof!["/", "/0/", "/1/1"], value(), value())
        .prop_map(|(prefix, node, label)| filter(&prefix, node, label))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn lists_and_watches_agree_with_a_scan(
        filters in proptest::collection::vec(filters(), 1..5),
        changes in proptest::collection::vec((0..12u64, 0..3u64, proptest::option::of(0..3u64), any::<bool>()), 1..30),
    ) {
        let state = state_with_objects(3 * SCANNED_MAX.get() as u64, 3);
        let wanted = |filter: &Filter| EventFilter::Matching(filter.clone(), read);
        let mut watches: Vec<_> = filters.iter().map(|filter| watch(&state, filter)).collect();
        for ((number, node, label, deletes), revision) in changes.into_iter().zip(2..) {
            let mut current = entry(number, node, label, revision);
            let before = state.lock().get(current.key.as_str());
            let deleted = if deletes { before.as_ref() } else { None };
            if let Some(deleted) = deleted {
                let key = deleted.key.clone();
                let object = deleted.object.clone();
                current = Arc::new(Entry::new(key, Revision(revision), 1, object));
            }
            let kind = if deleted.is_some() { EventKind::Delete } else { EventKind::Put };
            state.lock().apply([(kind, Arc::clone(&current))], Revision(1));
            for (filter, watch) in filters.iter().zip(&mut watches) {
                let matches = |entry: &&Arc<Entry<Object>>| filter.matches(entry, read);
                let scanned = keys(state.lock().objects.values().filter(matches));
                prop_assert_eq!(keys(&*list(&state, filter)), scanned);

                let concerns = before.iter().chain([&current]).any(|entry| matches(&entry));
                let expected = Vec::from_iter(concerns.then_some(Revision(revision)));
                let live = std::iter::from_fn(|| watch.try_recv().ok());
                prop_assert_eq!(&live.map(|event| event.revision()).collect::<Vec<_>>(), &expected);
                let late = state.lock().subscribe(wanted(filter), Revision(revision - 1), Revision(1));
                let late: Vec<_> = late.unwrap().backlog.iter().map(|event| event.revision()).collect();
                prop_assert_eq!(late, expected);
            }
        }
    }
}

#[test]
fn watches_and_lists_filtered_by_node_do_not_visit_other_nodes() {
    let state = state_with_objects(5000, 500);
    let of_node = |node| filter("/", Some(node), None);
    let watches: Vec<_> = (0..500).map(|node| watch(&state, &of_node(node))).collect();
    READS.set(0);
    state.lock().apply([(EventKind::Put, entry(7, 7, None, 2))], Revision(1));
    assert_eq!(list(&state, &of_node(7)).len(), 10);
    assert!(READS.get() < 20, "{} reads", READS.get());
    let offered = watches.iter().enumerate().filter(|(_, watch)| !watch.is_empty());
    assert_eq!(offered.map(|(node, _)| node).collect::<Vec<_>>(), [7]);
}

#[test]
fn the_index_limit_applies_to_labels_but_not_to_fields() {
    let state = state_with_objects(900, 900);
    let reads_of_second_list = |attribute: Attribute, value: &str| {
        let filter = Filter { prefix: "/".into(), values: vec![(attribute, value.into())] };
        list(&state, &filter);
        READS.set(0);
        (list(&state, &filter).len(), READS.get())
    };
    for key in 0..LABEL_INDEXES_MAX.get() {
        assert_eq!(reads_of_second_list(Attribute::Label(key.to_string()), "1"), (300, 300));
    }
    assert_eq!(reads_of_second_list(Attribute::Label("more".into()), "1"), (300, 900));
    assert_eq!(reads_of_second_list(Attribute::Field("node".into()), "1"), (1, 1));
}

#[test]
fn an_idle_cache_frees_old_history_and_closed_watchers() {
    let mut state = state_with_objects(1, 1).into_inner();
    let first = Arc::downgrade(&state.get("/0/0").unwrap());
    let last = 2 * HISTORY_EVENTS_KEPT as u64;
    for revision in 2..=last {
        state.apply([(EventKind::Put, entry(0, 0, None, revision))], Revision(1));
    }
    let wanted = |node| EventFilter::Matching(filter("/", Some(node), None), read);
    let _stays = state.add_watcher(wanted(1));
    drop(state.add_watcher(wanted(2)));
    assert!(first.upgrade().is_some());
    state.prune(Revision(last));
    assert!(first.upgrade().is_none());
    assert_eq!(
        (state.history.len(), state.watchers.remove_closed_watchers()),
        (HISTORY_EVENTS_KEPT, 1)
    );
}

#[test]
fn an_index_is_built_outside_the_lock_and_includes_concurrent_changes() {
    thread_local!(static STATE: Mutex<CacheState<Object>> = state_with_objects(3000, 2));
    /// An attribute reader that changes the cache on its first call, while the index is being
    /// built.
    fn read_and_change_cache<'a>(object: &'a Object, attribute: &Attribute) -> Option<&'a str> {
        if READS.get() == 0 {
            let changes = [
                (EventKind::Put, entry(0, 7, None, 2)),
                (EventKind::Put, entry(5000, 7, None, 3)),
                (EventKind::Delete, entry(2, 0, None, 4)),
            ];
            STATE.with(|state| state.try_lock().unwrap().apply(changes, Revision(1)));
        }
        assert!(READS.get() < 4000 || !STATE.with(Mutex::is_locked));
        read(object, attribute)
    }
    READS.set(0);
    STATE.with(|state| {
        let count = |node| {
            select(state, &filter("/", Some(node), None), read_and_change_cache, |_| ()).0.len()
        };
        assert_eq!([7, 0, 1].map(count), [2, 1498, 1500]);
    });
}
