use proptest::prelude::*;

use super::*;

fn create(key: &str, value: &'static str) -> Change {
    Change::Create { key: Key::new(key), value: Bytes::from_static(value.as_bytes()) }
}

fn keys_and_values(snapshot: &Snapshot<Vec<KeyValue>>) -> Vec<(&str, &[u8])> {
    snapshot.value.iter().map(|kv| (kv.key.as_str(), kv.value.as_ref())).collect()
}

fn all_events(index: &Index) -> Vec<Event> {
    let mut changes = Vec::new();
    index.events_step("", index.compacted(), usize::MAX, &mut changes).unwrap();
    changes.iter().map(SharedChange::event).collect()
}

#[test]
fn the_first_change_makes_revision_two() {
    let (committed, _) = Index::default().apply(&create("a", "1")).unwrap();
    assert_eq!(committed.revision, Revision(2));
}

#[test]
fn a_deletion_has_a_revision_of_its_own_and_shows_the_last_value() {
    let mut index = Index::default();
    index.apply(&create("a", "1")).unwrap();
    let delete = Change::Delete { key: Key::new("a"), expected: Revision(2) };
    let (committed, event) = index.apply(&delete).unwrap();
    assert_eq!(committed.revision, Revision(3));
    assert_eq!((event.kind, event.current.value.as_ref()), (EventKind::Delete, b"1".as_ref()));
}

#[test]
fn exact_reads_see_the_past_until_it_is_compacted() {
    let mut index = Index::default();
    index.apply(&create("a", "1")).unwrap();
    index.apply(&create("b", "1")).unwrap();
    let at_two = index.range("", At::Exact(Revision(2)), &Page::default()).unwrap();
    assert_eq!(keys_and_values(&at_two), [("a", b"1".as_ref())]);
    index.compact(Revision(3)).unwrap();
    let error = index.range("", At::Exact(Revision(2)), &Page::default()).unwrap_err();
    assert_eq!(error, Error::Compacted { oldest: Revision(3) });
    assert_eq!(index.range("", At::Latest, &Page::default()).unwrap().value.len(), 2);
}

#[test]
fn a_page_honours_its_start_and_limit() {
    let mut index = Index::default();
    for key in ["x/a", "x/b", "x/c", "y/a"] {
        index.apply(&create(key, "1")).unwrap();
    }
    let page = Page { from: Some("x/b".to_owned()), limit: Some(1) };
    assert_eq!(
        keys_and_values(&index.range("x/", At::Latest, &page).unwrap()),
        [("x/b", b"1".as_ref())]
    );
    let all = index.range("x/", At::Latest, &Page::default()).unwrap();
    assert_eq!(all.value.len(), 3);
}

/// A naive model that keeps the whole history.
#[derive(Default)]
struct HistoryModel {
    states: Vec<BTreeMap<String, (u8, u64)>>,
}

impl HistoryModel {
    /// The expected size: the state at the compacted revision, and every later change.
    fn bytes_after(&self, compacted: Revision) -> u64 {
        let states = &self.states[usize::try_from(compacted.0).unwrap() - 1..];
        let put = |key: &String| stored_bytes(&Key::new(key), Some(&Bytes::from_static(b"1")));
        let kept: u64 = states[0].keys().map(put).sum();
        let changed = states.windows(2).map(|pair| {
            let deleted = pair[0].keys().find(|key| !pair[1].contains_key(*key));
            let changed = pair[1].iter().find(|(key, now)| pair[0].get(*key) != Some(*now));
            let deletion = deleted.map_or(0, |key| stored_bytes(&Key::new(key), None));
            deletion + changed.map_or(0, |(key, _)| put(key))
        });
        kept + changed.sum::<u64>()
    }
}

#[derive(Debug, Clone)]
enum ModelStep {
    Put(u8, u8),
    Delete(u8),
    Compact(u8),
    /// Trims the history to this many bytes.
    Trim(u64),
}

fn step() -> impl Strategy<Value = ModelStep> {
    prop_oneof![
        4 => (0..6u8, any::<u8>()).prop_map(|(key, value)| ModelStep::Put(key, value)),
        2 => (0..6u8).prop_map(ModelStep::Delete),
        1 => (0..40u8).prop_map(ModelStep::Compact),
        1 => (0..1000u64).prop_map(ModelStep::Trim),
    ]
}

proptest! {
    #[test]
    fn reads_at_every_retained_revision_match_the_reference_model(steps in proptest::collection::vec(step(), 1..60)) {
        let mut index = Index::default();
        // `states[n]` is the expected state at revision `n + 1`.
        let mut model = HistoryModel { states: vec![BTreeMap::new()] };

        for step in steps {
            let mut state = model.states.last().cloned().unwrap_or_default();
            let next = model.states.len() as u64 + 1;
            match step {
                ModelStep::Put(key, value) => {
                    let key = format!("k{key}");
                    let value_bytes = Bytes::copy_from_slice(&[value]);
                    let change = match state.get(&key) {
                        None => Change::Create { key: Key::new(&key), value: value_bytes },
                        Some((_, modified)) => Change::Update {
                            key: Key::new(&key), value: value_bytes, expected: Revision(*modified),
                        },
                    };
                    index.apply(&change).unwrap();
                    state.insert(key, (value, next));
                    model.states.push(state);
                }
                ModelStep::Delete(key) => {
                    let key = format!("k{key}");
                    let expected = state.remove(&key).map(|(_, modified)| Revision(modified));
                    let change = Change::Delete {
                        key: Key::new(&key), expected: expected.unwrap_or(Revision(7)),
                    };
                    prop_assert_eq!(index.apply(&change).is_ok(), expected.is_some());
                    if expected.is_some() {
                        model.states.push(state);
                    }
                }
                ModelStep::Compact(up_to) => {
                    let up_to = Revision(u64::from(up_to));
                    prop_assert_eq!(index.compact(up_to).is_ok(), up_to <= index.revision());
                }
                ModelStep::Trim(bytes_max) => {
                    let before = index.compacted();
                    let expired = index.last_explicit_compaction();
                    while !index.trim_step(bytes_max, 2) {}
                    let history = |after| model.bytes_after(after) - model.bytes_after(index.revision());
                    let fits = |after: &Revision| history(*after) <= bytes_max;
                    prop_assert_eq!((before.0..).map(Revision).find(fits), Some(index.compacted()));
                    prop_assert_eq!(index.history_bytes(), history(index.compacted()));
                    prop_assert_eq!(index.last_explicit_compaction(), expired);
                }
            }
            prop_assert_eq!(index.revision(), Revision(model.states.len() as u64));
        }

        for (at, state) in model.states.iter().enumerate() {
            let revision = Revision(at as u64 + 1);
            let read = index.range("", At::Exact(revision), &Page::default());
            if revision < index.compacted() {
                prop_assert!(read.is_err());
                continue;
            }
            let read: Vec<_> = read.unwrap().value.into_iter()
                .map(|kv| (kv.key.as_str().to_owned(), (kv.value[0], kv.modified.0))).collect();
            let expected: Vec<_> = state.clone().into_iter().collect();
            prop_assert_eq!(read, expected);
        }

        let events = all_events(&index);
        let revisions: Vec<_> = events.iter().map(|event| event.revision().0).collect();
        let expected: Vec<_> = (index.compacted().0 + 1..=index.revision().0).collect();
        prop_assert_eq!(revisions, expected);
        prop_assert_eq!(index.keys(), model.states.last().unwrap().len());
        prop_assert_eq!(index.bytes(), model.bytes_after(index.compacted()));
    }
}

/// A value of a few kilobytes that resembles those with other seeds, but does not compress by
/// itself.
fn similar_value(seed: u8) -> Bytes {
    let words = (0..250 + u32::from(seed) * 4).map(|at| crc32fast::hash(at.to_string().as_bytes()));
    let mut value: Vec<_> = words.flat_map(u32::to_le_bytes).collect();
    value.insert(usize::from(seed) * 3, seed);
    value.into()
}

fn put_similar(index: &mut Index, key: u8, seed: u8) -> SharedChange {
    let key = Key::new(&key.to_string());
    index.apply_at_revision(index.revision().next(), key.clone(), Some(similar_value(seed)));
    index.shared_change(&key, index.revision()).unwrap()
}

#[test]
fn diffs_that_are_computed_out_of_order_form_no_long_chain() {
    let mut index = Index::default();
    let changes = Vec::from_iter((100..130).map(|seed| put_similar(&mut index, 0, seed)));
    changes.iter().rev().for_each(SharedChange::replace_previous_with_diff);
    let values = changes.iter().map(|change| change.current().value);
    assert_eq!(values.clone().map_while(|value| value.diff_len()).count(), 1);
    assert!(values.map(|value| value.value()).eq((100..130).map(similar_value)));
}

#[test]
fn most_overwritten_versions_are_stored_as_small_diffs() {
    let mut index = Index::default();
    (100..111).for_each(|seed| put_similar(&mut index, 0, seed).replace_previous_with_diff());
    let is_small = |version: &KeyVersion| {
        let content = version.value.as_ref().unwrap();
        content.diff_len().is_some_and(|packed| packed < content.len() / 10)
    };
    let small = Vec::from_iter(index.keys["0"].iter().map(is_small));
    assert_eq!(small[..8], [true; 8]);
    assert_eq!(small[8..], [false, true, false]);
}

#[test]
fn the_limit_on_a_chain_of_diffs_holds_across_compactions() {
    let mut index = Index::default();
    let mut held = Vec::new();
    for seed in 100..111 {
        put_similar(&mut index, 0, seed).replace_previous_with_diff();
        index.compact(index.revision()).unwrap();
        held.extend(index.keys["0"][0].value.clone());
    }
    assert_eq!(held.iter().map_while(VersionValue::diff_len).count(), 8);
    assert!(held.iter().map(VersionValue::value).eq((100..111).map(similar_value)));
}

proptest! {
    #[test]
    fn storing_history_as_diffs_does_not_affect_reads_events_or_sizes(steps in proptest::collection::vec(step(), 1..40)) {
        let [plain, packed] = [false, true].map(|stores_diffs| {
            let mut index = Index::default();
            for step in &steps {
                match *step {
                    ModelStep::Put(key, seed) => {
                        let change = put_similar(&mut index, key % 2, seed);
                        if stores_diffs {
                            change.replace_previous_with_diff();
                        }
                    }
                    ModelStep::Delete(key) => {
                        if let Some(KeyValue { key, modified, .. }) = index.latest(&Key::new(&key.to_string())) {
                            index.apply(&Change::Delete { key, expected: modified }).unwrap();
                        }
                    }
                    ModelStep::Compact(up_to) => drop(index.compact(Revision(up_to.into()))),
                    ModelStep::Trim(bytes_max) => while !index.trim_step(bytes_max * 50, 2) {},
                }
            }

            let read = |at| {
                index.range("", At::Exact(Revision(at)), &Page::default()).map(|read| read.value)
            };
            let reads = Vec::from_iter((1..=index.revision().0).map(read));
            (reads, all_events(&index), index.bytes(), index.history_bytes())
        });

        prop_assert_eq!(plain, packed);
    }
}
