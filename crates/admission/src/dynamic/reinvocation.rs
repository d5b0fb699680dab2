//! Reinvocation of mutating webhooks and policies.

use std::collections::BTreeSet;

use serde_json::Value;

/// The reinvocation state of one request. Every matching webhook or policy runs in the first round.
/// One with `reinvocationPolicy: IfNeeded` runs again in the second round if the object changed
/// after it ran.
#[derive(Debug)]
pub(crate) struct Reinvocation<K> {
    is_second: bool,
    /// The `IfNeeded` webhooks or policies that have run since the object last changed.
    invoked: BTreeSet<K>,
    to_reinvoke: BTreeSet<K>,
    /// The object at the end of the first round.
    last_output: Option<Value>,
}

impl<K> Default for Reinvocation<K> {
    fn default() -> Self {
        Self {
            is_second: false,
            invoked: BTreeSet::new(),
            to_reinvoke: BTreeSet::new(),
            last_output: None,
        }
    }
}

impl<K: Ord> Reinvocation<K> {
    /// Starts the second round. Other plugins may have changed `object` since the first.
    pub(crate) fn next(&mut self, object: &Value) {
        self.is_second = true;
        if self.last_output.as_ref() != Some(object) {
            self.reinvoke_previous();
        }
    }

    pub(super) fn is_second(&self) -> bool {
        self.is_second
    }

    /// Schedules the `IfNeeded` webhooks or policies that have already run for reinvocation. Call
    /// this when the object has changed.
    pub(super) fn reinvoke_previous(&mut self) {
        self.to_reinvoke.append(&mut self.invoked);
    }

    pub(super) fn is_due(&self, key: &K) -> bool {
        !self.is_second || self.to_reinvoke.contains(key)
    }

    /// Records that a webhook or policy with `IfNeeded` ran.
    pub(super) fn record_invocation(&mut self, key: K) {
        self.invoked.insert(key);
    }

    /// Ends the round, and saves the object to detect later changes by other plugins.
    pub(super) fn end_round(&mut self, object: Option<&Value>) {
        self.last_output = object.cloned();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn second_round_reinvokes_only_after_a_change() {
        let mut round = Reinvocation::default();
        assert!(round.is_due(&0) && round.is_due(&7), "all are asked once");
        round.record_invocation(0);
        round.reinvoke_previous();
        round.record_invocation(1);
        round.end_round(Some(&json!({ "a": 1 })));
        round.next(&json!({ "a": 1 }));
        assert_eq!([0, 1, 2].map(|key| round.is_due(&key)), [true, false, false]);
        round.next(&json!({ "a": 2 }));
        assert_eq!([0, 1, 2].map(|key| round.is_due(&key)), [true, true, false]);
    }

    #[test]
    fn change_by_another_plugin_triggers_reinvocation() {
        let mut round =
            Reinvocation { last_output: Some(json!({ "a": 1 })), ..Reinvocation::default() };
        round.invoked.extend([0, 2]);
        round.next(&json!({ "a": 2 }));
        assert_eq!([0, 1, 2].map(|key| round.is_due(&key)), [true, false, true]);
    }
}
