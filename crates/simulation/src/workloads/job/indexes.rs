//! The completion indexes of an Indexed Job.

use std::ops::Range;

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::{Object, number, shortened};

/// The key of the label and of the annotation that hold a pod's index.
pub(super) const KEY: &str = "batch.kubernetes.io/job-completion-index";
const VARIABLE: &str = "JOB_COMPLETION_INDEX";

pub(super) fn is_indexed_job(job: &Object) -> bool {
    job.spec().text("completionMode") == "Indexed"
}

/// Returns a pod's completion index, or `None` if it is missing or out of range.
pub(super) fn of(job: &Object, pod: &Object) -> Option<i64> {
    pod.annotation(KEY)?
        .parse()
        .ok()
        .filter(|index| (0..number(job.spec(), "completions")).contains(index))
}

/// Whether a pod of an Indexed Job has no index, or one that is out of range.
pub(super) fn is_invalid(job: &Object, pod: &Object) -> bool {
    is_indexed_job(job) && of(job, pod).is_none()
}

/// Writes a completion index into a new pod's name, labels, annotations, hostname and environment.
pub(super) fn assign(pod: &mut Value, job: &Object, index: i64) {
    let metadata = pod.ensure("metadata");
    let suffix = format!("-{index}-");
    metadata.set("generateName", format!("{}{suffix}", shortened(job.name(), 58 - suffix.len())));
    for map in ["labels", "annotations"] {
        metadata.ensure(map).set(KEY, index.to_string());
    }
    let spec = pod.ensure("spec");
    spec.set("hostname", format!("{}-{index}", job.name()));
    let source = json!({ "fieldRef": { "fieldPath": format!("metadata.labels['{KEY}']") } });
    for list in ["initContainers", "containers"] {
        for container in spec.items_mut(list) {
            if container.items("env").iter().all(|variable| variable["name"] != VARIABLE) {
                container.push_item("env", json!({ "name": VARIABLE, "valueFrom": source }));
            }
        }
    }
}

/// A set of indexes, as sorted ranges that neither overlap nor adjoin.
#[derive(Default)]
pub(super) struct CompletionIndexes(Vec<Range<i64>>);

impl CompletionIndexes {
    /// Parses a list such as `0-2,5`, keeps the indexes below `end`, and adds `more`.
    pub(super) fn new(list: &str, more: impl Iterator<Item = i64>, end: i64) -> Self {
        let listed = list.split(',').filter_map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some(first.parse().ok()?..(end - 1).min(last.parse().ok()?) + 1)
        });
        Self::of_ranges(listed.chain(more.map(|index| index..index + 1)))
    }

    pub(super) fn union(&self, other: &Self) -> Self {
        Self::of_ranges(self.0.iter().chain(&other.0).cloned())
    }

    fn of_ranges(all: impl Iterator<Item = Range<i64>>) -> Self {
        let mut ranges: Vec<_> = all.filter(|range| !range.is_empty()).collect();
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches {
                kept.end = kept.end.max(next.end);
            }
            touches
        });
        Self(ranges)
    }

    pub(super) fn count(&self) -> i64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    pub(super) fn contains(&self, index: i64) -> bool {
        let next = self.0.partition_point(|range| range.end <= index);
        self.0.get(next).is_some_and(|range| range.contains(&index))
    }

    /// The indexes that are not in the set, in ascending order.
    pub(super) fn missing(&self) -> impl Iterator<Item = i64> {
        let starts = [0].into_iter().chain(self.0.iter().map(|range| range.end));
        let ends = self.0.iter().map(|range| range.start).chain([i64::MAX]);
        starts.zip(ends).flat_map(|(start, end)| start..end)
    }

    pub(super) fn format(&self) -> String {
        let ranges = self.0.iter().map(|&Range { start, end }| match end - start {
            1 => start.to_string(),
            2 => format!("{start},{}", end - 1),
            _ => format!("{start}-{}", end - 1),
        });
        ranges.collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_printed_only_for_three_or_more_consecutive_indexes() {
        let parsed = |list, end| CompletionIndexes::new(list, [].into_iter(), end);
        assert_eq!(parsed("0,1,2,4-5,7,9-20", 13).format(), "0-2,4,5,7,9-12");
        assert_eq!(parsed("", 5).count(), 0);
    }

    #[test]
    fn a_huge_index_range_is_not_expanded() {
        let indexes =
            CompletionIndexes::new("1-2000000000", [2_000_000_002, 7].into_iter(), i32::MAX.into());
        assert_eq!(indexes.count(), 2_000_000_001);
        assert_eq!([0, 1, 2_000_000_001].map(|it| indexes.contains(it)), [false, true, false]);
        assert_eq!(Vec::from_iter(indexes.missing().take(3)), [0, 2_000_000_001, 2_000_000_003]);
    }
}
