//! Indexes a pod's tolerations, so that the first match for a taint is found without a linear scan.

use std::collections::BTreeMap;

use api::json::Fields;
use features::{Features, Gate};
use serde_json::Value;

/// A taint's key and effect. An empty string matches any.
type TaintKeyAndEffect<'a> = (&'a str, &'a str);

/// The thresholds of `Gt` or `Lt` tolerations, each with its position in `spec.tolerations`. A
/// threshold is kept only if it tolerates more values than all before it, which allows binary
/// search.
type TolerationThresholds = Vec<(i64, usize)>;

#[derive(Default)]
pub(crate) struct Tolerations<'a> {
    all: &'a [Value],
    /// The position of the first toleration of each value. `None` matches any value.
    by_value: BTreeMap<(TaintKeyAndEffect<'a>, Option<&'a str>), usize>,
    /// The numeric tolerations, by key, effect and operator (`Gt` or `Lt`).
    by_bound: BTreeMap<(TaintKeyAndEffect<'a>, &'a str), TolerationThresholds>,
}

impl<'a> Tolerations<'a> {
    pub(crate) fn of(spec: &'a Value, features: Features) -> Self {
        let all = spec.items("tolerations");
        let mut found = Self { all, ..Self::default() };
        for (index, toleration) in all.iter().enumerate() {
            let scope = (toleration.text("key"), toleration.text("effect"));
            let operator = toleration.text("operator");
            let value = toleration.text("value");
            if !matches!(operator, "Gt" | "Lt") {
                let value = (operator != "Exists").then_some(value);
                found.by_value.entry((scope, value)).or_insert(index);
            } else if features.on(Gate::TaintTolerationComparisonOperators)
                && let Some(bound) = parse_canonical_int(value)
            {
                let bounds = found.by_bound.entry((scope, operator)).or_default();
                if bounds.last().is_none_or(|(last, _)| satisfies_bound(*last, operator, bound)) {
                    bounds.push((bound, index));
                }
            }
        }
        found
    }

    /// Returns the pod's first toleration that matches a taint with this key, effect and value.
    /// Upstream: `ToleratesTaint`.
    pub(crate) fn first(&self, key: &str, effect: &str, value: &str) -> Option<&'a Value> {
        let scopes = [(key, effect), (key, ""), ("", effect), ("", "")];
        let positions = scopes.into_iter().flat_map(|scope| {
            [
                self.by_value.get(&(scope, None)).copied(),
                self.by_value.get(&(scope, Some(value))).copied(),
                self.first_numeric_match(scope, "Gt", value),
                self.first_numeric_match(scope, "Lt", value),
            ]
        });
        self.all.get(positions.flatten().min()?)
    }

    fn first_numeric_match(
        &self,
        scope: TaintKeyAndEffect<'_>,
        operator: &str,
        value: &str,
    ) -> Option<usize> {
        let bounds = self.by_bound.get(&(scope, operator))?;
        let value = parse_canonical_int(value)?;
        let too_narrow =
            bounds.partition_point(|(bound, _)| !satisfies_bound(value, operator, *bound));
        bounds.get(too_narrow).map(|(_, index)| *index)
    }
}

fn satisfies_bound(value: i64, operator: &str, bound: i64) -> bool {
    if operator == "Gt" { value > bound } else { value < bound }
}

/// Parses an integer, rejecting a plus sign and leading zeros.
fn parse_canonical_int(text: &str) -> Option<i64> {
    text.parse::<i64>().ok().filter(|number| number.to_string() == text)
}
