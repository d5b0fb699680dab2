//! Drops redundant tolerations as Kubernetes does, but without comparing all pairs.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::Value;

/// Drops each toleration that is covered by a later one, or by an earlier one that is kept. Of
/// identical tolerations, the first is kept.
pub(super) fn without_covered(all: &[Value]) -> Vec<Value> {
    let mut later = TolerationIndex::default();
    let mut candidates = Vec::new();
    for json in all.iter().rev() {
        let toleration = Toleration::of(json);
        if !later.has_other_that_covers(&toleration) {
            candidates.push((json, toleration));
        }
        later.insert(toleration);
    }

    let mut kept = TolerationIndex::default();
    let mut merged = Vec::new();
    for (json, toleration) in candidates.into_iter().rev() {
        if !kept.has_other_that_covers(&toleration) && kept.insert(toleration) {
            merged.push(json.clone());
        }
    }
    merged
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Toleration<'a> {
    /// This field comes first so that the derived `Ord` sorts tolerations by duration.
    duration: TolerationDuration,
    key: &'a str,
    operator: &'a str,
    value: &'a str,
    effect: &'a str,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TolerationDuration {
    Seconds(i64),
    Forever,
}

/// The keys and values that a toleration covers. Effect and duration are compared separately.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Coverage<'a> {
    All,
    Key(&'a str),
    KeyAndValue(&'a str, &'a str),
    Nothing,
}

impl<'a> Toleration<'a> {
    fn of(json: &'a Value) -> Self {
        Self {
            duration: json
                .int("tolerationSeconds")
                .map_or(TolerationDuration::Forever, TolerationDuration::Seconds),
            key: json.text("key"),
            operator: json.text("operator"),
            value: json.text("value"),
            effect: json.text("effect"),
        }
    }

    fn coverage(&self) -> Coverage<'a> {
        match self.operator {
            "Exists" if self.key.is_empty() => Coverage::All,
            "Exists" => Coverage::Key(self.key),
            "" | "Equal" => Coverage::KeyAndValue(self.key, self.value),
            _ => Coverage::Nothing,
        }
    }
}

/// Tolerations, grouped by the keys and values that they cover and by their effect.
#[derive(Default)]
struct TolerationIndex<'a>(BTreeMap<(Coverage<'a>, &'a str), BTreeSet<Toleration<'a>>>);

impl<'a> TolerationIndex<'a> {
    /// Returns `false` if the index already has an identical toleration.
    fn insert(&mut self, toleration: Toleration<'a>) -> bool {
        self.0.entry((toleration.coverage(), toleration.effect)).or_default().insert(toleration)
    }

    fn has_other_that_covers(&self, narrow: &Toleration<'a>) -> bool {
        // Kubernetes treats an empty operator as `Equal` in the covering toleration, but not in
        // the covered one.
        let by_value = (narrow.operator == "Equal").then(|| narrow.coverage());
        let coverages = [Coverage::All, Coverage::Key(narrow.key)].into_iter().chain(by_value);
        let groups = coverages.flat_map(|coverage| [(coverage, narrow.effect), (coverage, "")]);
        let mut longest =
            groups.filter_map(|group| self.0.get(&group)?.iter().rfind(|wide| *wide != narrow));
        longest.any(|wide| wide.effect != "NoExecute" || wide.duration >= narrow.duration)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn covers(wide: &Value, narrow: &Value) -> bool {
        let same = |field| wide.text(field) == narrow.text(field);
        let matches_value = match wide.text("operator") {
            "Exists" => same("key") || wide.text("key").is_empty(),
            "" | "Equal" => same("key") && same("value") && narrow.text("operator") == "Equal",
            _ => false,
        };
        let seconds = |it: &Value| it.int("tolerationSeconds").map_or(i128::MAX, i128::from);
        wide == narrow
            || (matches_value
                && (same("effect") || wide.text("effect").is_empty())
                && (wide.text("effect") != "NoExecute" || seconds(wide) >= seconds(narrow)))
    }

    fn by_all_pairs(all: &[Value]) -> Vec<Value> {
        let mut kept: Vec<Value> = Vec::new();
        for (index, toleration) in all.iter().enumerate() {
            let later = all[index..].iter().filter(|other| *other != toleration);
            if !kept.iter().chain(later).any(|other| covers(other, toleration)) {
                kept.push(toleration.clone());
            }
        }
        kept
    }

    #[test]
    fn the_result_is_that_of_comparing_all_pairs() {
        let mut state = 1_u32;
        let mut below = |count: usize| {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            usize::try_from(state >> 16).unwrap() % count
        };
        for length in (0..12).cycle().take(3_000) {
            let toleration = |_| {
                let key = ["", "a", "a", "b"][below(4)];
                let operator = ["", "Equal", "Exists", "Lt"][below(4)];
                let value = ["", "1"][below(2)];
                let effect = ["", "NoExecute", "NoExecute", "NoSchedule"][below(4)];
                let seconds = [None, Some(0), Some(i64::MAX)][below(3)];
                json!({"key": key, "operator": operator, "value": value, "effect": effect,
                    "tolerationSeconds": seconds})
            };
            let all: Vec<_> = (0..length).map(toleration).collect();
            assert_eq!(without_covered(&all), by_all_pairs(&all), "{all:?}");
        }
    }

    #[test]
    fn a_long_list_is_merged() {
        let all: Vec<_> = (0..4_000).map(|it| json!({"key": (it % 2_000).to_string()})).collect();
        assert_eq!(without_covered(&all), all[..2_000]);
    }
}
