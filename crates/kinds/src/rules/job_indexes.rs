//! The lists of indexes in a Job's status, such as `1,3-5`.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

/// The indexes of a changed status. A list that did not change is not read again.
pub(super) fn validate(errors: &mut ErrorList, job: &Value, old: &Value) {
    let (spec, status, path) = (job.member("spec"), job.member("status"), Path::new("status"));
    let changed = |member: &str| status.member(member) != old.member("status").member(member);
    let mut wrong = |member: &str, detail: String| {
        if changed(member) {
            errors.push(Error::invalid(&path.child(member), status.text(member), detail));
        }
    };
    if !status.is_blank("completedIndexes") && spec.text("completionMode") != "Indexed" {
        wrong(
            "completedIndexes",
            "cannot set non-empty completedIndexes when non-indexed completion mode".into(),
        );
    }
    if status.has("failedIndexes") && !spec.has("backoffLimitPerIndex") {
        wrong(
            "failedIndexes",
            "cannot set non-null failedIndexes when backoffLimitPerIndex is null".into(),
        );
    }
    let Some(completions) = spec.int("completions") else { return };
    let [completed, failed] = ["completedIndexes", "failedIndexes"].map(|member| {
        let is_read = member == "completedIndexes" || spec.has("backoffLimitPerIndex");
        let text = if is_read { status.text(member) } else { "" };
        intervals(text, completions).unwrap_or_else(|why| {
            wrong(member, format!("error parsing {member}: {why}"));
            Vec::new()
        })
    });
    let mut all = [completed, failed].concat();
    all.sort_unstable();
    if let Some(pair) = all.windows(2).find(|pair| pair[1].0 <= pair[0].1)
        && (changed("completedIndexes") || changed("failedIndexes"))
    {
        let detail = format!("failedIndexes and completedIndexes overlap at index: {}", pair[1].0);
        errors.push(Error::invalid(
            &path.child("failedIndexes"),
            status.text("failedIndexes"),
            detail,
        ));
    }
}

/// The first and last index of each interval, in rising order.
fn intervals(text: &str, completions: i64) -> Result<Vec<(i64, i64)>, String> {
    let index = |text: &str| match text.parse::<i64>() {
        Err(_) => Err(format!("cannot convert string to integer for index: {text:?}")),
        Ok(index) if index >= completions => Err(format!("too large index: {text:?}")),
        Ok(index) => Ok(index),
    };
    let rising = |previous: i64, current: i64| {
        if previous < current {
            Ok(current)
        } else {
            Err(format!("non-increasing order, previous: {previous}, current: {current}"))
        }
    };
    let mut read: Vec<(i64, i64)> = Vec::new();
    for part in text.split(',').filter(|_| !text.is_empty()) {
        let (first, last) =
            part.split_once('-').map_or((part, None), |(first, last)| (first, Some(last)));
        if last.is_some_and(|last| last.contains('-')) {
            return Err(format!(
                "the fragment {part:?} violates the requirement that an index interval can have at most two parts separated by '-'"
            ));
        }
        let first = index(first)?;
        let last = last.map_or(Ok(first), |last| rising(first, index(last)?))?;
        rising(read.last().map_or(-1, |previous| previous.1), first)?;
        read.push((first, last));
    }
    Ok(read)
}
