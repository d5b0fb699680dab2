//! The completion indexes of an Indexed Job.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};

use crate::object::{Object, number, shortened};

/// Both a label and an annotation.
const KEY: &str = "batch.kubernetes.io/job-completion-index";
const VARIABLE: &str = "JOB_COMPLETION_INDEX";
/// Bounds the memory that a status such as `0-2000000000` takes.
const COMPLETED_MAX: usize = 1_000_000;

pub(super) fn are_used(job: &Object) -> bool {
    job.spec().text("completionMode") == "Indexed"
}

pub(super) fn of(job: &Object, pod: &Object) -> Option<i64> {
    pod.annotation(KEY)?
        .parse()
        .ok()
        .filter(|index| (0..number(job.spec(), "completions")).contains(index))
}

pub(super) fn assign(pod: &mut Value, job: &Object, index: i64) {
    let (metadata, suffix) = (pod.ensure("metadata"), format!("-{index}-"));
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

/// The indexes below `end` in a list such as `0-2,5`.
pub(super) fn parse(list: &str, end: i64) -> BTreeSet<i64> {
    let ranges = list.split(',').filter_map(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        Some(first.parse().ok()?..=(end - 1).min(last.parse().ok()?))
    });
    ranges.flatten().take(COMPLETED_MAX).collect()
}

pub(super) fn format(indexes: &BTreeSet<i64>) -> String {
    let indexes: Vec<_> = indexes.iter().copied().collect();
    let ranges = indexes.chunk_by(|left, right| left + 1 == *right).flat_map(|run| match run {
        [first, _, .., last] => vec![format!("{first}-{last}")],
        short => short.iter().map(i64::to_string).collect(),
    });
    ranges.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_three_indexes_in_a_row_make_a_range() {
        assert_eq!(format(&parse("0,1,2,4-5,7,9-20", 13)), "0-2,4,5,7,9-12");
        assert_eq!(parse("", 5), BTreeSet::new());
    }
}
