//! Indexed Jobs: their limits, and lists of indexes such as `1,3-5`.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};
use validation::format;
use validation::format::Unit;

use crate::common::Errors;

/// The limit on `parallelism` and `maxFailedIndexes`.
const INDEXES_MAX: i64 = 100_000;
/// The stricter limit on both fields when `completions` exceeds `INDEXES_MAX` and
/// `backoffLimitPerIndex` is set.
const LARGE_JOB_INDEXES_MAX: i64 = 10_000;

/// Validates the spec fields that depend on `completionMode`.
pub(super) fn validate_spec(errors: &mut Errors, spec: &Value, path: &Path) {
    let at_most = |errors: &mut Errors, field: &str, max: i64, limit: &str| {
        if let Some(number) = spec.int(field).filter(|number| *number > max) {
            errors.push(Error::invalid(
                &path.child(field),
                number,
                format!("must be less than or equal to {limit}"),
            ));
        }
    };

    if !spec.has("completionMode") || spec.text("completionMode") == "NonIndexed" {
        for field in ["backoffLimitPerIndex", "maxFailedIndexes"] {
            if let Some(number) = spec.int(field) {
                errors.push(Error::invalid(
                    &path.child(field),
                    number,
                    "requires indexed completion mode",
                ));
            }
        }
    }

    if spec.text("completionMode") != "Indexed" {
        return;
    }
    if !spec.has("completions") {
        errors.push(Error::required(&path.child("completions"), "when completion mode is Indexed"));
    }

    at_most(
        errors,
        "parallelism",
        INDEXES_MAX,
        &format!("{INDEXES_MAX} when completion mode is Indexed"),
    );
    at_most(errors, "maxFailedIndexes", spec.int("completions").unwrap_or(i64::MAX), "completions");
    at_most(errors, "maxFailedIndexes", INDEXES_MAX, &INDEXES_MAX.to_string());

    if spec.int("completions") > Some(INDEXES_MAX) && spec.has("backoffLimitPerIndex") {
        if !spec.has("maxFailedIndexes") {
            let detail = format!("must be specified when completions is above {INDEXES_MAX}");
            errors.push(Error::required(&path.child("maxFailedIndexes"), detail));
        }
        let limit = format!(
            "{LARGE_JOB_INDEXES_MAX} when completions are above {INDEXES_MAX} and used with backoff limit per index"
        );
        for field in ["parallelism", "maxFailedIndexes"] {
            at_most(errors, field, LARGE_JOB_INDEXES_MAX, &limit);
        }
    }
}

/// Requires the longest pod hostname, `<job name>-<last index>`, to be a DNS label.
pub(super) fn validate_host_names(errors: &mut Errors, job: &Value) {
    let spec = job.member("spec");
    let name = job.member("metadata").text("name");
    let completions = spec.int("completions").unwrap_or(0);
    if spec.text("completionMode") != "Indexed" || completions <= 0 {
        return;
    }
    let longest = format!("{name}-{}", completions - 1);
    if !format::dns_label(&longest, Unit::Characters).is_empty() {
        let detail = format!("will not able to create pod with invalid DNS label: {longest}");
        errors.push(Error::invalid(&Path::new("metadata").child("name"), name, detail));
    }
}

/// Validates `status.completedIndexes` and `status.failedIndexes` if an update changes them.
pub(super) fn validate(errors: &mut Errors, job: &Value, old: &Value) {
    let spec = job.member("spec");
    let status = job.member("status");
    let path = Path::new("status");
    let changed = |field: &str| status.member(field) != old.member("status").member(field);
    let mut reject = |field: &str, detail: String| {
        if changed(field) {
            errors.push(Error::invalid(&path.child(field), status.text(field), detail));
        }
    };

    if !status.is_blank("completedIndexes") && spec.text("completionMode") != "Indexed" {
        reject(
            "completedIndexes",
            "cannot set non-empty completedIndexes when non-indexed completion mode".into(),
        );
    }
    if status.has("failedIndexes") && !spec.has("backoffLimitPerIndex") {
        reject(
            "failedIndexes",
            "cannot set non-null failedIndexes when backoffLimitPerIndex is null".into(),
        );
    }

    let Some(completions) = spec.int("completions") else { return };
    let [completed, failed] = ["completedIndexes", "failedIndexes"].map(|field| {
        let is_read = field == "completedIndexes" || spec.has("backoffLimitPerIndex");
        let text = if is_read { status.text(field) } else { "" };
        intervals(text, completions).unwrap_or_else(|why| {
            reject(field, format!("error parsing {field}: {why}"));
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

/// Parses a list such as `1,3-5` into inclusive `(first, last)` intervals, which must ascend.
pub(super) fn intervals(text: &str, completions: i64) -> Result<Vec<(i64, i64)>, String> {
    let index = |text: &str| match text.parse::<i64>() {
        Err(_) => Err(format!("cannot convert string to integer for index: {text:?}")),
        Ok(index) if index >= completions => Err(format!("too large index: {text:?}")),
        Ok(index) => Ok(index),
    };
    let ascending = |previous: i64, current: i64| {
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
        let last = last.map_or(Ok(first), |last| ascending(first, index(last)?))?;
        ascending(read.last().map_or(-1, |previous| previous.1), first)?;
        read.push((first, last));
    }
    Ok(read)
}
