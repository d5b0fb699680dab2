//! How often those who change objects are gone through.

use std::collections::BTreeSet;

use serde_json::Value;

/// How often somebody's changes are gone through for a request: once, and once more for those that
/// want to see what others changed.
#[derive(Debug)]
pub(crate) struct Round<K> {
    is_second: bool,
    /// Those that had their turn, and want another one when the object changes.
    seen: BTreeSet<K>,
    again: BTreeSet<K>,
    /// The object as the first round left it.
    left: Option<Value>,
}

impl<K> Default for Round<K> {
    fn default() -> Self {
        Self { is_second: false, seen: BTreeSet::new(), again: BTreeSet::new(), left: None }
    }
}

impl<K: Ord> Round<K> {
    /// Begins the second round, with what others made of the object meanwhile.
    pub(crate) fn next(&mut self, object: &Value) {
        self.is_second = true;
        if self.left.as_ref() != Some(object) {
            self.require_others();
        }
    }

    pub(super) fn is_second(&self) -> bool {
        self.is_second
    }

    /// Something changed: whoever saw the object before is to see it again.
    pub(super) fn require_others(&mut self) {
        self.again.append(&mut self.seen);
    }

    pub(super) fn is_due(&self, key: &K) -> bool {
        !self.is_second || self.again.contains(key)
    }

    /// Somebody saw the object who wants to see it again when it changes.
    pub(super) fn note(&mut self, key: K) {
        self.seen.insert(key);
    }

    /// The round is over.
    pub(super) fn leave(&mut self, object: Option<&Value>) {
        self.left = object.cloned();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn in_the_second_round_those_are_due_who_saw_an_object_that_changed_since() {
        let mut round = Round::default();
        assert!(round.is_due(&0) && round.is_due(&7), "all are asked once");
        round.note(0);
        round.require_others();
        round.note(1);
        round.leave(Some(&json!({ "a": 1 })));
        round.next(&json!({ "a": 1 }));
        assert_eq!([0, 1, 2].map(|key| round.is_due(&key)), [true, false, false]);
        round.next(&json!({ "a": 2 }));
        assert_eq!([0, 1, 2].map(|key| round.is_due(&key)), [true, true, false]);
    }

    #[test]
    fn what_the_server_changes_is_seen_by_all_who_want_to_see_changes() {
        let mut round = Round { left: Some(json!({ "a": 1 })), ..Round::default() };
        round.seen.extend([0, 2]);
        round.next(&json!({ "a": 2 }));
        assert_eq!([0, 1, 2].map(|key| round.is_due(&key)), [true, false, true]);
    }
}
