//! Compact representations of labels, annotations and selectors, which stay in memory for every
//! object.

use api::json::Fields;
use api::selector::{Labels, Selector};
use serde_json::{Value, json};

/// An immutable string map that needs only two allocations, however many entries it has.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct TextMap {
    text: Box<str>,
    /// For each entry, the offsets in `text` of the key's start, the value's start and the value's
    /// end. Sorted by key.
    offsets: Box<[[u32; 3]]>,
}

impl TextMap {
    pub(crate) fn of<'a>(entries: impl Iterator<Item = (&'a String, &'a Value)>) -> Self {
        let mut pairs: Vec<_> =
            entries.filter_map(|(key, value)| Some([key.as_str(), value.as_str()?])).collect();
        pairs.sort_unstable();
        let mut end = 0;
        let offsets = pairs.iter().map(|[key, value]| {
            let start = end;
            end += key.len() + value.len();
            [start, start + key.len(), end].map(|at| u32::try_from(at).unwrap_or(u32::MAX))
        });
        Self { offsets: offsets.collect(), text: pairs.as_flattened().concat().into() }
    }

    pub(crate) fn value_of(&self, key: &str) -> Option<&str> {
        let found = self.offsets.binary_search_by_key(&key, |offsets| self.pair(*offsets).0);
        Some(self.pair(self.offsets[found.ok()?]).1)
    }

    /// The value, which is empty if the key is absent.
    pub(crate) fn text(&self, key: &str) -> &str {
        self.value_of(key).unwrap_or_default()
    }

    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.offsets.iter().map(|offsets| self.pair(*offsets))
    }

    fn pair(&self, [key, value, end]: [u32; 3]) -> (&str, &str) {
        (&self.text[key as usize..value as usize], &self.text[value as usize..end as usize])
    }
}

impl Labels for TextMap {
    fn label(&self, key: &str) -> Option<&str> {
        self.value_of(key)
    }
}

/// The selector of a workload, a Service or a disruption budget. Most have no expressions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PodSelector {
    labels: TextMap,
    expressions: Selector,
}

impl PodSelector {
    /// Reads a `LabelSelector`.
    pub(crate) fn of(selector: &Value) -> Box<Self> {
        let expressions = json!({ "matchExpressions": selector.member("matchExpressions") });
        Box::new(Self {
            labels: TextMap::of(selector.entries("matchLabels")),
            expressions: Selector::from_json(&expressions),
        })
    }

    /// The (key, value) pairs that every matching object must have among its labels.
    pub(crate) fn required_values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.pairs().chain(self.expressions.required_values())
    }

    pub(crate) fn matches(&self, labels: &impl Labels) -> bool {
        self.labels.pairs().all(|(key, value)| labels.label(key) == Some(value))
            && self.expressions.matches(labels)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_label_value_does_not_match_a_missing_label() {
        let map =
            TextMap::of(json!({ "labels": { "b": "é", "ab": "", "a": "b" } }).entries("labels"));
        assert!(map.pairs().eq([("a", "b"), ("ab", ""), ("b", "é")]));
        let selects =
            |key: &str| PodSelector::of(&json!({ "matchLabels": { key: "" } })).matches(&map);
        assert_eq!(["a", "ab", "c"].map(selects), [false, true, false]);
    }
}
