use super::EventType::{Added, Deleted, Modified};
use super::*;

fn seen(step: u64, revision: u64) -> Seen {
    Seen { stamp: Stamp::of(step), revision, uid: 1 }
}

fn write(history: &mut History, index: usize, step: Option<u64>) {
    history.now.tick = step.map_or(history.now.tick, |step| step - 1);
    let sent = history.moment();
    history.begin_write(index, String::new(), sent, step.map(Stamp::of));
}

/// Object 0 is created at revision 4 and updated at 6. Between the two, object 1 is deleted.
/// The creation of object 2 has no response.
fn history() -> History {
    let mut history = History::new(3, &[(1, seen(2, 3))].into(), 3);
    write(&mut history, 0, Some(10));
    history.acknowledge(0, Some(seen(10, 4))).unwrap();
    write(&mut history, 1, None);
    history.acknowledge(1, None).unwrap();
    write(&mut history, 0, Some(21));
    history.acknowledge(0, Some(seen(21, 6))).unwrap();
    write(&mut history, 2, Some(30));
    history
}

fn list(history: &mut History, is_consistent: bool, revision: u64, objects: &[(usize, Seen)]) {
    let sent = history.moment();
    let objects = objects.iter().copied().collect();
    let request = String::new();
    let revision = Some(revision);
    history.record_read(RecordedRead {
        request,
        sent,
        is_consistent,
        revision,
        scope: ReadScope::All,
        objects,
    });
}

fn watch(
    history: &mut History,
    scope: ReadScope,
    reached: u64,
    events: &[(EventType, usize, Seen)],
) {
    let events = events.to_vec();
    history.record_stream(RecordedWatch {
        request: String::new(),
        scope,
        after: 3,
        reached,
        events,
    });
}

#[test]
fn a_list_must_be_the_state_at_its_revision() {
    let cases: [(bool, u64, &[_], bool); 11] = [
        (true, 6, &[(0, seen(21, 6))], true),
        (true, 7, &[(0, seen(21, 6)), (2, seen(30, 7))], true),
        (false, 4, &[(0, seen(10, 4)), (1, seen(2, 3))], true),
        (true, 4, &[(0, seen(10, 4)), (1, seen(2, 3))], false),
        (true, 7, &[], false),
        (false, 6, &[(0, seen(10, 4))], false),
        (false, 5, &[(0, seen(21, 6))], false),
        (false, 6, &[(0, seen(21, 6)), (1, seen(2, 3))], false),
        (true, 7, &[(0, seen(21, 7))], false),
        (true, 7, &[(0, seen(21, 6)), (2, seen(31, 7))], false),
        (true, 7, &[(0, seen(21, 6)), (2, seen(30, 4))], false),
    ];
    for (is_consistent, revision, objects, is_right) in cases {
        let mut history = history();
        list(&mut history, is_consistent, revision, objects);
        assert_eq!(history.check().is_empty(), is_right, "{revision} {objects:?}");
    }
}

#[test]
fn a_watch_must_deliver_each_change_in_its_scope() {
    let created = (Added, 0, seen(10, 4));
    let deleted = (Deleted, 1, seen(2, 5));
    let updated = (Modified, 0, seen(21, 6));
    let cases: [(ReadScope, u64, &[_], bool); 8] = [
        (ReadScope::All, 4, &[created], true),
        (ReadScope::All, 6, &[created, deleted, updated], true),
        (ReadScope::Selected, 6, &[created, deleted, (Deleted, 0, seen(10, 6))], true),
        (ReadScope::Selected, 6, &[created, deleted, updated], false),
        (ReadScope::All, 6, &[created, updated], false),
        (ReadScope::All, 6, &[deleted, updated], false),
        (ReadScope::All, 6, &[created, deleted], false),
        (ReadScope::All, 4, &[(Modified, 0, seen(10, 4))], false),
    ];
    for (scope, reached, events, is_right) in cases {
        let mut history = history();
        watch(&mut history, scope, reached, events);
        assert_eq!(history.check().is_empty(), is_right, "{scope:?} {events:?}");
    }
}

#[test]
fn a_write_without_a_response_must_survive_once_a_client_has_seen_it() {
    let mut history = history();
    list(&mut history, true, 7, &[(0, seen(21, 6)), (2, seen(30, 7))]);
    list(&mut history, true, 8, &[(0, seen(21, 6))]);
    assert_eq!(history.check().len(), 1);
}

#[test]
fn a_response_must_have_the_written_step_and_a_new_revision() {
    for wrong in [None, Some(seen(31, 7)), Some(seen(30, 6))] {
        assert!(history().acknowledge(2, wrong).is_err(), "{wrong:?}");
    }
    assert_eq!(history().acknowledge(2, Some(seen(30, 7))), Ok(()));
}
